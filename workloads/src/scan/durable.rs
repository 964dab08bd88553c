//! Finds lost keys at the levels that let a read be arbitrarily stale.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use perjury_checker::anomaly::Classified;
use perjury_checker::history::access::is_ok;
use perjury_checker::transactions::IsolationLevel;
use perjury_checker::{History, Operation, Outcome, Value, replicated};

use super::KEYS_PER_GROUP;
use super::access::{Access, accesses_of};
use super::expand::step;

/// The keys that have to exist in the end.
#[derive(Clone, Debug, Default)]
pub(super) struct DurableKeys {
    /// The first committed transaction that wrote each key.
    writers: BTreeMap<Value, usize>,
    deleted: BTreeSet<Value>,
}

impl DurableKeys {
    pub fn note(&mut self, operation: &Operation) {
        let accesses = accesses_of(operation).filter(|_| operation.completion.outcome != Outcome::Fail);
        for access in accesses.into_iter().flatten() {
            match access {
                Access::Write(key, Value::Nil) => _ = self.deleted.insert(key),
                Access::Write(key, _) if is_ok(operation) => {
                    _ = self.writers.entry(key).or_insert(operation.id)
                }
                // A range lies within one group.
                Access::DeleteRange(ref range) if let Value::Text(start) = &range.start => {
                    let prefix = start.trim_end_matches(|one: char| one.is_ascii_digit());
                    self.deleted
                        .extend((0..KEYS_PER_GROUP).map(|index| Value::from(&*format!("{prefix}{index}"))));
                }
                _ => {}
            }
        }
    }

    fn writer(&self, key: &Value) -> Option<usize> {
        self.writers
            .get(key)
            .copied()
            .filter(|_| !self.deleted.contains(key))
    }

    /// How many of these keys a transaction did not find.
    pub fn missed_by(&self, read: &Operation) -> u64 {
        let is_miss =
            |access: &Access| matches!(access, Access::Read(key, Value::Nil) if self.writer(key).is_some());
        accesses_of(read).into_iter().flatten().filter(is_miss).count() as u64
    }
}

/// Checks each such key as a list, to which its first writer appended one element.
pub(super) fn check(history: &History, level: IsolationLevel, convergence: Duration) -> Option<Classified> {
    let (mut keys, mut lists, element) = (DurableKeys::default(), history.clone(), Value::Int(1));
    history.operations.iter().for_each(|one| keys.note(one));
    for operation in &mut lists.operations {
        let steps = accesses_of(operation)
            .into_iter()
            .flatten()
            .filter_map(|access| match access {
                Access::Write(key, _) if keys.writer(&key) == Some(operation.id) => {
                    Some(step("append", &key, &element))
                }
                Access::Read(key, value) if keys.writer(&key).is_some() => Some(step(
                    "r",
                    &key,
                    &Vec::from_iter((value != Value::Nil).then(|| element.clone())).into(),
                )),
                _ => None,
            });
        operation.argument = Value::List(BTreeSet::from_iter(steps).into_iter().collect());
        operation.completion.value = operation.argument.clone();
    }
    let mut found = replicated::check_durable_appends(&lists, level, convergence)?;
    for witness in &mut found.witnesses {
        for operation in &mut witness.operations {
            operation.clone_from(&history.operations[operation.id]);
        }
        let key = witness.key.as_deref().unwrap_or("a key");
        witness.story = vec![format!(
            "A committed transaction wrote {key}, and none deleted it, but a final read did not find it."
        )];
    }
    Some(found.into())
}
