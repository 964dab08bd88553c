//! The options of `test`, `hunt` and `matrix`, which several modules share. Other commands define theirs next to their code.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::builder::ArgPredicate;
use clap::{Args, ValueEnum};
use perjury_checker::transactions::IsolationLevel;
use perjury_nemesis::{NemesisError, TargetClass};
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
    /// Real processes.
    Process,
    /// Deterministic simulation with virtual time: the same seed gives a bit-identical run.
    Sim,
}

/// The kind of network between the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum NetworkArg {
    /// Loopback if no fault affects links; otherwise namespaces if available, or else proxies.
    Auto,
    /// One network namespace per node: partitions, delay, loss, duplication and reordering.
    Namespaces,
    /// One TCP proxy per port, for machines without namespaces: partitions and delay.
    Proxies,
    /// Direct connections between nodes: no network faults.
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
    /// System name, or path to a system file. See `perjury list systems`; `all` tests each bundled system in turn. For your own
    /// system, give a path such as ./mykv.toml.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = DEFAULT_SYSTEM)]
    pub system: String,
    /// Test a node that speaks Maelstrom's protocol. Give the program with its arguments. The workload must be one of
    /// Maelstrom's (default: `lin-kv`).
    #[arg(long, env = "PERJURY_MAELSTROM", value_name = "PROGRAM", conflicts_with_all = ["system", "mutant", "expect"])]
    pub maelstrom: Option<String>,
    /// Operations that the clients perform. See `perjury list workloads`. The default depends on the system: `cas` for raft.
    #[arg(long, short, env = "PERJURY_WORKLOAD")]
    pub workload: Option<String>,
    /// Consistency model to check. One of linearizable, sequential, regular, eventual, or an isolation level. Default: the one
    /// that the system declares.
    #[arg(long, env = "PERJURY_EXPECT", value_name = "GUARANTEE")]
    pub expect: Option<Guarantee>,
    /// Isolation level to check. For example read-committed, snapshot-isolation or serializable. Default: the level that the
    /// system declares, or strict-serializable.
    #[arg(long, env = "PERJURY_ISOLATION", value_name = "LEVEL")]
    pub isolation: Option<IsolationLevel>,
    /// Where `expect` or `isolation` came from.
    #[arg(skip)]
    pub expected_by: Option<String>,
    /// Faults to inject, comma-separated. See `perjury list nemeses`.
    #[arg(
        long,
        short,
        env = "PERJURY_NEMESIS",
        default_value = "none",
        value_delimiter = ','
    )]
    pub nemesis: Vec<String>,
    /// Number of nodes. Default: 5, or the number in the system file. At most 15, or 50 with --maelstrom, or 2,000 for gossip
    /// in simulation.
    #[arg(long, env = "PERJURY_NODES")]
    pub nodes: Option<NodesArg>,
    /// Number of concurrent clients. `2n` means two per node. Default: 10, or fewer if an external system cannot serve them.
    #[arg(long, short, env = "PERJURY_CONCURRENCY")]
    pub concurrency: Option<Concurrency>,
    /// Total operations per second. 0 means unlimited. Default: 200, or less if an external system cannot serve that.
    #[arg(long, env = "PERJURY_RATE", value_parser = rate)]
    pub rate: Option<f64>,
    /// Number of keys in use at a time. The default depends on the workload.
    #[arg(long, visible_alias = "key-count", env = "PERJURY_KEYS", value_parser = clap::value_parser!(u32).range(1..))]
    pub keys: Option<u32>,
    /// Write random values from 1 to N. By default, every written value is unique.
    #[arg(long, env = "PERJURY_VALUES", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub values: Option<u32>,
    #[command(flatten)]
    pub txn: TransactionArgs,
    #[command(flatten)]
    pub load: super::load_args::LoadArgs,
    /// How long to run clients and faults. Default: 30s; for an external cluster with faults, long enough for several
    /// failovers; 100s for failpoints alone, and with --overlap or --combine.
    #[arg(long, short, visible_alias = "for", env = "PERJURY_TIME_LIMIT", value_name = "TIME", value_parser = seconds_or_duration)]
    pub time_limit: Option<Duration>,
    /// Client timeout per request. The outcome of a request that times out is indeterminate.
    #[arg(long, env = "PERJURY_REQUEST_TIMEOUT", default_value = "1s", value_parser = duration)]
    // Maelstrom's timeout: with a shorter one, a slow node would miss an availability target that it meets there.
    #[arg(default_value_if("availability", ArgPredicate::IsPresent, "5s"))]
    pub request_timeout: Duration,
    /// Time limit for recovery after the last fault. Every node must serve requests again, and replicas must converge, within
    /// this time after all faults are healed; a replica that makes progress gets longer.
    /// Default: 20s; for an external cluster 60s, or what its `failover` requires.
    /// Queues, logs and watches wait this long for a late message, by default at least 45s.
    #[arg(long, env = "PERJURY_RECOVERY_LIMIT", value_parser = duration)]
    pub recovery_limit: Option<Duration>,
    /// Stop at the first linearizability violation. The history is checked as it grows, as are transactions; with other
    /// guarantees, a warning says that the test cannot stop early. Healing, final reads and the check of the whole history
    /// still follow.
    #[arg(long, env = "PERJURY_STOP_ON_VIOLATION")]
    pub stop_on_violation: bool,
    /// Mean time between the starts of faults. Default: short enough for every kind of fault to occur; an external cluster also
    /// gets faults that last until it has failed over.
    #[arg(long, env = "PERJURY_INTERVAL", value_parser = duration)]
    pub interval: Option<Duration>,
    /// Nodes to inject faults into. One of: one, minority, majority, leader, all; a role of the system file; or both, as in
    /// storage:all. Default: chosen at random for each fault.
    #[arg(long, env = "PERJURY_TARGET")]
    pub target: Option<TargetArg>,
    /// Choose only functions or file operations whose names match this regular expression. May be repeated.
    #[arg(
        long,
        env = "PERJURY_FAILPOINTS",
        value_name = "REGEX",
        allow_hyphen_values = true
    )]
    pub failpoints: Vec<String>,
    /// Inject faults in pairs, one inside the other or during its recovery. Each pair follows as soon as the cluster serves
    /// again. For system files only.
    #[arg(long, env = "PERJURY_OVERLAP")]
    pub overlap: bool,
    /// Inject faults in episodes with these ingredients. Any of: rapid, nested, takeover, backlog, slow-links, held-packets,
    /// quiet-recovery. For system files only.
    #[arg(
        long,
        env = "PERJURY_COMBINE",
        value_name = "INGREDIENTS",
        value_delimiter = ','
    )]
    pub combine: Vec<perjury_nemesis::paced::Ingredient>,
    /// How long the system takes to replace its leader. --combine scales faults and delays by it. Default: the system file's
    /// `failover`, or 1.5s.
    #[arg(long, env = "PERJURY_ELECTION_TIME", value_name = "TIME", value_parser = duration)]
    pub election_time: Option<Duration>,
    /// Restart a node that crashes, and continue. The crash is still a failure. For system files only.
    #[arg(long, env = "PERJURY_RESTART_CRASHED")]
    pub restart_crashed: bool,
    /// Record a short run, then restart the system on the disks that crashes would have left. TIME limits these restarts.
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = "60s", value_parser = duration)]
    pub crash_states: Option<Duration>,
    /// Megabytes of the nodes' data that a failed run keeps. Default: 256, or 0 if the variable CI is set. For system files only.
    #[arg(long, env = "PERJURY_KEEP_DATA", value_name = "MB")]
    pub keep_data: Option<u32>,
    /// Random seed. Default: chosen at random and printed.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Number of runs, with consecutive seeds. Stops at the first run that is not valid.
    #[arg(long, visible_alias = "test-count", env = "PERJURY_RUNS", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: u32,
    /// Where the nodes run.
    #[arg(long, env = "PERJURY_ENV", value_enum, default_value = "process")]
    pub env: EnvironmentArg,
    /// Network between an external system's nodes.
    #[arg(long, env = "PERJURY_NETWORK", value_enum, default_value = "auto")]
    pub network: NetworkArg,
    /// Enable a mutant (a deliberate bug). Also applies the settings that expose it. See `perjury list mutants`.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Change a system setting. Can be repeated. See `perjury list settings`. `a=1,b=2` is two settings, but `a=x=1,y=2` is
    /// one; `\,` is always a comma.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Shorthands for the settings of Quorum NWR.
    #[command(flatten)]
    pub quorums: QuorumArgs,
    /// Inject the faults listed in this file. Takes a plan or a run's test.json, and replaces the random faults. Given a whole
    /// simulated run, such as `shrink` writes, real processes replay it step by step.
    #[arg(long, env = "PERJURY_PLAN", value_name = "FILE")]
    pub plan: Option<PathBuf>,
    /// Byzantine nodes and their strategies. For `--nemesis traitors`; comma-separated, as in `n1=equivocate,n4`. Default:
    /// chosen at random.
    #[arg(
        long = "traitor",
        env = "PERJURY_TRAITOR",
        value_name = "NODE[=STRATEGY]",
        value_delimiter = ','
    )]
    pub traitors: Vec<TraitorArg>,
    /// Allow more Byzantine nodes than are tolerated. The protocol guarantees nothing in that case.
    #[arg(long = "unsafe", env = "PERJURY_UNSAFE")]
    pub unsafe_: bool,
    /// Time limit for checking a history. After it, the remaining properties are reported as unknown.
    #[arg(long, env = "PERJURY_CHECK_LIMIT", default_value = "60s", value_parser = duration)]
    pub check_limit: Duration,
    /// Name of the test. Also names the directory for its runs in the store.
    #[arg(long, env = "PERJURY_NAME")]
    pub name: Option<String>,
    /// Where runs are stored.
    #[command(flatten)]
    pub store: StoreArg,
    #[command(flatten)]
    pub output: super::runs::OutputArgs,
    #[command(flatten)]
    pub maelstrom_options: MaelstromArgs,
}

