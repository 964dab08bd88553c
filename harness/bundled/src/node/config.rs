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
    /// The file to append traces to; `None` disables tracing.
    pub trace: Option<PathBuf>,
    /// Where to reach the other nodes: the addresses of the control node's link proxies.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// Where to listen for clients and for nodes. By default, it takes free ports on loopback.
    pub listen: Option<(SocketAddr, SocketAddr)>,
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
    /// Replace the clock skew.
    Clock(ClockSkew),
    /// Replace the disk fault. [`NodeReport::Slowed`] follows the first delayed fsync.
    Disk(DiskCondition),
    /// Stop writing to disk, keep running briefly, report [`NodeReport::Crashing`], and raise SIGKILL.
    Crash(CrashTail),
    /// In lockstep mode: take this turn and report [`NodeReport::Turned`].
    Turn(NextTurn),
    /// Flush the trace and exit.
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
    /// The timestamp for traces, since the Unix epoch.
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
    /// Since an arbitrary origin before the node started.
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
    /// Process the next message from a peer, waiting for it if necessary.
    Message {
        /// The sender.
        from: NodeId,
    },
    /// Process the next request, waiting for it if necessary.
    Request,
    /// Fire the timers that are due.
    Timers,
    /// Sync the log up to a position.
    Durable {
        /// The last position.
        lsn: Lsn,
    },
    /// Notify the replica that its connection to a peer broke.
    Disconnected {
        /// The peer.
        peer: NodeId,
    },
    /// Sync the oldest unsynced writes without notifying the replica, so that they survive the kill that follows.
    Keep {
        /// The number of writes to sync.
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
    /// The node is about to crash, as commanded.
    Crashing {
        /// Records that the protocol wrote but that did not fully reach the disk.
        lost_records: u64,
        /// Bytes of them that were left on disk.
        torn_bytes: u64,
    },
    /// The first fsync under a slow-disk fault was delayed.
    Slowed,
    /// It has taken its turn.
    Turned {
        /// A hash of the turn's outputs and the resulting state ([`perjury_simulator::lockstep::effect_hash`]).
        effect: u64,
        /// Messages sent in this incarnation.
        sent: u64,
        /// Responses sent in this incarnation.
        answered: u64,
    },
}

impl NodeReport {
    /// Sends the report to the control node.
    pub(super) fn send_report(self) {
        println!(
            "{}",
            serde_json::to_string(&self).expect("a report can be encoded")
        );
    }
}
