//! The named nemeses that `--nemesis` accepts and `list nemeses` shows.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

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
}

impl FaultSort {
    /// The kind under which coverage counts this fault; one of [`kinds::ALL`].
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
        }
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
        about: "kill and restart processes; unsynced writes are lost",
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
        about: "all the disk faults below",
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
        about: "fill the disk: the next write is incomplete, and the node stops until healed",
        parts: &[FaultSort::DiskFull],
    },
    NamedNemesis {
        name: "disk-flipped-bit",
        about: "kill the node and flip a bit in its log; it must refuse to start until healed",
        parts: &[FaultSort::DiskFlippedBit],
    },
    NamedNemesis {
        name: "membership",
        about: "remove nodes and add them back; a majority and at least three remain",
        parts: &[FaultSort::Membership],
    },
    NamedNemesis {
        name: TRAITORS,
        about: "Byzantine nodes, for systems that tolerate them (pbft, om, sm); others need --unsafe",
        parts: &[],
    },
    NamedNemesis {
        name: "all",
        about: "all of the above except traitors, in turn and overlapping",
        parts: ALL_PARTS,
    },
    NamedNemesis {
        name: SWARM,
        about: "a random subset of `all` per run, with random frequency and duration",
        parts: ALL_PARTS,
    },
];

const ALL_PARTS: &[FaultSort] = &[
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

/// The value of `--nemesis`: one or more comma-separated names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nemesis {
    entries: Vec<&'static NamedNemesis>,
}

impl Nemesis {
    /// The faults that its plans choose from.
    pub fn parts(&self) -> BTreeSet<FaultSort> {
        self.entries
            .iter()
            .flat_map(|entry| entry.parts)
            .copied()
            .collect()
    }

    /// Whether each run chooses a random subset of the faults.
    pub fn is_swarm(&self) -> bool {
        self.entries.iter().any(|entry| entry.name == SWARM)
    }

    /// Whether it includes Byzantine nodes.
    pub fn has_traitors(&self) -> bool {
        self.entries.iter().any(|entry| entry.name == TRAITORS)
    }

    /// Whether it is `all` or `swarm`, which skip unsupported faults instead of failing.
    pub fn takes_what_there_is(&self) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.parts.len() == ALL_PARTS.len())
    }

    /// The smallest cluster that supports every nemesis that was named.
    pub fn least_nodes(&self) -> u16 {
        if self.takes_what_there_is() {
            return 1;
        }
        self.entries
            .iter()
            .map(|entry| entry.least_nodes())
            .max()
            .unwrap_or(1)
    }

    /// The nemeses that were named.
    pub fn entries(&self) -> &[&'static NamedNemesis] {
        &self.entries
    }
}

impl fmt::Display for Nemesis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.entries.iter().map(|entry| entry.name).collect();
        f.write_str(&names.join(","))
    }
}

/// An invalid or unsupported nemesis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NemesisError(pub String);

impl fmt::Display for NemesisError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NemesisError {}

impl FromStr for Nemesis {
    type Err = NemesisError;

    /// Parses comma-separated names.
    ///
    /// # Errors
    /// If a name is not in the [`CATALOGUE`], or `none` or `swarm` is combined with another name.
    fn from_str(text: &str) -> Result<Self, NemesisError> {
        let mut entries: Vec<&'static NamedNemesis> = Vec::new();
        for name in text.split(',').map(str::trim) {
            let entry = CATALOGUE
                .iter()
                .find(|entry| entry.name == name)
                .ok_or_else(|| unknown_nemesis(name))?;
            if !entries.contains(&entry) {
                entries.push(entry);
            }
        }
        if let (Some(alone), 2..) = (
            entries.iter().find(|entry| matches!(entry.name, "none" | SWARM)),
            entries.len(),
        ) {
            return Err(NemesisError(format!(
                "nemesis {:?} cannot be combined with others; use it alone, or remove it from {text:?}",
                alone.name
            )));
        }
        Ok(Nemesis { entries })
    }
}

fn unknown_nemesis(name: &str) -> NemesisError {
    let closest = CATALOGUE
        .iter()
        .map(|entry| (strsim::levenshtein(name, entry.name), entry.name))
        .min();
    let hint = match closest {
        Some((steps, closest)) if steps <= 1 + name.chars().count() / 3 => {
            format!("did you mean {closest:?}?")
        }
        _ => {
            let names: Vec<&str> = CATALOGUE.iter().map(|entry| entry.name).collect();
            format!("expected one of: {}", names.join(", "))
        }
    };
    NemesisError(format!("unknown nemesis {name:?}; {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_combine_by_commas() {
        let nemesis: Nemesis = "partition-leader, kill,kill".parse().expect("known names");
        assert_eq!(
            nemesis.parts(),
            BTreeSet::from([FaultSort::PartitionLeader, FaultSort::Kill])
        );
        assert_eq!(nemesis.to_string(), "partition-leader,kill");
    }

    #[test]
    fn an_unknown_name_is_an_error_that_suggests_the_right_one() {
        let cases = [
            ("partitoin", "did you mean \"partition\"?"),
            ("kil", "did you mean \"kill\"?"),
            ("clock-skew,kill", "unknown nemesis \"clock-skew\""),
            ("", "expected one of: none, partition"),
            ("none,kill", "cannot be combined"),
            ("kill,swarm", "cannot be combined"),
        ];
        for (text, expected) in cases {
            let error = Nemesis::from_str(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn all_leaves_nothing_out() {
        let parts = |name: &str| {
            name.parse::<Nemesis>()
                .map(|nemesis| nemesis.parts())
                .unwrap_or_default()
        };
        let listed: BTreeSet<FaultSort> = CATALOGUE.iter().flat_map(|entry| entry.parts).copied().collect();
        assert_eq!(parts("all"), listed);
        assert_eq!(
            listed.iter().map(|part| part.kind()).collect::<BTreeSet<_>>(),
            kinds::ALL.into_iter().collect()
        );
    }
}
