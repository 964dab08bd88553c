//! What a run records about its nodes' logs.

use serde_json::Value as Json;

use super::kinds::VERDICT;
use super::system::store;
use crate::framework::Sandbox;

tests! {
    []: a_traceback_does_not_change_the_verdict, a_node_that_does_not_start_shows_its_traceback;
}

/// The message shows whether Python would flush its lines.
const TRACEBACK: &str = r#"printf 'Traceback (most recent call last):\n  File "kv.py", line 7, in put\nKeyError: %s\n' "$PYTHONUNBUFFERED" >&2"#;

const SYSTEM_FILE: &str = "--system ./mykv.toml --workload register";

/// Runs one node after these commands. Returns the verdict and the report.
fn run(sandbox: &Sandbox, commands: &str, target: &str) -> (Json, String) {
    store(sandbox, "none").wrap(commands);
    let line = format!("test --nodes 1 --rate 100 --seed 7 -t 1500ms {target}");
    let mut command = sandbox.command("perjury", &line);
    sandbox.spawn(command.env_remove("PYTHONUNBUFFERED")).wait();
    let report = sandbox.read("results/runs/latest/report.html");
    (sandbox.read_json(VERDICT), report)
}

fn a_traceback_does_not_change_the_verdict(sandbox: &Sandbox) {
    let (verdict, report) = run(sandbox, TRACEBACK, SYSTEM_FILE);
    assert_eq!(verdict["exit_code"], 0, "{verdict}");
    assert!(verdict["first_panic"].is_null(), "{verdict}");
    assert!(report.contains("merged by time of arrival") && report.contains("KeyError: 1"));
}

fn a_node_that_does_not_start_shows_its_traceback(_: &Sandbox) {
    for target in [SYSTEM_FILE, "--maelstrom 'sh wrap.sh' --workload echo"] {
        let (verdict, _) = run(&Sandbox::new(), &format!("{TRACEBACK}; exit 1"), target);
        assert_eq!(verdict["first_panic"]["location"], "kv.py:7", "{verdict}");
        assert!(verdict["first_panic"]["at_ns"].is_i64(), "{verdict}");
    }
}
