//! After the faults, each node has to serve each request about as well as before.

use std::cell::RefCell;

use perjury_nemesis::{Node, stream};
use perjury_runner::{Failure, PROBE_KEY, exit};
use perjury_verdict::ExcuseKind;
use perjury_workloads::GapKind;
use rand::RngExt;

use crate::scenario::{END_MS, Scenario, assert_only_gap, rejected, unknown, verdict_of};
use crate::size::size;

#[test]
fn one_node_that_accepts_no_write_any_more_has_not_recovered() {
    for workload in ["register", "set", "counter"] {
        let scenario = Scenario {
            workload,
            ..Scenario::default()
        };
        let finished = scenario.run(|now_ms, attempt| {
            (now_ms > 2_000 && attempt.node == Node(3) && attempt.call.writes())
                .then(|| unknown("500 read-only"))
        });
        let failures = &verdict_of(&finished).failures;
        assert!(
            matches!(
                failures[..],
                [Failure::Degraded {
                    node: Some(Node(3)),
                    served: 0,
                    ..
                }]
            ),
            "{failures:?}"
        );
    }
}

#[test]
fn a_store_may_fail_as_often_as_it_did_but_not_much_more() {
    for seed in 0..size(10, 200) {
        let run = |before, after| {
            let rng = RefCell::new(stream(seed, "failures"));
            verdict_of(&Scenario::default().run(|now_ms, attempt| {
                let percent = if now_ms < END_MS { before } else { after };
                let fails = &*attempt.call.key != PROBE_KEY && rng.borrow_mut().random_ratio(percent, 100);
                fails.then(|| unknown("500"))
            }))
        };
        for (before, after) in [(0, 5), (20, 20)] {
            assert_eq!(
                run(before, after).exit_code,
                exit::VALID,
                "seed {seed}: {before} {after}"
            );
        }
        let worse = run(0, 75);
        let excused = worse.excused.first().map(|one| (one.excuse, one.is_unresolved));
        assert_eq!(excused, Some((ExcuseKind::PartlyRecovered, true)), "seed {seed}");
    }
}

#[test]
fn a_run_that_mostly_fails_without_a_fault_is_not_valid_unless_followers_reject() {
    let finished =
        Scenario::default().run(|now_ms, _| (900..END_MS - 200).contains(&now_ms).then(|| unknown("500")));
    let verdict = verdict_of(&finished);
    assert_eq!(
        (verdict.exit_code, &verdict.coverage.gap_kinds[..]),
        (exit::VALID, &[][..]),
        "a slow recovery"
    );
    let scenario = Scenario {
        heal_ms: 1_100,
        ..Scenario::default()
    };
    let finished = scenario.run(|now_ms, _| (1_500..END_MS).contains(&now_ms).then(|| unknown("500")));
    assert_only_gap(&finished, GapKind::MostlyFailing);

    // Two of three clients stay at a follower.
    let mut scenario = Scenario::default();
    scenario.external.pins_clients = true;
    let finished = scenario.run(|_, attempt| (attempt.node != Node(3)).then(rejected));
    assert_eq!(verdict_of(&finished).exit_code, exit::VALID);
}

#[test]
fn a_follower_may_name_a_new_leader_if_the_file_has_a_ready_check() {
    for (second_error, expected) in [("421 ask gamma", exit::VALID), ("421 log corrupt", exit::UNKNOWN)] {
        let mut scenario = Scenario::default();
        scenario.external.has_ready_check = true;
        let finished = scenario.run(|now_ms, attempt| match (now_ms < 4_000, attempt.node.0) {
            (true, 1) | (false, 3) => None,
            (true, _) => Some(unknown("421 ask alpha")),
            (false, 1) => Some(unknown("421 ask gamma")),
            (false, _) => Some(unknown(second_error)),
        });
        assert_eq!(verdict_of(&finished).exit_code, expected, "{second_error}");
    }
}

#[test]
fn a_follower_that_gives_only_server_errors_is_reported() {
    for (error, expected) in [
        ("500 not leader", vec![ExcuseKind::Follower]),
        ("421 not leader", vec![]),
    ] {
        let finished =
            Scenario::default().run(|_, attempt| (attempt.node != Node(1)).then(|| unknown(error)));
        let verdict = verdict_of(&finished);
        let excuses = Vec::from_iter(verdict.excused.iter().map(|one| one.excuse));
        assert_eq!((verdict.exit_code, excuses), (exit::VALID, expected));
    }
}
