//! What a hunt remembers of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use perjury_results::crash_states::CrashKind;
use perjury_results::hunt::{CrashStateCounts, FailureTraits, HuntCoverage};
use perjury_results::{RunOutcome, VerdictRecord, plural};
use perjury_verdict::failure_kinds::{CountedFailure, CountedRun, RunClass};
use perjury_verdict::output::FirstPanic;
use serde::{Deserialize, Serialize};

use super::reactions::Reactions;

/// The kind of a run that had a harness error.
pub(super) const HARNESS_ERROR: &str = "harness error";

/// What a hunt remembers of a run. It is also the run's line in a shard's file, where earlier versions wrote fewer fields.
#[derive(Serialize, Deserialize)]
pub struct RunLine {
    pub(super) seed: u64,
    pub(super) workload: Option<String>,
    /// How it counts. A run with only known failures is invalid.
    pub(super) outcome: RunOutcome,
    pub(super) operations: u64,
    pub(super) faults: u64,
    pub(super) failovers: u64,
    #[serde(default)]
    pub(super) took_ms: u64,
    /// How long at least one fault was active.
    #[serde(default)]
    pub(super) fault_ms: u64,
    #[serde(default)]
    pub(super) coverage: HuntCoverage,
    #[serde(skip)]
    pub(super) reactions: Reactions,
    /// Set for every recording, also if it had no images.
    pub(super) crash_states: Option<CrashStateCounts>,
    /// Why the hunt had no crash states after it.
    pub(super) crash_obstacle: Option<String>,
    /// If it failed on an image: the crash, or the harsher of two.
    pub(super) crash: Option<CrashKind>,
    /// The first kind of failure, or `HARNESS_ERROR`.
    pub(super) kind: Option<String>,
    #[serde(default)]
    pub(super) failures: Vec<CountedFailure>,
    /// The counterexamples of the failures that known anomalies hid, by kind.
    #[serde(default)]
    pub(super) counterexamples: BTreeMap<String, Vec<String>>,
    /// The circumstances of its failures, by kind.
    #[serde(default)]
    pub(super) traits: BTreeMap<String, FailureTraits>,
    /// What was not checked because of known anomalies.
    #[serde(default)]
    pub(super) unchecked: BTreeSet<String>,
    /// The excused failures that are not known.
    #[serde(default)]
    pub(super) excused: Vec<CountedFailure>,
    /// The failures that are neither proven nor known, and that keep the hunt from passing.
    #[serde(default)]
    pub(super) unresolved: Vec<CountedFailure>,
    /// How often each kind of failure was allowed.
    #[serde(default)]
    pub(super) allowed: BTreeMap<String, u64>,
    /// Whether it repeats the run of the same seed with less load.
    #[serde(default)]
    pub(super) is_repeat: bool,
    #[serde(default)]
    pub(super) assertions: BTreeMap<String, bool>,
    #[serde(default)]
    pub(super) log_reports: Vec<String>,
    pub(super) first_panic: Option<FirstPanic>,
    /// Why it is unknown, or would be without its failures.
    pub(super) doubt: Option<String>,
    /// Set at least for the first run of each kind.
    pub(super) kept: Option<KeptRun>,
}

impl RunLine {
    pub(super) fn new(seed: u64, workload: Option<String>, outcome: RunOutcome) -> Self {
        RunLine {
            seed,
            workload,
            outcome,
            operations: 0,
            faults: 0,
            failovers: 0,
            took_ms: 0,
            fault_ms: 0,
            coverage: HuntCoverage::default(),
            reactions: Reactions::default(),
            crash_states: None,
            crash_obstacle: None,
            crash: None,
            kind: None,
            failures: Vec::new(),
            counterexamples: BTreeMap::new(),
            traits: BTreeMap::new(),
            unchecked: BTreeSet::new(),
            excused: Vec::new(),
            unresolved: Vec::new(),
            allowed: BTreeMap::new(),
            is_repeat: false,
            assertions: BTreeMap::new(),
            log_reports: Vec::new(),
            first_panic: None,
            doubt: None,
            kept: None,
        }
    }

    /// The line of a run that has a verdict.
    pub(super) fn of_verdict(seed: u64, workload: &str, verdict: &VerdictRecord, run: &CountedRun) -> Self {
        let (outcome, failures) = match run.class {
            RunClass::Failed | RunClass::Known => (RunOutcome::Invalid, run.failures.clone()),
            RunClass::HarnessError => (RunOutcome::HarnessFailed, Vec::new()),
            RunClass::Unknown => (RunOutcome::Unknown, Vec::new()),
            RunClass::Valid => (RunOutcome::Valid, Vec::new()),
        };
        let counts = &verdict.coverage;
        RunLine {
            kind: match run.class {
                RunClass::HarnessError => Some(HARNESS_ERROR.to_owned()),
                _ => failures.first().map(|failure| failure.kind.clone()),
            },
            failures,
            excused: run.excused.iter().map(|(failure, _)| failure.clone()).collect(),
            unresolved: run.unresolved.clone(),
            allowed: verdict.allowed_failures(),
            crash_states: counts.crash_states.clone(),
            doubt: run.doubt.clone(),
            assertions: verdict.assertions.clone(),
            log_reports: verdict.log_reports.clone(),
            first_panic: verdict.first_panic.clone(),
            faults: counts.faults.values().map(|counts| counts.took_effect).sum(),
            failovers: counts
                .failovers
                .map_or(counts.leader_changes, |failovers| failovers.observed),
            ..RunLine::new(seed, Some(workload.to_owned()), outcome)
        }
    }

    /// Whether it shows that an excused failure of an earlier run is real, or does not occur with less load.
    pub(super) fn settles(&self, seed: u64, kind: &str) -> bool {
        let is_clean = (self.outcome == RunOutcome::Valid || self.is_known()) && self.doubt.is_none();
        self.is_repeat
            && self.seed == seed
            && (is_clean || self.failures.iter().any(|failure| failure.kind == kind))
    }

    /// Its result for the progress output.
    pub(super) fn describe(&self, headline: &str) -> String {
        match self.outcome {
            RunOutcome::Valid => match &self.crash_states {
                Some(counts) => format!(
                    "valid in {}",
                    plural(counts.images + counts.single_node, "crash state")
                ),
                None => self.outcome.word().to_owned(),
            },
            _ if self.is_known() => match &self.doubt {
                Some(doubt) => format!("known failure, and otherwise unknown ({doubt}). {headline}"),
                None => format!("known failure. {headline}"),
            },
            outcome => match self.failures.iter().position(|failure| !failure.is_known) {
                Some(new @ 1..) => format!("{}. {}", outcome.word(), self.failures[new].description),
                _ => format!("{}. {headline}", outcome.word()),
            },
        }
    }

    /// Whether it has failures, and all are known.
    pub(super) fn is_known(&self) -> bool {
        !self.failures.is_empty() && self.failures.iter().all(|failure| failure.is_known)
    }

    /// A known failure is no evidence for anything else, so the rest of its run has to be valid.
    pub(super) fn is_decided(&self) -> bool {
        matches!(self.outcome, RunOutcome::Valid | RunOutcome::Invalid)
            && !(self.is_known() && self.doubt.is_some())
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct KeptRun {
    pub headline: String,
    pub again: String,
    /// The id and folder of the run; `None` if it was not stored.
    pub stored: Option<(String, PathBuf)>,
}
