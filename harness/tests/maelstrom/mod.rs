//! End-to-end tests of correct and faulty Maelstrom nodes.

mod command_line;
mod replies;

use crate::framework::{HARNESS, Sandbox, USAGE};

tests! {
    [Python]: correct_nodes_pass,
        faulty_nodes_are_detected,
        broadcast_loses_messages_unless_it_retries,
        logs_pass_with_n0_as_their_leader_and_fail_without_one,
        transactions_are_checked_at_the_requested_isolation_level,
        missing_and_malformed_replies_are_named,
        messages_per_op_limit_is_enforced,
        stray_output_and_usage_errors_come_with_a_hint;
    ..command_line::tests();
    ..replies::tests();
}

/// Adds the Python nodes of this folder and of `examples/maelstrom`.
fn write_nodes(sandbox: &Sandbox) {
    sandbox.write("node.py", include_str!("node.py"));
    sandbox.write("quirks.py", include_str!("quirks.py"));
    sandbox.copy_example("maelstrom");
}

/// Tests an example file or a node from `node.py`. `workload` may be followed by options.
#[track_caller]
fn check(sandbox: &Sandbox, node: &str, workload: &str, exit: i32, string: &str) {
    write_nodes(sandbox);
    let file = if node.ends_with(".py") { "" } else { "node.py " };
    let mut line = format!("test --maelstrom 'python3 {file}{node}' --time-limit 4s --seed 5 --nodes 5");
    if workload.starts_with("broadcast") || workload.starts_with("kafka") {
        line += " --set=settle-ms=3000";
    }
    sandbox.expect(&format!("{line} --workload {workload}"), exit, &[string]);
}

fn correct_nodes_pass(sandbox: &Sandbox) {
    check(sandbox, "echo", "echo", 0, "VALID");
    check(sandbox, "ids", "unique-ids --nemesis partition", 0, "VALID");
    let faults = "lin-kv --nemesis partition,pause";
    check(sandbox, "lin-kv", faults, 0, "linearizable");
}

fn faulty_nodes_are_detected(sandbox: &Sandbox) {
    check(sandbox, "echo-forgets", "echo", 1, "and received");
    check(sandbox, "ids-by-number", "unique-ids", 1, "INVALID");
    check(sandbox, "alone", "lin-kv", 1, "not linearizable");
    check(sandbox, "seq-kv", "lin-kv", 1, "not linearizable");
}

fn broadcast_loses_messages_unless_it_retries(sandbox: &Sandbox) {
    let cut = "broadcast --nemesis partition,packets --interval 300ms";
    check(sandbox, "broadcast.py", cut, 1, "lost");
    let cost = "messages between nodes per operation";
    check(sandbox, "broadcast_again.py", cut, 0, cost);
    let crash = "broadcast --nemesis kill --interval 1s";
    check(sandbox, "broadcast_again.py", crash, 0, "VALID");
}

fn logs_pass_with_n0_as_their_leader_and_fail_without_one(sandbox: &Sandbox) {
    check(sandbox, "leader", "kafka", 0, "with none skipped");
    check(sandbox, "alone", "kafka", 1, "Inconsistent offset");
}

fn transactions_are_checked_at_the_requested_isolation_level(sandbox: &Sandbox) {
    check(sandbox, "leader", "txn-list-append", 0, "VALID");
    check(sandbox, "alone", "txn-rw-register", 1, "INVALID");
    let weaker = "txn-rw-register --set=isolation=read-committed";
    check(sandbox, "alone", weaker, 0, "VALID");
    let echo = "echo --set=isolation=read-committed";
    check(sandbox, "echo", echo, USAGE, "no setting isolation");
}

fn missing_and_malformed_replies_are_named(sandbox: &Sandbox) {
    let total = "txn-rw-register --set=availability=total --nemesis=partition --interval=300ms";
    check(sandbox, "leader", total, 1, "operations were served");
    check(sandbox, "garbles", "txn-list-append", 2, "txn_ok lacks `txn`");
}

fn messages_per_op_limit_is_enforced(sandbox: &Sandbox) {
    let few = "broadcast --set messages-per-op=0.1";
    check(sandbox, "broadcast.py", few, 1, "above the limit of 0.1");
}

fn stray_output_and_usage_errors_come_with_a_hint(sandbox: &Sandbox) {
    check(sandbox, "talks", "echo", HARNESS, "belongs on standard error");
    for (workload, hint) in [
        ("cas", "unknown Maelstrom workload"),
        ("echo --nemesis clock", "--maelstrom supports only"),
        ("echo --set latency=3", "latency-ms"),
    ] {
        check(sandbox, "echo", workload, USAGE, hint);
    }
}
