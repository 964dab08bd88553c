//! `perjury explore`: exhaustive model checking of a small cluster.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use perjury_runner::exit;
use perjury_simulator::explore::{
    Bounds, ClientOperation, DiskModel, Exploration, ExploreProgress, ExploreResult, Limits, explore as walk,
};

use super::interrupt::{InterruptGuard, is_interrupted};
use super::parse::setting;
use super::{CommandError, Outcome};

/// The options of `explore`. Each bound is a total over all nodes.
#[derive(Debug, Args)]
pub struct ExploreArgs {
    /// System to test. See `perjury list systems`.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
    pub system: String,
    /// Number of nodes.
    #[arg(long, env = "PERJURY_NODES", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=5))]
    pub nodes: u16,
    /// Client operations, comma-separated. Each runs once, from its own client, on the same key.
    #[arg(
        long,
        env = "PERJURY_OPERATIONS",
        value_enum,
        value_delimiter = ',',
        default_value = "write,read"
    )]
    pub operations: Vec<OperationArg>,
    /// Maximum number of election timeouts. This is also the highest term.
    #[arg(long, env = "PERJURY_ELECTIONS", default_value_t = 1, value_parser = clap::value_parser!(u8).range(..=7))]
    pub elections: u8,
    /// Maximum number of heartbeat timeouts.
    #[arg(long, env = "PERJURY_HEARTBEATS", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=7))]
    pub heartbeats: u8,
    /// Maximum number of crashes. Each loses any suffix of the writes that are not yet durable, and the node restarts.
    #[arg(long, env = "PERJURY_CRASHES", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=7))]
    pub crashes: u8,
    /// Maximum number of duplicated messages.
    #[arg(long, env = "PERJURY_DUPLICATES", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=7))]
    pub duplicates: u8,
    /// Maximum number of client retries. A client may resend a pending request to any node.
    #[arg(long, env = "PERJURY_RESENDS", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=7))]
    pub resends: u8,
    /// When writes become durable. Default: `later` if nodes may crash, otherwise `instant`.
    #[arg(long, env = "PERJURY_DISK", value_enum)]
    pub disk: Option<DiskArg>,
    /// Enable a mutant (a deliberate bug). See `perjury list mutants`.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Change a system setting. Can be repeated. See `perjury list settings`.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Disable symmetry reduction. States that differ only in node names are then visited separately.
    #[arg(long, env = "PERJURY_NO_SYMMETRY")]
    pub no_symmetry: bool,
    /// Check only the client history. Skips the protocol's invariants.
    #[arg(long, env = "PERJURY_BLACK_BOX")]
    pub black_box: bool,
    /// Maximum number of states to visit.
    #[arg(long, env = "PERJURY_MAX_STATES", default_value_t = 20_000_000, value_parser = clap::value_parser!(u64).range(1..=4_000_000_000))]
    pub max_states: u64,
    /// Maximum memory for states and tables, in MiB.
    #[arg(long, env = "PERJURY_MEMORY_MIB", default_value_t = 2048, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    pub memory_mib: u64,
    /// Print one JSON object.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// A client's operation in an exploration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OperationArg {
    /// No operation.
    None,
    /// Read the key.
    Read,
    /// Write the operation's number.
    Write,
    /// Set the key to the operation's number if it is absent.
    Cas,
    /// Append the operation's number to a list.
    Append,
}

/// When writes are durable in an exploration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DiskArg {
    /// Immediately.
    Instant,
    /// After an fsync, which may come late or never.
    Later,
}

/// Walks, and says what was seen and what was found.
pub fn explore(args: &ExploreArgs) -> Outcome {
    let exploration = build_exploration(args)?;
    let _armed = InterruptGuard::new(|| say!("interrupted: printing the partial result"))?;
    let began = Instant::now();
    let every = Duration::from_millis(if std::io::stderr().is_terminal() {
        500
    } else {
        2000
    });
    let mut told = began;
    let walked = walk(&exploration, &mut |seen| {
        if told.elapsed() >= every {
            told = Instant::now();
            say!("{}", format_line(seen, began.elapsed()));
        }
        !is_interrupted()
    })
    .map_err(|error| CommandError::Usage(error.to_string()))?;
    let took = began.elapsed();
    let mut out = super::stdout::lock();
    if args.json {
        writeln!(out, "{}", to_json(&exploration, &walked, took))?;
    } else {
        print_result(&mut out, &walked, took)?;
    }
    Ok(if walked.violation.is_some() {
        exit::VIOLATION
    } else if walked.exhausted {
        exit::VALID
    } else if is_interrupted() {
        exit::INTERRUPTED
    } else {
        exit::UNKNOWN
    })
}

