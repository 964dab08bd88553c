//! Gossip in the simulator: never accused, whatever breaks; planted bugs found; the same every time; and as fast as it should
//! be, however many nodes there are.

use crate::campaigns;
use crate::size::size;

use campaigns::campaign;
use perjury_runner::Options;
use perjury_simulator::{RunOptions, Setup, Swarm, run};
use perjury_systems::gossip::MUTANTS;

#[test]
fn correct_gossip_is_never_accused_in_a_swarm() {
    campaigns::never_accused(campaign("gossip", size(8, 300)), 0);
}

#[test]
fn all_planted_bugs_are_found_within_a_few_runs() {
    campaigns::found(MUTANTS.iter().map(|bug| bug.name), 500);
}

#[test]
fn a_swarm_run_is_the_same_every_time() {
    campaigns::same_every_time("gossip");
}

#[test]
fn members_lists_alone_convict_a_wrong_detector() {
    for bug in MUTANTS
        .iter()
        .filter(|bug| ["G13", "G17", "G24"].contains(&bug.id))
        .take(size(1, 3))
    {
        let mut unwatched = campaign("gossip", 500);
        unwatched.swarm = Swarm::for_mutant(unwatched.swarm.base, bug);
        unwatched.invariants = false;
        let found = format!("{:?}", campaigns::hunt(&unwatched).found);
        assert!(found.contains("failure detection"), "{}: {found}", bug.name);
    }
}

/// Messages that a node sends a second while nothing is new.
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
    let outcome = run(&setup, &RunOptions::default()).expect("it can be run");
    assert!(outcome.is_clean(), "{nodes}: {:?}", outcome.violations);
    let (sent, _) = outcome.packets;
    sent as f64 / (outcome.virtual_ns as f64 / 1e9) / f64::from(nodes)
}

#[test]
fn what_a_node_sends_does_not_grow_with_their_number() {
    let nodes = size(100, 1_000);
    let (few, many) = (traffic(10), traffic(nodes));
    assert!(
        many < 1.1 * few,
        "{few:.1} messages a second of 10 nodes, {many:.1} of {nodes}"
    );
}

#[test]
fn a_delay_that_outlasts_its_fault_is_not_held_against_convergence() {
    let mut one = campaign("gossip", 1);
    one.first_seed = 71_342;
    assert!(campaigns::hunt(&one).is_clean());
}
