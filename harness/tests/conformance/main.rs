//! Tests Perjury's verdicts against a store that knows the ground truth.
//!
//! A seed chooses the store's legal habits and at most one bug, a workload, a fault, a client and the way in which the run ends.
//! A legal store must never be invalid, and a violation that the clients observed must never be valid. This program is also the
//! store's nodes, its driver and its checker.

mod campaign;
mod case;
mod convergence;
mod crashes;
mod dialect;
mod driver;
mod election;
mod failover;
mod files;
mod habit;
mod known;
mod load;
mod node;
mod random;
mod replica;
mod request;
mod responses;
mod run;
mod services;
#[path = "../../../checker/tests/suite/size.rs"]
mod size;
mod state;
mod sweep;
mod truth;

use std::io;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};
use serde_json::json;

use case::{Bug, Case, Workload};
use habit::{HABITS, Habit};
use size::size;
use truth::{History, Step, Witness};

// The first argument of each role. The second is the seed.
const NODE: &str = "as-node";
const SAVING_NODE: &str = "as-saving-node";
const SWEPT_NODE: &str = "as-swept-node";
const REJECTING_NODE: &str = "as-rejecting-node";
const SERVICE: &str = "as-service";
const DRIVER: &str = "as-driver";
const CHECKER: &str = "as-checker";
const CRASH: &str = "as-failpoint";

/// The number of cases in `cargo test`.
const QUICK_CASES: usize = 12;

/// Among them are a moving leader, a deposed leader and a hunt with a known failure. The rest are the first seeds.
const QUICK_SEEDS: [u64; 3] = [26, 31, 35];

/// Runs mostly wait, so there are more of them than cores.
const DEFAULT_JOBS: u64 = 6;

