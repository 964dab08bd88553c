//! Tests of systems that do not come with the program: found, checked, run and judged by their descriptions.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use perjury_checker::quorum::Promise;
use perjury_checker::transactions::IsolationLevel;
use perjury_results::{DescriptionRecord, TestRecord, implied_promise};
use perjury_runner::{Action, Input, Notice, Runner, exit};
use perjury_systems::registry;
use perjury_workloads::CATALOGUE;

use super::args::{ALL_SYSTEMS, EnvironmentArg, TargetArg, TestArgs};
use super::executed::{ExecutedTest, drive_to_end};
use super::expect::{Expectation, has_transactions, validate_isolation};
use super::feasible::{self, NetworkArg};
use super::interrupt::InterruptGuard;
use super::{CommandError, Outcome};
use perjury_external::foreign::description::{Description, Guarantee, OPERATIONS, required_keys};
use perjury_external::foreign::environment::{ForeignCluster, ForeignConfig};
use perjury_external::foreign::protocol::secrets::REDACTED;
use perjury_external::foreign::systems;
use perjury_inject::remote::LEASE;

/// The description that a name on the command line means; none if it is a bundled system's.
///
/// # Errors
/// Everything that is wrong with the description; or if there is no such system, with those that there are.
pub fn find(name: &str, settings: &[(String, String)]) -> Result<Option<Description>, CommandError> {
    if name == ALL_SYSTEMS || perjury_node::node::names().contains(&name) {
        return Ok(None);
    }
    let settings: BTreeMap<String, String> = settings.iter().cloned().collect();
    if let Some((setting, _)) = settings.iter().find(|(_, value)| value.contains(REDACTED)) {
        return Err(CommandError::Usage(format!(
            "--set {setting} contains {REDACTED}; replace that with the credential, which is not stored with a run"
        )));
    }
    match systems::find(name, &settings) {
        Some(Ok(description)) => Ok(Some(description)),
        Some(Err(problems)) => Err(CommandError::Usage(problems.to_string())),
        None => {
            let bundled = registry::SYSTEMS.iter().map(|system| system.name);
            let names: Vec<&str> = bundled.chain(systems::names()).collect();
            Err(CommandError::Usage(format!(
                "there is no system {name:?}; there are: {}. One of your own is named by the file that describes it: \
                 ./{name}.toml",
                names.join(", ")
            )))
        }
    }
}

/// The same, of a test that was recorded.
pub fn recorded_description(record: &TestRecord) -> Result<Option<Description>, CommandError> {
    let Some(DescriptionRecord {
        file, folder, text, ..
    }) = &record.description
    else {
        return Ok(None);
    };
    Description::parse(file, Path::new(folder), text, &record.settings)
        .map(Some)
        .map_err(|problems| CommandError::Usage(problems.to_string()))
}

/// Refuses what only bundled systems can do.
pub fn check(args: &TestArgs, description: &Description) -> Result<(), CommandError> {
    let refused = |what: &str, why: &str| {
        let system = &args.system;
        Err(CommandError::Usage(format!("{what} is not for {system}: {why}")))
    };
    if let Some(missing) = description.missing_programs().first() {
        return Err(CommandError::Usage(missing.to_string()));
    }
    if description.is_remote() && args.network != NetworkArg::Auto {
        return refused(
            "--network",
            "its nodes are on other hosts, whose links have proxies when faults need them",
        );
    }
    if args.mutant.is_some() {
        return refused("--mutant", "bugs are planted in bundled systems only");
    }
    if args.env == EnvironmentArg::Sim {
        return refused("--env sim", "only bundled systems can be simulated");
    }
    if args.target == Some(TargetArg::Leader) && !description.reports_leader() {
        return refused(
            "--target leader",
            "its file does not say who leads; add, under [node]: leader = [\"GET /status\", \"json.leader == json.id\"]",
        );
    }
    Ok(())
}

/// Whether a description gives the operations of a workload.
fn serves_workload(description: &Description, workload: &str) -> bool {
    let operations = &description.clients.operations;
    let asked = required_keys(workload);
    !asked.is_empty()
        && (description.clients.driver.is_some() || asked.iter().all(|key| operations.contains_key(*key)))
}

/// Whether a workload checks no more than is guaranteed: some know nothing weaker than linearizability.
fn is_fair(workload: &str, promise: Promise, isolation: Option<IsolationLevel>) -> bool {
    match workload {
        _ if isolation.is_some() && has_transactions(workload) => true,
        "set" | "counter" => true,
        "txn-append" | "cas" | "append" => promise == Promise::Linearizable,
        _ => perjury_workloads::can_judge(workload, promise),
    }
}

