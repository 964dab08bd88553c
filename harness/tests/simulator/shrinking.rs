//! Shrinking never invents a failure: a shrunk run passes without its mutant.

use perjury_simulator::{RunOptions, Setup, ShrinkBudget, Violation, run, shrink};
use perjury_systems::registry::SYSTEMS;

use crate::simulator::campaigns;

tests! {
    []: selected_shrunk_runs_pass_without_their_mutants,
        stalled_quorum_shrinks_and_reports_each_nodes_state;
    ..[test!("every_shrunk_run_passes_without_its_mutant", every_shrunk_run_passes_without_its_mutant).manual()];
}

/// The violations that remain in a shrunk run once its mutant is removed. `None` if the hunt found no run to shrink.
fn violations_without_mutant(
    mutant: &str,
    first_seed: u64,
    runs: u64,
    budget: ShrinkBudget,
) -> Option<Vec<String>> {
    let mut campaign = campaigns::campaign_against(mutant, runs);
    campaign.first_seed = first_seed;
    let found = campaigns::hunt(&campaign).found.into_iter().next()?;
    let small = shrink(&found.setup, true, budget, &|| false, &mut |_, _| {});
    let setup = Setup {
        mutant: None,
        ..small.expect("a valid setup").expect("it fails").setup
    };
    let control = run(&setup, &RunOptions::default()).expect("a valid setup");
    Some(control.violations.iter().map(ToString::to_string).collect())
}

fn selected_shrunk_runs_pass_without_their_mutants() {
    let budget = ShrinkBudget {
        events: crate::size::size(60_000, 300_000),
        noises: 1,
    };
    for (mutant, seed) in campaigns::first(
        1,
        [
            ("gossip/biased-peer-selection", 1),
            ("nwr/wish-ignored", 7),
            ("paxos/lease-drift-ignored", 1),
            ("pbft/request-not-authenticated", 38),
        ],
    ) {
        assert_eq!(
            violations_without_mutant(mutant, seed, 200, budget),
            Some(Vec::new()),
            "{mutant}"
        );
    }
}

/// It runs only with `--ignored`: it takes minutes; PERJURY_TEST_SEED, PERJURY_TEST_RUNS and PERJURY_TEST_ONLY vary it.
fn every_shrunk_run_passes_without_its_mutant() {
    let only = std::env::var("PERJURY_TEST_ONLY").unwrap_or_default();
    let budget = ShrinkBudget {
        events: 150_000,
        noises: 1,
    };
    let mutants = SYSTEMS.iter().flat_map(|system| system.mutants);
    let (mut shrunk, mut wrong) = (0, Vec::new());
    for mutant in mutants.filter(|mutant| mutant.name.contains(&only)) {
        let failures = violations_without_mutant(
            mutant.name,
            campaigns::env_or("PERJURY_TEST_SEED", 1),
            500,
            budget,
        );
        println!("{}: {failures:?}", mutant.name);
        shrunk += usize::from(failures.is_some());
        wrong.extend(
            failures
                .filter(|failures| !failures.is_empty())
                .map(|_| mutant.name),
        );
    }
    assert!(
        shrunk > 0 && wrong.is_empty(),
        "of {shrunk} shrunk runs, these fail without their mutants: {wrong:?}"
    );
}

fn stalled_quorum_shrinks_and_reports_each_nodes_state() {
    let campaign = campaigns::campaign_against("raft/commit-scan-stops-at-old-term", 200);
    let found = campaigns::hunt(&campaign).found.remove(0);
    let small = shrink(
        &found.setup,
        true,
        campaigns::shrink_budget(),
        &|| false,
        &mut |_, _| {},
    );
    let small = small.expect("a valid setup").expect("it fails");
    let (before, after) = (small.before, small.size);
    assert!(
        after.actions <= 2 && after.operations * 5 <= before.operations,
        "{before:?} {after:?}"
    );
    let Violation::Stalled {
        quorum, obstacles, ..
    } = &small.outcome.violations[0]
    else {
        panic!("{:?}", small.outcome.violations)
    };
    assert!(obstacles.iter().map(|(node, _)| node).eq(quorum), "{obstacles:?}");
}
