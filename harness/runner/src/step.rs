//! The runner's inputs and actions.

use std::collections::BTreeMap;
use std::sync::Arc;

use perjury_checker::{Event, Quorum, Value};
use perjury_nemesis::faults::failpoint::describe_points;
use perjury_nemesis::{Node, ResolvedFault};
use perjury_workloads::{Call, Gap};
use serde::{Deserialize, Serialize};

use crate::harness_error::HarnessError;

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

/// The state of the cluster as the environment observes it. It is sent whenever it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterView {
    /// The node that claims leadership in the highest term, with that term. The term is 0 if it is unknown.
    pub leader: Option<(Node, u64)>,
    /// The nodes whose processes are running.
    pub up: Vec<Node>,
}

/// Evidence of whether a fault took effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEffect {
    /// Whether the fault took effect.
    #[serde(rename = "bit")]
    pub took_effect: bool,
    /// For partitions and packet faults: the number of affected packets on each directed link.
    pub links: Vec<(perjury_nemesis::Link, u64)>,
    /// A human-readable summary, such as `dropped 312 packets on 6 links` or `lost 14 records`.
    pub evidence: String,
    /// The failpoints at which it took effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub points: Vec<String>,
}

impl FaultEffect {
    /// An effect that names no links.
    pub fn new(took_effect: bool, evidence: String) -> Self {
        FaultEffect {
            took_effect,
            points: Vec::new(),
            links: Vec::new(),
            evidence,
        }
    }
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
    /// An attempt completed on a different node than it was sent to.
    Redirected {
        attempt: u64,
        node: Node,
        answer: Answer,
    },
    /// The time of the last [`Action::Wake`] has come.
    Woke,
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

/// An event for listeners such as the terminal, the history file and the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "notice")]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Notice {
    /// A phase begins.
    Phase {
        phase: Phase,
        /// When, in nanoseconds since the start.
        at: u64,
    },
    /// The next event of the history.
    Event(Event),
    /// A fault's record changed.
    Fault(FaultRecord),
    /// The state of the cluster changed.
    View {
        /// When, in nanoseconds since the start.
        at: u64,
        view: ClusterView,
    },
    /// A node is available again after healing.
    Recovered {
        node: Node,
        /// The time since all faults were healed, in nanoseconds.
        after: u64,
    },
    /// A node's process exited unexpectedly.
    NodeDied {
        /// When, in nanoseconds since the start.
        at: u64,
        node: Node,
        reason: String,
    },
    /// A harness error.
    #[serde(rename = "trouble")]
    HarnessError {
        /// When, in nanoseconds since the start.
        at: u64,
        problem: String,
    },
}

/// The phases of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Waiting for the cluster to become available.
    Start,
    /// Clients run operations while the nemesis injects faults.
    Main,
    /// All faults are being healed.
    Heal,
    /// Waiting for every node to recover.
    Recover,
    /// Final reads.
    Final,
    /// The test has ended.
    Done,
}

/// The record of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// The id in the plan.
    pub id: u32,
    /// The kind under which coverage counts it: `partition`, `kill`, `pause`, `clock`, `packets`, `disk`, `membership`,
    /// `corruption`, `upgrade`, `lost-response`, or the name of a fault that the system file defines.
    pub kind: String,
    /// A human-readable description, such as `{n1,n2} | {n3,n4,n5}` or `kill n3 (leader)`.
    pub description: String,
    /// The fault with its targets.
    pub fault: ResolvedFault,
    /// When it was injected, in nanoseconds since the start.
    pub injected_at: Option<u64>,
    /// When it was healed.
    pub healed_at: Option<u64>,
    /// The known effect of the fault.
    #[serde(rename = "bite")]
    pub effect: FaultEffect,
    /// Why it could not be injected or healed.
    pub error: Option<String>,
}

impl FaultRecord {
    /// The description with the failpoints, which are known only after the history has recorded the fault.
    pub fn label(&self) -> String {
        self.description.clone() + &describe_points(&self.effect.points)
    }

    /// The description with the kind of fault, such as `partition {n1,n2} | {n3,n4,n5}` or `kill n3 (leader)`.
    pub fn in_words(&self) -> String {
        match self.fault {
            ResolvedFault::Cut { .. } => format!("{} {}", self.kind, self.description),
            // The other descriptions already name the kind.
            _ => self.label(),
        }
    }
}
