//! An optional log of the messages between nodes.

use std::collections::BTreeMap;

use perjury_nemesis::Node;
use perjury_runner::{Fate, Message, Messages};
use perjury_systems::observation::Observation;
use serde::Serialize;

use super::network::Arrivals;
use crate::datum::variant_name;

/// The maximum number of messages stored per run: 64 MB at 32 bytes each.
const MAX_MESSAGES: usize = 2_000_000;

/// Records every message. Runs that do not request it pay nothing.
#[derive(Debug)]
pub(crate) struct MessageLog {
    pub(crate) messages: Messages,
    /// The start time, in nanoseconds, and node of each fsync.
    pub(crate) syncs: Vec<(u64, Node)>,
    /// The time and node of each observation.
    pub(crate) observations: Vec<(u64, Node, Observation)>,
    /// The numbers of messages in flight, by arrival time, sender and receiver.
    under_way: BTreeMap<(u64, u16, u16), u64>,
}

impl Default for MessageLog {
    fn default() -> Self {
        MessageLog {
            messages: Messages::new(MAX_MESSAGES),
            syncs: Vec::new(),
            observations: Vec::new(),
            under_way: BTreeMap::new(),
        }
    }
}

impl MessageLog {
    /// Records a sent message. Node indices start at 0.
    pub(super) fn on_sent(
        &mut self,
        now: u64,
        from: u16,
        to: u16,
        message: &impl Serialize,
        arrivals: Arrivals,
        held_back: bool,
    ) {
        let kind = self.messages.intern_kind(variant_name(message));
        let one = |arrived, fate| Message {
            at: now,
            arrived,
            from: Node(from + 1),
            to: Node(to + 1),
            kind,
            fate,
        };
        let first = match arrivals[0] {
            None => Fate::Dropped,
            Some(_) if held_back => Fate::Delayed,
            Some(_) => Fate::Delivered,
        };
        let copies = [
            Some((arrivals[0], first)),
            arrivals[1].map(|at| (Some(at), Fate::Duplicated)),
        ];
        for (arrived, fate) in copies.into_iter().flatten() {
            let number = self.messages.push(one(arrived, fate));
            if let Some(at) = arrived {
                self.under_way.insert((at, from, to), number);
            }
        }
    }

    /// Records an arrival, as a loss unless the node `listens`. A message deferred by a pause keeps its arrival time.
    pub(super) fn on_arrived(&mut self, now: u64, from: u16, to: u16, listens: bool) {
        if let Some(number) = self.under_way.remove(&(now, from, to))
            && !listens
        {
            self.messages.mark_lost(number);
        }
    }
}
