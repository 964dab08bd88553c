//! The versioned record of a verdict: `verdict.json`.

use std::collections::BTreeMap;

use perjury_checker::quorum::Visibility;
use perjury_checker::{Finding, Verdict};
use perjury_nemesis::Node;
use perjury_runner::{Availability, HarnessErrorKind, RecoveryEvidence};
use perjury_workloads::{Anomaly, Coverage};
use serde::{Deserialize, Serialize};

use crate::elections::Election;
use crate::invariant_violation::ViolationRecord;

/// The overall outcome of a run. [`VerdictRecord`] has separate results for the history, coverage and the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunOutcome {
    /// Every property holds, and coverage is sufficient.
    Valid,
    /// A violation was found.
    Invalid,
    /// A check's verdict is unknown, or coverage was insufficient.
    Unknown,
    /// The harness failed, or the cluster could not be set up.
    HarnessFailed,
    /// The run was interrupted before a violation was found.
    Interrupted,
}

impl RunOutcome {
    /// The outcome's name in reports and on the terminal.
    pub fn word(self) -> &'static str {
        match self {
            RunOutcome::Valid => "valid",
            RunOutcome::Invalid => "invalid",
            RunOutcome::Unknown => "unknown",
            RunOutcome::HarnessFailed => "harness failed",
            RunOutcome::Interrupted => "interrupted",
        }
    }
}

/// The verdict of a run: `verdict.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictRecord {
    /// The schema version: [`SCHEMA`](crate::SCHEMA).
    pub schema: u32,
    /// The run's id.
    pub id: String,
    /// The overall outcome.
    pub outcome: RunOutcome,
    /// The program's exit code.
    pub exit_code: u8,
    /// One finding per checked property.
    pub findings: Vec<Finding>,
    /// The coverage, and its gaps.
    pub coverage: Coverage,
    /// How long the run took until the cluster was stopped, in nanoseconds.
    pub ran_ns: u64,
    /// How long the checkers took, in nanoseconds.
    pub checked_ns: u64,
    /// Recovery after all faults were healed; `None` if the run did not reach that phase.
    pub recovery: Option<RecoveryRecord>,
    /// The longest outage, and the failovers that did and did not happen.
    #[serde(default, skip_serializing_if = "is_default")]
    pub availability: Availability,
    /// Failures of the system other than consistency violations, such as node crashes that no fault caused.
    pub system_failures: Vec<SystemFailure>,
    /// Harness errors.
    #[serde(rename = "troubles")]
    pub harness_errors: Vec<String>,
    /// The kind of each harness error, in the same order. Runs of earlier versions have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harness_error_kinds: Vec<HarnessErrorKind>,
    /// The kinds of the violations in the findings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// How often the mutant was exercised, if there was one.
    pub mutant: Option<MutantSeen>,
    /// For a simulated quorum store: how soon writes become visible according to the WARS model, given the network's delays.
    /// The prediction assumes no concurrent writes and no faults.
    #[serde(default)]
    pub predicted_visibility: Vec<Visibility>,
    /// The time and the trace of a protocol invariant violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "breach")]
    pub invariant_violation: Option<ViolationRecord>,
    /// When nodes became leader, according to their own traces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elections: Vec<Election>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl VerdictRecord {
    /// Whether only a history was checked: nothing ran, so nothing is known of coverage, system and harness.
    pub(crate) fn is_check_only(&self) -> bool {
        self.ran_ns == 0
            && !self.findings.is_empty()
            && self.coverage == Coverage::default()
            && self.harness_errors.is_empty()
            && self.system_failures.is_empty()
    }

    /// The worst verdict of all properties; `unknown` if none was checked.
    pub fn verdict(&self) -> Verdict {
        self.findings
            .iter()
            .map(|finding| finding.verdict)
            .max()
            .unwrap_or(Verdict::Unknown)
    }

    /// The first finding that is invalid.
    pub fn violation(&self) -> Option<&Finding> {
        self.findings
            .iter()
            .find(|finding| finding.verdict == Verdict::Invalid)
    }
}

/// The cluster's recovery after all faults were healed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryRecord {
    /// The time limit for recovery, in nanoseconds.
    pub limit_ns: u64,
    /// The time that each node took to serve requests again, in nanoseconds; `None` if it never did.
    pub nodes: BTreeMap<Node, Option<u64>>,
    /// What showed that each node had recovered.
    #[serde(default, skip_serializing_if = "is_default")]
    pub evidence: BTreeMap<Node, RecoveryEvidence>,
    /// Whether the cluster accepted a write after the final reads. Bundled systems are not asked to.
    #[serde(default, skip_serializing_if = "is_default")]
    pub accepted_write: bool,
}

impl RecoveryRecord {
    /// Whether every node recovered within the limit.
    pub fn complete(&self) -> bool {
        self.nodes
            .values()
            .all(|after| after.is_some_and(|after| after <= self.limit_ns))
    }

    /// The longest recovery time, in nanoseconds; `None` if a node never recovered.
    pub fn slowest_ns(&self) -> Option<u64> {
        self.nodes
            .values()
            .copied()
            .collect::<Option<Vec<_>>>()?
            .into_iter()
            .max()
    }
}

/// A failure of the system under test that is not a consistency violation, such as a crash that no fault caused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemFailure {
    /// The time, in nanoseconds since the start.
    pub at: u64,
    /// The node; `None` for the cluster as a whole.
    pub node: Option<Node>,
    /// What happened, followed by the last lines of the node's log.
    pub reason: String,
    /// The kind. Runs of earlier versions have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<SystemFailureKind>,
    /// What separates a crash from others, such as the message of a panic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
}

/// The kind of a [`SystemFailure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SystemFailureKind {
    /// A node exited, and no fault allowed it to.
    Crash,
    /// The cluster did not become available at the start.
    NeverAvailable,
    /// A node did not recover after all faults were healed.
    NotRecovered,
    /// A removed node could not rejoin.
    NotRejoined,
    /// Final reads did not succeed.
    FinalReadsFailed,
    /// The cluster served the final reads, but accepted no write.
    NoWriteAccepted,
    /// An outage was longer than the system guarantees.
    Outage,
    /// A kind that a later version wrote.
    #[serde(other)]
    Other,
}

/// How often a mutant was exercised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutantSeen {
    /// How often the mutated code was reached.
    pub reached: u64,
    /// How often it behaved differently from the correct code.
    pub differed: u64,
}
