//! Single operations and faults outside a test, as `perjury try` uses them.

use std::io;
use std::time::Duration;

use perjury_core::words::sanitize;
use perjury_inject::host::{corruption, processes};
use perjury_inject::net::NetworkKind;
use perjury_nemesis::{Node, ResolvedFault};
use perjury_runner::{FaultEffect, Input};
use perjury_runtime::{Instant, thread};
use serde_json::Value as Json;

use super::ExternalCluster;
use super::objects::Next;
use super::queries::{QueryPurpose, result_of};
use super::setup::REQUEST_LIMIT;
use perjury_clients::meaning::Purpose;
use perjury_clients::message::{Delivery, Request, Response};
use perjury_clients::protocol::json;
use perjury_engine::StartError;
use perjury_system_file::DEFAULT_START_TIMEOUT;

/// The first client number for these operations, above those of a test's clients.
const FIRST_MANUAL_CLIENT: usize = 1 << 21;

/// How long a `watch` listens.
const LISTEN_MS: u64 = 500;

/// How long a driver may take beyond the timeout of a request.
const RESPONSE_GRACE: Duration = Duration::from_secs(2);

/// How long a fault may take to be injected or healed, beyond the start timeout.
const FAULT_LIMIT: Duration = Duration::from_secs(60);

const READY_PAUSE: Duration = Duration::from_millis(100);

const MAX_VERSION_CHARS: usize = 200;

const STOP_LIMIT: Duration = Duration::from_secs(2);

