//! Single operations and faults outside a test, for examining a cluster.

use std::io;
use std::time::{Duration, Instant};

use perjury_checker::words::sanitize;
use perjury_nemesis::{Node, ResolvedFault};
use perjury_runner::{FaultEffect, Input};
use serde_json::Value as Json;

use super::ForeignCluster;
use super::queries::{QueryPurpose, text_of_answer};
use crate::foreign::driver::message::{Request, Response};
use perjury_engine::StartError;

/// The client that examines.
const EXAMINER: usize = 1 << 21;

/// How long a `watch` listens.
const LISTEN_MS: u64 = 500;

/// How long a driver may take beyond the timeout of a request.
const RESPONSE_GRACE: Duration = Duration::from_secs(2);

/// How long a fault may take to be injected or healed, beyond the start timeout.
const FAULT_LIMIT: Duration = Duration::from_secs(60);

const MAX_VERSION_CHARS: usize = 200;

impl ForeignCluster {
    /// Performs one operation as a client would, and returns the response with the raw exchange.
    ///
    /// # Errors
    /// If a program ended meanwhile, or the driver is gone.
    pub fn run_operation(
        &mut self,
        node: Node,
        f: &str,
        key: &str,
        arguments: [Json; 3],
        limit: Duration,
    ) -> Result<Response, StartError> {
        let [value, old, new] = arguments;
        let request = Request {
            id: self.register_query(QueryPurpose::Waited),
            client: EXAMINER + usize::from(node.0),
            node: self.layout.client_node(&self.description, node).to_string(),
            leader: self.known_leader().map(|leader| leader.to_string()),
            f: f.to_owned(),
            key: key.to_owned(),
            value,
            old,
            new,
            timeout_ms: limit.as_millis() as u64,
            listen_ms: (f == "watch").then_some(LISTEN_MS),
            raw: self.clients.is_none(),
        };
        let driver = self.clients.as_mut().unwrap_or(&mut self.asker);
        driver
            .send(&request)
            .map_err(|error| StartError::new(format!("cannot send a request to the driver: {error}")))?;
        let limit = limit + RESPONSE_GRACE;
        let mut response = self.wait_at_most(request.id, limit)?.unwrap_or_else(|| {
            let mut why = format!("the driver did not respond within {} s", limit.as_secs());
            let last = self.driver_logs[usize::from(self.clients.is_some())].last_lines();
            if !last.is_empty() {
                why += &format!("; its last output:\n{last}");
            }
            Response {
                info: Some(why),
                ..Response::default()
            }
        });
        response.node.get_or_insert(request.node);
        Ok(response)
    }

