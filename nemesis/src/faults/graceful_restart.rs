//! Restarts that let a node run its shutdown code.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::kinds;
use super::generator::{FaultGenerator, STOPPED};
use super::{Definition, ExternalSort, Properties};
use crate::target::Target;

/// Its kind, and the name of its nemesis.
pub const KIND: &str = "graceful-restart";

/// Its sort.
pub const SORT: FaultSort = FaultSort::External(ExternalSort::GracefulRestart(()));

/// How long a node gets to exit after SIGTERM, before it is killed.
pub const SHUTDOWN_LIMIT: Duration = Duration::from_secs(10);

/// The node gets SIGTERM; healing waits for its exit and starts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GracefulRestart {}

impl Definition for GracefulRestart {
    type Sort = ();
    const KIND: &str = KIND;
    const COLOUR: &str = kinds::KILL;
    const NEMESES: &[NamedNemesis] = &[NamedNemesis {
        name: KIND,
        about: "send SIGTERM, wait for the exit, and restart (system files only)",
        parts: &[SORT],
    }];

    fn generate((): (), generator: &mut FaultGenerator) -> (Target, Self) {
        (generator.draw_target(STOPPED), GracefulRestart {})
    }

    fn properties(self) -> Properties {
        // A leader may keep its role while it shuts down, with or without serving.
        Properties {
            stops_node: true,
            is_action: true,
            ..Properties::NONE
        }
    }

    fn describe(self, nodes: &str) -> String {
        format!("stop {nodes} with SIGTERM")
    }
}
