//! Graceful restarts: a node gets SIGTERM, and must not lose data in its shutdown.

use libtest_mimic::{Failed, Trial};
use serde_json::json;

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    let cases = [
        ("a node without a handler passes", "-", 0),
        (
            "a shutdown that loses data fails",
            "'kill $!; wait; : >\"$4\"; exit'",
            1,
        ),
    ];
    let trial =
        |(name, handler, code)| Trial::test(format!("graceful restart: {name}"), move || run(handler, code));
    cases.map(trial).into()
}

fn run(handler: &str, code: i32) -> Result<(), Failed> {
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
        &["exited after SIGTERM"],
    )
}
