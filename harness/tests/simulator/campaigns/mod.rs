//! Checks shared by the simulator tests of all systems.

use perjury_nemesis::{Options as Planning, plan, stream};
use perjury_runner::Options;
use perjury_simulator::determinism::compare;
use perjury_simulator::{Campaign, RunOptions, Setup, ShrinkBudget, Swarm, Tally, run};
use perjury_systems::registry::{self, System};

use crate::size::size;

fn bundled(system: &str) -> &'static System {
    registry::find_system(system).expect("a bundled system")
}

/// Reads an override from the environment.
pub fn env_or(name: &str, fallback: u64) -> u64 {
    let given = std::env::var(name).ok();
    given.and_then(|text| text.parse().ok()).unwrap_or(fallback)
}

/// The first `count` cases, or all of them at full size.
pub fn first<T>(count: usize, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().take(size(count, usize::MAX))
}

/// The default budget, or less at the small size.
pub fn shrink_budget() -> ShrinkBudget {
    size(
        ShrinkBudget {
            events: 150_000,
            noises: 1,
        },
        ShrinkBudget::default(),
    )
}

/// A swarm campaign over the first `runs` seeds.
pub fn campaign(system: &str, runs: u64) -> Campaign {
    let options = Options {
        recovery_limit_ms: 20_000,
        ..Options::default()
    };
    Campaign {
        swarm: Swarm::new(Setup::new(system, bundled(system).workloads[0], options)),
        first_seed: env_or("PERJURY_TEST_SEED", 1),
        runs: env_or("PERJURY_TEST_RUNS", runs),
        jobs: 1,
        keep_going: false,
        invariants: true,
    }
}

/// A campaign that uses a mutant and its hints.
pub fn campaign_against(bug: &str, runs: u64) -> Campaign {
    let (system, _) = bug.split_once('/').expect("a system prefix");
    let mut campaign = campaign(system, runs);
    campaign.swarm = Swarm::for_mutant(
        campaign.swarm.base,
        registry::find_mutant(bug).expect("a known mutant"),
    );
    campaign
}

/// Hunts without being interrupted.
pub fn hunt(campaign: &Campaign) -> Tally {
    perjury_simulator::hunt(campaign, &|| false, &mut |_| {}).expect("a valid setup")
}

/// Asserts that no run fails and at most `unreached` coverage marks are missed. A small campaign may miss half.
pub fn assert_no_false_positives(mut campaign: Campaign, unreached: usize) -> Tally {
    campaign.keep_going = true;
    let tally = hunt(&campaign);
    let found: Vec<_> = tally
        .found
        .iter()
        .map(|found| (found.seed, &found.violations))
        .collect();
    assert_eq!((tally.runs, found), (campaign.runs, Vec::new()));
    assert_eq!(tally.first_harness_error, None);
    let costs: Vec<_> = tally.costs.worst_medians().collect();
    println!("{} {costs:?}", campaign.swarm.base.system);
    assert_eq!(tally.costs.overspent, Vec::<String>::new());
    let marks = bundled(&campaign.swarm.base.system).marks;
    let left = tally.unreached_marks(marks.iter().map(|mark| mark.name));
    assert!(left.len() <= size(marks.len() / 2, unreached), "{left:?}");
    tally
}

/// Asserts that a default test passes under each nemesis, and that every node recovers.
pub fn assert_passes_under(system: &str, nemeses: &[&str]) {
    let time_limit_ms = size(4_000, 10_000);
    for (index, name) in nemeses.iter().enumerate() {
        let workloads = (0..).zip(["register", "cas", "append", "counter", "set"]);
        // At the small size, each nemesis gets one workload, in rotation.
        for (seed, workload) in first(1, workloads.skip(size(index % 5, 0))) {
            let options = Options {
                time_limit_ms,
                seed,
                ..Options::default()
            };
            let mut setup = Setup::new(system, workload, options);
            let nemesis = name.parse().expect("a nemesis");
            let planning = Planning::new(5, time_limit_ms);
            setup.plan = plan(&nemesis, &planning, &mut stream(seed, "nemesis")).expect("a plan");
            let outcome = run(&setup, &RunOptions::default()).expect("a valid setup");
            assert!(outcome.is_clean(), "{name} {workload}: {:?}", outcome.violations);
            let harness_error = &outcome.summary.harness_errors;
            assert!(harness_error.is_empty(), "{name} {workload}: {harness_error:?}");
            assert_eq!(outcome.finished.recovery.len(), 5, "{name} {workload}");
        }
    }
}

