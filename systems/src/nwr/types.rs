//! Messages, log records and the other types of the protocol.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::{Reconfigure, Tag, Value};
use crate::digest::digest;
use crate::replica::{Lsn, NodeId, RequestId};
use crate::vec_map::VecMap;

/// The number of a ring view. Odd numbers are changes in progress.
pub type Epoch = u64;

/// The ID of a coordinator's operation or query, which all its messages carry.
pub type Ticket = u64;

/// A disk's ID, chosen at random when an empty disk is first used.
pub type Disk = u64;

/// A version vector: the number of included writes of each actor (Parker et al., 1983). An actor is one incarnation of
/// a node.
pub type Clock = VecMap<(NodeId, u32), u64>;

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The version's ID, and its order if versions are totally ordered.
    pub tag: Tag,
    /// The value, or `Nil` for a tombstone.
    pub value: Value,
    /// Its version vector, or empty if vectors are not used.
    pub clock: Arc<Clock>,
}

/// A replica's versions of a key: one version or several siblings. Empty if the key was never written.
pub type Cell = Vec<Version>;

/// The newest version of a cell by its tag.
pub fn newest_tag(cell: &[Version]) -> Option<Tag> {
    cell.iter().map(|version| version.tag).max()
}

/// Whether the cell is empty or has only a tombstone.
pub fn is_removed(cell: &[Version]) -> bool {
    cell.iter().all(|version| version.value == Value::Nil)
}

/// A hash of a cell.
pub fn cell_digest(key: &str, cell: &[Version]) -> u64 {
    digest(&(key, cell))
}

/// A summary of the tombstones that a replica has purged, sent with its response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgottenRemovals {
    /// If the replica has no value: the greatest counter of a purged tombstone.
    pub greatest: u64,
    /// The number of purges, counted from a random start for each incarnation.
    pub times: u64,
}

/// The members of the ring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingView {
    /// Rises with every change.
    pub epoch: Epoch,
    /// The members, in order.
    pub members: Vec<NodeId>,
    /// During a ring change: the previous members, in order.
    pub before: Option<Vec<NodeId>>,
    /// During a ring change: whether every member has fetched its data. The new members then serve reads. The previous
    /// members still store writes, because some may not know this yet and still serve reads.
    pub settled: bool,
    /// During a ring change: the members that lost their data.
    pub renewed: Vec<NodeId>,
}

impl RingView {
    /// The members that serve reads: the previous ones, until all members have fetched their data.
    pub fn readers(&self) -> &[NodeId] {
        match &self.before {
            Some(before) if !self.settled => before,
            _ => &self.members,
        }
    }

    /// The members that can be relied on: the previous ones, until the change is complete.
    pub fn agreed_members(&self) -> &[NodeId] {
        self.before.as_deref().unwrap_or(&self.members)
    }
}

/// A message between nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// Requests the receiver's versions of a key.
    Ask {
        /// The operation's ID.
        ticket: Ticket,
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        key: Arc<str>,
    },
    /// The response to `Ask`.
    Answer {
        /// The operation's ID.
        ticket: Ticket,
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        /// The versions.
        cell: Cell,
        /// Whether it is a tombstone that all replicas have, or have since purged.
        known_to_all: bool,
        /// The sender's purged tombstones.
        forgotten: ForgottenRemovals,
    },
    /// Requests that the receiver store versions, unless it has newer ones.
    Store {
        /// The operation's ID, or 0 if no response is expected.
        ticket: Ticket,
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        key: Arc<str>,
        cell: Cell,
        /// The epoch in which the version was chosen.
        chosen: Epoch,
        /// The intended replica, if the receiver is to keep this as a hint.
        hint_for: Option<NodeId>,
    },
    /// The sender has stored the version, or has a newer one.
    Stored {
        /// The operation's ID.
        ticket: Ticket,
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        /// The sender's newest version of the key. For a fallback node, the hinted version.
        tag: Option<Tag>,
        /// The intended replica, if the sender keeps this as a hint.
        hint_for: Option<NodeId>,
    },
    /// The sender has another view, or is not ready.
    Refused {
        /// The operation's ID.
        ticket: Ticket,
        view: RingView,
    },
    /// Delivers a hint.
    Hint {
        /// The hint's ID.
        ticket: Ticket,
        key: Arc<str>,
        cell: Cell,
    },
    /// A hint arrived.
    HintTaken {
        /// The hint's ID.
        ticket: Ticket,
    },
    /// All replicas have this tombstone.
    Removed { key: Arc<str>, tag: Tag },
    /// The sender received a version that may be older than a purged tombstone, and requests the receiver's current versions.
    Doubt {
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        key: Arc<str>,
        /// The sender's purge count at the time of the request.
        forgets: u64,
    },
    /// The response to `Doubt`.
    Sure {
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        key: Arc<str>,
        /// The purge count from the request.
        forgets: u64,
        /// The versions. Empty for a tombstone that all replicas have, or have since purged.
        cell: Cell,
    },
    /// The sender's view of the members.
    View(RingView),
    /// Change the members.
    Change {
        /// The request's ID.
        ticket: Ticket,
        change: Reconfigure,
    },
    /// The outcome.
    Changed {
        /// The request's ID.
        ticket: Ticket,
        /// The reason, if the change was permanently rejected.
        refused: Option<String>,
    },
    /// The sender lost its data and asks to be readmitted.
    Renew { disk: Disk },
    /// The sender has fetched all its data for this view.
    Synced { epoch: Epoch },
    /// Requests the next part of the data that the sender must store.
    Pull {
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        /// The last key that was received.
        after: Option<Arc<str>>,
    },
    /// The response to `Pull`. More parts follow unless `last` is set.
    Part {
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        /// The key after which this part begins.
        after: Option<Arc<str>>,
        /// The keys and their versions.
        cells: Vec<(Arc<str>, Cell)>,
        /// Whether this is the last part.
        last: bool,
        /// The greatest counter of a tombstone that the sender has purged.
        forgotten: u64,
    },
    /// Registers the sender's disk, and asks whether it is the first one known for the sender.
    Hello {
        disk: Disk,
        /// Whether the sender has restored its data, so that this disk replaces its earlier one.
        again: bool,
    },
    /// The response to `Hello`.
    Known {
        /// The disk in the request.
        disk: Disk,
        /// Whether no other one is known.
        first: bool,
        /// The view of the members.
        view: RingView,
    },
    /// Merkle-tree hashes of the keys that both nodes must store, at one position of the tree (0: the branches; i + 1:
    /// the leaves of branch i).
    Tree {
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        at: u8,
        hashes: Vec<u64>,
    },
    /// The contents of a leaf of the tree.
    Leaf {
        /// The epoch of the view that the exchange belongs to.
        epoch: Epoch,
        leaf: u8,
        /// All keys there.
        cells: Vec<(Arc<str>, Cell)>,
        /// Whether the receiver should send its own contents in return.
        reply: bool,
    },
}

