//! The stored record of a gossip run: how updates propagated, and which nodes suspected which.

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

/// `gossip.json`. Times are nanoseconds since the start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GossipRecord {
    /// The schema version.
    pub schema: u32,
    /// The total number of updates.
    pub updates: u64,
    /// The propagation of every update, or of an evenly spaced sample in a long run.
    pub spreads: Vec<SpreadRecord>,
    /// The number of nodes that were ever suspected or declared dead.
    pub doubted: u64,
    /// The suspicions about those nodes; in a large cluster, about a subset of them.
    pub beliefs: Vec<BeliefRecord>,
}

/// The propagation of one update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpreadRecord {
    /// The key.
    pub key: String,
    /// The node that accepted the write.
    pub origin: Node,
    /// Pairs of a time and the number of nodes that then had this version or a newer one.
    pub reached: Vec<(u64, u16)>,
}

/// An interval in which one node suspected another or considered it dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeliefRecord {
    /// The node that held the suspicion.
    pub observer: Node,
    /// The suspected node.
    pub subject: Node,
    /// Whether the subject was declared dead, rather than only suspected.
    pub failed: bool,
    /// The start of the interval.
    pub from: u64,
    /// The end of the interval; `None` if it lasted until the end of the run.
    pub until: Option<u64>,
}
