//! From what a test came to, to the record of it that the store keeps.

use std::time::Duration;

use perjury_checker::Finding;
use perjury_results::{
    MutantSeen, RecoveryRecord, RunOutcome, SCHEMA, SystemFailure, TestRecord, VerdictRecord,
};
use perjury_runner::{Failure, Summary, exit};
use perjury_workloads::Coverage;

/// The record of a run's verdict.
pub fn record(
    test: &TestRecord,
    summary: &Summary,
    mutant: Option<MutantSeen>,
    ran: Duration,
    checked: Duration,
) -> VerdictRecord {
    VerdictRecord {
        coverage: summary.coverage.clone(),
        ran_ns: ran.as_nanos() as u64,
        recovery: (!summary.recovery.is_empty()).then(|| RecoveryRecord {
            limit_ns: test.recovery_limit_ms * 1_000_000,
            nodes: summary
                .recovery
                .iter()
                .map(|recovery| (recovery.node, recovery.after))
                .collect(),
        }),
        system_failures: summary.failures.iter().map(record_failure).collect(),
        troubles: summary.trouble.clone(),
        mutant,
        ..record_findings(test, summary.findings.clone(), summary.exit_code, checked)
    }
}

/// The record of what a history from elsewhere came to.
pub fn record_findings(
    test: &TestRecord,
    findings: Vec<Finding>,
    exit_code: u8,
    checked: Duration,
) -> VerdictRecord {
    VerdictRecord {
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
        troubles: Vec::new(),
        mutant: None,
        predicted_visibility: Vec::new(),
        breach: None,
        elections: Vec::new(),
    }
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
    let (at, node) = match failure {
        Failure::NodeDied { node, at, .. } => (*at, Some(*node)),
        _ => (0, None),
    };
    SystemFailure {
        at,
        node,
        reason: failure.to_string(),
    }
}
