//! After the faults, each node has to serve each request about as well as before.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use perjury_nemesis::{Node, stream};
use perjury_runner::{Failure, PROBE_KEY, exit};
use perjury_verdict::ExcuseKind;
use perjury_workloads::GapKind;
use rand::RngExt;

use super::answers::{failed, rejected, unknown};
use super::scenario::{END_MS, Scenario, assert_only_gap, verdict_of};
use crate::size::size;

tests! {
    []: one_node_that_accepts_no_write_any_more_has_not_recovered,
        a_store_may_fail_as_often_as_it_did_but_not_much_more,
        a_run_that_mostly_fails_without_a_fault_is_not_valid_unless_followers_reject,
        a_follower_may_name_a_new_leader_if_the_file_has_a_ready_check,
        a_follower_that_gives_only_server_errors_is_reported,
        each_key_may_have_its_own_leader_and_a_leader_may_shed_load,
        a_follower_that_serves_reads_must_not_reject_writes_with_a_new_server_error,
        a_queue_may_refuse_messages_but_not_only_at_one_node,
        a_store_that_stops_accepting_fresh_keys_is_reported,
        releases_that_fail_for_good_are_not_valid,
        each_request_of_the_scan_workload_is_compared;
}

fn one_node_that_accepts_no_write_any_more_has_not_recovered() {
    for workload in ["register", "set", "counter"] {
        let finished = Scenario::of(workload).run(|now_ms, attempt| {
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
        assert_eq!(excused, Some((ExcuseKind::Inconclusive, true)), "seed {seed}");
    }
}

fn a_run_that_mostly_fails_without_a_fault_is_not_valid_unless_followers_reject() {
    let run = |heal_ms, failing: std::ops::Range<u64>| {
        let scenario = Scenario {
            heal_ms,
            ..Scenario::default()
        };
        scenario.run(|now_ms, _| failing.contains(&now_ms).then(|| unknown("500")))
    };
    // One slow recovery may take most of a short run.
    assert_eq!(
        verdict_of(&run(2_000, 1_000..END_MS - 100)).exit_code,
        exit::VALID
    );
    assert_only_gap(&run(2_000, 500..END_MS), GapKind::MostlyFailing);
    assert_only_gap(&run(1_100, 2_000..END_MS), GapKind::MostlyFailing);

    // Two of three clients stay at a follower.
    let mut scenario = Scenario::default();
    scenario.external.pins_clients = true;
    let finished = scenario.run(|_, attempt| (attempt.node != Node(3)).then(rejected));
    assert_eq!(verdict_of(&finished).exit_code, exit::VALID);
}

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

fn a_follower_that_gives_only_server_errors_is_reported() {
    for (error, exit_code, expected) in [
        (
            "500 not leader",
            exit::UNKNOWN,
            vec![ExcuseKind::AllowedRejection; 2],
        ),
        ("421 not leader", exit::VALID, vec![]),
    ] {
        let finished =
            Scenario::default().run(|_, attempt| (attempt.node != Node(1)).then(|| unknown(error)));
        let verdict = verdict_of(&finished);
        let excuses = Vec::from_iter(verdict.excused.iter().map(|one| one.excuse));
        assert_eq!((verdict.exit_code, excuses), (exit_code, expected));
    }
}

fn each_key_may_have_its_own_leader_and_a_leader_may_shed_load() {
    for shed_percent in [0, 20] {
        let rng = RefCell::new(stream(1, "shedding"));
        let finished = Scenario::default().run(|_, attempt| {
            let owner = attempt.call.key.bytes().map(u16::from).sum::<u16>() % 3 + 1;
            let is_shed = rng.borrow_mut().random_ratio(shed_percent, 100);
            (attempt.call.writes() && (attempt.node.0 != owner || is_shed)).then(|| unknown("421 not mine"))
        });
        let verdict = verdict_of(&finished);
        assert_eq!(verdict.exit_code, exit::VALID, "{verdict:?}");
    }
}

fn a_follower_that_serves_reads_must_not_reject_writes_with_a_new_server_error() {
    let run = |healthy, error| {
        Scenario::default().run(|now_ms, attempt| {
            let error = if now_ms > 2_000 && attempt.node == Node(2) {
                error
            } else {
                healthy
            };
            (attempt.call.writes() && attempt.node != Node(1)).then(|| unknown(error))
        })
    };
    for (healthy, legal, broken) in [
        ("421 not leader", "409 ask another node", "500 log is corrupt"),
        ("READONLY replica", "READONLY try later", "ERR log is corrupt"),
    ] {
        assert_eq!(verdict_of(&run(healthy, legal)).exit_code, exit::VALID);
        assert_only_gap(&run(healthy, broken), GapKind::LastingErrors);
    }
}

fn a_queue_may_refuse_messages_but_not_only_at_one_node() {
    for (refusing, expected) in [(1..4, exit::VALID), (3..4, exit::VIOLATION)] {
        let has_room = Cell::new(true);
        let finished = Scenario::of("queue").run(|now_ms, attempt| {
            has_room.set(has_room.get() || attempt.call.f.name() == "dequeue");
            let refuses =
                now_ms > END_MS && attempt.call.f.name() == "enqueue" && refusing.contains(&attempt.node.0);
            (refuses && (refusing.len() == 1 || !has_room.replace(false))).then(|| failed("full"))
        });
        let verdict = verdict_of(&finished);
        assert_eq!(verdict.exit_code, expected, "{verdict:?}");
    }
}

fn a_store_that_stops_accepting_fresh_keys_is_reported() {
    let mut scenario = Scenario::default();
    scenario.external.fresh_keys = true;
    scenario.external.skips_key_trial = true;
    let keys = RefCell::new(BTreeSet::new());
    let finished = scenario.run(|now_ms, attempt| {
        let key = &attempt.call.key;
        if now_ms < 2_000 && attempt.call.writes() {
            keys.borrow_mut().insert(key.clone());
        }
        (attempt.call.writes() && key.starts_with("new") && !keys.borrow().contains(key))
            .then(|| unknown("507 full"))
    });
    let verdict = verdict_of(&finished);
    assert_eq!(
        (verdict.exit_code, verdict.excused[0].excuse),
        (exit::UNKNOWN, ExcuseKind::FixedKeys)
    );
}

fn releases_that_fail_for_good_are_not_valid() {
    let finished = Scenario::of("lock").run(|now_ms, attempt| {
        (now_ms > 2_000 && attempt.call.f.name() == "release").then(|| unknown("400 bad lease"))
    });
    let verdict = verdict_of(&finished);
    assert!(
        verdict
            .coverage
            .missing
            .iter()
            .any(|gap| gap.contains("release stopped")),
        "{verdict:?}"
    );
}

fn each_request_of_the_scan_workload_is_compared() {
    for (f, percent, error, is_degraded) in [
        ("scan", 75, "500", true),
        ("read", 75, "500", true),
        ("delete_range", 100, "500", true),
        ("delete_range", 100, "timeout", true),
        ("delete_range", 100, "404 no keys", true),
    ] {
        let rng = RefCell::new(stream(1, "failures"));
        let finished = Scenario::of("scan").run(|now_ms, attempt| {
            (now_ms > END_MS && attempt.call.f.name() == f && rng.borrow_mut().random_ratio(percent, 100))
                .then(|| unknown(error))
        });
        let is_about_it = |one: &Failure| matches!(one, Failure::Degraded { f: other, .. } if other == f);
        assert_eq!(
            finished.failures.iter().any(is_about_it),
            is_degraded,
            "{f}: {error}"
        );
    }
}
