//! Translates histories of Jepsen's and Maelstrom's kafka tests for the log checker.
//!
//! | function | value |
//! |---|---|
//! | `send`, `poll`, `txn` | steps: `[send key message]` completes as `[send key [offset message]]`, and `[poll]` as `[poll {key [[offset message] …]}]` |
//! | `assign`, `subscribe` | the keys that the consumer polls from now on |
//! | `crash`, `debug-topic-partitions` | nothing |
//!
//! A recorded poll does not include the offset that it requested. A consumer continues after the last message that it
//! received; on a newly assigned key, and after a rebalance, it may start anywhere.

use std::collections::{BTreeMap, BTreeSet};

use perjury_checker::anomaly::Classified;
use perjury_checker::recorded::{is_flagged, mark_unknown, restore_operations};
use perjury_checker::words::{sanitize, short_value};
use perjury_checker::{Completion, Finding, History, Key, Operation, Outcome, Value, Verdict};

use super::check::check;
use super::cycle::add_cycle;
use super::{COMMIT, COMMITTED, POLL, SEND, poll, polled_records, requested_offsets};
use crate::common::elements_of;

/// How long Maelstrom lets nodes converge.
const SETTLE_MS: u64 = 10_000;

/// The functions of this workload in Jepsen's histories and in Perjury's.
pub const FUNCTIONS: &[&str] = &[
    SEND,
    POLL,
    "txn",
    "assign",
    "subscribe",
    "crash",
    "debug-topic-partitions",
    COMMIT,
    COMMITTED,
];

/// Whether the operation sends or polls, by itself or in a transaction.
pub fn uses_log(operation: &Operation) -> bool {
    let is_step = |step: &Value| matches!(elements_of(step).first(), Some(Value::Text(f)) if matches!(&**f, SEND | POLL));
    match operation.f.name() {
        SEND | POLL | "assign" | "subscribe" => true,
        "txn" => elements_of(&operation.argument).iter().any(is_step),
        _ => false,
    }
}

/// Checks a history that any tool recorded.
pub fn check_recorded(history: &History) -> Classified {
    let undecided = |reason: String| {
        let finding = Finding::new("log", Verdict::Unknown, String::new(), "");
        mark_unknown(finding, &reason)
            .with_evidence(history.operations.len() as u64, Vec::new())
            .into()
    };
    if history.operations.iter().any(|operation| operation.key.is_some()) {
        return match history.operations.iter().find(|one| !has_own_shape(one)) {
            Some(other) => undecided(describe_shape(other)),
            None => check(history, SETTLE_MS),
        };
    }
    let log = match Translation::of(history) {
        Ok(log) => log,
        Err(reason) => return undecided(reason),
    };
    let mut finding =
        check(&log.steps, SETTLE_MS).map(|finding| restore_operations(finding, history, |id| id));
    finding.operations = history.operations.len() as u64;
    add_cycle(&mut finding, &log.steps, history);
    if finding.verdict == Verdict::Invalid {
        return finding;
    }
    match log.describe_withheld() {
        Some(reason) => mark_unknown(finding.finding, &reason).into(),
        None => finding,
    }
}

/// Whether it is an operation as `perjury test` records it.
fn has_own_shape(operation: &Operation) -> bool {
    let (argument, result) = (&operation.argument, &operation.completion.value);
    let is_ok = operation.completion.outcome == Outcome::Ok;
    match (operation.f.name(), result) {
        (SEND | POLL | COMMIT | COMMITTED, _) if !is_ok => true,
        (SEND, Value::Int(_)) | (COMMITTED, Value::Int(_) | Value::Nil) => true,
        (COMMIT, _) => matches!(argument, Value::Int(_)),
        (POLL, Value::List(logs)) => {
            let returned = logs
                .iter()
                .map(|log| elements_of(log).get(1).map_or(1, |all| elements_of(all).len()));
            let parsed = requested_offsets(argument).map(|(key, _)| polled_records(operation, key).len());
            returned.sum::<usize>() == parsed.sum::<usize>()
        }
        _ => false,
    }
}

fn describe_shape(operation: &Operation) -> String {
    format!(
        "operation {} is `{}` of {} and completed with {}, which the kafka model does not support",
        operation.id,
        sanitize(operation.f.name(), 40),
        short_value(&operation.argument),
        short_value(&operation.completion.value)
    )
}

