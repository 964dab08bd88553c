//! The correct protocols bear the traitors that they promise to bear, cannot bear more, and every planted bug is found.

use perjury_generals::mutants::MUTANTS;
use perjury_generals::oral;
use perjury_generals::{AgreementTally, Campaign, Condition, MessageKind, Strategy};

use crate::size::size;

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

fn stories(tally: &AgreementTally) -> Vec<String> {
    tally.broken.iter().flat_map(|broken| broken.story()).collect()
}

#[test]
fn four_generals_bear_one_traitor_whatever_he_says() {
    let tally = run(&campaign(MessageKind::Oral, 4, 1, 0));
    assert_eq!(stories(&tally), Vec::<String>::new());
    // The commander has three messages, each lieutenant two; each is sent with either order or not at all.
    assert_eq!(tally.exhausted, 2 * 27 + 3 * 2 * 9);
}

#[test]
fn signed_messages_survive_every_combination_of_lies_of_one_traitor() {
    let tally = run(&campaign(MessageKind::Signed, 4, 1, 0));
    assert_eq!((tally.exhausted, tally.failed), (2 * 125 + 3 * 2 * 25, 0));
}

#[test]
fn exhaustive_search_fails_as_often_as_can_be_counted_by_hand() {
    // 18 of a commander's 27 combinations tell some lieutenants to attack, and not all. With one round less, a lieutenant
    // has nothing to say.
    for (id, expected) in [
        ("B01", (36, 60)),
        ("B02", (36, 108)),
        ("B04", (0, 108)),
        ("B05", (0, 108)),
    ] {
        let mutant = MUTANTS
            .iter()
            .find(|mutant| mutant.info.id == id)
            .expect("planted");
        let mut campaign = campaign(MessageKind::Oral, 4, 1, 0);
        campaign.mutation = Some(mutant.mutation);
        let tally = run(&campaign);
        assert_eq!((tally.exhausted_failed, tally.exhausted), expected, "{id}");
    }
}

#[test]
fn all_learn_the_same_vector_if_everybody_commands_once() {
    for (messages, generals, traitors) in [(MessageKind::Oral, 4, 1), (MessageKind::Signed, 4, 2)] {
        let mut campaign = campaign(messages, generals, traitors, size(200, 2_000));
        campaign.vector = true;
        let tally = run(&campaign);
        assert_eq!(stories(&tally), Vec::<String>::new());
        assert!(tally.agreements >= size(200, 2_000));
    }
}

#[test]
fn loyal_generals_agree_wherever_there_are_enough_of_them() {
    let oral = [(4, 1), (5, 1), (6, 1), (7, 2), (8, 2)];
    let signed = [(3, 1), (4, 2), (5, 2), (6, 3), (7, 4)];
    let wars = oral.map(|war| (MessageKind::Oral, war)).into_iter();
    for (messages, (generals, traitors)) in wars.chain(signed.map(|war| (MessageKind::Signed, war))) {
        let campaign = campaign(messages, generals, traitors, size(20, 1_000));
        assert_eq!(campaign.too_few(), None);
        let tally = run(&campaign);
        assert_eq!(
            stories(&tally),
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
fn the_number_of_messages_is_the_papers() {
    assert_eq!(
        [(4, 1), (7, 2), (10, 3)].map(|(n, m)| oral::message_count(n, m)),
        [9, 156, 3_609]
    );
}

#[test]
fn every_planted_bug_is_found_with_the_finding_that_it_names() {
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
fn a_story_is_short_and_ends_with_what_went_wrong() {
    let mut campaign = campaign(MessageKind::Oral, 3, 1, 0);
    campaign.strategies = vec![Strategy::Flip];
    let tally = run(&campaign);
    let told = tally
        .broken
        .first()
        .expect("three generals cannot bear a traitor")
        .story();
    assert_eq!(
        told,
        [
            "The commander n1 is loyal; the order is to attack. n2 is the traitor.",
            "Round 1: n1 tells n2 and n3 to attack.",
            "Round 2: n2 tells n3 that n1's order was to retreat, which is a lie.",
            "Round 2: n3 tells n2 that n1's order was to attack.",
            "The loyal commander n1 orders to attack, but loyal lieutenants disobey: n3 retreats.",
        ]
    );
}
