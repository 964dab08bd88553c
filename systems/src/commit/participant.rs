//! A participant. It prepares a branch, then commits it or rolls it back, each at most once.

use rand::RngExt;

use super::doubts::Doubt;
use super::settings::Scheme;
use super::types::{
    Branch, BranchKind, BranchStage, DecisionReason, Key, Message, OutcomeEffects, Record, Refusal, Trace, Tx,
};
use super::work::evaluate_parts;
use super::{Commit, Cx};
use crate::api::{MicroOp, Value};
use crate::replica::NodeId;
use crate::skeleton::rules::Gate;

impl Commit {
    /// The kind of branch that prepares these parts.
    fn branch_kind(&self, parts: &[MicroOp]) -> BranchKind {
        let reads = parts.iter().all(|part| matches!(part, MicroOp::Read { .. }));
        match self.settings.scheme {
            Scheme::Tcc if !reads && self.rules.freezes() => BranchKind::Reserve,
            Scheme::Tcc if !reads => BranchKind::Check,
            Scheme::Saga if !reads && self.rules.restores_old_value() => BranchKind::Restore,
            Scheme::Saga | Scheme::Outbox | Scheme::Mq if !reads => BranchKind::Execute,
            _ => BranchKind::Hold,
        }
    }

    /// Votes. A yes is durable before it is sent. It obliges the participant to remain able to commit, and not to
    /// decide alone.
    pub(super) fn on_prepare(
        &mut self,
        tx: Tx,
        floor: Tx,
        parts: Vec<MicroOp>,
        participants: Vec<NodeId>,
        cx: &mut Cx,
    ) {
        let reads = parts.iter().all(|part| matches!(part, MicroOp::Read { .. }));
        // Never ignore reads: they verify the outcome, and would rarely get a response from every participant.
        if !reads && cx.rng.random_range(0..100) < self.settings.silence_percent {
            return;
        }
        let known = self.state.branches.get(&tx);
        if self.has_broker() && reads && self.closed.is_none() {
            let why = Refusal::Locked;
            return cx.send_now(self.coordinator, Message::No { tx, why });
        }
        if let Some(branch) = known.filter(|branch| !branch.stage.is_over())
            && self.rules.remembers()
        {
            let read = branch.read.clone();
            return cx.send(self.coordinator, Message::Yes { tx, read });
        }
        let is_over = known.is_some_and(|branch| branch.stage.is_over()) || tx < self.state.floor;
        let prepared = if self.rules.refuses(is_over) {
            Err(Refusal::Over)
        } else {
            self.prepare(parts, participants)
        };
        match prepared {
            Ok(branch) => self.vote_yes(tx, floor, branch, cx),
            Err(why) => {
                if !is_over {
                    self.write_outcome(tx, false, cx);
                    cx.trace(Trace::Refused { tx, why });
                }
                let no = Message::No { tx, why };
                if self.settings.scheme == Scheme::Saga {
                    // If a crash undid the refusal, a copy of the request could execute a step that cannot be compensated.
                    cx.send(self.coordinator, no);
                } else {
                    cx.send_now(self.coordinator, no);
                }
            }
        }
    }

    fn vote_yes(&mut self, tx: Tx, floor: Tx, mut branch: Branch, cx: &mut Cx) {
        let mut rows: Vec<Key> = branch.reads.clone();
        rows.extend(branch.writes.iter().map(|(key, _)| key.clone()));
        if !matches!(branch.kind, BranchKind::Hold | BranchKind::Restore) {
            // The micro-operations suffice; copies of whole rows would bloat the log and every snapshot.
            branch.writes = Vec::new();
        }
        let read = branch.read.clone();
        let kind = branch.kind;
        let parts = branch.parts.clone();
        let record = Record::Prepared { tx, floor, branch };
        if kind == BranchKind::Execute && !self.rules.inbox_is_atomic() {
            let Record::Prepared { mut branch, .. } = record else {
                return;
            };
            branch.parts.clear();
            self.write(Record::Prepared { tx, floor, branch }, cx);
            self.write(Record::Local { parts, event: None }, cx);
        } else if self.rules.vote_is_written() {
            self.write(record, cx);
        } else {
            self.state.apply(&record);
        }
        cx.trace(match kind {
            BranchKind::Hold => Trace::Prepared { tx, rows },
            BranchKind::Reserve | BranchKind::Check => Trace::Tried { tx, rows },
            BranchKind::Execute | BranchKind::Restore => Trace::Executed { tx, rows },
        });
        if self.settings.isolates() {
            self.doubts
                .insert(tx, Doubt::new(cx.now, self.settings.doubt_timeout));
        }
        let yes = Message::Yes { tx, read };
        match self.rules.vote_gate() {
            Gate::Durable => cx.send(self.coordinator, yes),
            Gate::Open => cx.send_now(self.coordinator, yes),
        }
    }

