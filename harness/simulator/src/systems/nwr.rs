//! Quorum NWR in simulation: its invariants, timers and campaign parameters.

use std::collections::BTreeMap;

use perjury_nemesis::stream;
use perjury_systems::nwr::{self, Nwr, Settings};
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::{Budget, Cost, Moment, OFTEN, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, chance_percent, pick};

impl Simulated for Nwr {
    const SIMPLER: &'static [(&'static str, &'static str)] = &[
        ("anti-entropy-ms", "0"),
        ("handoff", "off"),
        ("read-repair", "off"),
    ];

    // A majority of the cluster may contain too few of a key's replicas.
    fn majority_serves(_: &Cluster) -> bool {
        false
    }

    // With W ≥ 2, another copy survives.
    fn survives_a_lost_disk(cluster: &Cluster) -> bool {
        nwr::Settings::parse(&cluster.settings).is_ok_and(|settings| settings.w >= 2)
    }

    fn invariants(cluster: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(nwr::invariants::Invariants::new(cluster))
    }

    fn timer(name: &str) -> Option<Self::Timer> {
        Some(match name {
            "retry" => nwr::Timer::Retry,
            "repair" => nwr::Timer::Repair,
            "change" => nwr::Timer::Change,
            _ => return None,
        })
    }
}

impl Drawn for Nwr {
    fn can_pass(cluster: &Cluster, workload: &str) -> bool {
        workload != "set" || Settings::parse(&cluster.settings).is_ok_and(|settings| settings.keeps_sets())
    }

    const DRAWING: DrawTable = DrawTable {
        workloads: &["register", "register", "register", "delete", "set"],
        steps: STEPS,
        moments: MOMENTS,
        settings: draw_settings,
    };
    // Several times the correct system's median over 20 runs.
    const BUDGETS: &'static [Budget] = &[
        (Cost::Messages, 60.0),
        (Cost::Fsyncs, 7.0),
        (Cost::Steps("Repaired"), 0.5),
        (Cost::Futile("Repaired", "repair-taken"), 0.0),
    ];
}

const STEPS: &[&str] = &[
    "Began",
    "Tagged",
    "Wrote",
    "Counted",
    "Done",
    "GaveUp",
    "Repaired",
    "Hinted",
    "HandedOver",
    "Differed",
    "Adopted",
    "CaughtUp",
    "Recovered",
];

const MOMENTS: &[Moment] = moments! {
    // A coordinator that fails after its write has reached only some replicas.
    "half" calm, heal [20, 80, 200], every OFTEN;
        Step("Tagged") => CutOff, Step("Wrote") => CutOff, Message("Store") => KillAfter,
        Message("Store") => CutOff;
    // A replica that fails right after storing a write.
    "store" calm, heal [5, 50, 200, 600], every OFTEN;
        Step("Wrote") => KillAfter, Message("Stored") => KillAfter, Message("Stored") => Pause,
        Message("Stored") => CutOff;
    // A ring change that reaches only some nodes.
    "view" calm, heal [50, 150, 400], every OFTEN, under "membership,partition";
        Step("Adopted") => CutOff, Step("Adopted") => Pause, Step("CaughtUp") => KillAfter,
        Step("Adopted") => KillAfter;
    "wipe" calm, heal [5, 50, 300], every OFTEN;
        Message("Stored") => Wipe, Step("Wrote") => Wipe, Message("Answer") => Wipe, Step("Done") => CutOff;
    "rot" calm, heal [150, 400, 1_000], every OFTEN;
        Message("Stored") => Rot, Step("Wrote") => Rot;
};

/// Generates compatible settings. Quorums need not intersect, since a run is checked only against what its settings
/// guarantee.
fn draw_settings(setup: &Setup, _: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let given = |name: &str| setup.settings.get(name).map(String::as_str);
    let nodes = setup.members.unwrap_or(setup.options.nodes);
    let quorums: &[(u16, u16, u16)] = if nodes >= 5 {
        &[
            (3, 2, 2),
            (3, 2, 2),
            (3, 2, 2),
            (5, 3, 3),
            (3, 3, 1),
            (3, 1, 3),
            (5, 4, 2),
            (3, 1, 1),
        ]
    } else {
        &[(3, 2, 2), (3, 2, 2), (3, 2, 2), (3, 3, 1), (3, 1, 3), (3, 1, 2)]
    };
    let set = setup.workload.name == "set";
    let suits_workload = |(n, w, r): &(u16, u16, u16)| !set || w + r > *n;
    let quorums: Vec<_> = quorums.iter().copied().filter(suits_workload).collect();
    let (n, w, r) = pick(rng, &quorums);
    if ["n", "w", "r"].iter().all(|name| given(name).is_none()) {
        drawn.insert("n", n.to_string());
        drawn.insert("w", w.to_string());
        drawn.insert("r", r.to_string());
    }
    // An element must not vanish once read, which takes siblings and ABD's write-back.
    if set {
        drawn.insert("versions", "vector".to_owned());
        drawn.insert("reads", "abd".to_owned());
    }
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if chance_percent(rng, chance) {
            drawn.insert(name, pick(rng, choices).to_owned());
        }
    };
    if !set {
        some(8, "versions", &["clock", "vector"]);
        some(35, "reads", &["abd"]);
        some(5, "sloppy", &["on"]);
    }
    some(40, "read-repair", &["off"]);
    some(30, "handoff", &["off"]);
    some(50, "hint-after-ms", &["20", "60", "300"]);
    some(60, "anti-entropy-ms", &["0", "50", "200"]);
    some(40, "retry-ms", &["10", "100"]);
    some(40, "request-timeout-ms", &["150", "400"]);
    some(30, "virtual-nodes", &["1", "4", "64"]);
    some(20, "token-bits", &["6", "10"]);
    some(50, "snapshot-every", &["20", "100"]);
    if setup.workload.name == "delete" {
        some(60, "gc-grace-ms", &["1", "20", "200"]);
    }
    // A separate stream leaves the seed's other choices unchanged.
    let rng = &mut stream(setup.options.seed, "sizes");
    drawn.insert("page-keys", pick(rng, &["1", "2", "5", "64"]).to_owned());
    drawn
}
