//! The named nemeses that `--nemesis` accepts and `list nemeses` shows.

use std::sync::LazyLock;

use super::enums::kinds;
use crate::faults::{self, ExternalSort, lagging_follower};

/// A specific type of fault that a plan can contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultSort {
    /// A partition into two halves.
    PartitionHalves,
    /// A random node is isolated.
    PartitionOne,
    /// The leader is isolated.
    PartitionLeader,
    /// The leader is partitioned into a minority.
    PartitionMinority,
    /// Each node can reach a different majority.
    PartitionMajoritiesRing,
    /// Two sides are partitioned, but one node can reach both.
    PartitionBridge,
    /// Links are cut in one direction only.
    PartitionOneWay,
    /// A partition is created and healed in quick succession.
    PartitionFlapping,
    /// Processes are killed.
    Kill,
    /// Processes are paused.
    Pause,
    /// Wall clocks jump.
    ClockJump,
    /// Clocks run fast or slow.
    ClockDrift,
    /// Wall clocks alternate between two offsets.
    ClockStrobe,
    /// Packets are delayed.
    PacketsDelay,
    /// Packets are lost.
    PacketsLoss,
    /// Packets are duplicated.
    PacketsDuplicate,
    /// Packets are reordered.
    PacketsReorder,
    /// Writes that were not fsynced are lost.
    DiskLoseUnsynced,
    /// The last write is torn.
    DiskTornWrite,
    /// Fsyncs are slow.
    DiskSlow,
    /// The disk is full.
    DiskFull,
    /// A bit flips in data that was already durable.
    DiskFlippedBit,
    /// Nodes leave and join.
    Membership,
    /// A fault that needs a system file.
    External(ExternalSort),
}

impl FaultSort {
    /// The kind under which coverage counts this fault.
    pub fn kind(self) -> &'static str {
        match self {
            FaultSort::PartitionHalves
            | FaultSort::PartitionOne
            | FaultSort::PartitionLeader
            | FaultSort::PartitionMinority
            | FaultSort::PartitionMajoritiesRing
            | FaultSort::PartitionBridge
            | FaultSort::PartitionOneWay
            | FaultSort::PartitionFlapping => kinds::PARTITION,
            FaultSort::Kill => kinds::KILL,
            FaultSort::Pause => kinds::PAUSE,
            FaultSort::ClockJump | FaultSort::ClockDrift | FaultSort::ClockStrobe => kinds::CLOCK,
            FaultSort::PacketsDelay
            | FaultSort::PacketsLoss
            | FaultSort::PacketsDuplicate
            | FaultSort::PacketsReorder => kinds::PACKETS,
            FaultSort::DiskLoseUnsynced
            | FaultSort::DiskTornWrite
            | FaultSort::DiskSlow
            | FaultSort::DiskFull
            | FaultSort::DiskFlippedBit => kinds::DISK,
            FaultSort::Membership => kinds::MEMBERSHIP,
            FaultSort::External(sort) => sort.kind(),
        }
    }

    /// Whether it is possible only for a system that a system file describes.
    pub fn needs_system_file(self) -> bool {
        matches!(self, FaultSort::External(_))
    }

    /// The smallest cluster in which this fault is possible.
    pub fn least_nodes(self) -> u16 {
        match self {
            FaultSort::PartitionMajoritiesRing | FaultSort::PartitionBridge => 3,
            FaultSort::Membership => 4,
            _ if matches!(self.kind(), kinds::PARTITION | kinds::PACKETS) => 2,
            _ => 1,
        }
    }
}

/// An entry of the [`CATALOGUE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedNemesis {
    /// The name on the command line.
    pub name: &'static str,
    /// A description in one sentence.
    pub about: &'static str,
    /// The faults that its plans choose from.
    pub parts: &'static [FaultSort],
}

impl NamedNemesis {
    /// The smallest cluster in which at least one of its faults is possible.
    pub fn least_nodes(&self) -> u16 {
        if *self == lagging_follower::NEMESIS {
            return lagging_follower::LEAST_NODES;
        }
        let least = self.parts.iter().map(|part| part.least_nodes());
        least.min().unwrap_or(1)
    }
}

/// The nemesis for swarm testing: the seed chooses a subset of all faults, and their frequency.
pub const SWARM: &str = "swarm";

/// The nemesis for Byzantine nodes. It adds nothing to the plan, because a node is Byzantine for the whole test.
pub const TRAITORS: &str = "traitors";

/// All named nemeses, in the order of `list nemeses`.
pub static CATALOGUE: LazyLock<Vec<NamedNemesis>> = LazyLock::new(|| {
    FIRST
        .iter()
        .chain(faults::nemeses())
        .chain(LAST)
        .copied()
        .collect()
});

const FIRST: &[NamedNemesis] = &[NamedNemesis {
    name: "none",
    about: "no faults",
    parts: &[],
}];

const LAST: &[NamedNemesis] = &[
    NamedNemesis {
        name: TRAITORS,
        about: "Byzantine nodes, for systems that tolerate them (pbft, om, sm); others need --unsafe",
        parts: &[],
    },
    NamedNemesis {
        name: "all",
        about: "all that the system supports, in turn and overlapping; not traitors, failpoints, lost-response, graceful-restart, lagging-follower, an external disk-full, or power failures other than disk-crash",
        parts: ALL_PARTS,
    },
    NamedNemesis {
        name: SWARM,
        about: "a random subset of `all` per run, with random frequency and duration",
        parts: ALL_PARTS,
    },
];

pub(crate) const ALL_PARTS: &[FaultSort] = &[
    FaultSort::PartitionHalves,
    FaultSort::PartitionOne,
    FaultSort::PartitionLeader,
    FaultSort::PartitionMinority,
    FaultSort::PartitionMajoritiesRing,
    FaultSort::PartitionBridge,
    FaultSort::PartitionOneWay,
    FaultSort::PartitionFlapping,
    FaultSort::Kill,
    FaultSort::Pause,
    FaultSort::ClockJump,
    FaultSort::ClockDrift,
    FaultSort::ClockStrobe,
    FaultSort::PacketsDelay,
    FaultSort::PacketsLoss,
    FaultSort::PacketsDuplicate,
    FaultSort::PacketsReorder,
    FaultSort::DiskLoseUnsynced,
    FaultSort::DiskTornWrite,
    FaultSort::DiskSlow,
    FaultSort::DiskFull,
    FaultSort::DiskFlippedBit,
    FaultSort::Membership,
];

/// The nemeses that bundled systems can have.
#[cfg(test)]
pub(crate) fn without_system_file() -> impl Iterator<Item = &'static NamedNemesis> {
    CATALOGUE
        .iter()
        .filter(|entry| !entry.parts.iter().any(|part| part.needs_system_file()))
}
