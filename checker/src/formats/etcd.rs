//! Reads the per-client operations of etcd's robustness tests: requests and responses with their times.
//!
//! A put becomes a write, a single-key range a read, and a transaction the operations that it executed, each with etcd's
//! revision. A multi-key range becomes one read per key found. A key that was put with a lease may be deleted at any later
//! time, or never. Compaction and defragmentation change no values.

use std::io::BufRead;

use super::maps::{Syntax, for_each_map};
use super::operations::OperationCollector;
use super::values::{Values, elements, entry as find_field, quote, to_text};
use super::{FormatError, RawHistory};
use crate::history::{Completion, Function, Key, Moment, Operation, Outcome, Value};

/// Requests that read and write no key. The deletions that a lease causes are added with the puts.
const WITHOUT_KEYS: [&str; 4] = ["leaseGrant", "leaseRevoke", "defragment", "compact"];

fn find_map<'e>(pairs: &'e Value, wanted: &str) -> Option<&'e Value> {
    find_field(pairs, wanted).filter(|value| matches!(value, Value::List(_)))
}

fn find_maps<'e>(pairs: &'e Value, wanted: &str) -> &'e [Value] {
    find_field(pairs, wanted).map_or(&[], elements)
}

fn name(pairs: &Value, wanted: &str) -> String {
    find_field(pairs, wanted)
        .map(to_text)
        .unwrap_or_default()
        .into_owned()
}

fn find_number(pairs: &Value, wanted: &str) -> Option<u64> {
    match find_field(pairs, wanted)? {
        Value::Int(number) => u64::try_from(*number).ok(),
        other => to_text(other).parse().ok(),
    }
}

/// Whether a map is an operation in etcd's format.
pub(super) fn is_operation(pairs: &Value) -> bool {
    let request = find_map(pairs, "input");
    request.is_some_and(|request| find_field(request, "type").is_some())
        && ["call", "output", "return"]
            .iter()
            .all(|name| find_field(pairs, name).is_some())
}

/// A value, or the hash that stands for a long one.
fn value_or_hash(pairs: &Value) -> Value {
    let Some(inner) = find_map(pairs, "value") else {
        return Value::from(&*name(pairs, "value"));
    };
    match find_number(inner, "hash") {
        Some(hash) if hash != 0 => Value::from(&*format!("#{hash}")),
        _ => Value::from(&*name(inner, "value")),
    }
}

/// Reads etcd's `operations.json`.
///
/// # Errors
/// Fails at the first record that is not a supported operation.
pub(super) fn read(input: impl BufRead) -> Result<RawHistory, FormatError> {
    let mut operations = OperationCollector::default();
    let (mut values, mut unused) = (Values::default(), 0);
    let torn = for_each_map(input, Syntax::Json, |scanner, line| {
        let map = values.read(scanner)?;
        unused += u64::from(!EtcdOperation::new(&map, line)?.add_request(&mut operations)?);
        Ok(())
    })?;
    let mut raw = operations.finish();
    (raw.torn, raw.notes.unused_records) = (torn, unused);
    Ok(raw)
}

/// One request with its response.
struct EtcdOperation<'e> {
    client: u64,
    request: &'e Value,
    response: &'e Value,
    call: u64,
    end: u64,
    /// Whether a client saw the response.
    answered: bool,
    line: u64,
}

impl<'e> EtcdOperation<'e> {
    fn new(pairs: &'e Value, line: u64) -> Result<Self, FormatError> {
        let parts = || {
            let (request, response) = (find_map(pairs, "input")?, find_map(pairs, "output")?);
            Some(EtcdOperation {
                client: find_number(pairs, "clientid").unwrap_or(0),
                request,
                response,
                call: find_number(pairs, "call")?,
                end: find_number(pairs, "return")?,
                answered: name(response, "error").is_empty()
                    && name(response, "clienterror").is_empty()
                    && find_field(response, "persisted")
                        .is_none_or(|persisted| *persisted == Value::Bool(false)),
                line,
            })
        };
        let parts = parts();
        if parts
            .as_ref()
            .is_some_and(|parts| parts.answered && parts.end < parts.call)
        {
            let hint = "Return must not be less than Call";
            return Err(FormatError::new(
                line,
                "this operation ended before it began",
                hint,
            ));
        }
        parts.ok_or_else(|| {
            FormatError::new(
                line,
                "this is not an operation from etcd's robustness tests",
                "each operation needs ClientID, Input, Call, Output and Return",
            )
        })
    }

