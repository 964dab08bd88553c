//! The rules of failure detection.
//!
//! "Redis" is the Redis Cluster specification, "Failure detection".

use std::time::Duration;

/// Whether a node has failed: it does not respond to this node, and enough members report the same. A node that can
/// reach it must not declare it dead, and one that cannot may itself be partitioned (Redis).
pub fn has_failed(suspected: bool, reports: usize, quorum: usize) -> bool {
    suspected && reports >= quorum
}

/// The number of members that must suspect a node: a majority of all members, reachable or not. At most one side of a
/// partition has one.
pub fn quorum(members: usize, reachable: usize) -> usize {
    let _ = reachable;
    members / 2 + 1
}

/// Whether a member's repeated report counts again. It does not: the quorum counts members.
pub fn counts_again(reported_before: bool) -> bool {
    !reported_before
}

/// Whether a report of this age still counts. Only recent ones do, because brief outages at different times are not a
/// failure (Redis, `CLUSTER_FAIL_REPORT_VALIDITY_MULT`).
pub fn is_valid(age: Duration, window: Duration) -> bool {
    age <= window
}

/// Whether a node broadcasts a failure that it declares. It does, because few others have enough reports (Redis).
pub fn broadcasts_failure() -> bool {
    true
}

/// Whether a gossip section lists all suspects. It does, or in a large cluster reports would expire before there are enough.
pub fn names_suspects() -> bool {
    true
}

/// Whether a node refutes a suspicion: only one about its current incarnation. Older ones are already refuted, and
/// newer ones cannot exist (SWIM §4.2).
pub fn refutes(accused: u32, own: u32) -> bool {
    accused == own
}

/// The incarnation after a restart: above all that others may have declared dead. The monotonic clock is no substitute for
/// the stored one, since it may be lower than before.
pub fn restart_incarnation(stored: u32, now: Duration) -> u32 {
    let _ = now;
    stored + 1
}
