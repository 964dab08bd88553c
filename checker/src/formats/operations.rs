//! One record an operation, with when it began and when it ended: what most recorders of one's own write.
//!
//! `{"client": 0, "op": "put", "key": "x", "value": "1", "call": 100, "return": 200}`
//!
//! Names are compared without regard to case, `-` and `_`. An operation without an end, or with an error, may have taken
//! effect at any time since it began, or never: only the status `fail` says that it surely did not.

use std::collections::BTreeMap;
use std::io::BufRead;
use std::sync::Arc;

use super::clock::TimeUnit;
use super::edn::{Edn, Notation};
use super::maps::{Pairs, for_each_map};
use super::order::order_by_time;
use super::record::{Record, parse_function, to_text, to_value, whole_number};
use super::{FormatError, RawHistory};
use crate::history::{Completion, Function, Moment, Operation, Outcome, Value};

/// The client of operations that name none, until all are read.
const ANONYMOUS: u64 = u64::MAX;

/// The role of a field in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FieldRole {
    Client,
    Function,
    Key,
    Input,
    Output,
    Begin,
    End,
    Status,
    Error,
    Node,
}

/// The field that a name stands for.
fn field_named(name: &str) -> Option<FieldRole> {
    let mut plain: String = name
        .chars()
        .filter(|c| !matches!(c, '_' | '-' | ' ' | '.'))
        .collect();
    plain.make_ascii_lowercase();
    let short = ["timestamp", "time", "at", "ns", "ts"]
        .iter()
        .find_map(|end| plain.strip_suffix(end).filter(|rest| !rest.is_empty()));
    Some(match &*plain {
        "client" | "clientid" | "process" | "processid" | "worker" | "workerid" | "thread" | "threadid"
        | "session" => FieldRole::Client,
        "op" | "f" | "function" | "operation" | "action" | "method" | "command" | "kind" | "type" => {
            FieldRole::Function
        }
        "key" => FieldRole::Key,
        "value" | "input" | "argument" | "arg" | "args" => FieldRole::Input,
        "output" | "result" | "response" => FieldRole::Output,
        "status" | "outcome" | "ok" | "success" => FieldRole::Status,
        "error" | "err" => FieldRole::Error,
        "node" | "server" | "endpoint" => FieldRole::Node,
        _ => match short.unwrap_or(&plain) {
            "call" | "called" | "start" | "started" | "begin" | "began" | "invoke" | "invoked"
            | "invocation" => FieldRole::Begin,
            "return" | "returned" | "end" | "ended" | "finish" | "finished" | "complete" | "completed"
            | "completion" | "stop" => FieldRole::End,
            _ => return None,
        },
    })
}

/// Whether these are the names of such a record: it says what was done, and from when to when.
pub(super) fn are_fields<'n>(names: impl Iterator<Item = &'n str>) -> bool {
    let fields: Vec<FieldRole> = names.filter_map(field_named).collect();
    [FieldRole::Function, FieldRole::Begin, FieldRole::End]
        .iter()
        .all(|needed| fields.contains(needed))
}

/// Whether a map is such a record.
pub(super) fn is_operation(pairs: &Pairs) -> bool {
    are_fields(pairs.iter().filter_map(|(name, _)| match name {
        Edn::Text(name) | Edn::Keyword(name) => Some(&**name),
        _ => None,
    }))
}

/// Reads such records in JSON.
///
/// # Errors
/// The first that is none.
pub(super) fn read(input: impl BufRead) -> Result<RawHistory, FormatError> {
    let mut operations = OperationCollector::default();
    let torn = for_each_map(input, Notation::Json, |pairs, line| {
        operations.add_record(pairs, line)
    })?;
    Ok(RawHistory {
        torn,
        ..operations.finish()
    })
}

/// Collects operations that tell when they began and ended.
#[derive(Default)]
pub(super) struct OperationCollector {
    record: Record,
    clients: BTreeMap<Arc<str>, u64>,
    operations: Vec<Operation>,
    lines: Vec<u32>,
    clock: TimeUnit,
}

