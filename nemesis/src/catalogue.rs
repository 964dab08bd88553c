//! The named nemeses that `--nemesis` accepts and `list nemeses` shows.

use crate::external::{Damage, FaultName};
use crate::fault::kinds;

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
    /// A file of an external system is damaged.
    Corrupt(Damage),
    /// Responses to clients are dropped.
    LostResponse,
    /// Nodes are restarted with the next release, one at a time.
    Upgrade,
    /// A fault that the system file defines.
    Defined(FaultName),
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
            FaultSort::Corrupt(_) => kinds::CORRUPTION,
            FaultSort::LostResponse => kinds::LOST_RESPONSE,
            FaultSort::Upgrade => kinds::UPGRADE,
            FaultSort::Defined(name) => name.0,
        }
    }

    /// Whether it is possible only for a system that a system file describes.
    pub fn needs_system_file(self) -> bool {
        !kinds::ALL.contains(&self.kind())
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
        let least = self.parts.iter().map(|part| part.least_nodes());
        least.min().unwrap_or(1)
    }
}

/// The nemesis for swarm testing: the seed chooses a subset of all faults, and their frequency.
pub const SWARM: &str = "swarm";

/// The nemesis for Byzantine nodes. It adds nothing to the plan, because a node is Byzantine for the whole test.
pub const TRAITORS: &str = "traitors";

