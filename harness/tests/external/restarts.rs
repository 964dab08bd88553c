//! Graceful restarts: no way to exit is a failure, but data that the shutdown loses is.

use libtest_mimic::{Failed, Trial};
use serde_json::json;

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    let cases = [
        ("a node without a handler passes", "-", 0, "exited after SIGTERM"),
        (
            "a slow exit with an error passes",
            "'kill $!; sleep 3; echo panicked; exit 1'",
            0,
            "exited after SIGTERM",
        ),
        ("a node that ignores the signal passes", "''", 0, "got SIGKILL"),
        (
            "a shutdown that loses data fails",
            "'kill $!; wait; : >\"$4\"; exit'",
            1,
            "exited after SIGTERM",
        ),
    ];
    let trial = |(name, handler, code, evidence)| {
        Trial::test(format!("graceful restart: {name}"), move || {
            run(handler, code, evidence)
        })
    };
    cases.map(trial).into()
}

/// A slow shutdown outlasts both the main phase and the recovery limit.
fn run(handler: &str, code: i32, evidence: &str) -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    std::fs::write(
        folder.join("wrap.sh"),
        format!("echo started\ntrap {handler} TERM\n\"$@\" & wait"),
    )?;
    let file = store_file("none")?
        .replace("start  = \"", "start  = \"sh wrap.sh ")
        .replace("[node]", "[node]\nfail_on_log = 'panicked'");
    write(folder, &file)?;
    let fault = json!({"kind": "external", "target": {"nodes": ["n1"]}, "action": {"graceful-restart": {}}});
    let plan =
        json!({"steps": [{"at_ms": 1500, "id": 1, "inject": fault}, {"at_ms": 1900, "id": 1, "heal": true}]});
    std::fs::write(folder.join("plan.json"), plan.to_string())?;
    let line = "test --system ./mykv.toml -w register --keys 20 --nodes 1 --rate 100 --seed 7 -t 2s --recovery-limit 5s --plan plan.json";
    expect(
        perjury(folder, &Vec::from_iter(line.split(' ')))?,
        code,
        &[evidence],
    )
}
