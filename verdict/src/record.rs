//! The versioned record of a verdict: `verdict.json`.

use std::collections::BTreeMap;
use std::ops::Deref;

use perjury_core::quorum::Visibility;
use perjury_core::{Finding, Verdict};
use perjury_nemesis::Node;
use perjury_workloads::{Anomaly, Coverage};
use serde::{Deserialize, Serialize};

use crate::availability::{Availability, RecoveryEvidence};
use crate::checked::Detail;
use crate::harness_error::{HarnessError, HarnessErrorKind};
use crate::output::FirstPanic;
use crate::traces::{Election, MutantSeen, ViolationRecord};

/// The schema version that this program writes, and the newest that it reads. Adding a field with a default does not need a
/// new version; changing the meaning of a field does.
pub const SCHEMA: u32 = 1;

/// The name of the property that checks whether responses follow the protocol.
pub const PROTOCOL: &str = "protocol";

/// The name of the property whose verdict is unknown if an overloaded machine may have caused a timeout.
pub const LIVENESS: &str = "liveness";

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

/// The verdict of a run: `verdict.json`. It comes from [`decide`](crate::decide) or from a stored run, and is read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VerdictRecord(pub(crate) VerdictFields);

impl Deref for VerdictRecord {
    type Target = VerdictFields;

    fn deref(&self) -> &VerdictFields {
        &self.0
    }
}

/// What a [`VerdictRecord`] says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictFields {
    /// The schema version: [`SCHEMA`].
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
    /// A description of each anomaly that its finding's sentence may not cover.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<Detail>,
    /// The failures that something other than the system may have caused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excused: Vec<Excused>,
    /// The number of operations whose attempts got different responses, by a description of the difference.
    #[serde(default, skip_serializing_if = "is_default")]
    pub resend_conflicts: BTreeMap<String, u64>,
    /// For each assertion that has to be reached or to hold at least once: whether it did.
    #[serde(default, skip_serializing_if = "is_default")]
    pub assertions: BTreeMap<String, bool>,
    /// The panics and sanitizer reports in the logs, whether or not they fail the run. Also exceptions, unless it is valid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log_reports: Vec<String>,
    /// The first panic or traceback in the logs of a run that is not valid. It does not affect the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_panic: Option<FirstPanic>,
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
    pub fn is_check_only(&self) -> bool {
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

    /// The same verdict for a copy of its run.
    #[must_use]
    pub fn with_id(mut self, id: &str) -> Self {
        id.clone_into(&mut self.0.id);
        self
    }

    /// Lets a report rename clients or rescale times in each finding. The finding's property and verdict stay.
    pub fn reword(&mut self, mut change: impl FnMut(&mut Finding)) {
        for finding in &mut self.0.findings {
            let kept = (finding.property.clone(), finding.verdict);
            change(finding);
            (finding.property, finding.verdict) = kept;
        }
    }

    /// The excused failures that keep the run from being valid.
    pub fn open_excuses(&self) -> impl Iterator<Item = &Excused> {
        self.excused.iter().filter(|one| !one.is_allowed)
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
    /// Whether its effect was not checked, because only the user's own checker knows what it should be.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_write_unread: bool,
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
    /// The signature that earlier versions gave the same crash, if it differs. It is empty if they gave none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_signature: Option<String>,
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

/// A failure that does not count, because something other than the system may have caused it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excused {
    /// The rule that excuses it.
    pub excuse: ExcuseKind,
    /// The same for the user, with a remedy.
    pub reason: String,
    /// The failure, if it is a crash or a missed deadline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<SystemFailure>,
    /// The failure with its counterexamples, if a check found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<Finding>,
    /// The kinds of that finding's violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// The failure, if it is a timeout of the harness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harness_error: Option<HarnessError>,
    /// Whether the run can be valid in spite of it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_allowed: bool,
    /// Whether it is likely enough to be a bug that other runs do not make up for it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_unresolved: bool,
}

impl Excused {
    pub(crate) fn new(excuse: ExcuseKind, reason: String) -> Self {
        Excused {
            excuse,
            reason,
            failure: None,
            finding: None,
            anomalies: Vec::new(),
            harness_error: None,
            is_allowed: false,
            is_unresolved: false,
        }
    }
}

/// The name of a rule that excuses failures. An alias is the name of a rule that was merged into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the table of rules explains them")]
pub enum ExcuseKind {
    #[serde(alias = "lost-store")]
    MayCrash,
    LateExit,
    #[serde(alias = "absent-key", alias = "full-store", alias = "follower")]
    AllowedRejection,
    #[serde(alias = "started-alone", alias = "disturbed-restart")]
    RepeatedRestart,
    SafetyOnly,
    #[serde(alias = "disk-failed", alias = "full-disk", alias = "needs-reboot")]
    HarnessFailed,
    #[serde(alias = "shared-objects")]
    WrongModel,
    UnusualResponses,
    #[serde(alias = "shared-slots")]
    FixedKeys,
    OldMessages,
    IncompleteImage,
    #[serde(alias = "doubtful-image", alias = "not-repeated", alias = "other-restart")]
    NotConfirmed,
    #[serde(
        alias = "outside-disk",
        alias = "command-interrupted",
        alias = "daemon-killed"
    )]
    DiskConflict,
    DriverSilent,
    FaultNotUndone,
    #[serde(alias = "lost-quorum")]
    DamagedData,
    #[serde(
        alias = "unreadable",
        alias = "expired-login",
        alias = "refused",
        alias = "legal-rejection"
    )]
    Rejected,
    #[serde(
        alias = "may-be-follower",
        alias = "same-when-healthy",
        alias = "never-worked",
        alias = "leader-reads"
    )]
    NeverServed,
    OutageNotProven,
    LargeValues,
    Overload,
    #[serde(alias = "blocking-read", alias = "node-not-tried", alias = "partly-recovered")]
    Inconclusive,
    /// A kind that a later version wrote.
    #[serde(other)]
    Other,
}