    /// Injects a fault, or heals it if `fault` is `None`, and waits for the result.
    ///
    /// # Errors
    /// If a program ended meanwhile, and the fault does not explain that.
    pub fn apply_fault(
        &mut self,
        id: u32,
        fault: Option<ResolvedFault>,
    ) -> Result<Result<FaultEffect, String>, StartError> {
        let deadline = Instant::now() + FAULT_LIMIT + self.description.start_timeout.unwrap_or_default();
        match fault {
            Some(fault) => self.inject(id, fault),
            None => self.heal(id),
        }
        while let Ok(event) = self
            .events
            .recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            for input in self
                .on_event(event)
                .into_iter()
                .chain(self.faults.take_finished())
            {
                match input {
                    Input::Injected { id: done, result } | Input::Healed { id: done, result }
                        if done == id =>
                    {
                        return Ok(result);
                    }
                    Input::NodeDied { node, reason } => {
                        return Err(StartError::new(format!("{node} failed: {reason}")));
                    }
                    Input::Trouble(error) => return Err(StartError::new(error.message)),
                    _ => {}
                }
            }
        }
        Ok(Err("it did not end in time".to_owned()))
    }

    /// Whether Ctrl-C was pressed during a fault.
    pub fn is_interrupted(&self) -> bool {
        self.procedures.is_interrupted
    }

    /// For each process with `corrupt`, its name and the patterns that match none of its files.
    pub fn unmatched_patterns(&self) -> Vec<(String, String)> {
        let processes = self.layout.processes.iter().filter(|process| process.index == 1);
        let patterns = processes.flat_map(|process| {
            self.description.groups[process.group]
                .corrupt
                .iter()
                .map(move |pattern| (process, pattern))
        });
        let unmatched = patterns.filter(|(process, pattern)| pattern.find_files(&process.data).is_empty());
        unmatched
            .map(|(process, pattern)| (process.name.clone(), pattern.glob.clone()))
            .collect()
    }

    /// The operations that the driver or the system file supports.
    pub fn operations(&self) -> &[String] {
        &self.clients.as_ref().unwrap_or(&self.asker).operations
    }

    /// How many requests were sent outside a test; it makes keys unique.
    pub fn queries_sent(&self) -> u64 {
        self.next_question
    }

    /// Kills a node.
    pub fn kill(&mut self, node: Node) {
        for place in self.programs.indexes_of_node(node) {
            self.programs.kill(place);
        }
    }

    /// Restarts a killed node, and waits until it listens.
    ///
    /// # Errors
    /// If it does not come up.
    pub fn revive_node(&mut self, node: Node) -> Result<(), StartError> {
        let places = self.programs.indexes_of_node(node);
        for place in &places {
            self.programs
                .start(*place, &mut *self.net, &self.event_sender)
                .map_err(StartError::new)?;
        }
        places.into_iter().try_for_each(|place| self.await_again(place))
    }

    /// Pauses or resumes a node.
    ///
    /// # Errors
    /// If its processes cannot be found.
    pub fn freeze_node(&mut self, node: Node, frozen: bool) -> io::Result<()> {
        for place in self.programs.indexes_of_node(node) {
            if frozen {
                self.programs.freeze_program(place)?;
            } else {
                self.programs.thaw(place)?;
            }
        }
        Ok(())
    }

    /// Queries the nodes for the leader, once.
    ///
    /// # Errors
    /// If a program ended meanwhile.
    pub fn query_leader(&mut self) -> Result<Vec<Node>, StartError> {
        let description = std::sync::Arc::clone(&self.description);
        for (group, kind) in description.groups.iter().enumerate() {
            let Some(leader) = &kind.leader else { continue };
            for place in self.programs.indexes_of_group(group) {
                let id = self
                    .ask_action(place, leader, Duration::from_secs(2), QueryPurpose::Waited)
                    .map_err(StartError::new)?;
                let response = self.wait_for(id)?;
                self.record_leader_answer(place, &response);
            }
        }
        Ok(self.leaders.claims())
    }

    /// The result of `version` on the first node of each kind of process that has one, or why there is none.
    ///
    /// # Errors
    /// If a program ended meanwhile.
    pub fn query_version(&mut self) -> Result<Result<Option<String>, String>, StartError> {
        let description = std::sync::Arc::clone(&self.description);
        let mut versions = Vec::new();
        for (group, kind) in description.groups.iter().enumerate() {
            let place = self.programs.indexes_of_group(group).into_iter().next();
            let Some((query, place)) = kind.version.as_ref().zip(place) else {
                continue;
            };
            let text = match self.ask_action(place, query, Duration::from_secs(5), QueryPurpose::Waited) {
                Ok(id) => text_of_answer(query, &self.wait_for(id)?),
                Err(problem) => Err(problem),
            };
            match text.map(|text| sanitize(&self.secrets.redact(&text), MAX_VERSION_CHARS)) {
                Ok(text) => versions.push(text),
                Err(problem) => return Ok(Err(self.secrets.redact(&format!("`version` failed: {problem}")))),
            }
        }
        Ok(Ok((!versions.is_empty()).then(|| versions.join("; "))))
    }

    /// Connections between nodes that a partition would not cut.
    pub fn leaking_connections(&mut self) -> Vec<String> {
        self.net.leaks()
    }
}
