//! The stored estimate of how the probability of a failure changed during a simulated run.

use serde::{Deserialize, Serialize};

/// `likelihood.json`. A failing run is branched at several points, each branch continues with different scheduling
/// randomness, and the branches that fail in the same way are counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LikelihoodRecord {
    /// The schema version.
    pub schema: u32,
    /// The violated property.
    pub property: String,
    /// The branch points in time order. The last one is the failure itself.
    pub moments: Vec<MomentRecord>,
    /// The interval with the largest increase; `None` if no increase is statistically significant.
    pub decisive: Option<DecisiveRecord>,
}

/// The results of the branches that start at one point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MomentRecord {
    /// The number of events before this point.
    pub event: u64,
    /// The time, in nanoseconds since the start.
    pub at: u64,
    /// The number of branches that violated the same property.
    pub failed: u64,
    /// The total number of branches; at least 1.
    pub branches: u64,
}

/// The interval in which the probability of the failure rose most.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecisiveRecord {
    /// The index of the branch point at the start of the interval.
    pub from: usize,
    /// The index of the branch point at its end.
    pub to: usize,
    /// The events in the interval, one line each. If there are many, only the last ones are kept.
    pub happened: Vec<String>,
}

impl MomentRecord {
    /// The fraction of branches that failed.
    pub fn share(&self) -> f64 {
        self.failed as f64 / self.branches.max(1) as f64
    }
}
