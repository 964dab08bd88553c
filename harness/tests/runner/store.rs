//! The toy cluster's store. It is correct, and keeps every version so that tests can read or restore any prefix of the writes.

use std::collections::BTreeMap;

use perjury_core::history::PRECONDITION_FAILED;
use perjury_core::history::access::elements_of;
use perjury_core::{Key, Value};
use perjury_runner::Answer;
use perjury_workloads::Call;

use super::answers::ok;

#[derive(Clone, Default)]
pub struct Store {
    /// Needed only where workloads give one function different meanings.
    pub workload: &'static str,
    /// When each write was applied. A transaction is one write.
    pub times_ns: Vec<u64>,
    /// The values that each key has had, with the indexes of their writes.
    pub keys: BTreeMap<Key, Vec<(usize, Value)>>,
}

impl Store {
    pub fn writes(&self) -> usize {
        self.times_ns.len()
    }

    pub fn writes_until(&self, at_ns: u64) -> usize {
        self.times_ns.partition_point(|applied_ns| *applied_ns <= at_ns)
    }

    /// Loses all but the first `writes`.
    pub fn truncate(&mut self, writes: usize) {
        self.times_ns.truncate(writes);
        for versions in self.keys.values_mut() {
            versions.retain(|(index, _)| *index < writes);
        }
    }

    pub fn versions(&self, key: &Key) -> &[(usize, Value)] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }

    /// The key's value after the first `writes`.
    pub fn read(&self, key: &Key, writes: usize) -> Value {
        let version = self.versions(key).iter().rfind(|(index, _)| *index < writes);
        version.map_or(Value::Nil, |(_, value)| value.clone())
    }

    pub fn apply(&mut self, now_ns: u64, call: &Call) -> Answer {
        let (index, mut changes) = (self.writes(), BTreeMap::new());
        let result = self.execute(call.f.name(), &call.key, &call.value, &mut changes);
        self.times_ns.extend((!changes.is_empty()).then_some(now_ns));
        for (key, value) in changes {
            self.keys.entry(key).or_default().push((index, value));
        }
        match result {
            Ok(result) if ["txn", "add", "append", "enqueue"].contains(&call.f.name()) => {
                ok(call.completion_value(result))
            }
            Ok(result) => ok(result),
            Err(old) => Answer::Failed {
                error: PRECONDITION_FAILED.into(),
                observed: Some(old),
                version: None,
            },
        }
    }

    /// The result of an operation or a step, or the value for which its precondition failed.
    fn execute(
        &self,
        f: &str,
        key: &Key,
        argument: &Value,
        changes: &mut BTreeMap<Key, Value>,
    ) -> Result<Value, Value> {
        let stored = || self.read(key, self.writes());
        let old = changes.get(key).cloned().unwrap_or_else(stored);
        let (items, parts) = (elements_of(&old), elements_of(argument));
        let number = |value: &Value| {
            if let Value::Int(number) = value {
                *number
            } else {
                0
            }
        };
        let (new, result) = match (f, self.workload) {
            ("read" | "r", _) => return Ok(old),
            ("txn" | "log_txn", _) => {
                let results = parts.iter().map(|step| match elements_of(step) {
                    [Value::Text(f), Value::Text(key), argument] => {
                        self.execute(f, key, argument, changes).unwrap()
                    }
                    _ => panic!("{step}"),
                });
                return Ok(Vec::from_iter(results).into());
            }
            ("poll" | "watch", _) => {
                let records = (1..).zip(items).filter(|(offset, _)| *offset >= number(argument));
                let records =
                    records.map(|(offset, item)| Value::from(vec![Value::Int(offset), item.clone()]));
                return Ok(Vec::from_iter(records).into());
            }
            ("increment", _) | ("add", "bank") => (Value::Int(number(&old) + number(argument)), Value::Nil),
            ("add" | "append" | "enqueue" | "send", _) | (_, "watch") => (
                Vec::from_iter(items.iter().chain([argument]).cloned()).into(),
                Value::Int(items.len() as i64 + 1),
            ),
            ("dequeue", _) if items.is_empty() => return Ok(Value::Nil),
            ("dequeue", _) => (items[1..].to_vec().into(), items[0].clone()),
            ("cas", _) if parts[0] == old => (parts[1].clone(), Value::Nil),
            ("cas", _) => return Err(old),
            (_, "unique-ids") => (Value::Int(number(&old) + 1), Value::Int(number(&old))),
            _ => (argument.clone(), Value::Nil),
        };
        changes.insert(key.clone(), new);
        Ok(result)
    }
}
