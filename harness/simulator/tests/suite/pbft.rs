//! PBFT in the simulator: never accused with up to f traitors, broken by one more; planted bugs found; deterministic.

use crate::campaigns;
use crate::size::size;

use campaigns::campaign;
use perjury_runner::Options;
use perjury_simulator::{Outcome, RunOptions, Setup, run};
use perjury_systems::NodeId;
use perjury_systems::pbft::MUTANTS;
use perjury_systems::traitor::Lie;

/// A run without other faults, in which the first primaries are the traitors.
fn run_with_traitors(nodes: u16, traitors: u16, lie: Lie, invariants: bool) -> Outcome {
    let options = Options {
        nodes,
        time_limit_ms: 3_000,
        rate: 30.0,
        seed: 1,
        ..Options::default()
    };
    let mut setup = Setup::new("pbft", "register", options);
    setup.traitors = (1..=traitors).map(|node| (NodeId(node), lie)).collect();
    run(
        &setup,
        &RunOptions {
            invariants,
            ..RunOptions::default()
        },
    )
    .expect("it can be run")
}

#[test]
fn every_node_serves_whatever_f_primaries_in_a_row_do() {
    for (nodes, traitors) in campaigns::first(1, [(4, 1), (1, 0), (3, 0), (6, 1), (7, 2)]) {
        for lie in Lie::ALL {
            let outcome = run_with_traitors(nodes, traitors, lie, true);
            assert_eq!(outcome.violations, [], "{nodes} nodes, {lie}");
            assert_eq!(
                outcome.finished.recovery.len(),
                usize::from(nodes),
                "{nodes} nodes, {lie}"
            );
        }
    }
}

#[test]
fn a_cluster_that_is_slower_than_its_timeout_settles_in_a_view() {
    let options = Options {
        nodes: 4,
        concurrency: 1,
        request_timeout_ms: 5_000,
        ..Options::default()
    };
    let mut setup = Setup::new("pbft", "register", options);
    setup.settings.insert("view-timeout-ms".into(), "200".into());
    setup.network_profile.latency_us = 100_000;
    let outcome = run(&setup, &RunOptions::default()).expect("it can be run");
    assert_eq!(outcome.violations, []);
    assert!(outcome.marks["LeftView"] <= 4 * 8, "{:?}", outcome.marks);
}

#[test]
fn one_traitor_too_many_deceives_clients() {
    let violations = run_with_traitors(4, 2, Lie::Contradict, false).violations;
    assert!(
        violations.iter().any(|violation| violation.is_black_box()),
        "{violations:?}"
    );
}

#[test]
fn correct_pbft_is_never_accused_in_a_swarm() {
    campaigns::never_accused(campaign("pbft", size(4, 80)), 0);
}

#[test]
fn a_swarm_run_is_the_same_every_time() {
    campaigns::same_every_time("pbft");
}

#[test]
fn every_mutant_is_found() {
    campaigns::found(MUTANTS.iter().map(|bug| bug.name), 1_000);
}

#[test]
fn a_cluster_that_is_slower_than_its_clients_patience_is_not_accused() {
    let options = Options {
        nodes: 4,
        concurrency: 4,
        time_limit_ms: 1_000,
        request_timeout_ms: 100,
        ..Options::default()
    };
    let mut setup = Setup::new("pbft", "set", options);
    setup.network_profile.latency_us = 40_000;
    let outcome = run(&setup, &RunOptions::default()).expect("it can be run");
    assert_eq!(
        (outcome.violations, outcome.summary.harness_errors.clone()),
        (vec![], vec![])
    );
}

#[test]
fn abandoned_probes_do_not_keep_a_cluster_from_serving() {
    let mut one = campaign("pbft", 1);
    one.swarm.nemesis = "all,traitors".into();
    one.first_seed = 77_701;
    assert_eq!(campaigns::hunt(&one).found, []);
}
