//! From options to the record of a test: everything that is needed to run it, now and again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;
use std::time::Duration;

use perjury_checker::quorum::Promise;
use perjury_nemesis::{Nemesis, Plan, TargetClass};
use perjury_results::TestRecord;
use perjury_runner::Options;
use perjury_simulator::{ReplayCase, Setup, WorkloadSpec};
use perjury_systems::registry::{self, SYSTEMS, System};
use perjury_systems::replica::Cluster;

use super::args::{ALL_SYSTEMS, EnvironmentArg, TargetArg, TestArgs};
use super::expect::Expectation;
use super::feasible::NetworkArg;
use super::repeat::{self, program_invocation, shell_quote};
use super::timing::{self, Timing};
use super::{CommandError, feasible, foreign, maelstrom, quorums, run_file, test_record};
use perjury_external::foreign::description::Description;

/// The bundled systems that a name on the command line means.
///
/// # Errors
/// If there is no such system, with those that there are.
pub fn bundled_systems(name: &str) -> Result<Vec<&'static System>, CommandError> {
    let meant: Vec<_> = SYSTEMS
        .iter()
        .filter(|system| name == ALL_SYSTEMS || name == system.name)
        .collect();
    if meant.is_empty() {
        let names: Vec<&str> = SYSTEMS.iter().map(|system| system.name).collect();
        return Err(CommandError::Usage(format!(
            "there is no bundled system {name:?}; there are: {}, and `{ALL_SYSTEMS}` for all of them",
            names.join(", ")
        )));
    }
    Ok(meant)
}

/// Nodes of a bundled system, if nobody says.
pub(super) const DEFAULT_NODES: u16 = 5;

/// The workload of a system that says nothing of workloads.
const ANY_WORKLOAD: &str = "cas";

/// The record of the run that these options ask for with this seed.
pub fn record(args: &TestArgs, seed: u64) -> Result<TestRecord, CommandError> {
    let usage = |problem: String| CommandError::Usage(problem);
    let nemesis: Nemesis = args
        .nemesis
        .join(",")
        .parse()
        .map_err(|error| usage(format!("{error}")))?;
    // A program that speaks Maelstrom's protocol needs no description.
    let program = args.maelstrom.as_deref();
    let system = program.unwrap_or(&args.system);
    let description = match program {
        Some(_) => None,
        None => foreign::find(system, &args.settings)?,
    };
    if let Some(description) = &description {
        foreign::check(args, description)?;
    } else if args.network != NetworkArg::Auto {
        return Err(usage(format!(
            "--network is for systems that a file describes; the links of {} always have proxies",
            args.system
        )));
    }
    let (mutant, settings) = resolve_mutant(system, args.mutant.as_deref(), &args.settings)?;
    let expectation = Expectation::new(args.expect, args.isolation)?;
    let expected = expectation.registers;
    let given = args.workload.as_deref();
    let workload = match &description {
        Some(description) => foreign::choose_workload(description, given, expectation)?,
        None if program.is_some() => maelstrom::check(args, &settings)?,
        None => {
            let implied = expectation.isolation.map(|_| "txn-append");
            choose_workload(system, given.or(implied), &settings, expected)?
        }
    };
    expectation.validate(workload, description.is_some())?;
    quorums::refuse_unsound_sets(system, workload, &settings)?;
    let own = description.as_ref().map_or(DEFAULT_NODES, Description::nodes);
    let nodes = args.nodes.map_or(own, |nodes| nodes.count);
    let Timing { paced, time_limit_ms } = match &args.plan {
        Some(file) => Timing::of_file(read_plan(file, nodes)?, args, description.is_some()),
        None => {
            let mut options = perjury_nemesis::Options::new(nodes, timing::time_limit_ms(args));
            if let Some(description) = &description {
                options.unsupported_parts =
                    feasible::unsupported_faults(&nemesis, args.network, description, nodes)?;
            } else if program.is_some() {
                options.supported_kinds = maelstrom::supported_faults(&nemesis)?;
            } else {
                limit_faults(&mut options, args, &settings)?;
            }
            options.interval_ms = args.interval.map(|interval| interval.as_millis() as u64);
            options.targets = args
                .target
                .map(to_target_class)
                .into_iter()
                .collect::<BTreeSet<_>>();
            Timing::generate(&nemesis, &options, args, description.as_ref(), seed)
                .map_err(|error| usage(error.to_string()))?
        }
    };
    let traitors = super::traitors::choose(args, nodes, &nemesis, seed)?;
    let nemesis: Vec<String> = match nemesis.to_string().as_str() {
        "none" => Vec::new(),
        // The file says which faults come.
        _ if args.plan.is_some() => paced.plan.kinds().into_iter().map(str::to_owned).collect(),
        names => names.split(',').map(str::to_owned).collect(),
    };
    let name = match &args.name {
        Some(name) => checked_name(name)?,
        None => {
            let faults = if nemesis.is_empty() {
                "none".to_owned()
            } else {
                nemesis.join("+")
            };
            let system = match program {
                Some(program) => maelstrom::folder_name(program),
                None if description.is_some() => foreign::folder_name(system),
                None => system.to_owned(),
            };
            format!("{system}-{workload}-{faults}")
        }
    };
    let options = Options {
        nodes,
        concurrency: args.concurrency.total(nodes),
        rate: args.rate,
        time_limit_ms,
        request_timeout_ms: args.request_timeout.as_millis() as u64,
        recovery_limit_ms: timing::recovery_limit_ms(args, description.as_ref(), nodes),
        stop_on_violation: args.stop_on_violation,
        seed,
        ..Options::default()
    };
    let setup = Setup {
        workload: WorkloadSpec {
            keys: args.keys.map(|keys| keys as usize),
            values: args.values,
            txn_length: args.txn.txn_length,
            reads: args.txn.reads.map(|share| (share / 10) as u32),
            ..WorkloadSpec::named(workload)
        },
        settings,
        plan: paced.plan,
        ..Setup::new(system, workload, options)
    };
    let command = rerun_command(args, &setup.options, workload, description.is_some());
    let mut record = TestRecord {
        nemesis,
        mutant,
        traitors,
        expected,
        isolation: expectation.isolation.map(|level| level.to_string()),
        waits: paced.waits,
        maelstrom: program.is_some(),
        ..test_record::from_setup(&setup, &name, environment_name(args.env), command)
    };
    if let Some(description) = &description {
        foreign::describe(&mut record, description, args.network);
    }
    Ok(record)
}

