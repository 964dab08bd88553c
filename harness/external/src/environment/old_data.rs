//! Checks that a cluster starts empty. The checkers assume that, and would take an earlier run's values for a violation.
//!
//! When a node has served its first probe, the probe's client reads the workload's first keys there, and the runner waits.
//! That is repeated after the writes of the trial of fresh keys, because a Raft leader may apply old entries only with a new one.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use perjury_core::history::access::{elements_of, is_ok};
use perjury_core::{Function, History, Operation, Outcome, Value};
use perjury_engine::event_loop::Inbox;
use perjury_runner::{FinishedTest, HarnessError, HarnessErrorKind, Input, TRIAL_VALUES};
use perjury_runtime::Instant;
use perjury_verdict::{Doubt, DoubtKind};
use perjury_workloads::Call;
use perjury_workloads::kafka::WATCH;
use perjury_workloads::scan::{SCAN, TXN_SCAN};
use serde_json::Value as Json;

use super::calls::Calls;
use super::drivers::Drivers;
use super::outside_files::FRESH_DIRECTORY_HINT;
use super::queries::{Queries, QueryPurpose};
use crate::failed_writes::elements;
use perjury_clients::message::{Request, Response};
use perjury_clients::protocol::abbreviate;
use perjury_clients::protocol::secrets::Secrets;
use perjury_system_file::{SystemFile, key_of, required_keys};

/// Every run of a named workload begins with these.
const FIRST_KEYS: [&str; 3] = ["k0", "k1", "k2"];

const LEAST_TIMEOUT_MS: u64 = 3_000;

/// How often a node's reads are repeated while it is temporarily unavailable.
const MAX_RETRIES: u32 = 25;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How long a driver may take beyond a timeout.
const GRACE: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct OldDataCheck {
    /// Whether the run is in its start phase.
    pub is_starting: bool,
    /// The values that the trial of fresh keys has written. A store with fixed keys may put them anywhere.
    written: BTreeSet<i64>,
    /// The probes that await a response, by id.
    probes: BTreeMap<u64, Request>,
    /// The clients whose probes have succeeded.
    clients: BTreeSet<usize>,
    /// By the id of their current request.
    running: BTreeMap<u64, NodeCheck>,
}

#[derive(Debug)]
struct NodeCheck {
    probe: Request,
    /// The first one awaits its response.
    calls: VecDeque<Call>,
    /// Its previous result. A value that does not repeat is no stored data, and is left to the checkers.
    found: Option<Json>,
    retries: u32,
    /// Whether the deadline is that of the pause before a retry.
    is_paused: bool,
    deadline: Instant,
}

/// Whether a result contains what workloads write: a positive integer, perhaps as a padded string.
fn has_data(result: &Json) -> bool {
    match result {
        Json::Array(items) => items.iter().any(has_data),
        Json::String(text) => text.starts_with(|c| matches!(c, '1'..='9')),
        other => other.as_i64() > Some(0),
    }
}

/// An integer, which may be padded.
pub(super) fn number_of(value: &Json) -> Option<i64> {
    value
        .as_i64()
        .or_else(|| value.as_str()?.split('_').next()?.parse().ok())
}

fn is_from_trial(result: &Json) -> bool {
    number_of(result).is_some_and(|value| TRIAL_VALUES.contains(&value))
}

/// The read of a key, if the workload has one that changes nothing and expects no initial value.
fn read_of(workload: &str, key: &str) -> Option<Call> {
    let needs = |operation| required_keys(workload).contains(&operation);
    let (f, key, value) = if needs("read") || needs("members") {
        (Function::Read, key, Value::Nil)
    } else if needs("poll") {
        ("poll".into(), key, Value::Int(0))
    } else if needs("txn") && workload != "bank" {
        (
            Function::Txn,
            "",
            vec![Value::from(vec!["r".into(), key.into(), Value::Nil])].into(),
        )
    } else {
        return None;
    };
    Some(Call {
        f,
        key: key.into(),
        value,
    })
}

/// Signs of old data that only the history has. `old_files` returns the files that the nodes write, and that were there before.
pub(super) fn find_in_history(
    FinishedTest {
        history,
        observations,
        ..
    }: &FinishedTest,
    workload: &str,
    old_files: impl FnOnce() -> Option<String>,
) -> Option<Doubt> {
    let message = match workload {
        // Its opening compares new objects with the model.
        _ if observations.test.has_model => return None,
        // No read shows what these begin with.
        _ if observations.test.has_own_operations || [SCAN, TXN_SCAN].contains(&workload) => {
            format!("the nodes may have begun with data in {}", old_files()?)
        }
        "bank" => find_old_balances(history)?,
        WATCH => find_old_value(history)?,
        "register" | "cas" | "delete" | "set" | "append" => {
            format!("{}, which may be in {}", find_old_value(history)?, old_files()?)
        }
        _ => find_old_message(history)?,
    };
    let message = format!("{message}, probably from an earlier run ({FRESH_DIRECTORY_HINT})");
    Some(Doubt::new(DoubtKind::OldMessages, message))
}

