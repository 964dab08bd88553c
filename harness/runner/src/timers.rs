//! The runner's timers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Retry a client's operation, given by its index in the history.
    Retry { client: usize, operation: usize },
    /// A client that holds something, such as a lock, is to make its next call.
    FollowUp { client: usize },
    /// Probe the node with this index again.
    Probe { node: usize },
    /// Retry a heal that failed.
    Heal { id: u32 },
    /// Final calls that failed may be tried again.
    Final,
}

/// Timers ordered by due time, then by insertion.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timers {
    heap: BinaryHeap<Reverse<(u64, u64, Timer)>>,
    set: u64,
}

impl Timers {
    /// Sets a timer. Timers cannot be cancelled; a stale one is ignored when it fires.
    pub(crate) fn set(&mut self, at_ns: u64, timer: Timer) {
        self.set += 1;
        self.heap.push(Reverse((at_ns, self.set, timer)));
    }

    /// The next one that is due.
    pub(crate) fn pop_due(&mut self, now_ns: u64) -> Option<Timer> {
        match self.heap.peek() {
            Some(Reverse((at_ns, _, timer))) if *at_ns <= now_ns => {
                let timer = *timer;
                self.heap.pop();
                Some(timer)
            }
            _ => None,
        }
    }

    /// When the next one is due.
    pub(crate) fn next(&self) -> Option<u64> {
        self.heap.peek().map(|Reverse((at_ns, ..))| *at_ns)
    }
}
