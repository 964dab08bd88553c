//! How a leader finds its epoch and the history that it begins with (paper, phase 1).

use super::super::types::{Epoch, Zxid};

/// The progress of a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderProgress {
    /// A quorum has accepted its epoch.
    Discovered,
    /// A quorum has adopted its history.
    Established,
}

/// Whether a server counts in the quorums of election, discovery and synchronisation: only a voter. "Observers … do not
/// participate in the voting" (ZooKeeper Observers guide).
pub fn has_a_say(voter: bool) -> bool {
    voter
}

/// The size of a quorum: more than half of the voters, so that any two intersect (paper §III).
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// Whether an epoch is new to a server: if it is later than the `accepted` one (paper, steps l.1.1 and f.1.2: "such
/// that e' is later than any e").
pub fn is_new(epoch: Epoch, accepted: Epoch) -> bool {
    epoch > accepted
}

/// Whether a server's acceptance of an epoch counts: only its first, because an earlier one was for another leader
/// (paper, step f.1.2).
pub fn ack_counts(fresh: bool) -> bool {
    fresh
}

/// Whether the accepted epoch is persisted. It is, so that the server never accepts an earlier one, even after a
/// restart (paper, step f.1.2: "f sets f.p to e'", non-volatile).
pub fn writes_accepted() -> bool {
    true
}

/// Whether a leader must step down because of a follower's history: if it is more recent than its own, which all would
/// adopt (paper, step l.1.2: no f' has a later epoch, or the same with a later transaction).
pub fn must_abort(theirs: (Epoch, Zxid), mine: (Epoch, Zxid)) -> bool {
    theirs > mine
}

/// Whether a leader may commit its history and serve: once a quorum has adopted it (paper, step l.2.2).
pub fn may_serve(progress: LeaderProgress) -> bool {
    progress == LeaderProgress::Established
}
