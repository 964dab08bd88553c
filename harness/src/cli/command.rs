//! The commands. Help, man page, completions, environment variables and `perjury.toml` all come from these definitions.

use clap::{Parser, Subcommand};

use super::args::{HuntArgs, MatrixArgs, TestArgs};
use super::check::args::CheckArgs;
use super::cluster::ClusterArgs;
use super::explore::ExploreArgs;
use super::export::ExportArgs;
use super::generate::GenerateArgs;
use super::init::InitArgs;
use super::list::ListArgs;
use super::play::PlayArgs;
use super::probe::ProbeArgs;
use super::proof_of_work::ProofOfWorkArgs;
use super::regress::RegressArgs;
use super::replay::ReplayArgs;
use super::runs::{PruneArgs, ReportArgs, RunArg};
use super::serve::ServeArgs;
use super::shards::MergeArgs;
use super::shrink::{LikelihoodArgs, ShrinkArgs};
use super::try_system::TryArgs;

/// A Jepsen-style consistency test harness for distributed systems.
#[derive(Debug, Parser)]
#[command(name = "perjury", version, max_term_width = 110)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has one")]
pub enum Command {
    /// Start a cluster, inject faults and check the client history.
    #[command(
        after_help = "Example: perjury test --nemesis partition,kill --time-limit 10s\n         \
                      perjury test mykv.toml -w register -n partition"
    )]
    Test(Box<TestArgs>),
    /// Check a history recorded from any system.
    #[command(
        after_help = "Example: perjury check history.jsonl --model cas-register\n         \
                      perjury generate --seed 7 | perjury check - --model register"
    )]
    Check(CheckArgs),
    /// Generate a history, linearizable or with a known violation.
    #[command(
        after_help = "Example: perjury generate --operations 1000 --seed 7 > history.jsonl\n         \
                      perjury generate -m cas-register --plant lost-update -f edn -o bad.edn"
    )]
    Generate(GenerateArgs),
    /// List systems, workloads, nemeses, mutants, models or runs.
    ///
    /// Also lists settings and history formats.
    #[command(after_help = "Example: perjury list nemeses")]
    List(ListArgs),
    /// Print a stored run's verdict and evidence.
    #[command(after_help = "Example: perjury show latest")]
    Show(RunArg),
    /// Regenerate a run's HTML report and print its path.
    #[command(after_help = "Example: perjury report latest")]
    Report(ReportArgs),
    /// Export a run as a zip archive or a Perfetto trace.
    ///
    /// `check`, `show` and `report` accept the archive in place of the run's directory.
    #[command(after_help = "Example: perjury export latest --output run.zip\n         \
                      perjury export latest --trace")]
    Export(ExportArgs),
    /// Browse the stored runs in a local web page.
    ///
    /// Sort, filter and compare runs, open reports and download archives. Listens on loopback only.
    #[command(after_help = "Example: perjury serve --open")]
    Serve(ServeArgs),
    /// Replay a stored run, a run file or a seed from `hunt`.
    #[command(after_help = "Example: perjury replay latest")]
    Replay(ReplayArgs),
    /// Reduce a failing run to a small counterexample.
    #[command(after_help = "Example: perjury shrink latest --output small.json")]
    Shrink(ShrinkArgs),
    /// Test the current build for failures that were shrunk.
    ///
    /// Runs each regression file as often as its failure rate requires, or until its first violation.
    #[command(after_help = "Example: perjury regress regressions/")]
    Regress(RegressArgs),
    /// Estimate when a simulated run's failure became likely.
    #[command(after_help = "Example: perjury likelihood latest")]
    Likelihood(LikelihoodArgs),
    /// Search for failures with many different tests.
    #[command(after_help = "Example: perjury hunt mykv.toml --for 10m")]
    Hunt(HuntArgs),
    /// Run a scripted schedule that random tests rarely reach.
    #[command(after_help = "Example: perjury play figure-8 --mutant raft/commit-old-term-by-count")]
    Play(PlayArgs),
    /// Measure consistency and availability during a partition.
    #[command(after_help = "Example: perjury probe --system all")]
    Probe(ProbeArgs),
    /// Model-check a small cluster exhaustively.
    ///
    /// Visits every state within the bounds and prints the shortest path to a violation.
    #[command(
        after_help = "Time is not modelled: a timer may fire at any point, within the bounds.\n\
                      Messages arrive in any order or never. PreVote, leases and other features\n\
                      that depend on elapsed time are off.\n\
                      Exit codes: 0 no violation within the bounds, 1 violation, 2 incomplete search.\n\
                      Example: perjury explore --nodes 2 --operations write,read --elections 1\n         \
                      perjury explore --mutant raft/vote-not-durable --crashes 1"
    )]
    Explore(ExploreArgs),
    /// Measure which mutants the tests detect.
    #[command(after_help = "Example: perjury matrix --campaigns 1 --only read-local")]
    Matrix(MatrixArgs),
    /// Merge the results of `hunt --shard` or `matrix --shard`.
    ///
    /// Prints what the same campaign would have found on one machine.
    #[command(after_help = "Example: perjury merge downloaded-artifacts/")]
    Merge(MergeArgs),
    /// Measure the double-spend probability under proof of work.
    #[command(
        after_help = "Exit codes: 0 the measurement agrees with the exact formula, 1 it does not.\nExample: perjury \
         proof-of-work --delay 0.1 --partition 6 --picture plot.svg"
    )]
    ProofOfWork(ProofOfWorkArgs),
    /// Delete old runs.
    #[command(after_help = "Example: perjury prune --keep 20 --dry-run")]
    Prune(PruneArgs),
    /// Start a cluster and keep it running for manual testing.
    #[command(after_help = "Example: perjury cluster --system raft --nodes 3")]
    Cluster(ClusterArgs),
    /// Write a commented system file for your own system.
    #[command(after_help = "Example: perjury init http --name mykv")]
    Init(InitArgs),
    /// Validate a system file by trying each operation once.
    ///
    /// Prints the file's commands, starts the cluster and reports mistakes in the file.
    #[command(after_help = "Example: perjury try ./mykv.toml")]
    Try(TryArgs),
    /// Check which kinds of tests this machine can run.
    #[command(after_help = "Example: perjury doctor")]
    Doctor,
    /// Print a shell completion script.
    #[command(
        after_help = "Example:\n  perjury completions bash > ~/.local/share/bash-completion/completions/perjury"
    )]
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the man page in roff format.
    #[command(after_help = "Example: perjury man | man -l -")]
    Man,
}
