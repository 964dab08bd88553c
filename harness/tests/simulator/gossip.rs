//! Gossip in the simulator: false positives, mutant detection, determinism and scalability.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::campaign;
use perjury_runner::Options;
use perjury_simulator::{RunOptions, Setup, Swarm, run};
use perjury_systems::gossip::MUTANTS;

tests! {
    []: swarm_has_no_false_positives,
        every_mutant_is_detected,
        swarm_runs_are_deterministic,
        member_lists_alone_reveal_failure_detector_bugs,
        per_node_traffic_does_not_grow_with_cluster_size,
        packets_delayed_past_the_heal_do_not_fail_convergence;
}

fn swarm_has_no_false_positives() {
    campaigns::assert_no_false_positives(campaign("gossip", size(8, 300)), 0);
}

fn every_mutant_is_detected() {
    campaigns::assert_detected(MUTANTS.iter().map(|bug| bug.name), 500);
}

fn swarm_runs_are_deterministic() {
    campaigns::assert_deterministic("gossip");
}

fn member_lists_alone_reveal_failure_detector_bugs() {
    for bug in MUTANTS
        .iter()
        .filter(|bug| ["G13", "G17", "G24"].contains(&bug.id))
        .take(size(1, 3))
    {
        let mut black_box = campaign("gossip", 500);
        black_box.swarm = Swarm::for_mutant(black_box.swarm.base, bug);
        black_box.invariants = false;
        let found = format!("{:?}", campaigns::hunt(&black_box).found);
        assert!(found.contains("failure detection"), "{}: {found}", bug.name);
    }
}

/// Messages per node and second in an idle cluster.
fn traffic(nodes: u16) -> f64 {
    let options = Options {
        nodes,
        concurrency: 1,
        rate: 0.1,
        time_limit_ms: 3_000,
        seed: 1,
        ..Options::default()
    };
    let setup = Setup::new("gossip", "register", options);
    let outcome = run(&setup, &RunOptions::default()).expect("a valid setup");
    assert!(outcome.is_clean(), "{nodes}: {:?}", outcome.violations);
    let (sent, _) = outcome.packets;
    sent as f64 / (outcome.virtual_ns as f64 / 1e9) / f64::from(nodes)
}

fn per_node_traffic_does_not_grow_with_cluster_size() {
    let nodes = size(100, 1_000);
    let (few, many) = (traffic(10), traffic(nodes));
    assert!(
        many < 1.1 * few,
        "{few:.1} messages a second of 10 nodes, {many:.1} of {nodes}"
    );
}

fn packets_delayed_past_the_heal_do_not_fail_convergence() {
    let mut one = campaign("gossip", 1);
    one.first_seed = 71_342;
    assert!(campaigns::hunt(&one).is_clean());
}
