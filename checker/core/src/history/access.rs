//! Shorthands that the checkers and the workloads share. Not part of the stable API.

use std::collections::BTreeMap;

use super::{Function, History, Key, Operation, Outcome, Value};

/// Whether an operation succeeded.
pub fn is_ok(operation: &Operation) -> bool {
    operation.completion.outcome == Outcome::Ok
}

/// Whether the store served the request. A failed precondition is a result too.
pub fn is_served(operation: &Operation) -> bool {
    is_ok(operation) || operation.precondition_failed()
}

/// The value that a successful read returned.
pub fn read_value(operation: &Operation) -> Option<&Value> {
    (operation.f == Function::Read && is_ok(operation)).then_some(&operation.completion.value)
}

/// The elements of a list; any other value has none.
pub fn elements_of(list: &Value) -> &[Value] {
    match list {
        Value::List(elements) => elements,
        _ => &[],
    }
}

/// Looks up a field of a map, which is represented as a sorted list of pairs.
pub fn find_field<'v>(map: &'v Value, wanted: &str) -> Option<&'v Value> {
    elements_of(map).iter().find_map(|pair| match elements_of(pair) {
        [Value::Text(name), value] if **name == *wanted => Some(value),
        _ => None,
    })
}

/// The operations of each key, in the order of their invocation.
pub fn by_key(history: &History) -> BTreeMap<Option<&Key>, Vec<&Operation>> {
    let mut keys: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for operation in &history.operations {
        keys.entry(operation.key.as_ref()).or_default().push(operation);
    }
    keys
}

/// For each key, the position of the first event that acknowledges one of these operations.
pub fn first_acknowledgements<'h>(
    operations: impl Iterator<Item = &'h Operation>,
) -> BTreeMap<&'h Option<Key>, u64> {
    let mut first = BTreeMap::new();
    for one in operations.filter(|one| is_ok(one)) {
        let at = first.entry(&one.key).or_insert(u64::MAX);
        *at = one.returned().min(*at);
    }
    first
}

/// The value written by an operation that succeeded, or may have; nil for a delete.
pub(crate) fn written_value(operation: &Operation) -> Option<&Value> {
    match (&operation.f, &operation.argument) {
        _ if operation.completion.outcome == Outcome::Fail => None,
        (Function::Write, value) => Some(value),
        (Function::Delete, _) => Some(&Value::Nil),
        (Function::Cas, Value::List(pair)) => pair.get(1),
        _ => None,
    }
}
