//! One module for each fault: its names, its parameters, how it is generated, and its description.
//!
//! Faults that need a system file implement `Definition` and have a row in the table at the end of this file. The others are
//! variants of [`Fault`], because the simulator and the bundled nodes inject them too.

pub mod catalogue;
pub mod clock;
pub mod corruption;
pub mod custom;
pub mod disk;
pub(crate) mod enums;
pub mod failpoint;
pub mod file_options;
pub(crate) mod generator;
pub mod graceful_restart;
pub mod lagging_follower;
pub mod lost_entries;
pub mod lost_response;
pub(crate) mod membership;
mod name;
pub mod packets;
pub mod partition;
pub mod power_failure;
pub mod process;
pub mod upgrade;

use serde::{Deserialize, Serialize};

use crate::target::{Node, Target};
use catalogue::{FaultSort, NamedNemesis};
use enums::Fault;
use file_options::FileOptions;
use generator::FaultGenerator;

/// Why an environment without system files cannot inject an [`ExternalFault`].
pub const NEEDS_SYSTEM_FILE: &str = "this fault needs a system file";

/// What other code needs to know about a fault, whichever it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Properties {
    /// Its nodes are down at some time during the fault, so no other fault targets them.
    pub stops_node: bool,
    /// Its nodes are down from its injection until it is healed.
    pub stops_at_once: bool,
    /// Its nodes accept connections, and respond after it is healed.
    pub pauses_node: bool,
    /// Its nodes still count towards an available majority.
    pub keeps_node_available: bool,
    /// Its nodes leave the cluster. Healing needs a working cluster, so it comes last and is retried for as long as there is time.
    pub removes_node: bool,
    /// Its nodes may lose data that healing does not restore.
    pub may_damage: bool,
    /// It acts on the simulated disk.
    pub uses_disk: bool,
    /// On an external system, healing takes most of its time, so operations count as during the fault until it is healed.
    pub heals_slowly: bool,
    /// If it has no effect, its evidence gives the reason, such as a wrong command in the system file.
    pub explains_no_effect: bool,
    /// Healing leaves it in place. It is never skipped or repeated, and a run that lacks one of them has a coverage gap.
    pub is_permanent: bool,
    /// It may block the cluster or be over at once, so no operation has to succeed during it.
    pub is_action: bool,
}

impl Properties {
    const NONE: Self = Properties {
        stops_node: false,
        stops_at_once: false,
        pauses_node: false,
        keeps_node_available: false,
        removes_node: false,
        may_damage: false,
        uses_disk: false,
        heals_slowly: false,
        explains_no_effect: false,
        is_permanent: false,
        is_action: false,
    };

    /// Whether its nodes lose their unsynced writes at its injection, and stay down until it is healed.
    pub fn cuts_power(self) -> bool {
        self.uses_disk && self.stops_at_once
    }
}

/// A fault that needs a system file. The implementing type holds its parameters, which plans and runs store.
trait Definition: Copy {
    /// The variants that a nemesis can select, or `()`.
    type Sort;

    /// The kind under which coverage counts it.
    const KIND: &str;

    /// The built-in kind whose colour it has in reports.
    const COLOUR: &str;

    /// Its names for `--nemesis`.
    const NEMESES: &[NamedNemesis];

    /// The one of them that `all` and `swarm` include. Hunts use it, or else each of them that is not a group.
    const IN_ALL: Option<&str> = None;

    fn kind_of(_sort: Self::Sort) -> &'static str {
        Self::KIND
    }

    fn colour_of(_sort: Self::Sort) -> &'static str {
        Self::COLOUR
    }

    fn kind(self) -> &'static str {
        Self::KIND
    }

    /// Chooses its target and parameters.
    fn generate(sort: Self::Sort, generator: &mut FaultGenerator) -> (Target, Self);

    /// The nodes that it may hit instead of its target: empty for those of any fault, `None` if it has to keep its target.
    fn spare_targets(self, _file: &FileOptions) -> Option<&[Node]> {
        Some(&[])
    }

    /// Checks parameters that a user wrote into a plan.
    fn validate(self) -> Result<(), String> {
        Ok(())
    }

    fn properties(self) -> Properties {
        Properties::NONE
    }

    /// Its line in the history, given the names of its nodes.
    fn describe(self, nodes: &str) -> String;
}

pub(crate) fn generate(sort: FaultSort, generator: &mut FaultGenerator) -> Fault {
    use FaultSort::*;
    match sort {
        PartitionHalves
        | PartitionOne
        | PartitionLeader
        | PartitionMinority
        | PartitionMajoritiesRing
        | PartitionBridge
        | PartitionOneWay
        | PartitionFlapping => partition::generate(sort, generator),
        Kill | Pause => process::generate(sort, generator),
        ClockJump | ClockDrift | ClockStrobe => clock::generate(sort, generator),
        PacketsDelay | PacketsLoss | PacketsDuplicate | PacketsReorder => packets::generate(sort, generator),
        DiskLoseUnsynced | DiskTornWrite | DiskSlow | DiskFull | DiskFlippedBit => {
            disk::generate(sort, generator)
        }
        Membership => membership::generate(generator),
        External(sort) => sort.generate(generator),
    }
}

