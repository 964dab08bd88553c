//! PBFT in simulation: its invariants, timer and campaign parameters.

use std::collections::BTreeMap;

use perjury_nemesis::stream;
use perjury_systems::pbft::{self, Pbft, Timer};
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::{Moment, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, chance_percent, pick};

impl Simulated for Pbft {
    // A quorum is larger than a majority, and Byzantine nodes may stay silent.
    fn majority_serves(_: &Cluster) -> bool {
        false
    }

    // A wiped node may contradict its earlier messages, so it would count as another Byzantine node.
    fn survives_a_lost_disk(_: &Cluster) -> bool {
        false
    }

    fn invariants(cluster: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(pbft::invariants::TraceChecker::new(cluster))
    }

    fn timer(name: &str) -> Option<Timer> {
        match name {
            "heartbeat" => Some(Timer::Tick),
            _ => None,
        }
    }
}

impl Drawn for Pbft {
    const DRAWING: DrawTable = DrawTable {
        workloads: &[
            "cas", "cas", "register", "register", "append", "append", "counter", "set",
        ],
        steps: STEPS,
        moments: MOMENTS,
        settings: draw_settings,
    };
}

const STEPS: &[&str] = &[
    "PrePrepared",
    "Prepared",
    "Executed",
    "Checkpointed",
    "LeftView",
    "EnteredView",
    "Stable",
    "StateInstalled",
    "Recovered",
];

const MOMENTS: &[Moment] = moments! {
    // A replica that fails right after executing a request, possibly before the others have.
    "execute" hectic, heal [150, 400, 1_000], every [150, 400], nodes [4, 4, 5, 7];
        Step("Executed") => CutOff, Step("Executed") => KillAfter, Step("Prepared") => CutOff,
        Message("Commit") => CutOff, Message("Commit") => KillAfter;
    // A view that ends or begins while messages are under way.
    "view" hectic, heal [60, 150, 400], every [150, 400], nodes [4, 4, 5, 7];
        Step("EnteredView") => CutOff, Step("EnteredView") => KillAfter, Step("LeftView") => CutOffLeader,
        Message("NewView") => CutOff, Message("PrePrepare") => CutOff, Message("PrePrepare") => KillAfter;
    // A crash between a checkpoint, its announcement and the compaction of the log.
    "checkpoint" calm, heal [5, 150, 400], every [150, 400], nodes [4, 4, 5, 7];
        Message("Checkpoint") => KillAfter, Step("Stable") => KillAfter, Step("Stable") => CutOffLeader,
        Step("StateInstalled") => KillAfter, Step("StateInstalled") => CutOffLeader;
};

/// Generates compatible settings.
fn draw_settings(setup: &Setup, hectic: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let given = |name: &str| setup.settings.contains_key(name);
    let heartbeat: u64 = if hectic { 20 } else { pick(rng, &[20, 50, 100]) };
    let timeout = heartbeat * pick(rng, &[4, 6, 10]);
    if !given("heartbeat-ms") && !given("view-timeout-ms") {
        drawn.insert("heartbeat-ms", heartbeat.to_string());
        drawn.insert("view-timeout-ms", timeout.to_string());
    }
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if chance_percent(rng, chance) {
            drawn.insert(name, pick(rng, choices).to_owned());
        }
    };
    some(70, "snapshot-every", &["1", "2", "5", "20", "100"]);
    some(40, "max-batch", &["1", "2", "8"]);
    some(40, "chunk-bytes", &["256", "1024", "4096"]);
    some(20, "session-capacity", &["3", "100"]);
    some(25, "request-timeout-ms", &["300", "600"]);
    // A separate stream leaves the seed's other choices unchanged.
    let rng = &mut stream(setup.options.seed, "sizes");
    drawn.insert("max-inflight", pick(rng, &["1", "4", "4", "32"]).to_owned());
    drawn.insert("resend-batches", pick(rng, &["2", "16", "16"]).to_owned());
    drawn
}
