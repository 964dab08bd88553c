//! Tests of the choices, and a sample of them for other tests.

use std::collections::BTreeSet;
use std::time::Duration;

use perjury_engine::{Bundled, Target};
use perjury_nemesis::TargetClass;

use super::super::reactions::Reactions;
use super::*;

/// All faults, a custom one, four workloads and a setting.
pub fn choices() -> Choices {
    let text = "[node]\nstart = 'kv {{ a|default(1) }}'\n[fault.wipe]\ndo = 'true'\n[hunt.settings]\na = ['1', '2', '3']";
    choices_of(text)
}

/// The same with three or five nodes.
pub fn choices_of_two_sizes() -> Choices {
    let of_size = |nodes| {
        let mut size = choices();
        (size.nodes, size.base.nodes) = (nodes, Some(nodes));
        size
    };
    Choices {
        smaller: vec![of_size(3)],
        ..of_size(5)
    }
}

/// The same for any file with three nodes.
pub fn choices_of(text: &str) -> Choices {
    let system_file = SystemFile::parse_cluster("kv.toml", ".".as_ref(), text, &BTreeMap::new()).unwrap();
    let base = TestSpec::new(Target::Bundled(Bundled::default()), 0);
    let names = default_faults(&system_file);
    let file = targets::for_planning(&system_file, &base, 3).unwrap();
    let mut faults = Nemesis::parse(&names.join(","), Some(&file))
        .unwrap()
        .entries()
        .to_vec();
    let graceful = faults
        .iter()
        .position(|fault| fault.name == graceful_restart::KIND);
    Choices {
        instead_of_kill: graceful.map(|position| faults.remove(position)),
        power_failures: faults
            .extract_if(.., |fault| power_failures::effect_of(fault).is_some())
            .collect(),
        lagging_follower: Some(faults::lagging_follower::NEMESIS),
        recorded_workloads: ["cas", "set", "watch"].map(str::to_owned).into(),
        crash_obstacle: None,
        is_free: true,
        machine_limits: MachineLimits::default(),
        base,
        workloads: ["cas", "set", "watch", "lock"].map(str::to_owned).into(),
        settings: system_file.hunt.settings.clone(),
        system_file,
        main_faults: faults[..3].to_vec(),
        faults,
        nodes: 3,
        fails_over: true,
        smaller: Vec::new(),
        unavailable: BTreeMap::new(),
    }
}

/// The same with other options.
pub fn choices_with(change: impl FnOnce(&mut TestSpec)) -> Choices {
    let mut choices = choices();
    change(&mut choices.base);
    choices
}

#[test]
fn a_target_is_never_forced_on_the_files_own_faults_or_an_unknown_leader() {
    let choices = choices();
    let tests = (0..2_000).map(|seed| choices.test_for(seed).1);
    let aimed: Vec<_> = tests.filter(|test| test.fault_target.is_some()).collect();
    assert!(aimed.len() > 20);
    for test in aimed {
        assert!(
            !test.nemesis.contains("wipe") && test.fault_target != Some(TargetClass::Leader),
            "{test:?}"
        );
    }
}

#[test]
fn graceful_restarts_change_nothing_but_the_kills_of_a_few_seeds() {
    let (with, without) = (
        choices(),
        Choices {
            instead_of_kill: None,
            ..choices()
        },
    );
    let mut changed = 0;
    for seed in 0..1_000 {
        let mut test = with.test_for(seed).1;
        changed += u32::from(test.nemesis.contains(graceful_restart::KIND));
        test.nemesis = test.nemesis.replace(graceful_restart::KIND, "kill");
        assert_eq!(test, without.test_for(seed).1);
    }
    assert!((10..50).contains(&changed), "{changed}");
}

#[test]
fn seeds_without_a_run_of_power_failures_keep_their_tests() {
    let (with, mut without) = (choices(), choices());
    without.power_failures.clear();
    let changed = (0..1_000).filter(|seed| with.test_for(*seed) != without.test_for(*seed));
    let schedules = Vec::from_iter(changed.map(|seed| with.test_for(seed).0));
    assert!((50..110).contains(&schedules.len()));
    assert!(
        schedules
            .iter()
            .all(|schedule| *schedule == Schedule::PowerFailures)
    );
}

