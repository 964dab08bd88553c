//! Converts between the [`Setup`] of a bundled system and the [`TestRecord`] that `test.json` stores.

use perjury_engine::record;
use perjury_results::TestRecord;
pub use perjury_sim::stored::from_setup;
use perjury_simulator::{Setup, WorkloadSpec};
use perjury_systems::replica::NodeId;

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
            expect: record.expected,
            isolation: record.isolation.clone(),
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
