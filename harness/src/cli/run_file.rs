//! Run files, which `hunt`, `test --env sim` and `shrink` write, and `replay` and `--plan` read.

use std::path::{Path, PathBuf};

use perjury_node::testing::PLAN;
use perjury_results::{RunFolder, RunStore};
use perjury_simulator::ReplayCase;

use super::store::StoreArg;
use super::{CommandError, repeat};

/// The source of a run that is to be repeated.
pub enum RunSource {
    /// A run in simulation, with the file that it was read from.
    Case(Box<ReplayCase>, PathBuf),
    /// A run on real processes.
    Run(RunFolder),
    /// A seed, of a run that is to be drawn.
    Seed(u64),
}

/// Finds what the user named: a run, a file with a run, or a seed.
pub fn find(store: &StoreArg, name: &str) -> Result<RunSource, CommandError> {
    let path = Path::new(name);
    if path.is_file() && !RunFolder::is_archive(path) {
        let text = text(path)?;
        if is_case(&text) {
            return Ok(RunSource::Case(Box::new(parse(path, &text)?), path.to_owned()));
        }
        if perjury_search::regression::is_regression_file(path) {
            return Err(CommandError::Usage(format!(
                "{name} is a regression file, not a run\nhint: {} {}",
                repeat::program_invocation("regress"),
                repeat::shell_quote(name)
            )));
        }
        if text.starts_with("{\"steps\"") {
            say!(
                "warning: ignoring the faults in {name}, which is a plan and not a run\nhint: give it to `perjury test --plan`"
            );
        }
    }
    if let Ok(seed) = name.parse() {
        let folders = RunStore::at(&store.dir).list_folders()?;
        let named = |folder: &RunFolder| folder.time_and_id().is_some_and(|(_, id)| id == name);
        if !folders.iter().any(named) {
            return Ok(RunSource::Seed(seed));
        }
    }
    let folder = super::runs::find(store, name)?;
    let plan = folder.path().join(PLAN);
    if plan.is_file() {
        let mut case = parse(&plan, &text(&plan)?)?;
        // Earlier versions stored these only in the record.
        if let Ok(test) = folder.read_test() {
            (case.setup.workload.expect, case.setup.workload.isolation) = (test.expected, test.isolation);
        }
        return Ok(RunSource::Case(Box::new(case), plan));
    }
    Ok(RunSource::Run(folder))
}

/// The same, where only a run in simulation will do.
pub fn find_simulated(store: &StoreArg, name: &str) -> Result<(ReplayCase, PathBuf), CommandError> {
    match find(store, name)? {
        RunSource::Case(case, path) => Ok((*case, path)),
        RunSource::Run(folder) if folder.read_test().is_ok_and(|test| test.environment == "sim") => {
            Err(CommandError::Usage(format!(
                "{} is missing; it holds the simulated run's plan\nhint: `perjury replay {name}` recreates the run",
                folder.path().join(PLAN).display()
            )))
        }
        RunSource::Run(folder) => Err(CommandError::Usage(format!(
            "{} ran on real processes, but this command needs a simulated run\n\
             hint: reproduce the failure with `perjury hunt` or `perjury test --env sim`",
            folder.path().display()
        ))),
        RunSource::Seed(_) => Err(CommandError::Usage(format!(
            "unknown run {name:?}\n\
             hint: `perjury list runs` lists the stored runs, and `perjury replay {name} …` creates a run from a seed"
        ))),
    }
}

fn text(path: &Path) -> Result<String, CommandError> {
    std::fs::read_to_string(path).map_err(|error| CommandError::Usage(format!("{}: {error}", path.display())))
}

/// Whether a file is meant to be a run in simulation, though there may be something wrong with it.
fn is_case(text: &str) -> bool {
    text.contains("\"setup\"")
}

/// Reads a run from a file's text, if it is meant to be one.
pub fn read(path: &Path, text: &str) -> Result<Option<ReplayCase>, CommandError> {
    is_case(text).then(|| parse(path, text)).transpose()
}

fn parse(path: &Path, text: &str) -> Result<ReplayCase, CommandError> {
    // The error names line and column.
    let case: ReplayCase = serde_json::from_str(text)
        .map_err(|error| CommandError::Usage(format!("{}: not a valid run file: {error}", path.display())))?;
    perjury_simulator::validate(&case.setup)
        .map_err(|error| CommandError::Usage(format!("{}: {error}", path.display())))?;
    Ok(case)
}

/// Replaces the settings of a stored run by those of `--set`.
pub fn override_settings(settings: &mut Vec<(String, String)>, given: &[(String, String)]) {
    settings.retain(|(name, _)| given.iter().all(|(other, _)| other != name));
    settings.extend_from_slice(given);
}

/// The command that replays what is at a path.
pub fn replay_command(path: &Path) -> String {
    format!(
        "{} {}",
        repeat::program_invocation("replay"),
        repeat::shell_quote(&path.display().to_string())
    )
}
