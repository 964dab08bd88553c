//! End-to-end tests of correct and faulty Maelstrom nodes.

mod command_line;
mod replies;

use std::path::Path;
use std::process::Command;

/// Tests a node from `node.py` or a file under `examples/`. Returns the exit code and the output.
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
    let printed = [output.stdout, output.stderr].concat();
    (
        output.status.code().unwrap_or(-1),
        String::from_utf8_lossy(&printed).into_owned(),
    )
}

#[track_caller]
fn assert_exit(node: &str, workload: &str, more: &[&str], code: i32, words: &str) {
    let (exit_code, printed) = test(node, workload, more);
    assert_eq!(exit_code, code, "{node} {workload}: {printed}");
    assert!(
        printed.contains(words),
        "{node} {workload} does not print {words:?}: {printed}"
    );
}

#[test]
#[ignore = "needs Python 3"]
fn correct_nodes_pass() {
    assert_exit("echo", "echo", &[], 0, "VALID");
    assert_exit("ids", "unique-ids", &["--nemesis", "partition"], 0, "VALID");
    assert_exit(
        "lin-kv",
        "lin-kv",
        &["--nemesis", "partition,pause"],
        0,
        "linearizable",
    );
}

#[test]
#[ignore = "needs Python 3"]
fn faulty_nodes_are_detected() {
    assert_exit("echo-forgets", "echo", &[], 1, "and received");
    assert_exit("ids-by-number", "unique-ids", &[], 1, "INVALID");
    assert_exit("alone", "lin-kv", &[], 1, "not linearizable");
    assert_exit("seq-kv", "lin-kv", &[], 1, "not linearizable");
}

#[test]
#[ignore = "needs Python 3"]
fn broadcast_loses_messages_unless_it_retries() {
    let cut = ["--nemesis", "partition,packets", "--interval", "300ms"];
    assert_exit("broadcast.py", "broadcast", &cut, 1, "lost");
    assert_exit(
        "broadcast_again.py",
        "broadcast",
        &cut,
        0,
        "messages between nodes per operation",
    );
    let crash = ["--nemesis", "kill", "--interval", "1s"];
    assert_exit("broadcast_again.py", "broadcast", &crash, 0, "VALID");
}

#[test]
#[ignore = "needs Python 3"]
fn logs_pass_with_n0_as_their_leader_and_fail_without_one() {
    assert_exit("leader", "kafka", &[], 0, "with none skipped");
    assert_exit("alone", "kafka", &[], 1, "Inconsistent offset");
}

#[test]
#[ignore = "needs Python 3"]
fn transactions_are_checked_at_the_requested_isolation_level() {
    assert_exit("leader", "txn-list-append", &[], 0, "VALID");
    assert_exit("alone", "txn-rw-register", &[], 1, "INVALID");
    assert_exit(
        "alone",
        "txn-rw-register",
        &["--set=isolation=read-committed"],
        0,
        "VALID",
    );
    assert_exit(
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
    assert_exit("leader", "txn-rw-register", &total, 1, "operations were served");
    assert_exit("garbles", "txn-list-append", &[], 2, "txn_ok lacks `txn`");
}

#[test]
#[ignore = "needs Python 3"]
fn messages_per_op_limit_is_enforced() {
    let few = ["--set", "messages-per-op=0.1"];
    assert_exit("broadcast.py", "broadcast", &few, 1, "above the limit of 0.1");
}

#[test]
#[ignore = "needs Python 3"]
fn stray_output_and_usage_errors_come_with_a_hint() {
    assert_exit("talks", "echo", &[], 255, "belongs on standard error");
    assert_exit("echo", "cas", &[], 254, "unknown Maelstrom workload");
    assert_exit(
        "echo",
        "echo",
        &["--nemesis", "clock"],
        254,
        "--maelstrom supports only",
    );
    assert_exit("echo", "echo", &["--set", "latency=3"], 254, "latency-ms");
}
