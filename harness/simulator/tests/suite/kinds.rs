//! Kinds of mistakes that are easily overlooked, each with its planted bugs.

use crate::campaigns;
use crate::size::size;

use campaigns::found;

#[test]
fn what_follows_from_a_snapshot_or_a_restart_is_looked_at_too() {
    let bugs = [
        "raft/install-keeps-conflicting-suffix",
        "raft/restart-brings-back-removed-entries",
        "nwr/replay-begins-late",
        "gossip/snapshot-omits-learnt-entries",
    ];
    found(bugs, 400);
}

#[test]
fn whoever_places_keys_is_not_judged_by_its_own_ring() {
    found(["nwr/ring-keys-in-heaps", "nwr/ring-owner-passed-over"], 400);
}

#[test]
fn requests_say_themselves_how_many_replicas_they_want() {
    found(["nwr/wish-ignored", "nwr/wish-lowers-only"], 400);
}

#[test]
fn a_torn_write_may_look_whole() {
    found(["raft/torn-record-taken", "nwr/torn-record-taken"], 400);
}

#[test]
fn messages_come_back_when_everything_around_them_is_gone() {
    found(
        [
            "raft/late-append-wraps",
            "raft/late-append-outside-window",
            "nwr/renewed-again",
        ],
        400,
    );
}

#[test]
fn a_system_may_be_correct_and_wasteful() {
    found(["nwr/repairs-everybody", "raft/answers-call-for-appends"], 400);
}

#[test]
fn a_cluster_that_never_serves_has_failed() {
    found(["raft/silence-taken-for-a-leader", "raft/vote-never-counts"], 400);
}

#[test]
fn time_without_a_leader_and_futile_repairs_exceed_their_budgets() {
    for (bug, cost) in campaigns::first(
        1,
        [
            ("raft/election-backoff-never-resets", "without a leader"),
            ("nwr/repair-sends-stale-answer", "had no effect"),
        ],
    ) {
        let mut campaign = campaigns::campaign_against(bug, size(40, 120));
        campaign.keep_going = true;
        let overspent = campaigns::hunt(&campaign).costs.overspent;
        assert!(overspent.concat().contains(cost), "{bug}: {overspent:?}");
    }
}