/// The run that `--plan` names, if it is a whole run and not only a plan of faults.
pub fn read_planned_case(args: &TestArgs) -> Result<Option<ReplayCase>, CommandError> {
    let Some(file) = &args.plan else { return Ok(None) };
    let text = std::fs::read_to_string(file)
        .map_err(|error| CommandError::Usage(format!("{}: {error}", file.display())))?;
    run_file::read(file, &text)
}

/// The record of such a run: where it runs and what it is called is as the options say, everything else as the run
/// says.
pub fn record_of(args: &TestArgs, case: &ReplayCase) -> Result<TestRecord, CommandError> {
    let name = match &args.name {
        Some(name) => checked_name(name)?,
        None => "plan".to_owned(),
    };
    let mut line = program_invocation("test");
    if let Some(file) = &args.plan {
        line += &format!(" --plan {}", shell_quote(&file.display().to_string()));
    }
    if args.env != EnvironmentArg::Process {
        line += &format!(" --env {}", environment_name(args.env));
    }
    Ok(test_record::from_setup(
        &case.setup,
        &name,
        environment_name(args.env),
        line,
    ))
}

/// The options that were given though the run that `--plan` names says the same for itself.
pub fn overruled_options(args: &TestArgs) -> Vec<&'static str> {
    let Ok(usual) = super::parse::parse_options::<TestArgs>("") else {
        return Vec::new();
    };
    [
        ("--system", args.system != usual.system),
        ("--workload", args.workload != usual.workload),
        ("--nemesis", args.nemesis != usual.nemesis),
        ("--traitor", !args.traitors.is_empty()),
        ("--nodes", args.nodes != usual.nodes),
        ("--concurrency", args.concurrency != usual.concurrency),
        ("--rate", args.rate != usual.rate),
        ("--time-limit", args.time_limit != usual.time_limit),
        ("--seed", args.seed != usual.seed),
        ("--mutant", args.mutant != usual.mutant),
        ("--set", args.settings != usual.settings),
    ]
    .into_iter()
    .filter_map(|(option, differs)| differs.then_some(option))
    .collect()
}

