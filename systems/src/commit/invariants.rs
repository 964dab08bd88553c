//! The invariants: all participants reach the same outcome, no outcome is reversed, and nothing commits without every
//! participant's vote. [`TransactionHistories`] checks them from traces alone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::narration::list_nodes;
use super::types::{Trace, Tx};
use super::{Commit, DurableState};
use crate::invariants::{self, CheckTrace, InvariantViolation};
use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

/// C-I1: all participants that reach an outcome reach the same one (BHG §7.2, AC1).
const AGREEMENT: (&str, &str) = ("C-I1", "one outcome");
/// C-I2: a participant never reverses its outcome (BHG §7.2, AC2).
const FINAL: (&str, &str) = ("C-I2", "outcomes are final");
/// C-I3: the coordinator commits only what every participant agreed to (BHG §7.2, AC3).
const UNANIMOUS: (&str, &str) = ("C-I3", "all agreed");
/// C-I4: after healing, all nodes learn every outcome, and no lock or reservation remains (BHG §7.2, AC5).
const KNOWN: (&str, &str) = ("C-I4", "everything ends");
/// C-I5: steps are compensated in reverse order (Garcia-Molina and Salem 1987, §2).
const REVERSE: (&str, &str) = ("C-I5", "compensation in reverse order");
/// C-I6: a participant applies each phase of a transaction at most once (Helland 2007, idempotence).
const ONCE: (&str, &str) = ("C-I6", "each phase once");
/// C-I7: a participant rolls back only operations that it executed (Seata, empty rollback).
const EMPTY_ROLLBACK: (&str, &str) = ("C-I7", "only what was done is undone");
/// C-I8: no consumer applies the event of an order that was rolled back (Pritchett 2008).
const NO_PHANTOM: (&str, &str) = ("C-I8", "no event without its order");
/// C-I9: in the end a transaction is in effect at all of its participants, or at none.
const WHOLE: (&str, &str) = ("C-I9", "all or nothing");

/// The time within which all transactions must finish in a healed, idle cluster.
const TERMINATION_LIMIT: Duration = Duration::from_secs(10);

/// The history of the transactions, as the nodes recorded it.
#[derive(Clone, Debug, Default)]
pub struct TransactionHistories {
    transactions: BTreeMap<Tx, TransactionHistory>,
    doubts: BTreeMap<Tx, DoubtRecord>,
    /// How often each node has started.
    start_counts: VecMap<NodeId, u32>,
}

/// The participants that were in doubt about a transaction, and the longest time that they held locks.
#[derive(Clone, Debug, Default)]
struct DoubtRecord {
    by: BTreeSet<NodeId>,
    held_ms: u64,
}

#[derive(Clone, Debug, Default)]
struct TransactionHistory {
    participants: Vec<NodeId>,
    agreed: BTreeSet<NodeId>,
    /// The coordinator, if it decided to commit.
    committed_by: Option<NodeId>,
    settled: VecMap<NodeId, bool>,
    /// The steps of a saga that are done and not compensated, in order.
    executed: Vec<NodeId>,
    /// The phases that each node applied, by incarnation, since a crash may undo one that was not durable.
    applied: Vec<(NodeId, u32, &'static str)>,
    /// The producer rolled its order back.
    rolled_back: bool,
}

impl TransactionHistory {
    fn settle(&mut self, tx: Tx, node: NodeId, commit: bool) -> Result<(), InvariantViolation> {
        let did = |commit: bool| if commit { "committed" } else { "aborted" };
        if self.settled.get(&node).is_some_and(|known| *known != commit) {
            let what = format!(
                "{node} {} transaction {tx}, which it had {}",
                did(commit),
                did(!commit)
            );
            return Err(InvariantViolation::new(FINAL, node, what).about(tx));
        }
        self.settled.insert(node, commit);
        match self.settled.iter().find(|(_, known)| **known != commit) {
            Some((other, _)) => {
                let what = format!(
                    "{node} {} transaction {tx}, which {other} {}",
                    did(commit),
                    did(!commit)
                );
                Err(InvariantViolation::new(AGREEMENT, node, what).about(tx))
            }
            None => Ok(()),
        }
    }

