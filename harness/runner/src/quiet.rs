//! Counts how an external system served while no fault was active.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use perjury_core::history::access::is_served;
use perjury_core::{Function, Operation, Outcome};
use perjury_verdict::{Circumstance, Incident, QuietOperations};
use perjury_workloads::{Gap, GapKind, Updates};

use crate::availability::{Restart, has_written};
use crate::finished::FinishedTest;
use crate::fresh_keys::is_fresh;
use crate::options::MS;
use crate::step::{DRIVER_TIMEOUT, Phase};

/// In each such interval, only the node that served most counts. The others may be followers.
const INTERVAL_NS: u64 = 1_000 * MS;

/// A kind of operation has stopped working after this many failures in a row, if as many other writes succeeded meanwhile.
const MIN_STREAK: usize = 10;

/// Whether an operation got its response before a restart.
fn precedes(operation: &Operation, restart: &Restart) -> bool {
    let node = operation
        .completion
        .node
        .as_ref()
        .and_then(|name| name.parse().ok());
    match node.is_some_and(|node| restart.nodes.contains(&node)) {
        true => operation.invoked.time < restart.down.start,
        false => ended(operation) < restart.down.end,
    }
}

fn ended(operation: &Operation) -> u64 {
    operation.completion.at.unwrap_or(operation.invoked).time
}

fn overlaps(operation: &Operation, times: &[Range<u64>]) -> bool {
    times
        .iter()
        .any(|time| time.start <= ended(operation) && operation.invoked.time < time.end)
}

/// Whether a healthy store may refuse it, with an error that the file need not classify.
fn may_conflict(operation: &Operation) -> bool {
    matches!(operation.f, Function::Txn | Function::Cas | Function::Other(_))
}

/// How many were served, and how many were not.
fn count(operations: &[&Operation], updates: &Updates) -> (u64, u64) {
    let mut intervals: BTreeMap<_, BTreeMap<_, (u64, u64, u64)>> = BTreeMap::new();
    for one in operations {
        let nodes = intervals.entry((
            one.invoked.time / INTERVAL_NS,
            updates.includes(&one.f, &one.argument),
        ));
        let (served, failed, refused) = nodes.or_default().entry(&one.completion.node).or_default();
        *match is_served(one) {
            true => served,
            false if may_conflict(one) => refused,
            false => failed,
        } += 1;
    }
    let counts = intervals.values().map(|nodes| match nodes.values().max() {
        Some(&(served @ 1.., failed, _)) => (served, failed),
        _ => (
            0,
            nodes.values().map(|(_, failed, refused)| failed + refused).sum(),
        ),
    });
    counts.fold((0, 0), |all, more| (all.0 + more.0, all.1 + more.1))
}

/// The last of some operations, if they had succeeded and then kept failing while others did not.
fn find_stop<'h>(
    all: &[&'h Operation],
    updates: &Updates,
    is_own: impl Fn(&Operation) -> bool,
) -> Option<&'h Operation> {
    let later = &all[all.iter().rposition(|one| is_own(one) && is_served(one))? + 1..];
    let (own, others): (Vec<&Operation>, Vec<_>) = later.iter().partition(|one| is_own(one));
    let served = others
        .iter()
        .filter(|one| is_served(one) && updates.includes(&one.f, &one.argument));
    own.last()
        .copied()
        .filter(|_| own.len().min(served.count()) >= MIN_STREAK)
}

/// Whether operations like `failed` last succeeded before a restart, and first got its error after that. A quota would be reached at
/// another time.
fn stopped_at(
    operations: &[Operation],
    restart: &Restart,
    failed: &Operation,
    is_own: impl Fn(&Operation) -> bool,
) -> bool {
    let Some(last) = operations.iter().rposition(|one| is_own(one) && is_served(one)) else {
        return false;
    };
    let mut later = operations[last..].iter().filter(|one| is_own(one));
    operations[last].invoked.time < restart.down.end
        && !later.any(|one| precedes(one, restart) && one.completion.error == failed.completion.error)
}

impl FinishedTest {
    /// `faults` are the times at which faults were active.
    pub(crate) fn count_quiet_operations(&mut self, faults: &[Range<u64>], restarts: &[Restart]) {
        let Some((from, until)) = self.began(Phase::Main).zip(self.began(Phase::Heal)) else {
            return;
        };
        if !self.test.is_external || self.test.is_short {
            return;
        }
        let from = self.cluster.fits_since_ns.unwrap_or(from);
        let (operations, updates) = (&self.history.operations, &self.workload.updates());
        let recoveries = Vec::from_iter(faults.iter().map(|fault| {
            let later = &operations[operations.partition_point(|one| one.invoked.time < fault.end)..];
            let served_ns = later
                .iter()
                .find(|one| has_written(one, updates))
                .map_or(u64::MAX, ended);
            fault.end..served_ns.min(fault.end.saturating_add(self.test.recovery_limit_ms * MS))
        }));
        let all = Vec::from_iter(operations.iter().filter(|one| {
            (from..until).contains(&one.invoked.time)
                && !overlaps(one, faults)
                && (is_served(one) || !self.is_legal_failure(one))
        }));
        let settled = Vec::from_iter(all.iter().copied().filter(|one| !overlaps(one, &recoveries)));
        let error = |one: &Operation| one.completion.error.as_deref().unwrap_or_default().to_owned();
        let functions = self.coverage.functions.keys().cloned();
        let failed = all.iter().filter(|one| !is_served(one));
        let quiet = QuietOperations {
            all: count(&all, updates),
            settled: count(&settled, updates),
            failing_seconds: BTreeSet::from_iter(failed.map(|one| one.invoked.time / INTERVAL_NS)).len()
                as u64,
            error: all
                .iter()
                .rfind(|one| !is_served(one))
                .map(|one| error(one))
                .unwrap_or_default(),
            stopped: functions
                .filter(|f| find_stop(&settled, updates, |one| one.f.name() == f).is_some())
                .collect(),
        };
        let creates = |one: &Operation| one.f == Function::Write && one.key.as_ref().is_some_and(is_fresh);
        if let Some(last) = find_stop(&settled, updates, creates) {
            let text = format!("the last writes of fresh keys failed with {}", error(last));
            if restarts
                .iter()
                .any(|restart| stopped_at(operations, restart, last, creates))
            {
                let message = format!(
                    "the store has accepted no new key since a restart, although it did before: {text}"
                );
                self.coverage
                    .add_gaps([Gap::new(GapKind::LastingErrors, message)]);
            } else {
                self.incidents
                    .push(Incident::of_request(Circumstance::FullStore, text));
            }
        }
        self.quiet_operations = Some(quiet);
    }

    /// Whether it is an abort or a refusal, met a silent driver, or may have waited for a message or a lock.
    fn is_legal_failure(&self, operation: &Operation) -> bool {
        let may_be_refused =
            self.test.has_own_operations || matches!(operation.f, Function::Txn | Function::Other(_));
        operation.completion.outcome == Outcome::Fail && may_be_refused
            || operation.completion.error.as_deref() == Some(DRIVER_TIMEOUT)
            || ["dequeue", "acquire"].contains(&operation.f.name())
    }
}
