//! Warnings about options that have no effect. They are not errors, because released command lines keep their exit codes.
//!
//! Only the command line counts: the environment and `perjury.toml` hold defaults for many different tests.

use std::sync::{Mutex, PoisonError};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use perjury_checker::words::join_with_and;
use perjury_engine::TestSpec;
use perjury_nemesis::faults::upgrade;
use perjury_nemesis::{Fault, Shape, kinds};
use perjury_results::TestRecord;

/// The long names of the options on this process's command line that have had no warning yet.
static GIVEN: Mutex<Vec<String>> = Mutex::new(Vec::new());

const WORKLOAD_OPTIONS: [&str; 4] = ["keys", "values", "txn-length", "reads"];

/// Records which options a subcommand was given, and warns of those that others override.
pub fn record(command: &Command, matches: &ArgMatches) {
    let given = command.get_arguments().filter_map(|option| {
        let id = matches.ids().find(|id| *id == option.get_id())?;
        let is_given = matches.value_source(id.as_str()) == Some(ValueSource::CommandLine);
        option.get_long().filter(|_| is_given).map(str::to_owned)
    });
    *GIVEN.lock().unwrap_or_else(PoisonError::into_inner) = given.collect();
    if matches!(matches.try_get_one("json"), Ok(Some(true))) {
        warn(&["verbose"], "the output is JSON");
    }
    if matches!(matches.try_get_one::<u16>("node_count"), Ok(Some(_))) {
        warn(&["nodes"], "--node-count sets the number of nodes");
    }
}

/// Warns of those of these options that were given, once.
pub fn warn(options: &[&str], reason: &str) {
    warn_if(&|name| options.contains(&name), reason);
}

/// Warns of all options but these, which includes any that are added later.
pub fn warn_except(used: &[&str], reason: &str) {
    warn_if(&|name| !used.contains(&name), reason);
}

fn warn_if(is_ignored: &dyn Fn(&str) -> bool, reason: &str) {
    let mut given = GIVEN.lock().unwrap_or_else(PoisonError::into_inner);
    let ignored = given.extract_if(.., |name| is_ignored(name));
    let names: Vec<String> = ignored.map(|name| format!("--{name}")).collect();
    if !names.is_empty() {
        say!("warning: ignoring {}: {reason}", join_with_and(&names));
    }
}

/// Warns of the quorum sizes that these values of `--set` override.
pub fn warn_for_settings(settings: &[(String, String)]) {
    let is_set = |option: &str| settings.iter().any(|(name, _)| name == option);
    warn_if(
        &|name| ["n", "w", "r"].contains(&name) && is_set(name),
        "--set takes precedence",
    );
}

/// Warns of the options that a planned test does not use.
pub fn warn_for_test(spec: &TestSpec, record: &TestRecord) {
    warn_for_workloads(std::slice::from_ref(&record.workload));
    if record.traitors.is_empty() {
        warn(&["unsafe"], "the test has no Byzantine nodes");
    }
    if spec.plan.is_some() {
        // Printed commands have `--nemesis none`, and a plan does not choose Byzantine nodes.
        let is_nemesis_used = spec.nemesis == "none" || !record.traitors.is_empty();
        let is_ignored = |name: &str| {
            matches!(name, "interval" | "nemesis-interval" | "target")
                || name == "nemesis" && !is_nemesis_used
        };
        warn_if(&is_ignored, "--plan lists the faults");
    } else if record.plan.steps.is_empty() {
        warn_without_faults();
    } else if spec.fault_role.is_none() && !record.plan.faults().any(|(_, fault)| follows_target(fault)) {
        warn(
            &["target"],
            "the planned faults choose their own nodes\nhint: `perjury list nemeses` has faults such as partition-leader",
        );
    }
}

/// Warns of the options that schedule faults.
pub fn warn_without_faults() {
    warn(
        &["interval", "nemesis-interval", "target"],
        "no fault is planned; see --nemesis",
    );
}

fn follows_target(fault: &Fault) -> bool {
    match fault {
        Fault::Partition { shape, .. } => matches!(shape, Shape::OneWay { .. }),
        _ => ![kinds::MEMBERSHIP, upgrade::KIND, "corruption"].contains(&fault.kind()),
    }
}

/// Warns of the options that none of these workloads has.
pub fn warn_for_workloads(workloads: &[String]) {
    let is_unused = |name: &str| {
        WORKLOAD_OPTIONS.contains(&name) && !workloads.iter().any(|one| options_of(one).contains(&name))
    };
    warn_if(
        &is_unused,
        &format!("not used by the workload {}", workloads.join(" or ")),
    );
}

fn options_of(workload: &str) -> &'static [&'static str] {
    match workload {
        "echo" | "unique-ids" | "broadcast" | "g-set" | "g-counter" | "pn-counter" => &[],
        "register" | "cas" | "delete" | "once" | "lin-kv" => &["keys", "values"],
        "txn-append" | "txn-register" | "long-fork" | "txn-list-append" | "txn-rw-register" => {
            &["keys", "txn-length", "reads"]
        }
        "bank" => &["keys", "reads"],
        _ if perjury_workloads::find(workload).is_some() => &["keys"],
        // The system file defines it.
        _ => &["keys", "values"],
    }
}

#[cfg(test)]
mod tests {
    use perjury_checker::{HistoryBuilder, Outcome, Value};
    use perjury_workloads::Options;

    use super::*;

    #[test]
    fn a_workload_has_exactly_the_options_that_change_its_operations() {
        let default = Options::default();
        let changed = [
            Options {
                keys: Some(97),
                ..default
            },
            Options {
                values: Some(2),
                ..default
            },
            Options {
                txn_length: Some(7),
                ..default
            },
            Options {
                reads: Some(3),
                ..default
            },
        ];
        let mut wrong = Vec::new();
        for workload in perjury_workloads::all() {
            let calls = |options: &Options| {
                let (mut workload, mut rng) = (workload.make(options), perjury_nemesis::stream(1, "test"));
                Vec::from_iter((0..300).map(|call| {
                    let Some(steps) = workload.steps() else {
                        return workload.next(call % 30, &mut rng);
                    };
                    let (call, mut history) = (steps.next_step(&mut rng), HistoryBuilder::default());
                    history
                        .invoke(0, 0, call.f.name(), &call.key, call.value.clone())
                        .unwrap();
                    history.complete(0, 0, Outcome::Ok, Value::Nil).unwrap();
                    workload.on_completed(&history.finish().operations[0]);
                    call
                }))
            };
            for (name, options) in WORKLOAD_OPTIONS.iter().zip(&changed) {
                if (calls(options) != calls(&default)) != options_of(workload.name).contains(name) {
                    wrong.push((workload.name, *name));
                }
            }
        }
        assert_eq!(wrong, []);
    }
}
