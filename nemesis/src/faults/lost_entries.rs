//! Power failures that also lose changes to directories.

use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::kinds;
use super::generator::FaultGenerator;
use super::{Definition, ExternalSort, Properties};
use crate::target::Target;

/// Its sort.
pub const SORT: FaultSort = FaultSort::External(ExternalSort::LoseEntries(()));

/// The node is killed, and loses its unsynced writes, creations, renames and deletions; healing restarts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoseEntries {}

impl Definition for LoseEntries {
    type Sort = ();
    const KIND: &str = "disk-lose-entries";
    const COLOUR: &str = kinds::DISK;
    const NEMESES: &[NamedNemesis] = &[NamedNemesis {
        name: Self::KIND,
        about: "a power failure that also loses unsynced creations, renames and deletions (system files only)",
        parts: &[SORT],
    }];

    fn generate((): (), generator: &mut FaultGenerator) -> (Target, Self) {
        (generator.draw_target(super::disk::POWER_TARGETS), LoseEntries {})
    }

    fn properties(self) -> Properties {
        super::process::POWER_FAILURE
    }

    fn describe(self, nodes: &str) -> String {
        format!("kill {nodes} and lose unsynced writes and directory entries")
    }
}
