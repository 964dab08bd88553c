//! Z-I9: votes are totally ordered. A node ends an election only with a quorum of equal votes cast by voters in that
//! round, or with a quorum that follows a leader that confirms its leadership. The elected node is not behind any of
//! its voters at the time of their vote (Medeiros §3.3).

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::invariants::InvariantViolation;
use crate::replica::NodeId;
use crate::zab::types::{Trace, Vote};

const NAME: (&str, &str) = ("Z-I9", "elections");

#[derive(Clone, Debug, Default)]
pub(super) struct Elections {
    /// Each node's votes for itself, by round. A restarted node may repeat a round.
    own: FxHashMap<(NodeId, u64), Vec<Vote>>,
    /// Whom each node voted for in each round.
    cast: FxHashMap<(NodeId, u64), BTreeSet<NodeId>>,
    /// The rounds in which nodes joined an existing leader. They adopt its winning vote, which may be old.
    joined: FxHashSet<(NodeId, u64)>,
}

impl Elections {
    pub(super) fn check(
        &mut self,
        node: NodeId,
        voters: &[NodeId],
        trace: &Trace,
    ) -> Result<(), InvariantViolation> {
        let checked = match trace {
            Trace::Looking { round, vote } | Trace::RoundAdopted { round, vote } => {
                self.own.entry((node, *round)).or_default().push(*vote);
                Ok(())
            }
            Trace::Voted { round, vote } => {
                self.cast.entry((node, *round)).or_default().insert(vote.leader);
                Ok(())
            }
            Trace::Compared { offered, had, taken } => check_order(*offered, *had, *taken),
            Trace::Elected {
                round,
                vote,
                voters: agree,
                joined,
                confirmed,
            } => {
                self.cast.entry((node, *round)).or_default().insert(vote.leader);
                if *joined {
                    self.joined.insert((node, *round));
                }
                check_quorum(agree, voters, *confirmed).and_then(|()| {
                    if *joined {
                        Ok(())
                    } else {
                        self.check_elected(*round, *vote, agree)
                    }
                })
            }
            _ => Ok(()),
        };
        checked.map_err(|what| InvariantViolation::new(NAME, node, what))
    }

    fn check_elected(&self, round: u64, vote: Vote, agree: &BTreeSet<NodeId>) -> Result<(), String> {
        for voter in agree {
            let cast = self.cast.get(&(*voter, round));
            if !cast.is_some_and(|cast| cast.contains(&vote.leader)) {
                let leader = vote.leader;
                return Err(format!("{voter} did not vote for {leader} in round {round}"));
            }
            let own = self.own.get(&(*voter, round)).into_iter().flatten();
            if !self.joined.contains(&(*voter, round))
                && let Some(least) = own.min_by_key(|own| (own.epoch, own.zxid, own.leader))
                && beats(*least, vote)
            {
                return Err(format!(
                    "in round {round} {voter} voted for {}, which is behind it: {vote:?} against {least:?}",
                    vote.leader
                ));
            }
        }
        Ok(())
    }
}

/// The order of votes, implemented independently of the rule under test.
fn beats(one: Vote, other: Vote) -> bool {
    let rank = |vote: Vote| (vote.epoch, vote.zxid.epoch, vote.zxid.counter, vote.leader.0);
    rank(one) > rank(other)
}

fn check_order(offered: Vote, had: Vote, taken: bool) -> Result<(), String> {
    if taken == beats(offered, had) {
        return Ok(());
    }
    let word = if taken { "took" } else { "did not take" };
    Err(format!("it {word} the vote {offered:?} in place of {had:?}"))
}

fn check_quorum(agree: &BTreeSet<NodeId>, voters: &[NodeId], confirmed: bool) -> Result<(), String> {
    let count = agree.iter().filter(|node| voters.contains(node)).count();
    if count <= voters.len() / 2 {
        return Err(format!(
            "it ended the election with {count} of {} votes",
            voters.len()
        ));
    }
    if !confirmed {
        return Err("it joined a leader that has not confirmed its leadership".to_owned());
    }
    Ok(())
}