    fn apply_once(
        &mut self,
        tx: Tx,
        node: NodeId,
        life: u32,
        phase: &'static str,
    ) -> Result<(), InvariantViolation> {
        if self.applied.contains(&(node, life, phase)) {
            let what = format!("{node} {phase} transaction {tx} a second time");
            return Err(InvariantViolation::new(ONCE, node, what).about(tx));
        }
        self.applied.push((node, life, phase));
        Ok(())
    }

    fn undo(
        &mut self,
        tx: Tx,
        node: NodeId,
        life: u32,
        phase: &'static str,
    ) -> Result<(), InvariantViolation> {
        self.apply_once(tx, node, life, phase)?;
        if !self.agreed.contains(&node) {
            let what = format!("{node} {phase} transaction {tx}, for which it had done nothing");
            return Err(InvariantViolation::new(EMPTY_ROLLBACK, node, what).about(tx));
        }
        if let Some(place) = self.executed.iter().position(|one| *one == node) {
            self.executed.remove(place);
            if let Some(later) = self.executed.get(place) {
                let what =
                    format!("{node} compensated its step of saga {tx} before {later}, whose step came later");
                return Err(InvariantViolation::new(REVERSE, node, what).about(tx));
            }
        }
        Ok(())
    }

    fn check_no_phantom(&self, tx: Tx) -> Result<(), InvariantViolation> {
        match self.executed.first() {
            Some(consumer) if self.rolled_back => {
                let producer = NodeId(tx.node);
                let what =
                    format!("{consumer} applied the event of transaction {tx}, which {producer} rolled back");
                Err(InvariantViolation::new(NO_PHANTOM, *consumer, what).about(tx))
            }
            _ => Ok(()),
        }
    }

    fn check_whole(&self, tx: Tx) -> Result<(), InvariantViolation> {
        let is_done = |node: &&NodeId| self.executed.contains(node) || self.settled.get(node) == Some(&true);
        let done = || self.participants.iter().filter(is_done);
        match self.participants.iter().find(|node| !is_done(node)) {
            Some(missing) if done().next().is_some() => {
                let what = format!(
                    "transaction {tx} took effect at {} but not at {missing}",
                    list_nodes(done())
                );
                Err(InvariantViolation::new(WHOLE, *missing, what).about(tx))
            }
            _ => Ok(()),
        }
    }
}

impl TransactionHistories {
    fn history_mut(&mut self, tx: Tx) -> &mut TransactionHistory {
        self.transactions.entry(tx).or_default()
    }

