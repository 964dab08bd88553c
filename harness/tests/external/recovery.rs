//! Failures to recover that are not the system's fault.

use libtest_mimic::{Failed, Trial};

use super::kinds::expect_kinds;
use super::own_faults::{prepare, with_driver};
use super::perjury;

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "recovery: a driver that stops reading is no violation",
            hung_driver,
        ),
        Trial::test("recovery: an own checker needs its final reads", cut_short),
    ]
}

const PLAN: &str = r#"{"steps": [{"at_ms": 500, "id": 1, "inject": {"kind": "external", "target": {"nodes": ["n2"]},
    "action": {"defined": {"name": "own"}}}}, {"at_ms": 700, "id": 1, "heal": true}]}"#;

fn hung_driver() -> Result<(), Failed> {
    let body = r#"[ $((n += 1)) -gt 20 ] && exec sleep 600; echo "{\"id\":$id,\"ok\":true,\"value\":$n}""#;
    let folder = with_driver(r#"["generate"]"#, body)?;
    // Enough requests to fill its pipe.
    let load = ["--workload", "unique-ids", "--concurrency", "1000", "--rate", "0"];
    let test = [
        "test",
        "--system",
        "./mykv.toml",
        "--time-limit",
        "1s",
        "--recovery-limit",
        "2s",
    ];
    let result = perjury(folder.path(), &[&test[..], &load].concat())?;
    expect_kinds(folder.path(), result, 2, &["driver-timeout"])
}

fn cut_short() -> Result<(), Failed> {
    let tables = "[fault.own]\ndo = 'true'\nundo = 'false'\n[workload.register]\ncheck = \"sh -c 'echo Lost.; exit 1'\"";
    let folder = prepare("", "", tables)?;
    std::fs::write(folder.path().join("plan.json"), PLAN)?;
    let line = "test --system ./mykv.toml -w register --plan plan.json --rate 100 -t 1500ms --recovery-limit 5s --seed 7";
    let result = perjury(folder.path(), &Vec::from_iter(line.split(' ')))?;
    expect_kinds(folder.path(), result, 255, &["cut-short"])
}
