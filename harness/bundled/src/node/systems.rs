//! The systems that a node process can run, by name: the bundled ones and the in-memory store.

use std::process::ExitCode;

use perjury_systems::registry::SYSTEMS;
use perjury_systems::replica::{Cluster, ConfigError, Replica};
use perjury_systems::with_system;

use super::config::NodeConfig;
use super::memory::MemoryStore;
use super::protocol;

/// Like [`with_system!`], but includes the in-memory store.
macro_rules! with_runnable {
    ($name:expr, $system:ident => $body:expr) => {
        match $name {
            MemoryStore::NAME => {
                type $system = MemoryStore;
                Some($body)
            }
            name => with_system!(name, $system => $body),
        }
    };
}

/// The names of all systems that a process can run.
pub fn names() -> Vec<&'static str> {
    SYSTEMS
        .iter()
        .map(|system| system.name)
        .chain([MemoryStore::NAME])
        .collect()
}

/// Checks a system's settings and mutant before any process is started.
///
/// # Errors
/// An unknown system, setting or mutant, or a value out of range, with the valid choices.
pub fn validate(system: &str, cluster: &Cluster) -> Result<(), ConfigError> {
    with_runnable!(system, R => R::validate(cluster)).unwrap_or_else(|| Err(unknown_system(system)))
}

/// Runs a node until it is killed.
pub(super) fn run(config: NodeConfig) -> ExitCode {
    let system = config.system.clone();
    with_runnable!(&*system, R => protocol::run::<R>(config))
        .unwrap_or_else(|| super::exit_with(super::EXIT_START, &unknown_system(&system).0))
}

/// The names of a system's messages, indexed by their wire tag.
pub fn message_kinds(system: &str) -> &'static [&'static str] {
    with_runnable!(system, R => super::kinds::variant_names::<<R as Replica>::Message>()).unwrap_or_default()
}

fn unknown_system(system: &str) -> ConfigError {
    ConfigError(format!(
        "unknown system {system:?}; expected one of: {}",
        names().join(", ")
    ))
}
