//! Multi-Paxos: stable leaders, log gaps, catch-up, compaction, leases and membership changes.

use perjury_systems::api::{Failure, Reconfigure, Value};
use perjury_systems::paxos::multi::{Config, Decree, Message, Paxos, Timer, Trace};
use perjury_systems::replica::Replica;
use perjury_systems::{Command, NodeId};

use crate::bed::Bed;

type Log = Bed<Paxos>;

const ALL: [u16; 3] = [1, 2, 3];

fn led_by(node: u16, settings: &[(&str, &str)]) -> Log {
    let mut bed: Log = Bed::new(3, 1, settings, None);
    bed.fire(node, Timer::Election);
    bed.settle(&ALL);
    assert!(bed.replica(node).leading_ballot().is_some());
    bed
}

/// Changes the membership through leader n1, and gives `lagging` time to catch up.
fn change_members(bed: &mut Log, nodes: &[u16], change: Reconfigure, lagging: u16) {
    let changed = bed.ask(1, Command::Reconfigure(change));
    for _ in 0..8 {
        bed.settle(nodes);
        bed.advance_clocks(60, &[]);
        bed.fire(1, Timer::Heartbeat);
        bed.settle(nodes);
        bed.fire(lagging, Timer::Fetch);
    }
    let answer = bed.answer(changed);
    assert!(matches!(answer, Some(Ok(_))), "{answer:?}");
}

fn count(bed: &Log, wanted: impl Fn(&Message) -> bool) -> usize {
    bed.packets
        .iter()
        .filter(|(_, _, message)| wanted(message))
        .count()
}

#[test]
fn stable_leader_skips_phase_one() {
    let mut bed = led_by(1, &[]);
    let ballot = bed.replica(1).leading_ballot();
    for value in 0..5 {
        let write = bed.write(1, "x", value);
        assert_eq!(
            count(&bed, |message| matches!(message, Message::Prepare { .. })),
            0
        );
        assert_eq!(
            count(&bed, |message| matches!(message, Message::Accept { .. })),
            2,
            "one Accept per peer"
        );
        bed.settle(&ALL);
        assert!(matches!(bed.answer(write), Some(Ok(_))));
    }
    assert_eq!(bed.replica(1).leading_ballot(), ballot);
    assert_eq!(bed.replica(2).machine().hash(), bed.replica(1).machine().hash());
}

#[test]
fn accepts_are_pipelined_up_to_alpha() {
    let mut bed = led_by(1, &[("alpha", "3")]);
    for value in 0..5 {
        bed.write(1, "x", value);
    }
    let open = bed.replica(1).accepted().len();
    assert_eq!(open, 3, "alpha slots are open");
    bed.settle(&ALL);
    assert_eq!(bed.replica(1).machine().applied(), 5);
}

#[test]
fn new_leader_reproposes_accepted_values_and_fills_gaps() {
    let mut bed = led_by(1, &[]);
    let first = bed.write(1, "x", 1);
    bed.packets.clear();
    let second = bed.write(1, "y", 2);
    // Only the second command reaches n2; nobody but n1 has the first.
    bed.packets.retain(|(from, to, _)| (*from, *to) == (1, 2));
    bed.deliver(1, 2);
    bed.packets.clear();
    assert_eq!(bed.replica(2).accepted().keys().copied().collect::<Vec<_>>(), [2]);
    bed.fire(2, Timer::Election);
    bed.settle(&[2, 3]);
    let accepted = bed.replica(3).accepted();
    assert!(matches!(**accepted[&1].value, Decree::Noop), "{:?}", accepted[&1]);
    assert!(matches!(**accepted[&2].value, Decree::Command { .. }));
    let read = bed.read(2, "y");
    bed.settle(&[2, 3]);
    assert_eq!(bed.value(read), Some(Value::Int(2)));
    // The old leader learns that its first command lost its slot and its second was chosen.
    bed.fire(2, Timer::Heartbeat);
    bed.settle(&ALL);
    bed.fire(1, Timer::Fetch);
    bed.settle(&ALL);
    assert!(
        matches!(bed.answer(first), Some(Err(Failure::Unavailable { .. }))),
        "{:?}",
        bed.answer(first)
    );
    assert!(
        matches!(bed.answer(second), Some(Ok(_))),
        "{:?}",
        bed.answer(second)
    );
}

