//! `perjury probe` end to end.

use super::{assert_contains, expect_usage_error};
use crate::framework::Sandbox;

tests! {
    []: probe_classifies_a_store_as_cp_or_ap,
        every_bundled_system_has_the_expected_classification,
        gossip_report_shows_dissemination_and_failure_detection;
}

fn probe_classifies_a_store_as_cp_or_ap(sandbox: &Sandbox) {
    for (options, exit, kind) in [
        ("", 0, "cp"),
        ("--system nwr --set n=5,w=1,r=1", 0, "ap"),
        ("--mutant raft/read-local-at-any-node", 1, "broken"),
        ("--system gossip --max-staleness 1s", 1, "broken"),
        ("--system gossip --max-staleness 20s", 0, "ap"),
    ] {
        let line = format!("probe --phase 2s --seed 1 --json {options}");
        let printed = sandbox.expect(&line, exit, &[]).json();
        assert_eq!(printed["probed"]["kind"], kind, "{options}");
    }
    expect_usage_error(sandbox, "probe --nodes 2", "3..=15");
    expect_usage_error(sandbox, "probe --system all --set a=b", "--system");
    expect_usage_error(sandbox, "probe --phase 10ms", "2s");
    expect_usage_error(sandbox, "test --nodes 100", "--env sim");
}

fn every_bundled_system_has_the_expected_classification(sandbox: &Sandbox) {
    let line = "probe --system all --phase 4s --rate 80 --seed 1";
    // Exit code 0 also requires that every mutant is classified as broken.
    let table = sandbox.expect(line, 0, &[]).stdout;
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
        assert_contains(&table, &[&format!("| {system} | **{kind}** |")]);
    }
}

fn gossip_report_shows_dissemination_and_failure_detection(sandbox: &Sandbox) {
    let printed = sandbox
        .run("probe --system gossip --rate 50 --seed 1 --json")
        .json();
    let folder = printed["folder"].as_str().expect("a path");
    let report = sandbox.read(&format!("{folder}/report.html"));
    assert_contains(&report, &["reached 5 of 5 nodes in"]);
    assert_contains(&report, &["n1 was considered dead by n3"]);
    assert_contains(&report, &["n3 was suspected by n1"]);
    assert!(!report.contains("n3 was considered dead by n1") && !report.contains("spread partial"));
}