    fn check_trace(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        match trace {
            Trace::Began { tx, participants } => self.history_mut(*tx).participants.clone_from(participants),
            Trace::Prepared { tx, .. } | Trace::Tried { tx, .. } | Trace::Executed { tx, .. } => {
                self.history_mut(*tx).agreed.insert(node);
            }
            Trace::InDoubt { tx } => {
                self.doubts.entry(*tx).or_default().by.insert(node);
            }
            Trace::Resolved { tx, held_ms } => {
                let doubted = self.doubts.entry(*tx).or_default();
                doubted.held_ms = doubted.held_ms.max(*held_ms);
            }
            Trace::Decided { tx, commit: true, .. } => self.history_mut(*tx).committed_by = Some(node),
            Trace::Committed { tx } | Trace::Confirmed { tx } => {
                return self.history_mut(*tx).settle(*tx, node, true);
            }
            Trace::Aborted { tx } | Trace::Cancelled { tx } => {
                return self.history_mut(*tx).settle(*tx, node, false);
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks the invariants that need the global order of all steps, which only the simulator provides.
    fn check_in_order(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        let life = self.start_counts.get(&node).copied().unwrap_or_default();
        match *trace {
            Trace::Recovered { .. } => *self.start_counts.entry(node).or_default() += 1,
            // If an incarnation never became durable, the next one reuses its transaction IDs.
            Trace::Ordered { tx } => self.history_mut(tx).rolled_back = false,
            Trace::Decided { tx, commit: true, .. } => self.all_agreed(tx)?,
            Trace::Decided { tx, .. } if tx.node == node.0 => {
                let history = self.history_mut(tx);
                history.rolled_back = true;
                history.check_no_phantom(tx)?;
            }
            Trace::Executed { tx, .. } => {
                let history = self.history_mut(tx);
                history.apply_once(tx, node, life, "applied its step of")?;
                if !history.executed.contains(&node) {
                    history.executed.push(node);
                }
                history.check_no_phantom(tx)?;
            }
            // If it had executed the step, a crash undid that before it was acknowledged.
            Trace::Barred { tx } | Trace::Refused { tx, .. } => {
                self.history_mut(tx).executed.retain(|one| *one != node)
            }
            Trace::Committed { tx } => self.history_mut(tx).apply_once(tx, node, life, "committed")?,
            Trace::Confirmed { tx } => self.history_mut(tx).apply_once(tx, node, life, "confirmed")?,
            Trace::Cancelled { tx } => self.history_mut(tx).undo(tx, node, life, "cancelled")?,
            Trace::Compensated { tx } => self.history_mut(tx).undo(tx, node, life, "compensated")?,
            _ => {}
        }
        Ok(())
    }

    /// How long participants were blocked.
    fn describe_blocking(&self) -> Option<String> {
        let (tx, longest) = self.doubts.iter().max_by_key(|(_, doubted)| doubted.held_ms)?;
        let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
        let all = self.doubts.values().map(|doubted| doubted.held_ms).sum();
        Some(format!(
            "Blocked for {}: {} had voted yes on transaction {tx} and could not learn its outcome; in total, {} \
             transactions held locks while in doubt, for {}.",
            seconds(longest.held_ms),
            list_nodes(&longest.by),
            self.doubts.len(),
            seconds(all),
        ))
    }

    fn all_agreed(&self, tx: Tx) -> Result<(), InvariantViolation> {
        let Some(history) = self.transactions.get(&tx) else {
            return Ok(());
        };
        let silent = history
            .participants
            .iter()
            .find(|node| !history.agreed.contains(node));
        match (history.committed_by, silent) {
            (Some(coordinator), Some(silent)) => {
                let what = format!("{coordinator} commits transaction {tx} without a yes vote from {silent}");
                Err(InvariantViolation::new(UNANIMOUS, coordinator, what).about(tx))
            }
            _ => Ok(()),
        }
    }
}

impl CheckTrace<Trace> for TransactionHistories {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        self.check_trace(node, trace)
    }

    fn finish(&mut self) -> Result<(), InvariantViolation> {
        self.transactions.keys().try_for_each(|tx| self.all_agreed(*tx))
    }

    fn describe_measurements(&self) -> Option<String> {
        self.describe_blocking()
    }
}

impl invariants::Invariants<Commit> for TransactionHistories {
    fn observe(
        &mut self,
        node: NodeId,
        _: &Commit,
        traces: &[Trace],
        _: Lsn,
    ) -> Result<(), InvariantViolation> {
        traces.iter().try_for_each(|trace| {
            self.check_trace(node, trace)?;
            self.check_in_order(node, trace)
        })
    }

    fn describe_measurements(&self) -> Option<String> {
        self.describe_blocking()
    }

    fn rests_within(&self) -> Option<Duration> {
        Some(TERMINATION_LIMIT)
    }

    fn check_at_rest(&mut self, nodes: &VecMap<NodeId, &Commit>) -> Result<(), InvariantViolation> {
        let unfinished = |state: &DurableState| {
            let open = state.open_branches().next().map(|(tx, _)| tx);
            let events = state.outbox.keys().chain(state.halves.keys());
            let logged = state.log.keys().chain(state.sagas.keys()).chain(events).next();
            open.or(logged.copied())
        };
        for (node, commit) in nodes {
            if let Some(tx) = unfinished(commit.state()) {
                let what = format!("transaction {tx} is unfinished at {node} after all faults were healed");
                return Err(InvariantViolation::new(KNOWN, *node, what).about(tx));
            }
        }
        self.transactions
            .iter()
            .try_for_each(|(tx, history)| history.check_whole(*tx))
    }
}
