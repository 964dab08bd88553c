//! The one function that gives a verdict.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use perjury_core::words::capitalize;
use perjury_core::{Finding, Verdict};
use perjury_workloads::{Anomaly, Coverage, Gap, GapKind};

use crate::checked::{Checked, Detail, anomalies_of};
use crate::data::REPLICA_STATE;
use crate::exit;
use crate::failure::{Failure, record_failure};
use crate::harness_error::{HarnessError, HarnessErrorKind};
use crate::incident::Incident;
use crate::observations::Observations;
use crate::output::FirstPanic;
use crate::record::{
    Excused, LIVENESS, RecoveryRecord, RunOutcome, SCHEMA, SystemFailure, VerdictFields, VerdictRecord,
};
use crate::requirements::REQUIREMENTS;
use crate::rules::{Effect, Excuse, find_excuse};
use crate::suspect::{Class, Suspect};
use crate::traces::INVARIANTS;
use crate::words::first_line;

/// The verdict of a test. Only [`decide`] makes one, and it cannot be changed:
///
/// ```compile_fail,E0594
/// let mut summary = perjury_verdict::decide(&Default::default(), Default::default());
/// summary.exit_code = 0;
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary(SummaryFields);

/// What a [`Summary`] says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SummaryFields {
    /// The overall outcome.
    pub outcome: RunOutcome,
    /// See [`exit`].
    pub exit_code: u8,
    /// The number of operations in the history.
    pub operations: u64,
    /// One finding per property. One that was excused is unknown.
    pub findings: Vec<Finding>,
    /// The crashes and missed deadlines that count.
    pub failures: Vec<Failure>,
    /// The failures that do not count, each with its excuse.
    pub excused: Vec<Excused>,
    /// The coverage, and its gaps.
    pub coverage: Coverage,
    /// Harness errors, including failures to set up the cluster.
    pub harness_errors: Vec<HarnessError>,
    system_failures: Vec<SystemFailure>,
    anomalies: Vec<Anomaly>,
    details: Vec<Detail>,
}

impl Deref for Summary {
    type Target = SummaryFields;

    fn deref(&self) -> &SummaryFields {
        &self.0
    }
}

/// The verdict for a run's observations and the findings about its history.
pub fn decide(run: &Observations, mut checked: Checked) -> Summary {
    for more in [run.output.check(), run.data.check(), run.checked.clone()] {
        checked.extend(more);
    }
    let mut summary = SummaryFields {
        outcome: RunOutcome::Unknown,
        exit_code: exit::UNKNOWN,
        operations: run.operations,
        findings: Vec::new(),
        failures: Vec::new(),
        excused: Vec::new(),
        coverage: run.coverage.clone(),
        harness_errors: Vec::new(),
        system_failures: run.migrated.failures.clone(),
        anomalies: Vec::new(),
        details: checked.details,
    };
    checked
        .gaps
        .retain(|gap| !run.test.is_short || gap.kind != GapKind::AssertionNotReached);
    summary.coverage.add_gaps(checked.gaps);
    summary.coverage.rejected_by_ok = run.responses.rejected_by_ok();
    summary.require(run, false);
    summary.add_harness_errors(run);
    summary.add_failures(run);
    for finding in checked.findings {
        let is_unusual = checked.unusual_responses.contains(&finding.property);
        summary.add_finding(run, finding, &checked.anomalies, is_unusual);
    }
    for incident in &run.incidents {
        summary.add_incident(run, incident);
    }
    if let Some(folder) = run
        .full_disk
        .as_ref()
        .filter(|_| !summary.harness_errors.is_empty())
    {
        let cause = format!(
            "the disk is full: free some space for {folder} (`perjury prune` deletes old runs) and run the test again"
        );
        summary
            .harness_errors
            .insert(0, HarnessError::new(HarnessErrorKind::DiskFull, cause));
    }
    let has_explanation = run.interrupted
        || !run.harness_errors.is_empty()
        || !run.failures.is_empty()
        || summary.coverage.gap_kinds.contains(&GapKind::WrongModel)
        || run.coverage.gap_kinds.contains(&GapKind::FaultNotUndone);
    if run.test.is_external && !has_explanation {
        summary.require(run, true);
    }
    // A replica that has diverged is the cause of its stale reads, so it makes the headline.
    summary
        .findings
        .sort_by_key(|one| one.property != REPLICA_STATE || one.verdict != Verdict::Invalid);
    (summary.outcome, summary.exit_code) = summary.conclude(run);
    // A restart ends at its first failure on purpose. The gap would make a run with a known failure unknown.
    if summary.outcome == RunOutcome::Invalid || summary.excused.iter().any(|one| one.is_unresolved) {
        summary.coverage.remove_gap(GapKind::IncompleteRestart);
    }
    Summary(summary)
}

