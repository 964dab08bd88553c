//! Raft in simulation: its invariants, timers and campaign parameters.

use std::collections::BTreeMap;

use perjury_systems::raft::{self, Raft};
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::{Budget, Cost, Moment, OFTEN, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, chance_percent, pick};

impl Simulated for Raft {
    const SIMPLER: &'static [(&'static str, &'static str)] =
        &[("prevote", "off"), ("check-quorum", "off"), ("identity", "trust")];

    fn invariants(cluster: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(raft::invariants::Invariants::new(&cluster.members))
    }

    fn timer(name: &str) -> Option<Self::Timer> {
        Some(match name {
            "election" => raft::Timer::Election,
            "heartbeat" => raft::Timer::Heartbeat,
            "quorum" => raft::Timer::Quorum,
            "transfer" => raft::Timer::Transfer,
            "apply" => raft::Timer::Apply,
            "sweep" => raft::Timer::Sweep,
            _ => return None,
        })
    }
}

impl Drawn for Raft {
    const DRAWING: DrawTable = DrawTable {
        workloads: &[
            "cas", "cas", "register", "register", "append", "append", "counter", "set",
        ],
        steps: STEPS,
        moments: MOMENTS,
        settings: draw_settings,
    };
    // Several times the correct system's median over 20 runs.
    const BUDGETS: &'static [Budget] = &[
        (Cost::Messages, 30.0),
        (Cost::Fsyncs, 11.0),
        (Cost::Steps("Campaigned"), 0.5),
        (Cost::Leaderless, 1_200.0),
    ];
}

const STEPS: &[&str] = &[
    "Voted",
    "VoteCounted",
    "Campaigned",
    "BecameLeader",
    "TermChanged",
    "SteppedDown",
    "Appended",
    "Truncated",
    "Committed",
    "Applied",
    "Acked",
    "SnapshotTaken",
    "SnapshotInstalled",
    "ConfigAppended",
    "HandedOver",
    "Recovered",
];

const MOMENTS: &[Moment] = moments! {
    // A leader that is cut off as soon as it leads, or as soon as it has committed.
    "lead" hectic, heal [60, 150, 300], every OFTEN;
        Step("BecameLeader") => CutOff, Step("Committed") => CutOff;
    // A voter that restarts right after sending its vote.
    "vote" hectic, heal [1, 1, 5, 20], every OFTEN, nodes [3, 3, 5];
        Message("VoteReply") => KillAfter, Message("VoteReply") => KillAfter,
        Step("TermChanged") => KillAfter;
    "append" calm, heal [50, 150, 400], every OFTEN;
        Step("BecameLeader") => KillAfter, Message("Append") => KillAfter, Message("Append") => CutOff,
        Message("Append") => Pause;
    // Faults right after an acknowledgement, which must not lose the write.
    "acknowledge" calm, heal [5, 100, 300], every OFTEN;
        Step("Acked") => KillAfter, Message("AppendReply") => KillAfter, Message("AppendReply") => CutOff,
        Step("Acked") => Pause, Step("Recovered") => CutOffLeader;
    "snapshot" calm, heal [5, 50, 150], every OFTEN, nodes [3, 3, 5];
        Step("SnapshotTaken") => KillAfter, Step("SnapshotTaken") => KillBefore,
        Step("SnapshotInstalled") => KillAfter, Message("SnapshotReply") => KillAfter,
        Step("BecameLeader") => CutOff, Step("SnapshotInstalled") => CutOffLeader;
    "truncate" calm, heal [5, 50, 150], every OFTEN;
        Step("Truncated") => KillAfter, Step("Truncated") => KillBefore, Step("Committed") => CutOff;
    // A membership change that reaches only some nodes.
    "members" calm, heal [100, 300, 1_000], every OFTEN, nodes [4, 4, 5, 6], under "membership,partition";
        Step("ConfigAppended") => CutOff, Step("ConfigAppended") => KillAfter,
        Step("ConfigAppended") => Pause, Step("ConfigRolledBack") => CutOff, Step("BecameLeader") => CutOff,
        Step("ConfigAppended") => CutOffLeader;
    // A leader that is replaced just when it answers reads.
    "read" calm, heal [80, 150, 300, 600], every OFTEN, nodes [3, 3, 5];
        Step("ReadServed") => Pause, Step("ReadServed") => CutOff, Message("ReadIndexReply") => Pause,
        Step("HandedOver") => CutOff;
    // A leader that is replaced while it relies on its lease.
    "lease" calm, heal [1_000, 2_000], every [1_500, 2_500], nodes [3, 3, 5], with "reads" = "lease", under "none";
        Step("ReadServed") => CutOffLeader, Step("Committed") => CutOff, Step("HandedOver") => CutOff;
    // Followers that restart while the leader's lease rests on them, and another node campaigns.
    "restart" calm, heal [600, 1_500], every [400, 1_000], nodes [3, 3, 5], with "reads" = "lease", under "none";
        Message("AppendReply") => CutFromLeader, Message("PreVote") => RestartPeers;
    // Corruption of acknowledged entries, followed by leader changes.
    "rot" calm, heal [150, 400, 1_000], every OFTEN;
        Message("AppendReply") => Rot, Step("Appended") => Rot, Step("Committed") => CutOff,
        Step("BecameLeader") => CutOff, Step("Recovered") => CutOffLeader;
    "wipe" hectic, heal [5, 50, 300], every OFTEN;
        Message("AppendReply") => Wipe, Message("VoteReply") => Wipe, Step("Committed") => CutOff,
        Step("BecameLeader") => CutOff;
};

