//! The results of a test: violations, system failures, coverage and harness errors.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use perjury_checker::{Finding, History, Verdict};
use perjury_nemesis::{Node, Plan};
pub use perjury_verdict::{
    Availability, Failure, MissedFailover, ObservedFailover, Outage, Recovery, RecoveryEvidence,
};
use perjury_workloads::{Coverage, Workload};
use serde::{Deserialize, Serialize};

use crate::exit;
use crate::step::{FaultRecord, Phase};
use perjury_verdict::HarnessError;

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
