//! Minimal scenarios that expose mutants.

use perjury_systems::api::{Request, Session};

use super::Bed;
use crate::bed::{read, write};

/// Asserts that the scenario violates `invariant` with the mutant, and no invariant without it.
fn assert_detected(
    mutant: &str,
    nodes: u16,
    settings: &[(&str, &str)],
    invariant: &str,
    scenario: impl Fn(&mut Bed),
) {
    let mut correct = Bed::new(nodes, 0, settings, None);
    scenario(&mut correct);
    assert_eq!(correct.invariant_violation, None);
    let mut mutated = Bed::new(nodes, 0, settings, Some(mutant));
    scenario(&mut mutated);
    let invariant_violation = mutated.broken().unwrap_or_default();
    assert!(
        invariant_violation.contains(invariant),
        "{mutant}: {invariant_violation:?}"
    );
}

#[test]
fn wrong_truncation_is_detected_when_an_isolated_leader_rejoins() {
    for (mutant, invariant) in [("diff-without-trunc", "Z-I"), ("trunc-one-too-many", "Z-I4")] {
        assert_detected(mutant, 3, &[], invariant, |bed| {
            bed.run(300);
            for value in 0..3 {
                bed.complete(3, write("x", value));
            }
            bed.isolate(3);
            bed.ask(3, write("x", 9));
            bed.run(800);
            bed.complete(2, write("x", 4));
            bed.heal();
            bed.run(1_500);
        });
    }
}

#[test]
fn commit_without_a_quorum_is_detected() {
    assert_detected("commit-on-half", 3, &[], "Z-I4", |bed| {
        bed.run(300);
        bed.isolate(3);
        bed.ask(3, write("x", 1));
        bed.run(20);
    });
}

#[test]
fn hole_in_the_committed_log_is_detected() {
    // n5 lags, catches up from n3, becomes leader, and synchronises n4.
    assert_detected("committedlog-hole", 5, &[], "Z-I2", |bed| {
        bed.run(300);
        bed.crash(5);
        bed.crash(4);
        bed.run(600);
        for value in 0..3 {
            bed.complete(3, write("x", value));
        }
        bed.start(5);
        bed.run(300);
        bed.crash(3);
        bed.run(600);
        assert_eq!(bed.leader(), Some(5));
        bed.start(4);
        bed.run(300);
        bed.ask(2, write("x", 9));
        bed.run(300);
    });
}

#[test]
fn counter_overflow_into_the_epoch_is_detected() {
    assert_detected(
        "counter-overflow-into-epoch",
        3,
        &[("counter-limit", "3")],
        "Z-I",
        |bed| {
            bed.run(300);
            for value in 0..6 {
                bed.ask(1, write("x", value));
                bed.run(300);
            }
        },
    );
}

#[test]
fn a_read_does_not_overtake_a_write_of_its_session() {
    assert_detected("session-reorder", 3, &[("reads", "local")], "Z-I11", |bed| {
        bed.run(300);
        let session = |sequence| Some(Session { client: 4, sequence });
        for (sequence, command) in [(1, write("x", 1)), (2, read("x"))] {
            let request = Request::new(session(sequence), command);
            bed.send_request(1, request);
        }
        bed.run(100);
    });
}
