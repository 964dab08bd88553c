//! The checker for `kafka`. Messages are unique and responses include their offsets, so the logs can be rebuilt without a
//! search.
//!
//! Offsets may be sparse, and polls may lag indefinitely. A message is therefore lost only if a poll skips it; a message
//! that no poll returns makes the verdict unknown. Only the nodes of a system file have to catch up in the end.

use std::collections::{BTreeMap, BTreeSet};

use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::words::{duration, short_value};
use perjury_checker::{Finding, History, Key, Operation, Outcome, Value, Verdict, Witness};

use super::terms::{KAFKA, Terms};
use super::{COMMIT, COMMITTED, COMPACTED, WATCH, polled_records, requested_offset, requested_offsets};
use crate::common::{self, end_time};
use crate::counterexample::{count, witness};

/// Compaction may hide at most one in this many of a key's events from all watchers.
const COMPACTED_ONE_IN: usize = 2;

/// Checks the logs of Maelstrom nodes.
pub fn check(history: &History, settle_ms: u64) -> Classified {
    check_logs(history, &KAFKA, settle_ms, false)
}

/// When the last append had ended and the last fault was healed, in nanoseconds.
pub(super) fn quiet_ns(history: &History, terms: &Terms) -> u64 {
    let sends = history.operations.iter().filter(|one| one.f.name() == terms.send);
    sends.map(end_time).fold(common::healed_ns(history), u64::max)
}

/// Checks all logs. The finding has the earliest counterexample of each kind of anomaly. With `must_converge`, final polls have to
/// return every message, and no node may stay behind for `settle_ms`.
pub(super) fn check_logs(
    history: &History,
    terms: &'static Terms,
    settle_ms: u64,
    must_converge: bool,
) -> Classified {
    let mut by_key: BTreeMap<&Key, Vec<&Operation>> = BTreeMap::new();
    for operation in &history.operations {
        let polled = requested_offsets(&operation.argument).map(|(key, _)| key);
        for key in polled.chain(&operation.key).collect::<BTreeSet<_>>() {
            by_key.entry(key).or_default().push(operation);
        }
    }
    let healed_ns = common::healed_ns(history);
    let quiet_ns = quiet_ns(history, terms);
    let mut anomalies = Anomalies {
        terms,
        earliest: BTreeMap::new(),
    };
    let (mut polled, mut withheld) = (0, None);
    for (key, operations) in &by_key {
        let log = ObservedLog::rebuild(key, operations, terms, &mut anomalies);
        log.check_sends(&mut anomalies);
        log.check_polls(&mut anomalies);
        log.check_commits(&mut anomalies);
        log.check_lost_commits(healed_ns, settle_ms, &mut anomalies);
        polled += log.polled.len();
        if must_converge {
            log.check_ends(quiet_ns, settle_ms, &mut anomalies);
            withheld = withheld.or_else(|| log.find_unread(quiet_ns));
        } else {
            withheld = withheld.or_else(|| log.find_withheld(settle_ms));
        }
    }
    if must_converge && terms.poll == WATCH {
        withheld = withheld.or_else(|| find_no_watch(history, terms, healed_ns));
    }
    let mut witnesses: Vec<_> = anomalies.earliest.into_iter().collect();
    witnesses.sort_by_key(|(kind, (proven_at, _))| (*proven_at, terms.title(*kind)));
    let (kinds, witnesses): (Vec<_>, Vec<_>) = witnesses
        .into_iter()
        .map(|(kind, (_, witness))| (kind, witness))
        .unzip();
    let (verdict, sentence) = match (witnesses.first(), withheld) {
        (Some(first), _) => (Verdict::Invalid, first.story.last().cloned().unwrap_or_default()),
        (None, Some(sentence)) => (Verdict::Unknown, sentence),
        (None, None) if polled == 0 => (
            Verdict::Unknown,
            format!("No {} returned a {}.", terms.poll, terms.message),
        ),
        (None, None) => (
            Verdict::Valid,
            format!(
                "{} {} from {}: each at one {}, in order, with none skipped.",
                terms.polled,
                count(polled, terms.message),
                count(by_key.len(), terms.log),
                terms.offset,
            ),
        ),
    };
    let finding = Finding::new(terms.property, verdict, sentence, "logs rebuilt from offsets");
    Classified::new(
        finding.with_evidence(history.operations.len() as u64, witnesses),
        kinds,
    )
}

