//! The reads that end a test: which node is asked what, and when a failed one is tried again.

use std::collections::VecDeque;

use perjury_nemesis::Node;
use perjury_workloads::{Call, Workload};

use crate::options::MS;
use crate::summary::Failure;
use crate::timers::{Timer, Timers};

/// The number of final calls that are carried out at every node.
const READ_EVERYWHERE: usize = 8;

/// Where clients stay at their nodes: the most final reads that are spent on asking every node.
const MAX_READS: usize = 20_000;

/// Pause after a read that failed.
const RETRY_PAUSE_NS: u64 = 50 * MS;

/// The final reads that are still to be sent.
#[derive(Default)]
pub(crate) struct FinalReads {
    waiting: VecDeque<(Node, Call)>,
    last_error: Option<String>,
    paused_until_ns: u64,
}

impl FinalReads {
    /// The workload's final calls, the newest of them at every node: where nodes came to differ, some answer shows it.
    /// The others go round. Where clients stay at their nodes, all calls are for every node, unless the cluster is huge.
    pub(crate) fn plan(workload: &mut dyn Workload, alive: &[Node]) -> Self {
        let calls = workload.final_calls();
        let everywhere = match workload.pins_clients() {
            true => (MAX_READS / alive.len().max(1)).max(READ_EVERYWHERE),
            false => READ_EVERYWHERE,
        };
        let old = calls.len().saturating_sub(everywhere);
        let mut waiting = VecDeque::new();
        for (place, call) in calls.into_iter().enumerate() {
            if place < old {
                waiting.extend(alive.get(place % alive.len().max(1)).map(|node| (*node, call)));
            } else {
                waiting.extend(alive.iter().map(|node| (*node, call.clone())));
            }
        }
        FinalReads {
            waiting,
            ..FinalReads::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn pause_until(&mut self, at_ns: u64, timers: &mut Timers) {
        self.paused_until_ns = at_ns;
        timers.set(at_ns, Timer::Final);
    }

    pub(crate) fn pop_due(&mut self, now_ns: u64) -> Option<(Node, Call)> {
        (now_ns >= self.paused_until_ns).then(|| self.waiting.pop_front())?
    }

    pub(crate) fn retry_later(
        &mut self,
        read: (Node, Call),
        error: Option<&str>,
        now_ns: u64,
        timers: &mut Timers,
    ) {
        self.waiting.push_back(read);
        self.last_error = error.map(str::to_owned).or(self.last_error.take());
        self.pause_until(now_ns + RETRY_PAUSE_NS, timers);
    }

    /// The failure of a system that did not answer these and `open` more in time.
    pub(crate) fn to_failure(&self, open: usize, limit_ms: u64) -> Failure {
        Failure::FinalReadsFailed {
            reads: (self.waiting.len() + open) as u64,
            limit_ms,
            error: self.last_error.as_deref().unwrap_or("no answer").to_owned(),
        }
    }
}
