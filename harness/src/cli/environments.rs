//! Selects the environment for a test target or a stored run.

use perjury_engine::{Environment, Target};
use perjury_external::ExternalSystem;
use perjury_maelstrom::MaelstromNodes;
use perjury_node::BundledSystem;
use perjury_results::TestRecord;

/// For a new test.
pub fn of_target(target: &Target) -> Box<dyn Environment> {
    match target {
        Target::Bundled(_) => Box::new(BundledSystem::default()),
        Target::External { .. } => Box::new(ExternalSystem::default()),
        Target::Maelstrom { .. } => Box::new(MaelstromNodes),
    }
}

/// For a stored run.
pub fn of_record(record: &TestRecord) -> Box<dyn Environment> {
    match record {
        TestRecord {
            system_file: Some(_), ..
        } => Box::new(ExternalSystem::default()),
        TestRecord { maelstrom: true, .. } => Box::new(MaelstromNodes),
        _ => Box::new(BundledSystem::default()),
    }
}
