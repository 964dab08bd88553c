//! Bugs that affect availability rather than safety.

use perjury_systems::api::{Command, Reconfigure};
use perjury_systems::raft::{Message, Raft, Timer};
use perjury_systems::{NodeId, Replica};

use super::Bed;
use crate::bed::cluster;

fn leader_of_three(mutant: Option<&str>) -> Bed {
    let mut s = Bed::new(3, 0, &[], mutant);
    s.advance_clocks(1000, &[]);
    s.elect_with_prevote(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    assert!(s.leads(1));
    s
}

#[test]
fn a_node_that_was_cut_off_does_not_inflate_terms() {
    let term = |mutant| {
        let mut s = leader_of_three(mutant);
        for _ in 0..5 {
            s.fire(3, Timer::Election);
            s.deliver(3, 1);
            s.deliver(3, 2);
            s.packets.clear();
        }
        s.replica(1).term()
    };
    assert_eq!(term(None), 1);
    assert!(term(Some("prevote-changes-state")) > 1);
}

#[test]
fn prevote_protects_a_live_leader() {
    let deposed = |mutant| {
        let mut s = leader_of_three(mutant);
        s.elect_with_prevote(3, &[2]);
        s.leads(3)
    };
    assert!(!deposed(None));
    assert!(deposed(Some("prevote-ignores-live-leader")));
}

#[test]
fn leader_steps_down_without_a_quorum() {
    let leads = |mutant| {
        let mut s = leader_of_three(mutant);
        s.fire(1, Timer::Quorum);
        s.fire(1, Timer::Heartbeat);
        s.packets.clear();
        s.fire(1, Timer::Quorum);
        s.leads(1)
    };
    assert!(!leads(None));
    assert!(leads(Some("checkquorum-disabled")));
}

#[test]
fn a_longer_log_of_an_older_term_does_not_block_an_election() {
    let elected = |mutant| {
        let mut s = Bed::new(3, 0, &[("prevote", "off"), ("check-quorum", "off")], mutant);
        s.elect(2, &[1]);
        s.write(2, "x", 1);
        s.write(2, "x", 2);
        s.packets.clear();
        s.elect(3, &[1]);
        s.elect(3, &[1]);
        assert!(s.leads(3));
        s.restart(2);
        s.restart(3);
        s.crash(1);
        for _ in 0..3 {
            s.elect(2, &[3]);
            s.elect(3, &[2]);
        }
        s.leads(2) || s.leads(3)
    };
    assert!(elected(None));
    assert!(!elected(Some("log-check-vector-order")));
}

#[test]
fn lagging_learner_is_not_promoted_and_does_not_block_commits() {
    let serves = |mutant| {
        let mut s = Bed::new(
            3,
            1,
            &[("prevote", "off"), ("check-quorum", "off"), ("catch-up-lag", "2")],
            mutant,
        );
        s.elect(1, &[2, 3]);
        for value in 0..30 {
            s.write(1, "x", value);
        }
        s.beat(1, &[2, 3]);
        s.crash(3);
        s.reconfigure(1, Reconfigure::Join(NodeId(4)));
        // The new node answers once, and is slow from then on.
        s.deliver(1, 4);
        s.deliver(4, 1);
        s.beat(1, &[2]);
        s.beat(1, &[2]);
        let written = s.write(1, "x", 99);
        s.beat(1, &[2]);
        s.answers.contains_key(&written)
    };
    assert!(serves(None));
    assert!(!serves(Some("new-voter-without-catchup")));
}

#[test]
fn leadership_transfer_succeeds_or_aborts_on_timeout() {
    let mut s = leader_of_three(None);
    let given = s.ask(1, Command::Transfer { to: Some(NodeId(3)) });
    s.settle(&[1, 2, 3]);
    assert!(s.leads(3) && !s.leads(1));
    assert!(s.answers[&given].result.is_ok());
    let refused = s.ask(3, Command::Transfer { to: Some(NodeId(1)) });
    s.packets.clear();
    let during = s.write(3, "x", 1);
    assert!(
        s.answers[&during].result.is_err(),
        "no proposals during a transfer"
    );
    s.fire(3, Timer::Transfer);
    assert!(s.answers[&refused].result.is_err());
    let after = s.write(3, "x", 2);
    s.settle(&[1, 2, 3]);
    assert!(s.answers[&after].result.is_ok());
}

#[test]
fn only_the_mutant_truncates_a_corrupt_log() {
    let starts = |mutant| {
        Raft::log_decoder(&cluster(3, 0, &[], mutant)) == perjury_systems::wal::Decoder::TruncatesAtDamage
    };
    assert!(!starts(None));
    assert!(starts(Some("corruption-treated-as-end-of-log")));
}

#[test]
fn reordered_responses_do_not_cause_a_message_storm() {
    let entries = 60;
    let settings = [("max-entries-per-append", "1"), ("max-inflight", "64")];
    let mut s = Bed::new(3, 0, &settings, None);
    s.advance_clocks(1000, &[]);
    s.elect_with_prevote(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    for value in 0..entries {
        s.write(1, "x", value);
    }
    // Deliver the messages between nodes 1 and 3 in pseudo-random order.
    let mut in_flight: Vec<(u16, u16, Message)> = Vec::new();
    let mut delivered = 0;
    let mut random = 1_usize;
    loop {
        for (from, to) in [(1, 3), (3, 1)] {
            in_flight.extend(s.take(from, to).into_iter().map(|message| (from, to, message)));
        }
        if in_flight.is_empty() {
            break;
        }
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let (from, to, message) = in_flight.swap_remove((random >> 33) % in_flight.len());
        s.hand(from, to, message);
        delivered += 1;
        assert!(delivered < 5_000, "{delivered} messages for {entries} entries");
    }
    assert_eq!(s.replica(3).log().last(), s.replica(1).log().last());
}
