//! What counts as recovery and as an outage, for an external cluster of three nodes in virtual time. n2 is down from 1 s to 2 s.

use std::cell::Cell;
use std::collections::BTreeMap;

use perjury_core::Outcome;
use perjury_core::history::PRECONDITION_FAILED;
use perjury_nemesis::Node;
use perjury_runner::{
    Answer, Attempt, ClusterView, DRIVER_TIMEOUT, External, Failover, Failure, Input, RecoveryEvidence,
};
use perjury_workloads::GapKind;

use super::answers::{failed, rejected, unknown};
use super::scenario::{END_MS, Scenario, assert_only_gap, verdict_of};
use super::toy::MS;

tests! {
    []: a_healthy_cluster_has_evidence_for_each_node_and_a_write,
        a_node_that_is_not_ready_has_not_recovered_although_it_serves,
        follower_has_recovered_only_if_its_rejection_matches_a_healthy_follower,
        the_rejections_of_followers_do_not_hide_the_error_of_the_leader,
        a_cluster_that_only_reads_has_not_recovered,
        a_session_stays_at_one_node_during_the_final_reads,
        driver_timeout_is_not_a_system_failure,
        possibly_unhealed_fault_excuses_unavailability,
        a_queue_is_probed_with_recorded_operations,
        outage_needs_a_connected_majority_and_fails_only_above_max_outage,
        an_outage_needs_attempts_at_healthy_nodes_and_may_outlast_the_main_phase,
        only_a_successful_write_ends_an_outage,
        lock_that_is_never_granted_again_leaves_recovery_unproven,
        a_queue_may_be_full_or_wait_for_messages,
        missed_failover_is_recorded;
}

fn a_healthy_cluster_has_evidence_for_each_node_and_a_write() {
    let finished = Scenario::default().run(|_, _| None);
    assert!(
        verdict_of(&finished).failures.is_empty() && verdict_of(&finished).coverage.missing.is_empty(),
        "{finished:?}"
    );
    assert!(finished.has_final_reads && finished.accepted_write);
    let evidence: Vec<_> = finished.recovery.iter().map(|node| node.evidence).collect();
    assert_eq!(evidence, [Some(RecoveryEvidence::Served); 3]);
    let last = finished.history.operations.last().expect("an operation");
    assert_eq!(last.f.name(), "read", "the write is not recorded");
}

fn a_node_that_is_not_ready_has_not_recovered_although_it_serves() {
    let unready = (2_001, Input::Unready([(Node(2), "not ready".to_owned())].into()));
    let run = |inputs| {
        Scenario {
            inputs,
            ..Scenario::default()
        }
        .run(|_, _| None)
    };
    let finished = run(vec![unready.clone()]);
    assert!(
        matches!(&verdict_of(&finished).failures[..], [Failure::DidNotRecover { nodes, .. }] if nodes[0].0 == Node(2)),
        "{finished:?}"
    );
    let finished = run(vec![unready, (END_MS + 4_000, Input::Unready([].into()))]);
    assert_eq!(verdict_of(&finished).failures, []);
    assert_eq!(
        finished
            .recovery
            .last()
            .map(|node| (node.node, node.after.map(|ns| ns.div_ceil(100 * MS)))),
        Some((Node(2), Some(40)))
    );
}

fn follower_has_recovered_only_if_its_rejection_matches_a_healthy_follower() {
    let run = |later: Answer, has_ready_check| {
        let mut scenario = Scenario::default();
        scenario.external.has_ready_check = has_ready_check;
        scenario.run(move |now_ms, attempt| match attempt.node {
            Node(1) => None,
            Node(2) if now_ms > 3_000 => Some(later.clone()),
            _ => Some(unknown("HTTP 421 ask 127.0.0.1:70")),
        })
    };
    for finished in [
        run(unknown("HTTP 500 ask 127.0.0.1:70"), false),
        run(unknown("connect timed out"), false),
        // Neither `ready` nor a `fail` rule explains another error.
        run(unknown("HTTP 500 log is corrupt"), true),
        run(unknown("HTTP 421 log is corrupt"), true),
        run(rejected(), false),
    ] {
        assert_only_gap(&finished, GapKind::RecoveryNotShown);
    }
    for finished in [
        run(unknown("HTTP 421 ask again after the election timeout"), false),
        run(unknown("HTTP 421 ask 127.0.0.2:81"), false),
        run(unknown("HTTP 421 ask 127.0.0.2:81"), true),
    ] {
        assert!(
            verdict_of(&finished).failures.is_empty() && verdict_of(&finished).coverage.missing.is_empty(),
            "{finished:?}"
        );
        let second = finished.recovery.iter().find(|node| node.node == Node(2));
        assert_eq!(
            second.and_then(|node| node.evidence),
            Some(RecoveryEvidence::Rejected)
        );
    }
}

