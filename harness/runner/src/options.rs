//! The options of a test.

use std::collections::BTreeMap;
use std::fmt;

use perjury_nemesis::paced::{DWELL_MS, Wait};
use perjury_nemesis::{Node, Plan, PlanError};
use serde::{Deserialize, Serialize};

use crate::step::DRIVER_TIMEOUT;

/// Nanoseconds in a millisecond.
pub(crate) const MS: u64 = 1_000_000;

/// The total timeout of a retried operation, as a multiple of the request timeout.
pub const RETRIED_TIMEOUTS: u64 = 4;

/// The options of a test.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Options {
    /// The size of the cluster. The nodes are n1 to n`nodes`.
    pub nodes: u16,
    /// The number of concurrent clients.
    pub concurrency: usize,
    /// Operations per second, for all clients together; 0 for no limit.
    pub rate: f64,
    /// The duration of the main phase, in milliseconds.
    pub time_limit_ms: u64,
    /// The request timeout, in milliseconds. It also limits how long a client tries other nodes; if the workload retries
    /// indeterminate operations, that limit is `RETRIED_TIMEOUTS` times as long.
    pub request_timeout_ms: u64,
    /// The time that the cluster has to recover after all faults are healed, in milliseconds. Healing and the final reads
    /// each have the same limit.
    pub recovery_limit_ms: u64,
    /// The time that the cluster has to become available at the start, in milliseconds.
    pub start_limit_ms: u64,
    /// Whether the main phase stops as soon as the online checker finds a violation.
    #[serde(default)]
    pub stop_on_violation: bool,
    /// Whether indeterminate operations are never retried. A system without sessions could apply them twice.
    #[serde(default)]
    pub once: bool,
    /// Whether some nodes are Byzantine. They use up the system's fault tolerance, so coverage does not require operations
    /// to succeed during other faults.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_traitors: bool,
    /// Whether the cluster has to accept a write after the final reads. Simulated runs that were stored without it keep their
    /// trace hashes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checks_writes: bool,
    /// A part of the main phase without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lull: Option<Lull>,
    /// The seed of all random streams of the test.
    pub seed: u64,
    /// Set if a system file describes the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<External>,
}

/// A period in which clients only read, or are idle. It applies only with a rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lull {
    /// Its start, in milliseconds since the main phase began.
    pub from_ms: u64,
    /// Its end, likewise.
    pub until_ms: u64,
    /// Whether reads continue.
    pub reads: bool,
    /// Whether it ends early when the leader changes, so that the new leader gets the first write.
    pub ends_at_failover: bool,
}

/// How operations deviate from an even rate and mix. Each of these leaves the clients idle at times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Whether the rate and the mix change in short phases.
    pub bursts: bool,
    /// Whether operations begin in batches. At an even rate, a pipeline would rarely hold two requests.
    pub batches: bool,
    /// Whether a delete may replace any call, as it does before some custom faults.
    pub deletes: bool,
}

/// Which load options the user has left at their defaults, so that a test may lower them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultLoad {
    /// The number of clients.
    pub concurrency: bool,
    /// The rate of operations.
    pub rate: bool,
}

impl DefaultLoad {
    /// Whether the user has chosen both.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

/// What a system with prefix durability may lose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PermittedLoss {
    /// The age of the oldest write, in milliseconds.
    pub max_ms: Option<u64>,
    /// Whether a kill may lose writes too.
    pub includes_kills: bool,
    /// Whether a write that has survived one such fault may be lost in the next.
    pub includes_survivors: bool,
}