/// Old balances do no harm unless their total is not 0. Every read then has that total.
fn find_old_balances(history: &History) -> Option<String> {
    let total_of = |transaction: &Operation| {
        let balances =
            elements_of(&transaction.completion.value)
                .iter()
                .map(|step| match elements_of(step) {
                    [f, _, Value::Int(balance)] if *f == "r".into() => Some(i128::from(*balance)),
                    [f, _, Value::Nil] if *f == "r".into() => Some(0),
                    _ => None,
                });
        balances.sum::<Option<i128>>()
    };
    let mut totals = history
        .operations
        .iter()
        .filter(|one| is_ok(one))
        .filter_map(total_of);
    let first = totals.next().filter(|total| *total != 0)?;
    totals
        .all(|total| total == first)
        .then(|| format!("the accounts began with a total of {first}"))
}

/// A store may apply its old entries only with the first write, and the probes of `watch` are writes. Old data is then in the first
/// read of a key that finds anything.
fn find_old_value(history: &History) -> Option<String> {
    let is_read = |one: &&Operation| matches!(one.f.name(), "read" | WATCH);
    let (mut sent, mut keys) = (HashMap::new(), BTreeSet::new());
    for update in history.operations.iter().filter(|one| !is_read(one)) {
        for value in elements(&update.argument) {
            sent.entry((&update.key, value)).or_insert(update.invoked.index);
        }
    }
    let mut reads = history.operations.iter().filter(is_read).filter(|one| is_ok(one));
    reads.find_map(|read| {
        let results = elements(&read.completion.value)
            .iter()
            .filter_map(|part| match read.f {
                Function::Read => Some(part),
                _ => match elements_of(part) {
                    [Value::Int(_revision), value] => Some(value),
                    _ => None,
                },
            });
        let mut values = results.filter(|value| has_data(&serde_json::json!(value)));
        if keys.contains(&read.key) || values.clone().next().is_none() {
            return None;
        }
        keys.insert(&read.key);
        let old = values.find(|value| {
            sent.get(&(&read.key, *value))
                .is_none_or(|at| *at > read.returned())
        })?;
        Some(format!(
            "{} began with {}",
            read.key.as_ref()?,
            abbreviate(&old.to_string(), 60)
        ))
    })
}

/// A queue cannot be read before the test, since a dequeue may wait and then take one of the test's messages. So this looks
/// at the first message that each queue delivered.
fn find_old_message(history: &History) -> Option<String> {
    let named = |name| {
        history
            .operations
            .iter()
            .filter(move |one: &&Operation| one.f.name() == name)
    };
    let mut enqueued = HashMap::new();
    for enqueue in named("enqueue") {
        enqueued.entry(&enqueue.argument).or_insert(enqueue.invoked.index);
    }
    let is_new = |dequeue: &Operation| {
        enqueued
            .get(&dequeue.completion.value)
            .is_some_and(|at| *at < dequeue.returned())
    };
    let delivered = named("dequeue")
        .filter(|one| one.completion.outcome == Outcome::Ok && one.completion.value != Value::Nil);
    let mut keys = BTreeSet::new();
    let old = delivered
        .clone()
        .filter(|one| keys.insert(&one.key))
        .find(|one| !is_new(one))?;
    let value = serde_json::json!(old.completion.value);
    (has_data(&value) && delivered.clone().any(is_new)).then(|| {
        format!(
            "the queue began with the message {}",
            abbreviate(&value.to_string(), 60)
        )
    })
}

/// A value that a node had before any write.
pub(super) struct OldValue {
    node: String,
    key: &'static str,
    value: Json,
}

impl OldValue {
    /// `files` are those that the nodes write outside their data directories.
    pub fn into_error(self, files: Option<String>, secrets: &Secrets) -> HarnessError {
        let OldValue { node, key, value } = &self;
        let other_fix = if is_from_trial(value) {
            "; or delete the data and pass --fresh-keys off, since their trial wrote this value"
        } else {
            ""
        };
        let value = abbreviate(&secrets.redact(&value.to_string()), 60);
        let files = files.map(|files| format!("; it may be in {files}"));
        let message = format!(
            "the cluster started with old data, probably from an earlier run: {node} returned {value} for {key} before any write to it{}\n\
             hint: {FRESH_DIRECTORY_HINT}{other_fix}",
            files.unwrap_or_default()
        );
        HarnessError::new(HarnessErrorKind::OldData, message)
    }
}

