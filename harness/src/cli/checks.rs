//! What a run's history is checked against. `test` and `check` both ask here, so that they agree.

use perjury_checker::quorum::{self, Promise};
use perjury_checker::{Finding, History, Options as CheckOptions, Verdict};
use perjury_results::TestRecord;
use perjury_workloads::Workload;

use super::test_record::to_setup;
use super::{CommandError, maelstrom, overload, timing};
use perjury_external::foreign::failed_writes;

/// What its system guarantees for registers.
fn system_promise(record: &TestRecord) -> Promise {
    match &record.description {
        Some(description) => description.promise.unwrap_or_default(),
        None => perjury_simulator::promise_for(&record.system, &to_setup(record).cluster()),
    }
}

/// Checks a run's history against the system's guarantee, or against the one that is expected instead.
pub fn judge(
    record: &TestRecord,
    history: &History,
    options: &CheckOptions,
) -> Result<Vec<Finding>, CommandError> {
    let workload = workload_of(record)?;
    let mut findings = if record.expected.is_none() {
        workload.judge(history, options)
    } else {
        // The replicas that responses name are checked against the system's own guarantee: expecting more adds no replicas.
        let mut seen = history.clone();
        for operation in &mut seen.operations {
            operation.completion.quorum = None;
        }
        let mut findings = workload.judge(&seen, options);
        findings.extend(quorum::evidence(history, system_promise(record)));
        findings
    };
    if let Some(overload) = &record.overload {
        overload::excuse_findings(overload, &mut findings);
    }
    if let Some(description) = &record.description
        && findings.iter().any(|finding| finding.verdict == Verdict::Invalid)
    {
        findings.splice(..0, failed_writes::find(history, &description.file));
    }
    Ok(findings)
}

/// What its registers are checked against.
pub fn promise_of(record: &TestRecord) -> Promise {
    record
        .external_promise()
        .or(record.expected)
        .unwrap_or_else(|| system_promise(record))
}

/// Its workload, set up to check that guarantee.
pub fn workload_of(record: &TestRecord) -> Result<Box<dyn Workload>, CommandError> {
    let setup = to_setup(record);
    let agrees_within_ms = perjury_simulator::agrees_within_ms(&record.system, &setup.cluster());
    let mut options = setup.workload.to_options(promise_of(record), agrees_within_ms);
    if record.maelstrom {
        maelstrom::apply_settings(record, &mut options)?;
    }
    options.isolation = record.isolation_level().unwrap_or(options.isolation);
    options.convergence = timing::convergence(record);
    perjury_workloads::build(&record.workload, &options)
        .map_err(|error| CommandError::Usage(error.to_string()))
}