/// JSON has only strings as the keys of a map, so 7 and "7" are one key.
fn key_of(name: &Value) -> Key {
    match name {
        Value::Text(text) => text.clone(),
        other => other.to_string().into(),
    }
}

/// A history with one operation for each send and for each key of a poll. These keep the id of their transaction.
#[derive(Default)]
struct Translation {
    steps: History,
    /// Process → key → the offset of its next poll.
    positions: BTreeMap<u64, BTreeMap<Key, i64>>,
    /// The polls that may have started anywhere: the place in `steps`, the key and the first offset.
    first_polls: Vec<(usize, Key, i64)>,
    /// The messages that a poll returned, each with its key.
    polled: BTreeSet<(Key, Value)>,
    /// Process → the keys that it was assigned.
    assigned: BTreeMap<u64, BTreeSet<Key>>,
    /// Key → the invocation of the last poll that asked for its messages and got none.
    empty_polls: BTreeMap<Key, u64>,
    /// Whether a consumer may have got messages that the history does not show.
    has_unknown_polls: bool,
}

impl Translation {
    fn of(history: &History) -> Result<Self, String> {
        let mut log = Translation::default();
        let rebalances = history.operations.iter().any(|one| one.f.name() == "subscribe");
        for operation in &history.operations {
            if rebalances {
                log.positions.clear();
            }
            log.add(operation).ok_or_else(|| describe_shape(operation))?;
        }
        let mut sent = BTreeSet::new();
        let has_failed = |send: &Operation| send.completion.outcome == Outcome::Fail;
        for (key, send) in log.sends().filter(|(_, send)| !has_failed(send)) {
            if !sent.insert((key.clone(), send.argument.clone())) {
                let (message, key) = (short_value(&send.argument), sanitize(key, 40));
                return Err(format!(
                    "{message} was sent to {key} twice, but the check needs unique messages"
                ));
            }
        }
        log.start_before_lost_messages();
        // A failed send says nothing about a message that was sent again.
        let is_resent = |one: &Operation| {
            one.key
                .clone()
                .is_some_and(|key| sent.contains(&(key, one.argument.clone())))
        };
        log.steps
            .operations
            .retain(|step| !(has_failed(step) && is_resent(step)));
        Ok(log)
    }

    fn sends(&self) -> impl Iterator<Item = (&Key, &Operation)> {
        let sends = self.steps.operations.iter().filter(|step| step.f.name() == SEND);
        sends.filter_map(|send| Some((send.key.as_ref()?, send)))
    }

    /// The acknowledged sends whose messages no poll returned.
    fn unseen(&self) -> impl Iterator<Item = (&Key, &Operation)> {
        self.sends().filter(|(key, send)| {
            send.completion.outcome == Outcome::Ok
                && !self.polled.contains(&(Key::clone(key), send.argument.clone()))
        })
    }

