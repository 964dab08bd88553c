//! `replica_state` with the output of a real command.

use libtest_mimic::{Failed, Trial};

use super::kinds::expect_kinds;
use super::own_faults::prepare;
use super::perjury;

const PLAN: &str = r#"{"steps": [{"at_ms": 300, "id": 1, "inject": {"kind": "external", "target": {"nodes": ["n2"]},
    "action": {"defined": {"name": "mark", "stopped": true}}}}, {"at_ms": 400, "id": 1, "heal": true}]}"#;

pub fn trials() -> [Trial; 1] {
    [Trial::test("data checks: bytes that cannot be compared", bytes)]
}

fn bytes() -> Result<(), Failed> {
    let fault = "[fault.mark]\nstopped = true\ndo = 'touch {{ name }}'";
    let folder = prepare("", "replica_state = 'sh check.sh {{ name }}'", fault)?;
    let folder = folder.path();
    std::fs::write(
        folder.join("check.sh"),
        r"[ -e $1 ] && printf '\376' || printf '\377'",
    )?;
    std::fs::write(folder.join("plan.json"), PLAN)?;
    let line = "test --system ./mykv.toml -w register --rate 100 --seed 7 -t 1500ms --recovery-limit 3s --plan plan.json";
    let result = perjury(folder, &Vec::from_iter(line.split(' ')))?;
    assert!(result.1.contains("UTF-8"), "{}", result.1);
    expect_kinds(folder, result, 2, &["unknown replica state"])
}
