//! Atomic commitment and compensation in simulation: their invariants, timers and campaign parameters.

use std::collections::BTreeMap;

use perjury_systems::commit::{Commit, Timer, invariants};
use perjury_systems::registry;
use perjury_systems::replica::Cluster;
use rand_chacha::ChaCha8Rng;

use super::drawing::{Moment, OFTEN, moments};
use super::{DrawTable, Drawn, Simulated};
use crate::setup::Setup;
use crate::world::{Invariants, chance_percent, pick};

impl Simulated for Commit {
    // A row is available only while its owner is up.
    fn majority_serves(_: &Cluster) -> bool {
        false
    }

    fn survives_a_lost_disk(_: &Cluster) -> bool {
        false
    }

    fn invariants(_: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(invariants::TransactionHistories::default())
    }

    fn timer(name: &str) -> Option<Timer> {
        (name == "retry").then_some(Timer::Retry)
    }
}

impl Drawn for Commit {
    const DRAWING: DrawTable = DrawTable {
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

const MOMENTS: &[Moment] = moments! {
    // A participant that fails right after voting.
    "vote" calm, heal [1, 5, 50, 300], every OFTEN;
        Message("Yes") => KillAfter, Message("Yes") => KillAfter, Message("Yes") => CutOff,
        Step("Prepared") => KillAfter;
    // A coordinator that crashes after sending its decision to some participants.
    "decide" calm, heal [1, 5, 50, 300], every OFTEN;
        Message("Commit") => KillAfter, Message("Commit") => KillAfter, Step("Decided") => KillAfter,
        Message("Abort") => KillAfter;
    // A decision that reaches some participants late.
    "tell" calm, heal [50, 200, 600], every OFTEN;
        Message("Yes") => CutOff, Message("Commit") => KillAfter, Message("Commit") => CutOff,
        Step("Committed") => CutOff, Message("Done") => CutOff;
    // Votes and decisions that arrive after their timeouts.
    "late" hectic, heal [20, 60, 200], every OFTEN;
        Message("Prepare") => Pause, Message("Yes") => Pause, Step("Began") => Pause,
        Message("Abort") => Pause;
    // Participants that have to decide without the others.
    "split" calm, heal [100, 300, 800], every [150, 400, 1_000], nodes [4, 5, 7];
        Message("PreCommit") => CutOff, Step("PreCommitted") => CutOff, Message("Uncertain") => CutOff,
        Step("InDoubt") => CutOff;
    // A node that fails in the middle of a saga.
    "step" calm, heal [5, 50, 300, 600], every OFTEN;
        Message("Prepare") => KillAfter, Message("Prepare") => CutOff, Step("Executed") => CutOff,
        Step("Executed") => KillAfter;
    // Compensations that are not acknowledged.
    "undo" calm, heal [50, 200, 600], every OFTEN;
        Message("Abort") => CutOff, Message("Done") => CutOff, Step("Compensated") => CutOff,
        Step("Compensated") => KillAfter;
    // A participant that crashes right after a confirm or cancel.
    "settle" calm, heal [1, 5, 50], every OFTEN;
        Step("Confirmed") => KillAfter, Step("Confirmed") => KillAfter, Step("Cancelled") => KillAfter;
    // A producer that fails right after committing an order.
    "commit" calm, heal [1, 5, 50, 300], every OFTEN;
        Step("Committed") => KillAfter, Step("Committed") => CutOff, Step("Ordered") => KillAfter;
    // An event that is lost in transit.
    "publish" calm, heal [20, 100, 300], every OFTEN;
        Message("Publish") => CutOff, Message("Published") => CutOff, Message("Yes") => CutOff,
        Message("Half") => Pause;
    // A consumer that crashes right after applying an event.
    "consume" calm, heal [1, 5, 50], every OFTEN;
        Step("Executed") => KillAfter, Message("Yes") => KillAfter, Message("Yes") => KillAfter;
    // Enough participants that a majority differs from all.
    "many" calm, heal [20, 60, 200], every [400, 1_000], nodes [5, 7];
        Message("Yes") => CutOff, Message("Prepare") => Pause;
};

fn draw_settings(setup: &Setup, hectic: bool, rng: &mut ChaCha8Rng) -> BTreeMap<&'static str, String> {
    let mut drawn: BTreeMap<&'static str, String> = BTreeMap::new();
    let given = |name: &str| setup.settings.contains_key(name);
    if chance_percent(rng, 30) && !given("presume") && !given("termination") {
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
        if chance_percent(rng, chance) {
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
    // Each scheme has only some of these settings.
    let has = registry::find_system(&setup.system).map_or(&[][..], |system| system.settings);
    drawn.retain(|name, _| has.iter().any(|setting| setting.name == *name));
    drawn
}
