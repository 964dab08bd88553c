//! The command line, each option defined once: help, man page, completions, environment variables and
//! `perjury.toml` all come from here.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use perjury_simulator::Scheduler;

use super::again::{LikelihoodArgs, ReplayArgs, ShrinkArgs};
use super::check::args::CheckArgs;
use super::examine::TryArgs;
use super::expect::ExpectArg;
use super::explore::ExploreArgs;
use super::feasible::NetworkArg;
use super::generate::permille;
use super::play::PlayArgs;
use super::probe::ProbeArgs;
use super::proof_of_work::ProofOfWorkArgs;
use super::quorums::QuorumArgs;
use super::shards::{MergeArgs, ShardArg};
use super::store::StoreArg;
use super::transactions::Shape;

/// Consistency tests for replicated systems: runs concurrent clients, injects faults while they work, and proves from
/// the recorded history whether the system kept its promises.
#[derive(Debug, Parser)]
#[command(
    name = "perjury",
    version,
    max_term_width = 110,
    after_help = "Exit codes: 0 all valid, 1 a proven violation, 2 unknown or too little coverage, 254 wrong usage, \
                  255 the harness failed, 130 interrupted.\n\
                  Example: perjury test --nemesis partition --time-limit 10s"
)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// What there is to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a test: start a cluster, run clients, inject faults, check the recorded history.
    #[command(
        after_help = "Example: perjury test --nemesis partition,kill --time-limit 10s\n         \
                            perjury test --mutant raft/read-local-at-leader --workload register --nemesis partition"
    )]
    Test(Box<TestArgs>),
    /// Check a recorded history, of any system.
    #[command(
        after_help = "Example: perjury check history.jsonl --model cas-register\n         \
                            perjury generate --seed 7 | perjury check - --model register"
    )]
    Check(CheckArgs),
    /// Generate a history: a linearizable one, or one with a planted violation.
    #[command(
        after_help = "Example: perjury generate --operations 1000 --seed 7 > history.jsonl\n         \
                            perjury generate --model cas-register --plant lost-update --format edn --output bad.edn"
    )]
    Generate(GenerateArgs),
    /// List systems, workloads, faults, planted bugs, models, formats or runs.
    #[command(after_help = "Example: perjury list nemeses")]
    List(ListArgs),
    /// Show a run's verdict and what it rests on.
    #[command(after_help = "Example: perjury show latest")]
    Show(RunArg),
    /// Write a run's report again and print its path.
    #[command(after_help = "Example: perjury report latest")]
    Report(ReportArgs),
    /// Export a run as one zip, which check, show and report read like the run's folder, or as a trace.
    #[command(after_help = "Example: perjury export latest --output run.zip\n         \
                            perjury export latest --trace")]
    Export(ExportArgs),
    /// Serve the stored runs as a web page on loopback: sort, filter and compare them, open reports, download archives.
    #[command(after_help = "Example: perjury serve --open")]
    Serve(ServeArgs),
    /// Run the same test again: a stored run, a file with a run, or a seed of `hunt`.
    #[command(after_help = "Example: perjury replay latest")]
    Replay(ReplayArgs),
    /// Shrink a failing simulated run to the events that the failure needs, and explain it.
    #[command(after_help = "Example: perjury shrink latest --output small.json")]
    Shrink(ShrinkArgs),
    /// Estimate how likely the failure of a simulated run had become over time, and which moment decided it.
    #[command(after_help = "Example: perjury likelihood latest")]
    Likelihood(LikelihoodArgs),
    /// Run many simulated tests with different seeds, and stop at the first failure.
    #[command(after_help = "Example: perjury hunt --runs 200 --mutant raft/double-vote")]
    Hunt(HuntArgs),
    /// Play a directed schedule: a few steps in an order that random tests hardly ever hit.
    #[command(after_help = "Example: perjury play figure-8 --mutant raft/commit-old-term-by-count")]
    Play(PlayArgs),
    /// Cut a cluster in two while clients ask every node: is it consistent or available?
    #[command(after_help = "Example: perjury probe --system all")]
    Probe(ProbeArgs),
    /// Explore every state that a tiny cluster can reach, and show the shortest path to a violation.
    #[command(
        after_help = "Time is not modelled: a timer may expire at any moment, as often as the bounds allow. Messages arrive in \
                      any order, late or never. PreVote, leases and everything else that depends on elapsed time are \
                      off.\n\
                      Exit codes: 0 every state within the bounds was visited without a violation, 1 a violation, \
                      2 not every state was visited.\n\
                      Example: perjury explore --nodes 2 --operations write,read --elections 1\n         \
                      perjury explore --mutant raft/vote-not-durable --crashes 1"
    )]
    Explore(ExploreArgs),
    /// Measure which planted bugs the tests find: hunt each in turn and print a table.
    #[command(after_help = "Example: perjury matrix --campaigns 1 --only read-local")]
    Matrix(MatrixArgs),
    /// Join the results of `hunt --shard` or `matrix --shard`, and print what one machine would have found.
    #[command(after_help = "Example: perjury merge downloaded-artifacts/")]
    Merge(MergeArgs),
    /// Measure how probable it is that a payment confirmed by proof of work is undone.
    #[command(
        after_help = "Exit codes: 0 the measurement agrees with the exact formula, 1 it does not.\n\
                      Example: perjury proof-of-work --delay 0.1 --partition 6 --picture chances.svg"
    )]
    ProofOfWork(ProofOfWorkArgs),
    /// Delete old runs.
    #[command(after_help = "Example: perjury prune --keep 20 --dry-run")]
    Prune(PruneArgs),
    /// Start a cluster and keep it running, to be tried with curl.
    #[command(after_help = "Example: perjury cluster --system raft --nodes 3")]
    Cluster(ClusterArgs),
    /// Check the description of your own system: show its commands, try each operation once, and name mistakes.
    #[command(after_help = "Example: perjury try ./mykv.toml")]
    Try(TryArgs),
    /// Check which kinds of tests this machine can run.
    #[command(after_help = "Example: perjury doctor")]
    Doctor,
    /// Print a completion script for a shell.
    #[command(
        after_help = "Example: perjury completions bash > ~/.local/share/bash-completion/completions/perjury"
    )]
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the manual page, in roff.
    #[command(after_help = "Example: perjury man | man -l -")]
    Man,
}

