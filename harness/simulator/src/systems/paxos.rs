//! Multi-Paxos in simulation: its invariants, timers and campaign parameters.

use std::collections::BTreeMap;

use perjury_systems::paxos::Paxos;
use perjury_systems::paxos::multi::{self, Timer};
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::{Budget, Cost, Moment, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, chance_percent, pick};

impl Simulated for Paxos {
    fn invariants(cluster: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(multi::invariants::Invariants::new(cluster))
    }

    fn timer(name: &str) -> Option<Timer> {
        Some(match name {
            "election" => Timer::Election,
            "heartbeat" => Timer::Heartbeat,
            "sweep" => Timer::Sweep,
            "fetch" => Timer::Fetch,
            _ => return None,
        })
    }
}

impl Drawn for Paxos {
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
        (Cost::Messages, 45.0),
        (Cost::Fsyncs, 12.0),
        (Cost::Steps("Prepared"), 0.5),
        (Cost::Leaderless, 1_200.0),
    ];
}

const STEPS: &[&str] = &[
    "Prepared",
    "Promised",
    "BecameLeader",
    "SteppedDown",
    "Proposed",
    "Accepted",
    "Learned",
    "Executed",
    "Acked",
    "SnapshotTaken",
    "SnapshotInstalled",
    "ConfigExecuted",
    "HandedOver",
    "Recovered",
];

const MOMENTS: &[Moment] = moments! {
    // A leader that is cut off as soon as it leads, or as soon as it has proposed.
    "lead" hectic, heal [60, 150, 300], every [60, 150, 400];
        Step("BecameLeader") => CutOff, Step("BecameLeader") => Pause, Step("Acked") => CutOff;
    // Proposals that reach some acceptors only.
    "accept" hectic, heal [30, 80, 150, 400], every [60, 150, 400];
        Message("Accept") => KillAfter, Message("Accept") => CutOff, Message("Accept") => Pause,
        Message("Accepted") => CutOff, Step("Accepted") => KillAfter, Step("BecameLeader") => CutOff;
    "promise" hectic, heal [1, 5, 20], every [60, 150, 400];
        Message("Promise") => KillAfter, Step("Promised") => KillAfter, Message("Accepted") => KillAfter;
    "snapshot" hectic, heal [50, 150, 400], every [60, 150, 400];
        Step("SnapshotTaken") => KillAfter, Step("SnapshotTaken") => CutOff,
        Step("SnapshotInstalled") => KillAfter, Step("Executed") => CutOff, Step("BecameLeader") => CutOff;
    // A membership change that reaches only some nodes.
    "members" calm, heal [100, 300, 1_000], every [60, 150, 400], under "membership,partition";
        Step("ConfigExecuted") => CutOff, Step("ConfigExecuted") => KillAfter,
        Step("ConfigExecuted") => Pause, Step("BecameLeader") => CutOff;
    // A leader that is replaced, or a replica that is cut off, just when it answers reads.
    "read" calm, heal [80, 150, 300, 600], every [60, 150, 400];
        Step("ReadServed") => Pause, Step("ReadServed") => CutOff, Message("HeartbeatReply") => CutOff,
        Step("HandedOver") => CutOff;
    // A leader that is isolated when another node starts phase 1.
    "lease" hectic, heal [60, 150, 300], every [60, 150, 400], nodes [3, 3, 5], with "reads" = "lease";
        Step("Prepared") => CutOffLeader, Message("Prepare") => CutOffLeader, Step("BecameLeader") => CutOff;
    // Acceptors that restart while the leader's lease rests on them, and another node campaigns.
    "restart" calm, heal [600, 1_500], every [400, 1_000], nodes [3, 3, 5], with "reads" = "lease", under "none";
        Message("HeartbeatReply") => CutFromLeader, Message("Prepare") => RestartPeers;
    "wipe" hectic, heal [5, 50, 300], every [60, 150, 400], nodes [3, 3, 5];
        Message("Accepted") => Wipe, Message("Accepted") => Wipe, Message("Promise") => Wipe,
        Step("Acked") => CutOff, Step("Learned") => CutOffLeader, Step("BecameLeader") => CutOff;
};

/// Generates compatible settings. Election timeouts stay far above network and fsync latencies, as the protocol
/// requires.
fn draw_settings(setup: &Setup, hectic: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let given = |name: &str| setup.settings.contains_key(name);
    let heartbeat: u64 = pick(rng, &[20, 50, 50, 100]);
    let timeout = heartbeat * pick(rng, &[3, 4, 6, 10]);
    let (heartbeat, timeout) = if hectic {
        (20, 60)
    } else {
        (heartbeat, timeout.max(100))
    };
    if !given("heartbeat-ms") && !given("election-timeout-ms") {
        drawn.insert("heartbeat-ms", heartbeat.to_string());
        drawn.insert("election-timeout-ms", timeout.to_string());
    }
    let reads = pick(rng, &["quorum", "quorum", "slot", "lease", "replicas"]);
    drawn.insert("reads", reads.to_owned());
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if chance_percent(rng, chance) {
            drawn.insert(name, pick(rng, choices).to_owned());
        }
    };
    some(50, "lease-drift-ppm", &["20000", "100000", "300000"]);
    some(60, "alpha", &["1", "3", "8", "16"]);
    some(40, "max-batch", &["1", "2", "8"]);
    some(60, "snapshot-every", &["0", "5", "20", "100"]);
    some(60, "snapshot-keep", &["0", "0", "3", "20"]);
    some(40, "chunk-bytes", &["64", "256", "4096"]);
    some(30, "catch-up-lag", &["0", "2"]);
    some(20, "session-capacity", &["3", "100"]);
    some(25, "request-timeout-ms", &["150", "600"]);
    drawn
}
