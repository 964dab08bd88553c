//! How transactions are broadcast (paper, phase 3).

use super::super::types::{Epoch, Zxid};
use crate::replica::Lsn;
use crate::skeleton::rules::Gate;

/// When a follower may acknowledge a transaction: once it is durable (paper, step f.3.1: "f appends … and sends").
pub fn ack_gate() -> Gate {
    Gate::Durable
}

/// The number of acknowledgements that commit a transaction: more than half of the voters (paper, step l.3.2).
pub fn commit_quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// Whether a server receives proposals and its acknowledgements count: only if it is a voter. Observers are informed of
/// committed transactions.
pub fn participates(voter: bool) -> bool {
    voter
}

/// Whether a message is accepted: only if it belongs to the current session, not to an earlier connection (paper
/// §III-A: channels are re-established in each epoch).
pub fn accepts(message: u64, session: u64) -> bool {
    message == session
}

/// The zxid of a leader's next transaction, given the `last` one in its log. `None` if the counter has reached its
/// limit, so that a new epoch is needed (ZOOKEEPER-1277).
pub fn next(last: Zxid, epoch: Epoch, limit: u32) -> Option<Zxid> {
    if last.epoch < epoch {
        return Some(Zxid::new(epoch, 1));
    }
    (last.counter < limit).then(|| Zxid::new(epoch, last.counter + 1))
}

/// Whether a leader must step down: if it has not heard from a quorum within the limit (`Leader.lead`).
pub fn must_give_up(heard_from_quorum: bool) -> bool {
    !heard_from_quorum
}

/// Whether a transaction is prepared against the state after all earlier proposals. It is, because some may not be
/// applied yet (Hunt et al., ZooKeeper, ATC 2010, §4.1).
pub fn prepares_ahead() -> bool {
    true
}

/// The number of a request's changes that the leader proposes: all, in one transaction (§4.1).
pub fn proposes(changes: usize) -> usize {
    changes
}

/// Whether a transaction holds the operation instead of its result. It does not: it must be idempotent, because it may
/// be replayed over a snapshot that includes it (Hunt et al., ZooKeeper, ATC 2010, §4.1 and §4.3).
pub fn logs_operation() -> bool {
    false
}

/// The position that must be durable before the log that a snapshot covers is deleted: everything up to the snapshot
/// (Hunt et al. §4.3).
pub fn release_after(written: Lsn) -> Lsn {
    written
}
