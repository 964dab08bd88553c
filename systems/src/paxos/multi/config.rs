//! Configurations, indexed by the first slot that they govern. A configuration takes effect some slots after the one in
//! which it is chosen, so every proposer for a slot knows its acceptors (PMMC §4.4).

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::types::Slot;
use crate::replica::NodeId;
use crate::skeleton::identity::Disk;
use crate::vec_map::VecMap;

/// The voters and the learners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The acceptors.
    pub voters: BTreeSet<NodeId>,
    /// The non-voting members.
    pub learners: BTreeSet<NodeId>,
    /// The disks of the nodes that joined later. A node with a different disk has lost its promises.
    pub disks: VecMap<NodeId, Disk>,
}

impl Config {
    /// The initial configuration.
    pub fn initial(members: &[NodeId]) -> Self {
        Config {
            voters: members.iter().copied().collect(),
            ..Config::default()
        }
    }

    /// Whether these are a majority of the acceptors.
    pub fn is_quorum(&self, some: &BTreeSet<NodeId>) -> bool {
        some.len() > self.voters.len() / 2 && self.agrees_by(|node| some.contains(&node))
    }

    /// Whether `does` holds for a majority of the acceptors.
    pub fn agrees_by(&self, does: impl Fn(NodeId) -> bool) -> bool {
        self.voters.iter().filter(|node| does(**node)).count() > self.voters.len() / 2
    }

    /// All members.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        self.voters.union(&self.learners).copied()
    }
}

/// The configurations, each with the first slot that it governs, oldest first. The first is always already in effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configs(VecDeque<(Slot, Config)>);

impl Configs {
    /// A history with only the initial configuration.
    pub fn new(initial: Config) -> Self {
        Configs(VecDeque::from([(0, initial)]))
    }

    /// The configuration that governs a slot.
    pub fn for_slot(&self, slot: Slot) -> &Config {
        let found = self.0.iter().rev().find(|(from, _)| *from <= slot);
        &found.unwrap_or(&self.0[0]).1
    }

    /// The latest configuration and the first slot that it governs.
    pub fn latest(&self) -> (Slot, &Config) {
        let (from, config) = &self.0[self.0.len() - 1];
        (*from, config)
    }

    /// The configurations that govern this slot or later ones.
    pub fn in_force_from(&self, slot: Slot) -> impl Iterator<Item = &Config> {
        let first = self.0.iter().rposition(|(from, _)| *from <= slot).unwrap_or(0);
        self.0.range(first..).map(|(_, config)| config)
    }

    /// Adds a configuration that takes effect at slot `effective`.
    pub fn push(&mut self, effective: Slot, config: Config) {
        self.0.push_back((effective, config));
    }

    /// Drops the configurations that govern only slots up to `executed`.
    pub fn trim(&mut self, executed: Slot) {
        while self.0.len() > 1 && self.0[1].0 <= executed + 1 {
            self.0.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_applies_from_its_effective_slot() {
        let config = |voters: &[u16]| Config::initial(&voters.iter().map(|n| NodeId(*n)).collect::<Vec<_>>());
        let mut configs = Configs::new(config(&[1, 2, 3]));
        configs.push(15, config(&[1, 2, 3, 4]));
        configs.push(20, config(&[2, 3, 4]));
        assert_eq!(configs.for_slot(14), &config(&[1, 2, 3]));
        assert_eq!(configs.for_slot(15), &config(&[1, 2, 3, 4]));
        assert_eq!(configs.in_force_from(15).count(), 2);
        assert_eq!(configs.in_force_from(3).count(), 3);
        configs.trim(14);
        assert_eq!(configs.for_slot(15), &config(&[1, 2, 3, 4]));
        assert_eq!(configs.in_force_from(3).count(), 2);
        assert_eq!(configs.latest().0, 20);
    }
}
