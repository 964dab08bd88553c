//! The correct protocols tolerate the specified number of traitors and no more, and every mutant is detected.

use perjury_generals::mutants::MUTANTS;
use perjury_generals::oral;
use perjury_generals::{AgreementTally, Campaign, Condition, MessageKind, Strategy};

use crate::size::{size, sizes};

fn campaign(messages: MessageKind, generals: u16, traitors: usize, agreements: u64) -> Campaign {
    Campaign {
        messages,
        generals,
        traitors,
        vector: false,
        strategies: Vec::new(),
        agreements,
        mutation: None,
        seed: 7,
    }
}

fn run(campaign: &Campaign) -> AgreementTally {
    campaign.run(&|| false)
}

fn counterexamples(tally: &AgreementTally) -> Vec<String> {
    tally.broken.iter().flat_map(|broken| broken.story()).collect()
}

#[test]
fn four_generals_tolerate_one_traitor_under_exhaustive_search() {
    let tally = run(&campaign(MessageKind::Oral, 4, 1, 0));
    assert_eq!(counterexamples(&tally), Vec::<String>::new());
    // The commander has three messages, each lieutenant two; each is sent with either order or not at all.
    assert_eq!(tally.exhausted, 2 * 27 + 3 * 2 * 9);
}

#[test]
fn signed_messages_tolerate_one_traitor_under_exhaustive_search() {
    let tally = run(&campaign(MessageKind::Signed, 4, 1, 0));
    assert_eq!((tally.exhausted, tally.failed), (2 * 125 + 3 * 2 * 25, 0));
}

#[test]
fn exhaustive_search_finds_the_expected_failure_counts() {
    // 18 of a commander's 27 combinations order some lieutenants to attack, but not all. With one round less,
    // lieutenants send nothing.
    for (id, expected) in [
        ("B01", (36, 60)),
        ("B02", (36, 108)),
        ("B04", (0, 108)),
        ("B05", (0, 108)),
    ] {
        let mutant = MUTANTS
            .iter()
            .find(|mutant| mutant.info.id == id)
            .expect("a known mutant");
        let mut campaign = campaign(MessageKind::Oral, 4, 1, 0);
        campaign.mutation = Some(mutant.mutation);
        let tally = run(&campaign);
        assert_eq!((tally.exhausted_failed, tally.exhausted), expected, "{id}");
    }
}

#[test]
fn vector_mode_achieves_interactive_consistency() {
    for (messages, generals, traitors) in [(MessageKind::Oral, 4, 1), (MessageKind::Signed, 4, 2)] {
        let mut campaign = campaign(messages, generals, traitors, sizes(50, 200, 2_000));
        campaign.vector = true;
        let tally = run(&campaign);
        assert_eq!(counterexamples(&tally), Vec::<String>::new());
        assert!(tally.agreements >= sizes(50, 200, 2_000));
    }
}

#[test]
fn loyal_generals_agree_within_the_traitor_bound() {
    let oral = [(4, 1), (5, 1), (6, 1), (7, 2), (8, 2)];
    let signed = [(3, 1), (4, 2), (5, 2), (6, 3), (7, 4)];
    let cases = oral.map(|case| (MessageKind::Oral, case)).into_iter();
    for (messages, (generals, traitors)) in cases.chain(signed.map(|case| (MessageKind::Signed, case))) {
        let campaign = campaign(messages, generals, traitors, sizes(4, 20, 1_000));
        assert_eq!(campaign.too_few(), None);
        let tally = run(&campaign);
        assert_eq!(
            counterexamples(&tally),
            Vec::<String>::new(),
            "{messages:?}, {generals} generals, {traitors} traitors"
        );
        assert!(tally.lies > 0);
    }
}

#[test]
fn one_traitor_in_three_is_too_many_for_oral_messages() {
    for (generals, traitors) in [(3, 1), (6, 2)] {
        let campaign = campaign(MessageKind::Oral, generals, traitors, 500);
        assert!(campaign.too_few().is_some());
        let tally = run(&campaign);
        let broken: Vec<Condition> = tally.broken.iter().map(|broken| broken.condition).collect();
        assert!(
            broken.contains(&Condition::Obedience),
            "{generals} generals: {broken:?}"
        );
    }
}

#[test]
fn message_count_matches_the_paper() {
    assert_eq!(
        [(4, 1), (7, 2), (10, 3)].map(|(n, m)| oral::message_count(n, m)),
        [9, 156, 3_609]
    );
}

#[test]
fn every_mutant_violates_its_declared_condition() {
    for mutant in MUTANTS {
        let mut campaign = campaign(
            mutant.messages,
            mutant.generals,
            mutant.traitors,
            size(500, 2_000),
        );
        campaign.mutation = Some(mutant.mutation);
        let tally = run(&campaign);
        let names: Vec<&str> = tally
            .broken
            .iter()
            .map(|broken| broken.condition.name())
            .collect();
        let expected = mutant.info.finding.split([' ', ',']).next().unwrap_or_default();
        assert!(
            names.iter().any(|name| name.starts_with(expected)),
            "{}: expected {expected}, found {names:?}",
            mutant.info.name
        );
    }
}

#[test]
fn counterexample_is_short_and_ends_with_the_violation() {
    let mut campaign = campaign(MessageKind::Oral, 3, 1, 0);
    campaign.strategies = vec![Strategy::Flip];
    let tally = run(&campaign);
    let lines = tally
        .broken
        .first()
        .expect("three generals cannot tolerate a traitor")
        .story();
    assert_eq!(
        lines,
        [
            "The commander n1 is loyal; the order is to attack. n2 is the traitor.",
            "Round 1: n1 tells n2 and n3 to attack.",
            "Round 2: n2 tells n3 that n1's order was to retreat, which is a lie.",
            "Round 2: n3 tells n2 that n1's order was to attack.",
            "The loyal commander n1 orders to attack, but loyal lieutenants disobey: n3 retreats.",
        ]
    );
}
