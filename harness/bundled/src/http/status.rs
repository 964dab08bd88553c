//! A node's status page.

use perjury_systems::replica::{MutantCounts, Status};
use serde::{Deserialize, Serialize};

/// The response to `GET /status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusPage {
    /// The system's name.
    pub system: String,
    /// The replica's own status.
    #[serde(flatten)]
    pub status: Status,
    /// How many times the node was started before.
    pub incarnation: u64,
    /// The last durable position of its log.
    pub durable: u64,
    /// Sends and replies that wait for the disk.
    pub gated: usize,
    /// The skew of the node's wall clock, in milliseconds ahead of the machine's.
    pub wall_ahead_ms: i64,
    /// The mutant's counters.
    pub mutant: MutantCounts,
}
