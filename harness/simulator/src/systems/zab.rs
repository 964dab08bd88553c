//! ZAB in simulation: its invariants, timers and campaign parameters.

use std::collections::BTreeMap;

use perjury_systems::replica::Cluster;
use perjury_systems::zab::{self, Zab};
use rand_chacha::ChaCha8Rng;

use super::drawing::{Budget, Cost, Moment, OFTEN, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, chance_percent, pick};

impl Simulated for Zab {
    fn invariants(_: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(zab::invariants::Invariants::default())
    }

    // The oracle may elect any node, including one that is down.
    fn majority_serves(cluster: &Cluster) -> bool {
        zab::Settings::parse(&cluster.settings)
            .is_ok_and(|settings| settings.election == zab::ElectionMethod::Fast)
    }

    fn timer(name: &str) -> Option<Self::Timer> {
        Some(match name {
            "finalize" => zab::Timer::Finalize,
            "notify" => zab::Timer::Notify,
            "init" => zab::Timer::Init,
            "tick" => zab::Timer::Tick,
            "apply" => zab::Timer::Apply,
            "snapshot" => zab::Timer::Snapshot,
            "sweep" => zab::Timer::Sweep,
            _ => return None,
        })
    }
}

impl Drawn for Zab {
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
        (Cost::Messages, 55.0),
        (Cost::Fsyncs, 10.0),
        (Cost::Steps("Elected"), 1.5),
        (Cost::Leaderless, 1_200.0),
    ];
}

const STEPS: &[&str] = &[
    "Looking",
    "Voted",
    "Elected",
    "Leading",
    "Following",
    "EpochAccepted",
    "EpochAckCounted",
    "Discovered",
    "SyncBegun",
    "EpochAdopted",
    "NewLeaderAckCounted",
    "Established",
    "Serving",
    "SteppedDown",
    "Left",
    "Proposed",
    "Appended",
    "Truncated",
    "Committed",
    "Applied",
    "SnapshotBegun",
    "SnapshotTaken",
    "SnapshotInstalled",
    "Recovered",
];

const MOMENTS: &[Moment] = moments! {
    // Nodes that fail during or right after an election.
    "vote" hectic, heal [1, 20, 100], every OFTEN;
        Step("Looking") => KillAfter, Step("Elected") => KillAfter, Step("Elected") => CutOff,
        Step("Established") => CutOff;
    // Nodes that fail right after accepting an epoch.
    "discovery" hectic, heal [1, 20, 100, 200], every OFTEN;
        Message("AckEpoch") => KillAfter, Message("AckEpoch") => CutOff, Step("EpochAccepted") => KillAfter,
        Step("Discovered") => CutOff, Message("NewEpoch") => CutOff;
    // Learners and leaders that fail during synchronisation.
    "sync" hectic, heal [1, 20, 100, 300], every OFTEN;
        Step("EpochAdopted") => KillAfter, Message("AckNewLeader") => KillAfter,
        Message("NewLeader") => KillAfter, Message("NewLeader") => CutOff, Step("SyncBegun") => KillAfter,
        Step("Appended") => KillAfter;
    // A leader that is isolated as soon as it is established, or with outstanding proposals.
    "lead" hectic, heal [60, 150, 300], every OFTEN;
        Step("Established") => CutOff, Step("Proposed") => CutOff, Step("Committed") => CutOff;
    // Faults right after an acknowledgement, which must not lose the write.
    "acknowledge" calm, heal [5, 100, 300], every OFTEN;
        Step("Settled") => KillAfter, Message("Ack") => KillAfter, Message("Ack") => CutOff,
        Step("Committed") => KillAfter;
    "truncate" calm, heal [5, 50, 150], every OFTEN;
        Step("Truncated") => KillAfter, Step("Truncated") => CutOff, Step("Proposed") => CutOff,
        Step("Proposed") => KillAfter;
    "snapshot" calm, heal [5, 50, 150], every OFTEN;
        Step("SnapshotTaken") => KillAfter, Step("SnapshotBegun") => KillAfter,
        Step("SnapshotInstalled") => KillAfter, Message("Snap") => CutOff, Message("Snap") => KillAfter,
        Step("Established") => CutOff;
    // A leader that is replaced just when it answers reads.
    "read" calm, heal [80, 150, 300, 600], every OFTEN;
        Message("Synced") => Pause, Step("ReadServed") => Pause, Step("ReadServed") => CutOff;
};

/// Generates compatible settings. Election timeouts stay far above network and fsync latencies, as the protocol
/// requires.
fn draw_settings(setup: &Setup, hectic: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let given = |name: &str| setup.settings.contains_key(name);
    let tick: u64 = pick(rng, &[20, 50, 50, 100]);
    let limit = tick * pick(rng, &[3, 4, 6, 10]);
    let (tick, limit) = if hectic { (20, 60) } else { (tick, limit.max(100)) };
    if !given("tick-ms") && !given("sync-limit-ms") {
        drawn.insert("tick-ms", tick.to_string());
        drawn.insert("sync-limit-ms", limit.to_string());
    }
    if hectic {
        drawn.insert("init-limit-ms", "250".to_owned());
        drawn.insert("notify-ms", "20".to_owned());
        drawn.insert("notify-longest-ms", "100".to_owned());
        drawn.insert("finalize-wait-ms", "10".to_owned());
    }
    let voters = u64::from(setup.options.nodes);
    if chance_percent(rng, 25) && !given("observers") && voters > 3 {
        drawn.insert("observers", pick(rng, &[1, 1, voters - 3]).to_string());
    }
    if chance_percent(rng, 15) && !given("election") {
        drawn.insert("election", "oracle".to_owned());
    }
    if setup.workload.name == "register" && chance_percent(rng, 40) && !given("reads") {
        drawn.insert("reads", "local".to_owned());
        if setup.options.seed.is_multiple_of(2) {
            drawn.insert("read-only", "on".to_owned());
        }
    }
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if chance_percent(rng, chance) {
            drawn.insert(name, pick(rng, choices).to_owned());
        }
    };
    some(60, "snapshot-every", &["0", "5", "20", "100"]);
    some(60, "snapshot-keep", &["0", "0", "3", "20"]);
    some(60, "piece-keys", &["1", "1", "2", "10"]);
    some(40, "snapshot-pause-us", &["100", "5000", "20000"]);
    some(25, "apply-delay-us", &["300", "3000", "20000"]);
    some(20, "session-capacity", &["3", "100"]);
    some(25, "request-timeout-ms", &["150", "600"]);
    some(25, "counter-limit", &["3", "20", "100"]);
    drawn
}