    /// Adds one operation per key that the request touched. Splitting only drops constraints, so it is sound. Returns
    /// whether the request was used.
    fn add_request(&self, operations: &mut OperationCollector) -> Result<bool, FormatError> {
        let kind = name(self.request, "type");
        match (&*kind, find_map(self.request, &kind)) {
            // A read at an older revision does not constrain the current value.
            ("range", Some(range)) if find_number(range, "revision").unwrap_or(0) > 0 => return Ok(false),
            ("range", Some(range)) => {
                let found = find_map(self.response, "range").unwrap_or(self.response);
                self.read(range, found, operations);
            }
            ("txn", Some(request)) => self.add_transaction(request, operations)?,
            _ if WITHOUT_KEYS.contains(&&*kind) => return Ok(false),
            _ => return Err(self.unsupported(&kind)),
        }
        Ok(true)
    }

    fn unsupported(&self, kind: &str) -> FormatError {
        FormatError::new(
            self.line,
            format!("cannot read a request of type {}", quote(kind)),
            "ranges and transactions of puts, deletes and ranges are supported; remove it if it changes no key",
        )
    }

    fn add_transaction(
        &self,
        request: &Value,
        operations: &mut OperationCollector,
    ) -> Result<(), FormatError> {
        let response = find_map(self.response, "txn");
        let failed =
            response.and_then(|response| find_field(response, "failure")) == Some(&Value::Bool(true));
        let branches: &[&str] = match (self.answered, failed) {
            (true, false) => &["operationsonsuccess"],
            (true, true) => &["operationsonfailure"],
            // Either branch may have run.
            (false, _) => &["operationsonsuccess", "operationsonfailure"],
        };
        let results = response
            .map(|response| find_maps(response, "results"))
            .unwrap_or_default();
        for branch in branches {
            for (step_index, step) in find_maps(request, branch).iter().enumerate() {
                let part = |name| find_map(step, name).unwrap_or(step);
                match &*name(step, "type") {
                    "put-operation" | "put" => {
                        let put = part("put");
                        self.add_effect(Function::Write, &name(put, "key"), value_or_hash(put), operations);
                        if find_number(put, "leaseid").unwrap_or(0) > 0 {
                            self.add_expiry(&name(put, "key"), operations);
                        }
                    }
                    "delete-operation" | "delete" => {
                        let key = name(part("delete"), "key");
                        self.add_effect(Function::Delete, &key, Value::Nil, operations);
                    }
                    "range-operation" | "range" => {
                        if let Some(found) = results.get(step_index) {
                            self.read(part("range"), found, operations);
                        }
                    }
                    other => return Err(self.unsupported(other)),
                }
            }
        }
        Ok(())
    }

    /// Models lease expiry as an indeterminate delete.
    fn add_expiry(&self, key: &str, operations: &mut OperationCollector) {
        let unanswered = EtcdOperation {
            answered: false,
            ..*self
        };
        unanswered.add_effect(Function::Delete, key, Value::Nil, operations);
    }

    fn read(&self, range: &Value, found: &Value, operations: &mut OperationCollector) {
        if !self.answered {
            return;
        }
        let start = match find_field(range, "start") {
            Some(start) => to_text(start).into_owned(),
            None => name(range, "key"),
        };
        let single_key =
            name(range, "end").is_empty() && find_field(range, "withprefix") != Some(&Value::Bool(true));
        // The value is either a direct field of the entry or nested in a map.
        for pair in find_maps(found, "kvs") {
            let version = find_number(pair, "modrevision");
            self.operation(
                Function::Read,
                &name(pair, "key"),
                Value::Nil,
                (value_or_hash(pair), version),
                operations,
            );
            if single_key {
                return;
            }
        }
        if single_key {
            self.operation(Function::Read, &start, Value::Nil, (Value::Nil, None), operations);
        }
    }

    fn add_effect(&self, f: Function, key: &str, argument: Value, operations: &mut OperationCollector) {
        let version = find_number(self.response, "revision").filter(|_| f == Function::Write);
        self.operation(f, key, argument.clone(), (argument, version), operations);
    }

    fn operation(
        &self,
        f: Function,
        key: &str,
        argument: Value,
        (value, version): (Value, Option<u64>),
        operations: &mut OperationCollector,
    ) {
        let moment = |time| Moment { index: 0, time };
        let completion = if self.answered {
            Completion {
                outcome: Outcome::Ok,
                at: Some(moment(self.end)),
                value,
                version,
                ..Completion::pending()
            }
        } else {
            Completion::pending()
        };
        let operation = Operation {
            id: 0,
            process: self.client,
            f,
            key: Some(Key::from(key)),
            argument,
            node: None,
            invoked: moment(self.call),
            completion,
        };
        operations.push(operation, self.line);
    }
}
