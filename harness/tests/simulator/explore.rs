//! Model checking of tiny Raft clusters.

use perjury_simulator::explore::{
    Bounds, ClientOperation, DiskModel, Exploration, ExploreResult, Limits, explore,
};

tests! {
    []: symmetry_reduction_covers_the_same_states,
        memoization_does_not_change_the_result,
        mutants_are_detected_by_a_shortest_path,
        black_box_mode_detects_stale_reads,
        path_lists_the_steps_up_to_the_violation,
        exploration_stops_at_the_state_limit_or_on_request,
        unsupported_explorations_are_rejected_with_a_reason;
}

fn bounds(nodes: u16, elections: u8, operations: &[ClientOperation]) -> Bounds {
    Bounds {
        nodes,
        elections,
        operations: operations.to_vec(),
        ..Bounds::default()
    }
}

fn with_a_crash(bounds: Bounds) -> Bounds {
    Bounds {
        crashes: 1,
        disk: DiskModel::Later,
        ..bounds
    }
}

#[track_caller]
fn run_exploration(exploration: &Exploration) -> ExploreResult {
    explore(exploration, &mut |_| true).expect("it can be explored")
}

/// Asserts which property a mutant violates, and the length of the shortest path to the violation.
#[track_caller]
fn assert_shortest_violation(mutant: &str, bounds: Bounds, property: &str, steps: usize) {
    let mut exploration = Exploration::new("raft", bounds);
    exploration.mutant = Some(mutant.to_owned());
    for symmetry in [true, false] {
        exploration.symmetry = symmetry;
        let result = run_exploration(&exploration);
        assert!(!result.exhausted);
        let violation = result
            .violation
            .unwrap_or_else(|| panic!("{mutant} is not found"));
        assert_eq!(violation.property, property, "{mutant}: {}", violation.what);
        assert_eq!(violation.steps.len(), steps, "{mutant}: {:#?}", violation.steps);
    }
}

fn symmetry_reduction_covers_the_same_states() {
    let cases = [
        bounds(2, 1, &[ClientOperation::Write, ClientOperation::Read]),
        bounds(2, 2, &[]),
        bounds(3, 1, &[]),
        with_a_crash(bounds(2, 1, &[ClientOperation::Write])),
        Bounds {
            duplicates: 1,
            heartbeats: 1,
            ..bounds(2, 1, &[])
        },
    ];
    for bounds in cases {
        let mut exploration = Exploration::new("raft", bounds.clone());
        let folded = run_exploration(&exploration);
        exploration.symmetry = false;
        let unfolded = run_exploration(&exploration);
        for result in [&folded, &unfolded] {
            assert!(result.exhausted, "{bounds:?}");
            assert_eq!(result.violation, None, "{bounds:?}");
        }
        assert_eq!(folded.unfolded, unfolded.seen.states, "{bounds:?}");
        assert_eq!(unfolded.unfolded, unfolded.seen.states, "{bounds:?}");
        assert_eq!(folded.seen.depth, unfolded.seen.depth, "{bounds:?}");
        assert!(folded.seen.states < unfolded.seen.states, "{bounds:?}");
    }
}

fn memoization_does_not_change_the_result() {
    for bounds in [
        bounds(2, 1, &[ClientOperation::Write]),
        with_a_crash(bounds(2, 1, &[])),
        bounds(3, 1, &[]),
    ] {
        let mut exploration = Exploration::new("raft", bounds.clone());
        exploration.limits.states = 4_000;
        let memoized = run_exploration(&exploration);
        exploration.memo = false;
        let computed = run_exploration(&exploration);
        let counts = |result: &ExploreResult| {
            (
                result.seen.states,
                result.seen.steps,
                result.seen.depth,
                result.exhausted,
            )
        };
        assert_eq!(counts(&memoized), counts(&computed), "{bounds:?}");
    }
}

fn mutants_are_detected_by_a_shortest_path() {
    assert_shortest_violation("double-vote", bounds(3, 2, &[]), "R-I7", 3);
    assert_shortest_violation("vote-not-durable", with_a_crash(bounds(2, 1, &[])), "R-I7", 3);
    assert_shortest_violation("term-not-durable", with_a_crash(bounds(2, 1, &[])), "R-I7", 3);
    assert_shortest_violation(
        "append-ack-before-fsync",
        with_a_crash(bounds(2, 1, &[])),
        "R-I6",
        8,
    );
    assert_shortest_violation("vote-skip-log-check", bounds(3, 2, &[]), "R-I4", 8);
}

fn black_box_mode_detects_stale_reads() {
    let mut exploration = Exploration::new(
        "raft",
        bounds(2, 1, &[ClientOperation::Write, ClientOperation::Read]),
    );
    exploration.black_box = true;
    assert!(run_exploration(&exploration).exhausted);
    exploration.mutant = Some("read-local-at-any-node".to_owned());
    let violation = run_exploration(&exploration)
        .violation
        .expect("a follower answers with an old value");
    assert_eq!(violation.property, "linearizability");
    let last = violation.steps.last().expect("steps");
    assert!(
        last.contains("client 2 asks") && last.contains("responds to client 2"),
        "{last}"
    );
}

fn path_lists_the_steps_up_to_the_violation() {
    let mut exploration = Exploration::new("raft", bounds(3, 2, &[]));
    exploration.mutant = Some("double-vote".to_owned());
    let violation = run_exploration(&exploration).violation.expect("it is found");
    assert!(
        violation.steps[0].contains("the Election timer fires"),
        "{:#?}",
        violation.steps
    );
    assert!(
        violation.steps[2].contains("receives from"),
        "{:#?}",
        violation.steps
    );
    assert_eq!(
        run_exploration(&exploration).violation,
        Some(violation),
        "exploration is deterministic"
    );
}

fn exploration_stops_at_the_state_limit_or_on_request() {
    let mut exploration = Exploration::new("raft", bounds(3, 2, &[ClientOperation::Write]));
    exploration.limits = Limits {
        states: 5_000,
        ..Limits::default()
    };
    let result = run_exploration(&exploration);
    assert!(!result.exhausted && result.violation.is_none());
    assert!(
        result.seen.states >= 5_000 && result.seen.states < 50_000,
        "{:?}",
        result.seen
    );
    exploration.limits = Limits::default();
    let stopped = explore(&exploration, &mut |seen| seen.states < 5_000).expect("it can be explored");
    assert_eq!(stopped.seen, result.seen);
}

fn unsupported_explorations_are_rejected_with_a_reason() {
    let error_of = |change: &dyn Fn(&mut Exploration)| {
        let mut exploration = Exploration::new("raft", Bounds::default());
        change(&mut exploration);
        explore(&exploration, &mut |_| true)
            .expect_err("it cannot be explored")
            .to_string()
    };
    let set = |name: &str, value: &str| {
        let (name, value) = (name.to_owned(), value.to_owned());
        move |exploration: &mut Exploration| {
            exploration.settings.insert(name.clone(), value.clone());
        }
    };
    for (message, reason) in [
        (error_of(&set("prevote", "on")), "does not model time"),
        (error_of(&set("reads", "lease")), "does not model time"),
        (error_of(&set("heartbeat", "1")), "unknown raft setting"),
        (error_of(&|one| one.system = "zab".to_owned()), "raft"),
        (
            error_of(&|one| one.mutant = Some("no-such-bug".to_owned())),
            "no-such-bug",
        ),
        (error_of(&|one| one.bounds.nodes = 6), "expected 1 to 5"),
    ] {
        assert!(message.contains(reason), "{message:?} does not say {reason:?}");
    }
}