/// All named nemeses, in the order of `list nemeses`.
pub const CATALOGUE: &[NamedNemesis] = &[
    NamedNemesis {
        name: "none",
        about: "no faults",
        parts: &[],
    },
    NamedNemesis {
        name: "partition",
        about: "network partitions, in a mix of all the shapes below",
        parts: &[
            FaultSort::PartitionHalves,
            FaultSort::PartitionOne,
            FaultSort::PartitionLeader,
            FaultSort::PartitionMinority,
            FaultSort::PartitionMajoritiesRing,
            FaultSort::PartitionBridge,
            FaultSort::PartitionOneWay,
            FaultSort::PartitionFlapping,
        ],
    },
    NamedNemesis {
        name: "partition-halves",
        about: "split the cluster into two halves: {a,b} | {c,d,e}",
        parts: &[FaultSort::PartitionHalves],
    },
    NamedNemesis {
        name: "partition-one",
        about: "isolate one random node: {a} | {b,c,d,e}",
        parts: &[FaultSort::PartitionOne],
    },
    NamedNemesis {
        name: "partition-leader",
        about: "isolate the leader",
        parts: &[FaultSort::PartitionLeader],
    },
    NamedNemesis {
        name: "partition-minority",
        about: "partition the leader into a minority",
        parts: &[FaultSort::PartitionMinority],
    },
    NamedNemesis {
        name: "partition-majorities-ring",
        about: "each node sees a majority, but no two see the same one",
        parts: &[FaultSort::PartitionMajoritiesRing],
    },
    NamedNemesis {
        name: "partition-bridge",
        about: "split the cluster in two, with one node that can reach both sides",
        parts: &[FaultSort::PartitionBridge],
    },
    NamedNemesis {
        name: "partition-one-way",
        about: "drop either the incoming or the outgoing packets of a node",
        parts: &[FaultSort::PartitionOneWay],
    },
    NamedNemesis {
        name: "partition-flapping",
        about: "partition and heal in quick succession",
        parts: &[FaultSort::PartitionFlapping],
    },
    NamedNemesis {
        name: "kill",
        about: "kill and restart processes; only bundled systems lose unsynced writes",
        parts: &[FaultSort::Kill],
    },
    NamedNemesis {
        name: "pause",
        about: "pause and resume processes",
        parts: &[FaultSort::Pause],
    },
    NamedNemesis {
        name: "clock",
        about: "skew nodes' clocks: jump, drift and strobe (never the machine's clock)",
        parts: &[
            FaultSort::ClockJump,
            FaultSort::ClockDrift,
            FaultSort::ClockStrobe,
        ],
    },
    NamedNemesis {
        name: "clock-jump",
        about: "move wall clocks forwards or backwards",
        parts: &[FaultSort::ClockJump],
    },
    NamedNemesis {
        name: "clock-drift",
        about: "run wall and monotonic clocks fast or slow, within the system's tolerance",
        parts: &[FaultSort::ClockDrift],
    },
    NamedNemesis {
        name: "clock-strobe",
        about: "switch wall clocks back and forth many times a second",
        parts: &[FaultSort::ClockStrobe],
    },
    NamedNemesis {
        name: "packets",
        about: "delay, drop, duplicate and reorder packets between nodes",
        parts: &[
            FaultSort::PacketsDelay,
            FaultSort::PacketsLoss,
            FaultSort::PacketsDuplicate,
            FaultSort::PacketsReorder,
        ],
    },
    NamedNemesis {
        name: "packets-delay",
        about: "delay packets, with a heavy tail",
        parts: &[FaultSort::PacketsDelay],
    },
    NamedNemesis {
        name: "packets-loss",
        about: "drop packets",
        parts: &[FaultSort::PacketsLoss],
    },
    NamedNemesis {
        name: "packets-duplicate",
        about: "duplicate packets",
        parts: &[FaultSort::PacketsDuplicate],
    },
    NamedNemesis {
        name: "packets-reorder",
        about: "reorder packets",
        parts: &[FaultSort::PacketsReorder],
    },
    NamedNemesis {
        name: "disk",
        about: "disk-crash and disk-slow; for bundled systems also disk-full and disk-flipped-bit",
        parts: &[
            FaultSort::DiskLoseUnsynced,
            FaultSort::DiskTornWrite,
            FaultSort::DiskSlow,
            FaultSort::DiskFull,
            FaultSort::DiskFlippedBit,
        ],
    },
    NamedNemesis {
        name: "disk-crash",
        about: "disk-lose-unsynced and disk-torn-write",
        parts: &[FaultSort::DiskLoseUnsynced, FaultSort::DiskTornWrite],
    },
    NamedNemesis {
        name: "disk-lose-unsynced",
        about: "slow down fsyncs, then kill the node and discard its unsynced writes",
        parts: &[FaultSort::DiskLoseUnsynced],
    },
    NamedNemesis {
        name: "disk-torn-write",
        about: "kill the node and tear its last write",
        parts: &[FaultSort::DiskTornWrite],
    },
    NamedNemesis {
        name: "disk-slow",
        about: "slow down fsyncs while the node keeps running",
        parts: &[FaultSort::DiskSlow],
    },
    NamedNemesis {
        name: "disk-full",
        about: "fill the disk, so that writes fail; the node may stop until healed",
        parts: &[FaultSort::DiskFull],
    },
    NamedNemesis {
        name: "disk-flipped-bit",
        about: "kill the node and flip a bit in a file; it may refuse to start",
        parts: &[FaultSort::DiskFlippedBit, FaultSort::Corrupt(Damage::FlipBit)],
    },
    NamedNemesis {
        name: "disk-truncate",
        about: "kill the node and cut off the end of a file (system files only)",
        parts: &[FaultSort::Corrupt(Damage::Truncate)],
    },
    NamedNemesis {
        name: "disk-copy-chunk",
        about: "kill the node and copy one chunk of a file over another (system files only)",
        parts: &[FaultSort::Corrupt(Damage::CopyChunk)],
    },
    NamedNemesis {
        name: "disk-stale-chunk",
        about: "kill the node and restore an old chunk of a file (system files only)",
        parts: &[FaultSort::Corrupt(Damage::StaleChunk)],
    },
    NamedNemesis {
        name: "disk-delete-file",
        about: "kill the node and delete a file (system files only)",
        parts: &[FaultSort::Corrupt(Damage::Delete)],
    },
    NamedNemesis {
        name: "disk-corrupt",
        about: "the five faults above, on one fixed minority (system files only)",
        parts: CORRUPTIONS,
    },
    NamedNemesis {
        name: "membership",
        about: "remove nodes and add them back; a majority remains",
        parts: &[FaultSort::Membership],
    },
    NamedNemesis {
        name: kinds::UPGRADE,
        about: "restart one node after another with the next release (system files only)",
        parts: &[FaultSort::Upgrade],
    },
    NamedNemesis {
        name: kinds::LOST_RESPONSE,
        about: "deliver clients' requests, but drop some responses (system files only)",
        parts: &[FaultSort::LostResponse],
    },
    NamedNemesis {
        name: TRAITORS,
        about: "Byzantine nodes, for systems that tolerate them (pbft, om, sm); others need --unsafe",
        parts: &[],
    },
    NamedNemesis {
        name: "all",
        about: "all that the system supports, in turn and overlapping; not traitors, lost-response or an external disk-full",
        parts: ALL_PARTS,
    },
    NamedNemesis {
        name: SWARM,
        about: "a random subset of `all` per run, with random frequency and duration",
        parts: ALL_PARTS,
    },
];

pub(crate) const CORRUPTIONS: &[FaultSort] = &[
    FaultSort::Corrupt(Damage::FlipBit),
    FaultSort::Corrupt(Damage::Truncate),
    FaultSort::Corrupt(Damage::CopyChunk),
    FaultSort::Corrupt(Damage::StaleChunk),
    FaultSort::Corrupt(Damage::Delete),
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
