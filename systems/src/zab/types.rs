//! Messages, log records and the other types of the protocol.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::{Command, Failure, Reply, Request, Session, Value};
use crate::hashed::Hashed;
use crate::kv::Versioned;
use crate::machine::Place;
use crate::replica::NodeId;
use crate::sessions::SessionState;

pub use super::trace::{SyncMode, Trace};

/// An epoch, which has at most one established leader.
pub type Epoch = u32;

/// The ID of a transaction: the epoch of the leader that proposed it, and its number among that leader's proposals,
/// from 1. Ordered by epoch first. `(0, 0)` precedes all transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Zxid {
    /// The epoch.
    pub epoch: Epoch,
    /// The counter.
    pub counter: u32,
}

impl Zxid {
    /// An identifier by its parts.
    pub const fn new(epoch: Epoch, counter: u32) -> Self {
        Zxid { epoch, counter }
    }

    /// The zxid as one order-preserving number: the epoch in the upper half and the counter in the lower half.
    pub fn position(self) -> u64 {
        u64::from(self.epoch) << 32 | u64::from(self.counter)
    }

    /// Whether a leader proposes `next` right after this one.
    pub fn precedes(self, next: Zxid) -> bool {
        if self.epoch == next.epoch {
            self.counter.checked_add(1) == Some(next.counter)
        } else {
            self.epoch < next.epoch && next.counter == 1
        }
    }
}

impl From<u64> for Zxid {
    fn from(position: u64) -> Self {
        Zxid::new((position >> 32) as u32, position as u32)
    }
}

impl Place for Zxid {
    fn index(self) -> u64 {
        self.position()
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({}, {})", self.epoch, self.counter)
    }
}

/// A transaction's change to the state.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Sets these keys to these values. This is idempotent.
    Values(Vec<(Arc<str>, Value)>),
    /// Executes this command against the state at that time. Only a mutant writes such a transaction.
    Operation(Command),
}

/// A transaction: the result of a request as the leader computed it, so that applying it needs no decisions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Txn {
    /// Its identifier.
    pub zxid: Zxid,
    /// The server that received the request, and its ID for the request.
    pub origin: (NodeId, u64),
    /// The client's session, if its request takes effect here.
    pub session: Option<Session>,
    /// The response to the client.
    pub outcome: Result<Reply, Failure>,
    /// The change.
    pub change: Change,
}

/// A transaction as nodes hold it.
pub type Shared = Arc<Hashed<Txn>>;

/// A vote: the candidate, and how recent its history is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The leader.
    pub leader: NodeId,
    /// The last transaction in its log.
    pub zxid: Zxid,
    /// The epoch whose history it has adopted, or its own epoch once it leads one.
    pub epoch: Epoch,
}

/// A node's state, as its vote announces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum PeerState {
    /// It looks for a leader.
    Looking,
    /// It follows the one that it voted for, as a participant or an observer.
    Following,
    /// It leads.
    Leading,
}

