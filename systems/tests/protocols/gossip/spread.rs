//! Dissemination speed, rumour residue (the nodes that a rumour never reaches) and message cost.

use perjury_systems::gossip::settings::spread_rounds;
use perjury_systems::gossip::{Message, Timer};

use super::rounds::Rounds;
use crate::size::size;

const SEEDS: u64 = 200;
const SIZES: [u16; 3] = [10, 50, 100];

/// Rounds of anti-entropy until all nodes know one update, for each seed, sorted.
fn rounds(nodes: u16, options: &str, loss_percent: u32) -> Vec<u32> {
    let run = |seed| {
        let mut bed = Rounds::new(nodes, &format!("rumours=off {options}"), seed);
        bed.loss_percent = loss_percent;
        bed.write(1, "x");
        let all_know = |_: &u32| {
            bed.round(Timer::Compare);
            bed.count(|node| node.entry("x").is_some()) == nodes
        };
        (1..100).find(all_know).expect("all nodes learn it")
    };
    let mut rounds: Vec<u32> = (1..=SEEDS).map(run).collect();
    rounds.sort_unstable();
    rounds
}

/// Whether the median is within one round of the model's, and at most 1 % of the runs exceed its 99.9th percentile.
fn is_in_band(rounds: &[u32], (median, tail): (u32, u32)) -> bool {
    rounds[rounds.len() / 2].abs_diff(median) <= 1 && rounds[rounds.len() * 99 / 100 - 1] <= tail
}

#[test]
fn convergence_rounds_match_the_epidemic_model() {
    let model = [
        ("push", 1, 0, [(6, 12), (10, 17), (12, 18)]),
        ("push", 3, 0, [(3, 4), (5, 7), (6, 8)]),
        ("pull", 1, 0, [(5, 12), (8, 14), (10, 16)]),
        ("push-pull", 1, 0, [(3, 6), (6, 7), (6, 8)]),
        ("push", 1, 20, [(7, 14), (12, 20), (15, 22)]),
        ("pull", 1, 20, [(8, 19), (13, 23), (15, 27)]),
    ];
    for (exchange, partners, loss, bands) in model {
        for (nodes, band) in SIZES.into_iter().zip(bands).take(size(1, SIZES.len())) {
            let rounds = rounds(nodes, &format!("exchange={exchange} partners={partners}"), loss);
            let (median, most) = (rounds[rounds.len() / 2], rounds[rounds.len() - 1]);
            println!(
                "{exchange} to {partners}, {loss} % loss, {nodes} nodes: median {median} rounds, at most {most}"
            );
            assert!(is_in_band(&rounds, band), "{band:?}: {rounds:?}");
            assert!(most <= spread_rounds(nodes.into(), partners) * 10_000 / (100 - loss).pow(2));
        }
    }
}

#[test]
fn one_way_exchange_mutants_deviate_from_the_epidemic_model() {
    for bug in ["pushpull-omits-reply-half", "pull-digest-stale"] {
        let rounds = rounds(100, bug, 0);
        println!("{bug}, 100 nodes: median {} rounds", rounds[rounds.len() / 2]);
        assert!(!is_in_band(&rounds, (6, 8)), "{bug}");
    }
}

/// Without anti-entropy: the mean fraction of nodes never reached, its standard error, and the rumours sent per node.
fn residue(nodes: u16, options: &str) -> (f64, f64, f64) {
    let (mut shares, mut messages) = (Vec::new(), 0);
    for seed in 1..=SEEDS {
        let mut bed = Rounds::new(
            nodes,
            &format!("exchange=off fanout=1 peers=uniform {options}"),
            seed,
        );
        bed.write(1, "x");
        for _ in 0..100 {
            bed.round(Timer::Spread);
            messages += bed
                .sent
                .iter()
                .filter(|sent| matches!(sent.2, Message::Rumours { .. }))
                .count();
        }
        assert!(bed.sent.is_empty(), "the rumour never ends");
        shares.push(f64::from(bed.count(|node| node.entry("x").is_none())) / f64::from(nodes));
    }
    let runs = SEEDS as f64;
    let mean = shares.iter().sum::<f64>() / runs;
    let variance = shares.iter().map(|share| (share - mean).powi(2)).sum::<f64>() / (runs - 1.0);
    let messages = messages as f64 / runs / f64::from(nodes);
    println!("{options}, {nodes} nodes: residue {mean:.3}, {messages:.1} messages a node");
    (mean, (variance / runs).sqrt(), messages)
}

