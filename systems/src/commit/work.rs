//! The effects of a transaction's micro-operations on rows.

use std::collections::BTreeMap;

use super::types::{Key, Refusal};
use crate::api::{MicroOp, Value};

/// The results of some parts: what each read, and what the rows hold afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PartResults {
    pub(super) read: Vec<Value>,
    pub(super) writes: Vec<(Key, Value)>,
}

/// Works out what parts come to, one after the other. No account may be overdrawn.
pub(super) fn evaluate_parts(parts: &[MicroOp], row: impl Fn(&Key) -> Value) -> Result<PartResults, Refusal> {
    let mut worked = PartResults::default();
    for part in parts {
        let key = part.key();
        let written = worked.writes.iter().position(|(written, _)| written == key);
        let found = written.map_or_else(|| row(key), |place| worked.writes[place].1.clone());
        if matches!(part, MicroOp::Read { .. }) {
            worked.read.push(found);
            continue;
        }
        let new = apply_part(part, found).ok_or(Refusal::Invalid)?;
        if matches!((part, &new), (MicroOp::Add { amount: ..0, .. }, Value::Int(..0))) {
            return Err(Refusal::Overdrawn);
        }
        worked.read.push(Value::Nil);
        match written {
            Some(place) => worked.writes[place].1 = new,
            None => worked.writes.push((key.clone(), new)),
        }
    }
    Ok(worked)
}

/// A row's value after one part; none if the row cannot be changed like this.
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

/// Does what was found to be possible.
pub(super) fn apply(parts: &[MicroOp], rows: &mut BTreeMap<Key, Value>) {
    for part in parts.iter().filter(|part| !matches!(part, MicroOp::Read { .. })) {
        let found = rows.get(part.key()).cloned().unwrap_or_default();
        if let Some(new) = apply_part(part, found) {
            rows.insert(part.key().clone(), new);
        }
    }
}

/// Takes back what was done, by doing the opposite: what others did since then stays.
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
            // Nobody knows any more what was there before: sagas do not take it on.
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
    fn parts_see_what_those_before_them_wrote_and_no_account_is_overdrawn() {
        let row = |key: &Key| match &**key {
            "rich" => Value::Int(10),
            _ => Value::Nil,
        };
        let read = MicroOp::Read { key: "rich".into() };
        let parts = [add("rich", -4), add("rich", -6), read, add("poor", 1)];
        let worked = evaluate_parts(&parts, row).expect("it can be done");
        assert_eq!(worked.read[2], Value::Int(0));
        assert_eq!(
            worked.writes,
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
    fn a_compensation_leaves_what_others_did_since_then() {
        let mut rows = BTreeMap::new();
        let mine = [add("a", 5), append("l", 1)];
        apply(&mine, &mut rows);
        apply(&[add("a", 2), append("l", 2)], &mut rows);
        compensate(&mine, &mut rows);
        assert_eq!(rows[&Key::from("a")], Value::Int(2));
        assert_eq!(rows[&Key::from("l")], vec![Value::Int(2)].into());
    }
}
