//! The runner's inputs and actions.

use std::collections::BTreeMap;
use std::sync::Arc;

use perjury_core::{Quorum, Value};
use perjury_nemesis::{Node, ResolvedFault};
use perjury_verdict::HarnessError;
use perjury_verdict::requests::Contact;
use perjury_verdict::responses::Ambiguity;
pub use perjury_verdict::{ClusterView, FaultEffect, FaultRecord, Notice, Phase};
use perjury_workloads::{Call, Gap};

/// The error of a request that a driver did not report on. Either the node or the driver may hang.
pub const DRIVER_TIMEOUT: &str = "driver-timeout";

/// One request to one node, which the environment sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// Identifies the attempt in its response; unique within the test.
    pub id: u64,
    /// The client connection to use. Attempts of one client never overlap, so they may share a connection. Indexes below the
    /// concurrency are clients; the following ones, one per node, are probes.
    pub client: usize,
    /// The node to send it to.
    pub node: Node,
    /// The call.
    pub call: Call,
    /// The session's client id and sequence number, unique for the lifetime of the cluster. Reads and probes have none. A
    /// request that was definitely rejected is retried with a higher sequence number, and an indeterminate one with the
    /// same.
    pub session: Option<(u64, u64)>,
    /// How long the environment waits for a response before it reports [`Answer::Unknown`], in milliseconds.
    pub timeout_ms: u64,
}

/// The response to an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request succeeded.
    Ok {
        /// The result.
        value: Value,
        /// The value's version.
        version: Option<u64>,
        /// The term, ballot or epoch of the response.
        term: u64,
        /// The replicas that took part, where the system reports them.
        quorum: Option<Arc<Quorum>>,
    },
    /// The request definitely failed, and would fail on any other node.
    Failed {
        /// A short, stable error code, such as `precondition-failed` or `invalid`.
        error: Arc<str>,
        /// The value that a failed compare-and-set saw.
        observed: Option<Value>,
        /// The observed value's version.
        version: Option<u64>,
    },
    /// This attempt definitely had no effect. It may succeed on another node, or later.
    Unavailable {
        /// A short, stable error code, such as `no-leader`, `not-leader` or `connection-refused`.
        error: Arc<str>,
        /// A hint about the leader.
        leader: Option<Node>,
    },
    /// The outcome is indeterminate: the request timed out, or the connection was reset after it was sent.
    Unknown {
        /// A short, stable error code, such as `timeout`, `connection-reset` or `gave-up`.
        error: Arc<str>,
    },
}

/// What a driver knows about an attempt besides its outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Receipt {
    /// The node that handled it, if that is not the one that it was sent to.
    pub responder: Option<Node>,
    /// Whether the node responded.
    pub contact: Contact,
    /// Whether the response could not be interpreted.
    pub is_unreadable: bool,
    /// Which of the operation's equivalent requests was sent.
    pub variant: usize,
    /// The number of the response's form.
    pub form: Option<u16>,
    /// Why its result is no evidence.
    pub ambiguity: Option<Ambiguity>,
    /// Whether the node denied the client's login, or throttled it.
    pub is_refused: bool,
    /// Whether the node rejected the request, in a protocol without status codes.
    pub is_declined: bool,
    /// Whether the protocol is known to have no status codes.
    pub lacks_status: bool,
}

/// An input of the runner.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Input {
    /// All node processes have been started, so probing can begin. This is the first input.
    Started,
    /// An attempt completed.
    Answer {
        attempt: u64,
        /// The response.
        answer: Answer,
    },
    /// A driver reported on an attempt.
    Reported {
        attempt: u64,
        answer: Answer,
        receipt: Receipt,
    },
    /// The time of the last [`Action::Wake`] has come.
    Woke,
    /// Whether the main phase has to wait, because the environment is checking the initial state.
    HoldStart(bool),
    /// The state of the cluster changed.
    View(ClusterView),
    /// The nodes that have not passed their readiness checks since the last heal, each with the reason.
    Unready(BTreeMap<Node, String>),
    /// A fault was injected, or its injection failed.
    Injected {
        id: u32,
        /// Its effect so far, or why the injection failed.
        result: Result<FaultEffect, String>,
    },
    /// A fault was healed, or healing failed.
    Healed {
        id: u32,
        /// Its total effect, or why healing failed, which is a harness error.
        result: Result<FaultEffect, String>,
    },
    /// A node's process exited unexpectedly, which is a failure of the system under test. The main phase ends immediately,
    /// and the node is expected to stay down.
    NodeDied {
        node: Node,
        /// How it exited, followed by the last lines of its log.
        reason: String,
    },
    /// The same failure, but the environment has restarted the node and the test goes on.
    NodeRestarted { node: Node, reason: String },
    /// A fault has damaged the node's data. From now on it may be unavailable, but what it returns must still be right.
    NodeDamaged(Node),
    /// A damaged node has exited and stays down, which is no failure.
    NodeRetired(Node),
    /// A fault counts as healed, but may still have an effect. That would explain why the cluster is unavailable.
    HealUnconfirmed(String),
    /// A part of a fault is still in effect. The test ends without final reads.
    HealIncomplete(String),
    /// A reason why the run cannot be valid.
    Gap(Gap),
    /// A harness error. The test ends as cleanly as it can.
    HarnessError(HarnessError),
    /// The user interrupted the test: heal, stop, and check the history so far.
    Interrupt,
}

/// An action for the environment. Actions must be executed in order.
#[derive(Clone, Debug)]
pub enum Action {
    /// Send a request. Always reply with [`Input::Answer`], even on failure.
    Send(Attempt),
    /// Inject a fault, and reply with [`Input::Injected`].
    Inject {
        /// The fault's id.
        id: u32,
        /// The fault, with its targets resolved.
        fault: ResolvedFault,
    },
    /// Heal a fault, and reply with [`Input::Healed`]. This may arrive before the injection has completed, after it has
    /// failed (any partial effect must be undone), or again after healing failed.
    Heal {
        /// The fault to heal.
        id: u32,
    },
    /// Send [`Input::Woke`] at this time, in nanoseconds since the start. This replaces the previous wake-up.
    Wake(u64),
    /// Pass a notice to the listeners. The test does not depend on it.
    Notice(Notice),
    /// The test is over: stop the cluster. The last action.
    Finish,
}