fn build_exploration(args: &ExploreArgs) -> Result<Exploration, CommandError> {
    let (mutant, settings) =
        perjury_node::testing::choices::resolve_mutant(&args.system, args.mutant.as_deref(), &args.settings)?;
    let disk = match args.disk {
        Some(DiskArg::Instant) => DiskModel::Instant,
        Some(DiskArg::Later) => DiskModel::Later,
        None if args.crashes > 0 => DiskModel::Later,
        None => DiskModel::Instant,
    };
    let operations = args.operations.iter().map(|operation| match operation {
        OperationArg::None => None,
        OperationArg::Read => Some(ClientOperation::Read),
        OperationArg::Write => Some(ClientOperation::Write),
        OperationArg::Cas => Some(ClientOperation::Cas),
        OperationArg::Append => Some(ClientOperation::Append),
    });
    let prefix = format!("{}/", args.system);
    Ok(Exploration {
        system: args.system.clone(),
        mutant: mutant.map(|name| name.strip_prefix(&prefix).unwrap_or(&name).to_owned()),
        settings,
        bounds: Bounds {
            nodes: args.nodes,
            operations: operations.flatten().collect(),
            elections: args.elections,
            heartbeats: args.heartbeats,
            crashes: args.crashes,
            duplicates: args.duplicates,
            resends: args.resends,
            disk,
        },
        symmetry: !args.no_symmetry,
        black_box: args.black_box,
        memo: true,
        limits: Limits {
            states: args.max_states,
            bytes: args.memory_mib << 20,
        },
    })
}

fn format_line(seen: &ExploreProgress, took: Duration) -> String {
    format!(
        "{} states, {} steps, depth {}, in {:.1} s: {:.0} states/s, {:.0} bytes per state",
        seen.states,
        seen.steps,
        seen.depth,
        took.as_secs_f64(),
        seen.states as f64 / took.as_secs_f64().max(1e-9),
        seen.bytes as f64 / seen.states.max(1) as f64,
    )
}

fn print_result(out: &mut impl Write, walked: &ExploreResult, took: Duration) -> std::io::Result<()> {
    let seen = &walked.seen;
    writeln!(out, "{}", format_line(seen, took))?;
    writeln!(
        out,
        "distinct: {} node states, {} messages, {} sets of messages in flight to a node, {} client histories",
        seen.distinct.nodes, seen.distinct.messages, seen.distinct.inboxes, seen.distinct.histories,
    )?;
    if walked.unfolded > seen.states {
        writeln!(out, "{} states without symmetry reduction", walked.unfolded)?;
    }
    match &walked.violation {
        Some(violation) => {
            writeln!(out, "{}: {}", violation.property, violation.what)?;
            writeln!(out, "Shortest counterexample (length {}):", violation.steps.len())?;
            for (number, step) in violation.steps.iter().enumerate() {
                writeln!(out, "{:>3}. {step}", number + 1)?;
            }
        }
        None if walked.exhausted => writeln!(out, "every state within the bounds was visited: no violation")?,
        None => writeln!(
            out,
            "not every state was visited: no violation up to depth {}\n\
             hint: narrow the bounds, or raise --max-states or --memory-mib",
            seen.depth
        )?,
    }
    Ok(())
}

fn to_json(exploration: &Exploration, walked: &ExploreResult, took: Duration) -> serde_json::Value {
    serde_json::json!({
        "exploration": exploration,
        "states": walked.seen.states,
        "unfolded": walked.unfolded,
        "steps": walked.seen.steps,
        "depth": walked.seen.depth,
        "exhausted": walked.exhausted,
        "seconds": took.as_secs_f64(),
        "bytes": walked.seen.bytes,
        "distinct": walked.seen.distinct,
        "violation": walked.violation,
    })
}
