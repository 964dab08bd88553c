//! `replica_state` and `integrity`: the evidence that their verdicts need.

use libtest_mimic::{Failed, Trial};

use super::kinds::expect_kinds;
use super::{perjury, store_file, write};

const STATE: &str = "replica_state = 'sh check.sh {{ name }}'";
const INTEGRITY: &str = r#"integrity = ["sh check.sh {{ name }}", "text|trim == 'ok'"]"#;
const EXIT_CODE: &str = r#"integrity = ["sh check.sh {{ name }}", "status == 0"]"#;

/// The key, its script, and the expected exit code, kind and evidence.
/// `hit` holds on n2 after a fault has restarted it.
#[rustfmt::skip]
const CASES: &[(&str, &str, &str, i32, &str, &str)] = &[
    ("a replica may catch up", STATE, "hit && mkdir once && echo old || echo new", 0, "valid replica state", ""),
    ("a lasting difference", STATE, "echo a; hit || echo b", 1, "divergence", "not on n2; b"),
    ("a replica that still changes", STATE, "hit && echo $$ || echo 0", 2, "unknown replica state", "had not settled"),
    ("a state that cannot be read", STATE, "echo a; ! hit", 2, "unknown replica state", "failed on n2"),
    ("bytes that cannot be compared", STATE, r"hit && printf '\376' || printf '\377'", 2, "unknown replica state", "UTF-8"),
    ("one damage after another", INTEGRITY, "hit && echo bad page || { [ -e n2 ] && echo $1 bad index || echo ok; }", 1, "invalid integrity", "bad index"),
    ("a state with the node's name", STATE, "echo $1", 255, "start-failed", "replica_state"),
    ("intact data", INTEGRITY, "echo ok", 0, "valid integrity", ""),
    ("damage that is repaired later", INTEGRITY, "hit && mkdir once && echo bad page || echo ok", 1, "invalid integrity", "bad page"),
    ("a check that cannot run", INTEGRITY, "! hit && echo ok", 2, "unknown integrity", "could not run on n2"),
    ("damage by exit code", EXIT_CODE, "! hit", 1, "invalid integrity", ""),
    ("a check that never passes", INTEGRITY, "echo OK", 255, "start-failed", "integrity"),
];

const PLAN: &str = r#"{"steps": [{"at_ms": 300, "id": 1, "inject": {"kind": "external", "target": {"nodes": ["n2"]},
    "action": {"defined": {"name": "mark", "stopped": true}}}}, {"at_ms": 400, "id": 1, "heal": true}]}"#;

pub fn trials() -> impl Iterator<Item = Trial> {
    let cases = CASES.iter().map(|&(name, key, script, code, kind, evidence)| {
        Trial::test(format!("data checks: {name}"), move || {
            run(key, script, code, kind, evidence)
        })
    });
    cases.chain([Trial::test(
        "data checks: a crashed node recovers first",
        a_crashed_node_recovers_first,
    )])
}

/// Crashes once it is marked, and repairs its data before it listens again.
const SLOW_RECOVERY: &str = r#"node=$1; shift
[ -e $node.torn ] && sleep 1 && rm $node.torn && exec "$@"
"$@" &
until [ -e $node ]; do sleep 0.1; done
touch $node.torn; exit 1"#;

fn a_crashed_node_recovers_first() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let file = store_file("none")?
        .replace("start  = \"", "start = \"sh start.sh {{ name }} ")
        .replace(
            "ready  = \"GET /health\"",
            "integrity = ['test ! -e {{ name }}.torn', 'status == 0']",
        );
    write(folder, &(file + "\n[fault.mark]\ndo = 'touch {{ name }}'"))?;
    std::fs::write(folder.join("start.sh"), SLOW_RECOVERY)?;
    std::fs::write(folder.join("plan.json"), PLAN.replace(r#", "stopped": true"#, ""))?;
    let line = "test --system ./mykv.toml -w register --rate 100 --seed 7 -t 1500ms --restart-crashed --plan plan.json";
    expect_kinds(
        folder,
        perjury(folder, &Vec::from_iter(line.split(' ')))?,
        1,
        &["crash", "valid integrity"],
    )
}

fn run(key: &str, script: &str, code: i32, kind: &str, evidence: &str) -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    // A passing run does not wait for these limits.
    let limit = if code == 0 { "30s" } else { "3s" };
    let file = store_file("none")?.replace(
        "[node]",
        &format!("[node]\nfailover = 'never'\nstart_timeout = '{limit}'\n{key}"),
    );
    write(
        folder,
        &(file + "\n[fault.mark]\nstopped = true\ndo = 'touch {{ name }}'"),
    )?;
    std::fs::write(
        folder.join("check.sh"),
        format!("node=$1; hit() {{ [ -e $node ]; }}\n{script}"),
    )?;
    std::fs::write(folder.join("plan.json"), PLAN)?;
    let line = format!(
        "test --system ./mykv.toml -w register --rate 100 --seed 7 -t 1500ms --recovery-limit {limit} --plan plan.json"
    );
    let result = perjury(folder, &Vec::from_iter(line.split(' ')))?;
    // An excused divergence is printed without its counterexample.
    assert!(
        result.0 != Some(code) || result.1.contains(evidence),
        "no {evidence:?} in:\n{}",
        result.1
    );
    expect_kinds(folder, result, code, &[kind])
}
