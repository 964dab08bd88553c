//! Converts between the [`Setup`] of a bundled system and the [`TestRecord`] that `test.json` stores.

use perjury_engine::record;
use perjury_nemesis::Node;
use perjury_nemesis::catalogue::TRAITORS;
use perjury_results::TestRecord;
use perjury_simulator::{Setup, WorkloadSpec};
use perjury_systems::replica::NodeId;

/// The record of a run that begins now; `command` runs it again.
pub fn from_setup(setup: &Setup, name: &str, environment: &str, command: String) -> TestRecord {
    let Setup {
        system,
        options,
        workload,
        ..
    } = setup;
    let mut kinds = setup.plan.kinds();
    kinds.extend((!setup.traitors.is_empty()).then_some(TRAITORS));
    let traitors = setup.traitors.iter();
    TestRecord {
        name: name.to_owned(),
        system: system.clone(),
        workload: workload.name.clone(),
        nemesis: kinds.into_iter().map(str::to_owned).collect(),
        environment: environment.to_owned(),
        nodes: options.nodes,
        concurrency: options.concurrency,
        rate: options.rate,
        keys: workload.keys.unwrap_or(0),
        values: workload.values.map(u64::from),
        txn_length: workload.txn_length,
        reads: workload.reads,
        time_limit_ms: options.time_limit_ms,
        request_timeout_ms: options.request_timeout_ms,
        recovery_limit_ms: options.recovery_limit_ms,
        stop_on_violation: options.stop_on_violation,
        mutant: setup.mutant.as_ref().map(|mutant| format!("{system}/{mutant}")),
        settings: setup.asked_settings(),
        plan: setup.plan.clone(),
        traitors: traitors
            .map(|(node, lie)| (Node(node.0), lie.to_string()))
            .collect(),
        command,
        ..record::begin(options.seed)
    }
}

/// The test that a record stands for.
pub fn to_setup(record: &TestRecord) -> Setup {
    let mutant = record.mutant.as_deref().and_then(|name| name.split_once('/'));
    let traitors = record.traitors.iter();
    Setup {
        workload: WorkloadSpec {
            keys: Some(record.keys).filter(|keys| *keys > 0),
            values: record.values.map(|values| values.min(u64::from(u32::MAX)) as u32),
            txn_length: record.txn_length,
            reads: record.reads,
            ..WorkloadSpec::named(&record.workload)
        },
        settings: record.settings.clone(),
        mutant: mutant.map(|(_, name)| name.to_owned()),
        traitors: traitors
            .filter_map(|(node, lie)| Some((NodeId(node.0), lie.parse().ok()?)))
            .collect(),
        plan: record.plan.clone(),
        ..Setup::new(&record.system, &record.workload, record::runner_options(record))
    }
}
