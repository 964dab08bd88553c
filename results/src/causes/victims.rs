//! Sorts operations into those that show a run's anomaly and those that do not. A verdict has only a few counterexamples.

use std::collections::{BTreeSet, HashMap, HashSet};

use perjury_checker::history::access::{elements_of, is_ok};
use perjury_checker::history::final_phase::FinalPhase;
use perjury_checker::{Function, Operation, Outcome, Value};
use perjury_workloads::{AnomalyKind, prefix};

use crate::evidence::Evidence;
use crate::lost_writes::responder;
use crate::witness::culprit;

/// Both lists are in the order of invocation.
#[derive(Clone)]
pub(super) struct Victims<'e> {
    /// What the bad ones are, in the singular.
    pub noun: &'static str,
    pub are_writes: bool,
    pub bad: Vec<&'e Operation>,
    pub good: Vec<&'e Operation>,
}

/// An operation, and whether it is bad.
type Label<'e> = (&'e Operation, bool);

impl<'e> Victims<'e> {
    fn new(noun: &'static str, are_writes: bool, mut labels: Vec<Label<'e>>) -> Self {
        labels.sort_by_cached_key(|(one, is_bad)| (one.invoked.index, !is_bad));
        labels.dedup_by_key(|(one, _)| one.invoked.index);
        let with = |wanted| {
            labels
                .iter()
                .filter(|(_, is_bad)| *is_bad == wanted)
                .map(|(one, _)| *one)
                .collect()
        };
        Victims {
            noun,
            are_writes,
            bad: with(true),
            good: with(false),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
    Add,
}

/// Visits each key that an operation read or may have changed, with the value.
pub(super) fn for_each_access<'e>(
    operation: &'e Operation,
    mut visit: impl FnMut(Access, &'e str, &'e Value),
) {
    let mut step = |f: &str, key, value: &'e Value| match (f, elements_of(value)) {
        _ if operation.completion.outcome == Outcome::Fail => {}
        ("r" | "read", _) if is_ok(operation) => visit(Access::Read, key, value),
        ("w" | "write", _) => visit(Access::Write, key, value),
        ("cas", [_, new]) => visit(Access::Write, key, new),
        ("delete", _) => visit(Access::Write, key, &Value::Nil),
        ("add" | "append", _) => visit(Access::Add, key, value),
        _ => {}
    };
    let has_result = matches!(operation.f, Function::Read | Function::Txn) && is_ok(operation);
    let value = if has_result {
        &operation.completion.value
    } else {
        &operation.argument
    };
    if operation.f != Function::Txn {
        return step(
            operation.f.name(),
            operation.key.as_deref().unwrap_or_default(),
            value,
        );
    }
    for parts in elements_of(value) {
        if let [Value::Text(f), Value::Text(key), value] = elements_of(parts) {
            step(f, key, value);
        }
    }
}

#[derive(Default)]
struct KeyHistory<'e> {
    is_collection: bool,
    writes: Vec<(&'e Operation, &'e Value)>,
    reads: Vec<(&'e Operation, &'e Value)>,
}

