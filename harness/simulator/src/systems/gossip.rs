//! Gossip in simulation: its invariants, timers and campaign parameters.

use std::collections::BTreeMap;

use perjury_nemesis::{PlanStep as Planned, StepKind, stream};
use perjury_systems::gossip::{self, Gossip};
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::{Draws, Moment, OFTEN, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, NetworkProfile, chance_percent, pick};

impl Simulated for Gossip {
    const SIMPLER: &'static [(&'static str, &'static str)] = &[("rumours", "off")];

    // An acknowledged write may exist on only one node.
    fn survives_a_lost_disk(_: &Cluster) -> bool {
        false
    }

    fn invariants(cluster: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(gossip::invariants::Invariants::new(cluster))
    }

    fn timer(name: &str) -> Option<Self::Timer> {
        Some(match name {
            "spread" => gossip::Timer::Spread,
            "compare" => gossip::Timer::Compare,
            "ping" => gossip::Timer::Ping,
            "indirect" => gossip::Timer::Indirect,
            _ => return None,
        })
    }
}

impl Drawn for Gossip {
    const DRAWING: DrawTable = DrawTable {
        workloads: &["view", "view", "view", "probe", "register", "delete"],
        steps: &[
            "Held",
            "Cooled",
            "Asked",
            "Suspected",
            "Believed",
            "Listed",
            "Incarnated",
            "Recovered",
        ],
        moments: MOMENTS,
        settings: draw_settings,
    };

    fn adapt(setup: &mut Setup, draws: Draws) -> bool {
        let Draws {
            workload,
            pace,
            network_profile,
            triggers,
            ..
        } = draws;
        let quiet = pace
            && network_profile
            && triggers
            && setup.workload.name == "view"
            && chance_percent(&mut stream(setup.options.seed, "quiet"), 25);
        if quiet {
            keep_one_long_fault(setup);
        }
        if workload && pace {
            let seconds = setup.options.time_limit_ms as f64 / 1e3;
            setup.options.rate = setup.options.rate.min((MAX_OPERATIONS / seconds).ceil());
        }
        !quiet
    }
}

/// The maximum number of operations per run. Keys are independent, so more runs find more than longer ones.
const MAX_OPERATIONS: f64 = 150.0;

/// Keeps only the first fault, on a mild network and for longer than the detection bound. Only then must the failure
/// detector report it.
fn keep_one_long_fault(setup: &mut Setup) {
    let settings = gossip::Settings::parse(&setup.settings).unwrap_or_default();
    let nodes = usize::from(setup.options.nodes);
    let bound_ms = settings.detects_within(nodes, nodes).as_millis() as u64;
    setup.network_profile = NetworkProfile::FAIR;
    setup.triggers.clear();
    setup.options.time_limit_ms = 3 * bound_ms / 2 + 1;
    setup.plan.steps.truncate(1);
    if let Some(first) = setup.plan.steps.first_mut() {
        first.at_ms = bound_ms / 8;
        let heal = Planned::new(3 * bound_ms / 2, first.id, StepKind::Heal);
        setup.plan.steps.push(heal);
    }
}

const MOMENTS: &[Moment] = moments! {
    // A rumour that reaches only some nodes.
    "spread" calm, heal [50, 200, 600], every OFTEN;
        Step("Held") => CutOff, Message("Rumours") => CutOff, Message("Rumours") => KillAfter,
        Message("Rumours") => Pause;
    // A node that fails during an anti-entropy exchange.
    "compare" calm, heal [5, 50, 300], every OFTEN;
        Message("Digest") => KillAfter, Message("Newer") => KillAfter, Message("Newer") => CutOff,
        Message("Entries") => KillAfter;
};

fn draw_settings(_: &Setup, _: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if chance_percent(rng, chance) {
            drawn.insert(name, pick(rng, choices).to_owned());
        }
    };
    some(30, "rumours", &["off"]);
    some(40, "round-ms", &["10", "30", "100"]);
    some(40, "fanout", &["1", "2", "4"]);
    some(40, "enough", &["1", "3", "5"]);
    some(40, "exchange", &["push", "pull"]);
    some(90, "anti-entropy-ms", &["50", "100", "100", "200"]);
    some(20, "partners", &["2", "3"]);
    some(30, "batch", &["5", "20"]);
    some(30, "peers", &["uniform"]);
    some(15, "bit-flips-ppm", &["1000", "20000"]);
    some(50, "detector", &["swim"]);
    some(15, "ping-all", &["on"]);
    some(20, "section", &["2", "5"]);
    some(30, "indirect-probes", &["0", "1"]);
    some(15, "retention-ms", &["20", "200"]);
    some(30, "ping-ms", &["30", "50"]);
    some(80, "node-timeout-ms", &["100", "300"]);
    some(50, "snapshot-every", &["20", "100"]);
    drawn
}
