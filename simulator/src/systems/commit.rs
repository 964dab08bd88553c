//! Atomic commitment and compensation in simulation: their invariants, their timers, and what campaigns draw of them.

use std::collections::BTreeMap;

use perjury_systems::commit::{Commit, Timer, invariants};
use perjury_systems::registry;
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::Event::{Message, Step};
use super::drawing::{Moment, OFTEN};
use super::{Drawing, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, Strike, percent, pick};

impl Simulated for Commit {
    // Whoever owns a row has to be there.
    fn majority_serves(_: &Cluster) -> bool {
        false
    }

    fn survives_a_lost_disk(_: &Cluster) -> bool {
        false
    }

    fn invariants(_: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(invariants::Facts::default())
    }

    fn timer(name: &str) -> Option<Timer> {
        (name == "retry").then_some(Timer::Retry)
    }
}

impl Drawn for Commit {
    const DRAWING: Drawing = Drawing {
        workloads: &["commit", "commit", "orders", "orders", "transfers"],
        steps: STEPS,
        moments: MOMENTS,
        settings: draw_settings,
    };
}

const STEPS: &[&str] = &[
    "Began",
    "Prepared",
    "Refused",
    "VoteCounted",
    "Decided",
    "Committed",
    "Aborted",
    "Tried",
    "Confirmed",
    "Cancelled",
    "Executed",
    "Compensated",
    "PreCommitted",
    "Ordered",
    "InDoubt",
    "Resolved",
    "Forgotten",
    "Recovered",
];

const MOMENTS: &[Moment] = &[
    // A participant that is gone when it has voted.
    Moment {
        name: "vote",
        strikes: &[
            (Message("Yes"), Strike::KillAfter),
            (Message("Yes"), Strike::KillAfter),
            (Message("Yes"), Strike::CutOff),
            (Step("Prepared"), Strike::KillAfter),
        ],
        heal_ms: &[1, 5, 50, 300],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // A coordinator that is gone when it has told its decision to some.
    Moment {
        name: "decide",
        strikes: &[
            (Message("Commit"), Strike::KillAfter),
            (Message("Commit"), Strike::KillAfter),
            (Step("Decided"), Strike::KillAfter),
            (Message("Abort"), Strike::KillAfter),
        ],
        heal_ms: &[1, 5, 50, 300],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // A decision that some participants hear of late.
    Moment {
        name: "tell",
        strikes: &[
            (Message("Yes"), Strike::CutOff),
            (Message("Commit"), Strike::KillAfter),
            (Message("Commit"), Strike::CutOff),
            (Step("Committed"), Strike::CutOff),
            (Message("Done"), Strike::CutOff),
        ],
        heal_ms: &[50, 200, 600],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // Votes and decisions that come when nobody waits for them any more.
    Moment {
        name: "late",
        strikes: &[
            (Message("Prepare"), Strike::Pause),
            (Message("Yes"), Strike::Pause),
            (Step("Began"), Strike::Pause),
            (Message("Abort"), Strike::Pause),
        ],
        heal_ms: &[20, 60, 200],
        every_ms: OFTEN,
        nodes: &[],
        hectic: true,
    },
    // Participants that have to decide without the others.
    Moment {
        name: "split",
        strikes: &[
            (Message("PreCommit"), Strike::CutOff),
            (Step("PreCommitted"), Strike::CutOff),
            (Message("Uncertain"), Strike::CutOff),
            (Step("InDoubt"), Strike::CutOff),
        ],
        heal_ms: &[100, 300, 800],
        every_ms: &[150, 400, 1_000],
        nodes: &[4, 5, 7],
        hectic: false,
    },
    // A coordinator that is gone in the middle of a saga.
    Moment {
        name: "step",
        strikes: &[
            (Message("Prepare"), Strike::KillAfter),
            (Message("Prepare"), Strike::CutOff),
            (Step("Executed"), Strike::CutOff),
            (Step("Executed"), Strike::KillAfter),
        ],
        heal_ms: &[5, 50, 300, 600],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // Compensations that are not acknowledged.
    Moment {
        name: "undo",
        strikes: &[
            (Message("Abort"), Strike::CutOff),
            (Message("Done"), Strike::CutOff),
            (Step("Compensated"), Strike::CutOff),
            (Step("Compensated"), Strike::KillAfter),
        ],
        heal_ms: &[50, 200, 600],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // A participant that is gone when it has settled something.
    Moment {
        name: "settle",
        strikes: &[
            (Step("Confirmed"), Strike::KillAfter),
            (Step("Confirmed"), Strike::KillAfter),
            (Step("Cancelled"), Strike::KillAfter),
        ],
        heal_ms: &[1, 5, 50],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // A producer that is gone when its order is taken.
    Moment {
        name: "commit",
        strikes: &[
            (Step("Committed"), Strike::KillAfter),
            (Step("Committed"), Strike::CutOff),
            (Step("Ordered"), Strike::KillAfter),
        ],
        heal_ms: &[1, 5, 50, 300],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // An event that gets lost on its way.
    Moment {
        name: "publish",
        strikes: &[
            (Message("Publish"), Strike::CutOff),
            (Message("Published"), Strike::CutOff),
            (Message("Yes"), Strike::CutOff),
            (Message("Half"), Strike::Pause),
        ],
        heal_ms: &[20, 100, 300],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // A consumer that is gone when it has applied an event.
    Moment {
        name: "consume",
        strikes: &[
            (Step("Executed"), Strike::KillAfter),
            (Message("Yes"), Strike::KillAfter),
            (Message("Yes"), Strike::KillAfter),
        ],
        heal_ms: &[1, 5, 50],
        every_ms: OFTEN,
        nodes: &[],
        hectic: false,
    },
    // Enough participants that some are a majority.
    Moment {
        name: "many",
        strikes: &[
            (Message("Yes"), Strike::CutOff),
            (Message("Prepare"), Strike::Pause),
        ],
        heal_ms: &[20, 60, 200],
        every_ms: &[400, 1_000],
        nodes: &[5, 7],
        hectic: false,
    },
];

fn draw_settings(setup: &Setup, hectic: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let given = |name: &str| setup.settings.contains_key(name);
    if percent(rng, 30) && !given("presume") && !given("termination") {
        drawn.insert("presume", "nothing".to_owned());
        drawn.insert(
            "termination",
            pick(rng, &["wait", "coordinator", "cooperative"]).to_owned(),
        );
    }
    let (votes, retries): (&[&str], &[&str]) = if hectic {
        (&["5", "15", "40"], &["2", "10"])
    } else {
        (&["30", "100", "200", "500"], &["10", "40", "100"])
    };
    let mut some = |chance: u64, name: &'static str, choices: &[&str]| {
        if percent(rng, chance) {
            drawn.entry(name).or_insert_with(|| pick(rng, choices).to_owned());
        }
    };
    some(90, "vote-timeout-ms", votes);
    some(90, "doubt-timeout-ms", votes);
    some(80, "retry-ms", retries);
    some(20, "termination", &["coordinator"]);
    some(40, "attempts", &["1", "2", "10"]);
    some(25, "silence-percent", &["2", "10", "30"]);
    some(40, "request-timeout-ms", &["150", "400"]);
    some(60, "work-ms", &["0", "1", "20", "100"]);
    some(50, "snapshot-every", &["20", "100"]);
    // Each scheme has some of them.
    let has = registry::system(&setup.system).map_or(&[][..], |system| system.settings);
    drawn.retain(|name, _| has.iter().any(|setting| setting.name == *name));
    drawn
}