/// The planted bug, and the settings: the bug's own, which unmask it, where the user gave no other.
pub fn resolve_mutant(
    system: &str,
    mutant: Option<&str>,
    given: &[(String, String)],
) -> Result<(Option<String>, BTreeMap<String, String>), CommandError> {
    let given: BTreeMap<String, String> = given.iter().cloned().collect();
    let Some(name) = mutant else {
        return Ok((None, given));
    };
    let name = mutant_of(system, name, |of| format!("add --system {of}"))?;
    let info = registry::find_mutant(&name).ok_or_else(|| {
        CommandError::Usage(format!(
            "there is no planted bug {name}; `perjury list mutants` has them"
        ))
    })?;
    let mut settings: BTreeMap<String, String> = info
        .unmasking_settings()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    settings.extend(given);
    Ok((Some(name), settings))
}

/// The workload that is asked for, or the system's usual one that judges what it promises under these settings.
///
/// # Errors
/// If the system does not serve this workload, with those that it serves; or if the workload asks more of the system than
/// it promises.
pub fn choose_workload<'a>(
    system: &str,
    given: Option<&'a str>,
    settings: &BTreeMap<String, String>,
    expected: Option<Promise>,
) -> Result<&'a str, CommandError> {
    let Some(known) = registry::find_system(system) else {
        return Ok(given.unwrap_or(ANY_WORKLOAD));
    };
    // No promise depends on the size of the cluster.
    let cluster = Cluster {
        nodes: Vec::new(),
        members: Vec::new(),
        settings: registry::settings_of(system, settings),
        mutant: None,
        traitors: BTreeMap::new(),
    };
    let promise = expected.unwrap_or_else(|| perjury_simulator::promise_for(system, &cluster));
    let judges = |name: &str| perjury_workloads::can_judge(name, promise);
    match given {
        None => {
            let mut fit = known.workloads.iter().filter(|name| judges(name));
            Ok(fit.next().copied().unwrap_or(ANY_WORKLOAD))
        }
        // Where accounts belong to different participants, this is the bank.
        Some("bank") if known.workloads.contains(&"transfers") => Ok("transfers"),
        // An unknown workload is reported with the list of known ones.
        Some(name) if perjury_workloads::build(name, &<_>::default()).is_err() => Ok(name),
        Some(name) if !known.workloads.contains(&name) => Err(CommandError::Usage(format!(
            "{system} does not serve the workload {name}; it serves: {}",
            known.workloads.join(", ")
        ))),
        Some(name) if !judges(name) => Err(CommandError::Usage(format!(
            "with these settings {system} promises sequential consistency, but the workload {name} checks linearizability, \
             so a correct system would fail; use --workload register, which checks what is promised"
        ))),
        Some(name) => Ok(name),
    }
}

/// The name of an environment in records.
pub fn environment_name(environment: EnvironmentArg) -> &'static str {
    match environment {
        EnvironmentArg::Process => "process",
        EnvironmentArg::Sim => "sim",
    }
}

/// A mutant's whole name; the system's may be left out. `mend` says what would be right for one of another system.
pub fn mutant_of(system: &str, name: &str, mend: impl Fn(&str) -> String) -> Result<String, CommandError> {
    match name.split_once('/') {
        None => Ok(format!("{system}/{name}")),
        Some((of, _)) if of == system => Ok(name.to_owned()),
        Some((of, _)) => Err(CommandError::Usage(format!(
            "{name} is a planted bug of {of}, not of {system}; {}",
            mend(of)
        ))),
    }
}

fn checked_name(name: &str) -> Result<String, CommandError> {
    let good = !name.is_empty()
        && !name.starts_with('.')
        && name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-_.+,".contains(letter));
    if good {
        return Ok(name.to_owned());
    }
    Err(CommandError::Usage(format!(
        "invalid --name {name:?}: use letters, digits, '-', '_', '+' and '.', with no '.' in front"
    )))
}

/// Leaves out the faults that a bundled system cannot have.
fn limit_faults(
    options: &mut perjury_nemesis::Options,
    args: &TestArgs,
    settings: &BTreeMap<String, String>,
) -> Result<(), CommandError> {
    match registry::find_system(&args.system) {
        Some(system) => {
            if let Some(limit) = (system.drift_limit_ppm)(settings) {
                options.drift_limit_ppm = limit;
            }
            options
                .supported_kinds
                .retain(|kind| !system.unsupported_faults.contains(kind));
            if system.leaderless && args.target == Some(TargetArg::Leader) {
                return Err(CommandError::Usage(format!(
                    "{} has no leader: choose another --target",
                    system.name
                )));
            }
        }
        // The one that answers from memory.
        None => {
            options.supported_kinds.remove(perjury_nemesis::kinds::MEMBERSHIP);
        }
    }
    Ok(())
}

