//! Basic Paxos and Multi-Paxos in the simulator: false positives, mutant detection and determinism.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::campaign;
use perjury_systems::paxos::{basic, multi};

tests! {
    []: basic_paxos_swarm_has_no_false_positives,
        multi_paxos_swarm_has_no_false_positives,
        basic_paxos_mutants_are_detected,
        multi_paxos_mutants_are_detected,
        swarm_runs_are_deterministic;
}

/// Mutants that need more runs than a test can afford.
const RARE: [&str; 3] = [
    "paxos/accepted-replies-not-matched-to-ballot",
    "paxos/lease-drift-ignored",
    "paxos/amnesiac-acceptor-votes",
];

fn basic_paxos_swarm_has_no_false_positives() {
    campaigns::assert_no_false_positives(campaign("basic-paxos", size(6, 200)), 0);
}

fn multi_paxos_swarm_has_no_false_positives() {
    campaigns::assert_no_false_positives(campaign("paxos", size(6, 150)), 2);
}

fn basic_paxos_mutants_are_detected() {
    campaigns::assert_detected(basic::MUTANTS.iter().map(|bug| bug.name), 60);
}

fn multi_paxos_mutants_are_detected() {
    let bugs = multi::MUTANTS.iter().map(|bug| bug.name);
    campaigns::assert_detected(bugs.filter(|name| !RARE.contains(name)), 60);
}

fn swarm_runs_are_deterministic() {
    for system in ["basic-paxos", "paxos"] {
        campaigns::assert_deterministic(system);
    }
}
