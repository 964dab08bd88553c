//! An immutable value with a cached hash, for values that nodes share and often compare.

use std::fmt;
use std::hash::Hash;
use std::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::digest::digest;

/// A value with its cached hash. Only the value is serialised.
#[derive(Clone, PartialEq, Eq)]
pub struct Hashed<T> {
    digest: u64,
    value: T,
}

impl<T> Hashed<T> {
    /// The value's hash.
    pub fn digest(&self) -> u64 {
        self.digest
    }
}

impl<T: Hash> From<T> for Hashed<T> {
    fn from(value: T) -> Self {
        Hashed {
            digest: digest(&value),
            value,
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Hashed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T> Deref for Hashed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Serialize> Serialize for Hashed<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de> + Hash> Deserialize<'de> for Hashed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Hashed::from)
    }
}
