//! The rules of failure detection.
//!
//! "Redis" is the Redis Cluster specification, "Failure detection".

use std::time::Duration;

/// Has a node failed? If it does not answer here, and enough members say the same: who can reach it must not declare it dead,
/// and who cannot may be the one that is cut off (Redis).
pub fn has_failed(suspected: bool, reports: usize, quorum: usize) -> bool {
    suspected && reports >= quorum
}

/// How many members have to suspect a node? More than half of all, whether they answer or not: of two sides of a partition
/// one at most has so many.
pub fn quorum(members: usize, reachable: usize) -> usize {
    let _ = reachable;
    members / 2 + 1
}

/// Does a member's report count besides one that it made before? No: what is counted is members.
pub fn counts_again(reported_before: bool) -> bool {
    !reported_before
}

/// Does a report of this age still count? Only a recent one: short blips at different times are no failure (Redis,
/// `CLUSTER_FAIL_REPORT_VALIDITY_MULT`).
pub fn is_valid(age: Duration, window: Duration) -> bool {
    age <= window
}

/// Whether a node that declares a failure tells everybody: yes, since few others have the reports to see it (Redis).
pub fn broadcasts_failure() -> bool {
    true
}

/// Whether a gossip section names all suspects: yes, or in a large cluster reports expire before there are enough.
pub fn names_suspects() -> bool {
    true
}

/// Whether a node refutes an accusation: if it is about its current incarnation. Older ones are refuted already, and
/// newer ones cannot exist (SWIM §4.2).
pub fn refutes(accused: u32, own: u32) -> bool {
    accused == own
}

/// The incarnation after a restart: above all that others may have declared dead.
pub fn restart_incarnation(stored: u32) -> u32 {
    stored + 1
}
