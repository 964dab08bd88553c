//! ZAB in the simulator: false positives, mutant detection and determinism.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::campaign;

tests! {
    []: no_false_positives_under_any_nemesis,
        swarm_has_no_false_positives,
        local_reads_are_sequentially_consistent,
        swarm_runs_are_deterministic,
        mutants_of_every_kind_are_detected,
        a_slow_state_machine_catches_up;
}

fn no_false_positives_under_any_nemesis() {
    let nemeses = ["none", "partition", "kill", "pause", "clock", "packets", "disk"];
    campaigns::assert_passes_under("zab", &nemeses);
}

fn swarm_has_no_false_positives() {
    campaigns::assert_no_false_positives(campaign("zab", size(6, 150)), 4);
}

fn local_reads_are_sequentially_consistent() {
    let mut campaign = campaign("zab", size(6, 100));
    let settings = &mut campaign.swarm.base.settings;
    settings.insert("reads".into(), "local".into());
    campaigns::assert_no_false_positives(campaign, 6);
}

fn swarm_runs_are_deterministic() {
    campaigns::assert_deterministic("zab");
}

fn mutants_of_every_kind_are_detected() {
    let bugs = [
        "zab/fle-vote-order-not-total",
        "zab/observer-votes-counted",
        "zab/epoch-reused",
        "zab/leader-skips-ahead-check",
        "zab/current-epoch-before-history",
        "zab/memory-db-retained-across-election",
        "zab/partial-snap-then-diff",
        "zab/committedlog-hole",
        "zab/ack-before-fsync",
        "zab/non-idempotent-txn-log",
        "zab/sync-without-quorum",
        "zab/session-goes-back-in-time",
        "zab/session-reorder",
        "zab/forwarded-retry-applied-twice",
    ];
    campaigns::assert_detected(bugs, 60);
}

fn a_slow_state_machine_catches_up() {
    campaigns::slow_state_machine_catches_up("zab");
}
