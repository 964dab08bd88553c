//! Applies committed transactions in order and acts on the results.

use super::marks::Place;
use super::types::{Timer, Trace, Zxid};
use super::{Cx, Zab};
use crate::slow_apply;

impl Zab {
    /// Applies committed transactions immediately, or in delayed batches if the state machine is slow.
    pub(super) fn apply_committed(&mut self, cx: &mut Cx) {
        if self.machine.applied() >= self.committed {
            return;
        }
        if self.settings.apply_delay.is_zero() {
            self.apply_all(cx);
        } else if !self.applying {
            self.applying = true;
            cx.arm(Timer::Apply, self.settings.apply_delay);
        }
    }

    /// Applies everything that is committed.
    pub(super) fn apply_all(&mut self, cx: &mut Cx) {
        self.apply_up_to(usize::MAX, cx);
    }

    /// The slow state machine has finished a batch.
    pub(super) fn apply_batch(&mut self, cx: &mut Cx) {
        self.applying = false;
        let unapplied = self.log.after(self.machine.applied());
        let backlog = unapplied.take_while(|txn| txn.zxid <= self.committed).count();
        self.apply_up_to(slow_apply::batch_size(backlog), cx);
    }

    fn apply_up_to(&mut self, max_txns: usize, cx: &mut Cx) {
        for _ in 0..max_txns {
            let next = self.log.next_after(self.machine.applied());
            let Some(txn) = next.filter(|txn| txn.zxid <= self.committed).cloned() else {
                break;
            };
            let whole = self.machine.is_whole();
            let effect = self.machine.apply(&txn, self.settings.session_capacity);
            if !whole && self.machine.is_whole() {
                self.rules.reach(Place::ReplayedFuzzy as u8);
            }
            cx.trace(Trace::Applied {
                zxid: txn.zxid,
                digest: txn.digest(),
                hash: self.machine.hash(),
                whole: self.machine.is_whole(),
                effect,
            });
            self.since_snapshot += 1;
            self.answer_applied(&txn, cx);
        }
        self.snapshot_when_due(cx);
    }

    /// Responds to the writes committed after `before` without waiting to apply them. Only a mutant does so.
    pub(super) fn answer_committed(&mut self, before: Zxid, cx: &mut Cx) {
        if !self
            .rules
            .may_answer(super::rules::clients::WriteStage::Committed)
        {
            return;
        }
        let until = self.committed;
        let txns: Vec<_> = self
            .log
            .after(before)
            .take_while(|txn| txn.zxid <= until)
            .cloned()
            .collect();
        for txn in txns {
            self.answer_write(&txn, cx);
        }
    }
}
