//! A global record of proposals and votes, from which the invariants of both Paxos variants are checked.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use super::Ballot;
use crate::replica::NodeId;
use crate::vec_map::VecMap;

/// P-I1: "only a single value is chosen" (Paxos Made Simple §2.1).
pub(crate) const AGREEMENT: (&str, &str) = ("P-I1", "agreement");
/// P-I2: "only a value that has been proposed may be chosen" (Paxos Made Simple §2.1).
pub(crate) const VALIDITY: (&str, &str) = ("P-I2", "validity");
/// P-I3: a ballot has one value (Voting, `OneValuePerBallot`).
pub(crate) const ONE_VALUE: (&str, &str) = ("P-I3", "one value per ballot");
/// P-I4: an acceptor's promised and accepted ballots never decrease (Paxos Made Simple §2.2, §2.5).
pub(crate) const ACCEPTORS: (&str, &str) = ("P-I4", "acceptors keep their promises");
/// P-I5: a value is proposed only where a quorum shows that no other can have been chosen (Voting, `ShowsSafeAt`).
pub(crate) const SAFE: (&str, &str) = ("P-I5", "only safe values are proposed");
/// P-I6: "a process never learns that a value has been chosen unless it actually has been" (Paxos Made Simple §2.1).
pub(crate) const LEARNED: (&str, &str) = ("P-I6", "only chosen values are learned");

/// A violated invariant and a description of the violation.
pub(crate) type Broken = ((&'static str, &'static str), String);

/// The history of the instances of `K`, each of which decides one value. Values are known by their hashes.
#[derive(Clone, Debug)]
pub(crate) struct Ledger<K> {
    instances: BTreeMap<K, Instance>,
}

#[derive(Clone, Debug, Default)]
struct Instance {
    proposed: VecMap<Ballot, u64>,
    votes: VecMap<Ballot, BTreeSet<NodeId>>,
    chosen: Option<(Ballot, u64)>,
}

impl<K> Default for Ledger<K> {
    fn default() -> Self {
        Ledger {
            instances: BTreeMap::new(),
        }
    }
}

impl<K: Ord + Clone + Display> Ledger<K> {
    /// The chosen value.
    pub(crate) fn chosen(&self, key: &K) -> Option<u64> {
        self.instances.get(key)?.chosen.map(|(_, value)| value)
    }

    /// Records a proposal, seen directly or through a vote, and checks that its ballot has only one value.
    pub(crate) fn check_proposed(&mut self, key: &K, ballot: Ballot, value: u64) -> Result<(), Broken> {
        let instance = self.instances.entry(key.clone()).or_default();
        let known = *instance.proposed.entry(ballot).or_insert(value);
        if known == value {
            return Ok(());
        }
        Err((ONE_VALUE, format!("ballot {ballot} of {key} has two values")))
    }

    /// Records a durable vote and checks agreement. `quorum` tests whether a set of acceptors is a quorum.
    pub(crate) fn check_voted(
        &mut self,
        (node, key): (NodeId, &K),
        (ballot, value): (Ballot, u64),
        quorum: impl Fn(&BTreeSet<NodeId>) -> bool,
    ) -> Result<(), Broken> {
        self.check_proposed(key, ballot, value)?;
        let Some(instance) = self.instances.get_mut(key) else {
            return Ok(());
        };
        let votes = instance.votes.entry(ballot).or_default();
        votes.insert(node);
        if !quorum(votes) {
            return Ok(());
        }
        match instance.chosen {
            Some((earlier, other)) if other != value => Err((
                AGREEMENT,
                format!(
                    "two values are chosen for {key}: one in ballot {earlier}, another in ballot {ballot}"
                ),
            )),
            Some(_) => Ok(()),
            None => {
                instance.chosen = Some((ballot, value));
                Ok(())
            }
        }
    }

    /// Checks that a learned value is the chosen one.
    pub(crate) fn check_learned(&self, key: &K, value: u64) -> Result<(), Broken> {
        match self.chosen(key) {
            Some(chosen) if chosen == value => Ok(()),
            Some(_) => Err((
                LEARNED,
                format!("it learned a value for {key} that differs from the chosen one"),
            )),
            None => Err((
                LEARNED,
                format!("it learned a value for {key} although none is chosen"),
            )),
        }
    }

