//! A sorted vector with the interface of a `BTreeMap`, for maps that stay small.

use std::fmt;
use std::marker::PhantomData;
use std::ops::{Bound, Range, RangeBounds};

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A map with the order, hash, encoding and `Debug` output of a `BTreeMap`, but a fraction of its machine code for each pair of types.
///
/// An insertion or removal moves all later entries, so use it for nodes, terms and ballots, not for keys or log positions.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VecMap<K, V>(Vec<(K, V)>);

/// The entries of a [`VecMap`], in key order.
pub type Iter<'m, K, V> = std::iter::Map<std::slice::Iter<'m, (K, V)>, fn(&'m (K, V)) -> (&'m K, &'m V)>;

impl<K, V> VecMap<K, V> {
    /// An empty map.
    pub const fn new() -> Self {
        VecMap(Vec::new())
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the map is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// The entries, in key order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + ExactSizeIterator + Clone {
        self.0.iter().map(|(key, value)| (key, value))
    }

    /// The entries with mutable values, in key order.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    /// The keys, in order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.0.iter().map(|(key, _)| key)
    }

    /// The values, in key order.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.0.iter().map(|(_, value)| value)
    }

    /// Mutable references to the values, in key order.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    /// The keys, in order.
    pub fn into_keys(self) -> impl Iterator<Item = K> {
        self.0.into_iter().map(|(key, _)| key)
    }

    /// The entry with the smallest key.
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.0.first().map(|(key, value)| (key, value))
    }

    /// Removes and returns the entry with the smallest key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.0.is_empty()).then(|| self.0.remove(0))
    }

    /// The entry with the largest key.
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.0.last().map(|(key, value)| (key, value))
    }

    /// Keeps only the entries for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keep(key, value));
    }
}

impl<K: Ord, V> VecMap<K, V> {
    /// The index of a key, or its insertion point.
    fn find_index(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(key))
    }

    /// The indexes of the keys in a range.
    fn find_indexes(&self, keys: impl RangeBounds<K>) -> Range<usize> {
        let start = match keys.start_bound() {
            Bound::Included(key) => self.find_index(key).unwrap_or_else(|index| index),
            Bound::Excluded(key) => self.find_index(key).map_or_else(|index| index, |index| index + 1),
            Bound::Unbounded => 0,
        };
        let end = match keys.end_bound() {
            Bound::Included(key) => self.find_index(key).map_or_else(|index| index, |index| index + 1),
            Bound::Excluded(key) => self.find_index(key).unwrap_or_else(|index| index),
            Bound::Unbounded => self.0.len(),
        };
        start..end
    }

    /// The entries whose keys are in a range, in key order.
    pub fn range(&self, keys: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.0[self.find_indexes(keys)]
            .iter()
            .map(|(key, value)| (key, value))
    }

    /// Like [`Self::range`], with mutable values.
    pub fn range_mut(&mut self, keys: impl RangeBounds<K>) -> impl Iterator<Item = (&K, &mut V)> {
        let indexes = self.find_indexes(keys);
        self.0[indexes].iter_mut().map(|(key, value)| (&*key, value))
    }

    /// Whether the key has a value.
    pub fn contains_key(&self, key: &K) -> bool {
        self.find_index(key).is_ok()
    }

    /// The value for a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        let index = self.find_index(key).ok()?;
        Some(&self.0[index].1)
    }

    /// A mutable reference to the value for a key.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let index = self.find_index(key).ok()?;
        Some(&mut self.0[index].1)
    }

    /// Sets the value for a key and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find_index(&key) {
            Ok(index) => Some(std::mem::replace(&mut self.0[index].1, value)),
            Err(index) => {
                self.0.insert(index, (key, value));
                None
            }
        }
    }

    /// Removes a key and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let index = self.find_index(key).ok()?;
        Some(self.0.remove(index).1)
    }

    /// The slot for a key, to insert a value if it has none.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { map: self, key }
    }
}

/// The slot for one key of a [`VecMap`].
pub struct Entry<'m, K, V> {
    map: &'m mut VecMap<K, V>,
    key: K,
}

