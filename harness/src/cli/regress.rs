//! `perjury regress`: runs regression files against the current build.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use perjury_engine::repeat::draw_seed;
use perjury_results::regression::{RegressionResult, render_junit};
use perjury_results::{OutputFile, RunOutcome, file_kinds};
use perjury_runner::exit;
use perjury_search::Launcher;
use perjury_search::regression::{self, Regression};

use super::child::Children;
use super::interrupt::InterruptGuard;
use super::listener::{self, Detail};
use super::parse::{duration, setting};
use super::runs::{OutputArgs, print_verdict};
use super::store::StoreArg;
use super::{CommandError, Outcome, ci, environments, stdout};

/// The options of `regress`.
#[derive(Debug, clap::Args)]
pub struct RegressArgs {
    /// Regression files from `shrink`, or folders of them.
    #[arg(required = true, value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// System to test instead of the one in the files. Give a system file, or the program of a Maelstrom node.
    #[arg(long, env = "PERJURY_SYSTEM")]
    pub system: Option<String>,
    /// Change a system setting. Can be repeated.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Number of runs that must pass. Default: as many as each file's failure rate requires.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: Option<u32>,
    /// First seed. Default: chosen at random and printed.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Time limit for checking a history. After it, the remaining properties are reported as unknown.
    #[arg(long, env = "PERJURY_CHECK_LIMIT", default_value = "60s", value_parser = duration)]
    pub check_limit: Duration,
    /// Where failed runs are stored.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object per file.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// Runs every file, and exits with the worst of their codes.
pub fn regress(args: &RegressArgs) -> Outcome {
    let children = Children::new(args.check_limit);
    let _armed = InterruptGuard::new({
        let children = children.clone();
        move || {
            say!("interrupted: checking the current run so far");
            children.interrupt();
        }
    })?;
    let mut files = Vec::new();
    for path in &args.paths {
        files.extend(regression::load(path, args.system.as_deref(), &args.settings)?);
    }
    for file in &mut files {
        file.required = args.runs.unwrap_or(file.required);
        file.validate(&*environments::of_target(&file.spec.target))?;
        if let Ok(Some(system_file)) = super::systems::find(file.spec.target.name(), &file.spec.settings) {
            super::systems::announce(&system_file)?;
        }
    }
    let junit = args.store.dir.join(regression::TEST_NAME).join("junit.xml");
    let junit = OutputFile::unnamed(junit, file_kinds::JUNIT).creating_folder();
    junit.check(&[])?;
    let seed = args.seed.unwrap_or_else(draw_seed);
    say!("seeds from {seed}; to repeat these runs, add --seed {seed}");
    let events = listener::events(Detail::Quiet);
    let run = |file: &Regression| {
        let result = file.run(seed, &args.store.dir, &children, &events);
        if let Err(error) = publish(&result, args.json) {
            say!("warning: {error}");
        }
        result
    };
    let results: Vec<_> = files.iter().map(run).collect();
    let mut codes: Vec<u8> = results.iter().map(RegressionResult::exit_code).collect();
    if let Err(error) = junit.write(render_junit(&results).as_bytes()) {
        say!("error: {error}");
        codes.push(exit::HARNESS);
    }
    for result in results.iter().filter(|_| !args.json) {
        writeln!(stdout::lock(), "{result}")?;
    }
    Ok(exit::worst(codes))
}

/// Passes a file's result on to the CI job, and prints the run that failed.
fn publish(result: &RegressionResult, json: bool) -> Result<(), CommandError> {
    ci::add(&result.to_markdown());
    if json {
        writeln!(stdout::lock(), "{}", result.to_json())?;
    }
    let Some(folder) = &result.kept else { return Ok(()) };
    let evidence = folder.read_evidence()?;
    match evidence.verdict.as_ref().map(|verdict| verdict.outcome) {
        // A valid run that did not count must not look like a pass.
        Some(RunOutcome::Valid) => {}
        _ if json => ci::publish_run(&evidence),
        _ => print_verdict(folder, &evidence, OutputArgs { json, verbose: false })?,
    }
    Ok(())
}