/// The workload that is asked for, or the strictest one that the description gives the operations of.
///
/// # Errors
/// If something is missing, with the line to add.
pub fn choose_workload<'a>(
    description: &Description,
    given: Option<&'a str>,
    expected: Expectation,
) -> Result<&'a str, CommandError> {
    let stated = description.isolation.filter(|_| expected.registers.is_none());
    let isolation = expected.isolation.or(stated);
    let promise = expected
        .registers
        .or(description.promise)
        .unwrap_or_else(|| implied_promise(isolation));
    let is_fair = |name: &str| is_fair(name, promise, isolation);
    let implied = isolation.map(|_| "txn-append");
    let implied = implied.filter(|name| expected.isolation.is_some() || serves_workload(description, name));
    let Some(name) = given.or(implied) else {
        if description.clients.driver.is_some() {
            // A driver tells its operations only once it runs.
            return Ok("register");
        }
        let usual = [
            "txn-append",
            "cas",
            "register",
            "append",
            "set",
            "counter",
            "delete",
        ];
        let fit = usual
            .into_iter()
            .find(|name| serves_workload(description, name) && is_fair(name));
        return fit.ok_or_else(|| {
            CommandError::Usage(format!(
                "{} gives the operations of no workload: the simplest one, register, needs read and write",
                description.file
            ))
        });
    };
    if ["echo", "kafka", "unique-ids"].contains(&name) {
        return Err(CommandError::Usage(format!(
            "the workload {name} needs a Maelstrom node (--maelstrom); neither a system file nor a driver can express its operations"
        )));
    }
    if let Some(level) = isolation.filter(|_| has_transactions(name)) {
        validate_isolation(name, level)?;
    }
    if serves_workload(description, name) && !is_fair(name) {
        return Err(CommandError::Usage(format!(
            "the workload {name} checks more than was promised or expected of {}, so a correct system would fail: use \
             --workload register, or --expect linearizable",
            description.file
        )));
    }
    if serves_workload(description, name) || !CATALOGUE.iter().any(|entry| entry.name == name) {
        return Ok(name);
    }
    let lines: Vec<String> = OPERATIONS
        .iter()
        .filter(|asked| required_keys(name).contains(&asked.key))
        .filter(|asked| !description.clients.operations.contains_key(asked.key))
        .map(|asked| format!("\n  {:7} = {}", asked.key, asked.example))
        .collect();
    Err(CommandError::Usage(if lines.is_empty() {
        format!("the workload {name} is for bundled systems only")
    } else {
        format!(
            "{}: the workload {name} needs operations that are not there; add under [client], as the system has \
             it:{}",
            description.file,
            lines.concat()
        )
    }))
}

/// What is to be run.
pub fn build_config(description: Description, record: &TestRecord) -> ForeignConfig {
    ForeignConfig {
        description,
        nodes: record.nodes,
        workload: record.workload.clone(),
        folder: Default::default(),
        disks: feasible::breaks_disks(&record.plan),
        clocks: record.plan.kinds().contains(perjury_nemesis::kinds::CLOCK),
        program: None,
    }
}

/// Runs a test on somebody's own programs.
pub fn run(
    runner: Runner,
    mut config: ForeignConfig,
    record: &TestRecord,
    folder: &Path,
    listener: &mut dyn FnMut(&Notice),
) -> Result<ExecutedTest, CommandError> {
    folder.clone_into(&mut config.folder);
    if let Some(timing) = super::timing::describe(record, &config.description) {
        say!("{timing}");
    }
    let system = &config.description.name;
    let plural = if config.nodes == 1 { "" } else { "s" };
    say!("starting {system}, {} node{plural}", config.nodes);
    let (net, why) = match feasible::choose_network(record, &config.description) {
        Ok(network) => network,
        Err(error) => return Ok(ExecutedTest::not_started(runner, &error)),
    };
    let remedy = if config.description.is_remote() {
        ""
    } else {
        "; or use --network namespaces, where nothing goes around"
    };
    if let Some(why) = why {
        say!("{why}");
    }
    let started = ForeignCluster::start(config, net).and_then(|mut cluster| {
        let leaks = if feasible::breaks_links(&record.plan) {
            cluster.leaking_connections()
        } else {
            Vec::new()
        };
        if leaks.is_empty() {
            return Ok(cluster);
        }
        Err(perjury_engine::StartError(format!(
            "no partition is possible, since nodes reach each other around the proxies: {}. Tell them {{{{ port }}}} as the \
             others' address{remedy}",
            leaks.join("; ")
        )))
    });
    let cluster = match started {
        Ok(cluster) => cluster,
        Err(error) => return Ok(ExecutedTest::not_started(runner, &error)),
    };
    let interrupter = cluster.interrupter();
    let (finished, _) = drive_to_end(
        runner,
        move || interrupter.interrupt(),
        |step| cluster.run(step, listener),
    )?;
    Ok(ExecutedTest::of(finished))
}

