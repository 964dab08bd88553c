//! Cluster configurations (paper §6, thesis §4).

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::types::Index;
use crate::replica::NodeId;
use crate::skeleton::identity::Disk;
use crate::vec_map::VecMap;

/// The voters and the learners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// In a joint configuration: the previous voters, whose majority is also needed (paper §6).
    pub outgoing: Option<BTreeSet<NodeId>>,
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

    /// Whether a node votes, in either majority.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.outgoing.as_ref().is_some_and(|old| old.contains(&node))
    }

    /// Whether a node is a member of any kind.
    pub fn is_member(&self, node: NodeId) -> bool {
        self.is_voter(node) || self.learners.contains(&node)
    }

    /// All members.
    pub fn members(&self) -> BTreeSet<NodeId> {
        self.each_member().collect()
    }

    /// All members, unordered and possibly with duplicates.
    pub fn each_member(&self) -> impl Iterator<Item = NodeId> {
        let outgoing = self.outgoing.iter().flatten();
        self.voters.iter().chain(outgoing).chain(&self.learners).copied()
    }

    /// All voters of either majority.
    pub fn all_voters(&self) -> BTreeSet<NodeId> {
        let outgoing = self.outgoing.iter().flatten();
        self.voters.iter().chain(outgoing).copied().collect()
    }

    /// Whether two majorities are needed.
    pub fn is_joint(&self) -> bool {
        self.outgoing.is_some()
    }

    /// The configuration that follows a joint one.
    pub fn leave_joint(&self) -> Self {
        let mut next = self.clone();
        next.outgoing = None;
        let members = next.members();
        next.disks.retain(|node, _| members.contains(node));
        next
    }
}

/// The configurations in the log, of which the last is active. The first is the newest one that truncation cannot roll
/// back: the initial one (at index 0) or a snapshot's.
#[derive(Clone, Debug)]
pub struct ConfigHistory(VecDeque<(Index, Config)>);

impl ConfigHistory {
    /// A history that begins with a configuration at `index`.
    pub fn new(index: Index, config: Config) -> Self {
        ConfigHistory(VecDeque::from([(index, config)]))
    }

    /// The active configuration: the latest in the log, committed or not (paper §6).
    pub fn latest(&self) -> &Config {
        &self.0.back().expect("a history is never empty").1
    }

    /// The index of the active configuration.
    pub fn latest_index(&self) -> Index {
        self.0.back().expect("a history is never empty").0
    }

    /// The configuration as of an entry, for a snapshot that ends there.
    pub fn as_of(&self, index: Index) -> &Config {
        let found = self.0.iter().rev().find(|(at, _)| *at <= index);
        &found
            .unwrap_or_else(|| self.0.front().expect("a history is never empty"))
            .1
    }

    /// A configuration was appended.
    pub fn push(&mut self, index: Index, config: Config) {
        self.0.push_back((index, config));
    }

    /// Handles a truncation: drops the configurations for which `survives` is false, and returns their indexes.
    pub fn roll_back(&mut self, survives: impl Fn(Index) -> bool) -> Vec<Index> {
        let mut gone = Vec::new();
        while self.0.len() > 1 && !survives(self.latest_index()) {
            gone.extend(self.0.pop_back().map(|(index, _)| index));
        }
        gone
    }

    /// Handles compaction up to `index`: the configuration at that index becomes the first.
    pub fn compact(&mut self, index: Index) {
        while self.0.len() > 1 && self.0[1].0 <= index {
            self.0.pop_front();
        }
    }

    /// Every configuration with its index, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &(Index, Config)> {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(voters: &[u16]) -> Config {
        let voters: Vec<NodeId> = voters.iter().copied().map(NodeId).collect();
        Config::initial(&voters)
    }

    #[test]
    fn truncation_rolls_back_configurations() {
        let mut history = ConfigHistory::new(0, config(&[1, 2, 3]));
        history.push(5, config(&[1, 2, 3, 4]));
        history.push(9, config(&[1, 2, 4]));
        assert_eq!(history.roll_back(|index| index < 6), [9]);
        assert_eq!(history.latest(), &config(&[1, 2, 3, 4]));
        assert_eq!(history.roll_back(|_| false), [5]);
        assert_eq!(history.latest(), &config(&[1, 2, 3]), "the first one stays");
    }

    #[test]
    fn a_snapshot_holds_the_configuration_as_of_its_last_entry() {
        let mut history = ConfigHistory::new(0, config(&[1, 2, 3]));
        history.push(5, config(&[1, 2]));
        history.push(9, config(&[1]));
        assert_eq!(history.as_of(4), &config(&[1, 2, 3]));
        assert_eq!(history.as_of(8), &config(&[1, 2]));
        history.compact(8);
        assert_eq!(
            history.iter().map(|(index, _)| *index).collect::<Vec<_>>(),
            [5, 9]
        );
    }

    #[test]
    fn leaving_a_joint_configuration_drops_removed_nodes() {
        let mut joint = config(&[1, 2, 4]);
        joint.outgoing = Some(config(&[1, 2, 3]).voters);
        joint.disks = VecMap::from([(NodeId(3), 33), (NodeId(4), 44)]);
        assert!(joint.is_voter(NodeId(3)));
        let left = joint.leave_joint();
        assert!(!left.is_member(NodeId(3)));
        assert_eq!(left.disks, VecMap::from([(NodeId(4), 44)]));
    }
}
