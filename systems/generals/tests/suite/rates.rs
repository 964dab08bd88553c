//! Compares each mutant's failure rate with that of an independent model of both protocols.

use perjury_generals::exhaustive::Exhaustive;
use perjury_generals::mutants::MUTANTS;
use perjury_generals::rules::Rules;
use perjury_generals::{Agreement, AgreementOutcome, Condition, MessageKind, Order, Strategy};
use perjury_nemesis::Node;

const IC1: &[Condition] = &[Condition::Agreement];
const IC2: &[Condition] = &[Condition::Obedience];
const EITHER: &[Condition] = &[Condition::Agreement, Condition::Obedience];

/// The share of agreements that break one of these conditions, in per cent, over both orders and all sets of traitors. A single
/// traitor tries every combination of lies; several try every strategy.
fn failure_rate(id: &str, generals: u16, bears: usize, conditions: &[Condition]) -> f64 {
    let bug = MUTANTS
        .iter()
        .find(|bug| bug.info.id == id)
        .expect("a known mutant");
    let mut outcomes = Vec::new();
    let sets = (1..1u64 << generals).filter(|set| set.count_ones() as usize <= bears);
    for (set, order) in sets.flat_map(|set| Order::BOTH.map(|order| (set, order))) {
        let agreement = Agreement {
            messages: bug.messages,
            generals,
            bears,
            commander: Node(1),
            order,
            traitors: (1..=generals)
                .filter(|node| set >> (node - 1) & 1 == 1)
                .map(Node)
                .collect(),
            rules: Rules {
                mutation: Some(bug.mutation),
            },
            seed: set,
        };
        if bears > 1 {
            let strategies = Strategy::applicable_to(bug.messages == MessageKind::Signed);
            outcomes.extend(strategies.map(|strategy| agreement.run(strategy).0));
            continue;
        }
        let mut next = Some(Exhaustive::default());
        while let Some(mut traitor) = next {
            outcomes.push(agreement.run_enumerated(&mut traitor).0);
            next = traitor.advance();
        }
    }
    let fails = |outcome: &&AgreementOutcome| outcome.broken.iter().any(|one| conditions.contains(one));
    100.0 * outcomes.iter().filter(fails).count() as f64 / outcomes.len() as f64
}

#[test]
fn mutant_failure_rates_match_the_model() {
    for (id, generals, traitors, conditions, band) in [
        ("B01", 4, 1, IC1, 59.5..60.5),
        ("B02", 4, 1, IC1, 32.5..33.5),
        ("B03", 4, 1, IC1, 21.5..22.5),
        ("B03", 4, 1, IC2, 21.5..22.5),
        // For these three, the model's single figure depends on its mix of strategies, so it is only a lower bound.
        ("B04", 7, 2, EITHER, 16.0..100.0),
        ("B05", 5, 1, IC1, 6.0..100.0),
        ("B06", 7, 2, IC2, 36.0..100.0),
        ("B13", 4, 1, IC2, 15.0..29.0),
        ("B14", 5, 2, IC2, 5.0..9.0),
        ("B15", 4, 2, IC1, 0.03..3.0),
        ("B16", 4, 2, IC1, 0.02..3.0),
        ("B17", 4, 2, IC1, 0.1..3.0),
        ("B18", 4, 2, IC1, 0.3..12.0),
        ("B19", 4, 1, IC1, 7.0..11.0),
        ("B20", 4, 1, IC1, 19.0..39.0),
    ] {
        let rate = failure_rate(id, generals, traitors, conditions);
        println!("{id}, {traitors} of {generals}, {conditions:?}: {rate:.1} %");
        assert!(band.contains(&rate), "{id}: {rate} % is not in {band:?}");
    }
}
