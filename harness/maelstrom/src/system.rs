//! The environment of Maelstrom nodes: it validates a test, and runs it on a [`MaelstromCluster`].

use std::collections::BTreeMap;
use std::path::Path;

use perjury_engine::record::{describe_claim, runner_options, short_name};
use perjury_engine::{
    Environment, Error, ExecutedTest, Expectation, Profile, Result, RunContext, TestSpec, UnsupportedFaults,
    checks, reject_kinds,
};
use perjury_nemesis::{Nemesis, TargetClass, kinds};
use perjury_results::TestRecord;
use perjury_workloads::maelstrom::CATALOGUE;

use super::dialect::Dialect;
use super::environment::{MaelstromCluster, MaelstromConfig};
use super::settings::Settings;
use super::{efficiency, replies};

/// The workload if none is given.
pub const DEFAULT_WORKLOAD: &str = "lin-kv";

const DEFAULT_NODES: u16 = 5;
const MAX_NODES: u16 = 50;

/// The fault kinds that Maelstrom nodes support.
const FAULTS: [&str; 4] = [kinds::PARTITION, kinds::KILL, kinds::PAUSE, kinds::PACKETS];

/// Nodes that speak Maelstrom's protocol.
#[derive(Clone, Copy, Debug)]
pub struct MaelstromNodes;

impl Environment for MaelstromNodes {
    fn describe(&self, spec: &TestSpec, _: Expectation, record: &mut TestRecord) -> Result<Profile> {
        if spec.fault_target == Some(TargetClass::Leader) {
            return Err(Error::usage(
                "Maelstrom nodes do not report a leader\nhint: choose another --target",
            ));
        }
        record.nodes = spec.nodes.unwrap_or(DEFAULT_NODES);
        if record.nodes > MAX_NODES {
            return Err(Error::Usage(format!(
                "--nodes is at most {MAX_NODES} with --maelstrom"
            )));
        }
        record.workload = spec.workload.as_deref().unwrap_or(DEFAULT_WORKLOAD).to_owned();
        parse_settings(&record.workload, &record.settings)?;
        spec.target.name().clone_into(&mut record.system);
        "process".clone_into(&mut record.environment);
        record.maelstrom = true;
        Ok(Profile {
            short_name: program_name(&record.system),
            ..Profile::default()
        })
    }

    fn unsupported_faults(&self, _: &TestRecord, nemesis: &Nemesis) -> Result<UnsupportedFaults> {
        Ok(reject_kinds(nemesis, |kind| {
            (!FAULTS.contains(&kind)).then(|| format!("--maelstrom supports only {}", FAULTS.join(", ")))
        }))
    }

    fn validate(&self, record: &TestRecord) -> Result<()> {
        build_config(record)?;
        checks::runner_of(self, record, runner_options(record)).map(drop)
    }

    fn run(&mut self, record: &TestRecord, context: &mut RunContext<'_>) -> Result<ExecutedTest> {
        let config = MaelstromConfig {
            folder: context.logs.clone(),
            progress: context.events.clone(),
            ..build_config(record)?
        };
        let settings = config.settings;
        let mut options = runner_options(record);
        options.checks_writes = true;
        let mut runner = checks::runner_of(self, record, options)?;
        if settings.idle {
            runner = runner.with_operations(&[]).map_err(Error::harness)?;
        }
        let cluster = match MaelstromCluster::start(config) {
            Ok(cluster) => cluster,
            Err(error) => {
                let mut ran = ExecutedTest::not_started(runner, &error);
                ran.finished.output.reports = perjury_engine::log_reports::read_folder(&context.logs);
                return Ok(ran);
            }
        };
        let (mut finished, observed) = context.drive(runner, cluster.interrupter(), |step, listener| {
            cluster.run(step, listener)
        });
        finished.interrupted &= !observed.aborted;
        let history = &finished.history;
        let mut findings = Vec::from_iter(observed.protocol);
        if !history.operations.is_empty() {
            findings.extend(
                settings
                    .availability
                    .map(|least| replies::check_availability(history, least)),
            );
            findings.push(efficiency::check(history, &observed.messages, &settings.goals));
        }
        finished.output.reports = perjury_engine::log_reports::read_folder(&context.logs);
        finished.checked = findings.into();
        Ok(ExecutedTest {
            messages: Some(observed.messages),
            ..ExecutedTest::of(finished)
        })
    }

    fn adjust_workload(
        &self,
        record: &TestRecord,
        mut options: perjury_workloads::Options,
    ) -> Result<perjury_workloads::Options> {
        let (_, settings) = parse_settings(&record.workload, &record.settings)?;
        options.agrees_within_ms = settings.settle.as_millis() as u64;
        options.isolation = record.isolation_level().unwrap_or(settings.isolation);
        options.writes_per_key = settings.writes_per_key;
        Ok(options)
    }

    fn introduce(&self, record: &TestRecord) -> Option<String> {
        let (_, settings) = parse_settings(&record.workload, &record.settings).ok()?;
        describe_claim(record).or_else(|| {
            (settings.first_node == 0).then(|| {
                format!(
                    "n{} is called n0 in messages and logs, as Maelstrom counts from 0",
                    record.nodes
                )
            })
        })
    }
}

/// The dialect of a workload, and the settings for it.
///
/// # Errors
/// If Maelstrom has no such workload, or a setting is invalid.
pub fn parse_settings(workload: &str, settings: &BTreeMap<String, String>) -> Result<(Dialect, Settings)> {
    let dialect = Dialect::for_workload(workload).ok_or_else(|| {
        let names: Vec<&str> = CATALOGUE.iter().map(|entry| entry.name).collect();
        Error::Usage(format!(
            "unknown Maelstrom workload '{workload}'; expected one of: {}",
            names.join(", ")
        ))
    })?;
    Ok((dialect, Settings::parse(settings, dialect).map_err(Error::Usage)?))
}

/// The name of the node's script or program, without its folder and arguments.
fn program_name(program: &str) -> String {
    let words = shlex::split(program).unwrap_or_default();
    let file = words.iter().rev().find(|word| Path::new(word).is_file());
    short_name(file.or(words.first()).map_or(program, |word| word))
}

fn build_config(record: &TestRecord) -> Result<MaelstromConfig> {
    let usage = |problem: String| Error::Usage(problem);
    let mut command = shlex::split(&record.system)
        .filter(|words| !words.is_empty())
        .ok_or_else(|| {
            usage(format!(
                "invalid --maelstrom {:?}: the command is empty or has an unclosed quote",
                record.system
            ))
        })?;
    let here = Path::new(&command[0]);
    if here.is_file() {
        // A bare name would be looked up only in `PATH`.
        let path =
            std::path::absolute(here).map_err(|error| usage(format!("{}: {error}", here.display())))?;
        command[0] = path.display().to_string();
    } else if command[0].contains('/') {
        return Err(usage(format!(
            "--maelstrom: the program {} was not found",
            command[0]
        )));
    }
    let (dialect, settings) = parse_settings(&record.workload, &record.settings)?;
    Ok(MaelstromConfig {
        command,
        nodes: record.nodes,
        dialect,
        settings,
        seed: record.seed,
        folder: Default::default(),
        program: None,
        progress: Default::default(),
    })
}