fn the_rejections_of_followers_do_not_hide_the_error_of_the_leader() {
    let finished = Scenario::default().run(|now_ms, attempt| {
        (now_ms >= 2_000 && attempt.call.writes()).then(|| match attempt.node {
            Node(2) => unknown("no quorum"),
            _ => unknown("not the leader"),
        })
    });
    let failure = verdict_of(&finished).failures[0].to_string();
    assert!(failure.ends_with(": no quorum; not the leader"), "{failure}");
}

fn a_cluster_that_only_reads_has_not_recovered() {
    let run = |until_ms, has_own_operations| {
        let mut scenario = Scenario::default();
        scenario.external.has_own_operations = has_own_operations;
        scenario.run(|now_ms, attempt| {
            ((2_000..until_ms).contains(&now_ms) && attempt.call.writes()).then(rejected)
        })
    };
    let finished = run(u64::MAX, false);
    assert!(
        matches!(
            verdict_of(&finished).failures[..],
            [Failure::NoWriteAccepted { .. }]
        ),
        "{finished:?}"
    );
    assert!(run(END_MS + 4_000, false).accepted_write);
    assert_only_gap(&run(u64::MAX, true), GapKind::RecoveryNotShown);
}

fn a_session_stays_at_one_node_during_the_final_reads() {
    let mut scenario = Scenario::default();
    scenario.external.pins_clients = true;
    let mut nodes = BTreeMap::new();
    for operation in scenario.run(|_, _| None).history.operations {
        assert_eq!(
            *nodes.entry(operation.process).or_insert(operation.node.clone()),
            operation.node
        );
    }
}

fn driver_timeout_is_not_a_system_failure() {
    type IsSilent = fn(&Attempt) -> bool;
    let cases: [IsSilent; 3] = [
        |_| true,
        |attempt| &*attempt.call.key != "probe",
        |attempt| attempt.call.writes(),
    ];
    for is_silent in cases {
        let run = |error| {
            Scenario::default()
                .run(|now_ms, attempt| (now_ms > 3_000 && is_silent(attempt)).then(|| unknown(error)))
        };
        assert_only_gap(&run(DRIVER_TIMEOUT), GapKind::DriverTimeout);
        assert_ne!(verdict_of(&run("timeout")).failures, []);
    }
}

fn possibly_unhealed_fault_excuses_unavailability() {
    let run = |input, is_down: bool| {
        let inputs = vec![(2_000, input)];
        Scenario {
            inputs,
            ..Scenario::default()
        }
        .run(|now_ms, attempt| (is_down && now_ms > 1_000 && attempt.node == Node(2)).then(rejected))
    };
    assert_only_gap(
        &run(Input::HealUnconfirmed(String::new()), true),
        GapKind::FaultNotUndone,
    );
    assert_eq!(
        run(Input::HealUnconfirmed(String::new()), false)
            .coverage
            .gap_kinds,
        []
    );
    let finished = run(Input::HealIncomplete(String::new()), false);
    assert_only_gap(&finished, GapKind::FaultNotUndone);
    assert!(!finished.has_final_reads);
}

fn a_queue_is_probed_with_recorded_operations() {
    let mut scenario = Scenario::of("queue");
    scenario.external.probes_with_writes = true;
    let finished = scenario.run(|now_ms, attempt| {
        assert!(now_ms < 1_000 || &*attempt.call.key != "probe");
        (attempt.node == Node(2) && (END_MS..END_MS + 1_000).contains(&now_ms)).then(rejected)
    });
    assert!(
        finished
            .recovery
            .iter()
            .all(|node| node.evidence == Some(RecoveryEvidence::Served)),
        "{finished:?}"
    );
    let late = finished
        .history
        .operations
        .iter()
        .filter(|one| one.invoked.time > (END_MS + 500) * MS);
    let outcomes: Vec<_> = late
        .filter(|one| one.node.as_deref() == Some("n2"))
        .map(|one| one.completion.outcome)
        .collect();
    assert_eq!(
        (outcomes.first(), outcomes.last()),
        (Some(&Outcome::Fail), Some(&Outcome::Ok))
    );
}

