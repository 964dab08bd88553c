//! When a value is known to be chosen.

use crate::paxos::Ballot;

/// The number of votes that make a value chosen: a majority (Paxos Made Simple §2.2).
pub fn learner_needs(majority: usize, acceptors: usize) -> usize {
    let _ = acceptors;
    majority
}

/// Whether two votes for the same value count together: only in the same ballot. It is "a proposal", not a value, that
/// must be "accepted by a majority" (Paxos Made Simple §2.2).
pub fn count_together(one: Ballot, other: Ballot) -> bool {
    one == other
}
