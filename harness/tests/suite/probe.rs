//! `perjury probe` end to end.

use std::path::Path;
use std::process::{Command, Output};

fn perjury(folder: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(arguments)
        .current_dir(folder)
        .output()
        .expect("perjury runs")
}

#[test]
fn probe_classifies_a_store_as_cp_or_ap() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let probe = |more: &[&str]| {
        let arguments = [&["probe", "--phase", "2s", "--seed", "1", "--json"], more].concat();
        let output = perjury(folder.path(), &arguments);
        let printed: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
        (output.status.code(), printed["probed"]["kind"].clone())
    };
    assert_eq!(probe(&[]), (Some(0), "cp".into()));
    let eventual = ["--system", "nwr", "--set", "n=5,w=1,r=1"];
    assert_eq!(probe(&eventual), (Some(0), "ap".into()));
    let control = ["--mutant", "raft/read-local-at-any-node"];
    assert_eq!(probe(&control), (Some(1), "broken".into()));
    assert_eq!(
        probe(&["--system", "gossip", "--max-staleness", "1s"]),
        (Some(1), "broken".into())
    );
    assert_eq!(
        probe(&["--system", "gossip", "--max-staleness", "20s"]),
        (Some(0), "ap".into())
    );
    for (wrong, hint) in [
        (&["probe", "--nodes", "2"][..], "3..=15"),
        (&["probe", "--system", "all", "--set", "a=b"], "--system"),
        (&["probe", "--phase", "10ms"], "2s"),
        (&["test", "--nodes", "100"], "--env sim"),
    ] {
        let output = perjury(folder.path(), wrong);
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(254), "{printed}");
        assert!(printed.contains(hint), "{printed}");
    }
}

#[test]
fn every_bundled_system_has_the_expected_classification() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = perjury(
        folder.path(),
        &[
            "probe", "--system", "all", "--phase", "4s", "--rate", "80", "--seed", "1",
        ],
    );
    let table = String::from_utf8_lossy(&output.stdout);
    // Exit code 0 also requires that every mutant is classified as broken.
    assert_eq!(output.status.code(), Some(0), "{table}");
    for (system, kind) in [
        ("raft", "CP"),
        ("basic-paxos", "CP"),
        ("paxos", "CP"),
        ("zab", "CP"),
        ("zab read-only=on reads=local", "CP writes, AP reads"),
        ("nwr", "CP"),
        ("nwr, 3 nodes, all isolated", "neither"),
        ("nwr r=1 w=1, 3 nodes", "AP"),
        ("nwr n=4 r=1 sloppy=on w=2", "AP"),
        ("gossip", "AP"),
        ("2pc", "neither"),
        ("3pc", "neither"),
        ("saga", "neither"),
        ("raft/ack-before-commit", "broken"),
        ("raft/minority-accepts-writes", "broken"),
        ("raft/error-as-empty", "broken"),
        ("raft/no-readmission-after-heal", "broken"),
    ] {
        assert!(
            table.contains(&format!("| {system} | **{kind}** |")),
            "{system}: {table}"
        );
    }
}

#[test]
fn gossip_report_shows_dissemination_and_failure_detection() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = perjury(
        folder.path(),
        &[
            "probe", "--system", "gossip", "--rate", "50", "--seed", "1", "--json",
        ],
    );
    let printed: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    let run = folder.path().join(printed["folder"].as_str().expect("a path"));
    let report = std::fs::read_to_string(run.join("report.html")).expect("a report");
    for expected in [
        "reached 5 of 5 nodes in",
        "n1 was considered dead by n3",
        "n3 was suspected by n1",
    ] {
        assert!(report.contains(expected), "{expected}");
    }
    assert!(!report.contains("n3 was considered dead by n1") && !report.contains("spread partial"));
}