#[test]
fn commit_notice_applies_only_to_values_accepted_in_its_ballot() {
    let mut bed = led_by(1, &[]);
    bed.write(1, "x", 1);
    bed.packets.clear();
    // n2 leads without n1's vote, and gets another command chosen in the first slot.
    bed.fire(2, Timer::Election);
    bed.settle(&[2, 3]);
    bed.write(2, "x", 2);
    bed.settle(&[2, 3]);
    bed.fire(2, Timer::Heartbeat);
    // n1 accepted its own command in slot 1 and must ask what was chosen there.
    bed.deliver(2, 1);
    assert_eq!(bed.replica(1).machine().applied(), 0);
    assert_eq!(count(&bed, |message| matches!(message, Message::Fetch { .. })), 1);
    bed.settle(&ALL);
    assert_eq!(bed.replica(1).machine().hash(), bed.replica(2).machine().hash());
}

#[test]
fn a_deposed_leader_gets_nothing_accepted() {
    let mut bed = led_by(1, &[]);
    bed.fire(2, Timer::Election);
    bed.settle(&[2, 3]);
    let late = bed.write(1, "x", 1);
    bed.settle(&ALL);
    assert_eq!(bed.replica(1).leading_ballot(), None);
    assert!(!matches!(bed.answer(late), Some(Ok(_))));
    assert!(
        bed.traces
            .iter()
            .any(|(node, trace)| *node == 1 && matches!(trace, Trace::SteppedDown { .. }))
    );
}

#[test]
fn replica_behind_the_compacted_log_gets_a_snapshot() {
    let settings = [
        ("snapshot-every", "5"),
        ("snapshot-keep", "0"),
        ("chunk-bytes", "64"),
    ];
    let mut bed = led_by(1, &settings);
    for value in 0..12 {
        bed.write(1, "x", value);
        bed.settle(&[1, 2]);
    }
    assert!(bed.replica(1).trimmed() >= 10);
    bed.fire(1, Timer::Heartbeat);
    bed.settle(&ALL);
    for _ in 0..5 {
        bed.advance_clocks(60, &[]);
        bed.fire(3, Timer::Fetch);
        bed.settle(&ALL);
    }
    assert_eq!(bed.replica(3).machine().hash(), bed.replica(1).machine().hash());
    assert!(
        bed.traces
            .iter()
            .any(|(node, trace)| *node == 3 && matches!(trace, Trace::SnapshotInstalled { .. }))
    );
    // The snapshot survives a restart.
    bed.restart(3);
    assert!(bed.replica(3).machine().applied() >= 10);
}

#[test]
fn lagging_leader_catches_up_on_compacted_slots_before_reading() {
    let settings = [("snapshot-every", "5"), ("snapshot-keep", "0")];
    let mut bed = led_by(1, &settings);
    for value in 0..12 {
        bed.write(1, "x", value);
        bed.settle(&[1, 2]);
    }
    bed.fire(3, Timer::Election);
    bed.settle(&[2, 3]);
    let read = bed.read(3, "x");
    for _ in 0..5 {
        bed.advance_clocks(60, &[]);
        bed.fire(3, Timer::Heartbeat);
        bed.fire(3, Timer::Fetch);
        bed.settle(&[2, 3]);
    }
    assert_eq!(bed.value(read), Some(Value::Int(11)), "{:?}", bed.answer(read));
}

#[test]
fn an_acceptor_does_not_promise_to_others_while_the_leader_has_a_lease() {
    for (reads, refuses) in [("lease", true), ("quorum", false)] {
        let mut bed = led_by(1, &[("reads", reads)]);
        bed.fire(1, Timer::Heartbeat);
        bed.settle(&ALL);
        let read = bed.read(1, "x");
        bed.settle(&ALL);
        assert_eq!(bed.value(read), Some(Value::Nil));
        bed.fire(2, Timer::Election);
        bed.deliver(2, 3);
        let promised = count(&bed, |message| matches!(message, Message::Promise { .. }));
        assert_eq!(promised == 0, refuses, "{reads}");
        if refuses {
            bed.packets.clear();
            bed.advance_clocks(1_000, &[]);
            bed.fire(2, Timer::Election);
            bed.deliver(2, 3);
            assert_eq!(
                count(&bed, |message| matches!(message, Message::Promise { .. })),
                1
            );
        }
    }
}

