//! Log patterns, assertions and custom checkers: the evidence that their verdicts need, and the kinds of their violations.

use libtest_mimic::{Failed, Trial};
use serde_json::{Value as Json, json};

use super::{expect, perjury, store_file, write};

const READS_BUFFERS: bool = cfg!(all(target_os = "linux", target_env = "gnu"));

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "own checks: a line that was never flushed is found",
            unflushed_line,
        )
        .with_ignored_flag(!READS_BUFFERS),
        Trial::test(
            "own checks: output that goes elsewhere is no evidence",
            redirected,
        ),
        Trial::test(
            "own checks: an excused assertion may hide later failures",
            hidden_assertion,
        ),
        Trial::test(
            "own checks: a checker that crashes gives no verdict",
            crashing_checker,
        ),
    ]
}

/// Runs the test store on one node, after the shell commands `before`, and returns the verdict. A plan injects `[fault.point]`
/// if the tables define it.
fn run(before: &str, node: &str, tables: &str, exit_code: i32) -> Result<Json, Failed> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("wrap.sh"), format!("{before}\nexec \"$@\""))?;
    let file = store_file("none")?
        .replace("start  = \"", "start  = \"sh wrap.sh ")
        .replace("[node]", &format!("[node]\nfailover = \"never\"\n{node}"));
    write(folder.path(), &format!("{file}\n{tables}"))?;
    let fault =
        json!({"kind": "external", "target": {"nodes": ["n1"]}, "action": {"defined": {"name": "point"}}});
    let plan =
        json!({"steps": [{"at_ms": 500, "id": 1, "inject": fault}, {"at_ms": 700, "id": 1, "heal": true}]});
    std::fs::write(folder.path().join("plan.json"), plan.to_string())?;
    let mut arguments: Vec<&str> =
        "test --system ./mykv.toml --workload register --nodes 1 --rate 100 --seed 7 -t 1500ms"
            .split(' ')
            .collect();
    if tables.contains("[fault.point]") {
        arguments.extend(["--plan", "plan.json"]);
    }
    expect(perjury(folder.path(), &arguments)?, exit_code, &[])?;
    let verdict = std::fs::read(folder.path().join("results/runs/latest/verdict.json"))?;
    Ok(serde_json::from_slice(&verdict)?)
}

fn verdict_of<'v>(verdict: &'v Json, property: &str) -> Option<&'v str> {
    let mut findings = verdict["findings"].as_array()?.iter();
    findings.find(|finding| finding["property"] == property)?["verdict"].as_str()
}

fn hidden_assertion() -> Result<(), Failed> {
    let before = r#"echo 'echo "{\"antithesis_assert\": {\"assert_type\": \"always\", \"message\": \"m\", \"condition\": $1, \"hit\": true, \"must_hit\": true}}" >> '"$ANTITHESIS_SDK_LOCAL_OUTPUT" > assert.sh; sh assert.sh true"#;
    let fault = "[fault.point]\ndo = 'sh assert.sh false'\ncrashes = true";
    let verdict = run(before, "assertions = true\nfail_on_log = 'panicked'", fault, 2)?;
    assert_eq!(verdict_of(&verdict, "assertions"), Some("unknown"));
    // The node has also logged nothing.
    let silence = if READS_BUFFERS { "valid" } else { "unknown" };
    assert_eq!(verdict_of(&verdict, "logs"), Some(silence));
    Ok(())
}

fn unflushed_line() -> Result<(), Failed> {
    // `cut` prints through stdio, and never reaches the end of its input.
    let before = "(echo panicked in a buffer; exec sleep 600) | cut -c 1-99 &";
    let verdict = run(before, "fail_on_log = 'panicked'", "", 1)?;
    assert_eq!(verdict["anomalies"][0]["signature"], "panicked in a buffer");
    Ok(())
}

fn redirected() -> Result<(), Failed> {
    for before in ["exec >/dev/null 2>&1", "exec >log"] {
        let verdict = run(before, "fail_on_log = 'panicked'", "", 2)?;
        assert_eq!(verdict_of(&verdict, "logs"), Some("unknown"), "{before}");
    }
    Ok(())
}

fn crashing_checker() -> Result<(), Failed> {
    let check = |on_writes: &str, exit_code| {
        let script = format!(
            "echo \"read $(wc -l < $1) events\" >&2; [ $(wc -l < $1) -lt 30 ] || {{ {on_writes}; exit 1; }}"
        );
        let before = format!("echo '{script}' > check.sh");
        run(
            &before,
            "",
            "[workload.register]\ncheck = 'sh check.sh'",
            exit_code,
        )
    };
    let crashed = check("echo checking; echo \"TypeError: no such field\" >&2", 2)?;
    assert_eq!(verdict_of(&crashed, "own checker"), Some("unknown"));
    let violated = check("echo row 17 is lost", 1)?;
    let anomaly = json!({"property": "own checker", "kind": "own-check", "signature": "row is lost"});
    assert_eq!(violated["anomalies"], json!([anomaly]));
    Ok(())
}
