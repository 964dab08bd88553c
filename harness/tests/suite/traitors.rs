//! Byzantine nodes on the command line: invalid options, and unsafe setups whose reports must show the forged
//! message.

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
fn invalid_or_too_many_byzantine_nodes_are_rejected() {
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
fn availability_is_not_required_when_a_byzantine_node_uses_up_the_fault_budget() {
    check(
        "--system pbft --nodes 4 --traitor n4=silent --nemesis partition-leader --rate 20",
        0,
        "with 1 Byzantine node",
    );
}

#[test]
fn rerun_command_includes_the_byzantine_nodes() {
    check(
        "--system pbft --nodes 4 --traitor n1=equivocate,n2=equivocate --time-limit 3s --unsafe",
        1,
        "--traitor n1=equivocate --traitor n2=equivocate",
    );
}

#[test]
fn one_byzantine_node_breaks_raft_and_the_trace_shows_its_messages() {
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
