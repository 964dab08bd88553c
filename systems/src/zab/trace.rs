//! The steps that ZAB's nodes record.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::types::{Epoch, Epochs, Vote, Zxid};
use crate::api::Session;
use crate::replica::{NodeId, RequestId};

/// A step that a node records: for logs, triggers, marks and invariants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// The node started.
    Recovered {
        /// The last transaction that was durable.
        last: Zxid,
        epochs: Epochs,
        /// The snapshot at which it starts.
        applied: Zxid,
        /// A hash of that state.
        hash: u64,
        /// The transaction from which the state is consistent, as if each transaction had been applied once.
        whole_from: Zxid,
    },
    /// The node halted.
    Halted { reason: String },
    /// It started an election.
    Looking {
        round: u64,
        /// The vote that it began with.
        vote: Vote,
    },
    /// It adopted a later election round.
    RoundAdopted {
        round: u64,
        /// The vote for itself.
        vote: Vote,
    },
    /// It voted.
    Voted { round: u64, vote: Vote },
    /// It compared an offered vote with its current one.
    Compared {
        /// The vote that it was offered.
        offered: Vote,
        /// Its current vote.
        had: Vote,
        /// Whether it adopted the offered vote.
        taken: bool,
    },
    /// It ended the election.
    Elected {
        round: u64,
        /// The vote that won.
        vote: Vote,
        /// The nodes known to have cast that vote.
        voters: BTreeSet<NodeId>,
        /// Whether it joined an existing leader.
        joined: bool,
        /// Whether the leader confirmed its leadership, or is this node.
        confirmed: bool,
    },
    /// It leads an epoch that is not established.
    Leading,
    /// It follows.
    Following {
        /// The leader.
        leader: NodeId,
    },
    /// It accepted an epoch.
    EpochAccepted { epoch: Epoch },
    /// A leader counted an acceptance of its epoch.
    EpochAckCounted { epoch: Epoch, from: NodeId },
    /// A leader has found its epoch and its initial history.
    Discovered {
        epoch: Epoch,
        /// Its history ends here.
        last: Zxid,
    },
    /// A leader stepped down because another node has a more recent history.
    Outdated { by: NodeId },
    /// A leader began to synchronise a learner.
    SyncBegun {
        /// The other node.
        with: NodeId,
        how: SyncMode,
    },
    /// A learner adopted an epoch.
    EpochAdopted { epoch: Epoch },
    /// A leader counted the acknowledgement of its history.
    NewLeaderAckCounted { epoch: Epoch, from: NodeId },
    /// A quorum has adopted the leader's history.
    Established { epoch: Epoch },
    /// A learner serves.
    Serving { epoch: Epoch },
    /// It stepped down as leader.
    SteppedDown {
        /// The epoch that it led.
        epoch: Epoch,
        reason: String,
    },
    /// It left its leader.
    Left {
        /// The leader.
        leader: NodeId,
        reason: String,
    },
    /// A leader proposed.
    Proposed { zxid: Zxid, digest: u64 },
    /// A transaction was added to the log.
    Appended { zxid: Zxid },
    /// Transactions were removed from the log because the leader does not have them.
    Truncated {
        /// The last that was kept.
        after: Zxid,
    },
    /// More transactions were committed.
    Committed {
        /// Up to here.
        zxid: Zxid,
        /// In which epoch.
        epoch: Epoch,
        /// Whether the node committed by counting acknowledgements as leader, rather than learning it from the leader.
        counted: bool,
    },
    /// A transaction was applied.
    Applied {
        zxid: Zxid,
        digest: u64,
        /// A hash of the state afterwards, sessions included.
        hash: u64,
        /// Whether the state is consistent: equal to applying each transaction up to the last applied one exactly once.
        whole: bool,
        /// The session whose request took effect here.
        effect: Option<Session>,
    },
    /// A snapshot was begun.
    SnapshotBegun {
        /// The snapshot includes everything up to this transaction, and possibly later ones.
        last: Zxid,
    },
    /// A snapshot was written.
    SnapshotTaken {
        /// Everything up to here is in it.
        last: Zxid,
        /// It includes nothing after this transaction.
        whole_from: Zxid,
    },
    /// A leader's state replaced the node's.
    SnapshotInstalled {
        /// What it covers.
        last: Zxid,
        /// A hash of the state afterwards.
        hash: u64,
        /// Whether the state is consistent: equal to applying each transaction up to the last applied one exactly once.
        whole: bool,
    },
    /// A client's write request was accepted.
    Submitted { id: RequestId, session: Option<Session> },
    /// It was completed or abandoned.
    Settled {
        id: RequestId,
        /// Its zxid, if the outcome is known.
        zxid: Option<Zxid>,
        /// The last applied transaction at that time.
        applied: Zxid,
    },
    /// A client requested a linearizable read.
    ReadInvoked { id: RequestId },
    /// A read was served.
    ReadServed {
        id: RequestId,
        /// Everything up to here was applied.
        applied: Zxid,
        /// For a local read: the client's session, and the last transaction that it had seen.
        local: Option<(Option<Session>, Zxid)>,
    },
}

/// How a learner is synchronised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SyncMode {
    /// It gets the transactions that it lacks.
    Diff,
    /// It first truncates everything after this transaction.
    Trunc(Zxid),
    /// It gets the whole state.
    Snap,
}
