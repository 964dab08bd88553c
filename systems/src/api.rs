//! The request and response types that all bundled systems share.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::NodeId;

/// A value in the store. Its JSON form is untagged: `null`, `7`, `"x"`, `[1, 2]`.
// `perjury-sim` exports this type, so it is permanent.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Value {
    /// The key is absent.
    #[default]
    Nil,
    /// An integer.
    Int(i64),
    /// A string.
    Text(Arc<str>),
    /// A list. Clones share it, because it is cloned far more often than it is changed.
    List(Arc<Vec<Value>>),
}

impl From<Vec<Value>> for Value {
    fn from(values: Vec<Value>) -> Self {
        Value::List(Arc::new(values))
    }
}

/// One micro-operation of a transaction.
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
    /// Parses an array such as `["append", key, value]`. As in histories, a read may have `null` in place of its result.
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

    /// The key that it accesses.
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
    /// Replace a key's value if it equals the expected one.
    Cas {
        key: Arc<str>,
        /// The expected value; `Nil` for an absent key.
        expected: Value,
        new: Value,
    },
    /// Delete a key.
    Delete { key: Arc<str> },
    /// Execute several micro-operations atomically.
    Txn(Vec<MicroOp>),
    /// Change the members. Not part of the replicated store.
    Reconfigure(Reconfigure),
    /// Transfer leadership to another node.
    Transfer {
        /// The target, or `None` to let the leader choose.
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

/// A membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reconfigure {
    /// Add a node. It catches up as a learner, then becomes a voter. The response is sent when it is a voter.
    Join(NodeId),
    /// Add a node that never votes.
    Learn(NodeId),
    /// Remove a node.
    Leave(NodeId),
    /// Replace one node with another in a single change. The new node catches up first.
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
    /// The unique client ID.
    pub client: u64,
    /// The request's number, from 1. A client has one open request at a time.
    pub sequence: u64,
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The client's session. Without one, a request that is sent twice may be applied twice.
    pub session: Option<Session>,
    /// The command.
    pub command: Command,
    /// Per-request options.
    pub wish: RequestOptions,
}

impl Request {
    /// A request with default options.
    pub fn new(session: Option<Session>, command: Command) -> Self {
        Request {
            session,
            command,
            wish: RequestOptions::default(),
        }
    }
}

/// Options that override the cluster's settings for one request, in systems that support them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestOptions {
    /// The number of replicas that must store a write.
    pub w: Option<u16>,
    /// The number of replicas that must respond to a read.
    pub r: Option<u16>,
    /// The highest [`Response::position`] that the client has received. A read must not return older state.
    pub seen: Option<u64>,
}

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The node that responded.
    pub node: NodeId,
    /// Its term, ballot number or epoch. 0 in leaderless systems.
    pub term: u64,
    /// The position, in the system's order, of the state that produced the response. 0 if clients need not track it.
    pub position: u64,
    /// The outcome.
    pub result: Result<Reply, Failure>,
    /// The replicas that took part in a successful operation, in quorum systems.
    pub quorum: Option<Box<Quorum>>,
}

/// A version of a key in a leaderless store. The greater one is newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tag {
    /// The counter, or the time, that orders versions.
    pub counter: u64,
    /// The node that issued it, which breaks ties.
    pub node: NodeId,
    /// The incarnation of that node, which keeps versions unique across restarts.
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
    /// The ring epoch in which it was executed.
    pub epoch: u64,
    /// The key's replicas in that epoch.
    pub of: Vec<NodeId>,
    /// During a ring change: the key's previous replicas, of which a quorum is also needed.
    pub before: Vec<NodeId>,
    /// The number of replicas that had to respond.
    pub need: u16,
    /// The version that was written or read.
    pub tag: Option<Tag>,
    /// The replicas that responded and were counted, each with its version at that time.
    pub answers: Vec<(NodeId, Option<Tag>)>,
    /// For a read with write-back: the replicas that stored the result before it was returned.
    pub stored: Vec<NodeId>,
}

/// The result of a successful request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reply {
    /// For a read, the value. For a transaction, a list with one element per micro-operation: the value read, or `Nil`.
    /// Otherwise `Nil`.
    pub value: Value,
    /// The position of the key's last change in the system's order; 0 for a key that was never written, or
    /// where the system has no such order.
    pub version: u64,
}

/// Why a request did not succeed. Each variant is either a definite failure or indeterminate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Failure {
    /// Definitely not applied: the value differed from the expected one.
    Precondition {
        /// The actual value.
        observed: Value,
        version: u64,
    },
    /// Definitely not applied: this node is not the leader, there is no leader, or a leadership transfer is in progress.
    Unavailable {
        /// The likely leader.
        leader: Option<NodeId>,
        reason: String,
    },
    /// Definitely not applied: the request is invalid, such as an append to a string.
    Invalid { reason: String },
    /// Indeterminate: the node timed out or can no longer learn the outcome. The request may take effect now, later or never.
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
