//! Classes of bugs that are easy to miss, each with its mutants.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::assert_detected;

tests! {
    []: detects_wrong_state_after_a_snapshot_or_restart,
        detects_wrong_key_placement,
        detects_ignored_per_request_quorums,
        detects_accepted_torn_writes,
        detects_mishandled_late_duplicates,
        detects_wasteful_but_safe_mutants,
        detects_a_cluster_that_never_becomes_available,
        time_without_a_leader_and_futile_repairs_exceed_their_budgets;
}

fn detects_wrong_state_after_a_snapshot_or_restart() {
    let bugs = [
        "raft/install-keeps-conflicting-suffix",
        "raft/restart-brings-back-removed-entries",
        "nwr/replay-begins-late",
        "gossip/snapshot-omits-learnt-entries",
    ];
    assert_detected(bugs, 400);
}

fn detects_wrong_key_placement() {
    assert_detected(["nwr/ring-keys-in-heaps", "nwr/ring-owner-passed-over"], 400);
}

fn detects_ignored_per_request_quorums() {
    assert_detected(["nwr/wish-ignored", "nwr/wish-lowers-only"], 400);
}

fn detects_accepted_torn_writes() {
    assert_detected(["raft/torn-record-taken", "nwr/torn-record-taken"], 400);
}

fn detects_mishandled_late_duplicates() {
    assert_detected(
        [
            "raft/late-append-wraps",
            "raft/late-append-outside-window",
            "nwr/renewed-again",
        ],
        400,
    );
}

fn detects_wasteful_but_safe_mutants() {
    assert_detected(["nwr/repairs-everybody", "raft/answers-call-for-appends"], 400);
}

fn detects_a_cluster_that_never_becomes_available() {
    assert_detected(["raft/silence-taken-for-a-leader", "raft/vote-never-counts"], 400);
}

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
