//! Killed and paused processes.

use serde::{Deserialize, Serialize};

use super::Properties;
use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::Fault;
use super::generator::{FaultGenerator, STOPPED};

/// The part of a killed node's unsynced writes that its disk keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Crash {
    /// Nothing, as when a process is killed while its log is still buffered in memory.
    Kill,
    /// Nothing, and fsyncs are slowed down beforehand so that there is unsynced data to lose.
    LoseUnsynced,
    /// A prefix, with the last record torn.
    TornWrite,
}

pub(super) const KILL: Properties = Properties {
    stops_node: true,
    stops_at_once: true,
    ..Properties::NONE
};

pub(super) const POWER_FAILURE: Properties = Properties {
    explains_no_effect: true,
    uses_disk: true,
    ..KILL
};

pub(super) const PAUSE: Properties = Properties {
    pauses_node: true,
    ..KILL
};

pub(crate) const NEMESES: &[NamedNemesis] = &[
    NamedNemesis {
        name: "kill",
        about: "kill and restart processes; only bundled systems lose unsynced writes",
        parts: &[FaultSort::Kill],
    },
    NamedNemesis {
        name: "pause",
        about: "pause and resume processes",
        parts: &[FaultSort::Pause],
    },
];

pub(super) fn generate(sort: FaultSort, generator: &mut FaultGenerator) -> Fault {
    let target = generator.draw_target(STOPPED);
    match sort {
        FaultSort::Pause => Fault::Pause { target },
        _ => Fault::Kill {
            target,
            crash: Crash::Kill,
        },
    }
}

pub(crate) fn describe_kill(nodes: &str, crash: Crash) -> String {
    match crash {
        Crash::Kill => format!("kill {nodes}"),
        Crash::LoseUnsynced => format!("kill {nodes} with slow fsyncs and lose what was not fsynced"),
        Crash::TornWrite => format!("kill {nodes} and tear the last write"),
    }
}

pub(crate) fn describe_pause(nodes: &str) -> String {
    format!("pause {nodes}")
}
