//! Client responses after timeouts and leader changes, and the handling of malformed or stale messages.

use perjury_systems::api::{Failure, Value};
use perjury_systems::raft::{Entry, Message, Payload, Position, Timer};

use super::Bed;

const BARE: &[(&str, &str)] = &[("prevote", "off"), ("check-quorum", "off")];

#[test]
fn timeout_is_indeterminate_for_writes_and_definite_for_reads() {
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
fn deposed_leader_reports_pending_proposals_as_indeterminate() {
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
fn follower_redirects_writes_to_the_leader() {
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
fn pending_read_is_retried_with_the_next_leader() {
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
fn malformed_append_is_ignored() {
    let mut s = Bed::new(3, 0, BARE, None);
    // Adopting a term in which no node has campaigned would itself violate R-I14.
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
fn rejection_of_a_stale_message_does_not_confirm_a_read() {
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
        // The rejection carries term 2 and round 3, but the leader has not started that round in term 2.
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
