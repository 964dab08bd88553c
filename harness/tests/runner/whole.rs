//! Whole tests against a toy store: no false positives for a correct one, and every bug is detected.

use super::toy::{MS, verdict};
use super::unreliable::{Bug, LOSSY, RELIABLE, Test};
use crate::size::size;
use perjury_core::{EventKind, History, Outcome, Process};
use perjury_nemesis::{Node, kinds};
use perjury_runner::{Failure, HarnessError, HarnessErrorKind, Input, Phase, exit};
use perjury_verdict::RunOutcome;

tests! {
    []: a_correct_store_has_no_false_positives,
        a_correct_store_has_no_false_positives_with_few_values,
        a_buggy_store_is_detected,
        the_same_seed_gives_the_same_actions,
        the_notices_match_the_history,
        a_process_number_is_retired_after_an_indeterminate_operation,
        invocation_rate_matches_the_option,
        an_interrupt_at_any_point_heals_and_ends,
        a_node_that_dies_by_itself_is_a_violation,
        stop_on_violation_ends_a_run_at_the_first_violation,
        a_cluster_that_never_serves_is_a_setup_failure,
        a_harness_error_is_not_a_system_failure,
        too_little_coverage_is_not_a_pass,
        every_kind_of_fault_is_covered_and_recovery_is_measured;
}

const WORKLOADS: [&str; 5] = ["register", "cas", "append", "counter", "set"];

fn a_correct_store_has_no_false_positives() {
    for workload in WORKLOADS {
        for (nemesis, network_profile) in [
            ("none", RELIABLE),
            ("none", LOSSY),
            ("partition,kill", RELIABLE),
            ("all", LOSSY),
            ("swarm", LOSSY),
        ] {
            for seed in 0..size(1, 6) {
                let test = Test::new(workload, nemesis, network_profile, seed);
                let (finished, summary) = test.run();
                assert_eq!(
                    summary.exit_code,
                    exit::VALID,
                    "{workload} under {nemesis}, seed {seed}: {summary:#?}\n{:#?}",
                    finished.faults
                );
            }
        }
    }
}

fn a_correct_store_has_no_false_positives_with_few_values() {
    for workload in ["register", "cas"] {
        for seed in 0..6 {
            let mut test = Test::new(workload, "partition", LOSSY, seed);
            test.values = Some(3);
            let (_, summary) = test.run();
            assert_eq!(
                summary.exit_code,
                exit::VALID,
                "{workload}, seed {seed}: {summary:#?}"
            );
        }
    }
}

fn a_buggy_store_is_detected() {
    let cases = [
        ("register", Bug::StaleReads),
        ("cas", Bug::StaleReads),
        ("append", Bug::StaleReads),
        ("counter", Bug::StaleReads),
        ("register", Bug::LostWrites),
        ("cas", Bug::LostWrites),
        ("append", Bug::LostWrites),
        ("counter", Bug::LostWrites),
        ("set", Bug::LostWrites),
        ("append", Bug::NoSessions),
        ("counter", Bug::NoSessions),
        ("register", Bug::FailsButApplies),
        ("append", Bug::FailsButApplies),
        ("set", Bug::FailsButApplies),
        ("counter", Bug::FailsButApplies),
    ];
    for (workload, bug) in cases {
        let found = (0..4).filter(|seed| {
            let mut test = Test::new(workload, "none", LOSSY, *seed);
            test.bug = bug;
            let (_, summary) = test.run();
            summary.exit_code == exit::VIOLATION && summary.outcome == RunOutcome::Invalid
        });
        assert!(found.count() >= 3, "{workload} with {bug:?}");
    }
}

fn the_same_seed_gives_the_same_actions() {
    let trace = |seed| {
        let test = Test::new("cas", "all", LOSSY, seed);
        format!("{:?}", test.execute().1.steps)
    };
    assert!(trace(1) == trace(1));
    assert!(trace(1) != trace(2));
}

fn the_notices_match_the_history() {
    for workload in WORKLOADS {
        let test = Test::new(workload, "all", LOSSY, 0);
        let (finished, toy) = test.execute();
        let events = toy.events();
        assert!(
            events.iter().zip(0..).all(|(event, index)| event.index == index),
            "indexes rise by one"
        );
        assert!(
            events.windows(2).all(|pair| pair[0].time <= pair[1].time),
            "time never decreases"
        );
        let nemesis = events.iter().filter(|event| event.process == Process::Nemesis);
        assert!(nemesis.clone().any(|event| event.kind == EventKind::Ok));
        let rebuilt = History::from_events(events).expect("a history");
        assert_eq!(rebuilt, finished.history);
    }
}

fn a_process_number_is_retired_after_an_indeterminate_operation() {
    let test = Test::new("cas", "none", LOSSY, 0);
    let (finished, _) = test.run();
    let mut retired = std::collections::BTreeSet::new();
    for operation in &finished.history.operations {
        assert!(!retired.contains(&operation.process));
        if operation.completion.outcome == Outcome::Info {
            retired.insert(operation.process);
        }
    }
    assert!(retired.len() > 10);
}

