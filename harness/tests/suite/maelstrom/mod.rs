//! Nodes that speak Maelstrom's protocol, right and wrong ones, as their authors would test them.

mod command_line;
mod replies;

use std::path::Path;
use std::process::Command;

/// Runs a test with a node of `node.py`, or with a file under `examples/`; its exit code and what it printed.
fn test(node: &str, workload: &str, more: &[&str]) -> (i32, String) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let program = match node.strip_suffix(".py") {
        Some(_) => folder
            .join("../examples/maelstrom")
            .join(node)
            .display()
            .to_string(),
        None => format!(
            "{} {node}",
            folder.join("tests/suite/maelstrom/node.py").display()
        ),
    };
    let store = tempfile::tempdir().expect("a folder");
    let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args([
            "test",
            "--maelstrom",
            &format!("python3 {program}"),
            "--workload",
            workload,
        ])
        .args(["--time-limit", "4s", "--seed", "5", "--nodes", "5"])
        .args(
            ["broadcast", "kafka"]
                .contains(&workload)
                .then_some("--set=settle-ms=3000"),
        )
        .args(more)
        .arg("--store")
        .arg(store.path())
        .output()
        .expect("the program runs");
    let said = [output.stdout, output.stderr].concat();
    (
        output.status.code().unwrap_or(-1),
        String::from_utf8_lossy(&said).into_owned(),
    )
}

#[track_caller]
fn ends(node: &str, workload: &str, more: &[&str], code: i32, words: &str) {
    let (ended, said) = test(node, workload, more);
    assert_eq!(ended, code, "{node} {workload}: {said}");
    assert!(
        said.contains(words),
        "{node} {workload} says nothing of {words:?}: {said}"
    );
}

#[test]
#[ignore = "needs Python 3"]
fn right_nodes_pass() {
    ends("echo", "echo", &[], 0, "VALID");
    ends("ids", "unique-ids", &["--nemesis", "partition"], 0, "VALID");
    ends(
        "lin-kv",
        "lin-kv",
        &["--nemesis", "partition,pause"],
        0,
        "linearizable",
    );
}

#[test]
#[ignore = "needs Python 3"]
fn wrong_nodes_are_convicted() {
    ends("echo-forgets", "echo", &[], 1, "and received");
    ends("ids-by-number", "unique-ids", &[], 1, "INVALID");
    ends("alone", "lin-kv", &[], 1, "not linearizable");
    ends("seq-kv", "lin-kv", &[], 1, "not linearizable");
}

#[test]
#[ignore = "needs Python 3"]
fn a_message_that_is_told_once_is_lost_and_one_that_is_told_again_is_not() {
    let cut = ["--nemesis", "partition,packets", "--interval", "300ms"];
    ends("broadcast.py", "broadcast", &cut, 1, "lost");
    ends(
        "broadcast_again.py",
        "broadcast",
        &cut,
        0,
        "messages between nodes per operation",
    );
    let crash = ["--nemesis", "kill", "--interval", "1s"];
    ends("broadcast_again.py", "broadcast", &crash, 0, "VALID");
}

#[test]
#[ignore = "needs Python 3"]
fn logs_pass_with_n0_as_their_leader_and_fail_without_one() {
    ends("leader", "kafka", &[], 0, "with none skipped");
    ends("alone", "kafka", &[], 1, "Inconsistent offset");
}

#[test]
#[ignore = "needs Python 3"]
fn transactions_are_judged_at_the_level_that_was_asked_for() {
    ends("leader", "txn-list-append", &[], 0, "VALID");
    ends("alone", "txn-rw-register", &[], 1, "INVALID");
    ends(
        "alone",
        "txn-rw-register",
        &["--set=isolation=read-committed"],
        0,
        "VALID",
    );
    ends(
        "echo",
        "echo",
        &["--set=isolation=read-committed"],
        254,
        "no setting isolation",
    );
}

#[test]
#[ignore = "needs Python 3"]
fn missing_and_malformed_replies_are_named() {
    let total = [
        "--set=availability=total",
        "--nemesis=partition",
        "--interval=300ms",
    ];
    ends("leader", "txn-rw-register", &total, 1, "operations were served");
    ends("garbles", "txn-list-append", &[], 2, "txn_ok lacks `txn`");
}

#[test]
#[ignore = "needs Python 3"]
fn efficiency_can_be_asked_for() {
    let few = ["--set", "messages-per-op=0.1"];
    ends("broadcast.py", "broadcast", &few, 1, "above the limit of 0.1");
}

#[test]
#[ignore = "needs Python 3"]
fn what_is_no_message_is_said_with_the_mend() {
    ends("talks", "echo", &[], 255, "belongs on standard error");
    ends("echo", "cas", &[], 254, "unknown Maelstrom workload");
    ends(
        "echo",
        "echo",
        &["--nemesis", "clock"],
        254,
        "--maelstrom supports only",
    );
    ends("echo", "echo", &["--set", "latency=3"], 254, "latency-ms");
}
