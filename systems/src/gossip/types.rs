//! Messages, log records and the other types of the protocol.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::members::{Admission, Roster};
use crate::api::{Tag, Value};
use crate::digest::digest;
use crate::observation::Health;
use crate::replica::{Lsn, NodeId};

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The version's ID and order. The greater one is newer.
    pub tag: Tag,
    /// The value, or `Nil` for a tombstone.
    pub value: Value,
    /// A hash of key, version and value, computed once by the node that took the write.
    pub checksum: u32,
}

impl Entry {
    /// A new version of a key.
    pub fn new(key: &str, tag: Tag, value: Value) -> Self {
        let checksum = digest(&(key, tag, &value)) as u32;
        Entry { tag, value, checksum }
    }

    /// Whether the checksum matches.
    pub fn is_intact(&self, key: &str) -> bool {
        *self == Entry::new(key, self.tag, self.value.clone())
    }

    /// A hash of the value.
    pub fn digest(&self) -> u64 {
        digest(&self.value)
    }
}

/// A range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// The exclusive lower bound, if any.
    pub after: Option<Arc<str>>,
    /// The inclusive upper bound, if any.
    pub until: Option<Arc<str>>,
}

/// Keys with their versions, in key order.
pub type Versions = Arc<[(Arc<str>, Tag)]>;

/// SWIM: the health of one incarnation of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The member.
    pub node: NodeId,
    /// Its incarnation.
    pub incarnation: u32,
    /// Its health.
    pub health: Health,
}

/// A message between nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// New entries, spread as rumours.
    Rumours {
        /// The entries.
        entries: Vec<(Arc<str>, Entry)>,
    },
    /// Feedback on rumours.
    Heard {
        /// Each rumour's key and version, and whether the sender already knew it.
        rumours: Vec<(Arc<str>, Tag, bool)>,
    },
    /// The sender's versions, with a request for newer entries.
    Digest {
        /// The range of keys.
        span: KeyRange,
        known: Versions,
        /// Whether the receiver should only send its newer entries, without requesting the sender's.
        pull: bool,
    },
    /// The response to a digest.
    Newer {
        /// The sender's newer entries.
        entries: Vec<(Arc<str>, Entry)>,
        /// The keys for which the sender requests the receiver's newer entries.
        wanted: Vec<Arc<str>>,
    },
    /// Entries of the sender.
    Entries { entries: Vec<(Arc<str>, Entry)> },
    /// An operator asked the sender to admit the receiver.
    Meet {
        /// Matches the response to this attempt.
        nonce: u64,
        roster: Box<Roster>,
    },
    /// The response to `Meet`.
    Met {
        /// The attempt's nonce.
        nonce: u64,
        /// False if the attempt named an outdated admission.
        admitted: bool,
        roster: Box<Roster>,
    },
    /// The sender's roster, which may differ from the receiver's.
    Members {
        roster: Box<Roster>,
        /// Whether the sender wants the receiver's in return.
        pull: bool,
    },
    /// SWIM's ping.
    Probe {
        /// Matches the response to the probe.
        nonce: u64,
        /// The member on whose behalf it is sent.
        origin: Option<NodeId>,
        /// A hash of the sender's roster.
        roster: u64,
        /// Piggybacked updates.
        updates: Vec<Update>,
    },
    /// SWIM's request to probe a member on the sender's behalf.
    ProbeFor {
        /// The nonce of the sender's own probe.
        nonce: u64,
        target: NodeId,
    },
    /// The response to `Probe`.
    Ack {
        /// The probe's nonce.
        nonce: u64,
        /// The member to forward the response to.
        origin: Option<NodeId>,
        /// Piggybacked updates.
        updates: Vec<Update>,
    },
    /// A heartbeat.
    Ping {
        /// A hash of the sender's roster.
        roster: u64,
        /// The gossip section: other members as the sender sees them.
        about: Vec<(NodeId, Health)>,
    },
    /// The response to `Ping`.
    Pong { about: Vec<(NodeId, Health)> },
    /// A majority suspects this node.
    Failed { node: NodeId },
}

/// A record of the write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A key's new entry.
    Entry {
        /// The key.
        key: Arc<str>,
        /// The entry.
        entry: Entry,
    },
    /// A tombstone was purged.
    Forgotten(Arc<str>),
    /// The members changed.
    Roster(Roster),
    /// The node raised its incarnation.
    Incarnation(u32),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Spread rumours.
    Spread,
    /// Run anti-entropy and purge tombstones.
    Compare,
    /// Run failure detection.
    Ping,
    /// SWIM: ask others to probe a member that has not responded.
    Indirect,
}

/// A step that a node records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// It started.
    Recovered {
        /// How many keys it holds.
        keys: u64,
        /// Whether its disk was empty.
        empty: bool,
    },
    /// It stored a new version of a key.
    Held {
        /// The position of the record.
        at: Lsn,
        key: Arc<str>,
        tag: Tag,
        /// A hash of its value.
        value: u64,
        /// Whether the version is a tombstone.
        removes: bool,
        /// The sender; none for a client.
        from: Option<NodeId>,
    },
    /// It kept its own version of a key instead of another one.
    Ignored {
        key: Arc<str>,
        /// The version that it was sent.
        tag: Tag,
        /// The version that it kept.
        held: Tag,
    },
    /// It sent one round of rumours.
    Spread {
        /// Messages sent.
        messages: u64,
    },
    /// It began an exchange with a digest.
    Compared,
    /// A rumour ended.
    Cooled {
        key: Arc<str>,
        tag: Tag,
        /// The number of peers that already knew it.
        knew: u32,
    },
    /// Another node requested newer entries.
    Asked {
        peer: NodeId,
        /// The number of keys requested.
        wanted: u64,
        /// The number of entries sent.
        sent: u64,
    },
    /// A tombstone was purged.
    Forgot { key: Arc<str>, tag: Tag },
    /// Its roster changed.
    Listed {
        peer: NodeId,
        /// The member's new roster entry.
        admission: Admission,
    },
    /// It claimed the ownership.
    Claimed {
        /// The configuration epoch of the claim.
        epoch: u64,
    },
    /// It raised its incarnation.
    Incarnated { incarnation: u32 },
    /// It learned a newer incarnation of a member.
    Learned { peer: NodeId, incarnation: u32 },
    /// It sent a gossip section while it suspected a member.
    Reported {
        /// Members that it suspects.
        suspects: u64,
        /// Those of them that the section names.
        named: u64,
    },
    /// A node did not respond in time.
    Suspected { peer: NodeId },
    /// It declared a node failed.
    Failed {
        peer: NodeId,
        /// Whether it suspects that node itself.
        suspected: bool,
        /// The members with a recent report, including this one.
        reporters: Vec<NodeId>,
        /// How many members there are.
        members: u64,
        /// The number of members that it notified.
        told: u64,
    },
    /// It considers a node dead.
    Believed { peer: NodeId },
    /// It considers a node alive again.
    TakenBack { peer: NodeId },
}
