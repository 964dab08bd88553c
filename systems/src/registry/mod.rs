//! The bundled systems by name, for command lines and campaigns.

#[cfg(feature = "bundled")]
mod bundled;

use std::collections::BTreeMap;

use crate::marks::Mark;
use crate::replica::MutantInfo;
use crate::skeleton::settings::Setting;
#[cfg(feature = "bundled")]
pub use bundled::{SYSTEMS, run_by, settings_of};
#[cfg(not(feature = "bundled"))]
pub use empty::{SYSTEMS, settings_of};

/// A bundled system.
#[derive(Clone, Copy, Debug)]
pub struct System {
    /// The name: `raft`.
    pub name: &'static str,
    /// A one-sentence description of the system.
    pub about: &'static str,
    /// Its consistency guarantee, in a few words.
    pub promise: &'static str,
    /// The names of the workloads that it supports. The first is the default.
    pub workloads: &'static [&'static str],
    /// The names of the fault kinds that it does not support, such as membership changes.
    pub unsupported_faults: &'static [&'static str],
    /// Whether every node serves clients and there is no leader.
    pub leaderless: bool,
    /// The number of Byzantine nodes that a cluster of a given size tolerates.
    pub max_traitors: fn(u16) -> u16,
    /// The maximum clock drift that it tolerates under these settings, in parts per million. `None` if it does not
    /// depend on clocks.
    pub drift_limit_ppm: fn(&BTreeMap<String, String>) -> Option<u32>,
    /// The names of the recorded steps that give context in a counterexample.
    pub milestones: &'static [&'static str],
    /// Its settings.
    pub settings: &'static [Setting],
    /// Its mutants.
    pub mutants: &'static [MutantInfo],
    /// Its coverage marks.
    pub marks: &'static [Mark],
}

impl System {
    /// The size of the smallest cluster that tolerates `traitors` Byzantine nodes, if there is one.
    pub fn nodes_for_traitors(&self, traitors: u16) -> Option<u16> {
        (1..=u16::from(u8::MAX)).find(|nodes| (self.max_traitors)(*nodes) >= traitors)
    }
}

/// Looks up a system by name.
pub fn find_system(name: &str) -> Option<&'static System> {
    SYSTEMS.iter().find(|system| system.name == name)
}

/// Looks up a mutant by its full name: `raft/double-vote`.
pub fn find_mutant(name: &str) -> Option<&'static MutantInfo> {
    SYSTEMS
        .iter()
        .flat_map(|system| system.mutants)
        .find(|mutant| mutant.name == name)
}

/// The registry of a build without protocols.
#[cfg(not(feature = "bundled"))]
#[allow(missing_docs, reason = "see `bundled`")]
mod empty {
    use super::{BTreeMap, System};

    pub const SYSTEMS: &[System] = &[];

    pub fn settings_of(_: &str, given: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        given.clone()
    }

    #[macro_export]
    macro_rules! with_system {
        ($name:expr, $system:ident => $body:expr) => {
            None
        };
    }
}
