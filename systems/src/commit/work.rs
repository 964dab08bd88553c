//! The effects of a transaction's micro-operations on rows.

use std::collections::BTreeMap;

use super::types::{Key, Refusal};
use crate::api::{MicroOp, Value};

/// The read results and the new row values of a sequence of micro-operations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PartResults {
    pub(super) read: Vec<Value>,
    pub(super) writes: Vec<(Key, Value)>,
}

/// Evaluates micro-operations in order, without applying them. Rejects an overdraft.
pub(super) fn evaluate_parts(parts: &[MicroOp], row: impl Fn(&Key) -> Value) -> Result<PartResults, Refusal> {
    let mut results = PartResults::default();
    for part in parts {
        let key = part.key();
        let written = results.writes.iter().position(|(written, _)| written == key);
        let found = written.map_or_else(|| row(key), |place| results.writes[place].1.clone());
        if matches!(part, MicroOp::Read { .. }) {
            results.read.push(found);
            continue;
        }
        let new = apply_part(part, found).ok_or(Refusal::Invalid)?;
        if matches!((part, &new), (MicroOp::Add { amount: ..0, .. }, Value::Int(..0))) {
            return Err(Refusal::Overdrawn);
        }
        results.read.push(Value::Nil);
        match written {
            Some(place) => results.writes[place].1 = new,
            None => results.writes.push((key.clone(), new)),
        }
    }
    Ok(results)
}

/// A row's value after one micro-operation, or `None` if that is invalid for the row.
fn apply_part(part: &MicroOp, found: Value) -> Option<Value> {
    Some(match (part, found) {
        (MicroOp::Read { .. }, found) => found,
        (MicroOp::Write { value, .. }, _) => value.clone(),
        (MicroOp::Append { value, .. }, Value::Nil) => vec![value.clone()].into(),
        (MicroOp::Append { value, .. }, Value::List(list)) => {
            let mut list = (*list).clone();
            list.push(value.clone());
            list.into()
        }
        (MicroOp::Add { amount, .. }, Value::Nil) => Value::Int(*amount),
        (MicroOp::Add { amount, .. }, Value::Int(balance)) => Value::Int(balance.checked_add(*amount)?),
        (MicroOp::Append { .. } | MicroOp::Add { .. }, _) => return None,
    })
}

/// Applies micro-operations that were already validated.
pub(super) fn apply(parts: &[MicroOp], rows: &mut BTreeMap<Key, Value>) {
    for part in parts.iter().filter(|part| !matches!(part, MicroOp::Read { .. })) {
        let found = rows.get(part.key()).cloned().unwrap_or_default();
        if let Some(new) = apply_part(part, found) {
            rows.insert(part.key().clone(), new);
        }
    }
}

/// Applies the inverse operations, which preserves later changes by other transactions.
pub(super) fn compensate(parts: &[MicroOp], rows: &mut BTreeMap<Key, Value>) {
    for part in parts.iter().rev() {
        match part {
            MicroOp::Add { key, amount } => {
                let (key, amount) = (key.clone(), -amount);
                apply(&[MicroOp::Add { key, amount }], rows);
            }
            MicroOp::Append { key, value } => {
                if let Some(Value::List(list)) = rows.get_mut(key)
                    && let Some(place) = list.iter().rposition(|element| element == value)
                {
                    let mut rest = (**list).clone();
                    rest.remove(place);
                    *list = rest.into();
                }
            }
            // An overwrite has no inverse, so sagas reject it.
            MicroOp::Write { .. } | MicroOp::Read { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(key: &str, amount: i64) -> MicroOp {
        MicroOp::Add {
            key: key.into(),
            amount,
        }
    }

    fn append(key: &str, value: i64) -> MicroOp {
        MicroOp::Append {
            key: key.into(),
            value: Value::Int(value),
        }
    }

    #[test]
    fn micro_ops_see_earlier_writes_and_reject_overdrafts() {
        let row = |key: &Key| match &**key {
            "rich" => Value::Int(10),
            _ => Value::Nil,
        };
        let read = MicroOp::Read { key: "rich".into() };
        let parts = [add("rich", -4), add("rich", -6), read, add("poor", 1)];
        let results = evaluate_parts(&parts, row).expect("no overdraft");
        assert_eq!(results.read[2], Value::Int(0));
        assert_eq!(
            results.writes,
            [("rich".into(), Value::Int(0)), ("poor".into(), Value::Int(1))]
        );
        assert_eq!(evaluate_parts(&[add("rich", -11)], row), Err(Refusal::Overdrawn));
        assert_eq!(evaluate_parts(&[add("poor", -1)], row), Err(Refusal::Overdrawn));
        assert_eq!(
            evaluate_parts(&[add("rich", i64::MAX)], row),
            Err(Refusal::Invalid)
        );
    }

    #[test]
    fn compensation_preserves_later_changes() {
        let mut rows = BTreeMap::new();
        let mine = [add("a", 5), append("l", 1)];
        apply(&mine, &mut rows);
        apply(&[add("a", 2), append("l", 2)], &mut rows);
        compensate(&mine, &mut rows);
        assert_eq!(rows[&Key::from("a")], Value::Int(2));
        assert_eq!(rows[&Key::from("l")], vec![Value::Int(2)].into());
    }
}