#[test]
fn write_waits_for_every_lease_holder() {
    let mut bed = led_by(1, &[("reads", "replicas")]);
    for _ in 0..3 {
        bed.fire(1, Timer::Heartbeat);
        bed.settle(&ALL);
    }
    let local = bed.read(3, "x");
    assert_eq!(bed.value(local), Some(Value::Nil), "n3 reads locally");
    let write = bed.write(1, "x", 1);
    bed.settle(&[1, 2]);
    assert_eq!(
        bed.answer(write),
        None,
        "a majority has accepted it, and n3 may still read"
    );
    bed.advance_clocks(400, &[]);
    bed.fire(1, Timer::Heartbeat);
    bed.settle(&[1, 2]);
    assert!(matches!(bed.answer(write), Some(Ok(_))), "n3's lease is over");
    let refused = bed.read(3, "x");
    assert!(matches!(
        bed.answer(refused),
        Some(Err(Failure::Unavailable { .. }))
    ));
}

#[test]
fn read_is_confirmed_by_the_current_membership() {
    let settings = [("alpha", "1"), ("catch-up-lag", "0"), ("reads", "quorum")];
    let mut bed = led_by(1, &settings);
    let four = [1, 2, 3, 4];
    for change in [Reconfigure::Leave(NodeId(2)), Reconfigure::Join(NodeId(4))] {
        change_members(&mut bed, &four, change, 4);
    }
    // The removed n2 fetches the log, including both changes.
    let all = bed.replica(1).status().applied;
    let fetch = Message::Fetch {
        from: 1,
        snapshot: None,
    };
    bed.packets.push((2, 1, fetch));
    bed.settle(&four);
    assert_eq!(bed.replica(2).status().applied, all);
    // The others elect a leader and write, while n1 restarts with the initial membership.
    bed.restart(1);
    bed.advance_clocks(1_000, &[]);
    bed.fire(3, Timer::Election);
    bed.settle(&[3, 4]);
    let write = bed.write(3, "x", 1);
    bed.settle(&[3, 4]);
    assert!(matches!(bed.answer(write), Some(Ok(_))));
    bed.fire(1, Timer::Election);
    bed.deliver(1, 2);
    bed.deliver(2, 1);
    assert!(
        bed.replica(1).leading_ballot().is_some(),
        "elected by the old membership"
    );
    let read = bed.read(1, "x");
    bed.fire(1, Timer::Heartbeat);
    bed.packets
        .retain(|(.., message)| !matches!(message, Message::Accept { .. }));
    bed.settle(&[1, 2]);
    assert_eq!(bed.replica(1).status().applied, all, "caught up from n2");
    bed.fire(1, Timer::Heartbeat);
    bed.settle(&[1, 2]);
    assert_ne!(bed.value(read), Some(Value::Nil));
}

#[test]
fn read_is_confirmed_by_the_membership_in_a_snapshot() {
    let settings = [
        ("alpha", "1"),
        ("catch-up-lag", "0"),
        ("reads", "quorum"),
        ("snapshot-every", "20"),
        ("snapshot-keep", "0"),
    ];
    let mut bed = led_by(1, &settings);
    for change in [Reconfigure::Leave(NodeId(2)), Reconfigure::Join(NodeId(4))] {
        change_members(&mut bed, &[1, 2, 3, 4], change, 4);
    }
    let elect = |bed: &mut Log, node, voter| {
        for _ in 0..3 {
            if bed.replica(node).leading_ballot().is_none() {
                bed.packets.clear();
                bed.fire(node, Timer::Election);
                bed.deliver(node, voter);
                bed.deliver(voter, node);
            }
        }
        assert!(bed.replica(node).leading_ballot().is_some());
    };
    // n1 restarts with the initial membership, and the removed n2 gets a snapshot with the new one.
    bed.restart(1);
    elect(&mut bed, 3, 4);
    bed.settle(&[3, 4]);
    for value in bed.replica(3).status().applied..20 {
        bed.write(3, "y", value as i64);
        bed.settle(&[3, 4]);
    }
    bed.packets = vec![(
        2,
        3,
        Message::Fetch {
            from: 1,
            snapshot: None,
        },
    )];
    bed.settle(&[2, 3]);
    // n1 has promises from a quorum of both memberships, but is then replaced.
    elect(&mut bed, 1, 3);
    elect(&mut bed, 3, 4);
    let write = bed.write(3, "x", 1);
    bed.settle(&[3, 4]);
    assert!(matches!(bed.answer(write), Some(Ok(_))));
    bed.packets.clear();
    let read = bed.read(1, "x");
    bed.fire(1, Timer::Heartbeat);
    bed.settle(&[1, 2]);
    assert_eq!(bed.replica(1).status().applied, 20, "caught up from n2");
    assert_ne!(bed.value(read), Some(Value::Nil));
}

