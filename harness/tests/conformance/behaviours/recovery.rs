//! What a cluster has to show after a kill.

use serde_json::Value;

use super::support::{Flag, correct, count, now_ms, sleep};
use crate::conformance::scripted::{Call, Scripted};

tests! {
    []: a_node_has_to_be_ready_again,
        a_role_without_clients_has_to_listen_again,
        processes_are_restarted_in_the_order_of_the_file,
        a_fault_after_the_time_limit_is_a_gap,
        a_node_has_to_keep_serving_what_the_others_serve,
        a_former_leader_may_reject_writes,
        two_broken_nodes_do_not_excuse_each_other,
        a_late_probe_takes_no_message;
}

fn a_node_has_to_be_ready_again() {
    let store = |breaks: bool| {
        let broken = Flag::default();
        let is_broken = broken.clone();
        correct()
            .with_node("ready = 'PROGRAM {{ name }}'")
            .with_start(move |node| _ = broken.set(breaks && node.is_restarted))
            .with_command(move |words| (u8::from(words == ["n2"] && is_broken.is_set()), String::new()))
            .kill(500, &["n2"])
    };
    store(false).gets(0, &[]).prints(&["1 fault"]);
    store(true).gets(1, &["not-recovered"]);
}

fn a_role_without_clients_has_to_listen_again() {
    let store = |delay_ms: u64| {
        let storage = "PROGRAM as-node {{ name }} {{ rpc.listen }} {{ shared }}";
        let roles = format!(
            "start_timeout = '4s'\n[role.gateway]\nstart = 'NODE'\n[role.storage]\nstart = '{storage}'"
        );
        correct()
            .edit("count = 3\n", "")
            .edit("start = \"NODE\"", &roles)
            .with_start(move |node| sleep(delay_ms * u64::from(node.is_restarted)))
            .kill(500, &["n2"])
    };
    store(0).gets(0, &[]);
    store(600_000).gets(1, &["not-recovered"]);
}

/// The gateway exits unless its store has just started, which takes a while.
fn processes_are_restarted_in_the_order_of_the_file() {
    let started = Flag::default();
    let has_started = started.clone();
    correct()
        .edit("count = 3", "count = 1")
        .edit(
            "start = \"NODE\"",
            "[node.store]\nstart = 'NODE'\n[node.gateway]\nstart = 'PROGRAM'",
        )
        .with_start(move |_| {
            sleep(500);
            started.set(true);
        })
        .with_command(move |_| {
            sleep(600_000 * u64::from(has_started.set(false)));
            (1, "the store is down".into())
        })
        .options("-t 4s")
        .kill(1000, &["n1"])
        .gets(0, &[]);
}

fn a_fault_after_the_time_limit_is_a_gap() {
    correct().kill(9000, &["n2"]).gets(2, &["fault-not-injected"]);
}

/// It rejects a write if `rejects` holds for the node and its age in milliseconds.
fn rejecting_writes(rejects: fn(&str, u64) -> bool) -> Scripted {
    let store =
        Scripted::new(
            move |call| match call.f == "write" && rejects(&call.node.name, now_ms(call)) {
                true => Some((421, Value::Null)),
                false => call.execute(),
            },
        );
    store.options("--fresh-keys off -t 3s")
}

/// The node breaks before the run has shown that all nodes serve writes at the same time.
fn a_node_has_to_keep_serving_what_the_others_serve() {
    rejecting_writes(|node, age_ms| node == "n2" && age_ms > 600 || node == "n3" && age_ms < 600)
        .gets(2, &["lasting-errors"])
        .prints(&["n2 has stopped serving write requests"]);
}

fn a_former_leader_may_reject_writes() {
    rejecting_writes(|node, age_ms| node != if age_ms < 600 { "n2" } else { "n3" }).gets(0, &[]);
}

const QUEUE: &str = "enqueue = 'POST /enqueue/{{ key }}/{{ value }}'
dequeue = ['POST /dequeue/{{ key }}', 'json']
fail = 'status == 421'";

fn two_broken_nodes_do_not_excuse_each_other() {
    let store = |status| {
        let store = Scripted::new(move |call| match call.f == "enqueue" && call.node.is_restarted {
            true => Some((status, Value::Null)),
            false => call.execute(),
        });
        store
            .with_client(QUEUE)
            .options("-w queue -t 4s")
            .kill(3000, &["n2", "n3"])
    };
    store(500).gets(1, &["not-recovered"]);
    store(421)
        .gets(2, &["rejected"])
        .prints(&["n2 did not recover", "n3 did not recover"]);
}

/// The queue has no keys, and executes its first dequeue long after the probe has timed out.
fn a_late_probe_takes_no_message() {
    let store = Scripted::new(|call| {
        if count(call.node, "request") == 1 {
            sleep(2_500);
        }
        // Messages have to be waiting by then.
        sleep(if call.f == "dequeue" { 200 } else { 0 });
        let arguments = call.arguments.clone();
        Call {
            key: "queue",
            arguments,
            ..*call
        }
        .execute()
    });
    store
        .with_client(QUEUE)
        .options("-w queue --keys 1 -t 4s --request-timeout 1s")
        .gets(0, &["valid queue"]);
}
