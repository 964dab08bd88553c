//! The checker for `kafka`. Messages are unique and responses include their offsets, so the logs can be rebuilt without a
//! search.
//!
//! Offsets may be sparse, and polls may lag indefinitely. A message is therefore lost only if a poll skips it; a message
//! that no poll returns makes the verdict unknown.

use std::collections::{BTreeMap, BTreeSet};

use perjury_checker::{Finding, History, Key, Operation, Outcome, Value, Verdict, Witness};

use super::{COMMIT, COMMITTED, POLL, SEND, polled_records, requested_offsets};

/// Checks all logs. The finding has the earliest counterexample of each kind of anomaly.
pub fn check(history: &History, settle_ms: u64) -> Finding {
    let mut by_key: BTreeMap<&Key, Vec<&Operation>> = BTreeMap::new();
    for operation in &history.operations {
        let polled = requested_offsets(&operation.argument).map(|(key, _)| key);
        for key in polled.chain(&operation.key).collect::<BTreeSet<_>>() {
            by_key.entry(key).or_default().push(operation);
        }
    }
    let healed_ns = history.faults.iter().map(|event| event.time).max().unwrap_or(0);
    let mut anomalies = Anomalies::default();
    let (mut polled, mut withheld) = (0, None);
    for (key, operations) in &by_key {
        let log = ObservedLog::rebuild(key, operations, &mut anomalies);
        log.check_sends(&mut anomalies);
        log.check_polls(&mut anomalies);
        log.check_commits(&mut anomalies);
        log.check_lost_commits(healed_ns, settle_ms, &mut anomalies);
        polled += log.polled.len();
        withheld = withheld.or_else(|| log.find_withheld(settle_ms));
    }
    let mut witnesses: Vec<_> = anomalies.0.into_values().collect();
    witnesses.sort_by_key(|(proven_at, _)| *proven_at);
    let (verdict, sentence) = match (witnesses.first(), withheld) {
        (Some((_, first)), _) => (Verdict::Invalid, first.story.join(" ")),
        (None, Some(sentence)) => (Verdict::Unknown, sentence),
        (None, None) if polled == 0 => (Verdict::Unknown, "No poll returned a message.".to_owned()),
        (None, None) => (
            Verdict::Valid,
            format!(
                "Polled {polled} {} from {} {}: each at one offset, in order, with none skipped.",
                if polled == 1 { "message" } else { "messages" },
                by_key.len(),
                if by_key.len() == 1 { "log" } else { "logs" }
            ),
        ),
    };
    Finding::new("log", verdict, sentence, "logs rebuilt from offsets").with_evidence(
        history.operations.len() as u64,
        witnesses.into_iter().map(|(_, witness)| witness).collect(),
    )
}

/// Kind → the earliest witness, with the position in the history at which it was complete.
#[derive(Default)]
struct Anomalies(BTreeMap<&'static str, (u64, Witness)>);

impl Anomalies {
    /// Records an anomaly; the last of the operations is the one that is wrong.
    fn record(&mut self, kind: &'static str, key: &Key, evidence: &[&Operation], reason: &str) {
        let proven_at = evidence
            .iter()
            .map(|operation| operation.returned())
            .max()
            .unwrap_or(0);
        if self.0.get(kind).is_some_and(|(known, _)| *known <= proven_at) {
            return;
        }
        let mut operations: Vec<Operation> = evidence.iter().copied().cloned().collect();
        operations.sort_by_key(|operation| operation.id);
        operations.dedup_by_key(|operation| operation.id);
        let witness = Witness {
            key: Some(key.clone()),
            operations,
            culprit: evidence.last().map(|operation| operation.id),
            story: vec![format!("{kind} in {key}: {reason}.")],
            orders: Vec::new(),
        };
        self.0.insert(kind, (proven_at, witness));
    }
}

/// An answer that places a message at an offset.
#[derive(Clone, Copy)]
struct Record<'h> {
    offset: i64,
    message: &'h Value,
    source: &'h Operation,
}