/// Waits until a supervisor's descendants have stopped. Until one thread has taken SIGSTOP, the others can still serve a request.
fn await_stop(supervisor: u32) {
    let (began, descendants) = (
        Instant::now(),
        processes::list_descendants(supervisor).unwrap_or_default(),
    );
    for thread in descendants
        .into_iter()
        .flat_map(processes::list_threads)
        .flatten()
    {
        while began.elapsed() < STOP_LIMIT
            && processes::status_field::<String>(thread, "State")
                .is_some_and(|state| state.starts_with(['R', 'S', 'D']))
        {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl ExternalCluster {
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
        delivery: Delivery,
        limit: Duration,
    ) -> Result<Response, StartError> {
        let response = self.send_operation_once(node, (f, key), arguments.clone(), delivery, limit)?;
        if let Some(id) = self.check_login(self.layout.client_node(&self.system_file, node), f, &response) {
            let login = self.wait_for(id)?;
            let is_denied = response.details.as_ref().is_some_and(|details| details.is_denied);
            if self.on_login(&login) && is_denied {
                return self.send_operation_once(node, (f, key), arguments, delivery, limit);
            }
        }
        Ok(response)
    }

    pub(super) fn manual_request(
        &mut self,
        node: Node,
        (f, key): (&str, &str),
        arguments: [Json; 3],
        delivery: Delivery,
        limit: Duration,
    ) -> Request {
        let [value, old, new] = arguments;
        let mut request = Request {
            session: None,
            connection: None,
            request_id: self.calls.new_request_id(f),
            id: self.queries.register(QueryPurpose::Waited),
            client: FIRST_MANUAL_CLIENT + usize::from(node.0),
            node: self.layout.client_node(&self.system_file, node).to_string(),
            leader: self.known_leader().map(|leader| leader.to_string()),
            f: f.to_owned(),
            args: self
                .system_file
                .modelled(f)
                .map(|one| one.named_arguments(&value)),
            object: Json::Null,
            key: key.to_owned(),
            value,
            old,
            new,
            timeout_ms: limit.as_millis() as u64,
            listen_ms: (f == "watch" && self.system_file.modelled(f).is_none()).then_some(LISTEN_MS),
            raw: self.drivers.user.is_none(),
            setup: self.layout.from_setup.clone(),
            delivery,
        };
        self.calls.sessions.number(&self.system_file, &mut request);
        request
    }

    fn send_operation_once(
        &mut self,
        node: Node,
        call: (&str, &str),
        arguments: [Json; 3],
        delivery: Delivery,
        limit: Duration,
    ) -> Result<Response, StartError> {
        let request = self.manual_request(node, call, arguments, delivery, limit);
        let mut next = self.calls.objects.prepare(request);
        loop {
            match next {
                Next::Respond(response) => return Ok(response),
                Next::Create(request) | Next::Send(request) => {
                    let response = self.exchange(request, limit)?;
                    next = self.calls.objects.on_response(response, 0);
                }
            }
        }
    }

    pub(super) fn exchange(&mut self, request: Request, limit: Duration) -> Result<Response, StartError> {
        self.drivers.own_addresses.check().map_err(StartError::new)?;
        let driver = self.drivers.for_operations();
        driver
            .send(&request)
            .map_err(|error| StartError::new(format!("cannot send a request to the driver: {error}")))?;
        let has_login = !self.system_file.clients.login.is_empty();
        let limit = limit + RESPONSE_GRACE + if has_login { REQUEST_LIMIT } else { Duration::ZERO };
        let mut response = self.wait_at_most(request.id, limit)?.unwrap_or_else(|| {
            let mut why = format!("the driver did not respond within {} s", limit.as_secs());
            let last = self.drivers.last_lines();
            if !last.is_empty() {
                why += &format!("; its last output:\n{last}");
            }
            Response {
                id: request.id,
                info: Some(why),
                ..Response::default()
            }
        });
        self.calls.sessions.on_response(&response);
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
        let deadline = Instant::now() + FAULT_LIMIT + self.system_file.start_timeout.unwrap_or_default();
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
                    Input::HarnessError(error) => return Err(StartError::new(error.message)),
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

    /// Each pattern of `corrupt`, and whether it matches a file of any process that it is for.
    pub fn corrupt_patterns(&self) -> Vec<(String, bool)> {
        let mut patterns = Vec::new();
        for (group, kind) in self.system_file.groups.iter().enumerate() {
            for pattern in &kind.corrupt {
                let mut processes = self
                    .layout
                    .processes
                    .iter()
                    .filter(|process| process.group == group);
                let has_files =
                    processes.any(|process| !corruption::find_files(pattern, &process.data).is_empty());
                patterns.push((pattern.glob.clone(), has_files));
            }
        }
        patterns
    }

    /// The name and the last lines of output of each program of a node.
    pub fn last_output(&self, node: Node) -> Vec<(String, String)> {
        let programs = self
            .programs
            .iter()
            .filter(|program| program.process.node == node);
        programs
            .map(|program| (program.process.name.clone(), program.last_output()))
            .collect()
    }

    /// The command that runs a program on the clients' side of the network, if the nodes cannot be reached from outside.
    pub fn client_shell(&self) -> Option<String> {
        let client = self.drivers.built_in.id()?;
        let is_separate = |kind: &str| {
            let of = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/{kind}")).ok();
            of(&client.to_string()) != of("self")
        };
        let user = if is_separate("user") {
            " --user --preserve-credentials"
        } else {
            ""
        };
        (self.net.name() == NetworkKind::Namespaces.name())
            .then(|| format!("nsenter --target {client} --net{user}"))
    }

    /// The operations that the driver or the system file supports.
    pub fn operations(&self) -> &[String] {
        self.drivers.operations()
    }

    /// The workload that the driver was started for.
    pub fn workload(&self) -> &str {
        &self.calls.workload
    }

    /// How many requests were sent outside a test; it makes keys unique.
    pub fn queries_sent(&self) -> u64 {
        self.queries.sent()
    }

    /// Kills a node.
    pub fn kill(&mut self, node: Node) {
        self.exits.stopped_by_hand = Some(Instant::now());
        for index in self.programs.indexes_of_node(node) {
            self.programs.kill(index);
        }
    }

    /// Restarts killed nodes in the order of the first start: one kind of process after the other.
    ///
    /// # Errors
    /// If a program does not come up.
    pub fn restart_nodes(&mut self, nodes: &[Node]) -> Result<(), StartError> {
        self.doubt_logins();
        let mut earlier = Vec::new();
        for group in 0..self.system_file.groups.len() {
            let mut indexes = self.programs.indexes_of_group(group);
            indexes.retain(|index| nodes.contains(&self.programs.get(*index).process.node));
            if indexes.is_empty() {
                continue;
            }
            let deadline = Instant::now() + self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
            for index in earlier {
                while !self.passes_ready_check(index)? && Instant::now() < deadline {
                    thread::sleep(READY_PAUSE);
                }
            }
            for index in &indexes {
                self.programs
                    .start(*index, &mut *self.net, &self.event_sender)
                    .map_err(StartError::new)?;
            }
            indexes.iter().try_for_each(|index| self.await_again(*index))?;
            earlier = indexes;
        }
        Ok(())
    }

    /// The name of a program that fails its `ready` check. One whose data a fault has damaged does not count.
    ///
    /// # Errors
    /// If a program ended meanwhile.
    pub fn first_unready(&mut self) -> Result<Option<String>, StartError> {
        for index in 0..self.layout.processes.len() {
            if !self.programs.get(index).is_damaged && !self.passes_ready_check(index)? {
                return Ok(Some(self.programs.get(index).process.name.clone()));
            }
        }
        Ok(None)
    }

    fn passes_ready_check(&mut self, index: usize) -> Result<bool, StartError> {
        let system_file = std::sync::Arc::clone(&self.system_file);
        let Some(ready) = &system_file.groups[self.programs.get(index).process.group].ready else {
            return Ok(true);
        };
        let id = self
            .querier()
            .send_check(index, ready, Duration::from_secs(2), QueryPurpose::Waited)
            .map_err(StartError::new)?;
        Ok(result_of(Purpose::Ready, ready, &self.wait_for(id)?).is_ok())
    }

    /// Pauses or resumes a node.
    ///
    /// # Errors
    /// If its processes cannot be found.
    pub fn set_paused(&mut self, node: Node, paused: bool) -> io::Result<()> {
        self.exits.stopped_by_hand = Some(Instant::now());
        for index in self.programs.indexes_of_node(node) {
            if paused {
                self.programs.pause(index)?;
                self.programs
                    .get(index)
                    .supervisor_id
                    .into_iter()
                    .for_each(await_stop);
            } else {
                self.programs.resume(index)?;
            }
        }
        Ok(())
    }

    /// Queries the nodes for the leader, once.
    ///
    /// # Errors
    /// If a program ended meanwhile.
    pub fn query_leader(&mut self) -> Result<Vec<Node>, StartError> {
        let system_file = std::sync::Arc::clone(&self.system_file);
        for (group, kind) in system_file.groups.iter().enumerate() {
            let Some(leader) = &kind.leader else { continue };
            for index in self.programs.indexes_of_group(group) {
                let id = self
                    .querier()
                    .send_check(index, leader, Duration::from_secs(2), QueryPurpose::Waited)
                    .map_err(StartError::new)?;
                let limit = if leader.is_for_driver() {
                    super::leader::DRIVER_LIMIT
                } else {
                    Duration::MAX
                };
                let response = self.wait_at_most(id, limit)?.unwrap_or_default();
                self.leaders
                    .record_response(&self.system_file, &self.layout, index, &response);
            }
        }
        Ok(self.leaders.claims())
    }

    /// The result of `version` on the first node of each kind of process that has one, or why there is none.
    ///
    /// # Errors
    /// If a program ended meanwhile.
    pub fn query_version(&mut self) -> Result<Result<Option<String>, String>, StartError> {
        let system_file = std::sync::Arc::clone(&self.system_file);
        let mut versions = Vec::new();
        for (group, kind) in system_file.groups.iter().enumerate() {
            let index = self.programs.indexes_of_group(group).into_iter().next();
            let Some((query, index)) = kind.version.as_ref().zip(index) else {
                continue;
            };
            let text =
                match self
                    .querier()
                    .send_check(index, query, Duration::from_secs(5), QueryPurpose::Waited)
                {
                    Ok(id) => result_of(Purpose::Version, query, &self.wait_for(id)?).and_then(|result| {
                        let line = json::text_of(&result).trim().lines().next().map(str::to_owned);
                        line.ok_or_else(|| "the result is empty".to_owned())
                    }),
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
