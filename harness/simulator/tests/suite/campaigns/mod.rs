//! What is asked of every system in the simulator alike.

#![allow(dead_code, reason = "not every test file asks all of it")]

use perjury_nemesis::{Options as Planning, plan, stream};
use perjury_runner::Options;
use perjury_simulator::determinism::compare;
use perjury_simulator::{Campaign, RunOptions, Setup, Swarm, Tally, run};
use perjury_systems::registry::{self, System};

use crate::size::size;

fn bundled(system: &str) -> &'static System {
    registry::find_system(system).expect("a bundled system")
}

/// A number that whoever looks for rare alarms gives.
pub fn number(name: &str, otherwise: u64) -> u64 {
    let given = std::env::var(name).ok();
    given.and_then(|text| text.parse().ok()).unwrap_or(otherwise)
}

/// The first `count` cases, or all of them at full size.
pub fn first<T>(count: usize, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().take(size(count, usize::MAX))
}

/// Runs drawn from the first seeds.
pub fn campaign(system: &str, runs: u64) -> Campaign {
    let options = Options {
        recovery_limit_ms: 20_000,
        ..Options::default()
    };
    Campaign {
        swarm: Swarm::new(Setup::new(system, bundled(system).workloads[0], options)),
        first_seed: number("PERJURY_TEST_SEED", 1),
        runs: number("PERJURY_TEST_RUNS", runs),
        jobs: 1,
        keep_going: false,
        invariants: true,
    }
}

/// Runs drawn in search of a planted bug.
pub fn campaign_against(bug: &str, runs: u64) -> Campaign {
    let (system, _) = bug.split_once('/').expect("a system before it");
    let mut campaign = campaign(system, runs);
    campaign.swarm = Swarm::for_mutant(
        campaign.swarm.base,
        registry::find_mutant(bug).expect("it is planted"),
    );
    campaign
}

/// Hunts without being interrupted.
pub fn hunt(campaign: &Campaign) -> Tally {
    perjury_simulator::hunt(campaign, &|| false, &mut |_| {}).expect("it can be run")
}

/// No run of a correct system fails, and at most `unreached` of its marks are missed. A small campaign may miss half.
pub fn never_accused(mut campaign: Campaign, unreached: usize) -> Tally {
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

/// A correct system passes the test that a user would run with each of these, and every node recovers.
pub fn never_accused_under(system: &str, nemeses: &[&str]) {
    let time_limit_ms = size(4_000, 10_000);
    for (index, name) in nemeses.iter().enumerate() {
        let workloads = (0..).zip(["register", "cas", "append", "counter", "set"]);
        // At the small size, the nemeses take turns with the workloads.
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
            let outcome = run(&setup, &RunOptions::default()).expect("it can be run");
            assert!(outcome.is_clean(), "{name} {workload}: {:?}", outcome.violations);
            let harness_error = &outcome.summary.harness_errors;
            assert!(harness_error.is_empty(), "{name} {workload}: {harness_error:?}");
            assert_eq!(outcome.finished.recovery.len(), 5, "{name} {workload}");
        }
    }
}

/// Runs that are drawn are the same when they are run again.
pub fn same_every_time(system: &str) {
    let swarm = campaign(system, 1).swarm;
    for seed in 0..size(1, 6) {
        let mut setup = swarm.draw_setup(seed).expect("drawn");
        setup.max_events = size(4_000, setup.max_events);
        assert_eq!(compare(&setup), Ok(None), "{system} seed {seed}");
    }
}

/// A slow state machine that has a long log to apply after a restart serves again in time.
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
    let outcome = run(&setup, &RunOptions::default()).expect("it can be run");
    assert!(outcome.is_clean(), "{:?}", outcome.violations);
}

/// Each mutant is detected within `runs` runs. At the small size, only the first is hunted, unless `PERJURY_TEST_ONLY` selects others.
pub fn found<'a>(bugs: impl IntoIterator<Item = &'a str>, runs: u64) {
    let only = std::env::var("PERJURY_TEST_ONLY").unwrap_or_default();
    let mut unfound = Vec::new();
    let count = if only.is_empty() { 1 } else { usize::MAX };
    for name in first(count, bugs.into_iter().filter(|name| name.contains(&only))) {
        let tally = hunt(&campaign_against(name, runs));
        let costs: Vec<_> = tally.costs.worst_medians().collect();
        println!("{name} {} {:?} {costs:?}", tally.runs, tally.mutant_runs);
        if tally.is_clean() || tally.mutant_runs.1 == 0 {
            unfound.push((name, tally.mutant_runs));
        }
    }
    assert!(unfound.is_empty(), "{unfound:?}");
}

/// The story of the first run in which a planted bug is found.
pub fn story_of(bug: &str) -> Vec<String> {
    let found = hunt(&campaign_against(bug, 400))
        .found
        .into_iter()
        .next()
        .expect(bug);
    let told = perjury_simulator::story(&found.setup, true, 40).expect("it can be run");
    told.iter().map(ToString::to_string).collect()
}

/// Holds the stories of these bugs against a reviewed file. With `PERJURY_ACCEPT=1` it is written anew, to be reviewed.
pub fn assert_stories<'a>(bugs: impl IntoIterator<Item = &'a str>, file: &str) {
    let tell = |bug| format!("{bug}\n{}\n\n", story_of(bug).join("\n"));
    let file = format!("{}/tests/suite/{file}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("PERJURY_ACCEPT").is_some() {
        let stories: String = bugs.into_iter().map(tell).collect();
        return std::fs::write(&file, stories).expect("it is written");
    }
    let stories: String = first(2, bugs).map(tell).collect();
    let reviewed = std::fs::read_to_string(file).expect("reviewed stories");
    assert_eq!(
        stories,
        first(2, reviewed.split_inclusive("\n\n")).collect::<String>()
    );
}
