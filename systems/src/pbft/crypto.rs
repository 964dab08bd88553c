//! Digests and message authentication codes.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

use crate::replica::NodeId;

/// SHA-256, cut to 128 bits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Digest(u64, u64);

impl Digest {
    pub(super) fn of_bytes(bytes: &[u8]) -> Self {
        let mut short = [0; 16];
        short.copy_from_slice(&Sha256::digest(bytes)[..16]);
        let number = u128::from_be_bytes(short);
        Digest((number >> 64) as u64, number as u64)
    }

    pub(super) fn of(value: &impl Serialize) -> Self {
        Digest::of_bytes(&postcard::to_allocvec(value).expect("messages can be encoded"))
    }
}

impl fmt::Debug for Digest {
    // Fold to 32 bits, so that a change to any part of the digest is visible.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let folded = self.0 ^ self.1;
        write!(f, "{:08x}", (folded ^ (folded >> 32)) as u32)
    }
}

/// The MAC with which `client` proves a request to `replica`: SHA-256 of their key and the digest, both of fixed length.
///
/// A test cluster has no key distribution, so the key is the pair of node IDs. Byzantine nodes never compute another
/// node's MAC.
pub(super) fn mac(client: NodeId, replica: NodeId, digest: Digest) -> u64 {
    let words = [u64::from(client.0), u64::from(replica.0), digest.0, digest.1];
    Digest::of_bytes(words.map(u64::to_le_bytes).as_flattened()).0
}

/// A shared value with its digest. Only the value is encoded: a receiver computes the digest itself.
#[derive(Clone, PartialEq, Eq)]
pub struct Digested<T>(Arc<(Digest, T)>);

impl<T: Serialize> Digested<T> {
    pub(super) fn new(value: T) -> Self {
        Digested(Arc::new((Digest::of(&value), value)))
    }

    pub(super) fn digest(&self) -> Digest {
        self.0.0
    }
}

impl<T> Deref for Digested<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.1
    }
}

impl<T: fmt::Debug> fmt::Debug for Digested<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

impl<T: Serialize> Serialize for Digested<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        T::serialize(self, serializer)
    }
}

impl<'de, T: Serialize + Deserialize<'de>> Deserialize<'de> for Digested<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Digested::new)
    }
}
