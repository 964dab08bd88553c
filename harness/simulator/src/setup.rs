//! Everything that a simulated run depends on.

use std::collections::BTreeMap;

use perjury_core::quorum::Promise;
use perjury_nemesis::Plan;
use perjury_runner::Options;
use perjury_systems::registry;
use perjury_systems::replica::{Cluster, NodeId};
use perjury_systems::traitor::Lie;
use serde::{Deserialize, Serialize};

use crate::script::Script;
use crate::world::{NetworkProfile, Scheduler, Trigger};

/// A complete description of a run. The same setup and the same build always give the same run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Setup {
    /// The system's name: `raft`.
    pub system: String,
    /// The mutant, without the system prefix: `read-local-at-leader`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutant: Option<String>,
    /// The system's settings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
    /// The write and read quorum sizes that every request asks for, overriding the system's settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorums: Option<(u16, u16)>,
    /// The number of initial members, which are the first nodes. `None` means all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<u16>,
    /// The Byzantine nodes and their strategies.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub traitors: BTreeMap<NodeId, Lie>,
    /// The workload.
    pub workload: WorkloadSpec,
    /// Clients, limits and the seed.
    pub options: Options,
    /// Faults at fixed times.
    #[serde(default)]
    pub plan: Plan,
    /// Faults that are triggered by events.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub triggers: Vec<Trigger>,
    /// The network and disk profile.
    #[serde(default)]
    #[serde(rename = "weather")]
    pub network_profile: NetworkProfile,
    /// The policy for the order of message delivery.
    #[serde(default, skip_serializing_if = "Scheduler::is_timed")]
    pub scheduler: Scheduler,
    /// Whether a random majority must be available on its own after healing, before the other nodes return.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub quorum_trial: bool,
    /// Whether nodes may stay unavailable after healing. Then only safety is checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub safety_only: bool,
    /// The percentage of writing transactions into which clients insert a step that fails.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub failing_txn_percent: u64,
    /// An explicit list of the events besides faults, which replaces their random generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script: Option<Script>,
    /// The seed of the scheduling randomness (latencies, fsync times, the nodes' own choices). `None` uses the seed of
    /// the options. Shrinking varies it to get other schedules for the same client operations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub noise: Option<u64>,
    /// The event limit. A run that exceeds it fails as a runaway.
    #[serde(default = "default_max_events")]
    pub max_events: u64,
}

/// A workload's name and parameters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WorkloadSpec {
    /// The name: `cas`.
    pub name: String,
    /// The number of keys in use at a time, or `None` for the workload's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    /// If set, values are chosen from 1 to this number instead of being unique.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values: Option<u32>,
    /// The number of operations on a key before a fresh key replaces it, or `None` for the workload's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ops_per_key: Option<u64>,
    /// The maximum number of micro-operations per transaction, or `None` for the workload's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub txn_length: Option<u32>,
    /// The percentage of micro-operations that are reads, or `None` for the workload's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<u32>,
    /// The consistency model to check, if it is not the system's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<Promise>,
    /// The isolation level to check, if it is not the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<String>,
}

impl WorkloadSpec {
    /// A workload with its default parameters.
    pub fn named(name: &str) -> Self {
        WorkloadSpec {
            name: name.to_owned(),
            keys: None,
            values: None,
            ops_per_key: None,
            txn_length: None,
            reads: None,
            expect: None,
            isolation: None,
        }
    }

    /// The workload options for a system with the given consistency model, which converges within `agrees_within_ms`
    /// after the last write.
    pub fn to_options(&self, promise: Promise, agrees_within_ms: u64) -> perjury_workloads::Options {
        perjury_workloads::Options {
            keys: self.keys,
            values: self.values,
            ops_per_key: self.ops_per_key,
            txn_length: self.txn_length,
            reads: self.reads,
            promise: self.expect.unwrap_or(promise),
            isolation: self
                .isolation
                .as_ref()
                .and_then(|level| level.parse().ok())
                .unwrap_or_default(),
            agrees_within_ms,
            ..Default::default()
        }
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

const fn default_max_events() -> u64 {
    20_000_000
}

impl Setup {
    /// A run without faults, with the mild network and disk profile.
    pub fn new(system: &str, workload: &str, options: Options) -> Self {
        Setup {
            system: system.to_owned(),
            mutant: None,
            settings: BTreeMap::new(),
            quorums: None,
            members: None,
            traitors: BTreeMap::new(),
            workload: WorkloadSpec::named(workload),
            options,
            plan: Plan::default(),
            triggers: Vec::new(),
            network_profile: NetworkProfile::FAIR,
            scheduler: Scheduler::Timed,
            quorum_trial: false,
            safety_only: false,
            failing_txn_percent: 0,
            script: None,
            noise: None,
            max_events: default_max_events(),
        }
    }

    /// The configuration that every node starts with.
    pub fn cluster(&self) -> Cluster {
        let nodes: Vec<NodeId> = (1..=self.options.nodes).map(NodeId).collect();
        let members = usize::from(self.members.unwrap_or(self.options.nodes)).min(nodes.len());
        Cluster {
            members: nodes[..members].to_vec(),
            nodes,
            settings: registry::settings_of(&self.system, &self.settings),
            mutant: self.mutant.clone(),
            traitors: self.traitors.clone(),
        }
    }

    /// The system's settings, overridden by the quorum sizes that clients request.
    pub fn asked_settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.settings.clone();
        if let Some((w, r)) = self.quorums {
            settings.insert("w".to_owned(), w.to_string());
            settings.insert("r".to_owned(), r.to_string());
        }
        settings
    }

    /// The cluster with those settings, which determine its consistency model.
    pub fn effective_cluster(&self) -> Cluster {
        Cluster {
            settings: registry::settings_of(&self.system, &self.asked_settings()),
            ..self.cluster()
        }
    }

    /// The seed of the scheduling randomness.
    pub fn noise_seed(&self) -> u64 {
        self.noise.unwrap_or(self.options.seed)
    }
}

/// A point from which a run continues with new scheduling randomness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Branch {
    /// The number of events before the branch.
    pub event: u64,
    /// The new seed.
    pub noise: u64,
}
