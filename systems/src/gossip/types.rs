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
    /// Names it, and orders it: the greater one is the newer.
    pub tag: Tag,
    /// The value; `Nil` for a key that was removed.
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

/// A stretch of the keys, in their order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// After this one; from the first, if there is none.
    pub after: Option<Arc<str>>,
    /// Up to and with this one; to the last, if there is none.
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
    /// Have you heard?
    Rumours {
        /// What is new.
        entries: Vec<(Arc<str>, Entry)>,
    },
    /// This is how new it was to me.
    Heard {
        /// Each rumour by its version, and whether I knew it.
        rumours: Vec<(Arc<str>, Tag, bool)>,
    },
    /// This is what I hold: what do you hold that is newer?
    Digest {
        /// Of which keys.
        span: KeyRange,
        known: Versions,
        /// Tell me only what is newer at yours, and do not ask for what is newer at mine.
        pull: bool,
    },
    /// This is newer; and this I want from you.
    Newer {
        /// What is newer.
        entries: Vec<(Arc<str>, Entry)>,
        /// Keys of which the receiver holds something newer.
        wanted: Vec<Arc<str>>,
    },
    /// This is what I hold.
    Entries { entries: Vec<(Arc<str>, Entry)> },
    /// An operator asked the sender to admit the receiver.
    Meet {
        /// Matches the answer to this attempt.
        nonce: u64,
        roster: Box<Roster>,
    },
    /// The answer to `Meet`.
    Met {
        /// That of the attempt.
        nonce: u64,
        /// False if the attempt named an outdated admission.
        admitted: bool,
        roster: Box<Roster>,
    },
    /// The sender's roster, which differs from the receiver's or may.
    Members {
        roster: Box<Roster>,
        /// Whether the sender wants the receiver's in return.
        pull: bool,
    },
    /// SWIM's ping.
    Probe {
        /// Matches the answer to the probe.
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
        /// That of the sender's own probe.
        nonce: u64,
        target: NodeId,
    },
    /// The answer to `Probe`.
    Ack {
        /// That of the probe.
        nonce: u64,
        /// The member to pass the answer on to.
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
    /// The answer to `Ping`.
    Pong { about: Vec<(NodeId, Health)> },
    /// A majority suspects this node.
    Failed { node: NodeId },
}

/// A record of the write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// What is held of a key.
    Entry {
        /// The key.
        key: Arc<str>,
        /// The entry.
        entry: Entry,
    },
    /// A removal was kept for long enough.
    Forgotten(Arc<str>),
    /// The members changed.
    Roster(Roster),
    /// The node raised its incarnation.
    Incarnation(u32),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Tell rumours.
    Spread,
    /// Compare what is held with another node; forget removals.
    Compare,
    /// See who is alive.
    Ping,
    /// SWIM: ask others to probe a member that has not answered.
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
    /// It holds another version of a key from now on.
    Held {
        /// The position of the record.
        at: Lsn,
        key: Arc<str>,
        tag: Tag,
        /// A hash of its value.
        value: u64,
        /// Whether the key is removed.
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
    /// It told its rumours for one round.
    Spread {
        /// Messages sent.
        messages: u64,
    },
    /// It began an exchange with a digest.
    Compared,
    /// A rumour is told no more.
    Cooled {
        key: Arc<str>,
        tag: Tag,
        /// How many had known it already.
        knew: u32,
    },
    /// Another node asked for what is newer here.
    Asked {
        peer: NodeId,
        /// For how many keys.
        wanted: u64,
        /// How many it was sent.
        sent: u64,
    },
    /// A removal is forgotten.
    Forgot { key: Arc<str>, tag: Tag },
    /// Its roster changed.
    Listed {
        peer: NodeId,
        /// What the roster says of it now.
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
    /// It sent a gossip section while it suspected somebody.
    Reported {
        /// Members that it suspects.
        suspects: u64,
        /// Those of them that the section names.
        named: u64,
    },
    /// A node did not answer in time.
    Suspected { peer: NodeId },
    /// It found that a node has failed.
    Failed {
        peer: NodeId,
        /// Whether it does not answer here.
        suspected: bool,
        /// The members that said so lately, this one included.
        reporters: Vec<NodeId>,
        /// How many members there are.
        members: u64,
        /// How many of them it told.
        told: u64,
    },
    /// It takes a node for dead.
    Believed { peer: NodeId },
    /// It no longer suspects a node or takes it for dead.
    TakenBack { peer: NodeId },
}
