//! The values of `--combine`.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::isolates;
use crate::error::NemesisError;
use crate::faults::catalogue::FaultSort;
use crate::faults::enums::kinds;

/// The election time of a system that declares none, until one is measured.
pub const DEFAULT_ELECTION_MS: u64 = 1_500;

/// Something that a deployment meets, and that a plan can have independently of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ingredient {
    /// Short faults, alone or in pairs.
    Rapid,
    /// Two or three faults on one node, which are healed in any order.
    Nested,
    /// A fault at the leader that ends as soon as its successor has acknowledged a write.
    Takeover,
    /// A node misses thousands of writes.
    Backlog,
    /// All links are slow during all other faults.
    SlowLinks,
    /// Partitions deliver their packets when they are healed.
    HeldPackets,
    /// Clients only read after some heals, and after the last one.
    QuietRecovery,
}

impl Ingredient {
    /// All ingredients.
    pub const ALL: [Self; 7] = [
        Self::Rapid,
        Self::Nested,
        Self::Takeover,
        Self::Backlog,
        Self::SlowLinks,
        Self::HeldPackets,
        Self::QuietRecovery,
    ];

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rapid => "rapid",
            Self::Nested => "nested",
            Self::Takeover => "takeover",
            Self::Backlog => "backlog",
            Self::SlowLinks => "slow-links",
            Self::HeldPackets => "held-packets",
            Self::QuietRecovery => "quiet-recovery",
        }
    }

    /// What it needs besides these faults and nodes, if anything.
    pub fn lacks(self, parts: &BTreeSet<FaultSort>, nodes: u16) -> Option<&'static str> {
        let has = |wanted: fn(FaultSort) -> bool| parts.iter().copied().any(wanted);
        let is_partition = |part: FaultSort| part.kind() == kinds::PARTITION;
        let (is_met, need) = match self {
            Self::Rapid | Self::QuietRecovery => (!parts.is_empty(), "a nemesis"),
            Self::Nested => (
                has(is_partition) && has(stops) || has(impairs) && has(isolates),
                "faults that one node can have at once, as in --nemesis partition,pause",
            ),
            Self::Takeover | Self::Backlog if nodes < 3 => (false, "at least three nodes"),
            Self::Takeover | Self::Backlog => (has(isolates), "the nemesis partition, pause or kill"),
            Self::SlowLinks => (
                parts.contains(&FaultSort::PacketsDelay),
                "the nemesis packets-delay",
            ),
            Self::HeldPackets => (has(is_partition), "the nemesis partition"),
        };
        (!is_met).then_some(need)
    }
}

/// Whether the fault stops its node, and any node survives it.
pub(super) fn stops(part: FaultSort) -> bool {
    isolates(part) && part.kind() != kinds::PARTITION
}

/// Whether the fault hinders a node that keeps running. It cannot begin on one that is stopped.
pub(super) fn impairs(part: FaultSort) -> bool {
    part.kind() == kinds::CLOCK || part == FaultSort::DiskSlow
}

impl fmt::Display for Ingredient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Ingredient {
    type Err = NemesisError;

    fn from_str(text: &str) -> Result<Self, NemesisError> {
        let known = Self::ALL.into_iter().find(|one| one.name() == text.trim());
        known.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            NemesisError(format!("unknown ingredient {text:?}; expected one of: {names}"))
        })
    }
}