    /// Adds an operation; none if it has the wrong shape.
    fn add(&mut self, operation: &Operation) -> Option<()> {
        let positions = self.positions.entry(operation.process).or_default();
        match (operation.f.name(), operation.completion.outcome) {
            ("assign", Outcome::Fail) | ("debug-topic-partitions", _) => {}
            ("assign", Outcome::Ok) => {
                let keys: BTreeSet<Key> = elements_of(&operation.argument).iter().map(key_of).collect();
                positions.retain(|key, _| keys.contains(key));
                if is_flagged(operation) {
                    positions.extend(keys.iter().map(|key| (key.clone(), 0)));
                }
                self.assigned.insert(operation.process, keys);
            }
            ("assign" | "subscribe" | "crash", _) => positions.clear(),
            (SEND | POLL | "txn", outcome) => {
                let is_ok = outcome == Outcome::Ok;
                let result = &operation.completion.value;
                let Value::List(steps) = (if is_ok { result } else { &operation.argument }) else {
                    return (!is_ok && operation.argument == Value::Nil).then_some(());
                };
                let asked = elements_of(&operation.argument);
                if !asked.is_empty() && asked.len() != steps.len() {
                    return None;
                }
                for (place, step) in steps.iter().enumerate() {
                    let (Value::Text(f), rest) = elements_of(step).split_first()? else {
                        return None;
                    };
                    match (&**f, rest) {
                        (SEND, [key, sent]) => {
                            let asked = asked.get(place).and_then(|step| elements_of(step).get(2));
                            self.add_send(operation, key_of(key), asked, sent)?;
                        }
                        (POLL, _) if !is_ok => {
                            self.has_unknown_polls = true;
                            self.positions.remove(&operation.process);
                        }
                        (POLL, [] | [Value::Nil]) => {}
                        (POLL, [Value::List(logs)]) => {
                            logs.iter().try_for_each(|log| self.add_poll(operation, log))?;
                            self.note_empty_logs(operation, logs);
                        }
                        _ => return None,
                    }
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn add_step(&mut self, whole: &Operation, f: &str, key: Key, argument: Value, result: Value) {
        self.steps.operations.push(Operation {
            f: f.into(),
            key: Some(key),
            argument,
            completion: Completion {
                value: result,
                ..whole.completion.clone()
            },
            ..whole.clone()
        });
    }

    fn add_send(
        &mut self,
        operation: &Operation,
        key: Key,
        asked: Option<&Value>,
        sent: &Value,
    ) -> Option<()> {
        // Without invocations, the argument is a copy of the completion.
        let fits = |message: &Value| asked.is_none_or(|asked| asked == message || asked == sent);
        let (offset, message) = match elements_of(sent) {
            _ if operation.completion.outcome != Outcome::Ok => (&Value::Nil, sent),
            [offset @ (Value::Int(_) | Value::Nil), message] if fits(message) => (offset, message),
            _ if asked == Some(sent) => (&Value::Nil, sent),
            _ => return None,
        };
        self.add_step(operation, SEND, key, message.clone(), offset.clone());
        Some(())
    }

    fn add_poll(&mut self, operation: &Operation, log: &Value) -> Option<()> {
        let [key, records @ (Value::List(_) | Value::Nil)] = elements_of(log) else {
            return None;
        };
        let key = key_of(key);
        let mut offsets = Vec::new();
        for record in elements_of(records) {
            let [Value::Int(offset), message] = elements_of(record) else {
                return None;
            };
            offsets.push(*offset);
            self.polled.insert((key.clone(), message.clone()));
        }
        let (Some(&first), Some(&last)) = (offsets.first(), offsets.last()) else {
            return Some(());
        };
        let positions = self.positions.entry(operation.process).or_default();
        let position = positions.insert(key.clone(), last.saturating_add(1));
        if position.is_none() {
            self.first_polls
                .push((self.steps.operations.len(), key.clone(), first));
        }
        let argument = poll(&[(key.clone(), position.unwrap_or(first))]).value;
        let result = vec![Value::from(vec![Value::Text(key.clone()), records.clone()])];
        self.add_step(operation, POLL, key, argument, result.into());
        Some(())
    }

    fn note_empty_logs(&mut self, poll: &Operation, logs: &[Value]) {
        let mut empty = self.assigned.get(&poll.process).cloned().unwrap_or_default();
        for log in logs {
            match elements_of(log) {
                [key, records] if elements_of(records).is_empty() => empty.insert(key_of(key)),
                [key, _] => empty.remove(&key_of(key)),
                _ => false,
            };
        }
        self.empty_polls
            .extend(empty.into_iter().map(|key| (key, poll.invoked.index)));
    }

    /// A consumer starts at the beginning or at a committed offset, so never beyond a message that nobody has polled.
    fn start_before_lost_messages(&mut self) {
        if self.has_unknown_polls {
            return;
        }
        let mut lowest: BTreeMap<Key, i64> = BTreeMap::new();
        for (key, send) in self.unseen() {
            if let Value::Int(offset) = send.completion.value {
                let known = lowest.entry(key.clone()).or_insert(offset);
                *known = offset.min(*known);
            }
        }
        for (place, key, first) in &self.first_polls {
            if let Some(&offset) = lowest.get(key).filter(|offset| *offset < first) {
                self.steps.operations[*place].argument = poll(&[(key.clone(), offset)]).value;
            }
        }
    }

    /// Describes the acknowledged messages that no poll returned, although a later poll of their log came back empty.
    fn describe_withheld(&self) -> Option<String> {
        let mut unseen = self.unseen().filter(|(key, send)| {
            self.empty_polls
                .get(*key)
                .is_some_and(|poll| send.returned() < *poll)
        });
        let (key, send) = unseen.next()?;
        Some(format!(
            "no poll returned {} of the acknowledged messages, such as {} in {}, which is lost or very late",
            unseen.count() + 1,
            short_value(&send.argument),
            sanitize(key, 40)
        ))
    }
}
