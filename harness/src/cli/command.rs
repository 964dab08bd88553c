//! The commands. Help, man page, completions, environment variables and `perjury.toml` all come from these definitions.

use clap::{Parser, Subcommand};

use super::args::{HuntArgs, MatrixArgs, TestArgs};
use super::check::args::CheckArgs;
use super::cluster::ClusterArgs;
use super::examine::TryArgs;
use super::explore::ExploreArgs;
use super::export::ExportArgs;
use super::generate::GenerateArgs;
use super::init::InitArgs;
use super::list::ListArgs;
use super::play::PlayArgs;
use super::probe::ProbeArgs;
use super::proof_of_work::ProofOfWorkArgs;
use super::replay::ReplayArgs;
use super::runs::{PruneArgs, ReportArgs, RunArg};
use super::serve::ServeArgs;
use super::shards::MergeArgs;
use super::shrink::{LikelihoodArgs, ShrinkArgs};

/// A Jepsen-style consistency test harness: runs concurrent clients against a cluster, injects faults, and checks the history.
#[derive(Debug, Parser)]
#[command(name = "perjury", version, max_term_width = 110)]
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
    /// Write a commented system file for your own system.
    #[command(after_help = "Example: perjury init http --name mykv")]
    Init(InitArgs),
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
