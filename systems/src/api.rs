//! The request and response types that all bundled systems share.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::replica::NodeId;

/// A value of the store. In JSON it is itself: `null`, `7`, `"x"`, `[1, 2]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Value {
    /// The key is absent.
    #[default]
    Nil,
    /// An integer.
    Int(i64),
    /// A text.
    Text(Arc<str>),
    /// A list: shared by all copies, since it is copied far more often than it is changed.
    List(Arc<Vec<Value>>),
}

impl From<Vec<Value>> for Value {
    fn from(values: Vec<Value>) -> Self {
        Value::List(Arc::new(values))
    }
}

/// One part of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum MicroOp {
    /// Read the key.
    Read { key: Arc<str> },
    /// Replace the key's value.
    Write { key: Arc<str>, value: Value },
    /// Append to the key's list; an absent key is an empty list.
    Append { key: Arc<str>, value: Value },
    /// Add to the key's integer; an absent key is 0. Not idempotent.
    Add {
        key: Arc<str>,
        /// The amount.
        amount: i64,
    },
}

impl MicroOp {
    /// Reads `["append", key, value]` and its like. A read may have `null` in the place of what it will see, as in histories.
    pub fn from_value(part: &Value) -> Option<Self> {
        let Value::List(words) = part else { return None };
        let [Value::Text(name), Value::Text(key), rest @ ..] = &words[..] else {
            return None;
        };
        let key = Arc::clone(key);
        match (&**name, rest.first().cloned()) {
            _ if rest.len() > 1 => None,
            ("read" | "r", None | Some(Value::Nil)) => Some(MicroOp::Read { key }),
            ("write" | "w", Some(value)) => Some(MicroOp::Write { key, value }),
            ("append", Some(value)) => Some(MicroOp::Append { key, value }),
            ("add", Some(Value::Int(amount))) => Some(MicroOp::Add { key, amount }),
            _ => None,
        }
    }

    /// The key that it is about.
    pub fn key(&self) -> &Arc<str> {
        match self {
            MicroOp::Read { key }
            | MicroOp::Write { key, .. }
            | MicroOp::Append { key, .. }
            | MicroOp::Add { key, .. } => key,
        }
    }
}

/// A client's command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Command {
    /// Read a key.
    Read { key: Arc<str> },
    /// Replace a key's value.
    Write { key: Arc<str>, value: Value },
    /// Replace a key's value if it is what the client expects.
    Cas {
        key: Arc<str>,
        /// The expected value; `Nil` for an absent key.
        expected: Value,
        new: Value,
    },
    /// Remove a key.
    Delete { key: Arc<str> },
    /// Do several things at once, or none.
    Txn(Vec<MicroOp>),
    /// Change the members. Not part of the replicated store.
    Reconfigure(Reconfigure),
    /// Hand leadership to another node.
    Transfer {
        /// To whom; none lets the leader choose.
        to: Option<NodeId>,
    },
}

impl Command {
    /// Whether it changes nothing.
    pub(crate) fn reads_only(&self) -> bool {
        match self {
            Command::Read { .. } => true,
            Command::Txn(parts) => parts.iter().all(|part| matches!(part, MicroOp::Read { .. })),
            _ => false,
        }
    }
}

/// A change of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reconfigure {
    /// Add a node: it catches up without a vote first, then becomes a voter. The answer comes when it votes.
    Join(NodeId),
    /// Add a node that never votes.
    Learn(NodeId),
    /// Remove a node.
    Leave(NodeId),
    /// Put one node in another's place, in one change: the new one catches up first.
    Replace {
        /// The node that leaves.
        leaves: NodeId,
        /// The node that joins.
        joins: NodeId,
    },
}

/// A client's session: a request that is retried under the same client and sequence is applied once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The client, unique.
    pub client: u64,
    /// Counts the client's requests from 1; one is open at a time.
    pub sequence: u64,
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The client's session; none for a request that may be applied twice if it is sent twice.
    pub session: Option<Session>,
    /// The command.
    pub command: Command,
    /// How it wants it, where the system leaves a choice.
    pub wish: RequestOptions,
}

impl Request {
    /// A request that leaves every choice to the cluster.
    pub fn new(session: Option<Session>, command: Command) -> Self {
        Request {
            session,
            command,
            wish: RequestOptions::default(),
        }
    }
}

/// A client's options for one request, where the system leaves a choice; it is the cluster's choice otherwise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestOptions {
    /// How many replicas have to store a write.
    pub w: Option<u16>,
    /// How many replicas have to answer a read.
    pub r: Option<u16>,
    /// The furthest [`Response::position`] that the client was told: nothing older may be read for it.
    pub seen: Option<u64>,
}

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The node that answered.
    pub node: NodeId,
    /// Its term, ballot number or epoch; 0 where nobody leads others.
    pub term: u64,
    /// How far in the system's order the state was that it answered from; 0 where a client need not tell what it has seen.
    pub position: u64,
    /// The outcome.
    pub result: Result<Reply, Failure>,
    /// Which replicas took part in a success, where the system asks several.
    pub quorum: Option<Box<Quorum>>,
}

/// A version of a key in a store without a leader: the greater one is the newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tag {
    /// The counter, or the time, that orders versions.
    pub counter: u64,
    /// The node that gave it out: it breaks ties.
    pub node: NodeId,
    /// The life of that node in which it was given out: it keeps versions apart.
    pub life: u32,
}

impl std::fmt::Display for Tag {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "version {}.{}", self.counter, self.node)
    }
}

/// The replicas that took part in a successful operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// The epoch of the ring under which it was carried out.
    pub epoch: u64,
    /// The key's replicas in that epoch.
    pub of: Vec<NodeId>,
    /// Those that it had before, while the ring changes: then enough of both have to answer.
    pub before: Vec<NodeId>,
    /// How many replicas had to answer.
    pub need: u16,
    /// The version that was written, or that the value read has.
    pub tag: Option<Tag>,
    /// Those that answered and were counted, each with the version that it then had.
    pub answers: Vec<(NodeId, Option<Tag>)>,
    /// For a read that was written back: those that stored what it returned, before it returned.
    pub stored: Vec<NodeId>,
}

/// A success.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reply {
    /// Read: the value. Txn: a list with the value read, or `Nil`, for each part. Otherwise `Nil`.
    pub value: Value,
    /// The position of the key's last change in the system's order; 0 for a key that was never written, or
    /// where the system has no such order.
    pub version: u64,
}

/// Why a request did not succeed. Each tells definite from indefinite.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Failure {
    /// Compared and differed: surely not applied.
    Precondition {
        /// The value that was there.
        observed: Value,
        version: u64,
    },
    /// Surely not applied: this node does not lead, or there is no leader, or it is handing over.
    Unavailable {
        /// The node that may lead.
        leader: Option<NodeId>,
        reason: String,
    },
    /// Surely not applied: the request makes no sense, such as appending to a text.
    Invalid { reason: String },
    /// Gave up waiting, or lost the means to learn the outcome: it may or may not be applied, now or later.
    Indefinite { reason: String },
}

impl Failure {
    /// A failure whose request may or may not be applied.
    pub(crate) fn unknown(reason: &str) -> Self {
        Failure::Indefinite {
            reason: reason.to_owned(),
        }
    }
}
