//! JSON from nodes, parsed without loss. By default, `serde_json` rounds integers beyond 64 bits and may be off by one bit
//! in a float, so two different ids could compare as equal.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use serde_json::{Number, Value, json};

/// Anything nested deeper is kept as text.
const MAX_DEPTH: usize = 100;

/// Parses a value. An integer beyond 64 bits becomes the string of its digits.
pub fn parse(raw: &RawValue) -> Value {
    parse_with(raw, MAX_DEPTH, |text| text.into())
}

/// A form in which values compare as in Maelstrom: whitespace and the order of keys do not matter, and 1 is not 1.0.
pub fn comparable(raw: &RawValue) -> Value {
    parse_with(raw, MAX_DEPTH, |text| json!({ "$verbatim": text }))
}

fn parse_with(raw: &RawValue, depth: usize, verbatim: fn(&str) -> Value) -> Value {
    let text = raw.get();
    if let Some(value) = serde_json::from_str(text).ok().filter(|value| !has_float(value)) {
        return value;
    }
    let inner = |raw| parse_with(raw, depth - 1, verbatim);
    let exact = match text.as_bytes().first() {
        _ if depth == 0 => None,
        Some(b'[') => serde_json::from_str::<Vec<&RawValue>>(text)
            .ok()
            .map(|items| items.into_iter().map(inner).collect()),
        Some(b'{') => serde_json::from_str::<BTreeMap<String, &RawValue>>(text)
            .ok()
            .map(|fields| fields.into_iter().map(|(name, raw)| (name, inner(raw))).collect()),
        _ if text.contains(['.', 'e', 'E']) => {
            text.parse().ok().and_then(Number::from_f64).map(Value::Number)
        }
        _ => None,
    };
    exact.unwrap_or_else(|| verbatim(text))
}

fn has_float(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_float),
        Value::Object(fields) => fields.values().any(has_float),
        other => other.is_f64(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(text: &str) -> &RawValue {
        serde_json::from_str(text).expect("JSON")
    }

    #[test]
    fn numbers_keep_their_value() {
        let parsed = parse(raw(r#"{"a": [18446744073709551617, 0.21291890726713458, 7]}"#));
        assert_eq!(
            parsed,
            json!({"a": ["18446744073709551617", 0.212_918_907_267_134_58, 7]})
        );
    }

    #[test]
    fn comparison_ignores_formatting_but_not_type_or_precision() {
        for (one, other, equal) in [
            (r#"{"a":1.50,"b":2}"#, r#"{"b": 2, "a": 15e-1}"#, true),
            ("[18446744073709551616]", "[18446744073709551617]", false),
            ("18446744073709551616", r#""18446744073709551616""#, false),
            ("1", "1.0", false),
        ] {
            assert_eq!(
                comparable(raw(one)) == comparable(raw(other)),
                equal,
                "{one} and {other}"
            );
        }
    }
}
