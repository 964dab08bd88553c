//! The broker. It keeps each event until all its consumers have applied it, and delivers each producer's events in order.

use std::collections::BTreeSet;
use std::collections::btree_map::Entry;

use super::doubts::Doubt;
use super::saga::RunningSaga;
use super::settings::Scheme;
use super::types::{Message, Record, Saga, Steps, Trace, Tx};
use super::{Commit, Cx};
use crate::replica::NodeId;

impl Commit {
    /// Stores and delivers a committed event.
    pub(super) fn on_publish(&mut self, from: NodeId, tx: Tx, steps: Steps, cx: &mut Cx) {
        if !self.state.sagas.contains_key(&tx) {
            self.keep_event(tx, steps, cx);
        }
        cx.send(from, Message::Published { tx });
        self.deliver(cx);
    }

    fn keep_event(&mut self, tx: Tx, steps: Steps, cx: &mut Cx) {
        cx.trace(Trace::Began {
            tx,
            participants: steps.iter().map(|(node, _)| *node).collect(),
        });
        let saga = Saga {
            steps,
            at: 0,
            back: false,
        };
        self.write(Record::Saga { tx, saga }, cx);
    }

    /// Starts delivering each producer's oldest event, unless a read of all rows is in progress.
    pub(super) fn deliver(&mut self, cx: &mut Cx) {
        if !self.open.is_empty() {
            return;
        }
        let mut producers = BTreeSet::new();
        let one_by_one = self.rules.delivers_one_by_one();
        let first = |tx: &&Tx| producers.insert(tx.node) || !one_by_one;
        let next: Vec<Tx> = self.state.sagas.keys().filter(first).copied().collect();
        for tx in next {
            if let Entry::Vacant(entry) = self.runs.entry(tx) {
                entry.insert(RunningSaga::after_restart(cx.now));
                self.ask_for_step(tx, cx);
            }
        }
    }

    /// Stores a half message, which stays hidden until its producer commits.
    pub(super) fn on_half(&mut self, from: NodeId, tx: Tx, steps: Steps, cx: &mut Cx) {
        if self.state.sagas.contains_key(&tx) {
            return cx.send(from, Message::Kept { tx });
        }
        if self.rules.half_is_hidden() {
            self.write(Record::Half { tx, steps }, cx);
            self.doubts
                .insert(tx, Doubt::new(cx.now, self.settings.vote_timeout));
        } else {
            self.keep_event(tx, steps, cx);
            self.deliver(cx);
        }
        cx.send(from, Message::Kept { tx });
    }

    /// Handles the producer's decision on a half message.
    pub(super) fn half_is_decided(&mut self, tx: Tx, commit: bool, cx: &mut Cx) {
        self.doubts.remove(&tx);
        if let Some(steps) = self.state.halves.get(&tx).cloned() {
            if commit {
                self.keep_event(tx, steps, cx);
            } else {
                self.write(Record::Over(tx), cx);
            }
        }
        if commit {
            cx.send(NodeId(tx.node), Message::Done { tx });
        }
        self.deliver(cx);
    }

    /// Whether no events or half messages are pending here.
    pub(super) fn has_nothing_to_deliver(&self) -> bool {
        self.state.sagas.is_empty() && self.state.halves.is_empty()
    }

    /// Whether this scheme has a broker.
    pub(super) fn has_broker(&self) -> bool {
        matches!(self.settings.scheme, Scheme::Outbox | Scheme::Mq)
    }
}