#[test]
fn lease_read_waits_for_slots_chosen_out_of_order() {
    let mut bed = led_by(1, &[("reads", "replicas")]);
    let proposals = |message: &Message| matches!(message, Message::Accept { .. } | Message::Accepted { .. });
    // Wait until any lease that the non-member n4 might hold has expired.
    bed.advance_clocks(400, &[]);
    // The responses to the first proposal are lost. The second is chosen without n3.
    let first = bed.write(1, "x", 1);
    bed.deliver(1, 2);
    bed.deliver(1, 3);
    bed.packets.clear();
    let second = bed.write(1, "y", 2);
    bed.deliver(1, 2);
    bed.deliver(2, 1);
    bed.packets.clear();
    for _ in 0..3 {
        bed.fire(1, Timer::Heartbeat);
        bed.packets.retain(|(.., message)| !proposals(message));
        bed.settle(&ALL);
    }
    assert_eq!(bed.answer(second), None, "it waits for the first");
    bed.fire(1, Timer::Heartbeat);
    bed.packets.retain(|(.., message)| proposals(message));
    for node in [2, 3] {
        bed.deliver(1, node);
        bed.deliver(node, 1);
    }
    assert!(
        [first, second]
            .iter()
            .all(|write| matches!(bed.answer(*write), Some(Ok(_))))
    );
    bed.deliver(1, 3);
    bed.packets.clear();
    assert_eq!(bed.replica(3).status().applied, 1);
    let read = bed.read(3, "y");
    assert_eq!(bed.answer(read), None, "y is written, and n3 does not know it");
    bed.fire(3, Timer::Fetch);
    bed.settle(&ALL);
    assert_eq!(bed.value(read), Some(Value::Int(2)));
}

#[test]
fn write_waits_for_the_lease_of_a_removed_replica() {
    let mut bed = led_by(1, &[("reads", "replicas"), ("alpha", "1")]);
    // Wait until any lease that the non-member n4 might hold has expired.
    bed.advance_clocks(400, &[]);
    for _ in 0..3 {
        bed.fire(1, Timer::Heartbeat);
        bed.settle(&ALL);
    }
    let leave = bed.ask(1, Command::Reconfigure(Reconfigure::Leave(NodeId(3))));
    bed.settle(&ALL);
    assert!(matches!(bed.answer(leave), Some(Ok(_))));
    assert_eq!(bed.replica(2).status().voters, [1, 2].map(NodeId));
    // A delayed Fetch from n3 arrives.
    let fetch = Message::Fetch {
        from: 1,
        snapshot: None,
    };
    bed.packets.push((3, 1, fetch));
    bed.settle(&ALL);
    bed.fire(2, Timer::Election);
    bed.settle(&[1, 2]);
    let write = bed.write(2, "x", 1);
    bed.settle(&[1, 2]);
    let leased = bed.read(3, "x");
    assert_eq!(bed.value(leased), Some(Value::Nil), "n3 still has its lease");
    assert_eq!(bed.answer(write), None, "n3 may still read");
    bed.advance_clocks(400, &[]);
    bed.fire(2, Timer::Heartbeat);
    bed.settle(&[1, 2]);
    assert!(matches!(bed.answer(write), Some(Ok(_))), "n3's lease is over");
}

#[test]
fn commit_notice_excludes_slots_chosen_in_another_ballot() {
    let five = [1, 2, 3, 4, 5];
    let mut bed: Log = Bed::new(5, 0, &[], None);
    bed.fire(4, Timer::Election);
    bed.settle(&five);
    // n4's proposal reaches only n1. n2 is elected without them and gets another value chosen in that slot.
    let lost = bed.write(4, "x", 1);
    bed.settle(&[1, 4]);
    bed.fire(2, Timer::Election);
    bed.settle(&[2, 3, 5]);
    let write = bed.write(2, "x", 2);
    bed.settle(&[2, 3, 5]);
    assert!(matches!(bed.answer(write), Some(Ok(_))));
    // n4 fetches the chosen value without learning of the new leader.
    let fetch = Message::Fetch {
        from: 1,
        snapshot: None,
    };
    bed.packets.push((4, 2, fetch));
    bed.settle(&[2, 4]);
    assert!(matches!(bed.answer(lost), Some(Err(Failure::Unavailable { .. }))));
    bed.fire(4, Timer::Heartbeat);
    bed.settle(&[1, 4]);
    assert_eq!(bed.replica(1).status().applied, 0, "n1 accepted something else");
}

