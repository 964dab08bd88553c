//! Guarantees to clients.

use perjury_systems::api::{Failure, MicroOp, Reconfigure, Request, Session};
use perjury_systems::{Command, Role, Value};

use perjury_systems::replica::Replica;

use super::Bed;
use crate::bed::{read, write};

#[test]
fn every_server_accepts_reads_and_writes() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    for node in 1..=3 {
        bed.complete(node, write("x", i64::from(node)));
        for reader in 1..=3 {
            assert_eq!(bed.complete(reader, read("x")), Value::Int(i64::from(node)));
        }
    }
    bed.assert_sound();
}

#[test]
fn duplicate_request_is_applied_once() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    let request = Request::new(
        Some(Session {
            client: 9,
            sequence: 1,
        }),
        Command::Txn(vec![MicroOp::Add {
            key: "x".into(),
            amount: 5,
        }]),
    );
    let first = bed.send_request(1, request.clone());
    let second = bed.send_request(2, request);
    bed.run(300);
    for id in [first, second] {
        assert!(bed.answer(id).is_some_and(Result::is_ok));
    }
    assert_eq!(bed.complete(3, read("x")), Value::Int(5));
    bed.assert_sound();
}

#[test]
fn isolated_leader_does_not_serve_synced_reads() {
    let mut bed = Bed::new(3, 0, &[("sync-limit-ms", "500")], None);
    bed.run(300);
    bed.complete(3, write("x", 1));
    bed.isolate(3);
    let id = bed.ask(3, read("x"));
    bed.run(400);
    assert!(bed.answer(id).is_none_or(Result::is_err));
    bed.heal();
    bed.run(1_500);
    bed.assert_sound();
}

#[test]
fn observers_replicate_but_do_not_count_towards_a_quorum() {
    let mut bed = Bed::new(5, 0, &[("observers", "2")], None);
    bed.run(500);
    bed.complete(4, write("x", 7));
    assert_eq!(bed.complete(5, read("x")), Value::Int(7));
    assert_eq!(bed.replica(5).status().role, Role::Learner);
    // Crash two of the three voters. Observers do not count towards a quorum.
    let leader = bed.leader().expect("a leader");
    for node in [1, 2, 3].into_iter().filter(|node| *node != leader) {
        bed.crash(node);
    }
    let id = bed.ask(leader, write("x", 8));
    bed.run(800);
    assert!(bed.answer(id).is_none_or(Result::is_err));
    assert_eq!(bed.leader(), None);
    for node in [1, 2, 3].into_iter().filter(|node| *node != leader) {
        bed.start(node);
    }
    bed.run(2_000);
    bed.complete(5, write("x", 9));
    bed.assert_sound();
}

#[test]
fn membership_change_is_rejected_as_invalid() {
    let mut bed = Bed::new(3, 0, &[], None);
    bed.run(300);
    let id = bed.ask(
        3,
        Command::Reconfigure(Reconfigure::Leave(perjury_systems::NodeId(1))),
    );
    let refused = bed.answer(id);
    assert!(
        matches!(refused, Some(Err(Failure::Invalid { .. }))),
        "{refused:?}"
    );
}
