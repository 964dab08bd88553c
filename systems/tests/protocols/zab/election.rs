//! Fast leader election.

use perjury_systems::zab::rules::election::{beats, may_join, vote_in_round};
use perjury_systems::zab::{Trace, Vote, Zxid};

use super::Bed;
use crate::bed::{read, write};

fn vote(epoch: u32, zxid: (u32, u32), leader: u16) -> Vote {
    Vote {
        leader: perjury_systems::NodeId(leader),
        zxid: Zxid::new(zxid.0, zxid.1),
        epoch,
    }
}

#[test]
fn votes_are_ordered_by_epoch_then_zxid_then_id() {
    let rising = [
        vote(1, (1, 5), 3),
        vote(2, (1, 3), 1),
        vote(2, (1, 3), 2),
        vote(2, (2, 1), 1),
        vote(3, (1, 1), 1),
    ];
    for (index, one) in rising.iter().enumerate() {
        for (other_index, other) in rising.iter().enumerate() {
            assert_eq!(beats(*one, *other), index > other_index, "{one:?} {other:?}");
        }
    }
}

#[test]
fn vote_from_a_later_round_is_compared_with_own_history() {
    let own = vote(2, (2, 4), 1);
    assert_eq!(vote_in_round(vote(1, (1, 9), 3), own), own);
    let better = vote(2, (2, 5), 2);
    assert_eq!(vote_in_round(better, own), better);
    assert!(!may_join(true, false) && !may_join(false, true) && may_join(true, true));
}

#[test]
fn highest_id_wins_if_histories_are_equal() {
    let mut bed = Bed::new(5, 0, &[], None);
    bed.run(300);
    assert_eq!(bed.leader(), Some(5));
    bed.assert_sound();
}

#[test]
fn longer_history_wins_the_election() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    bed.crash(1);
    bed.complete(2, write("x", 1));
    bed.crash(3);
    bed.start(1);
    bed.run(600);
    assert_eq!(bed.leader(), Some(2));
    assert_eq!(bed.complete(1, read("x")), perjury_systems::Value::Int(1));
    bed.assert_sound();
}

#[test]
fn restarted_node_joins_the_existing_leader() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    bed.crash(1);
    bed.run(50);
    bed.start(1);
    bed.run(300);
    assert_eq!(bed.leader(), Some(3));
    assert_eq!(bed.replica(3).epochs().current, 1, "no new election");
    assert_eq!(
        bed.count_traces(1, |trace| matches!(trace, Trace::Elected { joined: true, .. })),
        1
    );
    bed.assert_sound();
}

#[test]
fn isolated_leader_steps_down_and_the_majority_elects_another() {
    let mut bed = Bed::new(5, 0, &[], None);
    bed.run(300);
    bed.isolate(5);
    bed.run(1_000);
    assert_eq!(bed.replica(5).established_epoch(), None);
    assert_eq!(bed.leader(), Some(4));
    bed.heal();
    bed.run(1_500);
    bed.assert_sound();
}

#[test]
fn safety_holds_with_an_arbitrary_leader_oracle() {
    let mut bed = Bed::new(3, 0, &[("election", "oracle"), ("init-limit-ms", "200")], None);
    for round in 0..12 {
        bed.run(400);
        let node = 1 + round % 3;
        bed.ask(node, write("x", i64::from(round)));
        bed.run(20);
        bed.crash(node);
        bed.run(100);
        bed.start(node);
    }
    assert_eq!(bed.invariant_violation, None);
    let elections = (1..=3)
        .map(|node| bed.count_traces(node, |trace| matches!(trace, Trace::Leading)))
        .sum::<usize>();
    assert!(elections > 3, "the oracle chose a leader {elections} times");
}
