//! Rolling upgrades.

use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::{Fault, kinds};
use super::file_options::FileOptions;
use super::generator::FaultGenerator;
use super::{Definition, ExternalFault, ExternalSort, Properties};
use crate::target::{Node, Target};

/// Its kind, and the name of its nemesis.
pub const KIND: &str = "upgrade";

/// The sort of a whole rolling upgrade.
pub const SORT: FaultSort = FaultSort::External(ExternalSort::Upgrade(()));

/// The node is stopped, and restarted with another release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {
    /// The position in `releases`, from 1.
    pub release: u16,
}

impl Definition for Upgrade {
    type Sort = ();
    const KIND: &str = KIND;
    const COLOUR: &str = kinds::MEMBERSHIP;
    const IN_ALL: Option<&str> = Some(KIND);
    const NEMESES: &[NamedNemesis] = &[NamedNemesis {
        name: KIND,
        about: "restart one node after another with the next release (system files only)",
        parts: &[SORT],
    }];

    fn generate((): (), _: &mut FaultGenerator) -> (Target, Self) {
        unreachable!("a rolling upgrade is planned as a whole, by `steps`")
    }

    fn validate(self) -> Result<(), String> {
        match self.release {
            0 => Err("\"release\" counts from 1".to_owned()),
            _ => Ok(()),
        }
    }

    fn properties(self) -> Properties {
        Properties {
            stops_node: true,
            is_permanent: true,
            is_action: true,
            ..Properties::NONE
        }
    }

    fn spare_targets(self, _: &FileOptions) -> Option<&[Node]> {
        None
    }

    fn describe(self, nodes: &str) -> String {
        format!("upgrade {nodes} to release {}", self.release)
    }
}

/// The steps of a rolling upgrade. All nodes get a release before any gets the next.
pub(crate) fn steps(file: &FileOptions, rng: &mut ChaCha8Rng) -> Vec<Fault> {
    let mut order = file.releases.clone();
    order.shuffle(rng);
    let last = order.iter().map(|(_, releases)| *releases).max().unwrap_or(0);
    let step = |release: u16| {
        let nodes = order.iter().filter(move |(_, releases)| release <= *releases);
        nodes.map(move |(node, _)| Fault::External {
            target: Target::Nodes([*node].into()),
            action: ExternalFault::Upgrade(Upgrade { release }),
        })
    };
    (2..=last).flat_map(step).collect()
}
