//! How a test is to be run.

use std::fmt;

use perjury_nemesis::paced::{DWELL_MS, Wait};
use perjury_nemesis::{Plan, PlanError};
use serde::{Deserialize, Serialize};

/// Nanoseconds in a millisecond.
pub(crate) const MS: u64 = 1_000_000;

/// An operation that is retried has this many request time-outs, all attempts together.
pub const RETRIED_TIMEOUTS: u64 = 4;

/// How a test is to be run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Options {
    /// How many nodes the cluster has: n1 to n`nodes`.
    pub nodes: u16,
    /// How many clients work at once.
    pub concurrency: usize,
    /// Operations a second, all clients together; 0 for as fast as they can.
    pub rate: f64,
    /// How long the main phase lasts, in milliseconds.
    pub time_limit_ms: u64,
    /// How long a client waits for an answer, in milliseconds; also how long it goes on trying other nodes,
    /// unless the workload retries (then [`RETRIED_TIMEOUTS`] times as long).
    pub request_timeout_ms: u64,
    /// How long the cluster may take to serve again after everything is healed, in milliseconds. Healing and
    /// final reads may each take as long again.
    pub recovery_limit_ms: u64,
    /// How long the cluster may take to serve for the first time, in milliseconds.
    pub start_limit_ms: u64,
    /// Whether the main phase ends at the first violation that the history proves while it grows.
    #[serde(default)]
    pub stop_on_violation: bool,
    /// Whether nothing whose outcome is unknown is ever sent again: the system knows no sessions, and would carry it out
    /// twice.
    #[serde(default)]
    pub once: bool,
    /// Whether some nodes lie. They use up the failures that the system tolerates, so coverage does not ask for operations
    /// that succeed during other faults.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_traitors: bool,
    /// The seed of all random streams of the test.
    pub seed: u64,
    /// Set if a system file describes the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<External>,
}

/// What is known of an external system. Its followers may reject requests, and its replicas may lag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct External {
    /// Whether the environment reports the leader.
    pub reports_leader: bool,
    /// How long it takes to fail over.
    pub failover: Failover,
    /// Whether it may serve every request on both sides of a partition.
    pub always_available: bool,
    /// Whether its guarantee holds per session, so that each client has to stay at one node.
    pub pins_clients: bool,
    /// How long a final read is repeated while a replica is behind and makes no progress, in milliseconds.
    pub convergence_ms: u64,
    /// Where the plan's clock stops.
    pub waits: Vec<Wait>,
}

/// How long a system takes to replace its leader, according to its file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Failover {
    /// The file does not say.
    #[default]
    Unknown,
    /// About this many milliseconds.
    WithinMs(u64),
    /// It has no leader, or a fixed one.
    Never,
}

impl Failover {
    /// The time after which a system is assumed to have noticed a fault. Stock timeouts reach 30 s.
    pub fn assumed_ms(self) -> u64 {
        match self {
            Failover::Unknown => 40_000,
            Failover::WithinMs(ms) => ms,
            Failover::Never => 0,
        }
    }

    /// The longest that the plan waits for a reaction or a recovery. A reported leader ends the wait early, so that it
    /// can be more generous.
    pub fn wait_limit_ms(self, reports_leader: bool) -> u64 {
        match self {
            Failover::Unknown if reports_leader => 60_000,
            Failover::Unknown => self.assumed_ms() + DWELL_MS,
            _ => self.assumed_ms().saturating_mul(2).saturating_add(DWELL_MS),
        }
    }
}

impl Default for Options {
    /// Five nodes, ten clients, 200 operations a second for 30 seconds, a second's patience.
    fn default() -> Self {
        Options {
            nodes: 5,
            concurrency: 10,
            rate: 200.0,
            time_limit_ms: 30_000,
            request_timeout_ms: 1_000,
            recovery_limit_ms: 30_000,
            start_limit_ms: 30_000,
            stop_on_violation: false,
            once: false,
            has_traitors: false,
            seed: 0,
            external: None,
        }
    }
}

/// Most clients that a test may have.
pub const MAX_CONCURRENCY: usize = 100_000;

impl Options {
    /// Checks the options and the plan.
    ///
    /// # Errors
    /// What cannot be, and what would be right.
    pub fn validate(&self, plan: &Plan) -> Result<(), OptionsError> {
        let wrong = |problem: String| Err(OptionsError(problem));
        if self.nodes == 0 {
            return wrong("a cluster needs at least one node".to_owned());
        }
        if self.concurrency == 0 || self.concurrency > MAX_CONCURRENCY {
            return wrong(format!(
                "the concurrency is {}: give from 1 to {MAX_CONCURRENCY} clients",
                self.concurrency
            ));
        }
        if !self.rate.is_finite() || self.rate < 0.0 {
            return wrong(format!(
                "the rate is {}: give operations a second, or 0 for no limit",
                self.rate
            ));
        }
        for (name, limit_ms) in [
            ("time limit", self.time_limit_ms),
            ("request time-out", self.request_timeout_ms),
            ("recovery limit", self.recovery_limit_ms),
            ("start limit", self.start_limit_ms),
        ] {
            const YEAR_MS: u64 = 365 * 24 * 3_600_000;
            if limit_ms == 0 || limit_ms > YEAR_MS {
                return wrong(format!(
                    "the {name} is {limit_ms} ms: give at least 1 ms and at most a year"
                ));
            }
        }
        plan.validate(self.nodes)
            .map_err(|PlanError { step, problem }| OptionsError(PlanError { step, problem }.to_string()))
    }
}

/// Invalid options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionsError(pub String);

impl fmt::Display for OptionsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for OptionsError {}
