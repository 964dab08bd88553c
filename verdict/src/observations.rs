//! The facts of a run besides its history: `observations.json`.

use std::collections::{BTreeMap, BTreeSet};

use perjury_core::quorum::Visibility;
use perjury_nemesis::Node;
use perjury_workloads::Coverage;
use serde::{Deserialize, Serialize};

use crate::availability::{Availability, Recovery};
use crate::checked::Checked;
use crate::data::DataChecks;
use crate::failure::Failure;
use crate::harness_error::HarnessError;
use crate::incident::{Doubt, Incident};
use crate::load::{LoadSample, describe_overload};
use crate::notice::Phase;
use crate::output::NodeOutput;
use crate::record::{ExcuseKind, SystemFailure};
use crate::requests::Requests;
use crate::responses::Responses;
use crate::traces::{Election, MutantSeen, ViolationRecord};

/// What a run observed. Nothing in it is excused or left out; [`decide`](crate::decide) says what it proves. The default is that
/// of a history that was checked without a run.
///
/// A file must have these fields, or one without `failures` would pass. A field that is added later needs `#[serde(default)]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observations {
    /// What the rules need to know of the test.
    pub test: TestFacts,
    /// When each phase began, in nanoseconds since the start.
    pub phases: Vec<(Phase, u64)>,
    /// How long the run took until the cluster was stopped, in nanoseconds.
    pub ran_ns: u64,
    /// Whether the user interrupted the test.
    pub interrupted: bool,
    /// The number of operations in the history.
    pub operations: u64,
    /// The operations and faults that took effect, and what the run lacked.
    pub coverage: Coverage,
    /// Unexpected exits and missed deadlines, whatever caused them.
    pub failures: Vec<Failure>,
    /// The failures after which the test went on, in any phase and on any of its clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<Incident>,
    /// What else may explain the run's failures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<Doubt>,
    /// Harness errors, including failures to set up the cluster.
    pub harness_errors: Vec<HarnessError>,
    /// Probes, final reads and other requests, by node.
    pub requests: Requests,
    /// The responses that could not be interpreted, by function.
    pub unreadable: BTreeMap<String, UnreadableResponses>,
    /// The forms of the responses to the built-in clients.
    #[serde(default, skip_serializing_if = "Responses::is_empty")]
    pub responses: Responses,
    /// Each node's recovery time; empty if the test did not reach that phase.
    pub recovery: Vec<Recovery>,
    /// The nodes that were not ready when the time to recover was up.
    pub unready: BTreeSet<Node>,
    /// Whether all final reads succeeded.
    pub has_final_reads: bool,
    /// Whether a write was tried after them.
    pub tried_write: bool,
    /// Whether the cluster accepted it.
    pub accepted_write: bool,
    /// How an external system served while no fault was active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quiet_operations: Option<QuietOperations>,
    /// Set if an idempotent operation succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resends: Option<ResendCounts>,
    /// The number of operations whose attempts got different responses, by a description of the difference.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub resend_conflicts: BTreeMap<String, u64>,
    /// Failovers, and the longest outage.
    pub availability: Availability,
    /// Whether writes kept failing at healthy nodes throughout an outage that exceeded `max_outage`.
    pub is_outage_proven: bool,
    /// The nodes whose data a fault damaged, or that did not rejoin.
    pub damaged: BTreeSet<Node>,
    /// Why faults may still have had an effect after they were healed.
    pub unconfirmed_heals: Vec<String>,
    /// How faults destroyed a quorum of a simulated cluster for good.
    pub lost_quorum: Option<String>,
    /// The machine's load.
    pub load: Vec<LoadSample>,
    /// The time that was added to deadlines because the control node did not run, in nanoseconds.
    pub extension_ns: u64,
    /// A folder of the control node whose file system was full.
    pub full_disk: Option<String>,
    /// How simulated disks interfered with other processes than their nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disk_conflicts: Vec<DiskConflict>,
    /// The nodes' logs, assertions and exits.
    pub output: NodeOutput,
    /// The checks of their data.
    pub data: DataChecks,
    /// The results of checks that cannot be repeated from the stored run, such as invariants and the user's own checker.
    pub checked: Checked,
    /// The trace that led to an invariant violation.
    pub invariant_violation: Option<ViolationRecord>,
    /// Elections as the nodes recorded them.
    pub elections: Vec<Election>,
    /// How often the mutant was reached.
    pub mutant: Option<MutantSeen>,
    /// For a simulated quorum store: how soon reads should see a write.
    pub predicted_visibility: Vec<Visibility>,
    /// Set only for a run that was stored without observations.
    #[serde(skip)]
    pub migrated: Migrated,
    /// A rule to leave out. Only tests set it, to show that the rule is needed.
    #[serde(skip)]
    pub disabled_excuse: Option<ExcuseKind>,
}