fn main() -> io::Result<ExitCode> {
    // The check whether this machine can mount a disk starts this program as a supervisor.
    if let Some(code) = perjury_inject::run_helper(std::env::args_os().skip(1)) {
        return Ok(code);
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [role, seed, rest @ ..] = &arguments[..]
        && let Ok(case) = seed.parse().map(Case::generate)
    {
        match (&**role, rest) {
            (NODE, _) => return node::main(case, rest).map(|()| ExitCode::SUCCESS),
            (SAVING_NODE, _) => {
                let method = crashes::Case::generate(case.seed).method;
                return crashes::server::main(method, rest).map(|()| ExitCode::SUCCESS);
            }
            (SWEPT_NODE, _) => return sweep::store::main(rest).map(|()| ExitCode::SUCCESS),
            (REJECTING_NODE, _) => {
                return responses::server::main(case.seed, rest).map(|()| ExitCode::SUCCESS);
            }
            (SERVICE, _) => return services::server::main(case.seed, rest).map(|()| ExitCode::SUCCESS),
            (DRIVER, []) => return driver::main(&case).map(|()| ExitCode::SUCCESS),
            (CHECKER, [history]) => return driver::check_rows(&case, history),
            (CRASH, [address]) => return node::crash(address).map(|()| ExitCode::SUCCESS),
            _ => {}
        }
    }
    let mut options = Arguments::from_args();
    let trials = match std::env::var_os("CONFORMANCE_COUNT") {
        Some(_) => {
            campaign_trials().map_err(|error| io::Error::other(error.message().unwrap_or_default()))?
        }
        None => {
            options.test_threads.get_or_insert(4);
            quick_trials()
        }
    };
    Ok(libtest_mimic::run(&options, trials).exit_code())
}

fn quick_trials() -> Vec<Trial> {
    let mut trials = vec![
        Trial::test("a_slice_of_the_seeds_has_no_wrong_verdict", quick_slice),
        Trial::test(
            "each_load_option_detects_a_bug_that_needs_it",
            load::each_option_detects_its_bug,
        ),
        Trial::test(
            "a_service_in_a_crash_loop_has_not_recovered",
            services::crash_loop,
        ),
        Trial::test("a_slow_setup_of_a_service_is_awaited", services::slow_setup),
        Trial::test("a_driver_gets_large_values", load::a_driver_gets_large_values),
        Trial::test("a_campaign_has_every_habit_bug_and_workload", covers_everything),
        Trial::test(
            "a_witness_counts_only_if_the_clients_observed_it",
            confirms_witnesses,
        ),
    ];
    trials.extend(services::quick_seeds().map(services::trial));
    trials.extend(sweep::quick_seeds().map(sweep::trial));
    trials.extend((0..crashes::QUICK_SEEDS).map(crash_trial));
    // It has parallel runs of its own, as the first trials do.
    trials.push(Trial::test(
        "no_dialect_of_rejections_gets_a_correct_store_accused",
        || {
            responses::campaign(
                (0..size(6, responses::QUICK_SEEDS))
                    .map(responses::Case::generate)
                    .collect(),
                DEFAULT_JOBS,
                false,
            )
        },
    ));
    trials
}

fn setting(name: &str, default: u64) -> Result<u64, Failed> {
    let value = std::env::var(name).map_or(Ok(default), |text| text.parse());
    value.map_err(|error| format!("{name}: {error}").into())
}

/// Each seed has a case of each store.
fn campaign_trials() -> Result<Vec<Trial>, Failed> {
    let first = setting("CONFORMANCE_FIRST_SEED", 1)?;
    let seeds = first..first + setting("CONFORMANCE_COUNT", 0)?;
    let pattern = regex::Regex::new(&std::env::var("CONFORMANCE_MATCH").unwrap_or_default())?;
    let mut trials = Vec::from_iter(seeds.clone().map(crash_trial));
    // There are few kinds of services.
    trials.extend(seeds.clone().step_by(7).map(services::trial));
    // It and the dialects have parts of their own in `.ci/long`.
    if !pattern.as_str().is_empty() {
        trials.extend(seeds.clone().map(sweep::trial));
    }
    trials.retain(|trial| pattern.is_match(trial.name()));
    let dialects = Vec::from_iter(
        seeds
            .clone()
            .map(responses::Case::generate)
            .filter(|case| !pattern.as_str().is_empty() && pattern.is_match(&case.to_string())),
    );
    if !dialects.is_empty() {
        let jobs = setting("CONFORMANCE_JOBS", DEFAULT_JOBS)?.max(1);
        trials.push(Trial::test("responses", move || {
            responses::campaign(dialects, jobs, true)
        }));
    }
    let cases = Vec::from_iter(
        seeds
            .map(Case::generate)
            .filter(|case| pattern.is_match(&case.to_string())),
    );
    if !cases.is_empty() {
        trials.push(Trial::test("campaign", || full_campaign(cases)));
    }
    if trials.is_empty() {
        return Err("no case is selected".into());
    }
    Ok(trials)
}

fn crash_trial(seed: u64) -> Trial {
    crashes::Case::generate(seed).into_trial()
}

fn full_campaign(cases: Vec<Case>) -> Result<(), Failed> {
    let jobs = setting("CONFORMANCE_JOBS", DEFAULT_JOBS)?.max(1) as usize;
    let outcomes = campaign::run(cases, jobs, campaign::print_outcome)?;
    let shares = campaign::check_shares(&outcomes);
    campaign::check_verdicts(&outcomes).and(shares)
}

/// A busy machine makes results unknown, so this does not check their share.
fn quick_slice() -> Result<(), Failed> {
    let cases = QUICK_SEEDS.into_iter().chain(1..).map(Case::generate);
    let quick = cases.filter(|case| !case.has(Habit::VeryLateRedelivery));
    campaign::check_verdicts(&campaign::run(quick.take(QUICK_CASES).collect(), 6, |_| {})?)
}

fn covers_everything() -> Result<(), Failed> {
    let cases: Vec<_> = (1..=500).map(Case::generate).collect();
    for (habit, _) in HABITS.iter().chain(failover::HABITS) {
        assert!(cases.iter().any(|case| case.has(*habit)), "{habit:?}");
    }
    for bug in Bug::ALL {
        assert!(cases.iter().any(|case| case.is(*bug)), "{bug:?}");
    }
    for option in load::Load::ALL {
        assert!(
            cases.iter().any(|case| case.uses(*option) && case.bug.is_none()),
            "{option:?}"
        );
    }
    for workload in Workload::ALL {
        let is_legal_run =
            |case: &Case| case.workload == *workload && case.bug.is_none() && !case.is_disturbed();
        assert!(cases.iter().any(is_legal_run), "{workload:?}");
    }
    Ok(())
}

fn confirms_witnesses() -> Result<(), Failed> {
    // Each operation is its function, value, outcome, and the seconds of its invocation and completion.
    let history = |operations: &[(&str, u64, &str, u64, u64)]| {
        let events = operations
            .iter()
            .flat_map(|&(f, value, outcome, invoked, completed)| {
                [("invoke", invoked), (outcome, completed)].map(|(kind, second)| {
                    let time = second * 1_000_000_000;
                    format!(
                        "{}\n",
                        json!({"time": time, "process": f, "type": kind, "f": f, "key": "k", "value": value})
                    )
                })
            });
        History::parse(&events.collect::<String>())
    };
    let step = |f: &str, result: u64| Step {
        f: f.to_owned(),
        key: "k".to_owned(),
        argument: None,
        outcome: Some("ok".to_owned()),
        result: Some(result.into()),
        count: 1,
    };
    let stale = Witness::Sequence(vec![step("write", 2), step("read", 1)]);
    assert!(history(&[("write", 2, "ok", 1, 2), ("read", 1, "ok", 3, 4)]).contains(&stale));
    assert!(!history(&[("write", 2, "ok", 1, 4), ("read", 1, "ok", 3, 5)]).contains(&stale));
    assert!(!history(&[("write", 2, "info", 1, 2), ("read", 1, "ok", 3, 4)]).contains(&stale));
    assert!(!history(&[("write", 2, "ok", 1, 2), ("read", 2, "ok", 3, 4)]).contains(&stale));

    let dropped = Witness::DroppedMessage(step("enqueue", 7).into());
    assert!(history(&[("dequeue", 0, "info", 1, 2), ("enqueue", 7, "ok", 5, 6)]).contains(&dropped));
    assert!(!history(&[("enqueue", 7, "ok", 1, 2), ("dequeue", 0, "info", 5, 6)]).contains(&dropped));
    Ok(())
}
