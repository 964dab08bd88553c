//! Counterexamples show the cause: the event in which a mutant first changed a decision on the path to the violation.

use std::collections::BTreeSet;

use perjury_simulator::{RunOptions, Sentence, Setup, ShrinkBudget, ViolationKind, run, shrink, story};
use perjury_systems::registry::SYSTEMS;

use crate::simulator::campaigns;

tests! {
    []: the_first_ten_lines_show_where_a_mutant_first_decided_differently;
    ..[test!("over_a_third_of_counterexamples_show_their_cause", over_a_third_of_counterexamples_show_their_cause).manual()];
}

/// The shrunk form of the first run that violates a safety property.
fn shrunk_run(mutant: &str, runs: u64) -> Option<Setup> {
    let found = campaigns::hunt(&campaigns::campaign_against(mutant, runs))
        .found
        .into_iter()
        .next()?;
    if found.violations[0].kind() == ViolationKind::Liveness {
        return None;
    }
    let budget = ShrinkBudget {
        events: 150_000,
        noises: 1,
    };
    Some(
        shrink(&found.setup, true, budget, &|| false, &mut |_, _| {})
            .ok()??
            .setup,
    )
}

/// Whether the counterexample's first ten lines show the cause. `None` if the cause is the violating event itself,
/// which is always shown.
fn shows_cause(setup: &Setup) -> Option<bool> {
    let options = RunOptions {
        transcript: Some((0, u64::MAX)),
        ..RunOptions::default()
    };
    let outcome = run(setup, &options).expect("a valid setup");
    let last = outcome.transcript.last()?;
    outcome
        .violations
        .iter()
        .find_map(|violation| violation.invariant_violation())?;
    // The happens-before past of the last event.
    let (mut nodes, mut past) = (BTreeSet::new(), BTreeSet::from([last.event]));
    for line in outcome.transcript.iter().rev() {
        if past.contains(&line.event) || nodes.contains(&line.node) {
            nodes.insert(line.node);
            past.extend(line.cause.into_iter().chain([line.event]));
        }
    }
    let first = *outcome
        .mutated_events
        .iter()
        .find(|event| past.contains(event))
        .filter(|event| **event != last.event)?;
    let shown = story(setup, true, 40).expect("a valid setup");
    let mut lines = outcome.transcript.iter().filter(|line| line.event == first);
    Some(lines.any(|line| shown[..shown.len().min(10)].contains(&Sentence::from(line))))
}

fn the_first_ten_lines_show_where_a_mutant_first_decided_differently() {
    for mutant in campaigns::first(
        1,
        [
            "raft/snapshot-omits-sessions",
            "raft/truncate-on-any-append",
            "raft/vote-skip-log-check",
            "raft/append-ack-before-fsync",
            "raft/readindex-before-term-commit",
            "paxos/prepare-from-last-accepted",
            "zab/diff-without-trunc",
            "zab/epoch-reused",
            "nwr/tag-counter-volatile",
            "pbft/quorum-2f",
        ],
    ) {
        assert_eq!(
            shows_cause(&shrunk_run(mutant, 100).expect(mutant)),
            Some(true),
            "{mutant}"
        );
    }
}

/// It runs only with `--ignored`: it takes minutes; PERJURY_TEST_SEED varies it.
fn over_a_third_of_counterexamples_show_their_cause() {
    let mutants = SYSTEMS.iter().flat_map(|system| system.mutants);
    let results =
        mutants.filter_map(|mutant| Some((mutant.name, shows_cause(&shrunk_run(mutant.name, 40)?)?)));
    let (shown, missed): (Vec<_>, Vec<_>) = results
        .inspect(|result| println!("{result:?}"))
        .partition(|(_, shown)| *shown);
    println!("{} of {}", shown.len(), shown.len() + missed.len());
    assert!(2 * shown.len() > missed.len(), "less than a third");
}
