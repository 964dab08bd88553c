//! Requests and responses, and a store that executes them.

use std::fmt;
use std::sync::Arc;

use perjury_systems::api::{self, Command, Failure, MicroOp, Reply};
use perjury_systems::kv::{KvStore, Versioned, at_the_end};
use perjury_systems::{NodeId, Value};
use serde::{Deserialize, Serialize};

/// The ID of a request, unique across nodes and restarts. It may be persisted and sent to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    node: NodeId,
    number: u64,
}

impl RequestId {
    pub(crate) fn new(node: NodeId, local: perjury_systems::RequestId) -> Self {
        RequestId {
            node,
            number: local.0,
        }
    }

    /// The node that received the request, and that has to reply.
    pub fn node(self) -> NodeId {
        self.node
    }

    pub(crate) fn local(self) -> perjury_systems::RequestId {
        perjury_systems::RequestId(self.number)
    }
}

/// `n2-17`
impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.node, self.number)
    }
}

/// A client's operation. A key that was never written holds [`Value::Nil`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are explained by their names")]
pub enum Operation {
    /// Returns the value of a key.
    Read { key: Arc<str> },
    /// Sets a key.
    Write { key: Arc<str>, value: Value },
    /// Sets a key if it holds `expected`. Otherwise the response is [`Response::mismatch`].
    Cas {
        key: Arc<str>,
        expected: Value,
        new: Value,
    },
    /// Sets a key to [`Value::Nil`].
    Delete { key: Arc<str> },
    /// Executes the steps atomically, and returns a list with an item for each: what it read, or [`Value::Nil`].
    Transaction(Vec<Step>),
}

/// A step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are explained by their names")]
pub enum Step {
    /// Reads a key.
    Read { key: Arc<str> },
    /// Sets a key.
    Write { key: Arc<str>, value: Value },
    /// Appends to a list, which is empty at first.
    Append { key: Arc<str>, value: Value },
    /// Adds to an integer, which is 0 at first.
    Add { key: Arc<str>, amount: i64 },
}

/// Converts between two enums whose variants have the same names and fields.
macro_rules! convert {
    ($step:expr, $from:ident => $to:ident) => {
        match $step {
            $from::Read { key } => $to::Read { key },
            $from::Write { key, value } => $to::Write { key, value },
            $from::Append { key, value } => $to::Append { key, value },
            $from::Add { key, amount } => $to::Add { key, amount },
        }
    };
}

impl Operation {
    /// Whether it changes nothing.
    pub fn is_read_only(&self) -> bool {
        match self {
            Operation::Transaction(steps) => steps.iter().all(|step| matches!(step, Step::Read { .. })),
            other => matches!(other, Operation::Read { .. }),
        }
    }

    /// `None` for an operator's command.
    pub(crate) fn from_command(command: Command) -> Option<Self> {
        Some(match command {
            Command::Read { key } => Operation::Read { key },
            Command::Write { key, value } => Operation::Write { key, value },
            Command::Cas { key, expected, new } => Operation::Cas { key, expected, new },
            Command::Delete { key } => Operation::Delete { key },
            Command::Txn(steps) => Operation::Transaction(
                steps
                    .into_iter()
                    .map(|step| convert!(step, MicroOp => Step))
                    .collect(),
            ),
            Command::Reconfigure(_) | Command::Transfer { .. } => return None,
        })
    }

    fn into_command(self) -> Command {
        match self {
            Operation::Read { key } => Command::Read { key },
            Operation::Write { key, value } => Command::Write { key, value },
            Operation::Cas { key, expected, new } => Command::Cas { key, expected, new },
            Operation::Delete { key } => Command::Delete { key },
            Operation::Transaction(steps) => Command::Txn(
                steps
                    .into_iter()
                    .map(|step| convert!(step, Step => MicroOp))
                    .collect(),
            ),
        }
    }
}

/// An operator's request to change the voting members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MembershipChange {
    /// Add a node that was removed earlier. It has kept running, with its log.
    Add(NodeId),
    /// Remove a node.
    Remove(NodeId),
}

/// The response to a request. If the outcome is unknown, do not respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response(Result<Reply, Failure>);

impl Response {
    /// The operation took effect. `value` is what it read, or [`Value::Nil`].
    pub fn ok(value: Value) -> Self {
        Response(Ok(Reply { value, version: 0 }))
    }

    /// A compare-and-set found another value.
    pub fn mismatch(observed: Value) -> Self {
        Response(Err(Failure::Precondition { observed, version: 0 }))
    }

    /// The operation has no effect, and the client should try the given node, or any other.
    pub fn redirect(to: Option<NodeId>) -> Self {
        Response(Err(Failure::Unavailable {
            leader: to,
            reason: "redirected".to_owned(),
        }))
    }

    /// The operation has no effect, and the client should not try it again.
    pub fn failed(reason: impl Into<String>) -> Self {
        Response(Err(Failure::Invalid {
            reason: reason.into(),
        }))
    }

    pub(crate) fn sent_by(self, node: NodeId) -> api::Response {
        api::Response {
            node,
            term: 0,
            position: 0,
            result: self.0,
            quorum: None,
        }
    }
}

/// A key-value store that executes every [`Operation`], for a protocol without a state machine of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Entries", into = "Entries")]
pub struct Store(KvStore);

type Entries = Vec<(Arc<str>, Value)>;

impl Store {
    /// Executes an operation.
    pub fn apply(&mut self, operation: &Operation) -> Response {
        // Position 0 keeps versions out of the history: only the protocol would know them.
        Response(
            self.0
                .apply(0, &operation.clone().into_command(), &mut at_the_end),
        )
    }
}

impl From<Entries> for Store {
    fn from(entries: Entries) -> Self {
        let versioned = |(key, value)| (key, Versioned { value, version: 0 });
        Store(entries.into_iter().map(versioned).collect())
    }
}

impl From<Store> for Entries {
    fn from(store: Store) -> Self {
        store
            .0
            .iter()
            .map(|(key, held)| (key.clone(), held.value.clone()))
            .collect()
    }
}
