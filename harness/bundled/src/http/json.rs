//! Stored values as plain JSON: `null`, `7`, `"x"`, `[1, 2]`.

use std::fmt;

use perjury_systems::api::{MicroOp, Value};
use serde::de::{self, SeqAccess, Visitor};
use serde::ser::SerializeSeq as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A value that is encoded as plain JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainValue(pub Value);

/// The description of valid values, for error messages.
pub const VALUE_IS: &str = "a value is null, an integer of 64 bits, a text, or a list of values";

impl Serialize for PlainValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        PlainRef(&self.0).serialize(serializer)
    }
}

/// A borrowed [`PlainValue`].
pub(crate) struct PlainRef<'a>(pub &'a Value);

impl Serialize for PlainRef<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Nil => serializer.serialize_unit(),
            Value::Int(number) => serializer.serialize_i64(*number),
            Value::Text(text) => serializer.serialize_str(text),
            Value::List(values) => {
                let mut list = serializer.serialize_seq(Some(values.len()))?;
                for value in &**values {
                    list.serialize_element(&PlainRef(value))?;
                }
                list.end()
            }
        }
    }
}

impl<'de> Deserialize<'de> for PlainValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor).map(PlainValue)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(VALUE_IS)
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Nil)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Int(number))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Value, E> {
        i64::try_from(number)
            .map(Value::Int)
            .map_err(|_| E::custom(VALUE_IS))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(PlainValue(value)) = list.next_element()? {
            values.push(value);
        }
        Ok(values.into())
    }
}

/// Parses the steps of a transaction.
///
/// # Errors
///
/// Describes the invalid step and the expected form.
pub fn parse_transaction(parts: Vec<PlainValue>) -> Result<Vec<MicroOp>, String> {
    const PART_IS: &str = r#"a part of a transaction is ["read",key], ["write",key,value], ["append",key,value] or ["add",key,integer]"#;
    let parts = parts.iter().map(|PlainValue(part)| MicroOp::from_value(part));
    parts.collect::<Option<_>>().ok_or_else(|| PART_IS.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_survive_a_json_round_trip() {
        for text in [
            "null",
            "7",
            "-9223372036854775808",
            "\"x\\n\"",
            "[1,[null,\"a\"],[]]",
        ] {
            let value: PlainValue = serde_json::from_str(text).expect(text);
            assert_eq!(serde_json::to_string(&value).expect("encodes"), text);
        }
    }

    #[test]
    fn unsupported_json_is_rejected_not_coerced() {
        for text in ["1.5", "true", "9223372036854775808", "{\"a\":1}"] {
            let error = serde_json::from_str::<PlainValue>(text).expect_err(text);
            assert!(error.to_string().contains("a value is null"), "{text}: {error}");
        }
    }

    #[test]
    fn malformed_transaction_steps_are_rejected() {
        for text in [
            "[[\"read\"]]",
            "[[\"write\",\"x\"]]",
            "[[\"add\",\"x\",\"1\"]]",
            "[[\"read\",\"x\",1,2]]",
            "[7]",
        ] {
            let parts: Vec<PlainValue> = serde_json::from_str(text).expect(text);
            assert!(parse_transaction(parts).is_err(), "{text}");
        }
    }
}
