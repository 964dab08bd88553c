//! Basic Paxos with one instance per key: proposers, acceptors and reads.

use perjury_systems::api::{Command, Failure, Value};
use perjury_systems::paxos::basic::{BasicPaxos, Message, Timer};

use crate::bed::Bed;

type Paxos = Bed<BasicPaxos>;

fn three() -> Paxos {
    Bed::new(3, 0, &[], None)
}

/// Completes phase 1 with a promise from `other`, then lets only `node` accept its proposal.
fn accepted_alone(bed: &mut Paxos, node: u16, other: u16, value: i64) {
    bed.write(node, "k", value);
    bed.deliver(node, other);
    bed.deliver(other, node);
    bed.packets.clear();
}

#[test]
fn all_nodes_learn_the_first_chosen_value() {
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
    // n3's Prepare reaches n1 first, but n2 has accepted the higher ballot.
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
        assert_eq!(chosen.value, *observed, "all nodes learn the same value");
    }
}

#[test]
fn read_of_unwritten_key_needs_only_phase_one() {
    let mut bed = three();
    let read = bed.read(1, "k");
    bed.settle(&[1, 2]);
    assert_eq!(bed.value(read), Some(Value::Nil));
    assert!(bed.replica(2).instances()["k"].acceptor().accepted.is_none());
}

#[test]
fn read_gets_an_accepted_value_chosen_before_returning_it() {
    let mut bed = three();
    accepted_alone(&mut bed, 1, 2, 10);
    let read = bed.read(2, "k");
    // n1 promises, because n2's higher ID puts its ballot above n1's.
    bed.deliver(2, 1);
    bed.deliver(1, 2);
    assert_eq!(bed.value(read), None, "phase 1 alone is not enough");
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
fn acceptor_rejects_lower_ballots_after_restart() {
    let mut bed = three();
    bed.write(1, "k", 10);
    bed.deliver(1, 2);
    bed.packets.retain(|(from, to, _)| (*from, *to) == (2, 1));
    // n2 promises n3's ballot before n1 sends its Accept.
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
fn proposer_never_reuses_a_ballot_after_disk_loss() {
    // First a proposer that is also an acceptor, then one that is not.
    lose_the_proposers_disk(Bed::new(3, 0, &[("identity", "register")], None));
    lose_the_proposers_disk(Bed::new(1, 1, &[("identity", "register")], None));
}

fn lose_the_proposers_disk(mut bed: Paxos) {
    bed.settle(&[1, 2, 3]);
    let start_ballot = |bed: &mut Paxos| {
        bed.write(2, "k", 10);
        let ballots = bed.packets.iter().filter_map(|(_, _, message)| match message {
            Message::Prepare { ballot, .. } => Some(*ballot),
            _ => None,
        });
        let ballots: std::collections::BTreeSet<_> = ballots.collect();
        bed.packets.clear();
        ballots.into_iter().next().expect("it began a ballot")
    };
    let first = start_ballot(&mut bed);
    bed.wipe(2);
    bed.packets.clear();
    let second = start_ballot(&mut bed);
    assert_ne!(first, second);
    bed.wipe(2);
    bed.packets.clear();
    assert_ne!(start_ballot(&mut bed), second);
}

#[test]
fn unsupported_commands_are_rejected_as_invalid() {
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
