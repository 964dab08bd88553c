//! One instance a key: what proposers adopt, what acceptors refuse, what reads may say.

use perjury_systems::api::{Command, Failure, Value};
use perjury_systems::paxos::basic::{BasicPaxos, Message, Timer};

use crate::bed::Bed;

type Paxos = Bed<BasicPaxos>;

fn three() -> Paxos {
    Bed::new(3, 0, &[], None)
}

/// Lets a node's proposal be accepted by itself alone, promised by `other`.
fn accepted_alone(bed: &mut Paxos, node: u16, other: u16, value: i64) {
    bed.write(node, "k", value);
    bed.deliver(node, other);
    bed.deliver(other, node);
    bed.packets.clear();
}

#[test]
fn the_first_to_be_chosen_is_what_everybody_learns() {
    let mut bed = three();
    let one = bed.write(1, "k", 10);
    bed.settle(&[1, 2, 3]);
    let two = bed.write(2, "k", 20);
    let read = bed.read(3, "k");
    bed.settle(&[1, 2, 3]);
    assert!(matches!(bed.answer(one), Some(Ok(_))));
    let observed = Failure::Precondition {
        observed: Value::Int(10),
        version: 1,
    };
    assert_eq!(bed.answer(two), Some(&Err(observed)));
    assert_eq!(bed.value(read), Some(Value::Int(10)));
}

#[test]
fn a_proposer_adopts_the_vote_of_the_highest_ballot() {
    let mut bed = three();
    accepted_alone(&mut bed, 1, 2, 10);
    accepted_alone(&mut bed, 2, 3, 20);
    // n3 asks n1 and n2, n1 first: the vote of 2's ballot is the higher one.
    let three = bed.write(3, "k", 30);
    bed.settle(&[1, 2, 3]);
    bed.advance_clocks(500, &[]);
    for _ in 0..10 {
        for node in 1..=3 {
            bed.fire(node, Timer::Retry);
            bed.settle(&[1, 2, 3]);
        }
        bed.advance_clocks(200, &[]);
    }
    let Some(Err(Failure::Precondition { observed, .. })) = bed.answer(three) else {
        panic!("{:?}", bed.answer(three));
    };
    assert_ne!(*observed, Value::Int(30));
    for node in 1..=3 {
        let (_, chosen) = bed.replica(node).instances()["k"]
            .chosen()
            .expect("chosen")
            .clone();
        assert_eq!(chosen.value, *observed, "everybody knows the same");
    }
}

#[test]
fn a_read_of_nothing_is_answered_by_promises_and_writes_nothing() {
    let mut bed = three();
    let read = bed.read(1, "k");
    bed.settle(&[1, 2]);
    assert_eq!(bed.value(read), Some(Value::Nil));
    assert!(bed.replica(2).instances()["k"].acceptor().accepted.is_none());
}

#[test]
fn a_read_that_finds_a_vote_gets_it_chosen_before_it_answers() {
    let mut bed = three();
    accepted_alone(&mut bed, 1, 2, 10);
    let read = bed.read(2, "k");
    // Its first ballot is below what n1 promised itself only if n1 comes later: n2 is the higher one.
    bed.deliver(2, 1);
    bed.deliver(1, 2);
    assert_eq!(bed.value(read), None, "a promise alone is no answer");
    bed.settle(&[1, 2]);
    assert_eq!(bed.value(read), Some(Value::Int(10)));
    let later = bed.read(3, "k");
    bed.settle(&[2, 3]);
    bed.advance_clocks(1_000, &[]);
    bed.fire(3, Timer::Retry);
    bed.settle(&[2, 3]);
    assert_eq!(bed.value(later), Some(Value::Int(10)));
}

#[test]
fn an_acceptor_refuses_what_is_below_its_promise_also_after_a_restart() {
    let mut bed = three();
    bed.write(1, "k", 10);
    bed.deliver(1, 2);
    bed.packets.retain(|(from, to, _)| (*from, *to) == (2, 1));
    // n3 asks n2 before n1 proposes.
    bed.write(3, "k", 30);
    bed.deliver(3, 2);
    bed.restart(2);
    bed.deliver(2, 1);
    bed.packets.retain(|(from, to, _)| (*from, *to) == (1, 2));
    bed.deliver(1, 2);
    assert!(
        bed.packets
            .iter()
            .any(|(from, to, message)| (*from, *to) == (2, 1) && matches!(message, Message::Nack { .. })),
        "{:?}",
        bed.packets
    );
    assert!(bed.replica(2).instances()["k"].acceptor().accepted.is_none());
}

#[test]
fn an_acceptor_that_lost_its_disk_stays_silent() {
    let mut bed: Paxos = Bed::new(3, 0, &[("identity", "register")], None);
    bed.settle(&[1, 2, 3]);
    assert!((1..=3).all(|node| bed.replica(node).is_registered()));
    bed.wipe(2);
    bed.settle(&[1, 2, 3]);
    assert!(!bed.replica(2).is_registered());
    let write = bed.write(1, "k", 10);
    bed.settle(&[1, 2]);
    assert_eq!(bed.answer(write), None, "n1 and a silent n2 are no majority");
    bed.advance_clocks(1_000, &[]);
    for _ in 0..3 {
        bed.fire(1, Timer::Retry);
        bed.settle(&[1, 2, 3]);
        bed.advance_clocks(400, &[]);
    }
    assert!(
        matches!(bed.answer(write), Some(Ok(_))),
        "{:?}",
        bed.answer(write)
    );
}

#[test]
fn a_proposer_that_lost_its_disk_begins_no_ballot_again() {
    // Whether it is an acceptor too, or beside the only one.
    lose_the_proposers_disk(Bed::new(3, 0, &[("identity", "register")], None));
    lose_the_proposers_disk(Bed::new(1, 1, &[("identity", "register")], None));
}

fn lose_the_proposers_disk(mut bed: Paxos) {
    bed.settle(&[1, 2, 3]);
    let began = |bed: &mut Paxos| {
        bed.write(2, "k", 10);
        let ballots = bed.packets.iter().filter_map(|(_, _, message)| match message {
            Message::Prepare { ballot, .. } => Some(*ballot),
            _ => None,
        });
        let ballots: std::collections::BTreeSet<_> = ballots.collect();
        bed.packets.clear();
        ballots.into_iter().next().expect("it began a ballot")
    };
    let first = began(&mut bed);
    bed.wipe(2);
    bed.packets.clear();
    let second = began(&mut bed);
    assert_ne!(first, second);
    bed.wipe(2);
    bed.packets.clear();
    assert_ne!(began(&mut bed), second);
}

#[test]
fn what_a_register_cannot_do_is_refused_for_certain() {
    let mut bed = three();
    for command in [
        Command::Delete { key: "k".into() },
        Command::Txn(Vec::new()),
        Command::Write {
            key: "k".into(),
            value: Value::Nil,
        },
    ] {
        let id = bed.ask(1, command);
        assert!(matches!(bed.answer(id), Some(Err(Failure::Invalid { .. }))));
    }
}