#[test]
fn identical_commands_from_different_leaders_are_distinguished() {
    let mut bed = led_by(2, &[("reads", "slot")]);
    bed.fire(1, Timer::Election);
    bed.settle(&[1, 3]);
    let earlier = bed.read(1, "x");
    bed.settle(&[1, 3]);
    assert_eq!(bed.value(earlier), Some(Value::Nil));
    let write = bed.write(1, "x", 1);
    bed.settle(&[1, 3]);
    assert!(matches!(bed.answer(write), Some(Ok(_))));
    // n2 still believes that it leads, and proposes its read in the slot of n1's read.
    let stale = bed.read(2, "x");
    bed.packets.clear();
    let fetch = Message::Fetch {
        from: 1,
        snapshot: None,
    };
    bed.packets.push((2, 1, fetch));
    bed.settle(&[1, 2]);
    assert_eq!(bed.replica(2).status().applied, 2);
    assert!(
        matches!(bed.answer(stale), Some(Err(Failure::Unavailable { .. }))),
        "{:?}",
        bed.answer(stale)
    );
}

#[test]
fn members_change_alpha_slots_after_the_decree() {
    let mut bed = led_by(1, &[("alpha", "4"), ("catch-up-lag", "0")]);
    let four = [1, 2, 3, 4];
    change_members(&mut bed, &four, Reconfigure::Join(NodeId(4)), 4);
    assert_eq!(bed.replica(1).status().voters, [1, 2, 3, 4].map(NodeId));
    let effective = bed.traces.iter().filter_map(|(_, trace)| match trace {
        Trace::ConfigExecuted { slot, effective, .. } => Some(effective - slot),
        _ => None,
    });
    assert!(effective.into_iter().all(|after| after == 4));
    // Three of four are needed now.
    let write = bed.write(1, "x", 1);
    bed.settle(&[1, 2]);
    assert_eq!(bed.answer(write), None);
    bed.fire(1, Timer::Heartbeat);
    bed.settle(&[1, 2, 4]);
    assert!(matches!(bed.answer(write), Some(Ok(_))));
}

#[test]
fn membership_change_chosen_out_of_order_stays_pending_until_active() {
    let mut bed = led_by(1, &[]);
    // The responses to a write are lost, and the change in the next slot is chosen.
    let write = bed.write(1, "x", 1);
    bed.deliver(1, 2);
    bed.deliver(1, 3);
    bed.packets.clear();
    let left = bed.ask(1, Command::Reconfigure(Reconfigure::Leave(NodeId(3))));
    bed.deliver(1, 2);
    bed.deliver(2, 1);
    assert_eq!(bed.answer(left), None, "the write before it is not chosen");
    let next = bed.ask(1, Command::Reconfigure(Reconfigure::Join(NodeId(4))));
    assert!(
        matches!(bed.answer(next), Some(Err(Failure::Unavailable { .. }))),
        "{:?}",
        bed.answer(next)
    );
    for _ in 0..3 {
        bed.fire(1, Timer::Heartbeat);
        bed.settle(&ALL);
    }
    assert!(
        [write, left]
            .iter()
            .all(|id| matches!(bed.answer(*id), Some(Ok(_))))
    );
    assert_eq!(bed.replica(1).status().voters, [1, 2].map(NodeId));
}

#[test]
fn membership_change_based_on_a_stale_config_has_no_effect() {
    let mut bed = led_by(2, &[]);
    // Only n2 accepts two writes and, in slot 3, the removal of n3.
    bed.write(2, "x", 1);
    bed.write(2, "y", 2);
    bed.ask(2, Command::Reconfigure(Reconfigure::Leave(NodeId(3))));
    bed.packets.clear();
    // Unaware of those proposals, n1 adds n4 as a learner.
    bed.fire(1, Timer::Election);
    bed.settle(&[1, 3]);
    bed.ask(1, Command::Reconfigure(Reconfigure::Learn(NodeId(4))));
    bed.deliver(1, 3);
    bed.deliver(3, 1);
    bed.packets.clear();
    // n3 recovers n2's accepted values in phase 1 and gets them chosen.
    bed.fire(3, Timer::Election);
    bed.settle(&[2, 3]);
    let accepted = &bed.replica(3).accepted()[&3];
    let leaves = |config: &Config| config.voters == [1, 2].map(NodeId).into();
    assert!(
        matches!(&**accepted.value, Decree::Config { config, follows: 0 } if leaves(config)),
        "{accepted:?}"
    );
    assert!(bed.replica(3).machine().applied() > 3);
    let status = bed.replica(3).status();
    assert_eq!(status.voters, ALL.map(NodeId));
    assert_eq!(status.learners, [NodeId(4)]);
}

