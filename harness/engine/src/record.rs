//! Starts a [`TestRecord`], and derives the runner's options from one.

use perjury_results::{MachineRecord, SCHEMA, TestRecord, Timestamp, run_id};
use perjury_runner::Options;

use crate::error::{Error, Result};
use crate::spec::TestSpec;
use crate::timing;

/// An empty record for a run that starts now.
pub fn begin(seed: u64) -> TestRecord {
    let started_at = Timestamp::now();
    TestRecord {
        schema: SCHEMA,
        id: run_id(seed, started_at),
        seed,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        machine: MachineRecord::here(),
        started_at,
        ..TestRecord::default()
    }
}

/// Gives the record of a stored run the id, time and version of a run that starts now.
pub fn renew(record: &mut TestRecord) {
    let new = begin(record.seed);
    (record.id, record.started_at, record.version) = (new.id, new.started_at, new.version);
    record.initial_concurrency = None;
}

/// The record for an external history, checked against `model` if one is given.
pub fn of_history(name: String, model: Option<&str>) -> TestRecord {
    TestRecord {
        name,
        system: "recorded elsewhere".to_owned(),
        workload: model.unwrap_or("as recorded").to_owned(),
        environment: TestRecord::RECORDED.to_owned(),
        ..begin(0)
    }
}

/// The record of a run that begins now, with the options of a spec that do not depend on the system. The name is empty unless the spec has one.
///
/// # Errors
/// If the name is not a valid folder name.
pub fn of_spec(spec: &TestSpec) -> Result<TestRecord> {
    Ok(TestRecord {
        name: spec
            .name
            .as_deref()
            .map(checked_name)
            .transpose()?
            .unwrap_or_default(),
        settings: spec.settings.iter().cloned().collect(),
        rate: spec.rate,
        keys: spec.keys.map_or(0, |keys| keys as usize),
        values: spec.values.map(u64::from),
        txn_length: spec.txn_length,
        reads: spec.reads,
        load: spec.load,
        time_limit_ms: timing::time_limit_ms(spec),
        request_timeout_ms: spec.request_timeout.as_millis() as u64,
        recovery_limit_ms: timing::recovery_limit_ms(spec, 0),
        crash_states_ms: spec.crash_states.map(|limit| limit.as_millis() as u64),
        earlier_crashes: spec.earlier_crashes.clone(),
        stop_on_violation: spec.stop_on_violation,
        expected_by: spec.expected_by.clone(),
        ..begin(spec.seed)
    })
}

/// Validates the name of a test.
///
/// # Errors
/// If it is not a valid folder name.
pub fn checked_name(name: &str) -> Result<String> {
    if perjury_verdict::words::is_folder_name(name) {
        return Ok(name.to_owned());
    }
    Err(Error::Usage(format!(
        "invalid --name {name:?}: use letters, digits, '-', '_', '+' and '.', with no '.' in front"
    )))
}

/// The name of a file without its folder and extension, with only characters that the name of a test may have.
pub fn short_name(path: &str) -> String {
    let stem = std::path::Path::new(path)
        .file_stem()
        .and_then(|stem| stem.to_str());
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    stem.unwrap_or(path)
        .replace(|character| !is_plain(character), "-")
}

/// The runner's options for a record.
pub fn runner_options(record: &TestRecord) -> Options {
    Options {
        nodes: record.nodes,
        concurrency: record.concurrency,
        rate: record.rate,
        time_limit_ms: record.time_limit_ms,
        request_timeout_ms: record.request_timeout_ms,
        recovery_limit_ms: record.recovery_limit_ms,
        stop_on_violation: record.stop_on_violation,
        seed: record.seed,
        once: record.system_file.is_some() || record.maelstrom,
        has_traitors: !record.traitors.is_empty(),
        ..Options::default()
    }
}

/// What the run is checked against, if the user or the system file named a guarantee.
pub fn describe_claim(record: &TestRecord) -> Option<String> {
    let declared = record.system_file.as_ref().and_then(|file| file.promise);
    let is_named = record.expected.or(declared).is_some()
        || record.isolation_level().is_some()
        || record.expected_by.is_some();
    record
        .claim()
        .filter(|_| is_named)
        .map(|claim| format!("tested: {claim}"))
}
