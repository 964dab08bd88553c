//! `perjury test --maelstrom PROGRAM`: tests of nodes that speak Maelstrom's protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use perjury_nemesis::{Nemesis, kinds};
use perjury_results::TestRecord;
use perjury_runner::{Notice, Runner};
use perjury_workloads::maelstrom::CATALOGUE;

use super::CommandError;
use super::args::{EnvironmentArg, TargetArg, TestArgs};
use super::executed::{ExecutedTest, drive_to_end};
use super::foreign::folder_name as of_file;
use crate::maelstrom::dialect::Dialect;
use crate::maelstrom::environment::{MaelstromCluster, MaelstromConfig};
use crate::maelstrom::settings::Settings;
use crate::maelstrom::{efficiency, replies};

/// The workload if none is given.
const USUAL: &str = "lin-kv";

/// The faults that a network of JSON lines, and any process, can have.
const FAULTS: [&str; 4] = [kinds::PARTITION, kinds::KILL, kinds::PAUSE, kinds::PACKETS];

/// Refuses what is not for such nodes, and says which workload is meant.
pub fn check<'a>(args: &'a TestArgs, settings: &BTreeMap<String, String>) -> Result<&'a str, CommandError> {
    let refused = |problem: &str| Err(CommandError::Usage(problem.to_owned()));
    if args.env == EnvironmentArg::Sim {
        return refused("--env sim is for bundled systems: programs run in real time");
    }
    if args.target == Some(TargetArg::Leader) {
        return refused("nodes of --maelstrom do not tell who leads: choose another --target");
    }
    let workload = args.workload.as_deref().unwrap_or(USUAL);
    parse(workload, settings)?;
    Ok(workload)
}

fn parse(workload: &str, settings: &BTreeMap<String, String>) -> Result<(Dialect, Settings), CommandError> {
    let dialect = Dialect::for_workload(workload).ok_or_else(|| {
        let names: Vec<&str> = CATALOGUE.iter().map(|entry| entry.name).collect();
        CommandError::Usage(format!(
            "{workload} is no workload of Maelstrom's; there are: {}",
            names.join(", ")
        ))
    })?;
    Ok((
        dialect,
        Settings::parse(settings, dialect).map_err(CommandError::Usage)?,
    ))
}

/// Passes on the settings that the workload judges by.
pub fn apply_settings(
    record: &TestRecord,
    options: &mut perjury_workloads::Options,
) -> Result<(), CommandError> {
    let (_, settings) = parse(&record.workload, &record.settings)?;
    options.agrees_within_ms = settings.settle.as_millis() as u64;
    options.isolation = settings.isolation;
    Ok(())
}

/// The kinds of faults that there are for such nodes.
///
/// # Errors
/// If another one was asked for by name.
pub fn supported_faults(nemesis: &Nemesis) -> Result<BTreeSet<&'static str>, CommandError> {
    let parts = nemesis.parts();
    match parts.iter().find(|part| !FAULTS.contains(&part.kind())) {
        Some(part) if !nemesis.takes_what_there_is() => Err(CommandError::Usage(format!(
            "{} is not possible with --maelstrom; there are: {}",
            part.kind(),
            FAULTS.join(", ")
        ))),
        _ => Ok(FAULTS.into()),
    }
}

/// What the folder of such a test is called: as its program, without the folders before it and its arguments.
pub fn folder_name(program: &str) -> String {
    let words = shlex::split(program).unwrap_or_default();
    let file = words.iter().rev().find(|word| Path::new(word).is_file());
    of_file(file.or(words.first()).map_or(program, |word| word))
}

/// What is to be run.
///
/// # Errors
/// If there is no such program.
pub fn build_config(record: &TestRecord) -> Result<MaelstromConfig, CommandError> {
    let usage = |problem: String| CommandError::Usage(problem);
    let mut command = shlex::split(&record.system)
        .filter(|words| !words.is_empty())
        .ok_or_else(|| usage(format!("--maelstrom {:?} is no command", record.system)))?;
    let here = Path::new(&command[0]);
    if here.is_file() {
        // A bare name would be looked for among the installed programs only.
        let path =
            std::path::absolute(here).map_err(|error| usage(format!("{}: {error}", here.display())))?;
        command[0] = path.display().to_string();
    } else if command[0].contains('/') {
        return Err(usage(format!("--maelstrom: there is no program {}", command[0])));
    }
    let (dialect, settings) = parse(&record.workload, &record.settings)?;
    Ok(MaelstromConfig {
        command,
        nodes: record.nodes,
        dialect,
        settings,
        seed: record.seed,
        folder: Default::default(),
        program: None,
    })
}

/// Runs a test on such nodes.
pub fn run(
    runner: Runner,
    mut config: MaelstromConfig,
    folder: &Path,
    listener: &mut dyn FnMut(&Notice),
) -> Result<ExecutedTest, CommandError> {
    folder.clone_into(&mut config.folder);
    let settings = config.settings;
    let runner = match settings.idle {
        true => runner
            .with_operations(&[])
            .map_err(|error| CommandError::Harness(error.to_string()))?,
        false => runner,
    };
    let cluster = match MaelstromCluster::start(config) {
        Ok(cluster) => cluster,
        Err(error) => return Ok(ExecutedTest::not_started(runner, &error)),
    };
    let interrupter = cluster.interrupter();
    let (mut protocol, mut aborted) = (None, false);
    let (mut finished, summary) = drive_to_end(
        runner,
        move || interrupter.interrupt(),
        |step| {
            let observed = cluster.run(step, listener);
            (protocol, aborted) = (observed.protocol, observed.aborted);
            observed.summary
        },
    )?;
    finished.interrupted &= !aborted;
    let (history, messages) = (&finished.history, summary.messages);
    let mut more = Vec::from_iter(protocol);
    if let Some(messages) = messages.as_ref().filter(|_| !history.operations.is_empty()) {
        more.extend(
            settings
                .availability
                .map(|least| replies::check_availability(history, least)),
        );
        more.push(efficiency::judge(history, messages, &settings.goals));
    }
    Ok(ExecutedTest {
        environment_findings: more,
        messages,
        ..ExecutedTest::of(finished)
    })
}
