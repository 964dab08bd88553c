//! `perjury test --maelstrom PROGRAM`: tests of nodes that speak Maelstrom's protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use perjury_nemesis::{Nemesis, kinds};
use perjury_results::TestRecord;
use perjury_runner::{Notice, Runner};
use perjury_workloads::maelstrom::CATALOGUE;

use super::CommandError;
use super::args::{EnvironmentArg, TargetArg, TestArgs};
use super::executed::{ExecutedTest, drive_to_end};
use super::foreign::folder_name as of_file;
use super::maelstrom_args::Translation;
use super::repeat::shell_quote;
use perjury_external::maelstrom::dialect::Dialect;
use perjury_external::maelstrom::environment::{MaelstromCluster, MaelstromConfig};
use perjury_external::maelstrom::settings::{self, Settings};
use perjury_external::maelstrom::{efficiency, replies};

/// The workload if none is given.
const USUAL: &str = "lin-kv";

/// The faults that a network of JSON lines, and any process, can have.
const FAULTS: [&str; 4] = [kinds::PARTITION, kinds::KILL, kinds::PAUSE, kinds::PACKETS];

/// Replaces Maelstrom's options with the options and settings that they stand for.
pub fn translate_options(args: &mut TestArgs) -> Result<(), CommandError> {
    let usage = CommandError::Usage;
    let given = args.maelstrom_options.clone();
    let mut settings = given.settings().map_err(usage)?;
    args.nodes = given.node_count.map(Into::into).or(args.nodes);
    args.interval = given
        .nemesis_interval
        .map(|half| half.saturating_mul(2))
        .or(args.interval);
    let first_node = args.nodes.and_then(|nodes| nodes.first);
    if let Some(bin) = &given.bin {
        check_executable(bin)?;
    }
    let Some(program) = given.bin.as_deref().map(shell_quote).or(args.maelstrom.take()) else {
        let problem = match (given.node_args.first(), settings.first()) {
            (Some(word), _) => {
                format!("unexpected argument '{word}'; only a node given by --bin takes arguments")
            }
            (None, Some(setting)) => format!("{} is for Maelstrom nodes; add --bin FILE", setting.option),
            (None, None) if first_node == Some(0) => {
                "only Maelstrom nodes are named from n0; add --bin FILE".to_owned()
            }
            (None, None) => return Ok(()),
        };
        return Err(usage(problem));
    };
    let words: Vec<String> = [program]
        .into_iter()
        .chain(given.node_args.iter().map(|word| shell_quote(word)))
        .collect();
    args.maelstrom = Some(words.join(" "));
    let implied = [
        ("--nodes", "first-node", "n1", first_node == Some(1)),
        (
            "--rate 0",
            "idle",
            "true",
            given.bin.is_some() && args.rate == 0.0,
        ),
    ];
    settings.extend(
        implied
            .into_iter()
            .filter(|entry| entry.3)
            .map(|(option, setting, value, _)| Translation {
                option,
                setting,
                value: value.to_owned(),
            }),
    );
    let workload = args.workload.as_deref().unwrap_or(USUAL);
    let (dialect, _) = parse(workload, &BTreeMap::new())?;
    for Translation {
        option,
        setting,
        value,
    } in settings
    {
        if !settings::names(dialect).contains(&setting) {
            say!("{option} has no effect on the workload {workload}, as in Maelstrom");
        } else if args.settings.iter().all(|(name, _)| name != setting) {
            args.settings.push((setting.to_owned(), value));
        } else if !(option == "--latency" && given.latency.is_none()) {
            return Err(usage(format!(
                "{option} and --set {setting} are the same setting; give only one of them"
            )));
        }
    }
    Ok(())
}

/// `--bin` names a file, not a command.
fn check_executable(bin: &str) -> Result<(), CommandError> {
    let problem = match std::fs::metadata(bin) {
        Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => return Ok(()),
        Ok(file) if file.is_file() => {
            format!("the file is not executable\nhint: chmod +x {}", shell_quote(bin))
        }
        Ok(_) => "not a file".to_owned(),
        Err(error) => format!("{error}\nhint: for a command such as \"python3 node.py\", use --maelstrom"),
    };
    Err(CommandError::Usage(format!("--bin {bin}: {problem}")))
}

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
    options.writes_per_key = settings.writes_per_key;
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
