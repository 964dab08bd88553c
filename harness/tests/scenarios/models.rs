//! Scenarios for `[model.NAME]`, on the service in `examples/models`.

use crate::framework::Sandbox;
use crate::framework::needs::Need::Python;
use crate::framework::row::Expected::Invalid;
use crate::framework::row::{Row, VALID};

const MODELS: [&str; 8] = [
    "booking",
    "bounded-queue",
    "hash",
    "inventory",
    "names",
    "transfer",
    "versioned",
    "wallet",
];
const TEST: &str = "test --system wallet.toml -t 2s --rate 100 --request-timeout 5s --recovery-limit 6s";

pub fn rows() -> impl Iterator<Item = Row> {
    MODELS.into_iter().flat_map(|model| {
        [("none", VALID), ("race", Invalid("^linearizability"))].map(|(bug, expected)| {
            let arguments = format!("--system {model}.toml --rate 100 --request-timeout 5s --set bug={bug}");
            let row = Row::new(&format!("models::{model}::{bug}"), expected, 3, &arguments);
            row.example("models").nemesis("none").needs(Python).checks_copy()
        })
    })
}

tests! {
    [Python]: wrong_model;
    [Python, Fuse]: crash_states;
}

fn wrong_model(sandbox: &Sandbox) {
    sandbox.copy_example("models");
    sandbox.edit("wallet.toml", "balance >= n", "balance > n");
    sandbox.expect(
        "hunt --system wallet.toml --jobs 1",
        2,
        &["wallet without faults", "1 run in", "disagree"],
    );
}

fn crash_states(sandbox: &Sandbox) {
    sandbox.copy_example("models");
    let test = format!("{TEST} --nodes 1 --store runs --crash-states");
    sandbox.expect(&format!("{test} 5s"), 0, &["crash state"]);
    sandbox.edit("wallet.toml", "shared_disk", "durable_setup = true\nshared_disk");
    // A torn database is unavailable. That takes long to see, and has no verdict on a busy machine.
    sandbox.edit(
        "wallet.toml",
        r"\[node\]",
        "[hunt]\nskip = ['disk-torn-write']\n[node]",
    );
    sandbox.expect(
        &format!("{test} 90s --set bug=no-sync"),
        1,
        &["The balance was", "power failure"],
    );
}