fn invocation_rate_matches_the_option() {
    for rate in [50.0, 500.0] {
        let mut test = Test::new("register", "none", RELIABLE, 1);
        (test.options.rate, test.options.concurrency) = (rate, 20);
        let (finished, _) = test.run();
        let main = finished
            .phases
            .iter()
            .find(|(phase, _)| *phase == Phase::Heal)
            .map_or(0, |(_, at)| *at);
        let invoked = finished
            .history
            .operations
            .iter()
            .filter(|op| op.invoked.time < main)
            .count() as f64;
        assert!(
            (invoked / (8.0 * rate) - 1.0).abs() < 0.05,
            "{invoked} operations at {rate} a second"
        );
    }
}

fn an_interrupt_at_any_point_heals_and_ends() {
    for at_ms in (0..9_500).step_by(size(499, 97)) {
        let mut test = Test::new("cas", "all", LOSSY, 0);
        test.input = Some((at_ms, Input::Interrupt));
        let (finished, toy) = test.execute();
        assert!(
            toy.now_ns < at_ms * MS + 1_000 * MS,
            "interrupted at {at_ms} ms, over at {} ns",
            toy.now_ns
        );
        assert!(
            finished
                .faults
                .iter()
                .all(|fault| fault.healed_at.is_some() || fault.error.is_some())
        );
        if finished.interrupted {
            let summary = verdict(&finished);
            assert_eq!(summary.exit_code, exit::INTERRUPTED, "{summary:#?}");
        }
    }
}

fn a_node_that_dies_by_itself_is_a_violation() {
    let (node, reason) = (Node(2), "panicked".to_owned());
    let mut test = Test::new("cas", "kill", RELIABLE, 0);
    test.input = Some((3_000, Input::NodeDied { node, reason }));
    let (finished, toy) = test.execute();
    assert!(toy.now_ns < 6_000 * MS, "a crash must end the run early");
    let summary = verdict(&finished);
    assert_eq!(
        (summary.exit_code, summary.outcome),
        (exit::VIOLATION, RunOutcome::Invalid)
    );
    assert!(
        matches!(&summary.failures[..], [Failure::NodeDied { node: Node(2), .. }]),
        "{summary:#?}"
    );
}

fn stop_on_violation_ends_a_run_at_the_first_violation() {
    let mut test = Test::new("cas", "none", RELIABLE, 0);
    test.bug = Bug::StaleReads;
    let mut ends = Vec::new();
    for stop_on_violation in [false, true] {
        test.options.stop_on_violation = stop_on_violation;
        let (finished, toy) = test.execute();
        let summary = verdict(&finished);
        assert_eq!(summary.exit_code, exit::VIOLATION, "{summary:#?}");
        assert!(!finished.interrupted);
        ends.push(toy.now_ns);
    }
    assert!(ends[1] < ends[0] / 2, "{ends:?}");
}

fn a_cluster_that_never_serves_is_a_setup_failure() {
    let mut test = Test::new("cas", "none", RELIABLE, 0);
    test.broken = Some(Node(3));
    let (_, summary) = test.run();
    assert_eq!(summary.exit_code, exit::HARNESS);
    assert!(
        summary.harness_errors[0].kind == HarnessErrorKind::StartTimeout
            && summary.harness_errors[0]
                .message
                .contains("n3 (connection-refused)"),
        "{:?}",
        summary.harness_errors
    );

    let (node, reason) = (Node(3), "no such directory".to_owned());
    test.input = Some((100, Input::NodeDied { node, reason }));
    let (finished, toy) = test.execute();
    assert_eq!(verdict(&finished).exit_code, exit::HARNESS);
    assert!(toy.now_ns < 200 * MS, "noticed at once");
}

fn a_harness_error_is_not_a_system_failure() {
    let error = HarnessError::new(HarnessErrorKind::Other, "no more sockets");
    let mut test = Test::new("cas", "partition", RELIABLE, 0);
    test.input = Some((4_000, Input::HarnessError(error)));
    let (_, summary) = test.run();
    assert_eq!(summary.exit_code, exit::HARNESS);
    assert!(summary.failures.is_empty());
}

fn too_little_coverage_is_not_a_pass() {
    let mut test = Test::new("cas", "none", RELIABLE, 1);
    test.options.time_limit_ms = 20;
    let (_, summary) = test.run();
    assert_eq!(
        (summary.exit_code, summary.outcome),
        (exit::UNKNOWN, RunOutcome::Unknown)
    );
    assert!(!summary.coverage.missing.is_empty());
}

fn every_kind_of_fault_is_covered_and_recovery_is_measured() {
    let mut test = Test::new("cas", "all", RELIABLE, 3);
    test.options.time_limit_ms = 20_000;
    let (finished, summary) = test.run();
    for kind in kinds::ALL {
        assert!(summary.coverage.faults[kind].injected > 0, "{kind}");
        assert!(summary.coverage.during[kind].values().sum::<u64>() > 0, "{kind}");
    }
    assert!(summary.coverage.leader_changes > 0 && summary.coverage.links_cut > 0);
    assert!(summary.coverage.requests_to_majority > 0 && summary.coverage.requests_to_minority > 0);
    assert_eq!(finished.recovery.len(), 5);
    assert!(finished.recovery.iter().all(|recovery| recovery.after.is_some()));
    let phases: Vec<Phase> = finished.phases.iter().map(|(phase, _)| *phase).collect();
    assert_eq!(
        phases,
        [
            Phase::Start,
            Phase::Main,
            Phase::Heal,
            Phase::Recover,
            Phase::Final,
            Phase::Done
        ]
    );
}
