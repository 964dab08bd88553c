//! The rules that order versions.

use super::super::types::Clock;
use crate::api::Tag;

/// The causal order of two versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CausalOrder {
    /// The first is included in the second.
    Before,
    /// The second is included in the first.
    After,
    /// They are the same.
    Same,
    /// Neither includes the other.
    Concurrent,
}

/// The index of the response that a read returns: the newest (ABD).
pub fn selects(newest: usize, answers: usize) -> usize {
    let _ = answers;
    newest
}

/// Whether a version replaces the stored one: only if it is newer. The tag's node and incarnation break ties (ABD with
/// several writers: tags are totally ordered).
pub fn applies(new: Tag, held: Tag) -> bool {
    new > held
}

/// Whether a writer first queries a read quorum for the newest version. It does, because its version must be newer than
/// every completed write (ABD with several writers).
pub fn asks_before_writing() -> bool {
    true
}

/// The counter of a new version, if `greatest` is the greatest that a read quorum knows: one more.
pub fn counter(greatest: u64, wall_us: u64) -> u64 {
    let _ = wall_us;
    greatest + 1
}

/// The incarnation in a version-vector actor: the node's current one. Each incarnation counts from the start, because
/// the node may have lost its earlier counter.
pub fn actor_life(life: u32) -> u32 {
    life
}

/// Compares two version vectors. One includes the other if it has at least the same count for every actor (Parker et
/// al., Detection of mutual inconsistency in distributed systems, 1983).
pub fn order(one: &Clock, other: &Clock) -> CausalOrder {
    let within = |a: &Clock, b: &Clock| a.iter().all(|(actor, count)| b.get(actor) >= Some(count));
    match (within(one, other), within(other, one)) {
        (true, true) => CausalOrder::Same,
        (true, false) => CausalOrder::Before,
        (false, true) => CausalOrder::After,
        (false, false) => CausalOrder::Concurrent,
    }
}

/// Whether a concurrent version is kept as a sibling. It is, because both were acknowledged and neither was meant to
/// replace the other (Dynamo §4.4).
pub fn keeps_sibling(newer: bool) -> bool {
    let _ = newer;
    true
}
