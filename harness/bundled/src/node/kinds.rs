//! The kinds of a system's messages.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, Visitor};

/// The names of an enum's variants in index order, taken from its `Deserialize` implementation.
pub fn variant_names<'de, T: Deserialize<'de>>() -> &'static [&'static str] {
    match T::deserialize(VariantProbe) {
        Err(Variants(names)) => names,
        Ok(_) => &[],
    }
}

struct VariantProbe;

/// The error that aborts deserialization and carries the variant names.
#[derive(Debug)]
struct Variants(&'static [&'static str]);

impl fmt::Display for Variants {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(", "))
    }
}

impl std::error::Error for Variants {}

impl de::Error for Variants {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Variants(&[])
    }
}

impl<'de> Deserializer<'de> for VariantProbe {
    type Error = Variants;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Variants> {
        Err(Variants(&[]))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Variants> {
        Err(Variants(variants))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use perjury_systems::raft;

    use super::*;

    #[test]
    fn variant_names_are_indexed_by_wire_tag() {
        let kinds = variant_names::<raft::Message>();
        assert_eq!(kinds[..3], ["PreVote", "PreVoteReply", "Vote"]);
        let message = raft::Message::VoteReply {
            term: 3,
            granted: true,
        };
        let bytes = postcard::to_allocvec(&message).expect("bytes");
        assert_eq!(kinds[usize::from(bytes[0])], "VoteReply");
    }
}
