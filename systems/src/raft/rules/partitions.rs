//! The rules for a node that knows no leader. It serves nothing, giving up availability for consistency (Gilbert and
//! Lynch, 2002).

/// Whether it acknowledges a write locally. It does not, because the majority would never receive it.
pub fn writes_alone() -> bool {
    false
}

/// Whether it responds to a read with "not found". It does not, because that is a claim about the key.
pub fn reads_as_empty() -> bool {
    false
}

/// Whether it keeps rejecting writes once there is a leader again. It does not.
pub fn stays_read_only() -> bool {
    false
}