/// Where nodes run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Environment {
    /// Real processes on loopback.
    Process,
    /// Simulation in one thread with virtual time: the same seed gives the same run, bit for bit.
    Sim,
}

/// The options of a test.
#[derive(Clone, Debug, Args)]
pub struct TestArgs {
    /// System under test; `perjury list systems` names them. `all` tests each bundled one in turn. For your own system, the
    /// file that describes it, such as ./mykv.toml.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
    pub system: String,
    /// Program of a node that speaks Maelstrom's protocol, with its arguments: it is tested instead of a system. The workload
    /// is one of Maelstrom's, `lin-kv` if not given.
    #[arg(long, env = "PERJURY_MAELSTROM", value_name = "PROGRAM", conflicts_with_all = ["system", "mutant", "expect"])]
    pub maelstrom: Option<String>,
    /// Workload: the operations that clients perform; `perjury list workloads` names them. The system's usual one if not
    /// given: `cas` for raft.
    #[arg(long, short, env = "PERJURY_WORKLOAD")]
    pub workload: Option<String>,
    /// Consistency model that registers are checked against, instead of the one that the system promises.
    #[arg(long, env = "PERJURY_EXPECT", value_enum)]
    pub expect: Option<ExpectArg>,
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
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=2000))]
    pub nodes: Option<u16>,
    /// Number of concurrent clients.
    #[arg(long, short, env = "PERJURY_CONCURRENCY", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub concurrency: u32,
    /// Operations per second, of all clients together; 0 for as many as the cluster can take.
    #[arg(long, env = "PERJURY_RATE", default_value_t = 200)]
    pub rate: u32,
    /// Number of keys in use at a time; the workload's own choice if not given.
    #[arg(long, env = "PERJURY_KEYS", value_parser = clap::value_parser!(u32).range(1..))]
    pub keys: Option<u32>,
    /// Written values are drawn from 0..N instead of being unique.
    #[arg(long, env = "PERJURY_VALUES", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub values: Option<u32>,
    #[command(flatten)]
    pub txn: Shape,
    /// Duration of the main phase, in which clients work while faults are injected.
    #[arg(long, short, env = "PERJURY_TIME_LIMIT", default_value = "30s", value_parser = duration)]
    pub time_limit: Duration,
    /// Time that a client waits for an answer; after it, the outcome of the request is unknown.
    #[arg(long, env = "PERJURY_REQUEST_TIMEOUT", default_value = "1s", value_parser = duration)]
    pub request_timeout: Duration,
    /// Time within which every node must serve requests again after all faults are healed.
    #[arg(long, env = "PERJURY_RECOVERY_LIMIT", default_value = "20s", value_parser = duration)]
    pub recovery_limit: Duration,
    /// Stop the main phase at the first linearizability violation, which is looked for while the history grows. Healing,
    /// final reads and the verdict over the whole history follow as usual.
    #[arg(long, env = "PERJURY_STOP_ON_VIOLATION")]
    pub stop_on_violation: bool,
    /// Mean time from the start of one fault to the start of the next; if not given, short enough for every kind of fault
    /// to occur.
    #[arg(long, env = "PERJURY_INTERVAL", value_parser = duration)]
    pub interval: Option<Duration>,
    /// Nodes that faults hit; drawn for each fault if not given.
    #[arg(long, env = "PERJURY_TARGET", value_enum)]
    pub target: Option<TargetArg>,
    /// Seed of all random choices; drawn and printed if not given.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Number of runs, with consecutive seeds; stops at the first that is not valid.
    #[arg(long, env = "PERJURY_RUNS", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: u32,
    /// Environment that the nodes run in.
    #[arg(long, env = "PERJURY_ENV", value_enum, default_value = "process")]
    pub env: Environment,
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
    pub traitors: Vec<super::traitors::TraitorArg>,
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
    /// Print one JSON object per run to standard output, instead of text.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// Whom faults hit.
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

