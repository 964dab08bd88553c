//! The closing of a test: after the faults, each update is made once more, and reads follow it. The history shows whether it had
//! its effect.

use std::collections::BTreeSet;

use perjury_core::history::access::is_served;
use perjury_core::{Operation, Outcome};
use perjury_workloads::Call;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::model::Invocation;
use crate::objects::Objects;

/// It ends after this many updates for each operation, since some may need a state that it does not reach.
const UPDATES_PER_OPERATION: usize = 6;

#[derive(Default)]
pub(crate) struct Closing {
    object: Option<usize>,
    /// The reads that have yet to be served, or `None` if they have to be chosen.
    reads: Option<Vec<Invocation>>,
    /// Whether the object has had an update.
    is_used: bool,
    /// The operation of each update, and those that were served.
    tried: Vec<usize>,
    served: BTreeSet<usize>,
}

impl Closing {
    /// The next call, or `None` at the end. A read is repeated until it is served.
    pub fn next(&mut self, objects: &mut Objects, rng: &mut ChaCha8Rng) -> Option<Call> {
        let object = *self.object.get_or_insert_with(|| objects.add().unwrap_or(0));
        if !objects.all[object].exists {
            return Some(objects.issue(object, None));
        }
        let reads = self
            .reads
            .get_or_insert_with(|| objects.choose_reads(object, rng));
        if let Some(read) = reads.last() {
            return Some(objects.issue(object, Some(read)));
        }
        let operations = objects.model.count_updates();
        if self.served.len() == operations || self.tried.len() >= UPDATES_PER_OPERATION * operations {
            return None;
        }
        let mut calls = objects.list(object, |one| !one.is_read());
        calls.retain(|(_, call)| objects.is_likely_accepted(object, call));
        calls.shuffle(rng);
        let tries = |call: &Invocation| {
            self.tried
                .iter()
                .filter(|other| **other == call.operation)
                .count()
        };
        match calls.iter().min_by_key(|(_, call)| tries(call)) {
            Some((_, update)) => {
                self.tried.push(update.operation);
                self.is_used = true;
                Some(objects.issue(object, Some(update)))
            }
            None if self.is_used && !objects.are_fixed() => {
                self.leave_object();
                self.next(objects, rng)
            }
            None => None,
        }
    }

    fn leave_object(&mut self) {
        (self.object, self.reads, self.is_used) = (None, None, false);
    }

    pub fn on_completed(&mut self, objects: &Objects, operation: &Operation) {
        let Some(call) = objects.model.invocation_of(operation) else {
            return;
        };
        if objects.model.operations[call.operation].is_read() {
            if let Some(reads) = self.reads.as_mut().filter(|_| is_served(operation)) {
                reads.pop();
            }
        } else if is_served(operation) {
            self.served.insert(call.operation);
            self.reads = None;
        } else if operation.completion.outcome == Outcome::Info {
            // Its state is no longer known.
            self.leave_object();
        }
    }
}
