//! Lost unsynced writes, and slow, full or corrupt disks.

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::Properties;
use super::catalogue::{FaultSort, NamedNemesis};
use super::corruption::{self, Damage};
use super::enums::Fault;
use super::generator::{FaultGenerator, STOPPED, UNEQUAL};
use super::process::Crash;
use crate::target::TargetClass;

/// The maximum fsync delay in a plan, in milliseconds.
const LONGEST_FSYNC_MS: u64 = 60_000;

/// A disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "snake_case")]
pub enum DiskFault {
    /// Each fsync takes longer.
    Slow {
        /// The mean extra time. Each fsync takes between 0.5 and 1.5 times this much longer.
        fsync_ms: u64,
    },
    /// The disk is full: the next write is incomplete, and the node stops.
    Full,
    /// The process is killed, a bit flips in a durable record, and the process is restarted. It must refuse to start from
    /// the corrupt log. Healing restores the bit.
    FlippedBit,
}

impl DiskFault {
    pub(super) fn properties(self) -> Properties {
        Properties {
            stops_node: self.stops_node(),
            uses_disk: true,
            heals_slowly: self == DiskFault::Full,
            ..Properties::NONE
        }
    }

    /// Whether the node is down while this fault is active.
    pub fn stops_node(self) -> bool {
        !matches!(self, DiskFault::Slow { .. })
    }

    pub(crate) fn validate(self) -> Result<(), String> {
        match self {
            DiskFault::Slow { fsync_ms: 0 } => Err("\"fsync_ms\" must be at least 1".to_owned()),
            DiskFault::Slow { fsync_ms } if fsync_ms > LONGEST_FSYNC_MS => Err(format!(
                "\"fsync_ms\" is {fsync_ms}; it must be at most {LONGEST_FSYNC_MS}"
            )),
            _ => Ok(()),
        }
    }

    pub(crate) fn describe(self, nodes: &str) -> String {
        format!("disk of {nodes}: {}", describe_disk_fault(self))
    }
}

pub(crate) const NEMESES: &[NamedNemesis] = &[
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
        parts: &[FaultSort::DiskFlippedBit, corruption::sort(Damage::FlipBit)],
    },
];

/// An unsynced write is lost only if all its copies are lost at once, so large targets are preferred.
pub(super) const POWER_TARGETS: &[(TargetClass, u32)] = &[
    (TargetClass::One, 10),
    (TargetClass::Leader, 20),
    (TargetClass::Minority, 25),
    (TargetClass::Majority, 25),
    (TargetClass::All, 20),
];

pub(super) fn generate(sort: FaultSort, generator: &mut FaultGenerator) -> Fault {
    match sort {
        FaultSort::DiskLoseUnsynced | FaultSort::DiskTornWrite => Fault::Kill {
            target: generator.draw_target(POWER_TARGETS),
            crash: if sort == FaultSort::DiskTornWrite {
                Crash::TornWrite
            } else {
                Crash::LoseUnsynced
            },
        },
        FaultSort::DiskSlow => Fault::Disk {
            target: generator.draw_target(UNEQUAL),
            defect: DiskFault::Slow {
                fsync_ms: [10, 50, 200, 500][generator.rng.random_range(0..4)],
            },
        },
        _ => Fault::Disk {
            target: generator.draw_target(STOPPED),
            defect: if sort == FaultSort::DiskFull {
                DiskFault::Full
            } else {
                DiskFault::FlippedBit
            },
        },
    }
}

fn describe_disk_fault(defect: DiskFault) -> String {
    match defect {
        DiskFault::Slow { fsync_ms } => format!("fsyncs take {fsync_ms} ms longer"),
        DiskFault::Full => "no room left".to_owned(),
        DiskFault::FlippedBit => "killed, and a bit of the log flips".to_owned(),
    }
}
