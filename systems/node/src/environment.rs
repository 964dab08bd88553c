//! The configuration of a cluster of processes, and the summary of its run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

pub use perjury_engine::StartError;
use perjury_nemesis::{Link, Node};
use perjury_runner::{Messages, Options};
use perjury_simulator::{Lockstep, Setup};
use perjury_systems::replica::{ConfigError, MutantCounts};
use serde::{Deserialize, Serialize};

/// A cluster to run as real processes.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The test: its system, settings and nodes, and the seed that nodes and links draw from.
    pub setup: Setup,
    /// Where the nodes' logs (`n1.log`) and traces (`n1.trace.jsonl`) go: the run's `nodes` folder; created if it is
    /// missing.
    pub folder: PathBuf,
    /// Whether nodes write traces.
    pub traces: bool,
    /// Whether messages between nodes are taken down.
    pub messages: bool,
    /// Where the nodes' data directories go; none for the machine's temporary directory.
    pub data: Option<PathBuf>,
    /// Whether the data directories stay when it is over.
    pub keep_data: bool,
    /// A run to be led through in step, as it was simulated.
    pub lockstep: Option<Arc<Lockstep>>,
    /// The program to start; none for this very program. For tests and benchmarks, which are other programs.
    pub program: Option<PathBuf>,
}

impl ClusterConfig {
    /// A cluster of `nodes` nodes with default settings, whose logs go to `folder`.
    pub fn new(system: &str, nodes: u16, folder: PathBuf) -> Self {
        let options = Options {
            nodes,
            seed: 0,
            ..Options::default()
        };
        Self::for_test(Setup::new(system, "", options), folder)
    }

    /// The cluster of a test.
    pub fn for_test(setup: Setup, folder: PathBuf) -> Self {
        ClusterConfig {
            setup,
            folder,
            traces: false,
            messages: false,
            data: None,
            keep_data: false,
            lockstep: None,
            program: None,
        }
    }

    /// Checks everything that can be checked before a process is started.
    ///
    /// # Errors
    /// What is wrong, with what would be right: wrong usage, not a failure of the harness.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let nodes = self.setup.options.nodes;
        if nodes == 0 || nodes > MAX_NODES {
            return Err(ConfigError(format!(
                "a cluster has 1 to {MAX_NODES} nodes, not {nodes}"
            )));
        }
        if self
            .setup
            .members
            .is_some_and(|members| members == 0 || members > nodes)
        {
            return Err(ConfigError(format!(
                "of {nodes} nodes, 1 to {nodes} can be members"
            )));
        }
        crate::node::validate(&self.setup.system, &self.setup.cluster())
    }
}

/// The most nodes that a cluster may have: links grow with the square.
pub const MAX_NODES: u16 = 32;

/// An environment's observations at the end, besides those that the runner got.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// How often the planted mistake was asked and decided otherwise, over all nodes and incarnations, as far as
    /// the nodes' status pages told.
    pub mutant_reached: u64,
    /// See `mutant_reached`.
    pub mutant_differed: u64,
    /// Per directed link, how many packets passed and how many were dropped.
    pub links: Vec<LinkTraffic>,
    /// How many times each node was started again.
    pub restarts: BTreeMap<Node, u64>,
    /// The messages between nodes, if they were to be taken down.
    #[serde(skip)]
    pub messages: Option<Messages>,
    /// How it went, if the run was led in step.
    pub led: Option<LockstepResult>,
}

/// How a run went that was led in step, as it was simulated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockstepResult {
    /// How many turns were taken.
    pub turns: usize,
    /// The first turn that came out otherwise than in the simulation.
    pub difference: Option<String>,
    /// Why it went on no more, if it did not get to its end.
    pub stopped: Option<String>,
}

/// Packets of a directed link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkTraffic {
    /// The link.
    pub link: Link,
    /// Packets that arrived from its sender.
    pub arrived: u64,
    /// Of these, how many a fault dropped.
    pub dropped: u64,
}

impl Summary {
    pub(crate) fn count(&mut self, counts: MutantCounts) {
        self.mutant_reached += counts.reached;
        self.mutant_differed += counts.differed;
    }
}
