//! The messages between the control node and a node's process.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use perjury_systems::replica::{Cluster, Lsn, NodeId};
use serde::{Deserialize, Serialize};

use super::clock::ClockSkew;

/// The first line on a node's standard input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// The system's name: `raft`.
    pub system: String,
    /// This node.
    pub me: NodeId,
    /// The configuration that every node starts with.
    pub cluster: Cluster,
    /// The test's seed; the node's own stream also depends on its number and incarnation.
    pub seed: u64,
    /// How many times this node was started before.
    pub incarnation: u64,
    /// Where its log and snapshots are; created if it is missing.
    pub data: PathBuf,
    /// The file that traces are added to; none records none.
    pub trace: Option<PathBuf>,
    /// Where to reach the other nodes: the addresses of the control node's link proxies.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The initial clock skew.
    pub clock: ClockSkew,
    /// The initial disk fault.
    pub disk: DiskCondition,
    /// The first turn in lockstep mode. In that mode the node acts only on [`NodeCommand::Turn`].
    pub lockstep_run: Option<NextTurn>,
}

/// A further line on a node's standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeCommand {
    /// Bend the clock like this from now on; replaces what was said before.
    Clock(ClockSkew),
    /// The disk's fault from now on; replaces what was said before. [`NodeReport::Slowed`] follows if an fsync is
    /// slow.
    Disk(DiskCondition),
    /// Stop writing to disk, go on for a moment, report [`NodeReport::Crashing`], and die of SIGKILL.
    Crash(CrashTail),
    /// Do this now, and report [`NodeReport::Turned`]: for a node that is led in step.
    Turn(NextTurn),
    /// Write down what is buffered of the traces, and exit.
    Stop,
}

/// The fault of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskCondition {
    /// The mean extra latency of an fsync, in milliseconds.
    pub slow_ms: u64,
    /// The disk is full: a write is truncated and fails.
    pub full: bool,
}

/// The next turn of a node in lockstep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NextTurn {
    /// When, since the Unix epoch, for its traces.
    pub at: Duration,
    /// The readings of both clocks.
    pub clocks: ClockReadings,
    /// The action.
    pub what: NodeAction,
    /// Limits the turn to its first N effects. `None` executes all of them.
    pub done: Option<u64>,
}

/// The readings of a node's clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClockReadings {
    /// Since some moment before it started.
    pub monotonic: Duration,
    /// Since the Unix epoch.
    pub wall: Duration,
}

/// A node's action in one turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeAction {
    /// Start.
    Start,
    /// Take the next message of this node; wait for it if it has not come.
    Message {
        /// The sender.
        from: NodeId,
    },
    /// Take the next request; wait for it if it has not come.
    Request,
    /// Let the timers go off that are due.
    Timers,
    /// Make durable what was written up to here.
    Durable {
        /// The last position.
        lsn: Lsn,
    },
    /// Take note that the connection with this node broke.
    Disconnected {
        /// The peer.
        peer: NodeId,
    },
    /// Make durable the first so many writes of those that are not, without taking note of it: it is about to be
    /// killed.
    Keep {
        /// How many.
        writes: u64,
    },
}

/// The remains of unwritten records after a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CrashTail {
    /// Nothing.
    Lost,
    /// A prefix whose last record is torn.
    Torn,
}

/// A line on a node's standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeReport {
    /// It listens on these ports of 127.0.0.1.
    Ready {
        /// For clients.
        http: u16,
        /// For other nodes.
        peers: u16,
    },
    /// It is about to die, as it was told to.
    Crashing {
        /// Records that were written by the protocol and are not whole on disk.
        lost_records: u64,
        /// Bytes of them that were left on disk.
        torn_bytes: u64,
    },
    /// The first fsync since it was told that its disk is slow has taken longer.
    Slowed,
    /// It has taken its turn.
    Turned {
        /// A hash of all that followed from it and of the state that it is in ([`perjury_simulator::lockstep::effect_hash`]).
        effect: u64,
        /// How many messages have left since it started.
        sent: u64,
        /// How many requests it has answered since it started.
        answered: u64,
    },
}

impl NodeReport {
    /// Tells the control node.
    pub(super) fn send_report(self) {
        println!(
            "{}",
            serde_json::to_string(&self).expect("a report can be encoded")
        );
    }
}
