//! The checkers for `lock`. A client holds a lock from the response to its `acquire` until it invokes `release`.

use std::collections::BTreeMap;

use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::words::{duration, sanitize};
use perjury_checker::{History, Operation, Value, Verdict};

use super::{ACQUIRE, HOLD_MS, RELEASE};
use crate::common::{self, end_time, is_ok};
use crate::counterexample::{count, finding, witness};

/// The successful acquires among one key's operations, in the order of their responses.
fn grants<'h>(operations: &[&'h Operation]) -> Vec<&'h Operation> {
    let mut grants: Vec<&Operation> = operations
        .iter()
        .copied()
        .filter(|one| one.f.name() == ACQUIRE && is_ok(one))
        .collect();
    grants.sort_by_key(|grant| grant.returned());
    grants
}

fn lock_of(operation: &Operation) -> String {
    sanitize(operation.key.as_deref().unwrap_or("the lock"), 40)
}

/// The verdict of a check that found nothing. `handovers` counts the grants that followed another of the same lock.
fn without_violation(handovers: usize, what: &str) -> (Verdict, String) {
    match handovers {
        0 => (
            Verdict::Unknown,
            "No lock was granted twice, so nothing was checked.".to_owned(),
        ),
        _ => (
            Verdict::Valid,
            format!("In {}, {what}.", count(handovers, "handover")),
        ),
    }
}

/// No two clients may hold a lock at once. That is the same as a linearizable mutex whose `acquire` may fail for any reason.
pub(super) fn mutual_exclusion(history: &History) -> Classified {
    let (mut witnesses, mut handovers) = (Vec::new(), 0);
    for operations in common::by_key(history).values() {
        let mut releases = BTreeMap::new();
        for release in operations.iter().filter(|one| one.f.name() == RELEASE) {
            releases.entry(&release.argument).or_insert(*release);
        }
        let held_until = |grant: &Operation| {
            releases
                .get(&grant.argument)
                .map_or(u64::MAX, |release| release.invoked.index)
        };
        let mut holder: Option<&Operation> = None;
        for grant in grants(operations) {
            handovers += usize::from(holder.is_some());
            if let Some(first) = holder.filter(|first| held_until(first) > grant.returned()) {
                let held_ns = end_time(grant) - end_time(first);
                let was_paused = || {
                    history
                        .faults
                        .iter()
                        .any(|event| event.f.name() == "pause" && event.time < end_time(grant))
                };
                let cause = match held_ns > 2 * HOLD_MS * 1_000_000 {
                    true if was_paused() => {
                        "; a lease may have expired, since pausing a node also pauses its lock holders"
                    }
                    true => "; a lease may have expired",
                    false => "",
                };
                let conclusion = format!(
                    "Two holders of {}: process {} acquired it while process {} still held it. The first had held it for {}{cause}.",
                    lock_of(grant),
                    grant.process,
                    first.process,
                    duration(held_ns),
                );
                let evidence: Vec<&Operation> =
                    [Some(first), releases.get(&first.argument).copied(), Some(grant)]
                        .into_iter()
                        .flatten()
                        .collect();
                witnesses.push((grant.returned(), witness(&evidence, conclusion)));
            }
            holder = holder
                .filter(|first| held_until(first) > held_until(grant))
                .or(Some(grant));
        }
    }
    witnesses.sort_by_key(|(proven_at, _)| *proven_at);
    let witnesses = witnesses
        .into_iter()
        .map(|(_, witness)| (AnomalyKind::TwoHolders, witness))
        .collect();
    finding(
        history,
        "mutual exclusion",
        witnesses,
        without_violation(handovers, "no two clients held a lock at once"),
    )
}

/// Tokens must be unique, and higher than those of all acquires that had returned before.
pub(super) fn fencing(history: &History) -> Classified {
    let (mut witnesses, mut handovers, mut lacks_token) = (Vec::new(), 0, false);
    for operations in common::by_key(history).values() {
        let mut seen = BTreeMap::new();
        // The highest token after each response.
        let mut highest: Vec<(u64, i64, &Operation)> = Vec::new();
        for grant in grants(operations) {
            let Value::Int(token) = grant.completion.value else {
                lacks_token = true;
                continue;
            };
            let earlier = highest[..highest.partition_point(|(at, ..)| *at < grant.invoked.index)].last();
            let lock = lock_of(grant);
            if let Some(first) = seen.insert(token, grant) {
                let conclusion = format!("Repeated fencing token: two holders of {lock} got token {token}.");
                witnesses.push((AnomalyKind::Duplicate, witness(&[first, grant], conclusion)));
            } else if let Some((_, higher, first)) = earlier.filter(|(_, higher, _)| *higher > token) {
                let conclusion = format!(
                    "Stale fencing token: a holder of {lock} got token {token} after another had got {higher}."
                );
                witnesses.push((AnomalyKind::StaleToken, witness(&[first, grant], conclusion)));
            }
            handovers += usize::from(!highest.is_empty());
            if highest.last().is_none_or(|(_, higher, _)| token > *higher) {
                highest.push((grant.returned(), token, grant));
            }
        }
    }
    witnesses.sort_by_key(|(_, witness)| witness.culprit);
    let otherwise = match lacks_token {
        true => (
            Verdict::Unknown,
            "An acquire returned no integer, so fencing tokens could not be checked.".to_owned(),
        ),
        false => without_violation(handovers, "the fencing token always rose"),
    };
    finding(history, "fencing", witnesses, otherwise)
}