#[test]
fn rumour_residue_matches_the_model_unless_rumours_die_early() {
    let model = [
        (1, [0.200, 0.202, 0.202], 1.6),
        (2, [0.052, 0.059, 0.058], 2.8),
        (3, [0.016, 0.020, 0.019], 3.9),
        (4, [0.006, 0.007, 0.007], 5.0),
    ];
    for (enough, residues, cost) in model {
        for (nodes, expected) in SIZES.into_iter().zip(residues).take(size(1, SIZES.len())) {
            let (mean, error, messages) = residue(nodes, &format!("enough={enough}"));
            assert!((mean - expected).abs() <= 5.0 * error, "expected {expected}");
            // The model also sends a rumour back to its source.
            assert!((0.8 * cost..1.05 * cost).contains(&messages), "expected {cost}");
        }
    }
    let (mean, error, _) = residue(100, "enough=2 rumor-dies-early");
    assert!(mean > 0.058 + 5.0 * error);
}

#[test]
fn an_exchange_takes_one_two_or_three_messages() {
    for (exchange, expected) in [
        ("push", (1, false, true)),
        ("pull", (2, true, false)),
        ("push-pull", (3, true, true)),
    ] {
        let mut bed = Rounds::new(2, &format!("rumours=off exchange={exchange}"), 1);
        bed.write(1, "x");
        bed.write(2, "y");
        bed.fire(Timer::Compare, [1]);
        assert_eq!(
            (
                bed.sent.len(),
                bed.node(1).entry("y").is_some(),
                bed.node(2).entry("x").is_some()
            ),
            expected,
            "{exchange}"
        );
    }
}

#[test]
fn one_push_pull_syncs_more_keys_than_fit_in_a_message() {
    let mut bed = Rounds::new(2, "rumours=off batch=3", 1);
    for key in 0..60 {
        bed.write(1 + u16::from(key % 5 > 0), &format!("k{}", key % 47));
    }
    bed.fire(Timer::Compare, [1]);
    assert!(bed.node(1).entries().eq(bed.node(2).entries()));
    for (.., message) in &bed.sent {
        if let Message::Entries { entries } | Message::Newer { entries, .. } = message {
            assert!(entries.len() <= 3);
        }
    }
}

#[test]
fn rumour_goes_to_new_peers_first_and_never_to_its_source() {
    let mut bed = Rounds::new(10, "enough=64", 1);
    bed.write(1, "x");
    for informed in [4, 7, 10] {
        bed.fire(Timer::Spread, [1]);
        assert_eq!(bed.count(|node| node.entry("x").is_some()), informed);
    }
    for _ in 0..5 {
        bed.fire(Timer::Spread, 2..=10);
        assert!(!bed.sent.is_empty() && bed.sent.iter().all(|(_, to, _)| *to != 1));
    }
}

/// Messages and bytes sent per node per second, with default periods and one write per second in the cluster.
fn traffic(nodes: u16, options: &str, seconds: u32) -> (f64, f64) {
    let (mut bed, mut messages, mut bytes) = (Rounds::new(nodes, options, 1), 0, 0);
    for round in 0..20 * seconds {
        if round % 20 == 0 {
            bed.write(1, &format!("k{round}"));
        }
        for (timer, every) in [(Timer::Spread, 1), (Timer::Ping, 2), (Timer::Compare, 10)] {
            if round % every == every - 1 {
                bed.round(timer);
                messages += bed.sent.len();
                bytes += bed
                    .sent
                    .iter()
                    .map(|sent| postcard::to_allocvec(&sent.2).expect("encoded").len())
                    .sum::<usize>();
            }
        }
    }
    let [messages, bytes] = [messages, bytes].map(|sum| sum as f64 / f64::from(nodes) / f64::from(seconds));
    println!("{options}, {nodes} nodes: {messages:.1} messages and {bytes:.0} bytes a node and second");
    (messages, bytes)
}

#[test]
fn per_node_traffic_grows_with_cluster_size_only_with_ping_all() {
    for detector in ["detector=majority", "detector=swim"] {
        let [few, more, many] = [10, 100, size(200, 1_000)].map(|nodes| traffic(nodes, detector, 5));
        assert!(more.0.max(many.0) < 1.1 * few.0 && more.1.max(many.1) < 1.25 * few.1);
    }
    assert!(traffic(100, "ping-all=on", 5).0 > 5.0 * traffic(10, "ping-all=on", 5).0);
}
