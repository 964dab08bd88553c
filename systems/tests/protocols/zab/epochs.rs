//! The discovery phase: establishing a new epoch.

use perjury_systems::zab::rules::discovery::{ack_counts, is_new, must_abort};
use perjury_systems::zab::{Trace, Zxid};

use super::Bed;
use crate::bed::write;

#[test]
fn new_epoch_must_be_higher_and_only_its_first_ack_counts() {
    assert!(is_new(3, 2) && !is_new(2, 2) && !is_new(1, 2));
    assert!(ack_counts(true) && !ack_counts(false));
}

#[test]
fn leader_aborts_if_a_follower_has_a_later_epoch_or_zxid() {
    let z = Zxid::new;
    assert!(must_abort((2, z(1, 3)), (1, z(1, 9))));
    assert!(must_abort((2, z(2, 4)), (2, z(2, 3))));
    assert!(!must_abort((2, z(2, 3)), (2, z(2, 3))));
    assert!(!must_abort((1, z(1, 9)), (2, z(1, 3))));
}

#[test]
fn every_leader_has_an_epoch_of_its_own() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    for epoch in 1..5 {
        let leader = bed.leader().expect("a leader");
        assert_eq!(bed.replica(leader).established_epoch(), Some(epoch));
        bed.complete(leader, write("x", i64::from(epoch)));
        bed.crash(leader);
        bed.run(600);
        bed.start(leader);
        bed.run(300);
    }
    bed.assert_sound();
}

#[test]
fn zxid_counter_limit_forces_a_new_epoch() {
    let mut bed = Bed::new(3, 0, &[("counter-limit", "3")], None);
    bed.run(300);
    let mut done = 0;
    for value in 0..12 {
        let id = bed.ask(1, write("x", value));
        bed.run(500);
        done += usize::from(bed.answer(id).is_some_and(Result::is_ok));
    }
    assert!(done >= 8, "{done}");
    let leader = bed.leader().expect("a leader");
    assert!(bed.replica(leader).epochs().current >= 3);
    assert!(bed.replica(leader).log().last().counter <= 3);
    bed.assert_sound();
}

#[test]
fn epoch_ack_counts_only_once_durable() {
    let mut bed = Bed::new(3, 0, &[], None);
    for node in 1..=3 {
        bed.hold_disk(node);
    }
    bed.run(400);
    let counted = |bed: &Bed| {
        let all = 1..=3;
        all.map(|node| bed.count_traces(node, |trace| matches!(trace, Trace::EpochAckCounted { .. })))
            .sum::<usize>()
    };
    assert_eq!((counted(&bed), bed.leader()), (0, None));
    for node in 1..=3 {
        bed.release_disk(node);
    }
    bed.run(300);
    assert!(counted(&bed) >= 2);
    assert!(bed.leader().is_some());
    bed.assert_sound();
}
