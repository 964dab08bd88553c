//! The rules of membership and slot ownership.

use crate::gossip::members::{Admission, SlotClaim};

/// Whether a node accepts another roster's entry for a member: if it is newer, whether it came by MEET or gossip. A
/// forgotten admission is newer than the same active one, so it acts as a blacklist.
pub fn takes_admission(theirs: Admission, mine: Option<Admission>, _by_meet: bool) -> bool {
    Some(theirs) > mine
}

/// Whether a claim replaces another one: the higher epoch wins, and in a collision the lower node.
pub fn takes_claim(theirs: SlotClaim, mine: SlotClaim) -> bool {
    (theirs.epoch, mine.node) > (mine.epoch, theirs.node)
}

/// Whether a sender's gossip is accepted: only if the sender is known, or a reused address would merge two clusters.
pub fn trusts(known: bool) -> bool {
    known
}
