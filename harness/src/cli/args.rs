//! The options of `test`, `hunt` and `matrix`, which several modules read. Other commands have theirs beside their code.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::builder::ArgPredicate;
use clap::{Args, ValueEnum};
use perjury_checker::transactions::IsolationLevel;
use perjury_simulator::Scheduler;
use perjury_systems::replica::NodeId;
use perjury_systems::traitor::Lie;

use super::maelstrom_args::{MaelstromArgs, NodesArg};
use super::parse::{duration, permille, rate, seconds_or_duration, setting};
use super::quorums::QuorumArgs;
use super::shards::ShardArg;
use super::store::StoreArg;
use perjury_engine::{Concurrency, Guarantee};
use perjury_inject::net::NetworkKind;

/// What stands for every bundled system.
pub const ALL_SYSTEMS: &str = "all";

/// The system under test if none is named.
pub const DEFAULT_SYSTEM: &str = "raft";

/// Where nodes run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum EnvironmentArg {
    /// Real processes on loopback.
    Process,
    /// Simulation in one thread with virtual time: the same seed gives the same run, bit for bit.
    Sim,
}

/// The kind of network between the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum NetworkArg {
    /// As the faults need it: loopback if links stay whole, otherwise namespaces, or proxies where there are none.
    Auto,
    /// Each node in a network namespace of its own: partitions, delays, loss, duplicates, reordering.
    Namespaces,
    /// A proxy before each port, for machines without namespaces: partitions and delays of TCP.
    Proxies,
    /// Nodes talk to each other directly: no partitions.
    Loopback,
}

impl NetworkArg {
    /// The kind that was chosen, if one was.
    pub fn name(self) -> Option<&'static str> {
        match self {
            NetworkArg::Auto => None,
            NetworkArg::Namespaces => Some(NetworkKind::Namespaces.name()),
            NetworkArg::Proxies => Some(NetworkKind::Proxies.name()),
            NetworkArg::Loopback => Some(NetworkKind::Loopback.name()),
        }
    }
}

