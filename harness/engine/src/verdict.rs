//! Builds the stored verdict record from the results of a test.

use std::time::Duration;

use perjury_checker::{Finding, Verdict};
use perjury_results::{
    INVARIANTS, MutantSeen, RecoveryRecord, RunOutcome, SCHEMA, SystemFailure, SystemFailureKind, TestRecord,
    VerdictRecord,
};
use perjury_runner::{Availability, Failure, Summary, exit};
use perjury_workloads::{Coverage, crash_signature};

/// The record of a run's verdict.
pub fn record(
    test: &TestRecord,
    summary: &Summary,
    mutant: Option<MutantSeen>,
    ran: Duration,
    checked: Duration,
) -> VerdictRecord {
    withdraw_unfounded_passes(VerdictRecord {
        coverage: summary.coverage.clone(),
        ran_ns: ran.as_nanos() as u64,
        recovery: (!summary.recovery.is_empty()).then(|| RecoveryRecord {
            limit_ns: test.recovery_limit_ms * 1_000_000,
            nodes: summary
                .recovery
                .iter()
                .map(|recovery| (recovery.node, recovery.after))
                .collect(),
            evidence: summary
                .recovery
                .iter()
                .filter_map(|recovery| Some((recovery.node, recovery.evidence?)))
                .collect(),
            accepted_write: false,
        }),
        system_failures: summary.failures.iter().map(record_failure).collect(),
        harness_errors: summary
            .harness_errors
            .iter()
            .map(|error| error.message.clone())
            .collect(),
        harness_error_kinds: summary.harness_errors.iter().map(|error| error.kind).collect(),
        mutant,
        ..record_findings(test, summary.findings.clone(), summary.exit_code, checked)
    })
}

/// The verdict of a stored run whose history was checked again. What a history cannot show is kept: invariants, nodes that
/// died, coverage, harness errors.
pub fn recheck(stored: VerdictRecord, mut findings: Vec<Finding>) -> VerdictRecord {
    let rechecked: Vec<String> = findings.iter().map(|finding| finding.property.clone()).collect();
    let others = stored.findings.iter();
    findings.extend(
        others
            .filter(|finding| !rechecked.contains(&finding.property))
            .cloned(),
    );
    let circumstances = [
        (!stored.system_failures.is_empty(), exit::VIOLATION),
        (!stored.harness_errors.is_empty(), exit::HARNESS),
        (stored.outcome == RunOutcome::Interrupted, exit::INTERRUPTED),
        (
            !stored.coverage.missing.is_empty() || findings.is_empty(),
            exit::UNKNOWN,
        ),
    ];
    let codes = circumstances
        .into_iter()
        .filter_map(|(holds, code)| holds.then_some(code));
    let exit_code = exit::worst(findings.iter().map(exit_code_of).chain(codes));
    withdraw_unfounded_passes(VerdictRecord {
        outcome: outcome_of(exit_code),
        exit_code,
        findings,
        ..stored
    })
}

/// The exit code of one finding.
pub fn exit_code_of(finding: &Finding) -> u8 {
    match finding.verdict {
        Verdict::Valid => exit::VALID,
        Verdict::Invalid => exit::VIOLATION,
        Verdict::Unknown => exit::UNKNOWN,
    }
}

/// A checker finds no violation in a history that is empty or that the harness failed to complete. That is not a pass.
fn withdraw_unfounded_passes(mut verdict: VerdictRecord) -> VerdictRecord {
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

/// The verdict record for the findings about an external history.
pub fn record_findings(
    test: &TestRecord,
    findings: Vec<Finding>,
    exit_code: u8,
    checked: Duration,
) -> VerdictRecord {
    let mut verdict = VerdictRecord {
        schema: SCHEMA,
        id: test.id.clone(),
        outcome: outcome_of(exit_code),
        exit_code,
        findings,
        coverage: Coverage::default(),
        ran_ns: 0,
        checked_ns: checked.as_nanos() as u64,
        recovery: None,
        system_failures: Vec::new(),
        harness_errors: Vec::new(),
        harness_error_kinds: Vec::new(),
        anomalies: Vec::new(),
        availability: Availability::default(),
        mutant: None,
        predicted_visibility: Vec::new(),
        invariant_violation: None,
        details: Vec::new(),
        excused: Vec::new(),
        assertions: Default::default(),
        log_reports: Vec::new(),
        elections: Vec::new(),
    };
    verdict.set_anomalies(&[]);
    verdict
}

fn outcome_of(exit_code: u8) -> RunOutcome {
    match exit_code {
        exit::VALID => RunOutcome::Valid,
        exit::VIOLATION => RunOutcome::Invalid,
        exit::UNKNOWN => RunOutcome::Unknown,
        exit::INTERRUPTED => RunOutcome::Interrupted,
        _ => RunOutcome::HarnessFailed,
    }
}

fn record_failure(failure: &Failure) -> SystemFailure {
    let (kind, at, node) = match failure {
        Failure::NodeDied { node, at, .. } => (SystemFailureKind::Crash, *at, Some(*node)),
        Failure::NeverServed { .. } => (SystemFailureKind::NeverAvailable, 0, None),
        Failure::DidNotRecover { .. } => (SystemFailureKind::NotRecovered, 0, None),
        Failure::DidNotRejoin { .. } => (SystemFailureKind::NotRejoined, 0, None),
        Failure::FinalReadsFailed { .. } => (SystemFailureKind::FinalReadsFailed, 0, None),
        Failure::NoWriteAccepted { .. } => (SystemFailureKind::NoWriteAccepted, 0, None),
        Failure::Outage { outage, .. } => (SystemFailureKind::Outage, outage.at, None),
    };
    SystemFailure {
        at,
        node,
        reason: failure.to_string(),
        kind: Some(kind),
        signature: match failure {
            Failure::NodeDied { reason, .. } => crash_signature(reason),
            _ => None,
        },
    }
}
