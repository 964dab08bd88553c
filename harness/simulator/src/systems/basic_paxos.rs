//! Basic Paxos in simulation: its invariants, timers and campaign parameters.

use std::collections::BTreeMap;

use perjury_systems::paxos::BasicPaxos;
use perjury_systems::paxos::basic::{self, Timer};
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::{Budget, Cost, Moment, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, chance_percent, pick};

impl Simulated for BasicPaxos {
    fn invariants(cluster: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(basic::invariants::Invariants::new(&cluster.members))
    }

    fn timer(name: &str) -> Option<Timer> {
        match name {
            "retry" => Some(Timer::Retry),
            _ => None,
        }
    }
}

impl Drawn for BasicPaxos {
    const DRAWING: DrawTable = DrawTable {
        workloads: &["once"],
        steps: STEPS,
        moments: MOMENTS,
        settings: draw_settings,
    };
    // Several times the correct system's median over 20 runs.
    const BUDGETS: &'static [Budget] = &[
        (Cost::Messages, 20.0),
        (Cost::Fsyncs, 9.0),
        (Cost::Steps("Began"), 2.0),
    ];
}

const STEPS: &[&str] = &[
    "Began",
    "Promised",
    "PromiseCounted",
    "Proposed",
    "Accepted",
    "VoteCounted",
    "Learned",
    "GaveUp",
    "ReadServed",
    "Acked",
    "SnapshotTaken",
    "Recovered",
];

const MOMENTS: &[Moment] = moments! {
    // A proposal that reaches some acceptors only.
    "accept" calm, heal [5, 50, 150, 400], every [60, 150, 400];
        Message("Accept") => KillAfter, Message("Accept") => CutOff, Message("Accept") => Pause,
        Step("Accepted") => KillAfter, Message("Accepted") => KillAfter, Message("Accepted") => CutOff;
    // The same in an even-sized cluster, where a bug may count half of the acceptors as a majority.
    "even" calm, heal [50, 150, 400], every [60, 150, 400], nodes [4];
        Message("Accept") => KillAfter, Message("Accept") => CutOff, Message("Prepare") => CutOff;
    // A proposer that crashes before or during phase 2.
    "propose" hectic, heal [1, 5, 50], every [60, 150, 400];
        Step("Proposed") => KillAfter, Message("Accept") => KillAfter, Step("Began") => KillAfter;
    // An acceptor that restarts right after sending its promise.
    "promise" hectic, heal [1, 5, 20], every [60, 150, 400];
        Message("Promise") => KillAfter, Message("Promise") => KillAfter, Message("Accepted") => KillAfter,
        Step("Promised") => KillAfter;
    "wipe" hectic, heal [5, 50, 300], every [60, 150, 400];
        Message("Accepted") => Wipe, Message("Promise") => Wipe, Message("Accept") => CutOff,
        Step("Learned") => CutOff;
};

fn draw_settings(_setup: &Setup, hectic: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let (timeouts, backoffs): (&[&str], &[&str]) = if hectic {
        (&["20", "40"], &["1", "3"])
    } else {
        (&["40", "100", "250"], &["1", "5", "10", "30"])
    };
    drawn.insert("ballot-timeout-ms", pick(rng, timeouts).to_owned());
    drawn.insert("backoff-ms", pick(rng, backoffs).to_owned());
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if chance_percent(rng, chance) {
            drawn.insert(name, pick(rng, choices).to_owned());
        }
    };
    some(30, "snapshot-every", &["20", "100", "1000"]);
    some(30, "request-timeout-ms", &["150", "600"]);
    drawn
}
