//! Chooses what a run's history is checked against. `test` and `check` share this module, so that they agree.

use std::time::{Duration, Instant};

use perjury_core::anomaly::Classified;
use perjury_core::budget::Budget;
use perjury_core::quorum::{self, Promise};
use perjury_core::{History, Options as CheckOptions, Verdict};
use perjury_results::TestRecord;
use perjury_runner::Runner;
use perjury_verdict::Checked;
use perjury_verdict::responses::Responses;
use perjury_workloads::{Workload, prefix};

use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::events::Events;
use crate::timing;

/// The default budget, with a time limit of `limit`.
pub fn budget_within(limit: Duration) -> Budget {
    let began = Instant::now();
    Budget::default().within(limit, move || began.elapsed())
}

/// How long a check goes on after an interrupt. CI runners and container runtimes kill a program ten seconds after their signal.
pub const AFTER_INTERRUPT: Duration = Duration::from_secs(5);

/// The checker's options for a run whose time limit also ends soon after an interrupt.
pub(crate) fn interruptible_options(limit: Duration, events: &Events) -> CheckOptions {
    let (began, events) = (Instant::now(), events.clone());
    let elapsed = move || match events.interrupted_at() {
        Some(at) if at.elapsed() > AFTER_INTERRUPT => limit.saturating_add(began.elapsed()),
        _ => began.elapsed(),
    };
    CheckOptions {
        budget: Budget::default().within(limit, elapsed),
        ..options_within(limit)
    }
}

/// The checker's options for a run.
pub fn options_within(limit: Duration) -> CheckOptions {
    CheckOptions {
        budget: budget_within(limit),
        levels: true,
        ..CheckOptions::default()
    }
}

/// Checks a run's history against the system's guarantee, or against the one that is expected instead.
///
/// # Errors
/// If the record names no known workload.
pub fn check(
    environment: &dyn Environment,
    record: &TestRecord,
    history: &History,
    options: &CheckOptions,
) -> Result<Vec<Classified>> {
    Ok(checker(environment, record, options)?(history))
}

/// The same for a history whose responses are known, which a violation may rest on.
///
/// # Errors
/// As for [`check`].
pub fn check_run(
    environment: &dyn Environment,
    record: &TestRecord,
    history: &History,
    responses: &Responses,
    options: &CheckOptions,
) -> Result<Checked> {
    Ok(responses.check(history, &checker(environment, record, options)?))
}

fn checker(
    environment: &dyn Environment,
    record: &TestRecord,
    options: &CheckOptions,
) -> Result<impl Fn(&History) -> Vec<Classified>> {
    let workload = workload_of(environment, record)?;
    let declared = record.expected.map(|_| environment.promise(record));
    Ok(move |history: &History| {
        let mut findings = check_workload(&*workload, history, options, declared);
        if findings.iter().any(|finding| finding.verdict == Verdict::Invalid) {
            findings.splice(..0, environment.explain(record, history).map(Classified::from));
        }
        findings
    })
}

/// The findings of a workload. `declared` is the system's own guarantee, if the workload checks another.
pub(crate) fn check_workload(
    workload: &dyn Workload,
    history: &History,
    options: &CheckOptions,
    declared: Option<Promise>,
) -> Vec<Classified> {
    let Some(declared) = declared else {
        return prefix::check(workload, history, options);
    };
    // Replica sets in responses are checked against the declared guarantee: expecting a stronger one adds no replicas.
    let mut seen = history.clone();
    for operation in &mut seen.operations {
        operation.completion.quorum = None;
    }
    let mut findings = prefix::check(workload, &seen, options);
    findings.extend(quorum::evidence(history, declared).map(Classified::from));
    findings
}

/// The consistency model that a run's registers are checked against.
pub fn promise_of(environment: &dyn Environment, record: &TestRecord) -> Promise {
    record
        .external_promise()
        .or(record.expected)
        .unwrap_or_else(|| environment.promise(record))
}

/// The run's workload, set up to check that guarantee.
pub(crate) fn workload_of(environment: &dyn Environment, record: &TestRecord) -> Result<Box<dyn Workload>> {
    environment.workload(record, workload_options(environment, record)?)
}

pub(crate) fn workload_options(
    environment: &dyn Environment,
    record: &TestRecord,
) -> Result<perjury_workloads::Options> {
    let options = perjury_workloads::Options {
        keys: Some(record.keys).filter(|keys| *keys > 0),
        values: record
            .values
            .map(|values| u32::try_from(values).unwrap_or(u32::MAX)),
        txn_length: record.txn_length,
        reads: record.reads,
        load: record.load,
        reads_all_keys: record.crash_states_ms.is_some(),
        promise: promise_of(environment, record),
        isolation: record.isolation_level().unwrap_or_default(),
        convergence: timing::convergence(record),
        properties: record
            .system_file
            .iter()
            .flat_map(|file| file.properties.iter().copied())
            .collect(),
        ..Default::default()
    };
    environment.adjust_workload(record, options)
}

/// A runner with the record's workload and plan.
///
/// # Errors
/// If the options or the plan are invalid.
pub fn runner_of(
    environment: &dyn Environment,
    record: &TestRecord,
    options: perjury_runner::Options,
) -> Result<Runner> {
    Runner::new(options, workload_of(environment, record)?, record.plan.clone()).map_err(Error::usage)
}
