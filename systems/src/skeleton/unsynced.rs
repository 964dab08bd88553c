//! For invariants: facts that count only once the log record behind them is durable.

use std::collections::VecDeque;

use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

/// The facts of each node that wait for its disk, in the order of its log.
#[derive(Clone, Debug)]
pub(crate) struct Unsynced<T>(VecMap<NodeId, VecDeque<(Lsn, T)>>);

impl<T> Default for Unsynced<T> {
    fn default() -> Self {
        Unsynced(VecMap::new())
    }
}

impl<T> Unsynced<T> {
    /// Adds a fact that holds once the node's log is durable up to `at`.
    pub(crate) fn push(&mut self, node: NodeId, at: Lsn, fact: T) {
        self.0.entry(node).or_default().push_back((at, fact));
    }

    /// Takes the node's oldest fact, if its record is durable.
    pub(crate) fn pop_durable(&mut self, node: NodeId, durable: Lsn) -> Option<T> {
        let waiting = self.0.get_mut(&node)?;
        waiting.front().filter(|(at, _)| *at <= durable)?;
        waiting.pop_front().map(|(_, fact)| fact)
    }

    /// Keeps only some of a node's facts.
    pub(crate) fn retain(&mut self, node: NodeId, keep: impl Fn(&T) -> bool) {
        self.0.entry(node).or_default().retain(|(_, fact)| keep(fact));
    }

    /// Drops all of a node's facts, as a crash does.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }
}
