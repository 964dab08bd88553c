//! Tests Perjury's verdicts against a store that knows the ground truth.
//!
//! A seed chooses the store's legal habits and at most one bug, a workload, a fault, a client and the way in which the run ends.
//! A legal store must never be invalid, and a violation that the clients observed must never be valid. The test program is also the
//! store's nodes, its driver and its checker. `README.md` describes the stores.

mod behaviours;
mod breakage;
mod campaign;
mod case;
mod convergence;
mod crashes;
mod dialect;
mod driver;
mod election;
mod excuses;
mod failover;
mod files;
mod folder;
mod habit;
mod known;
mod load;
mod login;
pub mod node;
pub mod os;
mod outcome;
mod programs;
mod random;
mod replica;
mod request;
mod responses;
mod run;
mod scripted;
mod selection;
mod services;
mod simulation;
mod speed;
mod state;
mod sweep;
mod truth;

use std::io;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed};
use serde_json::json;

use crate::framework::Test;
use crate::size::sizes;
use campaign::{Campaign, Cases};
use case::{Bug, Case, Workload};
use folder::{Folder, Mode, RUNS};
use habit::HABITS;
use outcome::Scenario;
use selection::Family;
use speed::Speed;
use truth::{History, Step, Witness};

/// The campaign of CI has the seeds up to this one.
const SEEDS: u64 = 900;

/// What only processes show: proxies between elected leaders, a hunt with a known failure, and a driver.
const REAL_SEEDS: [u64; 3] = [31, 35, 32];

/// Cases whose verdict depends on a single rule. Such a case comes once in many thousand seeds.
const RARE_SEEDS: [u64; 26] = [
    2013517, 2070828, 2083165, 2131349, 2136846, 2216302, 3009892, 3022474, 3038801, 3054574, 3078315,
    5069980, 7000628, 7004544, 8102117, 8173071, 8186718, 8191574, 11007782, 12041456, 12422350, 13031141,
    13032827, 13040860, 14213064, 14223700,
];

tests! {
    ..simulated_tests().map(Test::in_background);
    ..real_tests();
}

/// Runs this program as a node, a driver or a checker, if the arguments name such a role.
pub fn run_role(arguments: &[String]) -> Option<ExitCode> {
    let result = programs::run(arguments, os::Stdio::of_this_process())?;
    Some(result.map_or_else(
        |error| {
            eprintln!("Error: {error:?}");
            ExitCode::FAILURE
        },
        ExitCode::from,
    ))
}

/// Runs the cases that `.ci/conformance` has selected.
pub fn run_selection(mut arguments: Arguments) -> ExitCode {
    // The cases of the sweep, crash states and services are tests of their own.
    let jobs = std::env::var("CONFORMANCE_JOBS").ok();
    arguments.test_threads = arguments.test_threads.or(jobs.and_then(|jobs| jobs.parse().ok()));
    let tests = selection::tests().expect("a valid selection");
    libtest_mimic::run(&arguments, tests.into_iter().map(Test::into_trial).collect()).exit_code()
}

/// These start no cluster of processes.
fn simulated_tests() -> impl Iterator<Item = Test> {
    let seeds = (1..=sizes(50, SEEDS, SEEDS)).chain(RARE_SEEDS);
    let campaign = move || selection::check(&Family::simulated_cases(seeds.clone()), Mode::Simulated);
    let tests = [
        test!("simulated::no_verdict_is_wrong", campaign),
        test!("simulated::a_seed_repeats_its_run", repeats_exactly),
        test!(
            "simulated::each_load_option_detects_a_bug_that_needs_it",
            load::each_option_detects_its_bug
        ),
        test!(
            "simulated::a_campaign_has_every_habit_bug_and_workload",
            covers_everything
        ),
        test!(
            "simulated::a_witness_counts_only_if_the_clients_observed_it",
            confirms_witnesses
        ),
    ];
    tests
        .into_iter()
        .chain(excuses::tests())
        .chain(behaviours::tests())
}

fn real_tests() -> impl Iterator<Item = Test> {
    let stores = REAL_SEEDS.map(|seed| Family::Store.case(seed));
    // Each protocol with and without a bug.
    let dialects = (0..6).map(|seed| Family::Responses.case(seed));
    let cases = stores.into_iter().chain(dialects).map(|case| {
        let (description, cases): (_, Cases) = (case.to_string(), vec![case]);
        let name = description.split(',').next().unwrap_or_default();
        // A busy machine makes results unknown, so this does not check their share.
        test!(name, move || Campaign::run(&cases, Mode::Processes)?
            .check_verdicts())
    });
    cases
        .chain(services::tests())
        .chain(sweep::first_seeds().map(|seed| sweep::Case::generate(seed).into_test()))
        .chain((0..crashes::FIRST_SEEDS).map(|seed| crashes::Case::generate(seed).into_test()))
}

fn repeats_exactly() -> Result<(), Failed> {
    let cases = (1..)
        .step_by(37)
        .map(Case::generate)
        .filter(|case| !case.needs_processes());
    for case in cases.take(12) {
        let run = || {
            let mut folder = Folder::new(Mode::Simulated, "repeated")?;
            let line = files::write(&case, &mut folder)?;
            folder.run(&line)?;
            let names = ["history.jsonl", "observations.json"];
            let stored = names.map(|name| folder.read(format!("{RUNS}/latest/{name}")));
            io::Result::Ok(stored.map(|text| text.replace(&*folder.path().to_string_lossy(), "")))
        };
        let first = run()?;
        assert!(
            first.iter().all(|text| !text.is_empty()) && first == run()?,
            "{case}"
        );
    }
    Ok(())
}

fn covers_everything() -> Result<(), Failed> {
    let cases: Vec<_> = (1..=SEEDS).map(Case::generate).collect();
    for (habit, _) in HABITS.iter().chain(failover::HABITS) {
        assert!(cases.iter().any(|case| case.has(*habit)), "{habit:?}");
    }
    for bug in Bug::ALL {
        assert!(cases.iter().any(|case| case.is(*bug)), "{bug:?}");
    }
    for speed in Speed::ALL {
        assert!(cases.iter().any(|case| case.speed == speed), "{speed:?}");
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
    let (lost, enqueue) = (("dequeue", 0, "info", 1, 2), ("enqueue", 7, "ok", 5, 6));
    assert!(history(&[lost, ("write", 1, "ok", 2, 2), enqueue]).contains(&dropped));
    // The node may have been paused until the enqueue.
    assert!(!history(&[lost, enqueue]).contains(&dropped));
    assert!(!history(&[("enqueue", 7, "ok", 1, 2), ("dequeue", 0, "info", 5, 6)]).contains(&dropped));
    Ok(())
}
