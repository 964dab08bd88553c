//! Traitors from the command line: what is refused, and that controls fail with the lie in their report.

use std::process::Command;

/// Runs `perjury test --nemesis traitors …`, and checks its exit code and that it prints these words.
#[track_caller]
fn check(arguments: &str, code: i32, words: &str) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args("test --nemesis traitors --seed 1 --env sim".split(' '))
        .args(arguments.split(' '))
        .current_dir(folder.path())
        .output()
        .expect("perjury runs");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{arguments}: {printed}");
    assert!(printed.contains(words), "{arguments}: {printed}");
}

#[test]
fn traitors_that_cannot_be_or_cannot_be_tolerated_are_refused() {
    check("--system raft", 254, "--unsafe");
    check("--system pbft --nodes 3", 254, "requires 4 nodes");
    check("--system pbft --traitor n1,n2", 254, "requires 7 nodes");
    check("--system pbft --traitor n6", 254, "n1 to n5");
    check("--system pbft --traitor n1,n1=silent", 254, "twice");
    check("--system pbft --traitor n1=fib", 254, "equivocate");
    check("--system om --traitor n1", 254, "--set traitors=");
    check("--system om --nodes 3", 254, "at least 4 are needed");
    check(
        "--system om --nodes 3 --mutant om/flat-majority",
        254,
        "at least 7 are needed",
    );
}

#[test]
fn a_cluster_whose_traitor_leaves_no_node_to_spare_need_not_serve_during_faults() {
    check(
        "--system pbft --nodes 4 --traitor n4=silent --nemesis partition-leader --rate 20",
        0,
        "with 1 Byzantine node",
    );
}

#[test]
fn the_command_that_repeats_a_run_names_its_traitors() {
    check(
        "--system pbft --nodes 4 --traitor n1=equivocate,n2=equivocate --time-limit 3s --unsafe",
        1,
        "--traitor n1=equivocate --traitor n2=equivocate",
    );
}

#[test]
fn one_traitor_breaks_raft_and_the_story_has_the_lie() {
    check(
        "--system raft --nodes 3 --traitor n1=mixed --time-limit 3s --unsafe",
        1,
        "n1: sent n",
    );
}

#[test]
fn three_generals_cannot_agree_with_a_traitor_among_them() {
    check("--system om --nodes 3 --unsafe", 1, "which is a lie");
}
