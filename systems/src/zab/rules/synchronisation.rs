//! How a learner obtains the leader's history (paper, phase 2; ZooKeeper's `LearnerHandler` and `Learner`).

use super::super::types::{SyncMode, Zxid};
use crate::skeleton::rules::Gate;

/// The position of a learner that is to be synchronised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LearnerLag {
    /// The last transaction in the learner's log.
    pub theirs: Zxid,
    /// The leader's latest transaction that is not later, or `None` if it is no longer in the leader's log.
    pub common: Option<Zxid>,
    /// The last transaction that the learner has trimmed.
    pub their_base: Zxid,
}

/// A stage of synchronisation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncPoint {
    /// It begins.
    Begun,
    /// The history is complete (NEWLEADER).
    Complete,
    /// A quorum has adopted it (UPTODATE).
    UpToDate,
}

/// When NEWLEADER is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewLeaderTiming {
    /// After the history.
    AfterHistory,
    /// Before it.
    BeforeHistory,
}

/// How a learner is synchronised. If its last transaction is in the leader's log, it gets the rest (DIFF). If not, but
/// the leader has earlier transactions of the same epoch, the learner has those too and truncates what follows (TRUNC).
/// Otherwise it gets the whole state (SNAP): its log need not contain an earlier transaction of another epoch, or a log
/// does not reach back far enough (`LearnerHandler.syncFollower`: "we cannot send TRUNC that cross epoch boundary").
pub fn how(behind: LearnerLag) -> SyncMode {
    match behind.common {
        Some(common) if common == behind.theirs => SyncMode::Diff,
        Some(common) if common.epoch == behind.theirs.epoch && common >= behind.their_base => {
            SyncMode::Trunc(common)
        }
        _ => SyncMode::Snap,
    }
}

/// The last transaction that a learner keeps when it truncates after `last`: `last` itself, not its predecessor `before`.
pub fn kept(last: Zxid, before: Zxid) -> Zxid {
    let _ = before;
    last
}

/// When a learner adopts the epoch: once it durably has the epoch's initial history (paper, step f.2.1: both "atomically").
pub fn adopts_at(moment: SyncPoint) -> bool {
    moment == SyncPoint::Complete
}

/// When a learner may acknowledge NEWLEADER: once the history and the epoch are durable (paper, step f.2.1).
pub fn new_leader_gate() -> Gate {
    Gate::Durable
}

/// When NEWLEADER is sent: after the history, or the learner could not know when the history is complete.
pub fn new_leader_place() -> NewLeaderTiming {
    NewLeaderTiming::AfterHistory
}

/// The last transaction that a server considers loaded when it starts an election: the last applied one, however long
/// its log is (ZOOKEEPER-2845).
pub fn loaded(applied: Zxid, last: Zxid) -> Zxid {
    let _ = last;
    applied
}

/// Whether a partial state transfer is kept. It is not.
pub fn half_a_state_stays(half: bool) -> bool {
    let _ = half;
    false
}

/// Whether a logged transaction is available for synchronising later learners. It is, even if it arrived during this
/// server's own synchronisation.
pub fn is_listed(during_sync: bool) -> bool {
    let _ = during_sync;
    true
}

/// The last committed transaction at UPTODATE: the last that the leader announced, because later ones may be outstanding.
pub fn committed_after_sync(told: Zxid, last: Zxid) -> Zxid {
    let _ = last;
    told
}

/// Whether a learner receives proposals and commits during synchronisation. It does, in order, from the point at which
/// its history was assembled.
pub fn hears_proposals(up_to_date: bool) -> bool {
    let _ = up_to_date;
    true
}
