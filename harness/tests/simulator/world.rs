//! The simulator itself, with a replica that is too simple to be wrong.

use crate::simulator::toy;

use perjury_nemesis::{
    Crash, Fault, Node, Options as Planning, Plan, PlanStep, StepKind, Target, plan, stream,
};
use perjury_runner::{Failure, Options};
use perjury_simulator::determinism::compare_with;
use perjury_simulator::{Outcome, RunOptions, Setup, Trigger, TriggerOn, TriggeredFault, Violation, run_as};
use toy::Toy;

tests! {
    []: single_node_store_is_linearizable_under_any_nemesis,
        faults_take_effect,
        a_write_that_was_acknowledged_before_its_fsync_is_lost_in_a_crash,
        triggered_kills_and_pauses_fire_once,
        disk_errors_stop_the_node_without_losing_acknowledged_writes,
        a_write_that_was_acknowledged_before_its_fsync_is_lost_if_the_fsync_fails,
        a_node_that_panics_is_a_failure_of_the_system,
        failure_to_recover_is_detected,
        runs_are_deterministic,
        nondeterminism_is_reported_with_the_first_differing_event,
        event_limit_ends_a_runaway_run;
}

fn setup(seed: u64) -> Setup {
    let options = Options {
        nodes: 3,
        time_limit_ms: 4_000,
        seed,
        ..Options::default()
    };
    Setup::new("toy", "cas", options)
}

fn with_nemesis(name: &str, seed: u64) -> Setup {
    let mut setup = setup(seed);
    let mut planning = Planning::new(3, setup.options.time_limit_ms);
    planning.supported_kinds.remove("membership");
    let nemesis = name.parse().expect("a nemesis");
    setup.plan = plan(&nemesis, &planning, &mut stream(seed, "nemesis")).expect("a plan");
    setup
}

fn run_toy(setup: &Setup) -> Outcome {
    run_as::<Toy>(setup, &RunOptions::default()).expect("a valid setup")
}

fn single_node_store_is_linearizable_under_any_nemesis() {
    for name in [
        "none",
        "partition",
        "kill",
        "pause",
        "clock",
        "packets",
        "disk",
        "disk-slow",
        "disk-full",
        "disk-flipped-bit",
        "swarm",
    ] {
        for seed in 0..4 {
            let outcome = run_toy(&with_nemesis(name, seed));
            assert!(outcome.is_clean(), "{name} {seed}: {:?}", outcome.violations);
            assert!(
                outcome.summary.harness_errors.is_empty(),
                "{name} {seed}: {:?}",
                outcome.summary.harness_errors
            );
            assert!(outcome.summary.operations > 100);
        }
    }
}

fn faults_take_effect() {
    for name in [
        "partition",
        "kill",
        "pause",
        "clock",
        "packets",
        "disk-crash",
        "disk-slow",
        "disk-full",
        "disk-flipped-bit",
    ] {
        let took_effect: u64 = (0..4)
            .map(|seed| {
                let faults = run_toy(&with_nemesis(name, seed)).summary.coverage.faults.clone();
                faults.values().map(|one| one.took_effect).sum::<u64>()
            })
            .sum();
        assert!(took_effect >= 4, "{name} took effect {took_effect} times");
    }
}

fn a_write_that_was_acknowledged_before_its_fsync_is_lost_in_a_crash() {
    let lost = (0..20).any(|seed| {
        let mut setup = with_nemesis("disk-crash", seed);
        setup.mutant = Some("answer-before-fsync".into());
        run_toy(&setup).violations.iter().any(Violation::is_black_box)
    });
    assert!(lost, "no crash lost an acknowledged write");
}