/// What its registers are judged by, if somebody said so.
pub fn describe_promise(record: &TestRecord) -> Option<String> {
    let stated = record
        .description
        .as_ref()
        .and_then(|description| description.promise);
    let is_named = record.expected.or(stated).is_some() || record.isolation_level().is_some();
    record
        .claim()
        .filter(|_| is_named)
        .map(|claim| format!("tested: {claim}"))
}

/// The command line's name for the system: relative paths stay as they were given.
pub fn folder_name(system: &str) -> String {
    let stem = Path::new(system).file_stem().and_then(|stem| stem.to_str());
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    stem.unwrap_or(system)
        .chars()
        .map(|letter| if plain(letter) { letter } else { '-' })
        .collect()
}

/// Makes the record of a test one of this system.
pub fn describe(record: &mut TestRecord, description: &Description, network: NetworkArg) {
    record.description = Some(DescriptionRecord {
        file: description.file.clone(),
        folder: description.folder.display().to_string(),
        text: description.text.clone(),
        promise: description.promise,
        isolation: description.isolation.map(|level| level.to_string()),
        network: network.name().map(str::to_owned),
    });
    record.recovery_limit_ms = description
        .start_timeout
        .map_or(0, |patience| patience.as_millis() as u64)
        .max(record.recovery_limit_ms);
    if description.is_remote() {
        // A lost host has to be noticed before its node is blamed for not serving.
        record.recovery_limit_ms = record.recovery_limit_ms.max(2 * LEASE.as_millis() as u64);
    }
}

/// Starts a cluster without a test, prints where it is, and keeps it up until Ctrl-C.
pub fn keep_up(description: Description, nodes: Option<u16>, logs: &Path) -> Outcome {
    let config = ForeignConfig {
        nodes: nodes.unwrap_or(description.nodes()),
        description,
        workload: "register".to_owned(),
        folder: logs.to_owned(),
        disks: false,
        clocks: false,
        program: None,
    };
    let net = feasible::direct_network(&config.description, config.nodes)?;
    let failed = |error: perjury_engine::StartError| CommandError::Harness(error.to_string());
    let mut cluster = ForeignCluster::prepare(config, net).map_err(failed)?;
    cluster.bring_up().map_err(failed)?;
    let interrupter = cluster.interrupter();
    let _armed = InterruptGuard::new(move || interrupter.interrupt())?;
    let mut out = super::stdout::lock();
    for (node, ports) in cluster.client_addresses() {
        let ports: Vec<String> = ports
            .iter()
            .map(|(name, address)| format!("{name}={address}"))
            .collect();
        writeln!(out, "{node} {}", ports.join(" "))?;
    }
    out.flush()?;
    drop(out);
    say!(
        "\nlogs are in {}\nCtrl-C stops it and removes its data",
        logs.display()
    );
    if let Some(path) = cluster.write_password()? {
        say!("the generated password is in {}", path.display());
    }
    let mut led = None;
    let mut step = |_: u64, input: Input, actions: &mut Vec<Action>| match input {
        Input::Interrupt => actions.push(Action::Finish),
        Input::View(view) if view.leader != led => {
            led = view.leader;
            if let Some((node, _)) = led {
                say!("{node} leads");
            }
        }
        Input::NodeDied { node, reason } => say!("{node} died by itself: {reason}"),
        Input::Trouble(problem) => say!("trouble: {problem}"),
        _ => {}
    };
    cluster.run(&mut step, &mut |_| {});
    Ok(exit::VALID)
}

/// A system that comes as a description, for `list` and `doctor`.
pub struct DescribedSystem {
    /// What it is called.
    pub name: &'static str,
    /// What it promises.
    pub promise: &'static str,
    /// The workloads that it has operations for.
    pub workloads: String,
    /// What it is, and how its programs are installed.
    pub about: String,
    /// How its programs are installed, if they are not here.
    pub install_hint: Option<String>,
}

/// The systems that come as descriptions.
pub fn described_systems() -> Vec<DescribedSystem> {
    let of = |name| {
        let description = systems::find(name, &BTreeMap::new())?.ok()?;
        let workloads: Vec<&str> = CATALOGUE
            .iter()
            .map(|entry| entry.name)
            .filter(|workload| serves_workload(&description, workload))
            .collect();
        let registers = Guarantee::Registers(description.promise.unwrap_or_default());
        let install = description.install.clone().unwrap_or_default();
        Some(DescribedSystem {
            name,
            promise: systems::weaker_guarantee(name).unwrap_or(
                description
                    .isolation
                    .map_or(registers, Guarantee::Isolation)
                    .name(),
            ),
            workloads: workloads.join(","),
            about: format!("{} ({install})", description.about),
            install_hint: (!description.missing_programs().is_empty()).then_some(install),
        })
    };
    systems::names().filter_map(of).collect()
}
