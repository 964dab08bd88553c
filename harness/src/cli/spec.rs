//! Converts the options of `test` into the engine's spec.

use perjury_engine::record::checked_name;
use perjury_engine::repeat::{program_invocation, shell_quote};
use perjury_engine::{Bundled, Target, TestSpec};
use perjury_nemesis::Node;
use perjury_node::testing::{environment_name, setup};
use perjury_results::TestRecord;
use perjury_runner::DefaultLoad;
use perjury_simulator::ReplayCase;

use super::args::{EnvironmentArg, NetworkArg, TestArgs};
use super::{CommandError, run_file, systems};

/// The system under test, as `--system` or `--maelstrom` names it, with the options that only some kinds of systems have.
pub fn target(
    mut bundled: Bundled,
    maelstrom: Option<&str>,
    network: NetworkArg,
) -> Result<Target, CommandError> {
    let is_external = maelstrom.is_none() && systems::is_external(&bundled.system)?;
    if let Some(program) = maelstrom {
        program.clone_into(&mut bundled.system);
    }
    let system = bundled.system.clone();
    if !is_external && network != NetworkArg::Auto {
        return Err(CommandError::Usage(format!(
            "--network is for external systems; the links of {system} are always under Perjury's control"
        )));
    }
    if !is_external && maelstrom.is_none() {
        return Ok(Target::Bundled(bundled));
    }
    let options = [
        ("--mutant", bundled.mutant.is_some()),
        ("--env sim", bundled.simulated),
        ("--traitor", !bundled.traitors.is_empty()),
    ];
    if let Some((option, _)) = options.into_iter().find(|(_, given)| *given) {
        return Err(CommandError::Usage(format!(
            "{option} is for bundled systems only, not for {system}"
        )));
    }
    Ok(match is_external {
        true => Target::External {
            system,
            network: network.name(),
        },
        false => Target::Maelstrom { program: system },
    })
}

/// The options for a bundled system.
pub fn bundled(args: &TestArgs) -> Bundled {
    let traitors = args.traitors.iter();
    Bundled {
        system: args.system.clone(),
        simulated: args.env == EnvironmentArg::Sim,
        mutant: args.mutant.clone(),
        traitors: traitors
            .map(|traitor| (Node(traitor.node.0), traitor.lie.map(|lie| lie.to_string())))
            .collect(),
        exceeds_tolerance: args.unsafe_,
    }
}

/// The test that these options ask for.
pub fn of_args(args: &TestArgs, seed: u64) -> Result<TestSpec, CommandError> {
    let target = target(bundled(args), args.maelstrom.as_deref(), args.network)?;
    let default_load = DefaultLoad {
        concurrency: args.concurrency.is_none(),
        rate: args.rate.is_none(),
    };
    Ok(TestSpec {
        default_load,
        ..with_target(args, target, seed)
    })
}

/// The same for a target that is known.
pub fn with_target(args: &TestArgs, target: Target, seed: u64) -> TestSpec {
    let defaults = TestSpec::new(target, seed);
    TestSpec {
        settings: args.settings.clone(),
        nodes: args.nodes.map(|nodes| nodes.count),
        workload: args.workload.clone(),
        expect: args.expect,
        isolation: args.isolation,
        expected_by: args.expected_by.clone(),
        concurrency: args.concurrency.unwrap_or(defaults.concurrency),
        rate: args.rate.unwrap_or(defaults.rate),
        keys: args.keys,
        values: args.values,
        txn_length: args.txn.txn_length,
        reads: args.txn.reads.map(|permille| (permille / 10) as u32),
        load: args.load.load(),
        nemesis: args.nemesis.join(","),
        interval: args.interval,
        fault_target: args.target.as_ref().and_then(|target| target.class),
        fault_role: args.target.as_ref().and_then(|target| target.role.clone()),
        failpoints: args.failpoints.clone(),
        crash_states: args.crash_states,
        overlap: args.overlap,
        ingredients: args.combine.clone(),
        election_time: args.election_time,
        restart_crashed: args.restart_crashed,
        keep_data_mb: args.keep_data,
        plan: args.plan.clone(),
        time_limit: args.time_limit,
        request_timeout: args.request_timeout,
        recovery_limit: args.recovery_limit,
        stop_on_violation: args.stop_on_violation,
        name: args.name.clone(),
        ..defaults
    }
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
    let simulated = args.env == EnvironmentArg::Sim;
    let mut line = program_invocation("test");
    if let Some(file) = &args.plan {
        line += &format!(" --plan {}", shell_quote(&file.display().to_string()));
    }
    if simulated {
        line += &format!(" --env {}", environment_name(simulated));
    }
    Ok(setup::from_setup(
        &case.setup,
        &name,
        environment_name(simulated),
        line,
    ))
}
