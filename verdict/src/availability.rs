//! Measurements of a cluster's availability: outages, failovers and recovery times.

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

/// The availability of the cluster during a run. Times are nanoseconds since the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// The longest time in which a majority was connected, writes were attempted, and none succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<Outage>,
    /// The leader changes of an external system.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failovers: Vec<ObservedFailover>,
    /// The faults that outlasted its failover time without the other nodes taking over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed_failovers: Vec<MissedFailover>,
    /// Set if a fault caused an outage of more than twice the declared failover time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_failover: Option<LateFailover>,
    /// A long outage that nothing in the system file limits or explains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undeclared_outage: Option<Outage>,
}

/// An outage that far exceeded a system file's `failover`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateFailover {
    /// Its part during one fault.
    pub outage: Outage,
    /// The declared time, in milliseconds.
    pub declared_ms: u64,
}

/// A time without a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// When it began.
    pub at: u64,
    /// How long it lasted.
    pub lasted_ns: u64,
}

impl Outage {
    /// From this length on, an outage is worth a remark.
    pub const LONG_NS: u64 = 5_000_000_000;

    /// The line of a system file with which it would fail the test.
    pub fn limiting_line(self) -> String {
        format!("max_outage = \"{}s\"", (self.lasted_ns / 2_000_000_000).max(1))
    }
}

/// A change of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedFailover {
    /// When it was seen.
    pub at: u64,
    /// The previous leader.
    pub from: Node,
    /// The new leader.
    pub to: Node,
}

/// A fault that left a majority, which did not take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedFailover {
    /// The fault's id.
    pub fault: u32,
    /// How long it lasted.
    pub waited_ns: u64,
}

/// The time that a node took to recover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The node.
    pub node: Node,
    /// The time since all faults were healed, in nanoseconds; `None` if the node did not recover within the limit.
    pub after: Option<u64>,
    /// The evidence that it recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<RecoveryEvidence>,
}

/// How a node that was ready responded to its probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecoveryEvidence {
    /// It served the request.
    Served,
    /// Another node served it: the leader that it named, or a node of the clients' role.
    Delegated,
    /// It rejected the request as a healthy follower does, and another node served one.
    Rejected,
}
