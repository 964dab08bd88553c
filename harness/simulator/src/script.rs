//! A scripted run: an explicit list of message deliveries, timer firings, client operations and operator requests.
//!
//! Nothing else happens: a message that the script does not list is lost, and a timer that it does not list is late. An
//! asynchronous system allows both, so a violation in a scripted run is as real as any other. A script has no
//! scheduling randomness, so one entry can be removed without affecting the others.

use perjury_nemesis::Node;
use perjury_runner::ScriptedOperation;
use perjury_systems::api::Command;
use serde::{Deserialize, Serialize};

/// The events of a run, besides its faults. Times are in nanoseconds since the start. The main phase begins as soon as
/// all nodes run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Script {
    /// The timer firings.
    #[serde(default)]
    pub timers: Vec<TimerFiring>,
    /// The messages that arrive.
    #[serde(default)]
    pub deliveries: Vec<Delivery>,
    /// The faults of machines.
    #[serde(default)]
    #[serde(rename = "mishaps")]
    pub faults: Vec<ScriptedFault>,
    /// The clients' operations.
    #[serde(default)]
    pub operations: Vec<ScriptedOperation>,
    /// The operator's requests.
    #[serde(default)]
    pub requests: Vec<OperatorRequest>,
    /// The interval in which the network and disk profile applies. Outside it, conditions are mild.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "weather_ns")]
    pub disturbances_ns: Option<(u64, u64)>,
    /// When the run ends.
    pub ends_ns: u64,
}

/// Allows the node's next timer to fire, once, as soon as it is due after this time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimerFiring {
    /// When.
    pub at_ns: u64,
    /// The node.
    pub node: Node,
}

/// The delivery of a message, at the given time or as soon as it is sent, whichever is later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Delivery {
    /// When.
    pub at_ns: u64,
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
    /// Its name, such as `VoteReply` of Raft.
    pub message: String,
    /// Its index among the messages of this name on this link, counted from 1.
    pub nth: u32,
}

/// A fault of a machine in a script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScriptedFault {
    /// When.
    pub at_ns: u64,
    /// The node.
    pub node: Node,
    /// The fault.
    pub what: ScriptedFaultKind,
}

/// The kinds of faults that a script times itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "snake_case")]
pub enum ScriptedFaultKind {
    /// Its process is killed, if it runs.
    Crash {
        /// The number of unsynced writes that survive, oldest first.
        keeps: u64,
    },
    /// Its process is started, if it does not run.
    Start,
    /// Its disk stalls.
    Stall {
        /// For how long, in nanoseconds.
        for_ns: u64,
    },
}

/// An operator's request to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorRequest {
    /// When.
    pub at_ns: u64,
    /// The node that receives the request.
    pub node: Node,
    /// The command.
    pub command: Command,
    /// The request's own write and read quorum sizes, if it had any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorums: Option<(u16, u16)>,
}

impl Script {
    /// The number of entries.
    pub fn len(&self) -> usize {
        self.timers.len()
            + self.deliveries.len()
            + self.faults.len()
            + self.operations.len()
            + self.requests.len()
    }

    /// Whether it has no entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Validates the script for a cluster of `nodes` nodes.
    ///
    /// # Errors
    /// The first entry that names an unknown node.
    pub fn validate(&self, nodes: u16) -> Result<(), String> {
        let check_node = |node: &Node, what: &str, place: usize| {
            if (1..=nodes).contains(&node.0) {
                return Ok(());
            }
            Err(format!(
                "{what} {} of the script names unknown node {node}; expected n1 to n{nodes}",
                place + 1
            ))
        };
        for (place, timer) in self.timers.iter().enumerate() {
            check_node(&timer.node, "timer", place)?;
        }
        for (place, delivery) in self.deliveries.iter().enumerate() {
            check_node(&delivery.from, "delivery", place)?;
            check_node(&delivery.to, "delivery", place)?;
        }
        for (place, scripted_fault) in self.faults.iter().enumerate() {
            check_node(&scripted_fault.node, "mishap", place)?;
        }
        for (place, asked) in self.requests.iter().enumerate() {
            check_node(&asked.node, "request", place)?;
        }
        Ok(())
    }
}
