//! What clients are told when things take too long.

use perjury_systems::api::{Failure, Value};
use perjury_systems::raft::{Entry, Message, Payload, Position, Timer};

use super::Bed;

const BARE: &[(&str, &str)] = &[("prevote", "off"), ("check-quorum", "off")];

#[test]
fn a_write_that_is_not_committed_in_time_has_an_unknown_outcome_and_a_read_has_none() {
    let mut s = Bed::new(3, 0, BARE, None);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let (write, read) = (s.write(1, "x", 1), s.read(1, "x"));
    s.packets.clear();
    s.advance_clocks(3_000, &[]);
    s.fire(1, Timer::Sweep);
    assert!(matches!(
        s.answers[&write].result,
        Err(Failure::Indefinite { .. })
    ));
    assert!(matches!(
        s.answers[&read].result,
        Err(Failure::Unavailable { .. })
    ));
}

#[test]
fn a_deposed_leader_does_not_know_what_became_of_its_proposals() {
    let mut s = Bed::new(3, 0, BARE, None);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let write = s.write(1, "x", 1);
    s.deliver(1, 2);
    s.elect(2, &[3]);
    s.beat(2, &[1, 3]);
    assert!(matches!(
        s.answers[&write].result,
        Err(Failure::Indefinite { .. })
    ));
    let read = s.read(1, "x");
    s.settle(&[1, 2, 3]);
    s.beat(2, &[1, 3]);
    let value = s.answers[&read].result.as_ref().map(|reply| &reply.value);
    assert_eq!(value, Ok(&Value::Int(1)), "it took effect all the same");
}

#[test]
fn a_node_that_does_not_lead_says_who_does() {
    let mut s = Bed::new(3, 0, BARE, None);
    let write = s.write(3, "x", 1);
    assert!(matches!(
        s.answers[&write].result,
        Err(Failure::Unavailable { leader: None, .. })
    ));
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let write = s.write(3, "x", 1);
    let Err(Failure::Unavailable {
        leader: Some(leader), ..
    }) = &s.answers[&write].result
    else {
        panic!("{:?}", s.answers[&write]);
    };
    assert_eq!(leader.0, 1);
}

#[test]
fn a_read_that_waits_for_a_leader_is_answered_by_the_next_one() {
    let mut s = Bed::new(3, 0, BARE, None);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let read = s.read(3, "x");
    s.packets.clear();
    s.elect(2, &[3]);
    s.beat(2, &[3]);
    s.beat(2, &[3]);
    assert!(s.answers[&read].result.is_ok());
    assert_eq!(s.invariant_violation, None);
}

#[test]
fn an_append_that_no_leader_can_have_sent_changes_nothing() {
    let mut s = Bed::new(3, 0, BARE, None);
    // A term in which nobody has campaigned would be a breach of its own.
    s.fire(1, Timer::Election);
    s.packets.clear();
    let entry = |term, index| Entry {
        at: Position { term, index },
        payload: Payload::Noop.into(),
    };
    let cases = [
        (Position::default(), vec![entry(1, 2)]),
        (Position::default(), vec![entry(1, 1), entry(1, 3)]),
        (Position::default(), vec![entry(9, 1)]),
        (
            Position {
                term: 1,
                index: u64::MAX,
            },
            vec![entry(1, 1)],
        ),
    ];
    for (prev, entries) in cases {
        let (term, commit, round) = (1, u64::MAX, 1);
        s.hand(
            1,
            2,
            Message::Append {
                term,
                prev,
                entries,
                commit,
                round,
            },
        );
        assert_eq!(s.replica(2).log().last(), Position::default());
        assert_eq!(s.replica(2).commit(), 0);
    }
    assert_eq!(s.invariant_violation, None);
}

#[test]
fn a_refused_message_of_an_earlier_term_confirms_no_read() {
    let (term, round, start) = (1, 3, Position::default());
    for late in [
        Message::Append {
            term,
            round,
            prev: start,
            entries: Vec::new(),
            commit: 0,
        },
        Message::Snapshot {
            term,
            round,
            last: start,
            offset: 0,
            data: Vec::new(),
            done: false,
        },
    ] {
        let mut s = Bed::new(3, 0, BARE, None);
        s.elect(1, &[2, 3]);
        s.restart(1);
        s.elect(1, &[2, 3]);
        s.beat(1, &[2, 3]);
        // The refusal has term 2, whose third round has not begun yet.
        s.hand(1, 2, late);
        let refusal = s.take(2, 1).remove(0);
        s.elect(3, &[2]);
        let write = s.write(3, "x", 1);
        s.beat(3, &[2]);
        assert!(s.answers[&write].result.is_ok());
        let read = s.read(1, "x");
        s.hand(2, 1, refusal);
        assert_eq!(s.answer(read), None);
    }
}
