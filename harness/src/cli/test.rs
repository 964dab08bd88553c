//! `perjury test`: runs a test and prints its verdict.

use perjury_engine::{StoredRun, repeat};
use perjury_external::systems;
use perjury_node::BundledSystem;
use perjury_runner::exit;

use super::args::{ALL_SYSTEMS, TestArgs};
use super::interrupt::is_interrupted;
use super::listener::{Detail, arm, run_options};
use super::runs::{OutputArgs, print_verdict};
use super::{CommandError, Outcome, environments, generals, ignored, maelstrom, spec};

/// Runs a test as often as it was asked for, of one system or of each.
pub fn test_command(args: &TestArgs) -> Outcome {
    let mut args = args.clone();
    maelstrom::translate_options(&mut args)?;
    ignored::warn_for_settings(&args.settings);
    args.settings = args.quorums.settings().chain(args.settings).collect();
    reject_load_options(&args)?;
    if let Some(protocol) = generals::find_protocol(&args.system) {
        generals::test_command(&args, protocol)
    } else if args.system == ALL_SYSTEMS {
        test_all(&args)
    } else {
        test_one(&args)
    }
}

/// Only the clients of a system file have load options.
fn reject_load_options(args: &TestArgs) -> Result<(), CommandError> {
    let load = args.load.load();
    let fresh_keys = (load.fresh_keys == Some(true)).then_some("--fresh-keys");
    let Some(flag) = load
        .enabled()
        .next()
        .map(|(option, _)| option.flag())
        .or(fresh_keys)
    else {
        return Ok(());
    };
    if systems::is_known(&args.system) && args.maelstrom.is_none() && spec::read_planned_case(args)?.is_none()
    {
        return Ok(());
    }
    Err(CommandError::Usage(format!(
        "{flag} is for system files, not for bundled systems or Maelstrom nodes"
    )))
}

/// Tests each bundled system in turn, whatever comes of the others. Those that cannot have this test are left out,
/// which is said.
fn test_all(args: &TestArgs) -> Outcome {
    for (option, given) in [
        ("--mutant", args.mutant.is_some()),
        ("--plan", args.plan.is_some()),
        ("--set", !args.settings.is_empty()),
    ] {
        if given {
            return Err(CommandError::Usage(format!(
                "{option} needs one system\nhint: select it with --system"
            )));
        }
    }
    let seed = args.seed.unwrap_or_else(repeat::draw_seed);
    let mut codes = Vec::new();
    for system in super::systems::bundled_systems(&args.system)? {
        let one = TestArgs {
            system: system.name.to_owned(),
            seed: Some(seed),
            name: args.name.as_ref().map(|name| format!("{name}-{}", system.name)),
            ..args.clone()
        };
        match test_one(&one) {
            Ok(exit::INTERRUPTED) => {
                codes.push(exit::INTERRUPTED);
                break;
            }
            Ok(code) => codes.push(code),
            Err(CommandError::Usage(why)) => say!("skipping {}: {why}", system.name),
            Err(harness_error) => return Err(harness_error),
        }
    }
    if codes.is_empty() {
        return Err(CommandError::Usage(
            "no bundled system supports this test".to_owned(),
        ));
    }
    Ok(exit::worst(codes))
}

/// Tests one system; stops at the first run that is not a clean pass.
fn test_one(args: &TestArgs) -> Outcome {
    let first = args.seed.unwrap_or_else(repeat::draw_seed);
    let options = run_options(&args.store, args.check_limit, Detail::of_test(args.output.json));
    let _armed = arm(&options)?;
    for run in 0..args.runs {
        if is_interrupted() {
            return Ok(exit::INTERRUPTED);
        }
        if args.runs > 1 {
            say!("run {} of {}", run + 1, args.runs);
        }
        let stored = match spec::read_planned_case(args)? {
            Some(case) => {
                let record = spec::record_of(args, &case)?;
                ignored::warn_except(
                    &[
                        "plan",
                        "env",
                        "name",
                        "runs",
                        "check-limit",
                        "store",
                        "json",
                        "verbose",
                    ],
                    "the file given to --plan describes the whole run",
                );
                perjury_engine::execute(&mut BundledSystem::repeating(case), &record, &options)?
            }
            None => {
                let spec = spec::of_args(args, first.wrapping_add(u64::from(run)))?;
                let mut environment = environments::of_target(&spec.target);
                let record = perjury_engine::plan(&*environment, &spec)?;
                ignored::warn_for_test(&spec, &record);
                perjury_engine::execute(&mut *environment, &record, &options)?
            }
        };
        let code = conclude(&stored, args.output)?;
        if code != exit::VALID {
            return Ok(code);
        }
    }
    Ok(exit::VALID)
}

/// Prints the verdict of a run, and returns its exit code.
pub fn conclude(run: &StoredRun, output: OutputArgs) -> Outcome {
    print_verdict(&run.folder, &run.evidence, output)?;
    Ok(run.summary.exit_code)
}
