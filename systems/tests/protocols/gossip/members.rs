//! MEET, FORGET, and both failure detectors.

use perjury_systems::api::Reconfigure::{Join, Leave};
use perjury_systems::gossip::Settings;
use perjury_systems::observation::Health;
use perjury_systems::{Command, NodeId, Replica};

use super::rounds::{PERIOD, Rounds};
use crate::size::size;

fn detection_bound(nodes: u16) -> u32 {
    (Settings::default().detects_within(nodes.into(), 1).as_millis() / PERIOD.as_millis()) as u32
}

fn listing(bed: &Rounds, member: u16) -> u16 {
    bed.count(|node| node.status().voters.contains(&NodeId(member)))
}

fn believing_dead(bed: &Rounds, member: u16) -> u16 {
    bed.count(|node| node.health_of(NodeId(member)) == Health::Failed)
}

#[test]
fn a_chain_of_meets_becomes_a_full_mesh() {
    for (options, meshes) in [("", true), ("detector=swim", true), ("meet-not-gossiped", false)] {
        let mut bed = Rounds::with_members(8, options, 1, |_, other| other == 1);
        for node in 1..8 {
            bed.ask(node, Command::Reconfigure(Join(NodeId(node + 1))))
                .expect("met");
        }
        let full = bed.periods_until(30, |bed| (1..=8).all(|member| listing(bed, member) == 8));
        assert_eq!(full.is_some(), meshes, "{options}");
    }
}

#[test]
fn a_forgotten_node_returns_only_by_a_new_meet() {
    let mut bed = Rounds::new(5, "", 1);
    bed.ask(1, Command::Reconfigure(Join(NodeId(5)))).expect("met");
    let old_meet = bed.sent.clone();
    bed.cut = |from, to| (from > 3) != (to > 3);
    bed.ask(1, Command::Reconfigure(Leave(NodeId(5))))
        .expect("forgotten");
    bed.periods_until(30, |_| false);
    bed.cut = |_, _| false;
    bed.deliver(old_meet);
    bed.periods_until(30, |_| false);
    assert_eq!(listing(&bed, 5), 0);
    assert!(bed.ask(5, Command::Read { key: "x".into() }).is_err());
    bed.ask(2, Command::Reconfigure(Join(NodeId(5)))).expect("met");
    assert!(bed.periods_until(30, |bed| listing(bed, 5) == 5).is_some());
}

#[test]
fn a_reused_address_does_not_merge_two_clusters() {
    for (options, merges) in [("", false), ("trusts-unknown-sender", true)] {
        // n1 and n2 still list n3, which now forms a cluster with n4.
        let mut bed = Rounds::with_members(4, options, 1, |me, other| other == 3 || (me > 2) == (other > 2));
        let merged = bed.periods_until(50, |bed| listing(bed, 1) > 2 || listing(bed, 4) > 2);
        assert_eq!(merged.is_some(), merges, "{options}");
    }
}

/// Stops n1 and returns the periods until all others mark it failed, or `None` if that exceeds the bound. Also asserts
/// that they notice its recovery within the bound.
fn detect(nodes: u16, options: &str, seed: u64) -> Option<u32> {
    let mut bed = Rounds::new(nodes, options, seed);
    bed.down.insert(1);
    let periods = bed.periods_until(detection_bound(nodes), |bed| believing_dead(bed, 1) == nodes - 1)?;
    bed.down.clear();
    assert!(
        bed.periods_until(detection_bound(nodes), |bed| believing_dead(bed, 1) == 0)
            .is_some()
    );
    Some(periods)
}

#[test]
fn all_nodes_detect_a_failure_within_the_bound() {
    for options in ["detector=majority", "detector=swim"] {
        for (nodes, seeds) in [
            (10, size(20, 200)),
            (100, size(2, 20)),
            (size(200, 1_000), size(1, 2)),
        ] {
            let periods = (1..=seeds).map(|seed| detect(nodes, options, seed).expect("detected"));
            println!(
                "{options}, {nodes} nodes: detected in at most {} periods",
                periods.max().unwrap_or(0)
            );
        }
    }
}

#[test]
fn without_priority_for_suspects_a_large_cluster_misses_the_bound() {
    let late = (1..=20)
        .filter(|seed| detect(100, "suspects-not-prioritised", *seed).is_none())
        .count();
    println!("suspects-not-prioritised, 100 nodes: late in {late} of 20 runs");
    assert!(late >= 18);
}

#[test]
fn only_swim_lets_a_minority_declare_the_majority_dead() {
    for (options, by_minority) in [("detector=majority", 0), ("detector=swim", 2)] {
        let mut bed = Rounds::new(5, options, 1);
        bed.cut = |from, to| (from > 2) != (to > 2);
        bed.periods_until(detection_bound(5), |_| false);
        assert_eq!(
            (believing_dead(&bed, 1), believing_dead(&bed, 5)),
            (3, by_minority)
        );
    }
}

#[test]
fn unresponsive_member_does_not_block_probing_of_others() {
    let mut bed = Rounds::new(5, "", 1);
    bed.down.extend(2..=5);
    let all_suspected =
        |bed: &Rounds| (2..=5).all(|node| bed.node(1).health_of(NodeId(node)) == Health::Suspected);
    assert_eq!(bed.periods_until(50, all_suspected), Some(14));
}

#[test]
fn indirect_probes_bridge_a_broken_link() {
    for (helpers, suspects) in [(0, true), (3, false)] {
        let mut bed = Rounds::new(5, &format!("detector=swim indirect-probes={helpers}"), 1);
        bed.cut = |from, to| from + to == 3;
        let suspected = bed.periods_until(50, |bed| bed.node(1).health_of(NodeId(2)) != Health::Alive);
        assert_eq!(suspected.is_some(), suspects);
    }
}