/// The options of `generate`.
#[derive(Debug, Args)]
pub struct GenerateArgs {
    /// Model of the object that the clients use; `perjury list models` names them.
    #[arg(long, short, env = "PERJURY_MODEL", default_value = "register")]
    pub model: String,
    /// Number of operations.
    #[arg(long, env = "PERJURY_OPERATIONS", default_value_t = 1000)]
    pub operations: u64,
    /// Number of concurrent clients.
    #[arg(long, short, visible_alias = "clients", env = "PERJURY_CONCURRENCY", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub concurrency: u32,
    /// Number of keys.
    #[arg(long, env = "PERJURY_KEYS", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub keys: u32,
    /// Written values are drawn from 0..N instead of being unique.
    #[arg(long, env = "PERJURY_VALUES", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub values: Option<u32>,
    /// Share of operations whose outcome stays unknown, as 0.05 or 5%.
    #[arg(long, env = "PERJURY_UNKNOWN", value_name = "SHARE", default_value = "0", value_parser = permille)]
    pub unknown: u64,
    /// Violation to plant: stale-read, lost-write, dirty-read, phantom, lost-update (where there is a compare-and-set),
    /// double-grant (locks and leases), stale-token (fenced-lock), doubled (queues, stack, unique-ids), out-of-order
    /// (fifo-queue, stack).
    #[arg(long, env = "PERJURY_PLANT", value_name = "VIOLATION")]
    pub plant: Option<String>,
    /// Seed of all random choices; drawn if not given, and printed to standard error.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Format to write; `perjury list formats` names them.
    #[arg(long, short, env = "PERJURY_FORMAT", default_value = "jsonl")]
    pub format: String,
    /// File to write; standard output if not given.
    #[arg(long, short, env = "PERJURY_OUTPUT", value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// The options of `list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// What to list.
    #[arg(value_enum)]
    pub what: Listed,
    /// The store, for `list runs`.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print JSON.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// What can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Listed {
    /// Bundled systems.
    Systems,
    /// Settings of the bundled systems.
    Settings,
    /// Workloads: what clients can do.
    Workloads,
    /// Faults that can be injected.
    Nemeses,
    /// Planted bugs of the bundled systems.
    Mutants,
    /// Models that a history can be checked against.
    Models,
    /// Formats of histories that `check` reads.
    Formats,
    /// Runs in the store.
    Runs,
}

