//! The workloads `scan` and `txn-scan`: ranges, writes and deletes on small groups of adjacent keys.
//!
//! ```text
//! {"f": "scan", "value": ["s000001k2", "s000001k8", 2, false]}      then      [["s000001k3", 7], ["s000001k6", 5]]
//! {"f": "txn", "value": [["scan", ["s000001k0", "s000001k8", null, false], null], ["delete", "s000001k3", null]]}
//! ```

mod access;
mod check;
mod durable;
mod expand;
#[cfg(test)]
mod tests;
mod undeclared;

use std::collections::BTreeSet;
use std::time::Duration;

use perjury_core::anomaly::Classified;
use perjury_core::history::access::{elements_of, is_ok};
use perjury_core::transactions::{IsolationLevel, Order};
use perjury_core::{Function, History, Key, Operation, Value};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;

use crate::common::{self, FINAL_KEYS, ValueGenerator, keeps_every_write, step, transaction_call};
use crate::situation::{self, Situation};
use crate::{Call, Gap, GapKind, MinimumCoverage, Options, Updates, Workload};
use access::{Access, Range};
pub(crate) use check::claim_of;
pub use check::{Claim, check, has_ranges};
pub(crate) use undeclared::check_undeclared;

/// The name of the operation, of the step and of the workload.
pub const SCAN: &str = "scan";
/// The name of the operation and of the step.
pub const DELETE_RANGE: &str = "delete_range";
/// The name of the workload.
pub const TXN_SCAN: &str = "txn-scan";

/// A key ends with one digit, and so does the end of a range. Such keys have the same order in every collation.
const KEYS_PER_GROUP: u8 = 8;
const GROUPS: usize = 2;
/// Short-lived groups keep the search small, and have many keys that were never written.
const CALLS_PER_GROUP: usize = 40;

/// What a system's scans can do besides listing a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "these are the words of `supports`")]
pub enum Feature {
    Bounds,
    Limit,
    Descending,
    DeleteRange,
}

/// A step that not every system's transactions have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "these are the words of `txn_steps`")]
pub enum TxnStep {
    Scan,
    Delete,
    DeleteRange,
}

/// The workloads `scan` and `txn-scan`.
#[derive(Clone, Debug)]
pub struct ScanWorkload {
    claim: Claim,
    supports: BTreeSet<Feature>,
    steps: BTreeSet<TxnStep>,
    groups: usize,
    calls: usize,
    values: ValueGenerator,
    /// The keys that were written, in groups that do so only once.
    written: BTreeSet<Key>,
    reads_all_keys: bool,
    /// How long the final reads may miss keys, if the level does not forbid that anyway.
    convergence: Option<Duration>,
    durable: durable::DurableKeys,
    updates: Updates,
}

/// Adjacent keys.
pub struct Group {
    /// What they all begin with.
    pub prefix: Key,
}

impl Group {
    /// The group with this number.
    pub fn new(number: usize) -> Self {
        Group {
            prefix: format!("s{number:06}k").into(),
        }
    }

    /// One of its keys.
    pub fn key(&self, index: u8) -> Key {
        format!("{}{index}", self.prefix).into()
    }

    /// The argument of a scan or a range delete.
    pub fn range(&self, [start, end]: [u8; 2], limit: Option<i64>, descending: bool) -> Value {
        vec![
            Value::Text(self.key(start)),
            Value::Text(self.key(end)),
            limit.map_or(Value::Nil, Value::Int),
            Value::Bool(descending),
        ]
        .into()
    }

    /// A scan or a range delete.
    pub fn call(&self, f: &str, range: Value) -> Call {
        Call {
            f: f.into(),
            key: self.prefix.clone(),
            value: range,
        }
    }
}

/// The prefix of the group that a transaction uses.
fn group_of(transaction: &Operation) -> Option<&str> {
    let target = elements_of(elements_of(&transaction.argument).first()?).get(1)?;
    match elements_of(target).first().unwrap_or(target) {
        Value::Text(key) => Some(key.trim_end_matches(|one: char| one.is_ascii_digit())),
        _ => None,
    }
}

/// The bounds of a whole group.
pub const WHOLE: [u8; 2] = [0, KEYS_PER_GROUP];

/// Whether transactions may write a key that others delete. At weaker levels, SQL detects conflicts by row, and the write may create a new one.
pub fn may_reuse_deleted_keys(level: IsolationLevel) -> bool {
    expand::implies(level, "serializable")
}

