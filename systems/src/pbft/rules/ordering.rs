//! The three phases (Castro and Liskov 2002, §4.3).

/// Whether a proposal's sender may make it: only the view's primary.
pub fn may_propose(is_primary: bool) -> bool {
    is_primary
}

/// Whether a backup accepts a proposal: not if it has accepted another one for that view and sequence number.
pub fn accepts_proposal(has_another: bool) -> bool {
    !has_another
}

/// The replicas, the primary included, that must accept a proposal before it is prepared: a quorum, so that no other one is.
pub fn prepare_quorum(quorum: usize) -> usize {
    quorum
}

/// The replicas that must prepare a batch before it is executed: a quorum, so that every later view learns of it.
pub fn commit_quorum(quorum: usize) -> usize {
    quorum
}
