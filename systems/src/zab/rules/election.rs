//! The rules of elections (fast leader election: Medeiros §3.3; ZooKeeper's `FastLeaderElection`).

use super::super::types::Vote;

/// Whether the offered vote is better. Votes are totally ordered by epoch, then transaction, then node ID (Medeiros
/// §3.3; `totalOrderPredicate`).
pub fn beats(offered: Vote, had: Vote) -> bool {
    (offered.epoch, offered.zxid, offered.leader) > (had.epoch, had.zxid, had.leader)
}

/// Whether a vote counts: only in its own election round (Medeiros §3.3).
pub fn counts_round(theirs: u64, mine: u64) -> bool {
    theirs == mine
}

/// The number of earlier votes that a node keeps when it adopts a later round: none, because they may have changed.
pub fn keeps_votes(earlier: usize) -> usize {
    let _ = earlier;
    0
}

/// A node's vote in a round that it has just adopted: the better of the offered vote and the vote for itself, not its
/// vote from the previous round.
pub fn vote_in_round(offered: Vote, own: Vote) -> Vote {
    if beats(offered, own) { offered } else { own }
}

/// Whether a node may join an existing leader: if a quorum reports that leader and the leader itself confirms it
/// (`checkLeader`). The reports alone may be outdated.
pub fn may_join(quorum: bool, confirmed: bool) -> bool {
    quorum && confirmed
}

/// Whether a following or leading node responds to a looking node. It does, with its vote, or that node would never
/// learn of the leader.
pub fn answers_looking() -> bool {
    true
}