/// A record of the write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Record {
    /// This disk.
    Identity(Identity),
    /// The view of the members.
    View(RingView),
    /// A key's versions.
    Cell {
        key: Arc<str>,
        /// All its versions. An empty cell drops the key.
        cell: Cell,
    },
    /// Tombstones up to this counter were purged.
    Forgotten(u64),
    /// All data for this view was fetched.
    Synced(Epoch),
    /// A hint was stored.
    Hint {
        /// The intended replica.
        node: NodeId,
        key: Arc<str>,
        cell: Cell,
    },
    /// A hint was delivered and dropped.
    HandedOver {
        /// The intended replica.
        node: NodeId,
        key: Arc<str>,
        cell: Cell,
    },
}

/// The durable identity of this node's disk, and the known disks of other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// This disk.
    pub disk: Disk,
    /// Whether the node may respond as a replica.
    pub ready: bool,
    /// The disks that other nodes have registered here.
    pub known: VecMap<NodeId, Disk>,
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Retry the replicas that have not responded.
    Retry,
    /// Run anti-entropy, deliver hints and purge tombstones.
    Repair,
    /// Continue a ring change, or the steps to become ready.
    Change,
}

/// The kind of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationKind {
    /// A read.
    Read,
    /// A write or a delete.
    Write,
    /// An addition to a set.
    Add,
}

/// A step that a node records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// It started.
    Recovered {
        epoch: Epoch,
        /// How many keys it holds.
        keys: u64,
        /// Whether its disk was empty.
        empty: bool,
    },
    /// It accepted a client's operation.
    Began {
        id: RequestId,
        key: Arc<str>,
        /// The kind of operation.
        kind: OperationKind,
    },
    /// It chose a version for a write.
    Tagged {
        id: RequestId,
        key: Arc<str>,
        tag: Tag,
        /// The versions that it replaces, if siblings are possible.
        replaces: Vec<Tag>,
    },
    /// A replica's versions of a key changed.
    Wrote {
        /// The position of the record.
        at: Lsn,
        key: Arc<str>,
        /// All versions, each with a hash of its value.
        versions: Vec<(Tag, u64)>,
    },
    /// A replica's response was counted for a write.
    Counted {
        id: RequestId,
        key: Arc<str>,
        tag: Tag,
        replica: NodeId,
    },
    /// An operation succeeded.
    Done {
        id: RequestId,
        key: Arc<str>,
        /// The kind of operation.
        kind: OperationKind,
        epoch: Epoch,
        of: Vec<NodeId>,
        /// During a ring change: the key's previous replicas.
        before: Vec<NodeId>,
        /// The quorum size.
        need: u16,
        /// Those that were counted, with their versions.
        answers: Vec<(NodeId, Option<Tag>)>,
        /// The version written or returned.
        tag: Option<Tag>,
        /// The replicas that the reader confirmed to have the returned version.
        stored: Vec<NodeId>,
    },
    /// An operation was abandoned.
    GaveUp {
        id: RequestId,
        /// How many replicas stored it, if any may have.
        stored: Option<u16>,
    },
    /// A reader sent a repair to a replica.
    Repaired { key: Arc<str>, replica: NodeId },
    /// A hint was stored for an unresponsive replica.
    Hinted {
        /// The log position at which the hint is durable.
        at: Lsn,
        key: Arc<str>,
        replica: NodeId,
        /// The newest version in the hint.
        tag: Option<Tag>,
    },
    /// A hint was delivered.
    HandedOver {
        key: Arc<str>,
        replica: NodeId,
        /// The newest version in the hint.
        tag: Option<Tag>,
    },
    /// Another replica holds other versions in this leaf of the tree.
    Differed { peer: NodeId, leaf: u8 },
    /// A tombstone was purged.
    Forgot { key: Arc<str>, tag: Tag },
    /// It adopted a new view.
    Adopted {
        view: RingView,
        /// The replicas of some sample keys in that view, by the node's own ring.
        sample: Vec<Vec<NodeId>>,
    },
    /// A replica served a request of a different view.
    ServedOther { epoch: Epoch, mine: Epoch },
    /// It has fetched all its data for a view.
    CaughtUp { epoch: Epoch },
    /// Other nodes know a different disk for it.
    Amnesiac,
}
