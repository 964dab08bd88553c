//! `perjury shrink` and `perjury likelihood`: minimise a failing run, and estimate when its failure became likely.

mod processes;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::builder::TypedValueParser;
use perjury_results::file_kinds::{PLAN, REGRESSION};
use perjury_results::{
    DecisiveRecord, LikelihoodRecord, MomentRecord, OutputFile, RunFolder, SCHEMA, plural,
};
use perjury_runner::exit;
use perjury_simulator::{ExpectedOutcome, Likelihood, LikelihoodOptions, ReplayCase, RunSize, ShrinkBudget};

use super::interrupt::{InterruptGuard, is_interrupted};
use super::parse::{seconds_or_duration, setting};
use super::run_file::RunSource;
use super::store::StoreArg;
use super::{CommandError, Outcome, ignored, outputs, run_file};

/// The options of `shrink`.
#[derive(Debug, clap::Args)]
pub struct ShrinkArgs {
    /// Run ID or ID prefix, path, or `latest`. The path is a run's directory or a run file.
    #[arg(default_value = "latest")]
    pub run: String,
    /// Output file. Default: shrunk.json next to the run. For real processes, a bug report is written beside it, as .md.
    #[arg(long, short, env = "PERJURY_OUTPUT", value_name = "FILE", value_parser = outputs::file(PLAN))]
    pub output: Option<OutputFile>,
    /// File to write for `regress`. Only for real processes. Default: regression.json next to the run, or NAME.regression.json with
    /// --output NAME.json.
    #[arg(long, value_name = "FILE", value_parser = outputs::file(REGRESSION).map(OutputFile::creating_folder))]
    pub regression: Option<OutputFile>,
    /// The kind of failure to preserve, if the run has several (real processes only). Default: that of its headline.
    #[arg(long)]
    pub kind: Option<String>,
    /// Time limit (real processes only). Default: 15m.
    #[arg(long = "for", value_parser = seconds_or_duration)]
    pub limit: Option<Duration>,
    /// Number of clusters at a time (real processes only). Default: one for every two cores, from 2 to 8.
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Change a setting (real processes only). Can be repeated. Credentials are not stored with the run, so give them again.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Extra scheduling seeds to try per reduction (simulation only). A reduction is abandoned if none of them reproduces the failure.
    #[arg(long, env = "PERJURY_NOISES", default_value_t = 3)]
    pub noises: u64,
    /// Print the full trace, however long (simulation only).
    #[arg(long, env = "PERJURY_ALL")]
    pub all: bool,
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// The options of `likelihood`.
#[derive(Debug, clap::Args)]
pub struct LikelihoodArgs {
    /// Run ID or ID prefix, path, or `latest`. The path is a run's directory or a run file.
    #[arg(default_value = "latest")]
    pub run: String,
    /// Number of evenly spaced branch points. The same number is added where the failure becomes likely.
    #[arg(long, env = "PERJURY_MOMENTS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub moments: u64,
    /// Number of branches per point.
    #[arg(long, env = "PERJURY_BRANCHES", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub branches: u64,
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// How often progress is told.
const TELL_EVERY: Duration = Duration::from_millis(500);

/// Lines of a story, unless all are wanted.
const MAX_LINES: usize = 40;

fn describe_size(size: &RunSize) -> String {
    format!(
        "{}, {} delivered, {}, {}, {:.3} s",
        plural(size.actions as u64, "action"),
        plural(size.delivered, "message"),
        plural(size.operations, "operation"),
        plural(size.nodes.into(), "node"),
        size.virtual_ns as f64 / 1e9
    )
}

fn usage_error(error: impl std::fmt::Display) -> CommandError {
    CommandError::Usage(error.to_string())
}

/// Makes a failing run small, writes it to a file, and tells what happens in it. Exits 0 if it is small, 2 if the run
/// does not fail.
pub fn shrink(args: &ShrinkArgs) -> Outcome {
    if let RunSource::Run(folder) = run_file::find(&args.store, &args.run)?
        && folder.read_test()?.environment != "sim"
    {
        ignored::warn(&["noises", "all"], "the run is not simulated");
        return processes::shrink(args, &folder);
    }
    super::warn_of_slow_build();
    if args.limit.is_some() || args.jobs.is_some() || args.kind.is_some() {
        return Err(usage_error(
            "--kind, --for and --jobs are for runs on real processes, but this run is simulated",
        ));
    }
    ignored::warn(&["set"], "a simulated run keeps its settings");
    if args.regression.is_some() {
        return Err(usage_error(
            "--regression is for runs on real processes, but this run is simulated\nhint: `perjury replay` repeats its shrunk.json exactly",
        ));
    }
    let (case, path) = run_file::find_simulated(&args.store, &args.run)?;
    let default = || OutputFile::unnamed(path.with_file_name("shrunk.json"), PLAN);
    let file = args.output.clone().unwrap_or_else(default);
    file.check(&[&path])?;
    let _armed = InterruptGuard::new(|| say!("interrupted: keeping the smallest run found so far"))?;
    let effort = ShrinkBudget {
        noises: args.noises,
        ..ShrinkBudget::default()
    };
    let mut told = Instant::now();
    let shrunk = perjury_simulator::shrink(
        &case.setup,
        case.invariants,
        effort,
        &is_interrupted,
        &mut |runs, size| {
            if told.elapsed() >= TELL_EVERY {
                told = Instant::now();
                say!("{runs} runs: {}", describe_size(size));
            }
        },
    )
    .map_err(usage_error)?;
    let Some(shrunk) = shrunk else {
        say!(
            "{}: this run has no violation, so there is nothing to shrink",
            path.display()
        );
        return Ok(exit::UNKNOWN);
    };
    let most = if args.all { usize::MAX } else { MAX_LINES };
    let story = perjury_simulator::story(&shrunk.setup, case.invariants, most).map_err(usage_error)?;
    let mut small = ReplayCase {
        story: story.iter().map(ToString::to_string).collect(),
        ..perjury_node::testing::new_case(shrunk.setup, case.invariants)
    };
    let outcome = perjury_simulator::run(&small.setup, &small.run_options()).map_err(usage_error)?;
    small.expected = Some(ExpectedOutcome::of(&outcome));
    file.write(&perjury_node::testing::serialize_case(&small)?[..])?;
    let output = file.path();
    say!("from {}", describe_size(&shrunk.before));
    say!("to   {}, in {} runs", describe_size(&shrunk.size), shrunk.runs);
    if file.is_stdout() && !args.json {
        return Ok(exit::VALID);
    }
    let mut out = super::stdout::lock();
    if args.json {
        let size = |size: &RunSize| {
            serde_json::json!({
                "actions": size.actions,
                "delivered": size.delivered,
                "operations": size.operations,
                "nodes": size.nodes,
                "virtual_s": size.virtual_ns as f64 / 1e9,
            })
        };
        let json = serde_json::json!({
            "property": shrunk.property,
            "before": size(&shrunk.before),
            "after": size(&shrunk.size),
            "runs": shrunk.runs,
            "events": shrunk.events,
            "file": output,
            "story": small.story,
        });
        writeln!(out, "{json}")?;
    } else {
        for sentence in &small.story {
            writeln!(out, "{sentence}")?;
        }
        writeln!(out, "written to {}", output.display())?;
        writeln!(out, "rerun: {}", run_file::replay_command(output))?;
    }
    Ok(exit::VALID)
}

/// Shows how probable a failure had become over time. Exits 0, or 2 if the run does not fail.
pub fn likelihood_command(args: &LikelihoodArgs) -> Outcome {
    let (case, path) = run_file::find_simulated(&args.store, &args.run)?;
    let _armed = InterruptGuard::new(|| say!("interrupted: printing the partial result"))?;
    let estimate = LikelihoodOptions {
        moments: args.moments,
        branches: args.branches,
    };
    let found = perjury_simulator::likelihood(&case.setup, case.invariants, estimate, &is_interrupted)
        .map_err(usage_error)?;
    let Some(found) = found else {
        say!("{}: this run has no violation", path.display());
        return Ok(exit::UNKNOWN);
    };
    let record = record(&found);
    let mut out = super::stdout::lock();
    if args.json {
        serde_json::to_writer(&mut out, &record).map_err(std::io::Error::from)?;
        writeln!(out)?;
    } else {
        print_likelihood(&mut out, &found)?;
    }
    // What was found is told by then, should the folder not be writable.
    if let Some(report) = draw(&path, &record)?
        && !args.json
    {
        writeln!(out, "chart added to {}", report.display())?;
    }
    Ok(exit::VALID)
}

/// Columns of a bar that stands for certainty.
const FULL_BAR: f64 = 40.0;

fn print_likelihood(out: &mut impl Write, found: &Likelihood) -> Result<(), CommandError> {
    writeln!(
        out,
        "probability that {} is violated if the run continues at random from each point:",
        found.property
    )?;
    for (place, moment) in found.moments.iter().enumerate() {
        let bar = "█".repeat((moment.likelihood() * FULL_BAR).round() as usize);
        let mark = if found.decisive.is_some_and(|(_, after)| after == place) {
            "  ← largest rise"
        } else {
            ""
        };
        writeln!(
            out,
            "{:>10.4} s  event {:>7}  {:>3.0} % of {:<4} {bar}{mark}",
            moment.at_ns as f64 / 1e9,
            moment.event,
            moment.likelihood() * 100.0,
            moment.branches,
        )?;
    }
    if found.decisive.is_some() {
        writeln!(out, "decisive point:")?;
    } else {
        let first = found.moments.first().map_or(0.0, |moment| moment.likelihood());
        writeln!(
            out,
            "no decisive point: the failure was equally likely from the start ({:.0} %)",
            first * 100.0
        )?;
    }
    for line in &found.events_between {
        writeln!(out, "  {line}")?;
    }
    Ok(())
}

/// As it is kept with the run.
fn record(found: &Likelihood) -> LikelihoodRecord {
    LikelihoodRecord {
        schema: SCHEMA,
        property: found.property.clone(),
        moments: found
            .moments
            .iter()
            .map(|moment| MomentRecord {
                event: moment.event,
                at: moment.at_ns,
                failed: moment.failed,
                branches: moment.branches,
            })
            .collect(),
        decisive: found.decisive.map(|(from, to)| DecisiveRecord {
            from,
            to,
            happened: found.events_between.clone(),
        }),
    }
}

/// Draws it in the run's report, if the file is that of a run in a store. Says which report that is.
fn draw(path: &Path, record: &LikelihoodRecord) -> Result<Option<PathBuf>, CommandError> {
    let Some(dir) = path
        .parent()
        .filter(|_| path.ends_with(perjury_node::testing::PLAN))
    else {
        return Ok(None);
    };
    let folder = RunFolder::at(dir);
    if folder.read_test().is_err() {
        return Ok(None);
    }
    folder.write_likelihood(record)?;
    folder.write_reports(&folder.read_evidence()?)?;
    Ok(Some(folder.report_path()))
}