/// Generates compatible settings. Election timeouts stay far above network and fsync latencies, as the protocol
/// requires.
fn draw_settings(setup: &Setup, hectic: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let given = |name: &str| setup.settings.get(name).map(String::as_str);
    let heartbeat: u64 = pick(rng, &[20, 50, 50, 100]);
    let timeout = heartbeat * pick(rng, &[3, 4, 6, 10]);
    let (heartbeat, timeout) = if hectic {
        (20, 60)
    } else {
        (heartbeat, timeout.max(100))
    };
    if given("heartbeat-ms").is_none() && given("election-timeout-ms").is_none() {
        drawn.insert("heartbeat-ms", heartbeat.to_string());
        drawn.insert("election-timeout-ms", timeout.to_string());
    }
    let lease = chance_percent(rng, 25);
    let prevote = chance_percent(rng, 60);
    let quorum = if prevote {
        chance_percent(rng, 85)
    } else {
        chance_percent(rng, 40)
    };
    if lease && given("reads").is_none() && given("prevote").is_none_or(|prevote| prevote == "on") {
        drawn.insert("reads", "lease".to_owned());
        drawn.insert(
            "lease-drift-ppm",
            pick(rng, &["20000", "100000", "300000"]).to_owned(),
        );
        drawn.insert("prevote", "on".to_owned());
    } else if given("reads") != Some("lease") && !prevote {
        drawn.insert("prevote", "off".to_owned());
    }
    if !quorum {
        drawn.insert("check-quorum", "off".to_owned());
    }
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if chance_percent(rng, chance) {
            drawn.insert(name, pick(rng, choices).to_owned());
        }
    };
    some(60, "max-entries-per-append", &["1", "1", "2", "8"]);
    some(50, "max-inflight", &["1", "2", "64"]);
    some(60, "snapshot-every", &["0", "5", "20", "100"]);
    some(60, "snapshot-keep", &["0", "0", "3", "20"]);
    some(40, "chunk-bytes", &["64", "256", "4096"]);
    some(40, "membership", &["single"]);
    some(30, "catch-up-lag", &["0", "2"]);
    some(25, "apply-delay-us", &["300", "3000", "20000"]);
    some(20, "session-capacity", &["3", "100"]);
    some(25, "request-timeout-ms", &["150", "600"]);
    if given("reads") == Some("lease") {
        some(70, "lease-drift-ppm", &["20000", "300000"]);
    }
    drawn
}
