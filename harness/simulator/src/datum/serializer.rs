//! Builds a [`Datum`] from anything that can be serialised.

use std::fmt::Error;

use serde::ser::{self, Serialize, Serializer};

use super::{Datum, Name};

type Str = &'static str;
type Result<T = Datum> = std::result::Result<T, Error>;

/// No counter or time gets this large, so such numbers are printed as eight-digit hashes.
const MIN_HASH: u64 = 1 << 53;

#[derive(Default)]
pub(super) struct ToDatum {
    /// Disables folding, for the two halves of a digest.
    keeps_hashes: bool,
}

/// A hash in eight digits, folded so that a change of any bit shows.
fn fold_hash(hash: u64) -> Datum {
    Datum::Atom(format!("{:08x}", (hash ^ (hash >> 32)) as u32))
}

/// Collects the fields of a compound value.
pub(super) struct CompoundBuilder {
    name: Str,
    fields: Vec<(Name, Datum)>,
}

impl CompoundBuilder {
    fn new(name: Str) -> Self {
        CompoundBuilder {
            name,
            fields: Vec::new(),
        }
    }

    #[inline(never)]
    fn push(&mut self, field: Str, value: Result) -> Result<()> {
        self.fields.push((field.into(), value?));
        Ok(())
    }

    fn into_variant(self) -> Datum {
        Datum::Record(self.name.into(), self.fields)
    }

    /// Drops the struct's name, which adds nothing to the name of the enclosing field.
    fn into_struct(self) -> Datum {
        match (self.name, &self.fields[..]) {
            ("Zxid" | "Ballot" | "Tag" | "Tx", [(_, major), (_, minor), ..]) => {
                Datum::Atom(format!("{major}.{minor}"))
            }
            ("Digest", halves) => {
                let halves = halves
                    .iter()
                    .flat_map(|(_, half)| half.to_string().parse::<u64>());
                fold_hash(halves.fold(0, |all, half| all ^ half))
            }
            _ => Datum::Record("".into(), self.fields),
        }
    }

    fn into_list(self) -> Datum {
        match self.fields.is_empty() {
            true => Datum::Atom("none".to_owned()),
            false => Datum::List(self.fields.into_iter().map(|(_, item)| item).collect()),
        }
    }
}

macro_rules! methods {
    ($($method:ident($($argument:tt: $type:ty),*) -> $output:ty = $value:expr;)*) => {
        $(fn $method(self, $($argument: $type),*) -> Result<$output> { Ok($value) })*
    };
    ($($method:ident: $type:ty,)*) => {
        methods! { $($method(value: $type) -> Datum = Datum::Atom(value.to_string());)* }
    };
}

impl Serializer for ToDatum {
    type Ok = Datum;
    type Error = Error;
    type SerializeSeq = CompoundBuilder;
    type SerializeTuple = CompoundBuilder;
    type SerializeTupleStruct = CompoundBuilder;
    type SerializeTupleVariant = CompoundBuilder;
    type SerializeMap = CompoundBuilder;
    type SerializeStruct = CompoundBuilder;
    type SerializeStructVariant = CompoundBuilder;

    methods! {
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_f32: f32, serialize_f64: f64,
        serialize_bool: bool, serialize_char: char, serialize_unit_struct: Str,
    }

    methods! {
        serialize_bytes(bytes: &[u8]) -> Datum = Datum::new(bytes);
        serialize_none() -> Datum = Datum::new("none");
        serialize_unit() -> Datum = Datum::new("none");
        serialize_unit_variant(_: Str, _: u32, name: Str) -> Datum = CompoundBuilder::new(name).into_variant();
        serialize_seq(_: Option<usize>) -> CompoundBuilder = CompoundBuilder::new("");
        serialize_map(_: Option<usize>) -> CompoundBuilder = CompoundBuilder::new("");
        serialize_tuple(_: usize) -> CompoundBuilder = CompoundBuilder::new("");
        serialize_struct(name: Str, _: usize) -> CompoundBuilder = CompoundBuilder::new(name);
        serialize_tuple_struct(name: Str, _: usize) -> CompoundBuilder = CompoundBuilder::new(name);
        serialize_tuple_variant(_: Str, _: u32, name: Str, _: usize) -> CompoundBuilder = CompoundBuilder::new(name);
        serialize_struct_variant(_: Str, _: u32, name: Str, _: usize) -> CompoundBuilder = CompoundBuilder::new(name);
    }

    fn serialize_u64(self, number: u64) -> Result {
        Ok(match number {
            MIN_HASH.. if !self.keeps_hashes && number != u64::MAX => fold_hash(number),
            _ => Datum::Atom(number.to_string()),
        })
    }

    fn serialize_str(self, text: &str) -> Result {
        let is_word = !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || c == '-');
        Ok(Datum::Atom(if is_word {
            text.to_owned()
        } else {
            format!("{text:?}")
        }))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Str, value: &T) -> Result {
        let inner = value.serialize(self)?;
        Ok(if name == "NodeId" {
            Datum::Atom(format!("n{inner}"))
        } else {
            inner
        })
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Str,
        _: u32,
        name: Str,
        value: &T,
    ) -> Result {
        Ok(Datum::Record(
            name.into(),
            vec![("".into(), value.serialize(self)?)],
        ))
    }
}

macro_rules! compounds {
    ($($trait:ident: $($method:ident($($field:ident)?))+ => $end:ident;)*) => {$(
        impl ser::$trait for CompoundBuilder {
            type Ok = Datum;
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($field: Str,)? value: &T) -> Result<()> {
                let keeps_hashes = self.name == "Digest";
                self.push([$($field,)? ""][0], value.serialize(ToDatum { keeps_hashes }))
            })+

            fn end(self) -> Result {
                Ok(self.$end())
            }
        }
    )*};
}

compounds! {
    SerializeSeq: serialize_element() => into_list;
    SerializeMap: serialize_key() serialize_value() => into_list;
    SerializeTuple: serialize_element() => into_struct;
    SerializeTupleStruct: serialize_field() => into_struct;
    SerializeStruct: serialize_field(field) => into_struct;
    SerializeTupleVariant: serialize_field() => into_variant;
    SerializeStructVariant: serialize_field(field) => into_variant;
}
