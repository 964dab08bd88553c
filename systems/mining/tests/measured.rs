//! Simulated double-spend probabilities match the formulas, and a worse network helps the attacker.

#[path = "../../../checker/tests/suite/size.rs"]
mod size;

use perjury_mining::{CONFIRMATIONS, Network, formula, punctual_race, race};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::size::size;

fn measure(network: &Network, share: f64, runs: u32) -> [f64; CONFIRMATIONS] {
    let mut rng = ChaCha8Rng::seed_from_u64(30);
    let mut undone = [0.0; CONFIRMATIONS];
    for _ in 0..runs {
        for (count, undone) in undone.iter_mut().zip(race(network, share, &mut rng)) {
            *count += f64::from(u8::from(undone));
        }
    }
    undone.map(|count| count / f64::from(runs))
}

#[test]
fn perfect_network_matches_the_exact_formula_not_nakamotos() {
    let runs: u32 = size(4_000, 40_000);
    let mut furthest = 0.0_f64;
    for percent in [10, 25, 40] {
        let share = f64::from(percent) / 100.0;
        let measured = measure(&Network::PERFECT, share, runs);
        for (confirmations, measured) in (1..).zip(measured) {
            let off = |expected: f64| {
                let deviation = (expected * (1.0 - expected) / f64::from(runs)).sqrt();
                (measured - expected).abs() / deviation
            };
            let exact = off(formula::exact(share, confirmations));
            assert!(
                exact < 5.0,
                "{percent} %, {confirmations} confirmations: {exact} deviations off"
            );
            furthest = furthest.max(off(formula::nakamoto(share, confirmations)));
        }
    }
    assert!(furthest > 5.0, "the approximation would pass too: {furthest}");
}

#[test]
fn fixed_honest_block_interval_matches_nakamotos_formula() {
    let mut rng = ChaCha8Rng::seed_from_u64(30);
    for share in [0.1, 0.3, 0.45] {
        let races: Vec<_> = (0..20_000).map(|_| punctual_race(share, &mut rng)).collect();
        for index in 0..CONFIRMATIONS {
            let undone = races.iter().filter(|race| race[index]).count() as f64;
            let probability = formula::nakamoto(share, index as u32 + 1);
            let expected = probability * races.len() as f64;
            assert!(
                (undone - expected).abs() < 5.0 * (expected * (1.0 - probability)).sqrt(),
                "{share}: {undone}, not {expected}"
            );
        }
    }
}

#[test]
fn delays_and_partitions_raise_the_double_spend_probability() {
    let perfect = measure(&Network::PERFECT, 0.25, 10_000);
    let delay = 0.5;
    let delayed = measure(
        &Network {
            delay,
            ..Network::PERFECT
        },
        0.25,
        10_000,
    );
    let partition = 12.0;
    let parted = measure(
        &Network {
            partition,
            ..Network::PERFECT
        },
        0.25,
        10_000,
    );
    // The margins are five standard deviations of the difference: 0.021 for probabilities near 0.1, and 0.036 at most.
    assert!(delayed[5] > perfect[5] + 0.021, "{delayed:?} {perfect:?}");
    assert!(parted[2] > perfect[2] + 0.036, "{parted:?} {perfect:?}");
}
