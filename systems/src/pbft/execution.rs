//! Execution of committed batches: in order, and each request once.

use serde::{Deserialize, Serialize};

use super::marks::Place as Mark;
use super::types::{Authenticated, Message, Operation, Timestamp, Trace};
use super::{Cx, Pbft};
use crate::machine::Conduct;
use crate::replica::NodeId;
use crate::sessions::Outcome;

/// The results that clients may still ask for. It is replicated state, so that all replicas skip the same requests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ReplyCache(Vec<Replies>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Replies {
    client: NodeId,
    oldest_open: Timestamp,
    outcomes: Vec<(Timestamp, Outcome)>,
}

impl ReplyCache {
    /// Whether an operation was executed, or abandoned by its client.
    pub(super) fn covers(&self, operation: &Operation) -> bool {
        self.replies_of(operation.client)
            .is_some_and(|replies| operation.timestamp < replies.oldest_open)
            || self.outcome(operation).is_some()
    }

    fn replies_of(&self, client: NodeId) -> Option<&Replies> {
        self.0.iter().find(|replies| replies.client == client)
    }

    fn outcome(&self, operation: &Operation) -> Option<&Outcome> {
        let mut outcomes = self.replies_of(operation.client)?.outcomes.iter();
        outcomes
            .find(|(timestamp, _)| *timestamp == operation.timestamp)
            .map(|(_, outcome)| outcome)
    }

    fn record(&mut self, operation: &Operation, outcome: Outcome) {
        let Operation {
            client,
            timestamp,
            oldest_open,
            ..
        } = *operation;
        match self.0.iter_mut().find(|replies| replies.client == client) {
            Some(replies) => {
                replies.oldest_open = replies.oldest_open.max(oldest_open);
                replies.outcomes.retain(|(known, _)| *known >= oldest_open);
                replies.outcomes.push((timestamp, outcome));
            }
            None => self.0.push(Replies {
                client,
                oldest_open,
                outcomes: vec![(timestamp, outcome)],
            }),
        }
    }
}

/// PBFT has no mutants of the state machine.
struct Correct;

impl Conduct for Correct {}

impl Pbft {
    /// Executes committed batches up to the first gap.
    pub(super) fn execute(&mut self, cx: &mut Cx) {
        while let Some(slot) = self.slots.get(&(self.executed + 1))
            && let Some(batch) = slot.committed.and_then(|digest| slot.batch(digest)).cloned()
        {
            self.executed += 1;
            for (index, request) in batch.iter().enumerate() {
                self.remove_pending(request);
                self.apply(&request.operation, &batch[..index], cx);
            }
            cx.trace(Trace::Executed {
                seq: self.executed,
                digest: batch.digest(),
                hash: self.machine.hash(),
            });
            if self.executed.is_multiple_of(self.settings.checkpoint_every) {
                self.take_checkpoint(cx);
            }
        }
        self.propose(cx);
    }

    /// Only a client's oldest request resets its timer, so that a primary cannot starve one request by serving others.
    pub(super) fn remove_pending(&mut self, request: &Authenticated) {
        let Some(index) = self.find_pending(request) else {
            return;
        };
        let waited_ticks = self.ticks - self.pending.remove(index).arrived_at;
        // A cluster that is merely slow keeps its longer time-out, or it would change views after every few requests.
        if 2 * waited_ticks <= self.settings.view_timeout_ticks() {
            self.failed_views = 0;
        }
        let client = request.operation.client;
        if self.pending[..index]
            .iter()
            .all(|older| older.request.operation.client != client)
        {
            self.peer(client).waited_ticks = 0;
        }
    }

    fn apply(&mut self, operation: &Operation, earlier_in_batch: &[Authenticated], cx: &mut Cx) {
        let in_same_batch = || {
            earlier_in_batch
                .iter()
                .any(|other| *other.operation == *operation)
        };
        let executed_before = self.replies.covers(operation) && !self.rules.overlooks_repeat(in_same_batch());
        if !self.rules.executes(executed_before) {
            return self.rules.reach(Mark::DuplicateSkipped as u8);
        }
        let (at, capacity) = (self.machine.applied() + 1, self.settings.session_capacity);
        let done = self
            .machine
            .apply(at, Some(&operation.request), capacity, cx.wall, &Correct);
        self.replies.record(operation, done.outcome);
        cx.trace(Trace::Applied {
            seq: self.executed,
            client: operation.client,
            timestamp: operation.timestamp,
        });
        self.send_reply(operation, cx);
    }

    /// Sends the cached result. It need not wait for the disk: the votes that committed it are durable.
    pub(super) fn send_reply(&mut self, operation: &Operation, cx: &mut Cx) {
        let Some(outcome) = self.replies.outcome(operation).cloned() else {
            return;
        };
        let timestamp = operation.timestamp;
        if operation.client == self.me {
            self.on_reply(self.me, timestamp, outcome, cx);
        } else {
            cx.send_now(operation.client, Message::Reply { timestamp, outcome });
        }
    }
}
