//! Failures that a test went on after, and the circumstances that may explain a run's own failures.

use perjury_core::{Finding, Verdict};
use perjury_workloads::Anomaly;
use serde::{Deserialize, Serialize};

use crate::checked::{Checked, anomalies_of};
use crate::failure::{Failure, record_failure};
use crate::failure_kinds::{describe, name_failure};
use crate::output::Exit;
use crate::record::{Excused, SystemFailure, SystemFailureKind, VerdictRecord};

/// A failure that did not end the test. It counts like any other, unless a rule covers its circumstance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// Where or when it happened.
    pub circumstance: Circumstance,
    /// The failure, if it is a crash or a failed request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<SystemFailure>,
    /// Whether that crash was a segmentation fault or the like.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_memory_fault: bool,
    /// The failure with its counterexamples, if a check found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<Finding>,
    /// The kinds of that finding's violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
}

/// Where or when an [`Incident`] happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Circumstance {
    /// During a fault at a service or at something that it uses, or before the service had served again.
    ServiceFault,
    /// Soon after such a fault, when it had.
    AfterServiceFault,
    /// While a fault stopped the node, declared that it may crash, or had damaged its data.
    CrashingFault,
    /// In the trial of fresh keys, on an earlier cluster that served ordinary keys but no further fresh ones.
    FixedKeys,
    /// At the final read of a key whose write was not acknowledged, with an error that the store gives for absent keys.
    AbsentKey,
    /// At a node that counts as a follower, although its rejection is a server error or has new words.
    Follower,
    /// At the writes of fresh keys, after the store had accepted many, while it served other keys.
    FullStore,
    /// When the node was started on an image without its peers.
    StartedAlone,
    /// In a restart on an image that the machine disturbed, and that was repeated.
    DisturbedRestart,
    /// In any other restart on an image than the one that is stored.
    OtherRestart,
}

impl Incident {
    /// Requests that failed, with a line that describes them.
    pub fn of_request(circumstance: Circumstance, description: String) -> Self {
        let failure = SystemFailure {
            at: 0,
            node: None,
            reason: description,
            kind: Some(SystemFailureKind::Other),
            signature: None,
            former_signature: None,
        };
        Self::of_record(circumstance, failure)
    }

    /// An exit, with its time and description.
    pub fn of_exit(circumstance: Circumstance, exit: &Exit, at: u64, reason: String) -> Self {
        let node = exit.node;
        let failure = record_failure(&Failure::NodeDied { node, at, reason }, Some(&exit.name));
        Incident {
            is_memory_fault: exit.is_memory_fault,
            ..Self::of_record(circumstance, failure)
        }
    }

    fn of_record(circumstance: Circumstance, failure: SystemFailure) -> Self {
        Incident {
            circumstance,
            failure: Some(failure),
            is_memory_fault: false,
            finding: None,
            anomalies: Vec::new(),
        }
    }

    /// A failure that another run has excused.
    pub fn of_excused(circumstance: Circumstance, excused: &Excused) -> Self {
        Incident {
            circumstance,
            failure: excused.failure.clone(),
            is_memory_fault: false,
            finding: excused.finding.clone(),
            anomalies: excused.anomalies.clone(),
        }
    }

    /// The violations that checks have found.
    pub fn of_findings(circumstance: Circumstance, checked: &Checked) -> Vec<Self> {
        let findings = checked
            .findings
            .iter()
            .filter(|one| one.verdict == Verdict::Invalid);
        let incident = |finding: &Finding| Incident {
            circumstance,
            failure: None,
            is_memory_fault: false,
            finding: Some(finding.clone()),
            anomalies: anomalies_of([finding], &checked.anomalies),
        };
        findings.map(incident).collect()
    }

    /// The failures that count in another run.
    pub fn all_of(circumstance: Circumstance, verdict: &VerdictRecord) -> Vec<Self> {
        let checked = Checked {
            anomalies: verdict.anomalies.clone(),
            ..verdict.findings.clone().into()
        };
        let failures = verdict.system_failures.iter().cloned();
        let mut incidents = Self::of_findings(circumstance, &checked);
        incidents.extend(failures.map(|failure| Self::of_record(circumstance, failure)));
        incidents
    }

    /// What separates it from other failures.
    pub fn kinds(&self) -> impl Iterator<Item = String> {
        let failure = self.failure.as_ref().and_then(name_failure);
        self.anomalies
            .iter()
            .map(describe)
            .chain(failure.map(|named| named.kind))
    }
}

/// Something other than the system that may explain a run's failures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// What was observed.
    pub kind: DoubtKind,
    /// The same for the user, with a remedy.
    pub message: String,
}

impl Doubt {
    /// A doubt of this kind.
    pub fn new(kind: DoubtKind, message: impl Into<String>) -> Self {
        let message = message.into();
        Doubt { kind, message }
    }
}

/// The kind of a [`Doubt`]. The rule that reads it explains each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the table of rules explains them")]
pub enum DoubtKind {
    SharedSlots,
    OldMessages,
    NeedsReboot,
    IncompleteImage,
    DoubtfulImage,
    NotRepeated,
    ExpiredLogin,
    ExpiredToken,
    WrongModel,
    SharedObjects,
}