/// The kinds of faults that were asked for by name and that the plan has none of.
pub fn never_planned(record: &TestRecord) -> Vec<&'static str> {
    let Ok(nemesis) = record.nemesis.join(",").parse::<Nemesis>() else {
        return Vec::new();
    };
    if nemesis.takes_what_there_is() {
        return Vec::new();
    }
    let planned = record.plan.kinds();
    let asked: BTreeSet<&str> = nemesis.parts().iter().map(|part| part.kind()).collect();
    asked.into_iter().filter(|kind| !planned.contains(kind)).collect()
}

fn to_target_class(target: TargetArg) -> TargetClass {
    match target {
        TargetArg::One => TargetClass::One,
        TargetArg::Minority => TargetClass::Minority,
        TargetArg::Majority => TargetClass::Majority,
        TargetArg::Leader => TargetClass::Leader,
        TargetArg::All => TargetClass::All,
    }
}

/// Reads a plan, or the plan in a run's `test.json`.
fn read_plan(file: &Path, nodes: u16) -> Result<Plan, CommandError> {
    let usage = |problem: String| CommandError::Usage(format!("{}: {problem}", file.display()));
    let text = std::fs::read_to_string(file).map_err(|error| usage(error.to_string()))?;
    let json: serde_json::Value = serde_json::from_str(&text).map_err(|error| usage(error.to_string()))?;
    let plan = match json.get("plan") {
        Some(plan) => plan.to_string(),
        None => text,
    };
    Plan::parse(&plan, nodes).map_err(|error| usage(error.to_string()))
}

/// The command that runs the test again, for a shell. Options with their usual values are left out.
fn rerun_command(args: &TestArgs, options: &Options, workload: &str, external: bool) -> String {
    let mut line = program_invocation("test");
    let mut add = |name: &str, value: &dyn std::fmt::Display| {
        // Writing to a string does not fail.
        let _ = write!(line, " --{name} {}", shell_quote(&value.to_string()));
    };
    match &args.maelstrom {
        Some(program) => add("maelstrom", program),
        None => add("system", &args.system),
    }
    add("workload", &workload);
    add("nemesis", &args.nemesis.join(","));
    for traitor in &args.traitors {
        add("traitor", traitor);
    }
    add("nodes", &options.nodes);
    add("concurrency", &args.concurrency);
    add("rate", &args.rate);
    if let Some(keys) = args.keys {
        add("keys", &keys);
    }
    if let Some(values) = args.values {
        add("values", &values);
    }
    if let Some(length) = args.txn.txn_length {
        add("txn-length", &length);
    }
    if let Some(reads) = args.txn.reads {
        add("reads", &format!("{}%", reads / 10));
    }
    // For an external system, a time limit changes the plan.
    if let Some(limit) = args
        .time_limit
        .or((!external).then_some(timing::DEFAULT_TIME_LIMIT))
    {
        add("time-limit", &repeat::duration_arg(limit));
    }
    add("request-timeout", &repeat::duration_arg(args.request_timeout));
    add(
        "recovery-limit",
        &repeat::duration_arg(Duration::from_millis(options.recovery_limit_ms)),
    );
    if let Some(interval) = args.interval {
        add("interval", &repeat::duration_arg(interval));
    }
    if let Some(target) = args.target {
        add("target", &format!("{target:?}").to_lowercase());
    }
    if args.env != EnvironmentArg::Process {
        add("env", &environment_name(args.env));
    }
    if let Some(network) = args.network.name() {
        add("network", &network);
    }
    if let Some(mutant) = &args.mutant {
        add("mutant", mutant);
    }
    for (name, value) in args.quorums.settings() {
        add(&name, &value);
    }
    let elsewhere = |given: &&(String, String)| !args.quorums.settings().any(|size| size == **given);
    for (name, value) in args.settings.iter().filter(elsewhere) {
        add("set", &format!("{name}={value}"));
    }
    if let Some(plan) = &args.plan {
        add("plan", &plan.display());
    }
    if let Some(expect) = args.expect {
        add("expect", &expect);
    }
    if let Some(level) = args.isolation {
        add("isolation", &level);
    }
    add("seed", &options.seed);
    if args.stop_on_violation {
        line.push_str(" --stop-on-violation");
    }
    if args.unsafe_ {
        line.push_str(" --unsafe");
    }
    line
}
