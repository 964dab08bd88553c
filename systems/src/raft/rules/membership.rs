//! The rules of membership changes.

use super::super::types::Index;

/// Whether a joint configuration agrees: only if both majorities do. "Agreement (for elections and entry commitment)
/// requires separate majorities from both the old and new configurations" (paper §6).
pub fn joint_agrees(outgoing: bool, incoming: bool) -> bool {
    outgoing && incoming
}

/// Whether the voters may change in one step: only if single-server changes are enabled and one node is added or
/// removed, so that old and new majorities overlap (thesis §4.1). Otherwise joint consensus is used (paper §6).
pub fn may_switch_directly(one_node: bool, single_allowed: bool) -> bool {
    one_node && single_allowed
}

/// Whether a leader may start a membership change: once an entry of its term is committed (Ongaro, raft-dev, 2015).
/// Only then can no unfinished change of an earlier leader still commit.
pub fn may_change_members(own_term_committed: bool) -> bool {
    own_term_committed
}

/// Whether a configuration at `index` survives a truncation from `from` on: only if its entry does (thesis §4.1: a
/// server "must be prepared to fall back to the previous configuration in its log").
pub fn config_survives(index: Index, from: Index) -> bool {
    index < from
}

/// Whether a leader that is not a voter counts itself. It does not: "it does not include itself in majorities" (paper §6).
pub fn absent_leader_counts() -> bool {
    false
}

/// Whether a learner may be promoted: once it has caught up, so that commits do not wait for entries that it lacks
/// (paper §6, thesis §4.2.1).
pub fn may_promote(lag: u64, allowed: u64) -> bool {
    lag <= allowed
}
