//! The rules that choose between versions.

use std::time::Duration;

use crate::api::Tag;

/// Whether a node accepts another node's version: only a newer one, so that the order and number of deliveries do not
/// matter. Node and incarnation break ties, so all nodes decide alike (Demers §1.1).
pub fn takes(theirs: Tag, mine: Option<Tag>) -> bool {
    mine.is_none_or(|mine| theirs > mine)
}

/// The counter of a new version: greater than `clock`, the greatest that the node has seen, and so greater than the
/// key's current one (Lamport, Time, clocks, and the ordering of events, 1978).
pub fn counter(clock: u64, held: Option<u64>) -> u64 {
    let _ = held;
    clock + 1
}

/// Whether a delete leaves a tombstone (a death certificate). It does, or a node that missed the delete would bring the
/// value back (Demers §2).
pub fn remembers_removals() -> bool {
    true
}

/// Whether a tombstone of this age is kept. The retention period must be longer than any node's absence (Demers §2.1).
pub fn keeps_removal(age: Duration, retention: Duration) -> bool {
    age < retention
}

/// Whether an entry is accepted: only with a valid checksum, because gossip would spread a corrupt entry like any other.
pub fn accepts(intact: bool) -> bool {
    intact
}

/// Whether a node decides a compare-and-set from its local state. It does not, because another node could grant the same one.
pub fn compares_locally() -> bool {
    false
}

/// Whether a record is replayed at startup: only if it comes after the snapshot.
pub fn replays(record: u64, snapshot: u64) -> bool {
    record > snapshot
}

/// Whether a snapshot includes an entry. It does whichever node wrote it, because clients may have read it here.
pub fn snapshot_holds(written_here: bool) -> bool {
    let _ = written_here;
    true
}