impl OperationCollector {
    /// Takes the next record.
    pub(super) fn add_record(&mut self, pairs: Pairs, line: u64) -> Result<(), FormatError> {
        let mend = "an operation needs its client, what it does, and when it began and ended";
        let wrong = |problem: String| FormatError::new(line, problem, mend);
        let mut told: BTreeMap<FieldRole, Edn> = BTreeMap::new();
        for (name, datum) in pairs {
            let (Edn::Text(name) | Edn::Keyword(name)) = name else {
                continue;
            };
            // Of several words for the same, the first counts.
            if let Some(field) = field_named(&name) {
                told.entry(field).or_insert(datum);
            }
        }
        let Some(Edn::Text(name) | Edn::Keyword(name)) = told.get(&FieldRole::Function) else {
            return Err(wrong("this operation does not say what it does".to_owned()));
        };
        let f = parse_function(name);
        let before = self.clock;
        let time = |clock: &mut TimeUnit, field| clock.read(told.get(&field).unwrap_or(&Edn::Nil), line);
        let mut begin = time(&mut self.clock, FieldRole::Begin)?;
        let end = time(&mut self.clock, FieldRole::End)?;
        if before != self.clock {
            self.rescale_times();
            // The end may have been the first time with a fraction.
            begin = time(&mut self.clock, FieldRole::Begin)?;
        }
        let Some(begin) = begin else {
            return Err(wrong("this operation does not say when it began".to_owned()));
        };
        if end.is_some_and(|end| end < begin) {
            return Err(wrong("this operation ended before it began".to_owned()));
        }
        let client = match told.get(&FieldRole::Client) {
            None | Some(Edn::Nil) => ANONYMOUS,
            Some(datum) => self.client_number(datum),
        };
        let carried = |field: FieldRole| told.get(&field).map(to_value);
        let input = carried(FieldRole::Input);
        let output = carried(FieldRole::Output);
        let ended =
            outcome_of(told.get(&FieldRole::Status), told.get(&FieldRole::Error)).ok_or_else(|| {
                let status = told.get(&FieldRole::Status).map(to_text).unwrap_or_default();
                let mend = "write ok, fail if it surely did not happen, or info if nobody knows";
                FormatError::new(
                    line,
                    format!("nobody says what the status {status:?} means"),
                    mend,
                )
            })?;
        let outcome = match end {
            None => Outcome::Info,
            Some(_) => ended,
        };
        let refused = f == Function::Cas && output == Some(Value::Bool(false));
        let reads = !matches!(
            f,
            Function::Write | Function::Append | Function::Add | Function::Cas | Function::Delete
        );
        let (argument, result) = if f == Function::Read {
            (Value::Nil, output.or(input))
        } else {
            let argument = input.unwrap_or_default();
            let result = output.filter(|_| reads).unwrap_or_else(|| argument.clone());
            (argument, Some(result))
        };
        // A read that does not say what it saw says nothing.
        let outcome = match (outcome, &result) {
            (Outcome::Ok, _) if refused => Outcome::Fail,
            (Outcome::Ok, None) => Outcome::Info,
            (outcome, _) => outcome,
        };
        let moment = |time| Moment { index: 0, time };
        let error = told.get(&FieldRole::Error).filter(|error| **error != Edn::Nil);
        let error = error.map(|error| self.record.intern_name(&to_text(error)));
        let node = told.get(&FieldRole::Node).filter(|node| **node != Edn::Nil);
        let node = node.map(|node| self.record.intern_name(&to_text(node)));
        let key = told.get(&FieldRole::Key).filter(|key| **key != Edn::Nil);
        let key = key.map(|key| self.record.intern_name(&to_text(key)));
        self.push(
            Operation {
                id: 0,
                process: client,
                f,
                key,
                argument,
                node,
                invoked: moment(begin),
                completion: Completion {
                    outcome,
                    at: end.map(moment),
                    value: result.unwrap_or_default(),
                    error,
                    ..Completion::pending()
                },
            },
            line,
        );
        Ok(())
    }

    /// Takes an operation that needs no more than its place.
    pub(super) fn push(&mut self, operation: Operation, line: u64) {
        self.operations.push(operation);
        self.lines.push(u32::try_from(line).unwrap_or(u32::MAX));
    }

    /// Converts all times so far, which turned out not to be nanoseconds.
    fn rescale_times(&mut self) {
        for operation in &mut self.operations {
            let moments = [Some(&mut operation.invoked), operation.completion.at.as_mut()];
            for moment in moments.into_iter().flatten() {
                moment.time = self.clock.to_nanoseconds(moment.time).unwrap_or(u64::MAX);
            }
        }
    }

    /// The client's number, which is its own if it is one.
    fn client_number(&mut self, datum: &Edn) -> u64 {
        if let Some(number) = whole_number(datum).and_then(|number| u64::try_from(number).ok()) {
            return number;
        }
        let next = self.clients.len() as u64;
        *self
            .clients
            .entry(self.record.intern_name(&to_text(datum)))
            .or_insert(next)
    }

    pub(super) fn finish(mut self) -> RawHistory {
        // Each gets a process of its own, so that nothing follows from whose it is.
        let named = self.operations.iter().filter(|one| one.process != ANONYMOUS);
        let unused = named.map(|one| one.process + 1).max().unwrap_or(0);
        let anonymous = self.operations.iter_mut().filter(|one| one.process == ANONYMOUS);
        for (operation, process) in anonymous.zip(unused..ANONYMOUS) {
            operation.process = process;
        }
        RawHistory::of(order_by_time(self.operations, self.lines))
    }
}

/// How an operation ended that ended at some time; none if the status says nothing that is known.
fn outcome_of(status: Option<&Edn>, error: Option<&Edn>) -> Option<Outcome> {
    let empty = |datum: &Edn| matches!(datum, Edn::Nil | Edn::Bool(false)) || to_text(datum).is_empty();
    let troubled = error.is_some_and(|error| !empty(error));
    Some(match status {
        Some(Edn::Text(word) | Edn::Keyword(word)) => match &*word.trim().to_ascii_lowercase() {
            "ok" | "success" | "successful" | "succeeded" | "true" | "done" | "completed" => Outcome::Ok,
            "fail" | "failed" => Outcome::Fail,
            "info" | "unknown" | "error" | "timeout" | "timed out" | "timed-out" | "timed_out"
            | "pending" | "indeterminate" | "maybe" | "false" => Outcome::Info,
            _ => return None,
        },
        Some(Edn::Bool(false)) => Outcome::Info,
        // As HTTP says it.
        Some(Edn::Int(200..=299)) => Outcome::Ok,
        None | Some(Edn::Nil | Edn::Bool(true)) if troubled => Outcome::Info,
        None | Some(Edn::Nil | Edn::Bool(true)) => Outcome::Ok,
        Some(_) => return None,
    })
}
