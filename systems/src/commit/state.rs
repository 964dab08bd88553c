//! A node's durable state: a function of its log alone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::types::{
    Branch, BranchKind, BranchStage, Event, Key, LoggedDecision, OutcomeEffects, Record, Saga, Steps, Tx,
};
use super::work::{apply, compensate};
use crate::api::{MicroOp, Value};

/// A node's durable state. Every change is a record, applied here and written to the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DurableState {
    /// How often the coordinator has started.
    pub life: u64,
    /// The coordinator's records of unfinished transactions.
    pub log: BTreeMap<Tx, LoggedDecision>,
    /// The unfinished sagas.
    pub sagas: BTreeMap<Tx, Saga>,
    /// The number of events that this node has published or queued.
    pub events: u64,
    /// The events that the broker has not acknowledged.
    pub outbox: BTreeMap<Tx, Event>,
    /// The last round for which this producer closed its books.
    pub last_closed: u64,
    /// The broker's undecided half messages.
    pub halves: BTreeMap<Tx, Steps>,
    /// The rows that a participant owns, excluding reserved amounts.
    pub rows: BTreeMap<Key, Value>,
    /// The reserved amount of each account.
    pub frozen: BTreeMap<Key, i64>,
    /// The transactions that a participant knows. Finished ones are kept as a fence against late messages.
    pub branches: BTreeMap<Tx, Branch>,
    /// All transactions before this one have finished.
    pub floor: Tx,
}

impl DurableState {
    pub(super) fn apply(&mut self, record: &Record) {
        match record {
            Record::Life(life) => self.life = *life,
            Record::Begun { tx, branches } => {
                let branches = branches.clone();
                self.log.insert(
                    *tx,
                    LoggedDecision {
                        commit: None,
                        branches,
                    },
                );
            }
            Record::Decided { tx, commit, branches } => {
                let logged = LoggedDecision {
                    commit: Some(*commit),
                    branches: branches.clone(),
                };
                self.log.insert(*tx, logged);
            }
            Record::Local { parts, event } => {
                apply(parts, &mut self.rows);
                if let Some(event) = event {
                    self.events += 1;
                    self.outbox.insert(event.tx, event.clone());
                }
            }
            Record::Closed(round) => self.last_closed = *round,
            Record::Relayed(tx) => {
                self.outbox.remove(tx);
            }
            Record::Half { tx, steps } => {
                self.halves.insert(*tx, steps.clone());
            }
            Record::Saga { tx, saga } => {
                self.halves.remove(tx);
                self.sagas.insert(*tx, saga.clone());
            }
            Record::Over(tx) => {
                self.log.remove(tx);
                self.sagas.remove(tx);
                self.halves.remove(tx);
            }
            Record::Prepared { tx, floor, branch } => {
                self.raise_floor(*floor);
                self.prepare(branch);
                self.branches.insert(*tx, branch.clone());
            }
            Record::Moved { tx, stage } => {
                if let Some(branch) = self.branches.get_mut(tx) {
                    branch.stage = *stage;
                }
            }
            Record::Settled { tx, commit, what } => self.settle(*tx, *commit, *what),
        }
    }

    /// Drops finished branches below the floor, which now rejects late messages in their place.
    fn raise_floor(&mut self, floor: Tx) {
        if floor > self.floor {
            self.floor = floor;
            self.branches
                .retain(|tx, branch| *tx >= floor || branch.is_open());
        }
    }

    /// Applies the immediate effects of preparing a branch.
    fn prepare(&mut self, branch: &Branch) {
        match branch.kind {
            BranchKind::Hold | BranchKind::Check => {}
            BranchKind::Reserve => {
                for (account, amount) in withdrawals(&branch.parts) {
                    self.freeze(account, amount);
                }
            }
            BranchKind::Execute | BranchKind::Restore => apply(&branch.parts, &mut self.rows),
        }
    }

