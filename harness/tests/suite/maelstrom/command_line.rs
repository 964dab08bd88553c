//! Maelstrom's command line, with `perjury` in place of `maelstrom`.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::{Value, json};

use super::replies::run;

/// A folder with the executable `my node`, which runs the Python file that its first argument names.
fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let node = folder.path().join("my node");
    std::fs::write(&node, "#!/bin/sh\nexec python3 \"$@\"\n").expect("written");
    std::fs::set_permissions(&node, std::fs::Permissions::from_mode(0o755)).expect("executable");
    folder
}

fn latest(folder: &Path, file: &str) -> String {
    std::fs::read_to_string(folder.join("results/runs/latest").join(file)).expect(file)
}

/// The latest `test.json`, without the fields that vary between runs.
fn latest_test(folder: &Path) -> Value {
    let mut test: Value = serde_json::from_str(&latest(folder, "test.json")).expect("JSON");
    for field in ["id", "started_at", "overload"] {
        test[field].take();
    }
    test
}

#[test]
#[ignore = "needs Python 3"]
fn options_take_effect_and_survive_rerun_and_replay() {
    let folder = folder();
    let line = "test -w broadcast --bin 'my node' quirks.py none --nodes n1,n2,n3 --time-limit 2 --rate 40.5 --latency 20 \
                --latency-dist uniform --topology line --concurrency 2n --availability 0.5 --log-stderr --log-net-send \
                --log-net-recv --set settle-ms=2000 --seed 1 -- --flag 'two words'";
    let (_, logs) = run(folder.path(), line, 0);
    let test = latest_test(folder.path());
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
        let logs = line.map_or_else(|| logs.clone(), |line| run(folder.path(), line, 0).1);
        for expected in [
            "n3: started as n3 with ['--flag', 'two words']",
            r#"neighbours {"n1": ["n2"], "n2": ["n1", "n3"], "n3": ["n2"]}"#,
            r#"send n1 -> n2 {"type": "gossip""#,
            r#"recv n1 -> n2 {"type": "gossip""#,
        ] {
            assert!(logs.contains(expected), "{line:?} lacks {expected}");
        }
        assert_eq!(latest_test(folder.path()), test);
    }
}

#[test]
#[ignore = "needs Python 3"]
fn transaction_shape_and_consistency_model_options_take_effect() {
    let folder = folder();
    let line = "test -w txn-rw-register --bin 'my node' node.py alone --node-count 2 --time-limit 2 --key-count 2 \
                --max-txn-length 2 --max-writes-per-key 3 --nemesis partition --nemesis-interval 0.4 --seed 1";
    run(
        folder.path(),
        &format!("{line} --consistency-models read-committed,strict-serializable"),
        1,
    );
    let (out, _) = run(
        folder.path(),
        &format!("{line} --consistency-models read-uncommitted --test-count 2"),
        0,
    );
    assert_eq!(out.matches("--interval 800ms").count(), 2, "{out}");
    let mut writes = BTreeMap::new();
    for line in latest(folder.path(), "history.jsonl").lines() {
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

#[test]
#[ignore = "needs Python 3"]
fn a_rate_of_zero_sends_no_requests() {
    let folder = folder();
    let line = "test -w lin-kv --bin 'my node' quirks.py none --node-count 1 --time-limit 1 --rate 0 --log-net-send --topology line";
    let (_, logs) = run(folder.path(), line, 2);
    assert_eq!(logs.matches("send c").count(), 1, "only init: {logs}");
    assert!(logs.contains("--topology has no effect"), "{logs}");
}

#[test]
#[ignore = "needs Python 3"]
fn invalid_and_unsupported_options_are_rejected_with_a_reason() {
    let folder = folder();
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
        let (_, error) = run(folder.path(), &format!("test {options}"), 254);
        assert!(error.contains(reason), "{options}: {error}");
    }
    assert!(!run(folder.path(), "test --foo", 254).1.contains("-- --foo"));
}