/// A message between nodes. All except votes belong to a session between a learner and its leader, identified by a
/// random number that the learner chose. Messages of other sessions are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// A vote.
    Notification {
        /// The vote's election round.
        round: u64,
        vote: Vote,
        /// The sender's state.
        standing: PeerState,
    },
    /// A learner asks to follow (discovery, step 1).
    FollowerInfo {
        /// The session, new with this message.
        session: u64,
        /// The last epoch that the learner accepted.
        accepted: Epoch,
    },
    /// The leader proposes its epoch.
    NewEpoch { session: u64, epoch: Epoch },
    /// The learner accepts the epoch and reports its history.
    AckEpoch {
        session: u64,
        /// The epoch whose history it has adopted.
        current: Epoch,
        /// The last transaction in its log.
        last: Zxid,
        /// The last transaction that it has trimmed.
        base: Zxid,
        /// Whether it had not accepted this epoch before. Only then does the acceptance count.
        fresh: bool,
    },
    /// Synchronisation: what follows continues the learner's log.
    Diff { session: u64 },
    /// Synchronisation: drop everything after this transaction; what follows continues from there.
    Trunc {
        session: u64,
        /// The last transaction to be kept.
        last: Zxid,
    },
    /// Synchronisation: a part of the state as of `last`, which replaces the learner's; what follows continues from
    /// there.
    Snap {
        session: u64,
        /// Everything up to this transaction is in the state.
        last: Zxid,
        /// It includes nothing after this transaction.
        whole_from: Zxid,
        /// Keys.
        keys: Vec<(Arc<str>, Versioned)>,
        /// Clients.
        clients: Vec<(u64, SessionState)>,
        /// Whether it is the last part.
        done: bool,
    },
    /// A transaction to be logged and acknowledged.
    Propose { session: u64, txn: Shared },
    /// Everything up to this transaction is durable at the participant.
    Ack { session: u64, zxid: Zxid },
    /// Everything up to this transaction is committed.
    Commit { session: u64, zxid: Zxid },
    /// A committed transaction, for an observer.
    Inform { session: u64, txn: Shared },
    /// The learner has the whole initial history of the epoch.
    NewLeader { session: u64, epoch: Epoch },
    /// The learner has adopted the history and the epoch, durably.
    AckNewLeader {
        session: u64,
        epoch: Epoch,
        /// The last transaction in its log.
        last: Zxid,
    },
    /// The epoch is established: serve.
    UpToDate { session: u64 },
    /// A round of heartbeats.
    Ping { session: u64, round: u64 },
    /// The response.
    Pong { session: u64, round: u64 },
    /// A client's write request, forwarded for the leader to order.
    Forward {
        session: u64,
        /// The request's ID.
        ticket: u64,
        /// The request: larger than any other message.
        request: Box<Request>,
    },
    /// The leader rejected the request, which was definitely not applied.
    Refused { session: u64, ticket: u64 },
    /// Requests the last committed transaction. The leader responds once a quorum has confirmed its leadership.
    Sync {
        session: u64,
        /// The request's ID.
        ticket: u64,
    },
    /// The response.
    Synced {
        session: u64,
        ticket: u64,
        /// Apply up to here, then read.
        zxid: Zxid,
    },
    /// The sender has left the session.
    Close { session: u64 },
}

impl Message {
    /// Whether a learner sends it to its leader.
    pub fn is_from_learner(&self) -> bool {
        matches!(
            self,
            Message::FollowerInfo { .. }
                | Message::AckEpoch { .. }
                | Message::Ack { .. }
                | Message::AckNewLeader { .. }
                | Message::Pong { .. }
                | Message::Forward { .. }
                | Message::Sync { .. }
        )
    }

    /// The session that it belongs to; none for a vote.
    pub fn session(&self) -> Option<u64> {
        match self {
            Message::Notification { .. } => None,
            Message::FollowerInfo { session, .. }
            | Message::NewEpoch { session, .. }
            | Message::AckEpoch { session, .. }
            | Message::Diff { session }
            | Message::Trunc { session, .. }
            | Message::Snap { session, .. }
            | Message::Propose { session, .. }
            | Message::Ack { session, .. }
            | Message::Commit { session, .. }
            | Message::Inform { session, .. }
            | Message::NewLeader { session, .. }
            | Message::AckNewLeader { session, .. }
            | Message::UpToDate { session }
            | Message::Ping { session, .. }
            | Message::Pong { session, .. }
            | Message::Forward { session, .. }
            | Message::Refused { session, .. }
            | Message::Sync { session, .. }
            | Message::Synced { session, .. }
            | Message::Close { session } => Some(*session),
        }
    }
}

/// A record of the write-ahead log. Replaying the records in order restores the durable state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The two epochs.
    Epochs(Epochs),
    /// A transaction, at the end of the log.
    Txn(Shared),
    /// Removes every transaction after this one.
    Remove {
        /// The last transaction that is kept.
        after: Zxid,
    },
    /// Replaces the log with these transactions.
    Restart {
        /// The last transaction covered by the snapshot that was written just before.
        base: Zxid,
        /// The transactions after it.
        txns: Vec<Shared>,
    },
}

/// The two epochs that a node keeps (Medeiros 2012, §3.2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Epochs {
    /// The last epoch that it accepted.
    pub accepted: Epoch,
    /// The last epoch whose initial history it adopted.
    pub current: Epoch,
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// A quorum agrees and no better vote arrived: end the election.
    Finalize,
    /// No notification arrived: resend the vote.
    Notify,
    /// Discovery and synchronisation took too long.
    Init,
    /// The leader sends a heartbeat, or a learner checks that it received one.
    Tick,
    /// Apply more transactions.
    Apply,
    /// Write more of a snapshot.
    Snapshot,
    /// Check for request timeouts.
    Sweep,
}