fn triggered_kills_and_pauses_fire_once() {
    for strike in [
        TriggeredFault::KillBefore,
        TriggeredFault::KillAfter,
        TriggeredFault::Pause,
    ] {
        let mut setup = setup(3);
        setup.triggers.push(Trigger {
            node: Some(Node(1)),
            on: TriggerOn::Step("Wrote".into()),
            skip: 5,
            after_ms: 500,
            strike,
            beside: Vec::new(),
            heal_ms: 50,
        });
        let outcome = run_toy(&setup);
        assert_eq!(outcome.struck.len(), 1, "{strike:?}");
        assert!(outcome.is_clean(), "{strike:?} {:?}", outcome.violations);
        let restarted = outcome.marks["Started"] > 3;
        assert_eq!(restarted, strike != TriggeredFault::Pause);
    }
}

fn with_write_triggers(strike: TriggeredFault, seed: u64) -> Setup {
    let mut setup = setup(seed);
    setup.triggers = (0..6)
        .map(|turn| Trigger {
            node: Some(Node(1)),
            on: TriggerOn::Step("Wrote".into()),
            skip: 2,
            after_ms: 500 + 500 * turn,
            strike,
            beside: Vec::new(),
            heal_ms: 100,
        })
        .collect();
    setup
}

fn disk_errors_stop_the_node_without_losing_acknowledged_writes() {
    for strike in [TriggeredFault::FailSync, TriggeredFault::FillDisk] {
        let outcome = run_toy(&with_write_triggers(strike, 3));
        assert_eq!(outcome.struck.len(), 6, "{strike:?}");
        assert_eq!(
            outcome.marks["Started"], 9,
            "{strike:?}: it stops and starts each time"
        );
        assert!(outcome.is_clean(), "{strike:?} {:?}", outcome.violations);
    }
}

fn a_write_that_was_acknowledged_before_its_fsync_is_lost_if_the_fsync_fails() {
    let lost = (0..20).any(|seed| {
        let mut setup = with_write_triggers(TriggeredFault::FailSync, seed);
        setup.mutant = Some("answer-before-fsync".into());
        run_toy(&setup).violations.iter().any(Violation::is_black_box)
    });
    assert!(lost, "no failed fsync lost an acknowledged write");
}

fn a_node_that_panics_is_a_failure_of_the_system() {
    let mut setup = setup(1);
    setup.mutant = Some("panics".into());
    let outcome = run_toy(&setup);
    let died = outcome
        .violations
        .iter()
        .any(|one| matches!(one, Violation::System(Failure::NodeDied { .. })));
    assert!(died, "{:?}", outcome.violations);
}

fn failure_to_recover_is_detected() {
    let mut setup = setup(1);
    setup.mutant = Some("mute-after-restart".into());
    setup.options.recovery_limit_ms = 2_000;
    setup.plan = Plan {
        steps: vec![PlanStep::new(
            1_000,
            1,
            StepKind::Inject(Fault::Kill {
                target: Target::Nodes([Node(1)].into()),
                crash: Crash::Kill,
            }),
        )],
    };
    let outcome = run_toy(&setup);
    let property = outcome.violations.first().map(Violation::property);
    assert_eq!(property.as_deref(), Some("does-not-recover"));
}

fn runs_are_deterministic() {
    for seed in 0..4 {
        let mut setup = with_nemesis("swarm", seed);
        setup.network_profile.loss_ppm = 10_000;
        setup.network_profile.duplicate_ppm = 10_000;
        setup.network_profile.clog_every_ms = 300;
        assert_eq!(compare_with(&run_as::<Toy>, &setup), Ok(None));
    }
}

fn nondeterminism_is_reported_with_the_first_differing_event() {
    let mut setup = setup(1);
    setup.mutant = Some("impure".into());
    let difference = compare_with(&run_as::<Toy>, &setup)
        .expect("a valid setup")
        .expect("it differs");
    assert!(
        difference
            .descriptions
            .0
            .iter()
            .any(|line| line.contains("beat 1")),
        "{difference}"
    );
}

fn event_limit_ends_a_runaway_run() {
    let mut setup = setup(1);
    setup.max_events = 1_000;
    assert!(run_toy(&setup).violations.contains(&Violation::Runaway));
}
