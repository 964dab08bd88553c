//! Checks that each program is ready again after a heal, and before the final reads. A node can accept connections long before it
//! has rejoined its cluster, and one that clients never contact would otherwise not be checked at all.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use perjury_engine::event_loop::Inbox;
use perjury_runner::Input;
use perjury_runtime::Instant;

use super::queries::{Querier, QueryPurpose, result_of};
use crate::layout::Layout;
use perjury_clients::meaning::Purpose;
use perjury_clients::message::Response;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Readiness {
    /// The programs that have not been ready since the last reset, each with the reason.
    pending: BTreeMap<usize, String>,
    /// When they are checked again.
    next: Option<Instant>,
    /// The programs for which a `waiting:` message was printed.
    announced_waits: BTreeSet<usize>,
}

impl Readiness {
    /// When [`Readiness::poll`] is next due.
    pub fn next(&self) -> Option<Instant> {
        self.next
    }

    /// Notes that a program is slow to start, and returns whether that is new.
    pub fn is_first_long_wait(&mut self, index: usize) -> bool {
        self.announced_waits.insert(index)
    }

    /// Forgets which programs were ready, and checks them all after `delay`.
    pub fn reset(&mut self, querier: &mut Querier<'_>, delay: Duration, inbox: &mut Inbox) {
        querier
            .queries
            .close_all(|purpose| matches!(purpose, QueryPurpose::Ready { .. }));
        let indexes = 0..querier.layout.processes.len();
        self.pending = indexes
            .map(|index| (index, "no response to the readiness check".to_owned()))
            .collect();
        self.next = Some(Instant::now() + delay);
        inbox.push(self.unready_nodes(querier.layout));
    }

    pub fn poll(&mut self, querier: &mut Querier<'_>, now: Instant, pause: Duration, inbox: &mut Inbox) {
        if self.next.is_none_or(|next| next > now) {
            return;
        }
        self.next = Some(now + pause);
        for index in Vec::from_iter(self.pending.keys().copied()) {
            if let Some(input) =
                start_check(querier, index).and_then(|result| self.set(querier.layout, index, result))
            {
                inbox.push(input);
            }
        }
    }

    pub fn record(&mut self, querier: &Querier<'_>, index: usize, response: &Response) -> Option<Input> {
        let result = match &querier.system_file.groups[querier.layout.processes[index].group].ready {
            Some(ready) => result_of(Purpose::Ready, ready, response)
                .map(drop)
                .map_err(|why| format!("`ready` failed: {}", querier.secrets.redact(&why))),
            None if response.ok => Ok(()),
            None => Err("it is not listening".to_owned()),
        };
        self.set(querier.layout, index, result)
    }

    /// Returns the input for the runner if anything has changed.
    fn set(&mut self, layout: &Layout, index: usize, result: Result<(), String>) -> Option<Input> {
        let known = self.pending.get_mut(&index)?;
        match result {
            Err(why) if why == *known => return None,
            Err(why) => *known = why,
            Ok(()) => drop(self.pending.remove(&index)),
        }
        if self.pending.is_empty() {
            self.next = None;
        }
        Some(self.unready_nodes(layout))
    }

    fn unready_nodes(&self, layout: &Layout) -> Input {
        let nodes = self.pending.iter().map(|(index, why)| {
            let process = &layout.processes[*index];
            match process.name == process.node.to_string() {
                true => (process.node, why.clone()),
                false => (process.node, format!("{}: {why}", process.name)),
            }
        });
        Input::Unready(nodes.collect())
    }
}

/// Starts a program's check, or returns its result if that is known at once.
fn start_check(querier: &mut Querier<'_>, index: usize) -> Option<Result<(), String>> {
    let purpose = QueryPurpose::Ready { index };
    if !querier.programs.is_active(index) {
        return Some(Err("it is not running".to_owned()));
    }
    let program = querier.programs.get(index);
    if program.started.elapsed() < program.ready_after {
        return Some(Err("it exited, and has only just restarted".to_owned()));
    }
    if querier.queries.is_open(purpose) {
        return None;
    }
    let (system_file, process) = (querier.system_file, &querier.programs.get(index).process);
    if let Some(ready) = &system_file.groups[process.group].ready {
        return querier.send_check(index, ready, TIMEOUT, purpose).err().map(Err);
    }
    // As at the start, one open port is enough.
    let ports = Vec::from_iter(process.ports.keys().cloned());
    for port in &ports {
        querier.probe_port(index, port, purpose);
    }
    ports.is_empty().then_some(Ok(()))
}
