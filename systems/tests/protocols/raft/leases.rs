//! Leader leases, with clocks that the test controls.

use perjury_systems::api::Command;
use perjury_systems::raft::{Message, Timer};

use super::Bed;

const LEASE: &[(&str, &str)] = &[
    ("reads", "lease"),
    ("check-quorum", "off"),
    ("lease-drift-ppm", "200000"),
    ("election-timeout-ms", "300"),
];

/// A leader whose lease has just been confirmed by node 3.
fn leader_with_lease(mutant: Option<&str>) -> Bed {
    let mut s = Bed::new(3, 0, LEASE, mutant);
    s.advance_clocks(1000, &[]);
    s.elect_with_prevote(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let read = s.read(1, "x");
    assert!(s.answers.contains_key(&read), "its lease holds");
    s
}

/// Node 2 is elected with node 3's vote and commits a write, without node 1 noticing.
fn take_over(mut s: Bed) -> Bed {
    if !s.leads(2) {
        s.elect_with_prevote(2, &[3]);
    }
    assert!(s.leads(2));
    let written = s.write(2, "x", 7);
    s.beat(2, &[3]);
    assert!(s.answers[&written].result.is_ok());
    s
}

fn check(mutant: &str, schedule: impl Fn(Option<&str>) -> Bed) {
    let correct = schedule(None);
    assert_eq!(
        correct.invariant_violation, None,
        "the correct Raft, in {mutant}'s schedule"
    );
    assert_eq!(schedule(Some(mutant)).broken(), Some("R-I11"), "{mutant}");
}

#[test]
fn lease_expires_before_an_election_despite_clock_drift() {
    check("lease-ignores-drift", |mutant| {
        let mut s = leader_with_lease(mutant);
        s.advance_clocks(260, &[(1, 80), (2, 120), (3, 120)]);
        s = take_over(s);
        s.read(1, "x");
        s
    });
}

#[test]
fn a_lease_counts_from_when_the_heartbeat_was_sent() {
    check("lease-from-reply-time", |mutant| {
        let mut s = leader_with_lease(mutant);
        s.fire(1, Timer::Heartbeat);
        s.deliver(1, 3);
        let late = s.take(3, 1);
        s.advance_clocks(400, &[]);
        s = take_over(s);
        late.into_iter().for_each(|answer| s.hand(3, 1, answer));
        s.read(1, "x");
        s
    });
}

#[test]
fn a_lease_runs_while_the_process_is_paused() {
    check("lease-counts-ticks", |mutant| {
        let mut s = leader_with_lease(mutant);
        s.advance_clocks(1000, &[]);
        s = take_over(s);
        s.read(1, "x");
        s
    });
}

#[test]
fn leadership_transfer_revokes_the_lease() {
    check("lease-survives-transfer", |mutant| {
        let mut s = leader_with_lease(mutant);
        s.ask(
            1,
            Command::Transfer {
                to: Some(perjury_systems::NodeId(2)),
            },
        );
        s.deliver(1, 2);
        s.deliver(2, 3);
        s.deliver(3, 2);
        s.packets.clear();
        s = take_over(s);
        s.read(1, "x");
        s
    });
}

#[test]
fn voter_honours_the_lease_after_learning_of_a_later_term() {
    let mut s = leader_with_lease(None);
    // A late grant makes node 2 a candidate. Node 3 learns the new term from node 2's rejection of a late pre-vote.
    s.fire(2, Timer::Election);
    s.hand(
        3,
        2,
        Message::PreVoteReply {
            term: 2,
            granted: true,
        },
    );
    s.hand(
        2,
        3,
        Message::PreVoteReply {
            term: 2,
            granted: false,
        },
    );
    assert_eq!((s.replica(2).term(), s.replica(3).term()), (2, 2));
    s.settle(&[2, 3]);
    assert!(!s.leads(2));
}
