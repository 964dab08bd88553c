//! Byzantine nodes on the command line: invalid options, and unsafe setups whose reports must show the forged
//! message.

use crate::framework::{Sandbox, USAGE};

tests! {
    []: invalid_or_too_many_byzantine_nodes_are_rejected,
        availability_is_not_required_when_a_byzantine_node_uses_up_the_fault_budget,
        rerun_command_includes_the_byzantine_nodes,
        one_byzantine_node_breaks_raft_and_the_trace_shows_its_messages,
        three_generals_cannot_agree_with_a_traitor_among_them;
}

#[track_caller]
fn check(sandbox: &Sandbox, options: &str, exit: i32, string: &str) {
    let line = format!("test --nemesis traitors --seed 1 --env sim {options}");
    sandbox.expect(&line, exit, &[string]);
}

fn invalid_or_too_many_byzantine_nodes_are_rejected(sandbox: &Sandbox) {
    for (system, message) in [
        ("raft", "--unsafe"),
        ("pbft --nodes 3", "requires 4 nodes"),
        ("pbft --traitor n1,n2", "requires 7 nodes"),
        ("pbft --traitor n6", "n1 to n5"),
        ("pbft --traitor n1,n1=silent", "twice"),
        ("pbft --traitor n1=fib", "equivocate"),
        ("om --traitor n1", "--set traitors="),
        ("om --nodes 3", "at least 4 are needed"),
        ("om --nodes 3 --mutant om/flat-majority", "at least 7 are needed"),
    ] {
        check(sandbox, &format!("--system {system}"), USAGE, message);
    }
}

fn availability_is_not_required_when_a_byzantine_node_uses_up_the_fault_budget(sandbox: &Sandbox) {
    let options = "--system pbft --nodes 4 --traitor n4=silent --nemesis partition-leader --rate 20";
    check(sandbox, options, 0, "with 1 Byzantine node");
}

fn rerun_command_includes_the_byzantine_nodes(sandbox: &Sandbox) {
    let options = "--system pbft --nodes 4 --traitor n1=equivocate,n2=equivocate --time-limit 3s --unsafe";
    let rerun = "--traitor n1=equivocate --traitor n2=equivocate";
    check(sandbox, options, 1, rerun);
}

fn one_byzantine_node_breaks_raft_and_the_trace_shows_its_messages(sandbox: &Sandbox) {
    let options = "--system raft --nodes 3 --traitor n1=mixed --time-limit 3s --unsafe";
    check(sandbox, options, 1, "n1: sent n");
}

fn three_generals_cannot_agree_with_a_traitor_among_them(sandbox: &Sandbox) {
    check(sandbox, "--system om --nodes 3 --unsafe", 1, "which is a lie");
}
