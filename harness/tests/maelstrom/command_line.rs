//! Maelstrom's command line, with `perjury` in place of `maelstrom`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::write_nodes;
use crate::framework::{Sandbox, USAGE};

tests! {
    [Python]: options_take_effect_and_survive_rerun_and_replay,
        transaction_shape_and_consistency_model_options_take_effect,
        a_rate_of_zero_sends_no_requests,
        invalid_and_unsupported_options_are_rejected_with_a_reason;
}

/// Adds the nodes and the executable `my node`, which runs the Python file that its first argument names.
fn write_executable(sandbox: &Sandbox) {
    write_nodes(sandbox);
    sandbox.write("my node", "#!/bin/sh\nexec python3 \"$@\"\n");
    sandbox.shell("chmod 755 'my node'").expect(0, &[]);
}

/// The latest `test.json`, without the fields that vary between runs.
fn latest_test(sandbox: &Sandbox) -> Value {
    let mut test = sandbox.read_json("results/runs/latest/test.json");
    for field in ["id", "started_at", "overload"] {
        test[field].take();
    }
    test
}

fn options_take_effect_and_survive_rerun_and_replay(sandbox: &Sandbox) {
    write_executable(sandbox);
    let line = "test -w broadcast --bin 'my node' quirks.py none --nodes n1,n2,n3 --time-limit 2 --rate 40.5 --latency 20 \
                --latency-dist uniform --topology line --concurrency 2n --availability 0.5 --log-stderr --log-net-send \
                --log-net-recv --set settle-ms=2000 --seed 1 -- --flag 'two words'";
    let run = |line: &str| sandbox.expect(line, 0, &[]).stderr;
    let logs = run(line);
    let test = latest_test(sandbox);
    for (field, value) in [
        ("nodes", json!(3)),
        ("concurrency", json!(6)),
        ("rate", json!(40.5)),
        ("time_limit_ms", json!(2000)),
        ("request_timeout_ms", json!(5000)),
    ] {
        assert_eq!(test[field], value, "{field}");
    }
    assert_eq!(test["settings"]["latency-ms"], "20");
    assert_eq!(test["settings"]["latency-dist"], "uniform");
    let again = test["command"]
        .as_str()
        .and_then(|line| line.strip_prefix("perjury "))
        .expect("a command");
    for line in [None, Some(again), Some("replay")] {
        let logs = line.map_or_else(|| logs.clone(), run);
        for expected in [
            "n3: started as n3 with ['--flag', 'two words']",
            r#"neighbours {"n1": ["n2"], "n2": ["n1", "n3"], "n3": ["n2"]}"#,
            r#"send n1 -> n2 {"type": "gossip""#,
            r#"recv n1 -> n2 {"type": "gossip""#,
        ] {
            assert!(logs.contains(expected), "{line:?} lacks {expected}");
        }
        assert_eq!(latest_test(sandbox), test);
    }
}

fn transaction_shape_and_consistency_model_options_take_effect(sandbox: &Sandbox) {
    write_executable(sandbox);
    let line = "test -w txn-rw-register --bin 'my node' node.py alone --node-count 2 --time-limit 2 --key-count 2 \
                --max-txn-length 2 --max-writes-per-key 3 --nemesis partition --nemesis-interval 0.4 --seed 1";
    let strict = format!("{line} --consistency-models read-committed,strict-serializable");
    sandbox.expect(&strict, 1, &[]);
    let weak = format!("{line} --consistency-models read-uncommitted --test-count 2");
    let out = sandbox.expect(&weak, 0, &[]).stdout;
    assert_eq!(out.matches("--interval 800ms").count(), 2, "{out}");
    let mut writes = BTreeMap::new();
    for line in sandbox.read("results/runs/latest/history.jsonl").lines() {
        let event: Value = serde_json::from_str(line).expect("JSON");
        if event["type"] == "invoke" && event["f"] == "txn" {
            let steps = event["value"].as_array().expect("steps");
            assert!(steps.len() <= 2, "{event}");
            for step in steps {
                *writes.entry(step[1].to_string()).or_insert(0) += usize::from(step[0] == "w");
            }
        }
    }
    assert_eq!(writes.values().max(), Some(&3));
    assert!(
        writes.values().filter(|count| **count < 3).count() <= 2,
        "{writes:?}"
    );
}

fn a_rate_of_zero_sends_no_requests(sandbox: &Sandbox) {
    write_executable(sandbox);
    let line = "test -w lin-kv --bin 'my node' quirks.py none --node-count 1 --time-limit 1 --rate 0 --log-net-send --topology line";
    let logs = sandbox.expect(line, 2, &[]).stderr;
    assert_eq!(logs.matches("send c").count(), 1, "only init: {logs}");
    assert!(logs.contains("--topology has no effect"), "{logs}");
}

fn invalid_and_unsupported_options_are_rejected_with_a_reason(sandbox: &Sandbox) {
    write_executable(sandbox);
    let rejection = |options: &str| sandbox.expect(&format!("test {options}"), USAGE, &[]).stderr;
    for (options, reason) in [
        ("--bin nowhere", "--bin nowhere: No such file"),
        ("--bin node.py", "chmod +x node.py"),
        ("--latency 10", "add --bin"),
        ("stray", "unknown system"),
        ("--bin 'my node' --nodes a,b", "n1,n2,n3"),
        ("--bin 'my node' --node n1", "--node-count 3"),
        ("--bin 'my node' --username root", "SSH"),
        ("--bin 'my node' --concurrency 2m", "such as 2n"),
        ("--bin 'my node' --availability 99", "from 0 to 1"),
        (
            "--bin 'my node' --latency 1 --set latency-ms=2",
            "the same setting",
        ),
        (
            "--bin 'my node' --consistency-models snapshot-isolation,repeatable-read",
            "a test for each",
        ),
    ] {
        let error = rejection(options);
        assert!(error.contains(reason), "{options}: {error}");
    }
    assert!(!rejection("--foo").contains("-- --foo"));
}