impl<'m, K: Ord, V> Entry<'m, K, V> {
    /// Changes the key's value, if it has one.
    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Some(value) = self.map.get_mut(&self.key) {
            change(value);
        }
        self
    }

    /// The key's value, after inserting the result of `value` if it had none.
    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'m mut V {
        let index = match self.map.find_index(&self.key) {
            Ok(index) => index,
            Err(index) => {
                self.map.0.insert(index, (self.key, value()));
                index
            }
        };
        &mut self.map.0[index].1
    }

    /// The key's value, after inserting `value` if it had none.
    pub fn or_insert(self, value: V) -> &'m mut V {
        self.or_insert_with(|| value)
    }

    /// The key's value, after inserting the default if it had none.
    pub fn or_default(self) -> &'m mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

impl<K, V> Default for VecMap<K, V> {
    fn default() -> Self {
        VecMap::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for VecMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Ord, V> std::ops::Index<&K> for VecMap<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("no entry found for key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for VecMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for VecMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = VecMap::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for VecMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        VecMap::from_iter(entries)
    }
}

impl<K, V> IntoIterator for VecMap<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'m, K, V> IntoIterator for &'m VecMap<K, V> {
    type Item = (&'m K, &'m V);
    type IntoIter = Iter<'m, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter().map(|(key, value)| (key, value))
    }
}

impl<K: Serialize, V: Serialize> Serialize for VecMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Deserialize<'de> for VecMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MapVisitor(PhantomData))
    }
}

struct MapVisitor<K, V>(PhantomData<(K, V)>);

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Visitor<'de> for MapVisitor<K, V> {
    type Value = VecMap<K, V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    // A Byzantine node's message can have keys that are repeated or out of order.
    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut map = VecMap::new();
        while let Some((key, value)) = entries.next_entry()? {
            map.insert(key, value);
        }
        Ok(map)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::hash::BuildHasher;

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use rustc_hash::FxBuildHasher;

    use super::*;

    #[test]
    fn has_the_contents_hash_and_encodings_of_a_btree_map() {
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let (mut map, mut tree) = (VecMap::new(), BTreeMap::new());
        for turn in 0..2_000_u64 {
            let before = (map.clone(), tree.clone());
            let key: u16 = rng.random_range(0..20);
            match rng.random_range(0..20) {
                0..6 => assert_eq!(map.insert(key, turn), tree.insert(key, turn)),
                6..12 => assert_eq!(map.remove(&key), tree.remove(&key)),
                12..16 => assert_eq!(map.entry(key).or_insert(turn), tree.entry(key).or_insert(turn)),
                16..18 => assert_eq!(map.get_mut(&key), tree.get_mut(&key)),
                18 => assert_eq!(map.pop_first(), tree.pop_first()),
                _ => {
                    map.retain(|other, _| *other < key);
                    tree.retain(|other, _| *other < key);
                }
            }
            assert!(map.iter().eq(&tree));
            for start in [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded] {
                for end in [
                    Bound::Included(key + 3),
                    Bound::Excluded(key + 3),
                    Bound::Unbounded,
                ] {
                    assert!(map.range((start, end)).eq(tree.range((start, end))));
                }
            }
            assert_eq!(map.first_key_value(), tree.first_key_value());
            assert_eq!(map.last_key_value(), tree.last_key_value());
            assert_eq!(map.cmp(&before.0), tree.cmp(&before.1));
            assert_eq!(format!("{map:?}"), format!("{tree:?}"));
            assert_eq!(FxBuildHasher.hash_one(&map), FxBuildHasher.hash_one(&tree));
            assert_eq!(postcard::to_allocvec(&map), postcard::to_allocvec(&tree));
            assert_eq!(serde_json::json!(map), serde_json::json!(tree));
        }
    }

    #[test]
    fn the_last_of_repeated_keys_wins() {
        let entries = vec![(3_u8, 1_u8), (1, 2), (3, 4)];
        let expected = VecMap(vec![(1, 2), (3, 4)]);
        let encoded = postcard::to_allocvec(&entries).unwrap();
        assert_eq!(postcard::from_bytes(&encoded), Ok(expected.clone()));
        assert_eq!(VecMap::from_iter(entries), expected);
    }
}
