//! The results of a test: violations, system failures, coverage and harness errors.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use perjury_checker::words::duration;
use perjury_checker::{Finding, History, Verdict};
use perjury_nemesis::{Node, Plan};
use perjury_workloads::{Coverage, Workload};
use serde::{Deserialize, Serialize};

use crate::exit;
use crate::harness_error::HarnessError;
use crate::step::{FaultRecord, Phase};

/// A failure of the system under test that is detected without checking the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "failure")]
pub enum Failure {
    /// A node's process exited unexpectedly.
    NodeDied {
        /// The node.
        node: Node,
        /// When, in nanoseconds since the start.
        at: u64,
        /// How it exited, followed by the last lines of its log.
        reason: String,
    },
    /// The cluster never became available, although every unavailable node responded with an error of its own.
    NeverServed {
        /// The unavailable nodes, each with its last error.
        nodes: Vec<(Node, String)>,
        /// The start limit, in milliseconds.
        limit_ms: u64,
    },
    /// Nodes did not recover in time after all faults were healed.
    DidNotRecover {
        /// The nodes, each with its last error.
        nodes: Vec<(Node, String)>,
        /// The limit, in milliseconds.
        limit_ms: u64,
    },
    /// Removed nodes could not rejoin in time.
    DidNotRejoin {
        /// The nodes.
        nodes: Vec<Node>,
        /// The limit, in milliseconds.
        limit_ms: u64,
    },
    /// Final reads did not succeed in time, although all faults were healed.
    FinalReadsFailed {
        /// The number of reads.
        reads: u64,
        /// The limit, in milliseconds.
        limit_ms: u64,
        /// The error of the last one.
        error: String,
    },
    /// No write succeeded in time after the final reads.
    NoWriteAccepted {
        /// The limit, in milliseconds.
        limit_ms: u64,
        /// The error of the last one.
        error: String,
    },
    /// Writes failed for longer than the system guarantees.
    Outage {
        /// The longest outage.
        outage: Outage,
        /// The guarantee, in milliseconds.
        limit_ms: u64,
    },
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::NodeDied { node, at, reason } => {
                write!(
                    f,
                    "{node} crashed unexpectedly after {:.1} s: {reason}",
                    *at as f64 / 1e9
                )
            }
            Failure::NeverServed { nodes, limit_ms } => write!(
                f,
                "the cluster did not become available within {limit_ms} ms, although no fault was injected: {}",
                list_obstacles(nodes)
            ),
            Failure::DidNotRecover { nodes, limit_ms } => write!(
                f,
                "the cluster did not recover within {limit_ms} ms after all faults were healed: {}",
                list_obstacles(nodes)
            ),
            Failure::DidNotRejoin { nodes, limit_ms } => {
                let nodes: Vec<String> = nodes.iter().map(Node::to_string).collect();
                write!(
                    f,
                    "could not rejoin the cluster within {limit_ms} ms: {}",
                    nodes.join(", ")
                )
            }
            Failure::FinalReadsFailed {
                reads,
                limit_ms,
                error,
            } => {
                let noun = if *reads == 1 { "read" } else { "reads" };
                write!(
                    f,
                    "{reads} final {noun} did not succeed within {limit_ms} ms, although no fault was active: {error}"
                )
            }
            Failure::NoWriteAccepted { limit_ms, error } => write!(
                f,
                "the cluster served reads, but accepted no write within {limit_ms} ms, although no fault was active: {error}"
            ),
            Failure::Outage { outage, limit_ms } => write!(
                f,
                "no write succeeded for {} from {} on, although a majority was connected; `max_outage` is {}",
                duration(outage.lasted_ns),
                duration(outage.at),
                duration(limit_ms.saturating_mul(1_000_000))
            ),
        }
    }
}

/// Lists nodes, each with the reason why it is unavailable.
fn list_obstacles(nodes: &[(Node, String)]) -> String {
    let nodes = nodes.iter().map(|(node, why)| format!("{node} ({why})"));
    nodes.collect::<Vec<_>>().join(", ")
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

/// Everything that a test recorded, before the history is checked.
pub struct FinishedTest {
    /// The history of clients and nemesis.
    pub history: History,
    /// The record of each fault.
    pub faults: Vec<FaultRecord>,
    /// The coverage, and its gaps.
    pub coverage: Coverage,
    /// Failures of the system that are detected without checking the history.
    pub failures: Vec<Failure>,
    /// Harness errors, including failures to set up the cluster.
    pub harness_errors: Vec<HarnessError>,
    /// Whether the user interrupted the test.
    pub interrupted: bool,
    /// Each node's recovery time; empty if the test did not reach that phase.
    pub recovery: Vec<Recovery>,
    /// Whether all final reads succeeded.
    pub has_final_reads: bool,
    /// Whether the cluster accepted a write after them.
    pub accepted_write: bool,
    /// Its failovers, and after [`FinishedTest::measure_outage`] its longest outage.
    pub availability: Availability,
    pub(crate) cluster: ClusterFacts,
    /// When each phase began, in nanoseconds since the start.
    pub phases: Vec<(Phase, u64)>,
    /// If the plan had waits: its steps at the times when they happened, and the length of the main phase in milliseconds.
    pub realized: Option<(Plan, u64)>,
    pub(crate) workload: Box<dyn Workload>,
}

impl fmt::Debug for FinishedTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FinishedTest")
            .field("operations", &self.history.operations.len())
            .field("faults", &self.faults)
            .field("coverage", &self.coverage)
            .field("failures", &self.failures)
            .field("trouble", &self.harness_errors)
            .field("interrupted", &self.interrupted)
            .field("recovery", &self.recovery)
            .field("phases", &self.phases)
            .finish_non_exhaustive()
    }
}