impl ScanWorkload {
    /// With [`Claim::Isolation`], its operations are transactions, which may have these `steps`.
    pub fn new(
        claim: Claim,
        supports: BTreeSet<Feature>,
        steps: BTreeSet<TxnStep>,
        options: &Options,
    ) -> Self {
        let convergence = options
            .convergence
            .filter(|_| matches!(claim, Claim::Isolation(level) if level.order() != Order::Realtime));
        ScanWorkload {
            claim,
            supports,
            convergence,
            durable: Default::default(),
            steps,
            groups: options.keys.unwrap_or(GROUPS).max(1),
            calls: 0,
            written: BTreeSet::new(),
            values: ValueGenerator::new(None),
            reads_all_keys: options.reads_all_keys || convergence.is_some(),
            updates: match claim {
                Claim::Isolation(_) => Updates::default(),
                _ => Updates::named(["write", "delete", DELETE_RANGE].into_iter()),
            },
        }
    }

    fn has_transactions(&self) -> bool {
        matches!(self.claim, Claim::Isolation(_))
    }

    fn first_group(&self) -> usize {
        self.calls / CALLS_PER_GROUP
    }

    fn bounds(&self, rng: &mut ChaCha8Rng) -> [u8; 2] {
        let start = rng.random_range(0..KEYS_PER_GROUP);
        match self.supports.contains(&Feature::Bounds) && rng.random_bool(0.6) {
            true => [start, rng.random_range(start..KEYS_PER_GROUP) + 1],
            false => WHOLE,
        }
    }

    fn query(&self, group: &Group, rng: &mut ChaCha8Rng) -> Value {
        let limit = (self.supports.contains(&Feature::Limit) && rng.random_bool(0.3))
            .then(|| rng.random_range(1..=3));
        group.range(
            self.bounds(rng),
            limit,
            self.supports.contains(&Feature::Descending) && rng.random_bool(0.3),
        )
    }

    /// A delete follows a read of its keys, which shows whether it had anything to delete.
    fn transaction(&mut self, number: usize, level: IsolationLevel, rng: &mut ChaCha8Rng) -> Call {
        let group = &Group::new(number);
        let may_reuse = may_reuse_deleted_keys(level);
        // The levels between these are decided only for unique values.
        let checks_deletes = keeps_every_write(level) || !expand::implies(level, "monotonic-atomic-view");
        let writes_once = checks_deletes && !may_reuse && number.is_multiple_of(2);
        let has = |step| self.steps.contains(&step) && (may_reuse || writes_once);
        let mut steps = Vec::from_iter(
            rng.random_bool(0.7)
                .then(|| expand::step(SCAN, &self.query(group, rng), &Value::Nil)),
        );
        for _ in 0..rng.random_range(usize::from(steps.is_empty())..=2) {
            let key = group.key(rng.random_range(0..KEYS_PER_GROUP));
            match rng.random_range(0..20) {
                0 if has(TxnStep::DeleteRange) => {
                    let range = group.range(self.bounds(rng), None, false);
                    steps.extend([SCAN, DELETE_RANGE].map(|f| expand::step(f, &range, &Value::Nil)));
                }
                1..5 if has(TxnStep::Delete) => {
                    steps.extend(["r", "delete"].map(|f| step(f, &key, Value::Nil)))
                }
                _ if writes_once && !self.written.insert(key.clone()) => {
                    steps.push(step("r", &key, Value::Nil))
                }
                _ => steps.push(step("w", &key, self.values.next(rng).into())),
            }
        }
        steps.extend(
            rng.random_bool(0.2)
                .then(|| expand::step(SCAN, &self.query(group, rng), &Value::Nil)),
        );
        transaction_call(steps)
    }
}