/// The shape of a workload's transactions.
#[derive(Clone, Debug, Args)]
pub struct TransactionArgs {
    /// Maximum number of steps per transaction. The default depends on the workload.
    #[arg(long, visible_alias = "max-txn-length", env = "PERJURY_TXN_LENGTH", value_name = "STEPS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub txn_length: Option<u32>,
    /// Fraction of transaction steps that are reads. Write it as 0.5 or 50%. The default depends on the workload.
    #[arg(long, env = "PERJURY_READS", value_name = "SHARE", value_parser = permille)]
    pub reads: Option<u64>,
}

/// The target of faults: `leader`, `storage` or `storage:all`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetArg {
    /// A role of the system file.
    pub role: Option<String>,
    /// Which nodes of the role, or of the cluster.
    pub class: Option<TargetClass>,
}

impl std::str::FromStr for TargetArg {
    type Err = NemesisError;

    fn from_str(text: &str) -> Result<Self, NemesisError> {
        let (role, class) = match (text.split_once(':'), text.parse()) {
            (_, Ok(class)) => (None, Some(class)),
            (Some((role, class)), _) => (Some(role.to_owned()), Some(class.parse()?)),
            (None, _) => (Some(text.to_owned()), None),
        };
        Ok(TargetArg { role, class })
    }
}

