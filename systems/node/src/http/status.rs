//! The page by which a node tells what it is.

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
    /// How far the node's wall clock is ahead of the machine's, in milliseconds: it is bent.
    pub wall_ahead_ms: i64,
    /// The counts of the planted bug.
    pub mutant: MutantCounts,
}
