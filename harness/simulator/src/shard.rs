//! Shards: disjoint parts of a campaign, for machines that share only its options.

use std::fmt;

use serde::{Deserialize, Serialize};

/// One of several shards. Work items are assigned round-robin, so that all shards advance through the campaign together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "(u32, u32)", into = "(u32, u32)")]
pub struct Shard {
    number: u32,
    count: u32,
}

impl Shard {
    /// The only shard of a campaign that is not divided.
    pub const WHOLE: Shard = Shard { number: 1, count: 1 };

    /// Maximum number of shards.
    const MAX_COUNT: u32 = 100_000;

    /// Its number, from 1.
    pub fn number(self) -> u32 {
        self.number
    }

    /// The number of shards of its campaign.
    pub fn count(self) -> u32 {
        self.count
    }

    /// The index in the campaign of this shard's item `index`; both count from 0.
    pub fn global_index(self, index: u64) -> u64 {
        index * u64::from(self.count) + u64::from(self.number - 1)
    }

    /// Whether the campaign's item `index` belongs to this shard.
    pub fn contains(self, index: usize) -> bool {
        index as u64 % u64::from(self.count) == u64::from(self.number - 1)
    }

    /// The number of items that fall to this shard, of `total`.
    pub fn share_of(self, total: u64) -> u64 {
        total
            .saturating_sub(u64::from(self.number - 1))
            .div_ceil(u64::from(self.count))
    }
}

impl TryFrom<(u32, u32)> for Shard {
    type Error = String;

    fn try_from((number, count): (u32, u32)) -> Result<Self, String> {
        if !(1..=Self::MAX_COUNT).contains(&count) {
            return Err(format!("the number of shards must be 1 to {}", Self::MAX_COUNT));
        }
        if !(1..=count).contains(&number) {
            return Err(format!("invalid shard {number}; expected 1 to {count}"));
        }
        Ok(Shard { number, count })
    }
}

impl From<Shard> for (u32, u32) {
    fn from(shard: Shard) -> Self {
        (shard.number, shard.count)
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}
