//! Checks that each program is ready again after a heal, and before the final reads. A node can accept connections long before it
//! has rejoined its cluster, and one that clients never contact would otherwise not be checked at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use perjury_engine::event_loop::Inbox;
use perjury_runner::Input;

use super::ExternalCluster;
use super::queries::{QueryPurpose, is_affirmative};
use crate::system_file::driver::message::Response;
use crate::system_file::schema::RequestTemplate;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Readiness {
    /// The programs that have not been ready since the last reset, each with the reason.
    pending: BTreeMap<usize, String>,
    /// When they are checked again.
    pub next: Option<Instant>,
}

impl ExternalCluster {
    /// Forgets which programs were ready, and checks them all after `delay`.
    pub(super) fn reset_readiness(&mut self, delay: Duration, inbox: &mut Inbox) {
        self.open_queries
            .retain(|_, purpose| !matches!(purpose, QueryPurpose::Ready { .. }));
        let indexes = 0..self.layout.processes.len();
        self.readiness.pending = indexes
            .map(|index| (index, "no response to the readiness check".to_owned()))
            .collect();
        self.readiness.next = Some(Instant::now() + delay);
        inbox.push(self.unready_nodes());
    }

    /// The same after a heal, which takes a moment to reach a node.
    pub(super) fn reset_readiness_after_heal(&mut self, inbox: &mut Inbox) {
        self.reset_readiness(POLL_INTERVAL, inbox);
    }

    fn ready_check(&self, index: usize) -> Option<&RequestTemplate> {
        self.system_file.groups[self.programs.get(index).process.group]
            .ready
            .as_ref()
    }

    pub(super) fn poll_readiness(&mut self, now: Instant, inbox: &mut Inbox) {
        if self.readiness.next.is_none_or(|next| next > now) {
            return;
        }
        self.readiness.next = Some(now + POLL_INTERVAL);
        for index in Vec::from_iter(self.readiness.pending.keys().copied()) {
            if let Some(input) = self
                .check_readiness(index)
                .and_then(|result| self.set_readiness(index, result))
            {
                inbox.push(input);
            }
        }
    }

    /// Starts a program's check, or returns its result if that is known at once.
    fn check_readiness(&mut self, index: usize) -> Option<Result<(), String>> {
        let purpose = QueryPurpose::Ready { index };
        if !self.programs.is_active(index) {
            return Some(Err("it is not running".to_owned()));
        }
        if self.open_queries.values().any(|open| *open == purpose) {
            return None;
        }
        let (system_file, process) = (Arc::clone(&self.system_file), &self.programs.get(index).process);
        if let Some(ready) = &system_file.groups[process.group].ready {
            return self.send_check(index, ready, TIMEOUT, purpose).err().map(Err);
        }
        // As at the start, one open port is enough.
        let ports = Vec::from_iter(process.ports.keys().cloned());
        for port in &ports {
            self.probe_port(index, port, purpose);
        }
        ports.is_empty().then_some(Ok(()))
    }

    pub(super) fn record_readiness(&mut self, index: usize, response: &Response) -> Option<Input> {
        let result = match self.ready_check(index) {
            Some(ready) => is_affirmative(Some(ready), response)
                .map_err(|why| format!("`ready` failed: {}", self.secrets.redact(&why))),
            None if response.ok => Ok(()),
            None => Err("it is not listening".to_owned()),
        };
        self.set_readiness(index, result)
    }

    /// Returns the input for the runner if anything has changed.
    fn set_readiness(&mut self, index: usize, result: Result<(), String>) -> Option<Input> {
        let known = self.readiness.pending.get_mut(&index)?;
        match result {
            Err(why) if why == *known => return None,
            Err(why) => *known = why,
            Ok(()) => drop(self.readiness.pending.remove(&index)),
        }
        if self.readiness.pending.is_empty() {
            self.readiness.next = None;
        }
        Some(self.unready_nodes())
    }

    fn unready_nodes(&self) -> Input {
        let nodes = self.readiness.pending.iter().map(|(index, why)| {
            let process = &self.programs.get(*index).process;
            match process.name == process.node.to_string() {
                true => (process.node, why.clone()),
                false => (process.node, format!("{}: {why}", process.name)),
            }
        });
        Input::Unready(nodes.collect())
    }
}