impl<'e> KeyHistory<'e> {
    /// For each value of a register, the event after which no write of it can take effect.
    fn write_ends(&self) -> HashMap<&'e Value, u64> {
        let mut ends = HashMap::from([(&Value::Nil, 0)]);
        for (write, value) in &self.writes {
            let end = ends.entry(*value).or_default();
            *end = write.returned().max(*end);
        }
        ends
    }

    /// A write is lost if it is missing from each node's last read after the event `quiet_from`. An earlier read may only have been stale.
    fn label_losses(&self, quiet_from: u64, labels: &mut Vec<Label<'e>>) {
        let finals = self
            .reads
            .iter()
            .rev()
            .take_while(|(read, _)| read.invoked.index > quiet_from);
        let (mut nodes, mut all) = (BTreeSet::new(), Vec::new());
        for (read, state) in finals
            .chain(self.reads.last())
            .filter(|(read, _)| nodes.insert(responder(read)))
        {
            self.label_by(read, state, &mut all);
        }
        let has_final_read = self
            .reads
            .last()
            .is_some_and(|(read, _)| read.invoked.index > quiet_from);
        all.retain(|(_, is_lost)| has_final_read || !is_lost);
        all.sort_by_key(|(write, _)| write.invoked.index);
        let by_write = all.chunk_by(|a, b| a.0.id == b.0.id);
        labels.extend(by_write.map(|same| {
            (
                same[0].0,
                same.iter().filter(|(_, is_lost)| *is_lost).count() >= nodes.len(),
            )
        }));
    }

    /// Labels the writes that a read shows to be lost or kept. An overwritten one is neither.
    fn label_by(&self, read: &Operation, state: &Value, labels: &mut Vec<Label<'e>>) {
        let earlier = self
            .writes
            .iter()
            .filter(|(write, _)| write.returned() < read.invoked.index);
        if self.is_collection {
            let present = HashSet::<_>::from_iter(elements_of(state));
            return labels.extend(earlier.map(|(write, value)| (*write, !present.contains(value))));
        }
        let ends = self
            .writes
            .iter()
            .filter(|(_, value)| *value == state)
            .map(|(write, _)| write.returned());
        let end = ends
            .max()
            .unwrap_or(if *state == Value::Nil { 0 } else { u64::MAX });
        let known = earlier.filter(|(write, value)| *value == state || end <= write.invoked.index);
        labels.extend(known.map(|(write, value)| (*write, *value != state)));
    }

    /// Labels each read, and the latest write before it, by whether the read missed that write.
    fn label_misses(&self, reads: &mut Vec<Label<'e>>, writes: &mut Vec<Label<'e>>) {
        let (ends, mut acknowledged) = (self.write_ends(), self.writes.clone());
        acknowledged.sort_by_key(|(write, _)| write.returned());
        let (mut acknowledged, mut latest) = (acknowledged.into_iter().peekable(), None);
        for &(read, state) in &self.reads {
            let newer = std::iter::from_fn(|| {
                acknowledged.next_if(|(write, _)| write.returned() < read.invoked.index)
            });
            latest = newer.chain(latest).max_by_key(|(write, _)| write.invoked.index);
            let Some((write, value)) = latest else { continue };
            let is_miss = match self.is_collection {
                true => !elements_of(state).iter().rev().any(|element| element == value),
                false => ends.get(state).is_some_and(|end| *end <= write.invoked.index),
            };
            reads.push((read, is_miss));
            writes.push((write, is_miss));
        }
    }
}

/// The groups that may explain the first anomaly. A stale read may be due to the read or to the write that it missed.
pub(super) fn of(evidence: &Evidence) -> Vec<Victims<'_>> {
    let (history, verdict) = (&evidence.history, evidence.verdict.as_ref());
    let Some((verdict, finding)) = verdict.and_then(|verdict| Some((verdict, verdict.violation()?))) else {
        return Vec::new();
    };
    // Permitted losses, range deletes and a user's operations would look like anomalies.
    let is_plain = |one: &Operation| !matches!(one.f, Function::Other(_)) || one.f.name() == "scan";
    let is_understood = evidence.history_problem.is_none()
        && prefix::power_failures(history).next().is_none()
        && evidence.test.workload != perjury_workloads::scan::TXN_SCAN
        && history.operations.iter().all(is_plain);
    let keys = || {
        let mut keys = HashMap::<_, KeyHistory<'_>>::new();
        for operation in &history.operations {
            for_each_access(operation, |access, key, value| {
                let key = keys.entry(key).or_default();
                key.is_collection |= access == Access::Add;
                if access == Access::Read {
                    &mut key.reads
                } else {
                    &mut key.writes
                }
                .push((operation, value));
            });
        }
        keys.into_values()
    };
    let (mut reads, mut writes) = (Vec::new(), Vec::new());
    let mut groups = match verdict
        .anomalies_of(finding)
        .next()
        .filter(|_| is_understood)
        .map(|one| one.kind)
    {
        Some(AnomalyKind::LostWrite) => {
            let quiet_from = FinalPhase::of(history, []).after.index;
            keys().for_each(|key| key.label_losses(quiet_from, &mut writes));
            vec![Victims::new("lost write", true, writes)]
        }
        Some(AnomalyKind::StaleRead) => {
            keys().for_each(|key| key.label_misses(&mut reads, &mut writes));
            vec![
                Victims::new("missed write", true, writes),
                Victims::new("stale read", false, reads),
            ]
        }
        _ => Vec::new(),
    };
    groups.retain(|group| !group.bad.is_empty());
    if groups.is_empty() {
        let culprits = finding.witnesses.iter().filter_map(culprit);
        let (functions, indexes): (BTreeSet<_>, BTreeSet<_>) =
            culprits.map(|one| (one.f.name(), one.invoked.index)).unzip();
        let similar = history
            .operations
            .iter()
            .filter(|one| is_ok(one) && functions.contains(one.f.name()));
        let labels = similar
            .map(|one| (one, indexes.contains(&one.invoked.index)))
            .collect();
        groups.extend(
            Some(Victims::new("reported operation", false, labels)).filter(|group| !group.bad.is_empty()),
        );
    }
    groups
}
