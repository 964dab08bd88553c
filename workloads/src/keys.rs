//! Chooses the key of each operation.

use std::ops::Range;

use perjury_checker::Key;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// A few keys at a time, each replaced by a fresh one after a fixed number of operations. Contention stays high, and
/// each key's history stays short enough to check and to read.
#[derive(Clone, Debug)]
pub(crate) struct RotatingKeys {
    active: Vec<ActiveKey>,
    used: Vec<Key>,
    share: u64,
    counts_reads: bool,
}

#[derive(Clone, Debug)]
struct ActiveKey {
    key: Key,
    uses_left: u64,
}

impl RotatingKeys {
    /// `count` keys (at least one) at a time, each for `share` operations (at least one).
    pub(crate) fn new(count: usize, share: u64) -> Self {
        let mut keys = RotatingKeys {
            active: Vec::new(),
            used: Vec::new(),
            share: share.max(1),
            counts_reads: true,
        };
        for _ in 0..count.max(1) {
            let fresh = keys.fresh_key();
            keys.active.push(fresh);
        }
        keys
    }

    /// The same, but with a limit on writes instead, if one is given.
    pub(crate) fn with_write_limit(count: usize, share: u64, writes: Option<u64>) -> Self {
        RotatingKeys {
            counts_reads: writes.is_none(),
            ..RotatingKeys::new(count, writes.unwrap_or(share))
        }
    }

    /// Notes that the key just chosen from this slot is only read, which does not count against a write limit.
    pub(crate) fn note_read(&mut self, position: usize) {
        self.active[position].uses_left += u64::from(!self.counts_reads);
    }

    fn fresh_key(&mut self) -> ActiveKey {
        let key: Key = format!("k{}", self.used.len()).into();
        self.used.push(key.clone());
        ActiveKey {
            key,
            uses_left: self.share,
        }
    }

    /// Chooses a key at random. Returns its slot, the key, and whether it is fresh.
    pub(crate) fn draw(&mut self, rng: &mut ChaCha8Rng) -> (usize, Key, bool) {
        let position = rng.random_range(0..self.active.len());
        let spent = self.active[position].uses_left == 0;
        if spent {
            self.active[position] = self.fresh_key();
        }
        let active = &mut self.active[position];
        let fresh = spent || active.uses_left == self.share;
        active.uses_left -= 1;
        (position, active.key.clone(), fresh)
    }

    /// The slot of a key; `None` once it was replaced.
    pub(crate) fn find_index(&self, key: &Key) -> Option<usize> {
        self.active.iter().position(|active| active.key == *key)
    }

    /// The indexes of all slots.
    pub(crate) fn slot_count(&self) -> Range<usize> {
        0..self.active.len()
    }

    /// The keys used so far, at most the `limit` newest.
    pub(crate) fn used_keys(&self, limit: usize) -> &[Key] {
        &self.used[self.used.len().saturating_sub(limit)..]
    }
}