/// The options from which simulated runs are generated.
#[derive(Clone, Debug, Args, serde::Serialize, serde::Deserialize)]
pub struct DrawArgs {
    /// System to test. See `perjury list systems`. For `hunt`, also the path to a system file.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = DEFAULT_SYSTEM)]
    pub system: String,
    /// Faults to choose from, comma-separated. Each run makes its own choice. See `perjury list nemeses`.
    #[arg(
        long,
        short,
        env = "PERJURY_NEMESIS",
        default_value = "swarm",
        value_delimiter = ','
    )]
    pub nemesis: Vec<String>,
    /// Workload for every run. Default: chosen at random for each run.
    #[arg(long, short, env = "PERJURY_WORKLOAD")]
    pub workload: Option<String>,
    /// Number of nodes in every run. Default: chosen at random for each run.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=15))]
    pub nodes: Option<u16>,
    /// Enable a mutant (a deliberate bug). See `perjury list mutants`.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Fix a system setting. Can be repeated. Other settings are chosen at random for each run.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Message delivery order. One of timed (by latency), random, or pct (by priorities of causal chains; pct:5 makes five
    /// priority changes).
    #[arg(long, env = "PERJURY_SCHEDULER", default_value_t = Scheduler::Timed)]
    pub scheduler: Scheduler,
    /// Check only the client history. Skips the protocol's invariants.
    #[arg(long, env = "PERJURY_BLACK_BOX")]
    pub black_box: bool,
}