/// The options of a test.
#[derive(Clone, Debug, Args)]
pub struct TestArgs {
    /// System under test; `perjury list systems` names them. `all` tests each bundled one in turn. For your own system, the
    /// file that describes it, such as ./mykv.toml.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = DEFAULT_SYSTEM)]
    pub system: String,
    /// Program of a node that speaks Maelstrom's protocol, with its arguments: it is tested instead of a system. The workload
    /// is one of Maelstrom's, `lin-kv` if not given.
    #[arg(long, env = "PERJURY_MAELSTROM", value_name = "PROGRAM", conflicts_with_all = ["system", "mutant", "expect"])]
    pub maelstrom: Option<String>,
    /// Workload: the operations that clients perform; `perjury list workloads` names them. The system's usual one if not
    /// given: `cas` for raft.
    #[arg(long, short, env = "PERJURY_WORKLOAD")]
    pub workload: Option<String>,
    /// Guarantee to check instead of the one that the system declares: linearizable, sequential, regular, eventual, or an
    /// isolation level.
    #[arg(long, env = "PERJURY_EXPECT", value_name = "GUARANTEE")]
    pub expect: Option<Guarantee>,
    /// Isolation level to check transactions against, such as read-committed, snapshot-isolation or serializable. Default:
    /// the one that the system declares, or strict-serializable.
    #[arg(long, env = "PERJURY_ISOLATION", value_name = "LEVEL")]
    pub isolation: Option<IsolationLevel>,
    /// Faults to inject while clients run, comma-separated; `perjury list nemeses` names them.
    #[arg(
        long,
        short,
        env = "PERJURY_NEMESIS",
        default_value = "none",
        value_delimiter = ','
    )]
    pub nemesis: Vec<String>,
    /// Number of nodes in the cluster; 5 if not given, or as many as a system's file says. At most 15; 50 with --maelstrom;
    /// 2,000 for gossip in simulation.
    #[arg(long, env = "PERJURY_NODES")]
    pub nodes: Option<NodesArg>,
    /// Number of concurrent clients; 2n for two per node.
    #[arg(long, short, env = "PERJURY_CONCURRENCY", default_value = "10")]
    pub concurrency: Concurrency,
    /// Operations per second, of all clients together; 0 for as many as the cluster can take.
    #[arg(long, env = "PERJURY_RATE", default_value = "200", value_parser = rate)]
    pub rate: f64,
    /// Number of keys in use at a time; the workload's own choice if not given.
    #[arg(long, visible_alias = "key-count", env = "PERJURY_KEYS", value_parser = clap::value_parser!(u32).range(1..))]
    pub keys: Option<u32>,
    /// Written values are drawn from 0..N instead of being unique.
    #[arg(long, env = "PERJURY_VALUES", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub values: Option<u32>,
    #[command(flatten)]
    pub txn: TransactionArgs,
    /// Duration of the main phase, in which clients work while faults are injected. Default: 30s; for an external cluster
    /// with faults, as long as it takes to fail over several times.
    #[arg(long, short, env = "PERJURY_TIME_LIMIT", value_parser = seconds_or_duration)]
    pub time_limit: Option<Duration>,
    /// Time that a client waits for an answer; after it, the outcome of the request is unknown.
    #[arg(long, env = "PERJURY_REQUEST_TIMEOUT", default_value = "1s", value_parser = duration)]
    // Maelstrom's timeout: with a shorter one, a slow node would miss an availability target that it meets there.
    #[arg(default_value_if("availability", ArgPredicate::IsPresent, "5s"))]
    pub request_timeout: Duration,
    /// Time within which every node must serve requests again after all faults are healed, and within which replicas must
    /// converge. Default: 20s; for an external cluster 60s, or as its `failover` requires.
    #[arg(long, env = "PERJURY_RECOVERY_LIMIT", value_parser = duration)]
    pub recovery_limit: Option<Duration>,
    /// Stop the main phase at the first linearizability violation, which is looked for while the history grows. Healing,
    /// final reads and the verdict over the whole history follow as usual.
    #[arg(long, env = "PERJURY_STOP_ON_VIOLATION")]
    pub stop_on_violation: bool,
    /// Mean time from the start of one fault to the start of the next. Default: short enough for every kind of fault to
    /// occur; an external cluster also gets faults that last until it has failed over.
    #[arg(long, env = "PERJURY_INTERVAL", value_parser = duration)]
    pub interval: Option<Duration>,
    /// Nodes that faults hit; drawn for each fault if not given.
    #[arg(long, env = "PERJURY_TARGET", value_enum)]
    pub target: Option<TargetArg>,
    /// Seed of all random choices; drawn and printed if not given.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Number of runs, with consecutive seeds; stops at the first that is not valid.
    #[arg(long, visible_alias = "test-count", env = "PERJURY_RUNS", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: u32,
    /// Environment that the nodes run in.
    #[arg(long, env = "PERJURY_ENV", value_enum, default_value = "process")]
    pub env: EnvironmentArg,
    /// Network between the nodes of a system that does not come with the program.
    #[arg(long, env = "PERJURY_NETWORK", value_enum, default_value = "auto")]
    pub network: NetworkArg,
    /// Planted bug to test with; `perjury list mutants` names them. Brings the settings under which it shows.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Setting of the system, as NAME=VALUE; may be repeated. `perjury list settings` names them.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_delimiter = ',', value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Other words for settings of Quorum NWR.
    #[command(flatten)]
    pub quorums: QuorumArgs,
    /// File with the faults to inject, instead of drawing them: a plan, or the test.json of a run. With a whole simulated
    /// run, such as `shrink` writes, real processes repeat it step by step.
    #[arg(long, env = "PERJURY_PLAN", value_name = "FILE")]
    pub plan: Option<PathBuf>,
    /// Nodes that lie under `--nemesis traitors`, and how, comma-separated: `n1=equivocate,n4`. Drawn if not given.
    #[arg(
        long = "traitor",
        env = "PERJURY_TRAITOR",
        value_name = "NODE[=STRATEGY]",
        value_delimiter = ','
    )]
    pub traitors: Vec<TraitorArg>,
    /// Try what the system promises nothing about: more traitors than the nodes can bear.
    #[arg(long = "unsafe", env = "PERJURY_UNSAFE")]
    pub unsafe_: bool,
    /// Time limit for checking the history; what is undecided by then is unknown.
    #[arg(long, env = "PERJURY_CHECK_LIMIT", default_value = "60s", value_parser = duration)]
    pub check_limit: Duration,
    /// Name of the test, and of the folder in the store that its runs go to.
    #[arg(long, env = "PERJURY_NAME")]
    pub name: Option<String>,
    /// Where runs are kept.
    #[command(flatten)]
    pub store: StoreArg,
    #[command(flatten)]
    pub output: super::runs::OutputArgs,
    #[command(flatten)]
    pub maelstrom_options: MaelstromArgs,
}

/// What transactions of a workload are like.
#[derive(Clone, Debug, Args)]
pub struct TransactionArgs {
    /// Maximum number of steps of a transaction; the workload's own choice if not given.
    #[arg(long, visible_alias = "max-txn-length", env = "PERJURY_TXN_LENGTH", value_name = "STEPS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub txn_length: Option<u32>,
    /// Share of reads among the steps of transactions, as 0.5 or 50%; the workload's own choice if not given.
    #[arg(long, env = "PERJURY_READS", value_name = "SHARE", value_parser = permille)]
    pub reads: Option<u64>,
}

/// The target of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TargetArg {
    /// One node.
    One,
    /// Less than half of the nodes.
    Minority,
    /// More than half of the nodes.
    Majority,
    /// The leader.
    Leader,
    /// Every node.
    All,
}