/// Compaction removes old events. It does not explain why no watch succeeds any more, although there are new ones.
fn find_no_watch(history: &History, terms: &Terms, healed_ns: u64) -> Option<String> {
    let succeeds = |f: &str| {
        let mut operations = history.operations.iter();
        operations.any(|one| one.f.name() == f && one.invoked.time > healed_ns && common::is_ok(one))
    };
    (succeeds(terms.send) && !succeeds(terms.poll))
        .then(|| "No watch succeeded after the last fault, although writes did.".to_owned())
}

struct Anomalies {
    terms: &'static Terms,
    /// The earliest witness of each kind, with the position in the history at which it was complete.
    earliest: BTreeMap<AnomalyKind, (u64, Witness)>,
}

impl Anomalies {
    /// Records an anomaly; the last of the operations is the one that is wrong.
    fn record(&mut self, kind: AnomalyKind, key: &Key, evidence: &[&Operation], reason: &str) {
        let proven_at = evidence
            .iter()
            .map(|operation| operation.returned())
            .max()
            .unwrap_or(0);
        if self
            .earliest
            .get(&kind)
            .is_some_and(|(known, _)| *known <= proven_at)
        {
            return;
        }
        let witness = Witness {
            key: Some(key.clone()),
            ..witness(
                evidence,
                format!("{} in {key}: {reason}.", self.terms.title(kind)),
            )
        };
        self.earliest.insert(kind, (proven_at, witness));
    }
}

/// An answer that places a message at an offset.
#[derive(Clone, Copy)]
struct Record<'h> {
    offset: i64,
    message: &'h Value,
    source: &'h Operation,
    terms: &'static Terms,
}

impl std::fmt::Display for Record<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let verb = if self.source.f.name() == self.terms.send {
            "acknowledged"
        } else {
            "returned"
        };
        write!(
            f,
            "{} {verb} {} {} at {} {}",
            node(self.source),
            self.terms.message,
            short_value(self.message),
            self.terms.offset,
            self.offset
        )
    }
}

fn node(operation: &Operation) -> &str {
    operation.completion.node.as_deref().unwrap_or("a node")
}

/// One key's operations, and what their answers show of its log.
struct ObservedLog<'h> {
    key: &'h Key,
    operations: &'h [&'h Operation],
    records: BTreeMap<i64, Record<'h>>,
    polled: BTreeSet<i64>,
    terms: &'static Terms,
}

