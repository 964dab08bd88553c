//! The guarantees to clients (Hunt et al., ZooKeeper, ATC 2010, §2.3 and §4.4).

use super::super::types::Zxid;

/// The progress of a write at the server that received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteStage {
    /// It is committed.
    Committed,
    /// It is applied.
    Applied,
}

/// Whether a sync waits for a quorum to confirm the leader. It does, or a deposed leader could return stale state
/// (ZOOKEEPER-1675).
pub fn sync_waits() -> bool {
    true
}

/// Whether a server may serve a local read: only if it has applied everything that the client has `seen`. "A client …
/// will never see an older view", whichever server it moves to (ZooKeeper's single system image).
pub fn is_recent_enough(applied: Zxid, seen: Zxid) -> bool {
    applied >= seen
}

/// Whether a read waits for an earlier, unapplied write of its session. It does, because a client's requests execute in
/// the order sent (§2.3, FIFO client order).
pub fn waits_for_own_write(open: bool) -> bool {
    open
}

/// Whether a server may acknowledge a write: once it has applied it, so that the client's next read sees it.
pub fn may_answer(stage: WriteStage) -> bool {
    stage == WriteStage::Applied
}

/// Whether the leader deduplicates a request. It always does, even a forwarded one.
pub fn remembers_sessions(forwarded: bool) -> bool {
    let _ = forwarded;
    true
}