/// The nemeses of all faults.
pub(crate) fn nemeses() -> impl Iterator<Item = &'static NamedNemesis> {
    let built_in = [
        partition::NEMESES,
        process::NEMESES,
        &[lagging_follower::NEMESIS],
        clock::NEMESES,
        packets::NEMESES,
        disk::NEMESES,
    ];
    let external = ROWS.iter().flat_map(|row| row.nemeses);
    built_in
        .into_iter()
        .flatten()
        .chain(external)
        .chain(membership::NEMESES)
}

/// The nemeses that `all` also includes for a system file, besides its custom faults.
pub fn external_nemeses_in_all() -> impl Iterator<Item = &'static NamedNemesis> {
    let of_row = |row: &Row| {
        row.nemeses
            .iter()
            .find(|nemesis| Some(nemesis.name) == row.in_all)
    };
    ROWS.iter().filter_map(of_row)
}

/// The names under which a hunt uses the faults of system files, besides the custom ones.
pub fn external_nemeses_in_hunts() -> impl Iterator<Item = &'static str> {
    ROWS.iter().flat_map(|row| {
        let is_used = |nemesis: &&NamedNemesis| match row.in_all {
            Some(whole) => whole == nemesis.name,
            None => nemesis.parts.len() == 1,
        };
        row.nemeses.iter().filter(is_used).map(|nemesis| nemesis.name)
    })
}

/// The sorts of faults of a built-in nemesis. Any other name has none.
pub fn parts_of(name: &str) -> &'static [FaultSort] {
    let nemesis = crate::CATALOGUE.iter().find(|nemesis| nemesis.name == name);
    nemesis.map_or(&[], |nemesis| nemesis.parts)
}

pub(crate) fn colour(kind: &str) -> Option<&'static str> {
    nemeses()
        .flat_map(|nemesis| nemesis.parts)
        .find_map(|part| match part {
            FaultSort::External(sort) if sort.kind() == kind => Some(sort.colour()),
            _ => None,
        })
}

/// Whether a custom fault cannot have this name. Faults below the custom ones in the table are newer than some system files,
/// whose own faults of the same name take precedence.
fn is_reserved(name: &str) -> bool {
    let mut newer = ROWS
        .iter()
        .skip_while(|row| row.kind != custom::Defined::KIND)
        .flat_map(|row| row.nemeses);
    let is_taken = name == "heal"
        || colour(name).is_some()
        || catalogue::CATALOGUE.iter().any(|entry| entry.name == name);
    is_taken && name != lagging_follower::NAME && !newer.any(|nemesis| nemesis.name == name)
}

/// The constants of a [`Definition`].
struct Row {
    kind: &'static str,
    nemeses: &'static [NamedNemesis],
    in_all: Option<&'static str>,
}

/// Generates the enums of the faults that need a system file, and the code that dispatches on them.
macro_rules! external_faults {
    ($($module:ident::$name:ident($sort:ty),)*) => {
        /// A fault of an external system's node.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[allow(missing_docs, reason = "each variant's type is documented")]
        pub enum ExternalFault {
            $($name($module::$name),)*
        }

        /// An [`ExternalFault`] without its parameters.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[allow(missing_docs, reason = "the variants are those of `ExternalFault`")]
        pub enum ExternalSort {
            $($name($sort),)*
        }

        const ROWS: &[Row] = &[$(Row {
            kind: $module::$name::KIND,
            nemeses: $module::$name::NEMESES,
            in_all: $module::$name::IN_ALL,
        },)*];

        impl ExternalSort {
            pub(crate) fn kind(self) -> &'static str {
                match self { $(Self::$name(sort) => $module::$name::kind_of(sort),)* }
            }

            fn colour(self) -> &'static str {
                match self { $(Self::$name(sort) => $module::$name::colour_of(sort),)* }
            }

            fn generate(self, generator: &mut FaultGenerator) -> Fault {
                match self {
                    $(Self::$name(sort) => {
                        let (target, fault) = $module::$name::generate(sort, generator);
                        Fault::External { target, action: ExternalFault::$name(fault) }
                    })*
                }
            }
        }

        impl ExternalFault {
            /// The kind under which coverage counts it.
            pub fn kind(self) -> &'static str {
                match self { $(Self::$name(fault) => fault.kind(),)* }
            }

            pub(crate) fn properties(self) -> Properties {
                match self { $(Self::$name(fault) => fault.properties(),)* }
            }

            pub(crate) fn spare_targets(self, file: &FileOptions) -> Option<&[Node]> {
                match self { $(Self::$name(fault) => fault.spare_targets(file),)* }
            }

            pub(crate) fn validate(self) -> Result<(), String> {
                match self { $(Self::$name(fault) => fault.validate(),)* }
            }

            pub(crate) fn describe(self, nodes: &str) -> String {
                match self { $(Self::$name(fault) => fault.describe(nodes),)* }
            }
        }
    };
}

// Runs store a fault under its type's name. Add rows at the end: their order decides which plan a seed generates.
external_faults! {
    corruption::Corrupt(corruption::Damage),
    lost_response::LoseResponses(()),
    upgrade::Upgrade(()),
    custom::Defined(custom::FaultName),
    failpoint::Failpoint(failpoint::Effect),
    lost_entries::LoseEntries(()),
    graceful_restart::GracefulRestart(()),
    power_failure::PowerFailure(power_failure::Effect),
}
