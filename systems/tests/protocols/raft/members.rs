//! Membership changes.

use perjury_systems::api::{Failure, Reconfigure};
use perjury_systems::raft::Timer;
use perjury_systems::{NodeId, Replica, RequestId, Role};

use super::Bed;

const EAGER: &[(&str, &str)] = &[("prevote", "off"), ("check-quorum", "off"), ("catch-up-lag", "0")];

fn done(s: &Bed, id: RequestId) -> bool {
    s.answers.get(&id).is_some_and(|response| response.result.is_ok())
}

fn change(s: &mut Bed, change: Reconfigure, nodes: &[u16]) {
    let id = s.reconfigure(1, change);
    for _ in 0..10 {
        s.beat(1, nodes);
    }
    assert!(done(s, id), "{change:?}: {:?}", s.answers.get(&id));
    assert_eq!(s.invariant_violation, None);
}

#[test]
fn a_node_joins_votes_leaves_and_is_replaced() {
    let mut s = Bed::new(3, 2, EAGER, None);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    change(&mut s, Reconfigure::Join(NodeId(4)), &[2, 3, 4]);
    assert_eq!(s.replica(4).status().role, Role::Follower);
    change(&mut s, Reconfigure::Learn(NodeId(5)), &[2, 3, 4, 5]);
    assert_eq!(s.replica(5).status().role, Role::Learner);
    change(&mut s, Reconfigure::Leave(NodeId(4)), &[2, 3, 4, 5]);
    let (leaves, joins) = (NodeId(2), NodeId(5));
    change(&mut s, Reconfigure::Replace { leaves, joins }, &[2, 3, 4, 5]);
    let voters: Vec<u16> = s.replica(1).status().voters.iter().map(|node| node.0).collect();
    assert_eq!(voters, [1, 3, 5]);
}

#[test]
fn premature_concurrent_and_invalid_changes_are_rejected() {
    let mut s = Bed::new(3, 1, EAGER, None);
    let early = s.reconfigure(2, Reconfigure::Leave(NodeId(3)));
    assert!(
        matches!(s.answers[&early].result, Err(Failure::Unavailable { .. })),
        "it does not lead"
    );
    s.elect(1, &[2]);
    let early = s.reconfigure(1, Reconfigure::Leave(NodeId(3)));
    assert!(
        matches!(s.answers[&early].result, Err(Failure::Unavailable { .. })),
        "nothing of its term is committed"
    );
    s.beat(1, &[2, 3]);
    let first = s.reconfigure(1, Reconfigure::Join(NodeId(4)));
    let second = s.reconfigure(1, Reconfigure::Leave(NodeId(3)));
    assert!(!s.answers.contains_key(&first));
    assert!(
        matches!(s.answers[&second].result, Err(Failure::Unavailable { .. })),
        "one at a time"
    );
    for _ in 0..10 {
        s.beat(1, &[2, 3, 4]);
    }
    assert!(done(&s, first));
    let unknown_node = s.reconfigure(1, Reconfigure::Join(NodeId(9)));
    assert!(matches!(
        s.answers[&unknown_node].result,
        Err(Failure::Invalid { .. })
    ));
    let again = s.reconfigure(1, Reconfigure::Join(NodeId(4)));
    assert!(done(&s, again), "it is a member already");
}

#[test]
fn a_leader_that_was_removed_steps_down_and_another_takes_over() {
    let mut s = Bed::new(3, 0, EAGER, None);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let id = s.reconfigure(1, Reconfigure::Leave(NodeId(1)));
    s.settle(&[1, 2, 3]);
    assert!(done(&s, id));
    assert!(!s.leads(1));
    assert_eq!(s.replica(1).status().role, Role::Outsider);
    assert!(s.leads(2) || s.leads(3), "leadership was transferred");
    assert_eq!(s.invariant_violation, None);
}

#[test]
fn node_unaware_of_its_removal_does_not_disrupt_the_leader() {
    let mut s = Bed::new(4, 0, &[], None);
    s.advance_clocks(1000, &[]);
    s.elect_with_prevote(1, &[2, 3, 4]);
    s.beat(1, &[2, 3, 4]);
    let id = s.reconfigure(1, Reconfigure::Leave(NodeId(4)));
    for _ in 0..6 {
        s.beat(1, &[2, 3]);
    }
    assert!(done(&s, id));
    assert!(
        s.replica(4).configs().latest().is_voter(NodeId(4)),
        "node 4 is unaware of its removal"
    );
    for _ in 0..3 {
        s.fire(4, Timer::Election);
        s.settle(&[1, 2, 3, 4]);
    }
    assert!(s.leads(1));
    assert_eq!(s.replica(1).term(), 1);
}