impl<'h> ObservedLog<'h> {
    fn rebuild(
        key: &'h Key,
        operations: &'h [&'h Operation],
        terms: &'static Terms,
        anomalies: &mut Anomalies,
    ) -> Self {
        let mut log = ObservedLog {
            key,
            operations,
            records: BTreeMap::new(),
            polled: BTreeSet::new(),
            terms,
        };
        let mut records: Vec<Record> = log.polls().flat_map(|(.., records)| records).collect();
        log.polled = records.iter().map(|record| record.offset).collect();
        records.extend(log.acknowledgements());
        records.sort_by_key(|record| record.source.returned());
        let sends: BTreeMap<_, _> = log
            .invocations_of(terms.send)
            .map(|send| (&send.argument, send))
            .collect();
        let mut by_message = BTreeMap::new();
        for record in records {
            let send = sends.get(record.message);
            match send.filter(|send| send.invoked.index < record.source.returned()) {
                None => {
                    let reason = format!("{record}, which was never sent to this {}", terms.log);
                    anomalies.record(AnomalyKind::PhantomValue, key, &[record.source], &reason);
                }
                Some(send) if send.completion.outcome == Outcome::Fail => {
                    let reason = format!("{record}, although {} had rejected it", node(send));
                    anomalies.record(AnomalyKind::AbortedRead, key, &[send, record.source], &reason);
                }
                Some(_) => {}
            }
            for (kind, first) in [
                (
                    AnomalyKind::InconsistentOffset,
                    *log.records.entry(record.offset).or_insert(record),
                ),
                (
                    AnomalyKind::Duplicate,
                    *by_message.entry(record.message).or_insert(record),
                ),
            ] {
                if (first.offset, first.message) != (record.offset, record.message) {
                    anomalies.record(
                        kind,
                        key,
                        &[first.source, record.source],
                        &format!("{first}, and {record}"),
                    );
                }
            }
        }
        log
    }

    fn invocations_of(&self, f: &'static str) -> impl Iterator<Item = &'h Operation> {
        self.operations
            .iter()
            .copied()
            .filter(move |operation| operation.f.name() == f)
    }

    fn successes_of(&self, f: &'static str) -> impl Iterator<Item = &'h Operation> {
        self.invocations_of(f)
            .filter(|operation| operation.completion.outcome == Outcome::Ok)
    }

    fn acknowledgements(&self) -> impl Iterator<Item = Record<'h>> {
        self.successes_of(self.terms.send)
            .filter_map(|source| match source.completion.value {
                Value::Int(offset) => Some(Record {
                    offset,
                    message: &source.argument,
                    source,
                    terms: self.terms,
                }),
                _ => None,
            })
    }

    /// Each poll that was answered, with the offset that it asked for and the records that it got.
    fn polls(&self) -> impl Iterator<Item = (&'h Operation, i64, Vec<Record<'h>>)> {
        self.successes_of(self.terms.poll).filter_map(|source| {
            let from = requested_offset(source, self.key)?;
            let records = polled_records(source, self.key).into_iter();
            Some((
                source,
                from,
                records
                    .map(|(offset, message)| Record {
                        offset,
                        message,
                        source,
                        terms: self.terms,
                    })
                    .collect(),
            ))
        })
    }

    /// The offsets of one producer's messages must grow.
    fn check_sends(&self, anomalies: &mut Anomalies) {
        let mut latest = BTreeMap::new();
        for record in self.acknowledgements() {
            let client = record.source.process;
            if let Some(earlier) = latest.insert(client, record)
                && earlier.offset > record.offset
            {
                let reason = format!("{earlier}, and then {record}, both to client {client}");
                anomalies.record(
                    AnomalyKind::NonmonotonicSend,
                    self.key,
                    &[earlier.source, record.source],
                    &reason,
                );
            }
        }
    }

    /// A poll must return consecutive records, from the offset that it asked for.
    fn check_polls(&self, anomalies: &mut Anomalies) {
        let Terms {
            poll: call, offset, ..
        } = self.terms;
        for (poll, from, records) in self.polls() {
            let mut previous = from.saturating_sub(1);
            let mut skip = None;
            for record in records {
                if record.offset <= previous {
                    let after = if previous < from {
                        String::new()
                    } else {
                        format!(" after {offset} {previous}")
                    };
                    let reason = format!("in a {call} from {offset} {from}, {record}{after}");
                    anomalies.record(AnomalyKind::NonmonotonicPoll, self.key, &[poll], &reason);
                    // What seemed to be skipped may only be out of order.
                    skip = None;
                    break;
                }
                let skipped = self.records.range(previous + 1..record.offset).next();
                skip = skip.or(skipped.map(|(_, skipped)| (skipped, record.offset)));
                previous = record.offset;
            }
            if let Some((later, reached)) = skip
                && later.source.f.name() == self.terms.send
                && later.source.invoked.index > poll.returned()
            {
                // The poll could not have returned a message that was not yet sent.
                let reason = format!("{} returned {offset} {reached}, and later {later}", node(poll));
                anomalies.record(
                    AnomalyKind::DecreasingOffset,
                    self.key,
                    &[poll, later.source],
                    &reason,
                );
            } else if let Some((skipped, reached)) = skip {
                let kind = if self.polled.contains(&skipped.offset) {
                    self.terms.skipped
                } else {
                    self.terms.lost
                };
                let reason = format!(
                    "{skipped}, but in a {call} from {offset} {from}, {} skipped it and continued at {offset} {reached}",
                    node(poll)
                );
                anomalies.record(kind, self.key, &[skipped.source, poll], &reason);
            }
        }
    }

    /// A consumer that resumes at the committed offset must not miss a message that nobody has processed.
    fn check_commits(&self, anomalies: &mut Anomalies) {
        for listing in self.successes_of(COMMITTED) {
            let Value::Int(listed) = listing.completion.value else {
                continue;
            };
            let Some((_, passed)) = self.records.range(..listed).next_back() else {
                continue;
            };
            // Even a commit that failed says that its consumer has processed the messages.
            let covers = |commit: &Operation| {
                commit.invoked.index < listing.returned() && commit.argument >= Value::Int(passed.offset)
            };
            if !self.invocations_of(COMMIT).any(covers) {
                let reason = format!(
                    "{passed}, which no client had committed when {} listed offset {listed} as committed",
                    node(listing)
                );
                anomalies.record(
                    AnomalyKind::UncommittedOffset,
                    self.key,
                    &[passed.source, listing],
                    &reason,
                );
            }
        }
    }

    /// Once it has had time to settle, a node must list a commit that it acknowledged, or another that may have replaced it.
    /// Other nodes need not: Maelstrom accepts nodes that keep commits to themselves, or read them from `seq-kv`.
    fn check_lost_commits(&self, healed_ns: u64, settle_ms: u64, anomalies: &mut Anomalies) {
        for listing in self.successes_of(COMMITTED) {
            let is_settled = |commit: &&Operation| {
                let since = commit.completion.at.map_or(u64::MAX, |at| at.time.max(healed_ns));
                node(commit) == node(listing)
                    && commit.returned() < listing.invoked.index
                    && listing.invoked.time >= since.saturating_add(settle_ms.saturating_mul(1_000_000))
            };
            let Some(commit) = self.successes_of(COMMIT).filter(is_settled).last() else {
                continue;
            };
            // Consumers commit independently, so a later commit may be lower.
            let explains = |other: &Operation| {
                let replaced = node(other) == node(commit) && other.returned() < commit.invoked.index;
                let is_covered = matches!((&other.argument, &listing.completion.value), (Value::Int(offset), Value::Int(listed)) if offset <= listed);
                !replaced && other.invoked.index < listing.returned() && is_covered
            };
            if !self.invocations_of(COMMIT).any(explains) {
                let listed = match &listing.completion.value {
                    Value::Nil => "no committed offset".to_owned(),
                    offset => format!("offset {offset} as committed"),
                };
                let waited_ms =
                    (listing.invoked.time - commit.completion.at.map_or(0, |at| at.time)) / 1_000_000;
                let reason = format!(
                    "{} acknowledged the commit of offset {}, and listed {listed} {waited_ms} ms later",
                    node(commit),
                    commit.argument
                );
                anomalies.record(AnomalyKind::LostCommit, self.key, &[commit, listing], &reason);
            }
        }
    }

    /// The offsets that polls returned after the last write and fault.
    fn polled_finally(&self, quiet_ns: u64) -> BTreeSet<i64> {
        let finals = self.polls().filter(|(poll, ..)| poll.invoked.time >= quiet_ns);
        finals
            .flat_map(|(.., records)| records)
            .map(|record| record.offset)
            .collect()
    }

    /// A node must not stay at an offset for `settle_ms` after the last write and fault, if the log goes on.
    fn check_ends(&self, quiet_ns: u64, settle_ms: u64, anomalies: &mut Anomalies) {
        let (mut last_polls, mut first_asked) = (BTreeMap::new(), BTreeMap::new());
        for (poll, from, records) in self.polls().filter(|(poll, ..)| poll.invoked.time >= quiet_ns) {
            let since_ns = *first_asked.entry((node(poll), from)).or_insert(poll.invoked.time);
            last_polls.insert(node(poll), (poll, from, records, poll.invoked.time - since_ns));
        }
        for (poll, from, records, waited_ns) in last_polls.into_values() {
            if let Some((_, missing)) = self.records.range(from..).next()
                && records.is_empty()
                && waited_ns >= settle_ms.saturating_mul(1_000_000).max(1)
            {
                let Terms {
                    poll: call, offset, ..
                } = self.terms;
                let (kind, elsewhere) = match self.polled_finally(quiet_ns).contains(&missing.offset) {
                    true => (AnomalyKind::Divergence, " and another node has it"),
                    false => (self.terms.lost, ""),
                };
                let reason = format!(
                    "{missing}{elsewhere}, but for {} after the last write and fault, a {call} from {offset} {from} got nothing from {} ({} missing)",
                    duration(waited_ns),
                    node(poll),
                    count(self.records.range(from..).count(), self.terms.message)
                );
                anomalies.record(kind, self.key, &[missing.source, poll], &reason);
            }
        }
    }

    /// The polls that were rejected as compacted, each with the offset that it asked for.
    fn rejections(&self) -> impl Iterator<Item = (&'h Operation, i64)> {
        self.invocations_of(self.terms.poll)
            .filter(|poll| poll.completion.error.as_deref() == Some(COMPACTED))
            .filter_map(|poll| Some((poll, requested_offset(poll, self.key)?)))
    }

    /// Describes a rejection that no compaction explains: the offset did not exist yet, or the node still had it later.
    fn find_false_rejection(&self) -> Option<String> {
        let served = self.polls().filter(|(.., records)| !records.is_empty());
        let served: Vec<_> = served.map(|(poll, from, _)| (poll, from)).collect();
        self.rejections().find_map(|(rejected, from)| {
            let is_later = |other: &Operation| other.invoked.index > rejected.returned();
            let newest = self.records.range(..=from).next_back();
            let fact = if newest.is_some_and(|(_, record)| {
                record.source.f.name() == self.terms.send && is_later(record.source)
            }) {
                "before it existed"
            } else if served
                .iter()
                .any(|(poll, start)| *start <= from && is_later(poll) && node(poll) == node(rejected))
            {
                "and served it later"
            } else {
                return None;
            };
            Some(format!(
                "{} reported {} {from} as compacted {fact}",
                node(rejected),
                self.terms.offset
            ))
        })
    }

    /// Describes what the final polls have left open. Only a watch may be rejected as compacted instead.
    fn find_unread(&self, quiet_ns: u64) -> Option<String> {
        let (key, Terms { poll, .. }) = (self.key, self.terms);
        let finals = self
            .rejections()
            .filter(|(rejected, _)| rejected.invoked.time >= quiet_ns);
        let compacted_from = finals.map(|(_, from)| from).min();
        let polled = self.polled_finally(quiet_ns);
        let mut unseen = Vec::new();
        for record in self
            .acknowledgements()
            .filter(|record| !polled.contains(&record.offset))
        {
            if compacted_from.is_none_or(|from| from > record.offset) {
                return Some(format!(
                    "In {key}, {record}, and the run ended before a final {poll} returned it."
                ));
            } else if *poll != WATCH {
                return Some(format!(
                    "In {key}, {record}, and a final {poll} was rejected as compacted: turn off retention."
                ));
            }
            unseen.extend((!self.polled.contains(&record.offset)).then_some(record));
        }
        let (first, acknowledged) = (unseen.first()?, self.acknowledgements().count());
        if unseen.len() > acknowledged / COMPACTED_ONE_IN {
            return Some(format!(
                "In {key}, no watch returned {} of {}, which were reported as compacted: too few were checked.",
                unseen.len(),
                count(acknowledged, "event")
            ));
        }
        let rejection = self.find_false_rejection()?;
        Some(format!(
            "In {key}, {first}, and no watch returned it. Compaction does not explain that: {rejection}."
        ))
    }

    /// Describes a message that no poll returned, though one asked for it after it had had time to spread.
    fn find_withheld(&self, settle_ms: u64) -> Option<String> {
        self.polls().find_map(|(poll, from, _)| {
            let record = self.records.get(&from).filter(|_| !self.polled.contains(&from))?;
            let waited_ms = poll.invoked.time.checked_sub(record.source.completion.at?.time)? / 1_000_000;
            (waited_ms >= settle_ms).then(|| {
                format!(
                    "In {}, {record}, and no poll returned it, not even one from that offset {waited_ms} ms later: it is lost or very late.",
                    self.key
                )
            })
        })
    }
}
