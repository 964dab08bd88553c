//! The operations that etcd's robustness tests keep of each client: requests and responses with their times.
//!
//! A put is a write, a range of one key a read, a transaction what it did; each with the revision that etcd told. A range
//! over several keys is one read for each key that was found. A key that was put with a lease may be deleted at any time
//! from then on, or never. Compaction and defragmentation change no value.

use std::io::BufRead;

use super::edn::{Edn, Notation};
use super::maps::{Pairs, for_each_map};
use super::operations::Operations;
use super::record::{to_text, whole_number};
use super::{FormatError, Raw};
use crate::history::{Completion, Function, Key, Moment, Operation, Outcome, Value};

/// The field of a map, in whichever case.
fn find_field<'e>(pairs: &'e Pairs, wanted: &str) -> Option<&'e Edn> {
    pairs.iter().find_map(|(name, datum)| match name {
        Edn::Text(name) if name.eq_ignore_ascii_case(wanted) && *datum != Edn::Nil => Some(datum),
        _ => None,
    })
}

fn map<'e>(pairs: &'e Pairs, wanted: &str) -> Option<&'e Pairs> {
    match find_field(pairs, wanted)? {
        Edn::Map(pairs) => Some(pairs),
        _ => None,
    }
}

fn maps<'e>(pairs: &'e Pairs, wanted: &str) -> Vec<&'e Pairs> {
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

fn number(pairs: &Pairs, wanted: &str) -> Option<u64> {
    whole_number(find_field(pairs, wanted)?).and_then(|number| u64::try_from(number).ok())
}

/// Whether a map is such an operation.
pub(super) fn is_operation(pairs: &Pairs) -> bool {
    let request = map(pairs, "input");
    request.is_some_and(|request| find_field(request, "type").is_some())
        && ["call", "output", "return"]
            .iter()
            .all(|name| find_field(pairs, name).is_some())
}

/// A value, or the hash that stands for a long one.
fn value_or_hash(pairs: &Pairs) -> Value {
    let Some(inner) = map(pairs, "value") else {
        return Value::from(&*name(pairs, "value"));
    };
    match number(inner, "hash") {
        Some(hash) if hash != 0 => Value::from(&*format!("#{hash}")),
        _ => Value::from(&*name(inner, "value")),
    }
}

/// Reads such operations.
///
/// # Errors
/// The first that is none.
pub(super) fn read(input: impl BufRead) -> Result<Raw, FormatError> {
    let mut operations = Operations::default();
    let torn = for_each_map(input, Notation::Json, |pairs, line| {
        Etcd::new(&pairs, line)?.add_request(&mut operations);
        Ok(())
    })?;
    Ok(Raw {
        torn,
        ..operations.finish()
    })
}

/// One request with its response.
struct Etcd<'e> {
    client: u64,
    request: &'e Pairs,
    response: &'e Pairs,
    call: u64,
    end: u64,
    /// Whether a client saw the response.
    answered: bool,
    line: u64,
}

impl<'e> Etcd<'e> {
    fn new(pairs: &'e Pairs, line: u64) -> Result<Self, FormatError> {
        let parts = || {
            let (request, response) = (map(pairs, "input")?, map(pairs, "output")?);
            Some(Etcd {
                client: number(pairs, "clientid").unwrap_or(0),
                request,
                response,
                call: number(pairs, "call")?,
                end: number(pairs, "return")?,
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
    fn add_request(&self, operations: &mut Operations) {
        match &*name(self.request, "type") {
            "range" => {
                if let Some(range) = map(self.request, "range") {
                    // A read of an older revision says nothing of the present.
                    if number(range, "revision").unwrap_or(0) == 0 {
                        let found = map(self.response, "range").unwrap_or(self.response);
                        self.read(range, found, operations);
                    }
                }
            }
            "txn" => self.transaction(operations),
            _ => {}
        }
    }

    fn transaction(&self, operations: &mut Operations) {
        let Some(request) = map(self.request, "txn") else {
            return;
        };
        let response = map(self.response, "txn");
        let failed = response.and_then(|response| find_field(response, "failure")) == Some(&Edn::Bool(true));
        let branches: &[&str] = match (self.answered, failed) {
            (true, false) => &["operationsonsuccess"],
            (true, true) => &["operationsonfailure"],
            // Either may have been carried out.
            (false, _) => &["operationsonsuccess", "operationsonfailure"],
        };
        let results = response
            .map(|response| maps(response, "results"))
            .unwrap_or_default();
        for branch in branches {
            for (place, step) in maps(request, branch).into_iter().enumerate() {
                let part = |name| map(step, name).unwrap_or(step);
                match &*name(step, "type") {
                    "put-operation" | "put" => {
                        let put = part("put");
                        self.effect(Function::Write, &name(put, "key"), value_or_hash(put), operations);
                        if number(put, "leaseid").unwrap_or(0) > 0 {
                            self.add_expiry(&name(put, "key"), operations);
                        }
                    }
                    "delete-operation" | "delete" => {
                        let key = name(part("delete"), "key");
                        self.effect(Function::Delete, &key, Value::Nil, operations);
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
    fn add_expiry(&self, key: &str, operations: &mut Operations) {
        let unanswered = Etcd {
            answered: false,
            ..*self
        };
        unanswered.effect(Function::Delete, key, Value::Nil, operations);
    }

    fn read(&self, range: &Pairs, found: &Pairs, operations: &mut Operations) {
        if !self.answered {
            return;
        }
        let start = match find_field(range, "start") {
            Some(start) => to_text(start),
            None => name(range, "key"),
        };
        let one = name(range, "end").is_empty() && find_field(range, "withprefix") != Some(&Edn::Bool(true));
        let mut seen = maps(found, "kvs");
        // A response may hold the key and its value side by side, or the value and its revision in one.
        for pair in seen.drain(..) {
            let version = number(pair, "modrevision");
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

    fn effect(&self, f: Function, key: &str, argument: Value, operations: &mut Operations) {
        let version = number(self.response, "revision").filter(|_| f == Function::Write);
        self.operation(f, key, argument.clone(), (argument, version), operations);
    }

    fn operation(
        &self,
        f: Function,
        key: &str,
        argument: Value,
        (value, version): (Value, Option<u64>),
        operations: &mut Operations,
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
