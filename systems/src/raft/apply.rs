//! Applies committed entries in order, once each, and acts on the results.

use std::time::Duration;

use rand::Rng;

use super::marks::Place;
use super::rules::Rules;
use super::types::{Timer, Trace};
use super::{Cx, Raft};
use crate::atomicity::Atomicity;
use crate::machine::Conduct;
use crate::slow_apply;

/// Node-local inputs to the state machine. Only mutants depend on them.
struct ApplyContext<'a> {
    rules: &'a Rules,
    chance: u32,
}

impl Conduct for ApplyContext<'_> {
    fn was_applied(&self, last: Option<u64>, sequence: u64) -> bool {
        self.rules.was_applied(last, sequence)
    }

    fn expires_sessions(&self, idle: Duration) -> bool {
        self.rules.expires_sessions(idle)
    }

    fn list_place(&self, length: usize) -> usize {
        self.rules.list_place(length, self.chance)
    }

    fn atomicity(&self) -> Atomicity {
        self.rules.atomicity()
    }

    fn answers_duplicate(&self) {
        self.rules.reach(Place::DuplicateAnswered as u8);
    }
}

impl Raft {
    /// Applies committed entries immediately, or in delayed batches if the state machine is slow.
    pub(super) fn apply_committed(&mut self, cx: &mut Cx) {
        if self.settings.apply_delay.is_zero() {
            self.apply_up_to(usize::MAX, cx);
        } else if !self.applying && self.machine.applied() < self.apply_limit() {
            self.applying = true;
            cx.arm(Timer::Apply, self.settings.apply_delay);
        }
    }

    /// The slow state machine has finished a batch.
    pub(super) fn apply_batch(&mut self, cx: &mut Cx) {
        self.applying = false;
        let backlog = self.apply_limit().saturating_sub(self.machine.applied());
        self.apply_up_to(slow_apply::batch_size(backlog as usize), cx);
    }

    fn apply_limit(&self) -> u64 {
        self.rules.apply_limit(self.commit, self.log.last().index)
    }

    fn apply_up_to(&mut self, max_entries: usize, cx: &mut Cx) {
        if self.machine.applied() >= self.apply_limit() {
            return;
        }
        let chance = cx.rng.next_u32();
        for _ in 0..max_entries {
            let next = self.machine.applied() + 1;
            if next > self.apply_limit() {
                break;
            }
            let Some(entry) = self.log.cached_entry(next).cloned() else {
                self.rules
                    .ensure(false, "what is committed and not applied is in the log");
                break;
            };
            let conduct = ApplyContext {
                rules: &self.rules,
                chance: chance.wrapping_add(next as u32),
            };
            let capacity = self.settings.session_capacity;
            let done = self
                .machine
                .apply(entry.at, entry.request(), capacity, cx.wall, &conduct);
            cx.trace(Trace::Applied {
                at: entry.at,
                digest: entry.digest(),
                hash: self.machine.hash(),
                effect: done.effect,
            });
            self.requests.reads_ready = true;
            self.answer_proposal(next, entry.at.term, done.outcome, cx);
        }
        self.snapshot_when_due(cx);
    }
}