/// The parts of the cluster that the check sends its reads with.
pub(super) struct Reader<'a> {
    pub system_file: &'a SystemFile,
    pub calls: &'a mut Calls,
    pub queries: &'a mut Queries,
    pub drivers: &'a mut Drivers,
}

impl OldDataCheck {
    pub fn note_request(&mut self, request: &Request) {
        if request.f == "write" {
            self.written
                .extend(number_of(&request.value).filter(|_| self.is_starting));
        } else if self.is_starting {
            self.probes.insert(request.id, request.clone());
        }
    }

    fn has_written(&self, result: &Json) -> bool {
        number_of(result).is_some_and(|value| self.written.contains(&value))
    }

    /// Sends the retries that are due, gives up on a driver that does not respond, and returns the next deadline.
    pub fn poll(&mut self, reader: &mut Reader<'_>, now: Instant, inbox: &mut Inbox) -> Option<Instant> {
        while let Some((&id, _)) = self.running.iter().find(|(_, check)| check.deadline <= now) {
            if let Some(check) = self.running.remove(&id).filter(|check| check.is_paused) {
                self.send(
                    reader,
                    NodeCheck {
                        is_paused: false,
                        ..check
                    },
                );
            }
            inbox.push(Input::HoldStart(!self.running.is_empty()));
        }
        self.running.values().map(|check| check.deadline).min()
    }

    /// Advances the check if the response is to a probe or to one of its own requests.
    pub fn on_response(
        &mut self,
        reader: &mut Reader<'_>,
        response: &Response,
        inbox: &mut Inbox,
    ) -> Option<OldValue> {
        if let Some(probe) = self.probes.remove(&response.id) {
            if !response.ok || !self.is_starting || !self.clients.insert(probe.client) {
                return None;
            }
            let ignores_key = probe.f == "read"
                && reader
                    .system_file
                    .clients
                    .operations
                    .get("read")
                    .is_some_and(|read| !read.uses("key"));
            // No run writes the probe's key, so its value is a placeholder or a phantom.
            if has_data(&response.value)
                && !ignores_key
                && !is_from_trial(&response.value)
                && !self.has_written(&response.value)
            {
                self.is_starting = false;
                return None;
            }
            self.send(
                reader,
                NodeCheck {
                    calls: FIRST_KEYS
                        .iter()
                        .filter_map(|key| read_of(&reader.calls.workload, key))
                        .collect(),
                    probe,
                    found: None,
                    retries: 0,
                    is_paused: false,
                    deadline: Instant::now(),
                },
            );
        } else if let Some(mut check) = self.running.remove(&response.id) {
            if response.temporary && check.retries < MAX_RETRIES {
                check.retries += 1;
                (check.is_paused, check.deadline) = (true, Instant::now() + RETRY_PAUSE);
                self.running.insert(response.id, check);
            } else if !response.ok || self.has_written(&response.value) || !has_data(&response.value) {
                let key = check
                    .calls
                    .pop_front()
                    .filter(|call| call.f == Function::Read)
                    .map(|call| call.key);
                if let Some((key, found)) = key.zip(check.found.take()) {
                    reader.calls.responses.strays.on_read(&key, &found);
                }
                self.send(reader, check);
            } else if check.found.is_none() {
                check.found = Some(response.value.clone());
                self.send(reader, check);
            } else if check.found.as_ref() == Some(&response.value) {
                *self = OldDataCheck::default();
                return Some(OldValue {
                    node: check.probe.node,
                    key: FIRST_KEYS[FIRST_KEYS.len() - check.calls.len()],
                    value: response.value.clone(),
                });
            }
        } else {
            return None;
        }
        inbox.push(Input::HoldStart(!self.running.is_empty()));
        None
    }

    fn send(&mut self, reader: &mut Reader<'_>, mut check: NodeCheck) {
        let Some(call) = check.calls.front() else { return };
        let f = match reader.system_file.clients.has_driver() {
            true => call.f.name(),
            false => key_of(&reader.calls.workload, &call.f),
        };
        let timeout_ms = check.probe.timeout_ms.max(LEAST_TIMEOUT_MS);
        let id = reader.queries.register(QueryPurpose::Waited);
        let mut request = Request {
            id,
            f: f.to_owned(),
            request_id: reader.calls.new_request_id(f),
            key: call.key.to_string(),
            value: serde_json::json!(call.value),
            timeout_ms,
            ..check.probe.clone()
        };
        reader.calls.sessions.number(reader.system_file, &mut request);
        reader.drivers.send(request);
        check.deadline = Instant::now() + Duration::from_millis(timeout_ms) + GRACE;
        self.running.insert(id, check);
    }
}