/// The properties of a test that rules depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestFacts {
    /// The number of nodes.
    pub nodes: u16,
    /// The nodes that serve no clients, such as a service's store. Their share of the requests goes to other nodes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub backends: BTreeSet<Node>,
    /// Whether its file has `leader`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reports_leader: bool,
    /// Whether its file says that a login never ends.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_lasting_login: bool,
    /// Whether a system file describes the system.
    pub is_external: bool,
    /// The time that the cluster has to recover, in milliseconds.
    pub recovery_limit_ms: u64,
    /// The maximum size of padded values, in bytes.
    pub value_size: u32,
    /// Whether the final reads are dequeues, which may wait for a message.
    pub reads_may_block: bool,
    /// Whether the user defined the operations, so that it is not known which of them may be rejected.
    pub has_own_operations: bool,
    /// Whether a model in the system file checks them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_model: bool,
    /// Whether the system does not claim to recover.
    pub is_safety_only: bool,
    /// Whether it is a recording or a restart for crash states, which is too short to reach every assertion.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_short: bool,
}

/// The operations of the main phase that met no fault. Aborts, and failures at other nodes than one that served, are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuietOperations {
    /// How many succeeded, and how many did not.
    pub all: (u64, u64),
    /// The same without the time from each heal to the first successful write.
    pub settled: (u64, u64),
    /// In how many seconds any of them failed.
    pub failing_seconds: u64,
    /// The error of the last one that failed.
    pub error: String,
    /// The functions that had succeeded, and then kept failing to the end while others succeeded.
    pub stopped: BTreeSet<String>,
}

/// The evidence that operations are idempotent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResendCounts {
    /// The resends that got a response.
    pub answered: u64,
    /// Those of them whose operation began before a restart.
    pub after_restart: u64,
    /// Whether the cluster served again after a restart in the main phase, so that there could be such a resend.
    pub has_restart: bool,
}

/// The responses to one function that the system file or its driver could not interpret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadableResponses {
    /// How many there were.
    pub count: u64,
    /// Why one of them was unreadable.
    pub example: String,
    /// Whether that shows a mistake in the system file or the driver.
    pub is_systematic: bool,
}

/// Something that happened to a process only because a node's disk is simulated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskConflict {
    /// What happened.
    pub kind: DiskConflictKind,
    /// The same for the user.
    pub message: String,
}

/// The kind of a [`DiskConflict`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskConflictKind {
    /// It was given a node's data, but shared neither locks nor cache with the node.
    OutsideDisk,
    /// A command may have made only a part of its changes to the data.
    CommandInterrupted,
    /// A process that a command had left running died with the disk.
    DaemonKilled,
}

/// The conclusions that an earlier version stored in place of observations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Migrated {
    pub(crate) failures: Vec<SystemFailure>,
    pub(crate) overload: Option<String>,
}

impl Observations {
    /// When a phase began, if the run reached it.
    pub fn began(&self, wanted: Phase) -> Option<u64> {
        self.phases
            .iter()
            .find(|(phase, _)| *phase == wanted)
            .map(|(_, at)| *at)
    }

    /// How the machine was overloaded while deadlines applied, if it was.
    pub fn overload(&self) -> Option<String> {
        let mut overloads = self.failures.iter().map(Some).chain([None]);
        overloads.find_map(|failure| self.overload_during(failure, 0))
    }

    /// The same for one deadline. Load counts from the end of the main phase, or from the start of an outage.
    pub(crate) fn overload_during(&self, failure: Option<&Failure>, made_up_ns: u64) -> Option<String> {
        let healed = self.began(Phase::Heal).unwrap_or(0);
        let since = match failure {
            Some(Failure::Outage { outage, .. }) => outage.at.min(healed),
            _ => healed,
        };
        describe_overload(&self.load, since, made_up_ns).or_else(|| self.migrated.overload.clone())
    }
}
