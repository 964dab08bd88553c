//! The rules of taking and installing snapshots.

use super::super::types::{Index, Term};

/// Whether a snapshot includes the client sessions, if there are any. It does, because they are part of the state
/// (thesis §6.3).
pub fn keeps_sessions(any: bool) -> bool {
    any
}

/// Whether a snapshot includes "the latest configuration in the log as of last included index" (paper §7) if that is
/// not the initial one. It does, because the configuration's entry is dropped with the log.
pub fn snapshot_holds_config(differs_from_initial: bool) -> bool {
    differs_from_initial
}

/// The index in a snapshot's label: that of the last applied entry (paper §7).
pub fn snapshot_label(applied: Index, commit: Index) -> Index {
    let _ = commit;
    applied
}

/// The term in a snapshot's label: that of the last entry that it covers (paper §7), for the next append's check.
pub fn snapshot_label_term(entry_term: Term) -> Term {
    entry_term
}

/// Whether a leader's snapshot is installed: only if it is ahead of the local commit index. Otherwise it is late or
/// duplicated, and would roll the state back (paper §7; thesis §5.3).
pub fn installs_snapshot(last: Index, commit: Index) -> bool {
    last > commit
}

/// Whether the entries after a snapshot are kept: if the log has the snapshot's last entry, "retain log entries
/// following it" (figure 13, rule 6). They may be acknowledged.
pub fn keeps_suffix(has_last_included: bool) -> bool {
    has_last_included
}

/// Whether a follower that needs `next` must get a snapshot: if the leader has compacted that entry, its log being
/// compacted through `base` (paper §7).
pub fn needs_snapshot(next: Index, base: Index) -> bool {
    next <= base
}

/// A node's term after a snapshot was installed: its own; the snapshot's last term is older (figure 13).
pub fn term_after_install(term: Term, last_included_term: Term) -> Term {
    let _ = last_included_term;
    term
}