#[test]
fn wiped_node_does_not_confirm_reads() {
    let mut bed: Log = Bed::new(3, 0, &[("identity", "register"), ("reads", "quorum")], None);
    bed.settle(&ALL);
    bed.fire(1, Timer::Election);
    bed.settle(&ALL);
    bed.write(1, "x", 1);
    bed.settle(&ALL);
    // n2 is elected with n3's promise, which n3 then loses with its disk.
    bed.fire(2, Timer::Election);
    bed.settle(&[2, 3]);
    let write = bed.write(2, "x", 2);
    bed.settle(&[2, 3]);
    assert!(matches!(bed.answer(write), Some(Ok(_))));
    bed.wipe(3);
    bed.packets.clear();
    let read = bed.read(1, "x");
    bed.settle(&[1, 3]);
    assert_eq!(bed.answer(read), None, "n3 does not know that it follows n2");
}

#[test]
fn leader_keeps_leading_after_replaying_its_removal_and_rejoin() {
    let mut bed = led_by(1, &[("alpha", "1"), ("catch-up-lag", "0"), ("reads", "slot")]);
    for change in [Reconfigure::Leave(NodeId(3)), Reconfigure::Join(NodeId(3))] {
        change_members(&mut bed, &ALL, change, 3);
    }
    // After a restart, n3 is elected first and then relearns its removal and rejoin in one batch.
    bed.restart(3);
    bed.advance_clocks(1_000, &[]);
    bed.fire(3, Timer::Election);
    bed.deliver(3, 1);
    bed.deliver(1, 3);
    assert!(bed.replica(3).leading_ballot().is_some());
    bed.packets.clear();
    let fetch = Message::Fetch {
        from: 1,
        snapshot: None,
    };
    bed.packets.push((3, 1, fetch));
    bed.settle(&[1, 3]);
    assert_eq!(bed.replica(3).status().applied, 3);
    let write = bed.write(3, "x", 1);
    for _ in 0..4 {
        bed.fire(3, Timer::Heartbeat);
        bed.settle(&[1, 3]);
        bed.advance_clocks(60, &[]);
    }
    assert!(
        matches!(bed.answer(write), Some(Ok(_))),
        "{:?}",
        bed.answer(write)
    );
}

#[test]
fn removal_is_rejected_if_too_few_remaining_nodes_can_vote() {
    let mut bed: Log = Bed::new(3, 0, &[("identity", "register")], None);
    bed.settle(&ALL);
    bed.wipe(3);
    bed.fire(1, Timer::Election);
    bed.settle(&ALL);
    bed.fire(1, Timer::Heartbeat);
    bed.settle(&ALL);
    let leave = bed.ask(1, Command::Reconfigure(Reconfigure::Leave(NodeId(2))));
    bed.settle(&ALL);
    assert!(matches!(
        bed.answer(leave),
        Some(Err(Failure::Unavailable { .. }))
    ));
    let leave = bed.ask(1, Command::Reconfigure(Reconfigure::Leave(NodeId(3))));
    bed.settle(&ALL);
    bed.advance_clocks(400, &[]);
    bed.fire(1, Timer::Heartbeat);
    bed.settle(&ALL);
    assert!(
        matches!(bed.answer(leave), Some(Ok(_))),
        "{:?}",
        bed.answer(leave)
    );
}

#[test]
fn leader_transfers_leadership_on_request() {
    let mut bed = led_by(1, &[("reads", "lease")]);
    let id = bed.ask(1, Command::Transfer { to: Some(NodeId(3)) });
    bed.settle(&ALL);
    assert!(bed.replica(3).leading_ballot().is_some());
    assert!(matches!(bed.answer(id), Some(Ok(_))));
}