    /// Checks that `value` is safe in `ballot`, given each acceptor's durable promise (Voting, `ShowsSafeAt`). A quorum
    /// must have promised at least `ballot`, and either cast no earlier vote or none after a ballot that had this
    /// value.
    pub(crate) fn shows_safe(
        &self,
        key: &K,
        (ballot, value): (Ballot, u64),
        promises: &VecMap<NodeId, Ballot>,
        quorum: impl Fn(&BTreeSet<NodeId>) -> bool,
    ) -> Result<(), Broken> {
        let none = Instance::default();
        let instance = self.instances.get(key).unwrap_or(&none);
        let last = |node: NodeId| {
            let earlier = instance.votes.range(..ballot).rev();
            let mut voted = earlier.filter(|(_, voters)| voters.contains(&node));
            voted.next().map_or(Ballot::NONE, |(earlier, _)| *earlier)
        };
        let bound: Vec<(NodeId, Ballot)> = promises
            .iter()
            .filter(|(_, promised)| **promised >= ballot)
            .map(|(node, _)| (*node, last(*node)))
            .collect();
        let of_value = instance
            .votes
            .keys()
            .filter(|earlier| **earlier < ballot && instance.proposed.get(earlier) == Some(&value));
        let shown = [Ballot::NONE].into_iter().chain(of_value.copied()).any(|at| {
            let members = bound.iter().filter(|(_, last)| *last <= at);
            quorum(&members.map(|(node, _)| *node).collect())
        });
        if shown {
            return Ok(());
        }
        Err((
            SAFE,
            format!("no quorum shows that the value proposed for {key} in ballot {ballot} is safe"),
        ))
    }
}

/// Whether `group` contains a majority of `acceptors`.
pub(crate) fn is_majority(group: &BTreeSet<NodeId>, acceptors: &BTreeSet<NodeId>) -> bool {
    let quorum = acceptors.len() / 2 + 1;
    group.len() >= quorum && group.iter().filter(|node| acceptors.contains(node)).count() >= quorum
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ballot(round: u64) -> Ballot {
        Ballot {
            round,
            node: NodeId(1),
        }
    }

    fn majority_of_three(group: &BTreeSet<NodeId>) -> bool {
        group.len() >= 2
    }

    #[test]
    fn a_majority_across_ballots_chooses_nothing() {
        let mut ledger = Ledger::default();
        for (node, round) in [(1, 1), (3, 3)] {
            ledger
                .check_voted((NodeId(node), &"k"), (ballot(round), 7), majority_of_three)
                .expect("no violation");
        }
        assert_eq!(ledger.chosen(&"k"), None);
        ledger
            .check_voted((NodeId(2), &"k"), (ballot(3), 7), majority_of_three)
            .expect("no violation");
        assert_eq!(ledger.chosen(&"k"), Some(7));
        ledger
            .check_voted((NodeId(1), &"k"), (ballot(4), 8), majority_of_three)
            .expect("a vote alone chooses nothing");
        let broken = ledger.check_voted((NodeId(2), &"k"), (ballot(4), 8), majority_of_three);
        assert_eq!(broken.expect_err("two values").0, AGREEMENT);
    }

    #[test]
    fn value_is_safe_unless_the_quorum_last_voted_for_another() {
        let mut ledger = Ledger::default();
        ledger
            .check_voted((NodeId(1), &"k"), (ballot(1), 7), majority_of_three)
            .expect("no violation");
        let promises = |nodes: &[u16]| nodes.iter().map(|node| (NodeId(*node), ballot(5))).collect();
        let safe = |value, nodes: &[u16]| {
            ledger
                .shows_safe(&"k", (ballot(5), value), &promises(nodes), majority_of_three)
                .is_ok()
        };
        assert!(safe(8, &[2, 3]), "neither has voted");
        assert!(safe(7, &[1, 2]), "the only vote is for 7");
        assert!(!safe(8, &[1, 2]), "7 may be chosen");
        assert!(!safe(7, &[1]), "no quorum has promised");
    }
}