/// A run in the store.
#[derive(Debug, Args)]
pub struct RunArg {
    /// Run: its id or the beginning of it, its folder, or `latest`.
    #[arg(default_value = "latest")]
    pub run: String,
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print JSON.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// The options of `report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Run: its id or the beginning of it, its folder, or `latest`.
    #[arg(default_value = "latest")]
    pub run: String,
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Open the page in the browser.
    #[arg(long, env = "PERJURY_OPEN")]
    pub open: bool,
}

/// The options of `export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Run: its id or the beginning of it, its folder, or `latest`.
    #[arg(default_value = "latest")]
    pub run: String,
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// File to write; named after the run, in the current folder, if not given.
    #[arg(long, short, env = "PERJURY_OUTPUT", value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Write a trace that Perfetto opens (ui.perfetto.dev): clients, nodes, faults and messages as tracks.
    #[arg(long, env = "PERJURY_TRACE")]
    pub trace: bool,
}

/// The options of `serve`.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Port on loopback; 0 for any that is free.
    #[arg(long, short, env = "PERJURY_PORT", default_value_t = 8737)]
    pub port: u16,
    /// File with a detection matrix to show as well: the output of `perjury matrix --json`.
    #[arg(long, env = "PERJURY_MATRIX", value_name = "FILE")]
    pub matrix: Option<PathBuf>,
    /// Open the page in the browser.
    #[arg(long, env = "PERJURY_OPEN")]
    pub open: bool,
}

/// What runs in simulation are drawn from.
#[derive(Clone, Debug, Args, serde::Serialize, serde::Deserialize)]
pub struct DrawArgs {
    /// System under test; `perjury list systems` names them.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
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
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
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
    pub env: Environment,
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

/// The options of `prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Number of newest runs to keep.
    #[arg(long, env = "PERJURY_KEEP", default_value_t = 20)]
    pub keep: usize,
    /// Minimum age of the runs to delete, as 12h or 7d.
    #[arg(long, env = "PERJURY_OLDER_THAN", value_parser = duration)]
    pub older_than: Option<Duration>,
    /// Keep every run that found a violation.
    #[arg(long, env = "PERJURY_KEEP_FAILED")]
    pub keep_failed: bool,
    /// Only print which runs would be deleted.
    #[arg(long, env = "PERJURY_DRY_RUN")]
    pub dry_run: bool,
}

/// The options of `cluster`.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    /// System under test; `perjury list systems` names them. For your own system, the file that describes it.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
    pub system: String,
    /// Number of nodes in the cluster; 3 if not given, or as many as a system's file says.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=15))]
    pub nodes: Option<u16>,
    /// Planted bug to test with; `perjury list mutants` names them.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Setting of the system, as NAME=VALUE; may be repeated. `perjury list settings` names them.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_delimiter = ',', value_parser = setting)]
    pub settings: Vec<(String, String)>,
}

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|error| format!("{error}; write it as 500ms, 30s or 2m"))
}

pub(super) fn setting(text: &str) -> Result<(String, String), String> {
    text.split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or_else(|| format!("{text:?} is not NAME=VALUE"))
}