/// What runs in simulation are drawn from.
#[derive(Clone, Debug, Args, serde::Serialize, serde::Deserialize)]
pub struct DrawArgs {
    /// System under test; `perjury list systems` names them.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = DEFAULT_SYSTEM)]
    pub system: String,
    /// Faults to draw from for each run, comma-separated; `perjury list nemeses` names them.
    #[arg(
        long,
        short,
        env = "PERJURY_NEMESIS",
        default_value = "swarm",
        value_delimiter = ','
    )]
    pub nemesis: Vec<String>,
    /// Workload of every run, instead of drawing one.
    #[arg(long, short, env = "PERJURY_WORKLOAD")]
    pub workload: Option<String>,
    /// Number of nodes in every run, instead of drawing it.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=15))]
    pub nodes: Option<u16>,
    /// Planted bug to test with; `perjury list mutants` names them.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Setting of the system, as NAME=VALUE; may be repeated. Settings that are not given are drawn.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_delimiter = ',', value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Order in which messages arrive: timed (by latencies), random, or pct (priorities of causal chains; pct:5 for five
    /// changes of priority).
    #[arg(long, env = "PERJURY_SCHEDULER", default_value_t = Scheduler::Timed)]
    pub scheduler: Scheduler,
    /// Check only what clients observe, not the protocol's invariants.
    #[arg(long, env = "PERJURY_BLACK_BOX")]
    pub black_box: bool,
}

/// The options of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    /// What runs are drawn from.
    #[command(flatten)]
    pub drawn: DrawArgs,
    /// Maximum number of runs; 1000 if neither this nor --for is given.
    #[arg(long, env = "PERJURY_RUNS", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// Maximum duration.
    #[arg(long = "for", env = "PERJURY_FOR", value_parser = duration)]
    pub limit: Option<Duration>,
    /// Number of threads.
    #[arg(long, short, env = "PERJURY_JOBS", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: u16,
    /// First seed; drawn and printed if not given.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Continue after a failure, and collect those that differ in the broken property or in how it broke.
    #[arg(long, env = "PERJURY_KEEP_GOING")]
    pub keep_going: bool,
    #[command(flatten)]
    pub part: ShardArg,
    /// Where failures are kept.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// The options of `matrix`.
#[derive(Debug, Args)]
pub struct MatrixArgs {
    /// System under test; `perjury list systems` names them. `all` for the planted bugs of all of them.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = DEFAULT_SYSTEM)]
    pub system: String,
    /// Only planted bugs whose names contain one of these texts, comma-separated.
    #[arg(long, env = "PERJURY_ONLY", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Only the core set: bugs that any test harness should find.
    #[arg(long, env = "PERJURY_CORE")]
    pub core: bool,
    /// Number of hunts for each bug, with other seeds each time.
    #[arg(long, env = "PERJURY_CAMPAIGNS", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub campaigns: u32,
    /// In simulation, maximum processor time of a hunt.
    #[arg(long, env = "PERJURY_BUDGET", default_value = "1m", value_parser = duration)]
    pub budget: Duration,
    /// In simulation, maximum number of runs of a hunt; on processes it is always one.
    #[arg(long, env = "PERJURY_RUNS", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// First seed; drawn and printed if not given.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// On processes, duration of the main phase of each run; in simulation it is drawn.
    #[arg(long, short, env = "PERJURY_TIME_LIMIT", default_value = "60s", value_parser = duration)]
    pub time_limit: Duration,
    /// On processes, mean time from the start of one fault to the start of the next.
    #[arg(long, env = "PERJURY_INTERVAL", default_value = "1s", value_parser = duration)]
    pub interval: Duration,
    /// Environment that the nodes run in: `sim` hunts through many short runs, `process` makes one run per hunt.
    #[arg(long, env = "PERJURY_ENV", value_enum, default_value = "sim")]
    pub env: EnvironmentArg,
    /// Number of runs at the same time.
    #[arg(long, short, env = "PERJURY_JOBS", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub jobs: u16,
    /// In simulation, order in which messages arrive: timed, random or pct, as for `hunt`.
    #[arg(long, env = "PERJURY_SCHEDULER", default_value_t = Scheduler::Timed)]
    pub scheduler: Scheduler,
    /// File to write the table to as a page, too.
    #[arg(long, value_name = "FILE")]
    pub page: Option<PathBuf>,
    #[command(flatten)]
    pub part: ShardArg,
    /// Where runs are kept.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object per planted bug, instead of a table.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// A value of `--traitor`: `n2`, or `n2=equivocate`.
#[derive(Clone, Copy, Debug)]
pub struct TraitorArg {
    pub node: NodeId,
    pub lie: Option<Lie>,
}

impl FromStr for TraitorArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (node, lie) = match text.split_once('=') {
            Some((node, lie)) => (node, Some(lie.trim().parse()?)),
            None => (text, None),
        };
        let number = node
            .trim()
            .strip_prefix('n')
            .and_then(|number| number.parse().ok());
        let node = NodeId(number.ok_or("give a node, with or without a strategy: n2, n2=equivocate")?);
        Ok(TraitorArg { node, lie })
    }
}

impl fmt::Display for TraitorArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lie {
            Some(lie) => write!(f, "{}={lie}", self.node),
            None => write!(f, "{}", self.node),
        }
    }
}