impl SummaryFields {
    /// A violation takes precedence over everything that made the test incomplete.
    fn conclude(&self, run: &Observations) -> (RunOutcome, u8) {
        let worst = self.findings.iter().map(|finding| finding.verdict).max();
        if worst == Some(Verdict::Invalid) || !self.system_failures.is_empty() {
            (RunOutcome::Invalid, exit::VIOLATION)
        } else if !self.harness_errors.is_empty() {
            (RunOutcome::HarnessFailed, exit::HARNESS)
        } else if run.interrupted {
            (RunOutcome::Interrupted, exit::INTERRUPTED)
        } else if worst == Some(Verdict::Valid) && self.coverage.missing.is_empty() {
            (RunOutcome::Valid, exit::VALID)
        } else {
            (RunOutcome::Unknown, exit::UNKNOWN)
        }
    }

    fn require(&mut self, run: &Observations, needs_complete_run: bool) {
        for rule in REQUIREMENTS
            .iter()
            .filter(|rule| rule.needs_complete_run == needs_complete_run)
        {
            let missing = (rule.missing)(run).into_iter();
            self.coverage
                .add_gaps(missing.map(|message| Gap::new(rule.gap, message)));
        }
    }

    fn add_harness_errors(&mut self, run: &Observations) {
        for error in &run.harness_errors {
            match excuse(&Suspect::new(run, Class::HarnessTimeout)).filter(|_| error.kind.is_timeout()) {
                Some((rule, excused)) => {
                    self.apply(rule, &excused.reason, error.message.clone());
                    self.excused.push(Excused {
                        harness_error: Some(error.clone()),
                        ..excused
                    });
                }
                None => self.harness_errors.push(error.clone()),
            }
        }
    }

    fn add_failures(&mut self, run: &Observations) {
        let mut crashes = BTreeMap::new();
        for (failure, excuse) in run
            .failures
            .iter()
            .flat_map(|failure| split_by_excuse(run, failure))
        {
            let name = match failure {
                Failure::NodeDied { node, .. } => {
                    let all = || run.output.crashes(node);
                    crashes.entry(node).or_insert_with(all).next()
                }
                _ => None,
            };
            let record = record_failure(&failure, name);
            if let Some((rule, excused)) = excuse {
                self.apply(rule, &excused.reason, record.reason.clone());
                self.excused.push(Excused {
                    failure: Some(record),
                    ..excused
                });
            } else {
                self.failures.push(failure);
                self.system_failures.push(record);
            }
        }
    }

    fn add_finding(
        &mut self,
        run: &Observations,
        finding: Finding,
        all_anomalies: &[Anomaly],
        has_unusual_responses: bool,
    ) {
        let anomalies = anomalies_of([&finding], all_anomalies);
        let class = (finding.verdict == Verdict::Invalid).then(|| Class::of_finding(&finding, &anomalies));
        let Some((rule, excused)) = class.and_then(|class| {
            excuse(&Suspect {
                has_unusual_responses,
                ..Suspect::new(run, class)
            })
        }) else {
            self.anomalies.extend(anomalies);
            return self.findings.push(finding);
        };
        if rule.effect == Effect::HarnessError {
            self.apply(rule, &excused.reason, finding.sentence.clone());
        }
        let sentence = explain(&excused.reason, &finding.sentence);
        let unknown = Finding::new(&finding.property, Verdict::Unknown, sentence, &finding.method);
        self.findings
            .push(unknown.with_evidence(finding.operations, Vec::new()));
        self.excused.push(Excused {
            finding: Some(finding),
            anomalies,
            ..excused
        });
    }

    fn add_incident(&mut self, run: &Observations, incident: &Incident) {
        let Incident {
            failure,
            finding,
            anomalies,
            ..
        } = incident.clone();
        let Some((rule, excused)) = excuse(&Suspect::of_incident(run, incident)) else {
            self.system_failures.extend(failure);
            self.anomalies.extend(anomalies);
            return self.findings.extend(finding);
        };
        let texts = failure.iter().map(|one| &one.reason);
        for text in texts.chain(finding.iter().map(|one| &one.sentence)) {
            self.apply(rule, &excused.reason, first_line(text));
        }
        self.excused.push(Excused {
            failure,
            finding,
            anomalies,
            ..excused
        });
    }

    /// Records what an excused failure becomes.
    fn apply(&mut self, rule: &Excuse, reason: &str, failure: String) {
        match rule.effect {
            Effect::Ignored | Effect::Allowed => {}
            // Only a full disk has no harness error of its own.
            Effect::HarnessError if !self.harness_errors.is_empty() => {}
            Effect::Gap(kind) => self
                .coverage
                .add_gaps([Gap::new(kind, format!("{failure}; {reason}"))]),
            Effect::HarnessError => self
                .harness_errors
                .push(HarnessError::new(HarnessErrorKind::DiskFull, failure)),
            Effect::UnknownLiveness => match self.findings.iter_mut().find(|one| one.property == LIVENESS) {
                Some(finding) => finding.sentence += &format!("; {failure}"),
                None => self.findings.push(Finding::new(
                    LIVENESS,
                    Verdict::Unknown,
                    explain(reason, &failure),
                    "",
                )),
            },
        }
    }
}

fn explain(reason: &str, failure: &str) -> String {
    format!(
        "{}, which may explain this failure: {failure}",
        capitalize(reason)
    )
}