fn outage_needs_a_connected_majority_and_fails_only_above_max_outage() {
    let run = |targets, roles: &[&[u16]], max_outage_ms| {
        let mut scenario = Scenario {
            targets,
            heal_ms: 4_000,
            ..Scenario::default()
        };
        scenario.external.max_outage_ms = max_outage_ms;
        scenario.external.roles = roles
            .iter()
            .map(|role| role.iter().copied().map(Node).collect())
            .collect();
        let finished = scenario.run(|now_ms, _| (1_000..4_500).contains(&now_ms).then(|| unknown("timeout")));
        let outage = finished.availability.longest_outage.expect("writes failed");
        (
            (outage.lasted_ns + 250 * MS) / (500 * MS) * 500,
            verdict_of(&finished).failures.len(),
        )
    };
    assert_eq!(run(r#""n2""#, &[], None), (3_500, 0));
    assert_eq!(run(r#""n2""#, &[], Some(4_000)), (3_500, 0));
    assert_eq!(run(r#""n2""#, &[], Some(3_000)), (3_500, 1));
    assert_eq!(run(r#""n2", "n3""#, &[], Some(3_000)), (500, 0));
    assert_eq!(run(r#""n2""#, &[&[1, 3], &[2]], Some(3_000)), (500, 0));
}

fn an_outage_needs_attempts_at_healthy_nodes_and_may_outlast_the_main_phase() {
    let guaranteed = || {
        let mut scenario = Scenario {
            heal_ms: 4_000,
            ..Scenario::default()
        };
        scenario.external.max_outage_ms = Some(2_000);
        scenario
    };
    let unanswered = guaranteed().run(|now_ms, attempt| {
        let error = if attempt.node == Node(2) {
            "timeout"
        } else {
            DRIVER_TIMEOUT
        };
        (1_000..4_000).contains(&now_ms).then(|| unknown(error))
    });
    assert_only_gap(&unanswered, GapKind::OutageNotProven);
    let late = guaranteed().run(|now_ms, attempt| {
        ((END_MS - 1_000..END_MS + 1_800).contains(&now_ms) && attempt.call.writes()).then(rejected)
    });
    assert!(
        matches!(verdict_of(&late).failures[..], [Failure::Outage { .. }]),
        "{late:?}"
    );
}

fn only_a_successful_write_ends_an_outage() {
    let run = |workload| {
        let mut scenario = Scenario::of(workload);
        scenario.external.max_outage_ms = Some(2_000);
        scenario.run(|now_ms, attempt| match attempt.call.f.name() {
            _ if !(2_100..5_500).contains(&now_ms) => None,
            "read" | "dequeue" | "release" => None,
            "cas" | "acquire" if now_ms % 1_000 < 100 => Some(failed(PRECONDITION_FAILED)),
            _ => Some(rejected()),
        })
    };
    for workload in ["cas", "queue"] {
        let failures = verdict_of(&run(workload)).failures.clone();
        assert!(
            matches!(failures[..], [Failure::Outage { .. }]),
            "{workload}: {failures:?}"
        );
    }
    assert_only_gap(&run("lock"), GapKind::OutageNotProven);
}

fn lock_that_is_never_granted_again_leaves_recovery_unproven() {
    let held = || failed(PRECONDITION_FAILED);
    let finished = Scenario::of("lock")
        .run(|now_ms, attempt| (now_ms > 3_000 && attempt.call.f.name() == "acquire").then(held));
    assert_only_gap(&finished, GapKind::RecoveryNotShown);
}

fn a_queue_may_be_full_or_wait_for_messages() {
    let queue = || {
        let mut scenario = Scenario::of("queue");
        scenario.external.probes_with_writes = true;
        scenario
    };
    let is_full = Cell::new(true);
    let full = queue().run(|now_ms, attempt| {
        let is_enqueue = attempt.call.f.name() == "enqueue";
        is_full.set(is_full.get() && (is_enqueue || now_ms <= END_MS + 10));
        (now_ms > 3_000 && is_enqueue && is_full.get()).then(rejected)
    });
    assert!(full.failures.is_empty() && full.accepted_write, "{full:?}");
    let waits = queue().run(|now_ms, attempt| {
        (now_ms > END_MS && attempt.call.f.name() == "dequeue").then(|| unknown("timeout"))
    });
    assert_only_gap(&waits, GapKind::RecoveryNotShown);
}

fn missed_failover_is_recorded() {
    let view = |leader| {
        Input::View(ClusterView {
            leader: Some((Node(leader), 0)),
            up: Vec::new(),
        })
    };
    let run = |takeover_ms: u64| {
        let scenario = Scenario {
            external: External {
                reports_leader: true,
                failover: Failover::WithinMs(2_000),
                ..External::default()
            },
            heal_ms: 4_000,
            inputs: vec![(0, view(2)), (takeover_ms, view(1))],
            ..Scenario::default()
        };
        scenario
            .run(|now_ms, _| (1_000..takeover_ms).contains(&now_ms).then(|| unknown("timeout")))
            .observations
            .availability
    };
    let (timely, late) = (run(2_000), run(4_100));
    assert_eq!((timely.failovers.len(), timely.missed_failovers.len()), (1, 0));
    let missed: Vec<_> = late
        .missed_failovers
        .iter()
        .map(|one| (one.fault, one.waited_ns))
        .collect();
    assert_eq!(missed, [(1, 3_000 * MS)]);
}
