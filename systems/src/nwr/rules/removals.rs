//! The rules of tombstones.

use std::time::Duration;

/// Whether a tombstone is kept: until all replicas have it, and then for the grace period. After that no replica
/// accepts an older version.
pub fn keeps_tombstone(known_to_all: bool, age: Duration, grace: Duration) -> bool {
    !(known_to_all && age >= grace)
}

/// The counter that a new version must exceed, if a read quorum has versions up to `held` and has purged tombstones up
/// to `forgotten`: the greater of the two. A replica that still has the tombstone would hide a lower version.
pub fn floor(held: u64, forgotten: u64) -> u64 {
    held.max(forgotten)
}

/// Whether a node without a value may accept a pushed version, if it has purged tombstones up to `forgotten`: only a
/// greater one, because it cannot know whether an older one was deleted.
pub fn may_take(told: u64, forgotten: u64) -> bool {
    told > forgotten
}

/// Whether a reader must query all replicas again: if one may have purged the tombstone of a version that another
/// returned earlier, since no response then shows the delete.
pub fn asks_anew(may_be_outdated: bool) -> bool {
    may_be_outdated
}
