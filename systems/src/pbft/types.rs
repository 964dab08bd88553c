//! Messages, log records and traces.

use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use super::crypto::{Digest, Digested};
use crate::api::Request;
use crate::replica::NodeId;
use crate::sessions::Outcome;

/// A view's number, from 0. The nodes take turns as its primary.
pub type View = u64;

/// A sequence number, from 1.
pub type Seq = u64;

/// The order of one client's requests: how often its node has started, and a count since then.
pub type Timestamp = (u64, u64);

/// A request as the protocol's client sends it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The node at which the client runs.
    pub client: NodeId,
    /// Unique for this client.
    pub timestamp: Timestamp,
    /// The client waits for no request before this one.
    pub oldest_open: Timestamp,
    /// The request.
    pub request: Request,
}

/// An operation with the proof that its client sent it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authenticated {
    /// The operation.
    pub operation: Digested<Operation>,
    /// A MAC for each replica, in the order of the nodes.
    pub macs: Arc<[u64]>,
}

/// The requests of one sequence number.
pub type Batch = Digested<Vec<Authenticated>>;

/// The empty batch, with which a new view fills gaps.
pub(super) static NULL_BATCH: LazyLock<Batch> = LazyLock::new(|| Batch::new(Vec::new()));

/// A vote for a batch at a sequence number in a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Vote {
    /// The view.
    pub view: View,
    /// The sequence number.
    pub seq: Seq,
    /// The batch's digest.
    pub digest: Digest,
}

/// The identity of the state after a sequence number. The default stands for the initial state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The sequence number.
    pub seq: Seq,
    /// The digest of the encoded state.
    pub digest: Digest,
    /// Its length, so that a Byzantine node cannot prolong a transfer forever.
    pub bytes: u64,
}

/// A replica's report when it moves to a later view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewChange {
    /// The view that it moves to.
    pub view: View,
    /// Its low water mark (h in the paper).
    pub stable: Seq,
    /// The checkpoints that it holds (C).
    pub checkpoints: Vec<Checkpoint>,
    /// The batch that it prepared last at each sequence number, in their order (P).
    pub prepared: Vec<Vote>,
    /// Every batch that it pre-prepared, with the last view in which it did, in the same order (Q).
    pub pre_prepared: Vec<Vote>,
}

/// The certificate of a view, from which every replica computes how the view begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewView {
    /// The view.
    pub view: View,
    /// The view-change messages of at least a quorum, in the order of their senders.
    pub changes: Vec<(NodeId, Digested<ViewChange>)>,
}

/// A replica's progress, from which others see what it has missed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The view.
    pub view: View,
    /// Whether it has entered that view.
    pub active: bool,
    /// Its low water mark.
    pub stable: Seq,
    /// The last sequence number that it executed.
    pub executed: Seq,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// A client's request, to all replicas.
    Request(Authenticated),
    /// A replica's reply to a client.
    Reply { timestamp: Timestamp, outcome: Outcome },
    /// The primary's proposal, which counts as its prepare.
    PrePrepare { view: View, seq: Seq, batch: Batch },
    /// The sender has accepted a proposal.
    Prepare(Vote),
    /// The sender knows that a quorum has accepted it.
    Commit(Vote),
    /// The sender holds this state on its disk.
    Checkpoint(Checkpoint),
    /// The sender no longer votes in any earlier view.
    ViewChange(Digested<ViewChange>),
    /// The sender has received view-change messages with these digests from these nodes.
    ViewChangeAck(Vec<(NodeId, Digest)>),
    /// The sender has entered a view with this certificate.
    NewView(Arc<NewView>),
    /// The heartbeat.
    Status(Progress),
    /// The sender knows that these batches are committed.
    Decided(Vec<(Seq, Digest)>),
    /// A request for a committed batch of which the sender has only the digest.
    FetchBatch { seq: Seq, digest: Digest },
    /// The response.
    Batch { seq: Seq, batch: Batch },
    /// A request for a chunk of a checkpoint.
    FetchState {
        seq: Seq,
        /// The first byte that is wanted.
        offset: u64,
    },
    /// The response.
    State {
        seq: Seq,
        /// Where the chunk begins.
        offset: u64,
        data: Vec<u8>,
        /// Whether it is the last one.
        done: bool,
    },
}

/// A record of the write-ahead log. Replaying one twice does no harm. The snapshot is the stable checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The number of times that the node has started.
    Started(u64),
    /// A proposal was accepted; a new view proposes digests without their batches.
    PrePrepared(Vote, Option<Batch>),
    /// A quorum has accepted it.
    Prepared(Vote),
    /// A checkpoint that is not stable yet.
    Checkpoint(Seq, Arc<[u8]>),
    /// The replica left its view with this message.
    ViewChange(Digested<ViewChange>),
    /// It entered a view with this certificate.
    NewView(Arc<NewView>),
}

/// A node's only timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The heartbeat, which also drives retransmissions and timeouts.
    Tick,
}

/// A step that a node records, for invariants, triggers and counterexamples.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// The node started from its last checkpoint.
    Recovered {
        seq: Seq,
        /// A hash of the state after it.
        hash: u64,
    },
    /// A proposal was accepted.
    PrePrepared(Vote),
    /// A quorum has accepted it, and that knowledge is durable.
    Prepared(Vote),
    /// A request took effect.
    Applied {
        seq: Seq,
        client: NodeId,
        timestamp: Timestamp,
    },
    /// A batch was executed.
    Executed {
        seq: Seq,
        digest: Digest,
        /// A hash of the state after it.
        hash: u64,
    },
    /// The replica began a view change.
    LeftView {
        /// The view that it moves to.
        for_view: View,
    },
    /// The replica entered a view.
    EnteredView { view: View, primary: NodeId },
    /// The replica took or fetched a checkpoint.
    Checkpointed { seq: Seq },
    /// A checkpoint became stable, and the log up to it was discarded.
    Stable { seq: Seq },
    /// A fetched checkpoint replaced the replica's state.
    StateInstalled {
        seq: Seq,
        /// A hash of the state after it.
        hash: u64,
    },
}
