//! The rules of membership and slot ownership.

use crate::gossip::members::{Admission, SlotClaim};

/// Whether a node takes what another roster says of a member: if it is newer, whether MEET or gossip brought it. A
/// forgotten admission is newer than the same one in force, which makes it a blacklist.
pub fn takes_admission(theirs: Admission, mine: Option<Admission>, _by_meet: bool) -> bool {
    Some(theirs) > mine
}

/// Whether a claim replaces another one: the higher epoch wins, and in a collision the lower node.
pub fn takes_claim(theirs: SlotClaim, mine: SlotClaim) -> bool {
    (theirs.epoch, mine.node) > (mine.epoch, theirs.node)
}

/// Whether a sender is listened to: only a known one, or a reused address would merge two clusters.
pub fn trusts(known: bool) -> bool {
    known
}
