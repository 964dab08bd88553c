//! The summary of a test: what is proven of the system, what was covered, and whether the harness worked.

use std::fmt;

use perjury_checker::{Finding, History, Verdict};
use perjury_nemesis::{Node, Plan};
use perjury_workloads::{Coverage, Workload};
use serde::{Deserialize, Serialize};

use crate::exit;
use crate::step::{FaultRecord, Phase};

/// A failure of the system under test that no history is needed to prove.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "failure")]
pub enum Failure {
    /// A node's process ended though nobody asked it to.
    NodeDied {
        /// The node.
        node: Node,
        /// When, in nanoseconds since the start.
        at: u64,
        /// How, with the last lines that it wrote.
        reason: String,
    },
    /// The cluster never served: every node that did not said itself that it could not.
    NeverServed {
        /// Those that did not, each with the last thing that was heard of it.
        nodes: Vec<(Node, String)>,
        /// How long they had, in milliseconds.
        limit_ms: u64,
    },
    /// Nodes did not serve again in time after everything was healed.
    DidNotRecover {
        /// Each with the last thing that was heard of it.
        nodes: Vec<(Node, String)>,
        /// The limit, in milliseconds.
        limit_ms: u64,
    },
    /// Nodes that had left could not join again in time.
    DidNotRejoin {
        /// The nodes.
        nodes: Vec<Node>,
        /// The limit, in milliseconds.
        limit_ms: u64,
    },
    /// Final reads did not succeed in time, though everything was healed.
    FinalReadsFailed {
        /// How many.
        reads: u64,
        /// The limit, in milliseconds.
        limit_ms: u64,
        /// The error of the last one.
        error: String,
    },
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::NodeDied { node, at, reason } => {
                write!(
                    f,
                    "{node} died by itself after {:.1} s: {reason}",
                    *at as f64 / 1e9
                )
            }
            Failure::NeverServed { nodes, limit_ms } => write!(
                f,
                "never served, though nothing was broken and {limit_ms} ms went by: {}",
                list_obstacles(nodes)
            ),
            Failure::DidNotRecover { nodes, limit_ms } => write!(
                f,
                "not serving after {limit_ms} ms without any active fault: {}",
                list_obstacles(nodes)
            ),
            Failure::DidNotRejoin { nodes, limit_ms } => {
                let nodes: Vec<String> = nodes.iter().map(Node::to_string).collect();
                write!(
                    f,
                    "could not join the cluster again within {limit_ms} ms: {}",
                    nodes.join(", ")
                )
            }
            Failure::FinalReadsFailed {
                reads,
                limit_ms,
                error,
            } => {
                write!(
                    f,
                    "{reads} final reads did not succeed within {limit_ms} ms without any active fault: {error}"
                )
            }
        }
    }
}

/// Nodes, each with why it does not serve.
fn list_obstacles(nodes: &[(Node, String)]) -> String {
    let nodes = nodes.iter().map(|(node, why)| format!("{node} ({why})"));
    nodes.collect::<Vec<_>>().join(", ")
}

/// How long a node took to serve again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The node.
    pub node: Node,
    /// How long after everything was healed, in nanoseconds; none if it did not within the limit.
    pub after: Option<u64>,
}

/// Everything that a test left behind.
pub struct FinishedTest {
    /// The history of clients and nemesis.
    pub history: History,
    /// The record of each fault.
    pub faults: Vec<FaultRecord>,
    /// The coverage, and its gaps.
    pub coverage: Coverage,
    /// Failures of the system that no history is needed to prove.
    pub failures: Vec<Failure>,
    /// Failures of the harness or of the cluster's set-up.
    pub trouble: Vec<String>,
    /// Whether the user ended it.
    pub interrupted: bool,
    /// How long each node took to serve again; empty if it did not come to that.
    pub recovery: Vec<Recovery>,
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
            .field("trouble", &self.trouble)
            .field("interrupted", &self.interrupted)
            .field("recovery", &self.recovery)
            .field("phases", &self.phases)
            .finish_non_exhaustive()
    }
}

impl FinishedTest {
    /// Has the workload judge the history, and sums up.
    pub fn judge(&self, options: &perjury_checker::Options) -> Summary {
        self.judge_with(options, Vec::new())
    }

    /// The same, with findings about what clients cannot see.
    pub fn judge_with(&self, options: &perjury_checker::Options, more: Vec<Finding>) -> Summary {
        let mut findings = self.workload.judge(&self.history, options);
        findings.extend(more);
        self.sum_up(findings)
    }

    /// Sums up with findings that came from elsewhere.
    pub fn sum_up(&self, findings: Vec<Finding>) -> Summary {
        let mut summary = Summary {
            verdict: Verdict::Valid,
            exit_code: exit::VALID,
            operations: self.history.operations.len() as u64,
            findings,
            failures: self.failures.clone(),
            coverage: self.coverage.clone(),
            trouble: self.trouble.clone(),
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
    /// Findings and failures merged: `invalid` if any proves a violation, else `unknown` if any finding is or
    /// the coverage is insufficient.
    pub verdict: Verdict,
    /// See [`exit`].
    pub exit_code: u8,
    /// How many operations the history has.
    pub operations: u64,
    /// The findings.
    pub findings: Vec<Finding>,
    /// Failures of the system that no history is needed to prove.
    pub failures: Vec<Failure>,
    /// The coverage, and its gaps.
    pub coverage: Coverage,
    /// Failures of the harness or of the cluster's set-up.
    pub trouble: Vec<String>,
    /// Whether the user ended it.
    pub interrupted: bool,
    /// How long each node took to serve again.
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

    /// A proven violation wins over everything else; after that, what kept the test from proving anything.
    fn code(&self) -> u8 {
        match self.verdict {
            Verdict::Invalid => exit::VIOLATION,
            _ if !self.trouble.is_empty() => exit::HARNESS,
            _ if self.interrupted => exit::INTERRUPTED,
            Verdict::Unknown => exit::UNKNOWN,
            Verdict::Valid => exit::VALID,
        }
    }
}
