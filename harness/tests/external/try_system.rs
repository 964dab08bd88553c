//! `perjury try` rejects exactly the incorrect system files, and the cluster starts with the requested options.

use std::path::Path;

use super::system::{TEST, TRY, idle_node, start_command, store, system, wrapped_store};
use crate::framework::{Sandbox, USAGE};

tests! {
    []: a_correct_system_file_passes, a_correct_file_with_faults_and_a_gateway_passes,
        one_address_for_listening_and_calling_is_reported, a_node_that_ignores_its_port_is_reported,
        a_hard_coded_port_is_reported, a_daemon_is_reported, the_same_port_on_every_node_is_reported,
        a_driver_that_does_not_respond_is_reported, a_hunt_has_only_the_workloads_whose_txn_steps_work,
        the_number_of_nodes_is_started_or_rejected;
    [Namespaces]: the_network_option_isolates_the_first_start;
}

const REGISTER: &str =
    "[client]\nread = ['GET /kv/{{ key }}', 'json.value']\nwrite = 'PUT /kv/{{ key }} {{ value }}'";

fn a_correct_system_file_passes(sandbox: &Sandbox) {
    store(sandbox, "none");
    sandbox.expect(TRY, 0, &["no mistake found", "n1 leads"]);
}

fn one_address_for_listening_and_calling_is_reported(sandbox: &Sandbox) {
    store(sandbox, "none").replace("{{ all.http }}", "{{ all.http.listen }}");
    sandbox.expect(TRY, USAGE, &["a partition would not affect"]);
}

fn a_node_that_ignores_its_port_is_reported(sandbox: &Sandbox) {
    store(sandbox, "ignores-its-port").node("patience = '4s'");
    sandbox.expect(TRY, USAGE, &["ignores its port"]);
}

fn a_hard_coded_port_is_reported(sandbox: &Sandbox) {
    store(sandbox, "none").replace("{{ http.listen }}", "127.0.0.1:8080");
    sandbox.expect(TRY, USAGE, &["pass {{ http.listen }}"]);
}

fn a_daemon_is_reported(sandbox: &Sandbox) {
    store(sandbox, "becomes-a-daemon");
    sandbox.expect(TRY, USAGE, &["must stay in the foreground"]);
}

fn the_same_port_on_every_node_is_reported(sandbox: &Sandbox) {
    store(sandbox, "takes-one-port");
    sandbox.expect(TRY, USAGE, &["its address is already in use"]);
}

fn a_driver_that_does_not_respond_is_reported(sandbox: &Sandbox) {
    wrapped_store(sandbox, "").driver(&["generate"], "echo KeyError >&2");
    sandbox.expect(TRY, USAGE, &["the driver did not respond", "KeyError"]);
}

fn a_hunt_has_only_the_workloads_whose_txn_steps_work(sandbox: &Sandbox) {
    let body = r#"case $request in
        *'"add"'*) exit 1;;
        *w-b*) value='[["r","b",null],["r","a",5]]';;
        *'"r"'*'"w"'*) value='[["r","a",5],["w","a",6]]';;
        *) value='[["r","a",6]]';; esac
        echo "{\"id\":$id,\"ok\":true,\"value\":$value}""#;
    idle_node(sandbox).driver(&["txn"], body);
    let outcome = sandbox.expect("hunt --system ./mykv.toml --for 1s", 2, &["leaving out bank"]);
    outcome.expect(2, &["workloads: txn-append, txn-register, long-fork\n"]);
}

/// The gateway exits unless its store runs. `second` fails until the store has been found unready three times.
fn a_correct_file_with_faults_and_a_gateway_passes(sandbox: &Sandbox) {
    sandbox.write("store", "rm -f pid; sleep 0.3; echo $$ > pid; exec \"$@\"");
    sandbox.write("gateway", "kill -0 $(cat pid) && exec sleep 600");
    let ready = "[ -e busy ] || exit 0; echo >> busy; [ $(wc -l < busy) -gt 3 ] && rm busy";
    sandbox.write("ready", ready);
    system(sandbox, "[node]\ncount = 1\n[node.store]")
        .append(&format!("start = 'sh store {}'", start_command("none")))
        .append("ready = 'sh ready'\ncorrupt = 'snapshots/*'\n[node.gateway]\nstart = 'sh gateway'")
        .append("[fault.first]\ndo = 'touch busy'\n[fault.second]\ndo = 'test ! -e busy'")
        .append(REGISTER);
    sandbox.expect(TRY, 0, &["skipped  `corrupt`", "ok       [fault.second]"]);
}

fn the_network_option_isolates_the_first_start(sandbox: &Sandbox) {
    sandbox.write("record", "readlink /proc/self/ns/net >> seen; exec \"$@\"");
    system(sandbox, "[node]\ncount = 1\ninit = 'sh record true'")
        .append(&format!("start = 'sh record {}'", start_command("none")))
        .append(REGISTER);
    sandbox.expect(&format!("{TRY} --network namespaces"), 0, &[]);
    let own = std::fs::read_link("/proc/self/ns/net").expect("a namespace");
    let seen = sandbox.read("seen");
    assert!(seen.lines().count() >= 2, "{seen}");
    assert!(seen.lines().all(|line| Path::new(line) != own), "{seen}");
}

fn the_number_of_nodes_is_started_or_rejected(sandbox: &Sandbox) {
    // Each node has a state of its own.
    let start = start_command("none").replace("{{ shared }}", "{{ data }}");
    let run = |table: &str, line: &str| {
        system(sandbox, &format!("[{table}]\ncount = 1\nstart = '{start}'")).append(REGISTER);
        sandbox.run(&format!("{line} --nodes 3"))
    };
    let test: &str = &format!("{TEST} --time-limit 2s");
    run("node", test).expect(1, &[]);
    let hunt = "hunt --system ./mykv.toml --runs 1";
    for table in ["node.store", "role.store"] {
        for line in [test, TRY, "cluster --system ./mykv.toml", hunt] {
            run(table, line).expect(USAGE, &["--nodes"]);
        }
    }
}