/// What is known of an external system. Its followers may reject requests, and its replicas may lag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct External {
    /// Whether the environment reports the leader.
    pub reports_leader: bool,
    /// Whether a fault at the leader waits until one is inferred.
    #[serde(default)]
    pub awaits_leader: bool,
    /// Whether it is a coverage gap if no such fault finds one. In a plan file, `otherwise` allows that.
    #[serde(default)]
    pub requires_leader: bool,
    /// The system's failover time.
    pub failover: Failover,
    /// Whether it may serve every request on both sides of a partition.
    pub always_available: bool,
    /// Whether its guarantee holds per session, so that each client has to stay at one node.
    pub pins_clients: bool,
    /// Whether its guarantee allows a read to miss an acknowledged write.
    #[serde(default)]
    pub reads_may_lag: bool,
    /// How long a final read is repeated while a replica is behind and makes no progress, in milliseconds.
    pub convergence_ms: u64,
    /// How long healing may take, if that is longer than the recovery limit, in milliseconds.
    #[serde(default)]
    pub healing_ms: u64,
    /// The points at which the plan's clock stops.
    pub waits: Vec<Wait>,
    /// By fault, the nodes that it may hit if its own are taken.
    #[serde(skip)]
    pub spare_targets: BTreeMap<u32, Vec<Node>>,
    /// Whether its system file has a `ready` check.
    pub has_ready_check: bool,
    /// Whether recovery is probed with recorded writes, because the workload has no read that leaves the data alone.
    pub probes_with_writes: bool,
    /// Whether the user defined the operations, so that it is not known which of them may be rejected.
    pub has_own_operations: bool,
    /// Whether some writes go to keys that are written only once.
    #[serde(default)]
    pub fresh_keys: bool,
    /// Whether the test keeps them even if the store seems to have fixed keys.
    #[serde(default)]
    pub requires_fresh_keys: bool,
    /// Whether the test goes on after a crash.
    #[serde(default)]
    pub restarts_crashed: bool,
    /// How its load varies.
    #[serde(default)]
    pub traffic: Traffic,
    /// What may be lowered if the healthy store cannot serve it.
    #[serde(default)]
    pub default_load: DefaultLoad,
    /// Whether the store is already known to take them.
    #[serde(default)]
    pub skips_key_trial: bool,
    /// The most equivalent requests that one of its operations has.
    #[serde(default)]
    pub variants: usize,
    /// The nodes of each role; empty if it has no roles.
    pub roles: Vec<Vec<Node>>,
    /// Whether some roles depend on a store, so that a fault of one node may stop all operations.
    #[serde(default)]
    pub has_stores: bool,
    /// The longest outage that it guarantees while a majority is connected, in milliseconds.
    pub max_outage_ms: Option<u64>,
    /// Whether the run is a recording for crash states: it can be cut, and is too short for the usual coverage.
    #[serde(default)]
    pub keeps_checkpoints: bool,
    /// Whether a power failure may lose the latest writes.
    #[serde(default)]
    pub has_prefix_durability: bool,
    /// The limits of that loss.
    #[serde(default)]
    pub losses: PermittedLoss,
}

/// How long a system takes to replace its leader, according to its system file.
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
    /// The time after which a system is assumed to have noticed a fault. Default timeouts of real systems reach 30 s.
    pub fn assumed_ms(self) -> u64 {
        match self {
            Failover::Unknown => 40_000,
            Failover::WithinMs(ms) => ms,
            Failover::Never => 0,
        }
    }

    /// The longest that the plan waits for a reaction or a recovery. The limit is higher if the system reports its leader,
    /// because a leader change then ends the wait early.
    pub fn wait_limit_ms(self, reports_leader: bool) -> u64 {
        match self {
            Failover::Unknown if reports_leader => 60_000,
            Failover::Unknown => self.assumed_ms() + DWELL_MS,
            _ => self.assumed_ms().saturating_mul(2).saturating_add(DWELL_MS),
        }
    }
}

impl Default for Options {
    /// Five nodes, ten clients, 200 operations per second for 30 seconds, and a request timeout of one second.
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
            checks_writes: false,
            lull: None,
            seed: 0,
            external: None,
        }
    }
}

/// The maximum number of clients.
pub const MAX_CONCURRENCY: usize = 100_000;

impl Options {
    /// The error of a request that the environment never reported on.
    pub(crate) fn silence(&self) -> &'static str {
        match self.external {
            Some(_) => DRIVER_TIMEOUT,
            None => "no answer",
        }
    }

    /// Checks one of the limits on time.
    ///
    /// # Errors
    /// If it is out of range.
    pub fn validate_limit(name: &str, limit_ms: u64) -> Result<(), OptionsError> {
        const YEAR_MS: u64 = 365 * 24 * 3_600_000;
        if (1..=YEAR_MS).contains(&limit_ms) {
            return Ok(());
        }
        Err(OptionsError(format!(
            "the {name} is {limit_ms} ms; expected at least 1 ms and at most a year"
        )))
    }

    /// Checks the options and the plan.
    ///
    /// # Errors
    /// If an option is out of range, or the plan is invalid.
    pub fn validate(&self, plan: &Plan) -> Result<(), OptionsError> {
        let wrong = |problem: String| Err(OptionsError(problem));
        if self.nodes == 0 {
            return wrong("a cluster needs at least one node".to_owned());
        }
        if self.concurrency == 0 || self.concurrency > MAX_CONCURRENCY {
            return wrong(format!(
                "the concurrency is {}; expected 1 to {MAX_CONCURRENCY} clients",
                self.concurrency
            ));
        }
        if !self.rate.is_finite() || self.rate < 0.0 {
            return wrong(format!(
                "the rate is {}; expected operations per second, or 0 for no limit",
                self.rate
            ));
        }
        for (name, limit_ms) in [
            ("time limit", self.time_limit_ms),
            ("request timeout", self.request_timeout_ms),
            ("recovery limit", self.recovery_limit_ms),
            ("start limit", self.start_limit_ms),
        ] {
            Self::validate_limit(name, limit_ms)?;
        }
        plan.validate(self.nodes)
            .and_then(|()| match self.external {
                Some(_) => Ok(()),
                None => plan.validate_without_system_file(),
            })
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