impl Workload for ScanWorkload {
    fn name(&self) -> &'static str {
        if self.has_transactions() { TXN_SCAN } else { SCAN }
    }

    fn next(&mut self, _client: usize, rng: &mut ChaCha8Rng) -> Call {
        self.calls += 1;
        let number = self.first_group() + rng.random_range(0..self.groups);
        if let Claim::Isolation(level) = self.claim {
            return self.transaction(number, level, rng);
        }
        let group = Group::new(number);
        let key = group.key(rng.random_range(0..KEYS_PER_GROUP));
        match rng.random_range(0..25) {
            0 if self.supports.contains(&Feature::DeleteRange) => {
                group.call(DELETE_RANGE, group.range(self.bounds(rng), None, false))
            }
            0..4 => Call {
                f: Function::Delete,
                key,
                value: Value::Nil,
            },
            4..14 => Call {
                f: Function::Write,
                key,
                value: self.values.next(rng).into(),
            },
            14..16 => common::read(key),
            _ => group.call(SCAN, self.query(&group, rng)),
        }
    }

    fn updates(&self) -> Updates {
        self.updates.clone()
    }

    fn final_calls(&mut self) -> Vec<Call> {
        let end = self.first_group() + self.groups;
        let first = if self.reads_all_keys {
            0
        } else {
            end.saturating_sub(FINAL_KEYS)
        };
        let read = |group: Group| match self.has_transactions() {
            // Weak levels let a scan miss keys.
            true => {
                let reads = (0..KEYS_PER_GROUP).map(|index| step("r", &group.key(index), Value::Nil));
                transaction_call(
                    reads
                        .chain([expand::step(SCAN, &group.range(WHOLE, None, false), &Value::Nil)])
                        .collect(),
                )
            }
            false => group.call(SCAN, group.range(WHOLE, None, false)),
        };
        (first..end).map(Group::new).map(read).collect()
    }

    fn retries_unknown(&self) -> bool {
        false
    }

    fn check(&self, history: &History, options: &perjury_core::Options) -> Vec<Classified> {
        let mut findings = vec![check(history, self.claim, options)];
        if let (Claim::Isolation(level), Some(convergence)) = (self.claim, self.convergence) {
            findings.extend(durable::check(history, level, convergence));
        }
        findings
    }

    fn on_completed(&mut self, operation: &Operation) {
        if self.convergence.is_some() {
            self.durable.note(operation);
        }
    }

    fn lag_of(&self, read: &Operation) -> u64 {
        self.durable.missed_by(read)
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        match self.has_transactions() {
            true => common::minimum(&[(Function::Txn, 20)]),
            false => common::minimum(&[(SCAN.into(), 10), (Function::Write, 10), (Function::Delete, 2)]),
        }
    }

    fn situations(&self, history: &History) -> Vec<Situation> {
        let with = |name: &str, plural: &str, is_declared: bool, has: &dyn Fn(&Operation) -> bool| {
            let invoked = history.operations.iter().filter(|one| has(one));
            let (sent, served) = (invoked.clone().count(), invoked.filter(|one| is_ok(one)).count());
            let mut situation = Situation::new(plural, served).at_least(
                is_declared.into(),
                GapKind::NotTried,
                ". Use a longer test",
            );
            if served == 0 && sent > 0 {
                situation.gap = Some(Gap::new(
                    GapKind::TooFewOperations,
                    format!("none of {sent} operations with {name} succeeded"),
                ));
            }
            (is_declared || sent > 0).then_some(situation)
        };
        let step = |name: &str, plural, is_declared| {
            with(&format!("`{name}`"), plural, is_declared, &|one| {
                check::uses(one, name)
            })
        };
        let query = |feature, name, plural, has: fn(&Range) -> bool| {
            with(name, plural, self.supports.contains(&feature), &|one| {
                access::queries_of(one).iter().any(has)
            })
        };
        let has_key = |one: &Operation| {
            let mut accesses = access::accesses_of(one).into_iter().flatten();
            accesses.any(|one| matches!(one, Access::Scan(_, entries) if !entries.is_empty()))
        };
        let deletes_ranges = !self.has_transactions() && self.supports.contains(&Feature::DeleteRange);
        let mut situations = Vec::from_iter(
            [
                step("w", "committed transactions that write", self.has_transactions()),
                step("delete", "deletes", false),
                step(DELETE_RANGE, "range deletes", deletes_ranges),
                step(SCAN, "scans", false),
                query(Feature::Bounds, "bounds", "scans with bounds", Range::is_partial),
                query(Feature::Limit, "a limit", "scans with a limit", |range| {
                    range.limit.is_some()
                }),
                query(
                    Feature::Descending,
                    "a descending scan",
                    "descending scans",
                    |range| range.descending,
                ),
            ]
            .into_iter()
            .flatten(),
        );
        situations.push(Situation::of_successes(
            "scans that found a key",
            history,
            has_key,
        ));
        if self.has_transactions() {
            let claims = history
                .operations
                .iter()
                .map(|one| situation::Claim::of(one, group_of(one)));
            situations.push(Situation::of_claims(claims, situation::writes).contended(1, ""));
        }
        situations
    }
}