#[test]
fn skipping_a_fault_rules_out_the_power_failures_that_include_it() {
    let all = [
        "disk-write-during-fsync",
        "disk-stall-crash",
        "disk-lose-pages",
        "disk-torn-append",
    ];
    for (skip, expected) in [
        ("kill", &all[..]),
        ("disk", &all),
        ("disk-crash", &all),
        ("disk-lose-unsynced", &all),
        ("file-power-failure", &all),
        ("disk-torn-write", &all[2..]),
        ("disk-lose-entries,disk-fsync-error,disk-slow", &[]),
    ] {
        let skipped = Vec::from_iter(skip.parse::<Nemesis>().unwrap().parts());
        let choices = choices();
        let ruled_out = choices
            .all_faults()
            .filter(|fault| power_failures::is_ruled_out(fault, &skipped));
        assert_eq!(
            Vec::from_iter(ruled_out.map(|fault| fault.name)),
            expected,
            "{skip}"
        );
    }
}

fn combined(choices: &Choices, reactions: Reactions) -> Vec<TestSpec> {
    let recipes = (0..200).filter_map(|seed| choices.choose(seed, Schedule::Combined, &|_| 1.0));
    recipes
        .filter_map(|recipe| choices.test_of(&Recipe { reactions, ..recipe }))
        .collect()
}

#[test]
fn every_ingredient_is_chosen_with_the_faults_that_it_needs_unless_the_file_rules_it_out() {
    for (lines, count) in [
        ("", 7),
        ("max_outage = '5s'", 4),
        ("[hunt]\nskip = ['rapid', 'nested']", 5),
    ] {
        let choices = choices_of(&format!("[node]\nstart = 'kv'\n{lines}"));
        let mut chosen = BTreeSet::new();
        for test in combined(&choices, Reactions::default()) {
            let parts = test.nemesis.parse::<Nemesis>().unwrap().parts();
            assert!(
                !test.ingredients.is_empty()
                    && test.ingredients.iter().all(|one| one.lacks(&parts, 3).is_none())
            );
            chosen.extend(test.ingredients);
        }
        assert_eq!(
            (chosen.len(), &chosen),
            (count, &choices.ingredients()),
            "{lines}"
        );
    }
    assert_eq!(
        combined(&choices_with(|base| base.overlap = true), Reactions::default()),
        []
    );
}

#[test]
fn faults_follow_the_measured_times() {
    let (choices, seconds) = (choices(), Duration::from_secs);
    let reactions = Reactions {
        election_ms: Some(9_950),
        restart_ms: Some(2_000),
    };
    for test in combined(&choices, reactions) {
        assert_eq!(
            (test.election_time, test.time_limit),
            (Some(seconds(10)), Some(seconds(80)))
        );
    }
    let restarts = choices.choose(1, Schedule::Restarts, &|_| 1.0).unwrap();
    let test = choices
        .test_of(&Recipe {
            reactions,
            ..restarts
        })
        .unwrap();
    assert_eq!(test.interval, Some(seconds(6)));
}

#[test]
fn a_run_of_a_system_that_restarts_slowly_has_time_for_each_fault() {
    let choices = choices();
    let reactions = Reactions {
        election_ms: None,
        restart_ms: Some(4_000),
    };
    let recipes = (0..300).filter_map(|seed| choices.choose(seed, Schedule::Plain, &|_| 1.0));
    let mut planned = 0;
    for test in recipes.filter_map(|recipe| choices.test_of(&Recipe { reactions, ..recipe })) {
        let is_main = test.nemesis.split(',').all(|name| MAIN_FAULTS.contains(&name));
        let Some(interval) = test.interval.filter(|_| is_main) else {
            continue;
        };
        let mut options = perjury_nemesis::Options::new(3, test.time_limit.unwrap().as_millis() as u64);
        options.interval_ms = Some(interval.as_millis() as u64);
        let rng = &mut perjury_nemesis::stream(test.seed, "nemesis");
        let plan = perjury_nemesis::plan(&test.nemesis.parse().unwrap(), &options, rng).unwrap();
        assert_eq!(plan.kinds().len(), test.nemesis.split(',').count(), "{test:?}");
        planned += 1;
    }
    assert!(planned > 20);
}

#[test]
fn faults_that_have_their_own_timing_get_no_ingredients() {
    for name in ["upgrade", "lagging-follower"] {
        let mut choices = choices_of("[node]\nstart = 'kv'\nleader = 'true'");
        choices.faults = name.parse::<Nemesis>().unwrap().entries().to_vec();
        choices.main_faults = choices.faults.clone();
        assert_eq!(combined(&choices, Reactions::default()), [], "{name}");
    }
}
