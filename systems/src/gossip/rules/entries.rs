//! The rules that choose between versions.

use std::time::Duration;

use crate::api::Tag;

/// Does a node take another one's version? Only a newer one: then it does not matter in which order, and how often, it hears
/// of versions. Node and life decide between equal counters, so that all nodes decide alike (Demers §1.1).
pub fn takes(theirs: Tag, mine: Option<Tag>) -> bool {
    mine.is_none_or(|mine| theirs > mine)
}

/// The counter of a new version, if the greatest that the node has heard of is `clock`: above it, and so above what the key
/// held (Lamport, Time, clocks, and the ordering of events, 1978).
pub fn counter(clock: u64, held: Option<u64>) -> u64 {
    let _ = held;
    clock + 1
}

/// Is a removal held like a value? Yes, as a death certificate: else a node that has not heard of it brings the value back
/// (Demers §2).
pub fn remembers_removals() -> bool {
    true
}

/// Is a removal of this age still remembered? For as long as is set, which has to be longer than a node may be away
/// (Demers §2.1).
pub fn keeps_removal(age: Duration, retention: Duration) -> bool {
    age < retention
}

/// Whether an entry is accepted: only with the right checksum, since gossip spreads damage as well as anything else.
pub fn accepts(intact: bool) -> bool {
    intact
}

/// Whether a node answers a compare-and-set from its own state: never, since another node could grant the same one.
pub fn compares_locally() -> bool {
    false
}

/// Is a record replayed at a start? Every one behind the snapshot.
pub fn replays(record: u64, snapshot: u64) -> bool {
    record > snapshot
}

/// Does a snapshot hold an entry? Yes, whichever node wrote it: clients may have read it here.
pub fn snapshot_holds(written_here: bool) -> bool {
    let _ = written_here;
    true
}
