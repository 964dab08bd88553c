//! Learner synchronisation by DIFF, TRUNC and SNAP.

use perjury_systems::zab::rules::synchronisation::{LearnerLag, how};
use perjury_systems::zab::types::SyncMode;
use perjury_systems::zab::{Trace, Zxid};

use super::Bed;
use crate::bed::{read, write};

fn z(epoch: u32, counter: u32) -> Zxid {
    Zxid::new(epoch, counter)
}

#[test]
fn sync_mode_depends_on_both_logs() {
    let behind = |theirs, common, their_base| {
        how(LearnerLag {
            theirs,
            common,
            their_base,
        })
    };
    let none = z(0, 0);
    assert_eq!(
        behind(z(1, 3), Some(z(1, 3)), none),
        SyncMode::Diff,
        "the learner has a prefix"
    );
    assert_eq!(behind(none, Some(none), none), SyncMode::Diff, "empty log");
    assert_eq!(
        behind(z(1, 5), Some(z(1, 3)), none),
        SyncMode::Trunc(z(1, 3)),
        "the learner has extra proposals"
    );
    assert_eq!(
        behind(z(2, 1), Some(z(1, 3)), none),
        SyncMode::Snap,
        "never across epochs"
    );
    assert_eq!(
        behind(z(1, 5), Some(z(1, 3)), z(1, 4)),
        SyncMode::Snap,
        "the learner compacted past the truncation point"
    );
    assert_eq!(
        behind(z(1, 5), None, none),
        SyncMode::Snap,
        "the leader's log does not reach back"
    );
}

fn count_syncs(bed: &Bed, how: impl Fn(&SyncMode) -> bool) -> usize {
    let syncs = |trace: &Trace| matches!(trace, Trace::SyncBegun { how: one, .. } if how(one));
    (1..=5).map(|node| bed.count_traces(node, syncs)).sum()
}

#[test]
fn slightly_lagging_learner_gets_a_diff() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    bed.crash(1);
    for value in 0..5 {
        bed.complete(2, write("x", value));
    }
    let before = count_syncs(&bed, |how| *how == SyncMode::Diff);
    bed.start(1);
    bed.run(300);
    assert_eq!(count_syncs(&bed, |how| *how == SyncMode::Diff), before + 1);
    assert_eq!(bed.replica(1).log().last(), z(1, 5));
    bed.assert_sound();
}

#[test]
fn uncommitted_proposals_of_an_isolated_leader_are_truncated() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    bed.complete(3, write("x", 1));
    bed.isolate(3);
    for value in 2..5 {
        bed.ask(3, write("x", value));
    }
    bed.run(800);
    assert_eq!(bed.replica(3).log().last(), z(1, 4));
    bed.heal();
    bed.run(1_500);
    assert_eq!(count_syncs(&bed, |how| *how == SyncMode::Trunc(z(1, 1))), 1);
    assert_eq!(bed.replica(3).log().last(), z(1, 1));
    bed.assert_sound();
}

#[test]
fn divergence_across_epochs_needs_a_snapshot() {
    let mut bed = Bed::new(5, 0, &[], None);
    bed.run(300);
    bed.complete(5, write("x", 1));
    // Two successive leaders each make a proposal that never commits. The second lacks the first's proposal.
    bed.isolate(5);
    bed.ask(5, write("x", 2));
    bed.run(1_000);
    let second = bed.leader().expect("a leader");
    bed.isolate(second);
    bed.ask(second, write("x", 3));
    bed.run(1_000);
    assert_eq!(bed.replica(second).log().last(), z(2, 1));
    bed.heal();
    bed.run(2_000);
    let id = bed.ask(1, read("x"));
    bed.run(300);
    assert!(bed.answer(id).is_some_and(Result::is_ok));
    assert!(
        count_syncs(&bed, |how| *how == SyncMode::Snap) >= 1,
        "the log of epoch 2 cannot be truncated"
    );
    bed.assert_sound();
}

#[test]
fn learner_behind_the_compacted_log_gets_a_snapshot() {
    let settings = [
        ("snapshot-every", "4"),
        ("snapshot-keep", "0"),
        ("piece-keys", "1"),
    ];
    let mut bed = Bed::new(3, 0, &settings, None);
    bed.run(300);
    bed.crash(1);
    for value in 0..10 {
        bed.complete(2, write(["x", "y", "z"][value as usize % 3], value));
    }
    bed.start(1);
    bed.run(500);
    assert_eq!(count_syncs(&bed, |how| *how == SyncMode::Snap), 1);
    assert_eq!(bed.complete(1, read("x")), perjury_systems::Value::Int(9));
    // It recovers from the installed snapshot.
    bed.crash(1);
    bed.start(1);
    bed.run(300);
    bed.assert_sound();
}

#[test]
fn proposals_that_come_during_a_synchronisation_reach_the_learner_in_order() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    bed.crash(1);
    bed.complete(2, write("x", 1));
    // The learner cannot finish while its disk does not fsync; the others go on.
    bed.hold_disk(1);
    bed.start(1);
    bed.run(100);
    for value in 2..6 {
        bed.complete(2, write("x", value));
    }
    bed.release_disk(1);
    bed.run(300);
    assert_eq!(bed.replica(1).log().last(), z(1, 5));
    bed.assert_sound();
}

#[test]
fn replay_over_a_fuzzy_snapshot_restores_the_same_state() {
    let settings = [
        ("snapshot-every", "5"),
        ("piece-keys", "1"),
        ("snapshot-pause-us", "3000"),
    ];
    let mut bed = Bed::new(3, 0, &settings, None);
    bed.run(300);
    for value in 0..60 {
        bed.ask(
            2,
            write(["u", "v", "w", "x", "y", "z"][value as usize % 6], value),
        );
        bed.run(1);
    }
    bed.run(100);
    let fuzzy =
        |trace: &Trace| matches!(trace, Trace::SnapshotTaken { last, whole_from } if whole_from > last);
    assert!(bed.count_traces(1, fuzzy) > 0, "no snapshot was fuzzy");
    for node in 1..=3 {
        bed.crash(node);
        bed.start(node);
    }
    bed.run(600);
    assert_eq!(bed.complete(1, read("z")), perjury_systems::Value::Int(59));
    bed.assert_sound();
}
