//! PBFT in the simulator: correct with f Byzantine nodes but not with f + 1; mutant detection and determinism.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::campaign;
use perjury_runner::Options;
use perjury_simulator::{Outcome, RunOptions, Setup, run};
use perjury_systems::NodeId;
use perjury_systems::pbft::MUTANTS;
use perjury_systems::traitor::Lie;

tests! {
    []: tolerates_f_consecutive_byzantine_primaries,
        a_cluster_that_is_slower_than_its_timeout_settles_in_a_view,
        f_plus_one_byzantine_nodes_cause_a_client_visible_violation,
        swarm_has_no_false_positives,
        swarm_runs_are_deterministic,
        every_mutant_is_found,
        latency_above_the_client_timeout_is_no_violation,
        abandoned_probes_do_not_block_recovery;
}

/// A run without other faults, in which the first `traitors` primaries are Byzantine.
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
    .expect("a valid setup")
}

fn tolerates_f_consecutive_byzantine_primaries() {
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
    let outcome = run(&setup, &RunOptions::default()).expect("a valid setup");
    assert_eq!(outcome.violations, []);
    assert!(outcome.marks["LeftView"] <= 4 * 8, "{:?}", outcome.marks);
}

fn f_plus_one_byzantine_nodes_cause_a_client_visible_violation() {
    let violations = run_with_traitors(4, 2, Lie::Contradict, false).violations;
    assert!(
        violations.iter().any(|violation| violation.is_black_box()),
        "{violations:?}"
    );
}

fn swarm_has_no_false_positives() {
    campaigns::assert_no_false_positives(campaign("pbft", size(4, 80)), 0);
}

fn swarm_runs_are_deterministic() {
    campaigns::assert_deterministic("pbft");
}

fn every_mutant_is_found() {
    campaigns::assert_detected(MUTANTS.iter().map(|bug| bug.name), 1_000);
}

fn latency_above_the_client_timeout_is_no_violation() {
    let options = Options {
        nodes: 4,
        concurrency: 4,
        time_limit_ms: 1_000,
        request_timeout_ms: 100,
        ..Options::default()
    };
    let mut setup = Setup::new("pbft", "set", options);
    setup.network_profile.latency_us = 40_000;
    let outcome = run(&setup, &RunOptions::default()).expect("a valid setup");
    assert_eq!(
        (outcome.violations, outcome.summary.harness_errors.clone()),
        (vec![], vec![])
    );
}

fn abandoned_probes_do_not_block_recovery() {
    let mut one = campaign("pbft", 1);
    one.swarm.nemesis = "all,traitors".into();
    one.first_seed = 77_701;
    assert_eq!(campaigns::hunt(&one).found, []);
}
