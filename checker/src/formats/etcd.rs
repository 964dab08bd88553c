//! The operations that etcd's robustness tests keep of each client: requests and responses with their times.
//!
//! A put is a write, a range of one key a read, a transaction what it did; each with the revision that etcd told. A range
//! over several keys is one read for each key that was found. A key that was put with a lease may be deleted at any time
//! from then on, or never. Compaction and defragmentation change no value.

use std::io::BufRead;

use super::edn::{Edn, Notation};
use super::maps::{Pairs, for_each_map};
use super::operations::OperationCollector;
use super::record::{to_text, whole_number};
use super::{FormatError, RawHistory};
use crate::history::{Completion, Function, Key, Moment, Operation, Outcome, Value};

/// The field of a map, in whichever case.
fn find_field<'e>(pairs: &'e Pairs, wanted: &str) -> Option<&'e Edn> {
    pairs.iter().find_map(|(name, datum)| match name {
        Edn::Text(name) if name.eq_ignore_ascii_case(wanted) && *datum != Edn::Nil => Some(datum),
        _ => None,
    })
}

fn find_map<'e>(pairs: &'e Pairs, wanted: &str) -> Option<&'e Pairs> {
    match find_field(pairs, wanted)? {
        Edn::Map(pairs) => Some(pairs),
        _ => None,
    }
}

fn find_maps<'e>(pairs: &'e Pairs, wanted: &str) -> Vec<&'e Pairs> {
    let Some(Edn::Items(items)) = find_field(pairs, wanted) else {
        return Vec::new();
    };
    items
        .iter()
        .filter_map(|item| match item {
            Edn::Map(pairs) => Some(pairs),
            _ => None,
        })
        .collect()
}

fn name(pairs: &Pairs, wanted: &str) -> String {
    find_field(pairs, wanted).map(to_text).unwrap_or_default()
}

fn find_number(pairs: &Pairs, wanted: &str) -> Option<u64> {
    whole_number(find_field(pairs, wanted)?).and_then(|number| u64::try_from(number).ok())
}

/// Whether a map is such an operation.
pub(super) fn is_operation(pairs: &Pairs) -> bool {
    let request = find_map(pairs, "input");
    request.is_some_and(|request| find_field(request, "type").is_some())
        && ["call", "output", "return"]
            .iter()
            .all(|name| find_field(pairs, name).is_some())
}

/// A value, or the hash that stands for a long one.
fn value_or_hash(pairs: &Pairs) -> Value {
    let Some(inner) = find_map(pairs, "value") else {
        return Value::from(&*name(pairs, "value"));
    };
    match find_number(inner, "hash") {
        Some(hash) if hash != 0 => Value::from(&*format!("#{hash}")),
        _ => Value::from(&*name(inner, "value")),
    }
}

/// Reads such operations.
///
/// # Errors
/// The first that is none.
pub(super) fn read(input: impl BufRead) -> Result<RawHistory, FormatError> {
    let mut operations = OperationCollector::default();
    let torn = for_each_map(input, Notation::Json, |pairs, line| {
        EtcdOperation::new(&pairs, line)?.add_request(&mut operations);
        Ok(())
    })?;
    Ok(RawHistory {
        torn,
        ..operations.finish()
    })
}

/// One request with its response.
struct EtcdOperation<'e> {
    client: u64,
    request: &'e Pairs,
    response: &'e Pairs,
    call: u64,
    end: u64,
    /// Whether a client saw the response.
    answered: bool,
    line: u64,
}

impl<'e> EtcdOperation<'e> {
    fn new(pairs: &'e Pairs, line: u64) -> Result<Self, FormatError> {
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
                        .is_none_or(|persisted| *persisted == Edn::Bool(false)),
                line,
            })
        };
        parts().ok_or_else(|| {
            FormatError::new(
                line,
                "this is no operation of etcd's robustness tests",
                "each has ClientID, Input, Call, Output and Return",
            )
        })
    }

    /// Makes one operation for each key that the request touched. Each alone says less than all together, never more.
    fn add_request(&self, operations: &mut OperationCollector) {
        match &*name(self.request, "type") {
            "range" => {
                if let Some(range) = find_map(self.request, "range") {
                    // A read of an older revision says nothing of the present.
                    if find_number(range, "revision").unwrap_or(0) == 0 {
                        let found = find_map(self.response, "range").unwrap_or(self.response);
                        self.read(range, found, operations);
                    }
                }
            }
            "txn" => self.add_transaction(operations),
            _ => {}
        }
    }

    fn add_transaction(&self, operations: &mut OperationCollector) {
        let Some(request) = find_map(self.request, "txn") else {
            return;
        };
        let response = find_map(self.response, "txn");
        let failed = response.and_then(|response| find_field(response, "failure")) == Some(&Edn::Bool(true));
        let branches: &[&str] = match (self.answered, failed) {
            (true, false) => &["operationsonsuccess"],
            (true, true) => &["operationsonfailure"],
            // Either may have been carried out.
            (false, _) => &["operationsonsuccess", "operationsonfailure"],
        };
        let results = response
            .map(|response| find_maps(response, "results"))
            .unwrap_or_default();
        for branch in branches {
            for (place, step) in find_maps(request, branch).into_iter().enumerate() {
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
                    "range-operation" | "range" if branches.len() == 1 => {
                        if let Some(found) = results.get(place) {
                            self.read(part("range"), found, operations);
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    /// A deletion that nobody asked for, at some time or never.
    fn add_expiry(&self, key: &str, operations: &mut OperationCollector) {
        let unanswered = EtcdOperation {
            answered: false,
            ..*self
        };
        unanswered.add_effect(Function::Delete, key, Value::Nil, operations);
    }

    fn read(&self, range: &Pairs, found: &Pairs, operations: &mut OperationCollector) {
        if !self.answered {
            return;
        }
        let start = match find_field(range, "start") {
            Some(start) => to_text(start),
            None => name(range, "key"),
        };
        let one = name(range, "end").is_empty() && find_field(range, "withprefix") != Some(&Edn::Bool(true));
        let mut seen = find_maps(found, "kvs");
        // A response may hold the key and its value side by side, or the value and its revision in one.
        for pair in seen.drain(..) {
            let version = find_number(pair, "modrevision");
            self.operation(
                Function::Read,
                &name(pair, "key"),
                Value::Nil,
                (value_or_hash(pair), version),
                operations,
            );
            if one {
                return;
            }
        }
        if one {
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
