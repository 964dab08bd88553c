//! The checker for `kafka-txn`: the steps must form logs, no transactions may read from each other in a cycle, and a transaction
//! whose outcome is unknown must be visible as a whole or not at all.
//!
//! As in Kafka, the messages of concurrent transactions may interleave, and may become visible log by log.

use std::collections::BTreeMap;

use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::recorded::{mark_unknown, restore_operations};
use perjury_checker::words::{duration, short_value};
use perjury_checker::{Finding, History, Key, Operation, Outcome, Value, Verdict};

use super::super::check::{check_logs, quiet_ns};
use super::super::cycle::add_cycle;
use super::super::terms::KAFKA;
use super::super::{POLL, SEND, polled_records, requested_offset};
use super::steps_of;
use crate::common::{self, end_time, is_ok};
use crate::counterexample::{count, finding, witness};

/// Returns one finding for the logs and one for atomicity.
pub(super) fn check(history: &History, settle_ms: u64) -> Vec<Classified> {
    let steps = History {
        operations: history.operations.iter().flat_map(steps_of).collect(),
        faults: history.faults.clone(),
    };
    let mut findings = [
        check_logs(&steps, &KAFKA, settle_ms, true),
        check_atomicity(&steps, settle_ms.saturating_mul(1_000_000)),
    ]
    .map(|checked| {
        checked.map(|finding| Finding {
            operations: history.operations.len() as u64,
            ..restore_operations(finding, history, |id| id)
        })
    });
    let [logs, atomicity] = &mut findings;
    if (logs.verdict, atomicity.verdict) == (Verdict::Unknown, Verdict::Valid) {
        atomicity.finding = mark_unknown(atomicity.finding.clone(), "the logs were not read in full");
    }
    add_cycle(&mut findings[0], &steps, history);
    findings.into()
}

/// What the polls of one log returned.
#[derive(Default)]
struct Polled<'h> {
    /// Each message, with the first poll that returned it.
    messages: BTreeMap<&'h Value, &'h Operation>,
    /// The last empty poll beyond all messages, if polls have covered every offset before it.
    end: Option<&'h Operation>,
}

impl<'h> Polled<'h> {
    fn of(key: &Key, steps: &[&'h Operation]) -> Self {
        let polls = steps
            .iter()
            .copied()
            .filter(|step| step.f.name() == POLL && is_ok(step));
        let mut polls: Vec<(i64, &Operation)> = polls
            .filter_map(|poll| Some((requested_offset(poll, key)?, poll)))
            .collect();
        polls.sort_by_key(|(from, poll)| (*from, poll.invoked.index));
        let (mut log, mut reached, mut has_gap) = (Polled::default(), 0, false);
        for (from, poll) in &polls {
            has_gap |= *from > reached;
            for (offset, message) in polled_records(poll, key) {
                reached = reached.max(offset.saturating_add(1));
                let first = log.messages.entry(message).or_insert(poll);
                *first = std::cmp::min_by_key(*first, poll, |poll| poll.returned());
            }
        }
        let last = polls.last().filter(|(from, _)| *from == reached && !has_gap);
        log.end = last.map(|(_, poll)| *poll);
        log
    }
}

/// A committed transaction's messages have offsets, so the check of the logs finds those that are lost.
fn check_atomicity(steps: &History, settle_ns: u64) -> Classified {
    let logs: BTreeMap<_, _> = common::by_key(steps)
        .into_iter()
        .filter_map(|(key, steps)| Some((key?, Polled::of(key?, &steps))))
        .collect();
    let log_of = |send: &Operation| logs.get(send.key.as_ref()?);
    let first_poll = |send: &Operation| log_of(send)?.messages.get(&send.argument).copied();
    let sends: Vec<&Operation> = steps
        .operations
        .iter()
        .filter(|step| step.f.name() == SEND)
        .collect();
    let quiet_ns = quiet_ns(steps, &KAFKA);
    let (mut witnesses, mut undecided, mut unknown) = (Vec::new(), None, 0);
    for sends in sends.chunk_by(|one, other| one.id == other.id) {
        if sends[0].completion.outcome != Outcome::Info {
            continue;
        }
        unknown += 1;
        let visible = sends.iter().filter_map(|send| Some((*send, first_poll(send)?)));
        let Some((seen, poll)) = visible.min_by_key(|(_, poll)| poll.returned()) else {
            continue;
        };
        let name = |send: &Operation| {
            let key = send.key.as_deref().unwrap_or_default();
            format!("message {} in {key}", short_value(&send.argument))
        };
        // It may have committed long after its client gave up.
        let since_ns = quiet_ns.max(end_time(poll));
        let is_settled = |end: &&Operation| end.invoked.time > since_ns.saturating_add(settle_ns);
        for missing in sends.iter().filter(|send| first_poll(send).is_none()) {
            let (seen, absent) = (name(seen), name(missing));
            let Some(end) = log_of(missing).and_then(|log| log.end).filter(is_settled) else {
                undecided = Some(format!(
                    "A poll returned {seen}, and the run ended before one returned {absent}, from the same transaction."
                ));
                continue;
            };
            let conclusion = format!(
                "Torn transaction: a poll returned its {seen}, but its {absent} is missing. That log was read to its end {} later.",
                duration(end.invoked.time - end_time(poll))
            );
            witnesses.push((
                AnomalyKind::TornTransaction,
                witness(&[missing, poll, end], conclusion),
            ));
            break;
        }
    }
    let otherwise = match undecided {
        Some(reason) => (Verdict::Unknown, reason),
        None => (
            Verdict::Valid,
            format!(
                "Of {} with an unknown outcome, none was visible in part.",
                count(unknown, "transaction")
            ),
        ),
    };
    finding(steps, "atomicity", witnesses, otherwise)
}