    fn settle(&mut self, tx: Tx, commit: bool, what: OutcomeEffects) {
        let mut branch = self.branches.remove(&tx).unwrap_or_default();
        if what != OutcomeEffects::Fence {
            if commit {
                self.commit(&branch);
            } else {
                self.roll_back(&branch);
            }
        }
        if what != OutcomeEffects::Rows {
            branch.stage = if commit {
                BranchStage::Committed
            } else {
                BranchStage::Aborted
            };
            // The vote is never repeated from now on.
            branch.read = Vec::new();
        }
        self.branches.insert(tx, branch);
    }

    fn commit(&mut self, branch: &Branch) {
        match branch.kind {
            BranchKind::Hold => self.rows.extend(branch.writes.iter().cloned()),
            BranchKind::Reserve => {
                for (account, amount) in withdrawals(&branch.parts) {
                    self.unfreeze(account, amount);
                }
                let spent = |part: &&MicroOp| !matches!(part, MicroOp::Add { amount: ..0, .. });
                let rest: Vec<MicroOp> = branch.parts.iter().filter(spent).cloned().collect();
                apply(&rest, &mut self.rows);
            }
            BranchKind::Check => apply(&branch.parts, &mut self.rows),
            BranchKind::Execute | BranchKind::Restore => {}
        }
    }

    fn roll_back(&mut self, branch: &Branch) {
        match branch.kind {
            BranchKind::Hold | BranchKind::Check => {}
            BranchKind::Reserve => {
                for (account, amount) in withdrawals(&branch.parts) {
                    self.unfreeze(account, amount);
                    self.pay(account, amount);
                }
            }
            BranchKind::Execute => compensate(&branch.parts, &mut self.rows),
            BranchKind::Restore => self.rows.extend(branch.writes.iter().cloned()),
        }
    }

    fn freeze(&mut self, account: &Key, amount: i64) {
        self.pay(account, -amount);
        *self.frozen.entry(account.clone()).or_default() += amount;
    }

    /// Releases a reservation. Clamps at zero, like a column that cannot be negative.
    fn unfreeze(&mut self, account: &Key, amount: i64) {
        let frozen = self.frozen.entry(account.clone()).or_default();
        *frozen = (*frozen - amount).max(0);
        if *frozen == 0 {
            self.frozen.remove(account);
        }
    }

    fn pay(&mut self, account: &Key, amount: i64) {
        let key = account.clone();
        apply(&[MicroOp::Add { key, amount }], &mut self.rows);
    }

    /// The branches whose outcome is not known.
    pub(super) fn open_branches(&self) -> impl Iterator<Item = (Tx, &Branch)> {
        let all = self.branches.iter().map(|(tx, branch)| (*tx, branch));
        all.filter(|(_, branch)| branch.is_open())
    }

    /// The transaction whose lock conflicts with a read of the row or, with `writes`, a write.
    pub(super) fn lock_holder(&self, key: &Key, writes: bool) -> Option<Tx> {
        let holds = |branch: &Branch| {
            branch.writes.iter().any(|(held, _)| held == key) || (writes && branch.reads.contains(key))
        };
        let mut open = self.open_branches();
        open.find(|(_, branch)| branch.kind == BranchKind::Hold && holds(branch))
            .map(|(tx, _)| tx)
    }

    /// The value of a row, including reserved money.
    pub(super) fn read_row(&self, key: &Key) -> Value {
        match (self.rows.get(key), self.frozen.get(key)) {
            (Some(Value::Int(free)), Some(frozen)) => Value::Int(free + frozen),
            (found, _) => found.cloned().unwrap_or_default(),
        }
    }

    /// The value of a row, excluding reserved money.
    pub(super) fn unfrozen_value(&self, key: &Key) -> Value {
        self.rows.get(key).cloned().unwrap_or_default()
    }
}

/// The amounts that parts take out of accounts.
fn withdrawals(parts: &[MicroOp]) -> impl Iterator<Item = (&Key, i64)> {
    parts.iter().filter_map(|part| match part {
        MicroOp::Add {
            key,
            amount: amount @ ..0,
        } => Some((key, -amount)),
        _ => None,
    })
}