    /// Evaluates the micro-operations into a prepared branch, unless a lock conflicts or they are rejected.
    fn prepare(&self, parts: Vec<MicroOp>, participants: Vec<NodeId>) -> Result<Branch, Refusal> {
        let kind = self.branch_kind(&parts);
        if kind == BranchKind::Hold && self.settings.isolates() {
            for part in &parts {
                let writes = !matches!(part, MicroOp::Read { .. });
                let holder = self.state.lock_holder(part.key(), writes);
                if self.rules.is_held(holder.is_some()) {
                    return Err(Refusal::Locked);
                }
            }
        }
        let results = evaluate_parts(&parts, |key| match kind {
            BranchKind::Reserve => self.state.unfrozen_value(key),
            _ => self.state.read_row(key),
        })?;
        let only_read = |key: &&Key| !results.writes.iter().any(|(written, _)| written == *key);
        let reads = parts
            .iter()
            .map(MicroOp::key)
            .filter(only_read)
            .cloned()
            .collect();
        let writes: Vec<(Key, Value)> = match kind {
            BranchKind::Restore => {
                let before = |(key, _): &(Key, Value)| (key.clone(), self.state.read_row(key));
                results.writes.iter().map(before).collect()
            }
            _ => results.writes,
        };
        Ok(Branch {
            stage: BranchStage::Prepared,
            kind,
            parts: if kind == BranchKind::Hold {
                Vec::new()
            } else {
                parts
            },
            reads,
            writes,
            read: results.read,
            participants,
        })
    }

    /// Handles a commit or abort message.
    pub(super) fn on_outcome(&mut self, tx: Tx, commit: bool, parts: Vec<MicroOp>, cx: &mut Cx) {
        if self.me == self.coordinator {
            if self.has_broker() {
                return self.half_is_decided(tx, commit, cx);
            }
            return self.decide(tx, commit, DecisionReason::Others, cx);
        }
        match self.state.branches.get(&tx).map(|branch| branch.stage) {
            Some(BranchStage::Aborted) if commit => {}
            Some(BranchStage::Committed) if !commit => {}
            Some(stage) => {
                if !stage.is_over() || self.rules.does_again(commit) {
                    self.settle_branch(tx, commit, cx);
                }
            }
            None if commit => {}
            None => self.on_empty_rollback(tx, parts, cx),
        }
        if commit || !self.settings.presumes_abort() {
            cx.send(self.coordinator, Message::Done { tx });
        }
    }

    /// Handles the abort of an unknown branch. Its prepare may still be in flight, and is rejected from now on.
    fn on_empty_rollback(&mut self, tx: Tx, parts: Vec<MicroOp>, cx: &mut Cx) {
        if tx < self.state.floor {
            return;
        }
        if self.rules.takes_back_what_it_never_did(!parts.is_empty()) {
            let kind = self.branch_kind(&parts);
            let branch = Branch {
                stage: BranchStage::Prepared,
                kind,
                parts,
                ..Branch::default()
            };
            self.state.branches.insert(tx, branch);
            return self.settle_branch(tx, false, cx);
        }
        self.bar_transaction(tx, cx);
    }

    /// Ensures that this node never votes yes on `tx`. Transactions below the floor are already rejected.
    pub(super) fn bar_transaction(&mut self, tx: Tx, cx: &mut Cx) {
        if tx >= self.state.floor && self.rules.bars() {
            self.write_outcome(tx, false, cx);
            cx.trace(Trace::Barred { tx });
        }
    }

    /// Logs the row changes and the fence against repeating them in one record.
    fn write_outcome(&mut self, tx: Tx, commit: bool, cx: &mut Cx) {
        let pieces: &[OutcomeEffects] = if self.rules.fence_is_atomic() {
            &[OutcomeEffects::Whole]
        } else {
            &[OutcomeEffects::Rows, OutcomeEffects::Fence]
        };
        for &what in pieces {
            self.write(Record::Settled { tx, commit, what }, cx);
        }
    }

    /// Commits or rolls back a prepared branch.
    pub(super) fn settle_branch(&mut self, tx: Tx, commit: bool, cx: &mut Cx) {
        let kind = self
            .state
            .branches
            .get(&tx)
            .map_or(BranchKind::Hold, |branch| branch.kind);
        self.write_outcome(tx, commit, cx);
        cx.trace(match (kind, commit) {
            (BranchKind::Hold, true) => Trace::Committed { tx },
            (BranchKind::Hold, false) => Trace::Aborted { tx },
            (BranchKind::Reserve | BranchKind::Check, true) => Trace::Confirmed { tx },
            (BranchKind::Reserve | BranchKind::Check, false) => Trace::Cancelled { tx },
            (BranchKind::Execute | BranchKind::Restore, _) => Trace::Compensated { tx },
        });
        if let Some(held) = self
            .doubts
            .remove(&tx)
            .and_then(|doubt| doubt.duration_if_long(cx.now))
        {
            cx.trace(Trace::Resolved {
                tx,
                held_ms: held.as_millis() as u64,
            });
        }
        self.answer_readers(cx);
    }
}