/// Asserts that generated runs replay identically.
pub fn assert_deterministic(system: &str) {
    let swarm = campaign(system, 1).swarm;
    for seed in 0..size(1, 6) {
        let mut setup = swarm.draw_setup(seed).expect("a setup");
        setup.max_events = size(4_000, setup.max_events);
        assert_eq!(compare(&setup), Ok(None), "{system} seed {seed}");
    }
}

/// Asserts that a slow state machine recovers in time, although a restart leaves it a long log to apply.
pub fn slow_state_machine_catches_up(system: &str) {
    let time_limit_ms = size(30_000, 90_000);
    let options = Options {
        time_limit_ms,
        recovery_limit_ms: 8_000,
        seed: 3,
        ..Options::default()
    };
    let mut setup = Setup::new(system, "counter", options);
    setup.settings.insert("apply-delay-us".into(), "20000".into());
    let kills = "kill".parse().expect("a nemesis");
    setup.plan = plan(
        &kills,
        &Planning::new(5, time_limit_ms),
        &mut stream(3, "nemesis"),
    )
    .expect("a plan");
    let outcome = run(&setup, &RunOptions::default()).expect("a valid setup");
    assert!(outcome.is_clean(), "{:?}", outcome.violations);
}

/// Each mutant is detected within `runs` runs. At the small size, only the first is hunted, unless `PERJURY_TEST_ONLY` selects others.
pub fn assert_detected<'a>(bugs: impl IntoIterator<Item = &'a str>, runs: u64) {
    let only = std::env::var("PERJURY_TEST_ONLY").unwrap_or_default();
    let mut undetected = Vec::new();
    let count = if only.is_empty() { 1 } else { usize::MAX };
    for name in first(count, bugs.into_iter().filter(|name| name.contains(&only))) {
        let tally = hunt(&campaign_against(name, runs));
        let costs: Vec<_> = tally.costs.worst_medians().collect();
        println!("{name} {} {:?} {costs:?}", tally.runs, tally.mutant_runs);
        if tally.is_clean() || tally.mutant_runs.1 == 0 {
            undetected.push((name, tally.mutant_runs));
        }
    }
    assert!(undetected.is_empty(), "{undetected:?}");
}

/// The counterexample from the first run that detects a mutant.
pub fn counterexample_of(bug: &str) -> Vec<String> {
    let found = hunt(&campaign_against(bug, 400))
        .found
        .into_iter()
        .next()
        .expect(bug);
    let sentences = perjury_simulator::story(&found.setup, true, 40).expect("a valid setup");
    sentences.iter().map(ToString::to_string).collect()
}

/// Compares the mutants' counterexamples with a golden file. `SNAPSHOTS=overwrite` rewrites the file.
pub fn assert_counterexamples<'a>(bugs: impl IntoIterator<Item = &'a str>, file: &str) {
    let render = |bug| format!("{bug}\n{}\n\n", counterexample_of(bug).join("\n"));
    let file = format!("{}/tests/simulator/{file}", env!("CARGO_MANIFEST_DIR"));
    let stored = std::fs::read_to_string(&file).expect("a snapshot");
    // The small size leaves the other mutants as they are stored.
    let others: String = stored.split_inclusive("\n\n").skip(size(2, usize::MAX)).collect();
    let actual = first(2, bugs).map(render).collect::<String>() + &others;
    snapbox::assert_data_eq!(actual, snapbox::Data::read_from(file.as_ref(), None).raw());
}
