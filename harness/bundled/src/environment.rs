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
    /// The test's system, settings and nodes, and the random seed for nodes and links.
    pub setup: Setup,
    /// Where the nodes' logs (`n1.log`) and traces (`n1.trace.jsonl`) go: the run's `nodes` folder; created if it is
    /// missing.
    pub folder: PathBuf,
    /// Whether nodes write traces.
    pub traces: bool,
    /// Whether to record the messages between nodes.
    pub messages: bool,
    /// Where the nodes' data directories go; none for the machine's temporary directory.
    pub data: Option<PathBuf>,
    /// Whether to keep the data directories after the run.
    pub keep_data: bool,
    /// A simulated run to replay in lockstep.
    pub lockstep: Option<Arc<Lockstep>>,
    /// The executable for the nodes, by default the running one. Tests and benchmarks set it, because they are other
    /// executables.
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

    /// Validates the configuration before any process starts.
    ///
    /// # Errors
    ///
    /// A usage error that names the invalid value and the expected ones.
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
                "the number of members must be between 1 and {nodes}, the number of nodes"
            )));
        }
        crate::node::validate(&self.setup.system, &self.setup.cluster())
    }
}

/// The maximum cluster size. The number of links grows quadratically.
pub const MAX_NODES: u16 = 32;

/// Statistics of a finished run that the runner does not collect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// How often the mutant's code was reached (and, in `mutant_differed`, changed a decision), summed over the status pages of
    /// all nodes and incarnations.
    pub mutant_reached: u64,
    /// See `mutant_reached`.
    pub mutant_differed: u64,
    /// Per directed link, how many packets passed and how many were dropped.
    pub links: Vec<LinkTraffic>,
    /// The number of restarts of each node.
    pub restarts: BTreeMap<Node, u64>,
    /// The messages between nodes, if they were recorded.
    #[serde(skip)]
    pub messages: Option<Messages>,
    /// The result of lockstep replay, if it was used.
    pub led: Option<LockstepResult>,
}

/// The result of replaying a simulated run in lockstep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockstepResult {
    /// How many turns were taken.
    pub turns: usize,
    /// The first turn that differed from the simulation.
    pub difference: Option<String>,
    /// The reason why the replay stopped early, if it did.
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
