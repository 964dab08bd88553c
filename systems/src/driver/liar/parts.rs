//! Builds well-formed false messages from genuine parts, which pass the digests and MACs that stop random changes.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::REMEMBERED_MESSAGES;

/// The JSON pointers of all parts of a message, the message itself included. Lists of numbers count as one part.
fn pointers(value: &Value, at: String, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => fields
            .iter()
            .for_each(|(name, field)| pointers(field, format!("{at}/{name}"), found)),
        Value::Array(items) if is_compound(items) => {
            (0..)
                .zip(items)
                .for_each(|(index, item)| pointers(item, format!("{at}/{index}"), found));
        }
        _ => {}
    }
    found.push(at);
}

fn is_compound(items: &[Value]) -> bool {
    items.iter().any(|item| !item.is_number())
}

fn all_pointers(message: &Value) -> Vec<String> {
    let mut found = Vec::new();
    pointers(message, String::new(), &mut found);
    found
}

/// Repeats one item of a list, in addition to the other items or instead of them.
pub(super) fn repeat(mut message: Value, rng: &mut ChaCha8Rng) -> Option<Value> {
    let mut lists = all_pointers(&message);
    lists.retain(|at| {
        message
            .pointer(at)
            .and_then(Value::as_array)
            .is_some_and(|items| is_compound(items))
    });
    // Outer lists come last. They hold the votes and requests.
    let at = if rng.random() {
        lists.last()
    } else {
        lists.choose(rng)
    }?;
    let items = message.pointer_mut(at)?.as_array_mut()?;
    let index = rng.random_range(0..items.len());
    let item = items[index].clone();
    if items.len() > 1 && rng.random() {
        items.fill(item);
    } else {
        items.splice(index..index, vec![item; rng.random_range(1..=2)]);
    }
    Some(message)
}

/// Some earlier messages of each kind.
#[derive(Clone, Debug, Default)]
pub(super) struct EarlierMessages(BTreeMap<String, Vec<Value>>);

impl EarlierMessages {
    /// Replaces one part of a message by the same part of an earlier one.
    pub(super) fn reuse(&mut self, mut message: Value, rng: &mut ChaCha8Rng) -> Option<Value> {
        let earlier = self
            .0
            .entry(message.as_object()?.keys().next()?.clone())
            .or_default();
        earlier.resize_with(REMEMBERED_MESSAGES, || message.clone());
        let old = std::mem::replace(
            &mut earlier[rng.random_range(0..REMEMBERED_MESSAGES)],
            message.clone(),
        );
        let mut parts = all_pointers(&message);
        parts.retain(|at| {
            old.pointer(at)
                .is_some_and(|part| Some(part) != message.pointer(at))
        });
        let at = parts.choose(rng)?;
        *message.pointer_mut(at)? = old.pointer(at)?.clone();
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use serde_json::json;

    use super::*;

    #[test]
    fn false_messages_consist_of_parts_of_true_ones() {
        let message = |view, votes| json!({"NewView": {"view": view, "votes": votes}});
        let (mut repeated, mut reused) = (BTreeSet::new(), BTreeSet::new());
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        for _ in 0..100 {
            repeated
                .extend(repeat(message(2, ["a", "b"]), rng).map(|lie| lie["NewView"]["votes"].to_string()));
            let mut earlier = EarlierMessages::default();
            assert_eq!(earlier.reuse(message(1, ["a", "b"]), rng), None);
            reused.extend(
                earlier
                    .reuse(message(2, ["a", "c"]), rng)
                    .map(|lie| lie.to_string()),
            );
        }
        assert!(
            repeated.contains(r#"["a","a"]"#) && repeated.contains(r#"["a","b","b"]"#),
            "{repeated:?}"
        );
        let expected = [
            message(1, ["a", "b"]),
            message(1, ["a", "c"]),
            message(2, ["a", "b"]),
        ];
        assert_eq!(reused, expected.iter().map(Value::to_string).collect());
    }
}
