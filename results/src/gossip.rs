//! How updates spread and who believed whom dead, as it is kept with a run.

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

/// `gossip.json`. Times are nanoseconds since the start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GossipRecord {
    /// The version of the format.
    pub schema: u32,
    /// How many updates there were.
    pub updates: u64,
    /// All of them, or an even sample of a long run's.
    pub spreads: Vec<SpreadRecord>,
    /// How many nodes were ever doubted.
    pub doubted: u64,
    /// The doubts about them; in a large cluster, about some of them.
    pub beliefs: Vec<BeliefRecord>,
}

/// The spread of one update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpreadRecord {
    /// The key.
    pub key: String,
    /// The node that took the write.
    pub origin: Node,
    /// When how many nodes held this version or a newer one.
    pub reached: Vec<(u64, u16)>,
}

/// A time in which one node doubted another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeliefRecord {
    /// The node that doubted.
    pub observer: Node,
    /// The node that was doubted.
    pub subject: Node,
    /// Whether it took it for dead, and did not just suspect it.
    pub failed: bool,
    /// Since when.
    pub from: u64,
    /// Until when; none for the end of the run.
    pub until: Option<u64>,
}
