//! The rules for a node that knows no leader. It serves nothing, giving up availability for consistency (Gilbert and
//! Lynch, 2002).

/// Whether it acknowledges a write on its own: no, the majority will never hear of it.
pub fn writes_alone() -> bool {
    false
}

/// Whether it answers a read with "not found": no, that would be a claim about the key.
pub fn reads_as_empty() -> bool {
    false
}

/// Whether it goes on refusing writes once there is a leader again: no.
pub fn stays_read_only() -> bool {
    false
}