impl FinishedTest {
    /// Whether every fault is known to have been undone.
    pub fn is_healed(&self) -> bool {
        !self.cluster.has_unconfirmed_heal
            && self
                .faults
                .iter()
                .all(|fault| fault.injected_at.is_none() || fault.healed_at.is_some())
    }

    /// Checks the history with the workload's checkers, and returns the summary.
    pub fn summarize(&self, options: &perjury_checker::Options) -> Summary {
        self.summarize_with(options, Vec::new())
    }

    /// The workload's findings about the history, with their kinds.
    pub fn check(&self, options: &perjury_checker::Options) -> Vec<perjury_checker::anomaly::Classified> {
        self.workload.check(&self.history, options)
    }

    /// Like [`FinishedTest::summarize`], with additional findings that do not come from the client history.
    pub fn summarize_with(&self, options: &perjury_checker::Options, more: Vec<Finding>) -> Summary {
        let mut findings = self.workload.findings(&self.history, options);
        findings.extend(more);
        self.sum_up(findings)
    }

    /// Returns the summary for findings that the caller computed.
    pub fn sum_up(&self, findings: Vec<Finding>) -> Summary {
        let mut summary = Summary {
            verdict: Verdict::Valid,
            exit_code: exit::VALID,
            operations: self.history.operations.len() as u64,
            findings,
            failures: self.failures.clone(),
            coverage: self.coverage.clone(),
            harness_errors: self.harness_errors.clone(),
            interrupted: self.interrupted,
            recovery: self.recovery.clone(),
            phases: self.phases.clone(),
        };
        summary.verdict = summary.merged_verdict();
        summary.exit_code = summary.code();
        summary
    }
}

/// The summary of a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The overall verdict: `invalid` if there is a violation or a system failure, otherwise `unknown` if a finding is
    /// unknown or coverage is insufficient.
    pub verdict: Verdict,
    /// See [`exit`].
    pub exit_code: u8,
    /// The number of operations in the history.
    pub operations: u64,
    /// The findings.
    pub findings: Vec<Finding>,
    /// Failures of the system that are detected without checking the history.
    pub failures: Vec<Failure>,
    /// The coverage, and its gaps.
    pub coverage: Coverage,
    /// Harness errors, including failures to set up the cluster.
    #[serde(rename = "trouble")]
    pub harness_errors: Vec<HarnessError>,
    /// Whether the user interrupted the test.
    pub interrupted: bool,
    /// Each node's recovery time.
    pub recovery: Vec<Recovery>,
    /// When each phase began, in nanoseconds since the start.
    pub phases: Vec<(Phase, u64)>,
}

impl Summary {
    fn merged_verdict(&self) -> Verdict {
        let history = self
            .findings
            .iter()
            .map(|finding| finding.verdict)
            .max()
            .unwrap_or(Verdict::Unknown);
        if !self.failures.is_empty() {
            Verdict::Invalid
        } else if self.coverage.missing.is_empty() {
            history
        } else {
            history.max(Verdict::Unknown)
        }
    }

    /// The exit code. A violation takes precedence over everything that made the test incomplete.
    fn code(&self) -> u8 {
        match self.verdict {
            Verdict::Invalid => exit::VIOLATION,
            _ if !self.harness_errors.is_empty() => exit::HARNESS,
            _ if self.interrupted => exit::INTERRUPTED,
            Verdict::Unknown => exit::UNKNOWN,
            Verdict::Valid => exit::VALID,
        }
    }
}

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
}

/// A time without a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// When it began.
    pub at: u64,
    /// How long it lasted.
    pub lasted_ns: u64,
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

/// What the measurement of outages needs to know of the cluster.
#[derive(Debug)]
pub(crate) struct ClusterFacts {
    pub nodes: u16,
    /// The nodes of each role. A majority of each is needed.
    pub roles: Vec<Vec<Node>>,
    pub damaged: BTreeSet<Node>,
    pub failover_ms: u64,
    pub max_outage_ms: Option<u64>,
    pub has_unconfirmed_heal: bool,
    /// When the writes that follow the final reads were failing.
    pub failed_write_check: Option<Range<u64>>,
}