/// The options of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    /// The same as --system.
    #[arg(value_name = "SYSTEM")]
    pub file: Option<String>,
    /// The options from which runs are generated.
    #[command(flatten)]
    pub drawn: DrawArgs,
    /// Maximum number of runs. Default: 1000 in simulation, unless --for is given.
    #[arg(long, env = "PERJURY_RUNS", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// Maximum duration. Default for an external system: 15m, unless --runs is given. Its last runs are shortened, and still
    /// recover and are checked.
    #[arg(long = "for", env = "PERJURY_FOR", value_parser = seconds_or_duration)]
    pub limit: Option<Duration>,
    /// How long clients and faults run in each test of an external system. Default: 30s, or longer for long faults.
    #[arg(long, short, value_name = "TIME", value_parser = seconds_or_duration)]
    pub time_limit: Option<Duration>,
    /// Choose only functions or file operations whose names match this regular expression. May be repeated.
    #[arg(long, value_name = "REGEX", allow_hyphen_values = true)]
    pub failpoints: Vec<String>,
    /// Check only crash states. By default they get up to half of the time of a hunt of an external system.
    #[arg(long)]
    pub crash_states: bool,
    /// Prefer what an earlier hunt of an external system has not covered. HUNT is its folder; by default, the system's latest
    /// hunt in the store.
    #[arg(long = "continue", value_name = "HUNT", num_args = 0..=1, default_missing_value = "latest")]
    pub earlier: Option<PathBuf>,
    /// Count the failures of this hunt as known, so that only new ones fail. HUNT is its folder or its hunt.json.
    #[arg(long, value_name = "HUNT")]
    pub baseline: Option<PathBuf>,
    /// Megabytes of the nodes' data that a failed run keeps. Default: as for `test`.
    #[arg(long, value_name = "MB")]
    pub keep_data: Option<u32>,
    /// Number of parallel runs. Default: 2; for an external system, as many as the cores and the memory have room for.
    #[arg(long, short, env = "PERJURY_JOBS", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// First seed. Default: chosen at random and printed.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Continue after a failure, as a hunt of an external system always does. Failures are grouped by the violated property and by how it was violated.
    #[arg(long, env = "PERJURY_KEEP_GOING")]
    pub keep_going: bool,
    #[command(flatten)]
    pub shared: super::shared_args::SharedArgs<TestArgs>,
    #[command(flatten)]
    pub part: ShardArg,
    /// Where failed runs are stored.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// The options of `matrix`.
#[derive(Debug, Args)]
pub struct MatrixArgs {
    /// System whose mutants to test, or `all`. See `perjury list systems`.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = DEFAULT_SYSTEM)]
    pub system: String,
    /// Select mutants by substrings of their names. Comma-separated.
    #[arg(long, env = "PERJURY_ONLY", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Test only the core mutants. These are bugs that any test harness should detect.
    #[arg(long, env = "PERJURY_CORE")]
    pub core: bool,
    /// Hunt as if the bugs were unknown (simulation only). By default, most runs use the settings, workload and faults that
    /// expose the mutant, and its scripted schedules are played.
    #[arg(long, env = "PERJURY_NO_HINTS")]
    pub no_hints: bool,
    /// Skip the hunts by history alone (simulation only). They take most of the time.
    #[arg(long, env = "PERJURY_NO_BLACK_BOX")]
    pub no_black_box: bool,
    /// Number of hunts per mutant. Each uses different seeds.
    #[arg(long, env = "PERJURY_CAMPAIGNS", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub campaigns: u32,
    /// CPU time limit per hunt (simulation only).
    #[arg(long, env = "PERJURY_BUDGET", default_value = "1m", value_parser = duration)]
    pub budget: Duration,
    /// Maximum runs per hunt (simulation only). On real processes, a hunt is always one run.
    #[arg(long, env = "PERJURY_RUNS", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// First seed. Default: chosen at random and printed.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Duration of each run (processes only). This is the main phase; in simulation its duration is random.
    #[arg(long, short, env = "PERJURY_TIME_LIMIT", value_name = "TIME", default_value = "60s", value_parser = duration)]
    pub time_limit: Duration,
    /// Mean time between faults (processes only). Measured from the start of one fault to the start of the next.
    #[arg(long, env = "PERJURY_INTERVAL", default_value = "1s", value_parser = duration)]
    pub interval: Duration,
    /// Where the nodes run. A hunt is many short runs with `sim`, and one run with `process`.
    #[arg(long, env = "PERJURY_ENV", value_enum, default_value = "sim")]
    pub env: EnvironmentArg,
    /// Number of parallel runs.
    #[arg(long, short, env = "PERJURY_JOBS", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub jobs: u16,
    /// Message delivery order (simulation only). One of timed, random or pct, as for `hunt`.
    #[arg(long, env = "PERJURY_SCHEDULER", default_value_t = Scheduler::Timed)]
    pub scheduler: Scheduler,
    /// Also write the table to this HTML file.
    #[arg(long, value_name = "FILE", value_parser = super::outputs::file(perjury_results::file_kinds::MATRIX))]
    pub page: Option<perjury_results::OutputFile>,
    #[command(flatten)]
    pub part: ShardArg,
    /// Where runs are stored.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object per mutant.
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
        let node = NodeId(number.ok_or("expected NODE or NODE=STRATEGY, such as n2 or n2=equivocate")?);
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