impl std::fmt::Display for Record<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let verb = if self.source.f.name() == SEND {
            "acknowledged"
        } else {
            "returned"
        };
        write!(
            f,
            "{} {verb} message {} at offset {}",
            node(self.source),
            self.message,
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
}

impl<'h> ObservedLog<'h> {
    fn rebuild(key: &'h Key, operations: &'h [&'h Operation], anomalies: &mut Anomalies) -> Self {
        let mut log = ObservedLog {
            key,
            operations,
            records: BTreeMap::new(),
            polled: BTreeSet::new(),
        };
        let mut records: Vec<Record> = log.polls().flat_map(|(.., records)| records).collect();
        log.polled = records.iter().map(|record| record.offset).collect();
        records.extend(log.acknowledgements());
        records.sort_by_key(|record| record.source.returned());
        let sends: BTreeMap<_, _> = log
            .invocations_of(SEND)
            .map(|send| (&send.argument, send))
            .collect();
        let mut by_message = BTreeMap::new();
        for record in records {
            let send = sends.get(record.message);
            match send.filter(|send| send.invoked.index < record.source.returned()) {
                None => {
                    let reason = format!("{record}, which was never sent to this log");
                    anomalies.record("Phantom message", key, &[record.source], &reason);
                }
                Some(send) if send.completion.outcome == Outcome::Fail => {
                    let reason = format!("{record}, although {} had rejected it", node(send));
                    anomalies.record("Aborted read", key, &[send, record.source], &reason);
                }
                Some(_) => {}
            }
            for (kind, first) in [
                (
                    "Inconsistent offset",
                    *log.records.entry(record.offset).or_insert(record),
                ),
                (
                    "Duplicate message",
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
        self.successes_of(SEND)
            .filter_map(|source| match source.completion.value {
                Value::Int(offset) => Some(Record {
                    offset,
                    message: &source.argument,
                    source,
                }),
                _ => None,
            })
    }

    /// Each poll that was answered, with the offset that it asked for and the records that it got.
    fn polls(&self) -> impl Iterator<Item = (&'h Operation, i64, Vec<Record<'h>>)> {
        self.successes_of(POLL).filter_map(|source| {
            let (_, from) = requested_offsets(&source.argument).find(|(key, _)| *key == self.key)?;
            let records = polled_records(source, self.key).into_iter();
            Some((
                source,
                from,
                records
                    .map(|(offset, message)| Record {
                        offset,
                        message,
                        source,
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
                    "Nonmonotonic send",
                    self.key,
                    &[earlier.source, record.source],
                    &reason,
                );
            }
        }
    }

    /// A poll must return consecutive records, from the offset that it asked for.
    fn check_polls(&self, anomalies: &mut Anomalies) {
        for (poll, from, records) in self.polls() {
            let mut previous = from.saturating_sub(1);
            let mut skip = None;
            for record in records {
                if record.offset <= previous {
                    let after = if previous < from {
                        String::new()
                    } else {
                        format!(" after offset {previous}")
                    };
                    let reason = format!("in a poll from offset {from}, {record}{after}");
                    anomalies.record("Nonmonotonic poll", self.key, &[poll], &reason);
                    // What seemed to be skipped may only be out of order.
                    skip = None;
                    break;
                }
                let skipped = self.records.range(previous + 1..record.offset).next();
                skip = skip.or(skipped.map(|(_, skipped)| (skipped, record.offset)));
                previous = record.offset;
            }
            if let Some((skipped, reached)) = skip {
                let kind = if self.polled.contains(&skipped.offset) {
                    "Skipped message"
                } else {
                    "Lost write"
                };
                let reason = format!(
                    "{skipped}, but in a poll from offset {from}, {} skipped it and continued at offset {reached}",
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
                anomalies.record("Uncommitted offset", self.key, &[passed.source, listing], &reason);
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
                anomalies.record("Lost commit", self.key, &[commit, listing], &reason);
            }
        }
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