type FoundExcuse = Option<(&'static Excuse, Excused)>;

/// The rule that excuses a failure, and its record without the failure itself.
fn excuse(suspect: &Suspect<'_>) -> FoundExcuse {
    let (rule, reason) = find_excuse(suspect)?;
    let excused = Excused {
        is_allowed: rule.effect == Effect::Allowed,
        is_unresolved: rule.leaves_unresolved(suspect),
        ..Excused::new(rule.kind, reason)
    };
    Some((rule, excused))
}

/// A failure with its excuse. Nodes that did not recover are grouped by theirs, since the excuse of one does not cover another.
fn split_by_excuse(run: &Observations, failure: &Failure) -> Vec<(Failure, FoundExcuse)> {
    let excuse_of = |node| excuse(&Suspect::of_failure(run, failure, node));
    let &Failure::DidNotRecover { ref nodes, limit_ms } = failure else {
        return vec![(failure.clone(), excuse_of(None))];
    };
    let mut groups = BTreeMap::new();
    for node in nodes {
        let excuse = excuse_of(Some(node.0));
        let kind = excuse
            .as_ref()
            .map(|(rule, excused)| (rule.kind, excused.is_unresolved));
        groups
            .entry(kind)
            .or_insert((Vec::new(), excuse))
            .0
            .push(node.clone());
    }
    let groups = groups.into_values();
    groups
        .map(|(nodes, excuse)| (Failure::DidNotRecover { nodes, limit_ms }, excuse))
        .collect()
}

impl Summary {
    /// The verdict as it is stored, with the measurements of the run that it was decided for.
    pub fn to_record(&self, run: &Observations, id: &str, checked_in: Duration) -> VerdictRecord {
        let has_failed = |node| {
            self.failures.iter().any(|failure| {
                matches!(failure, Failure::DidNotRecover { nodes, .. } if nodes.iter().any(|one| one.0 == node))
            })
        };
        let nodes = run
            .recovery
            .iter()
            .filter(|one| one.after.is_some() || has_failed(one.node));
        let is_open = self.failures.is_empty()
            && self
                .excused
                .iter()
                .any(|one| one.failure.is_some() && !one.is_allowed)
            || self
                .failures
                .iter()
                .any(|failure| matches!(failure, Failure::Degraded { .. }));
        let recovery = (!run.recovery.is_empty() && !is_open).then(|| RecoveryRecord {
            limit_ns: run.test.recovery_limit_ms.saturating_mul(1_000_000),
            nodes: nodes.clone().map(|one| (one.node, one.after)).collect(),
            evidence: nodes.filter_map(|one| Some((one.node, one.evidence?))).collect(),
            accepted_write: run.accepted_write,
            is_write_unread: run.accepted_write && run.test.has_own_operations && !run.test.has_model,
        });
        let is_violated = |property: &str| self.anomalies.iter().any(|one| one.property == property);
        let is_valid = self.outcome == RunOutcome::Valid;
        VerdictRecord(withdraw_unfounded_passes(VerdictFields {
            schema: SCHEMA,
            id: id.to_owned(),
            outcome: self.outcome,
            exit_code: self.exit_code,
            findings: self.findings.clone(),
            coverage: self.coverage.clone(),
            ran_ns: run.ran_ns,
            checked_ns: checked_in.as_nanos() as u64,
            recovery,
            availability: run.availability.clone(),
            system_failures: self.system_failures.clone(),
            harness_errors: self.harness_errors.iter().map(ToString::to_string).collect(),
            harness_error_kinds: self.harness_errors.iter().map(|error| error.kind).collect(),
            anomalies: anomalies_of(&self.findings, &self.anomalies),
            details: self.details.clone(),
            excused: self.excused.clone(),
            resend_conflicts: run.resend_conflicts.clone(),
            assertions: run.output.assertions(),
            log_reports: run.output.reports(!is_valid),
            first_panic: FirstPanic::among(&run.output).filter(|_| !is_valid),
            mutant: run.mutant,
            predicted_visibility: run.predicted_visibility.clone(),
            invariant_violation: run
                .invariant_violation
                .clone()
                .filter(|one| is_violated(&one.property)),
            elections: run.elections.clone(),
        }))
    }
}

/// A checker finds no violation in a history that is empty or that the harness failed to complete. That is not a pass.
fn withdraw_unfounded_passes(mut verdict: VerdictFields) -> VerdictFields {
    let coverage = &verdict.coverage;
    let nothing_succeeded = !coverage.missing.is_empty()
        && coverage
            .functions
            .values()
            .all(|counts| counts.count_succeeded() == 0);
    for finding in &mut verdict.findings {
        let reason = match finding.verdict {
            Verdict::Valid if nothing_succeeded && finding.property != INVARIANTS => {
                "Not checked: no operation succeeded."
            }
            Verdict::Valid if verdict.outcome == RunOutcome::HarnessFailed => {
                "Verdict unknown: the harness failed. The recorded part of the run shows no violation."
            }
            _ => continue,
        };
        *finding = Finding::new(
            &finding.property,
            Verdict::Unknown,
            reason.to_owned(),
            String::new(),
        )
        .with_evidence(finding.operations, Vec::new());
    }
    verdict
}