#[test]
fn wiped_node_votes_again_after_removal_and_rejoin() {
    let settings = [EAGER, &[("identity", "register")]].concat();
    let mut s = Bed::new(3, 0, &settings, None);
    s.settle(&[1, 2, 3]);
    s.elect(1, &[2]);
    s.beat(1, &[2, 3]);
    s.wipe(3);
    s.settle(&[2, 3]);
    change(&mut s, Reconfigure::Leave(NodeId(3)), &[2, 3]);
    change(&mut s, Reconfigure::Join(NodeId(3)), &[2, 3]);
    s.restart(2);
    s.elect(2, &[3]);
    assert!(s.leads(2), "node 3's vote counts again");
    s.wipe(3);
    s.settle(&[2, 3]);
    s.elect(2, &[3]);
    s.restart(2);
    s.elect(2, &[3]);
    assert!(!s.leads(2), "node 3 cannot vote after another wipe");
    assert_eq!(s.invariant_violation, None);
}

/// A wiped node has forgotten its vote in a later term, and would confirm a deposed leader.
#[test]
fn wiped_node_does_not_count_towards_commit() {
    let settings = [EAGER, &[("identity", "register")]].concat();
    let mut s = Bed::new(3, 0, &settings, None);
    s.settle(&[1, 2, 3]);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let before = s.replica(1).commit();
    s.elect(2, &[3]);
    assert!(s.leads(2));
    s.wipe(3);
    s.settle(&[1, 3]);
    let id = s.write(1, "x", 7);
    for _ in 0..4 {
        s.beat(1, &[3]);
    }
    assert!(s.leads(1), "node 1 is unaware of the new term");
    assert_eq!(s.replica(3).log().last(), s.replica(1).log().last());
    assert_eq!(s.replica(1).commit(), before);
    assert!(!s.answers.contains_key(&id));
    s.beat(2, &[1, 3]);
    assert_eq!(s.invariant_violation, None);
}

/// Only the removed node can be elected: the wiped node does not vote, so the others need the removed node's vote, and
/// its log is newer than theirs.
#[test]
fn removed_node_campaigns_until_its_removal_is_committed() {
    let settings = [EAGER, &[("identity", "register")]].concat();
    let mut s = Bed::new(4, 0, &settings, None);
    s.settle(&[1, 2, 3, 4]);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3, 4]);
    s.reconfigure(1, Reconfigure::Leave(NodeId(1)));
    s.packets.clear();
    s.wipe(4);
    s.settle(&[1, 2, 3, 4]);
    s.restart(1);
    s.elect(2, &[1, 3, 4]);
    assert!(!s.leads(2), "node 1 has a newer log");
    s.elect(1, &[2, 3, 4]);
    for _ in 0..3 {
        s.beat(1, &[2, 3, 4]);
    }
    s.settle(&[1, 2, 3, 4]);
    let voters: Vec<u16> = s.replica(2).status().voters.iter().map(|node| node.0).collect();
    assert_eq!(voters, [2, 3, 4]);
    assert_eq!(s.replica(1).status().role, Role::Outsider);
    assert!(s.leads(2) || s.leads(3), "node 1 leads only until its removal");
    assert_eq!(s.invariant_violation, None);
    s.elect(1, &[2, 3, 4]);
    assert!(!s.leads(1), "node 1 no longer campaigns");
}

#[test]
fn learner_catch_up_timeout_unblocks_later_changes() {
    let mut s = Bed::new(3, 1, EAGER, None);
    s.elect(1, &[2, 3]);
    s.beat(1, &[2, 3]);
    let join = s.reconfigure(1, Reconfigure::Join(NodeId(4)));
    s.beat(1, &[2, 3]);
    s.advance_clocks(6_000, &[]);
    s.fire(1, Timer::Sweep);
    assert!(matches!(s.answers[&join].result, Err(Failure::Indefinite { .. })));
    change(&mut s, Reconfigure::Leave(NodeId(4)), &[2, 3]);
}
