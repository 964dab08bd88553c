//! Data that a node loses in a graceful restart, or in a power failure.

use serde_json::json;

use super::system::{NO_FAILOVER, TEST, store};
use crate::framework::plans::{external, fault, plan};
use crate::framework::{Outcome, Sandbox};

tests! {
    []: a_node_without_a_sigterm_handler_passes, a_shutdown_that_loses_data_fails;
    [Fuse]: a_power_failure_names_the_lost_files, a_durable_setup_loses_nothing_and_passes,
        an_unused_data_directory_is_no_evidence;
}

/// Restarts a node that has this handler for SIGTERM.
fn restart(sandbox: &Sandbox, handler: &str) -> Outcome {
    store(sandbox, "none")
        .wrap(&format!("echo started\ntrap {handler} TERM\n\"$@\" & wait; exit"))
        .node("fail_on_log = 'panicked'");
    let restart = external("n1", json!({"graceful-restart": {}}));
    sandbox.write("plan.json", plan([(1500, 1900, restart)]));
    let options = "-w register --keys 20 --nodes 1 --seed 7 -t 2s --recovery-limit 5s --plan plan.json";
    sandbox.run(&format!("{TEST} {options}"))
}

fn a_node_without_a_sigterm_handler_passes(sandbox: &Sandbox) {
    restart(sandbox, "-").expect(0, &["exited after SIGTERM"]);
}

fn a_shutdown_that_loses_data_fails(sandbox: &Sandbox) {
    restart(sandbox, r#"'kill $!; wait; : >"$4"; exit'"#).expect(1, &["exited after SIGTERM"]);
}

/// Cuts the power of n2, which runs this command in its data directory on its first start, and does not sync.
///
/// The other nodes stay up, so that operations succeed during the fault.
fn cut_power(sandbox: &Sandbox, first_start: &str, node: &str) -> Outcome {
    let commands = format!("(cd \"$1\" && {{ [ -e id ] || {first_start}; }})\nshift");
    let file = store(sandbox, "none").prefix("{{ data }}").wrap(&commands);
    file.node(node).node(NO_FAILOVER);
    let failure = fault("kill", "n2", json!({"crash": "lose-unsynced"}));
    sandbox.write("plan.json", plan([(500, 3500, failure)]));
    sandbox.run(&format!("{TEST} -w register --seed 7 --plan plan.json -t 4s"))
}

fn a_power_failure_names_the_lost_files(sandbox: &Sandbox) {
    cut_power(sandbox, "echo 1 > id", "").expect(0, &["lost 2 unsynced bytes in 1 file: id (2)"]);
}

fn a_durable_setup_loses_nothing_and_passes(sandbox: &Sandbox) {
    cut_power(sandbox, "echo 1 > id", "durable_setup = true").expect(0, &["lost 0 bytes"]);
}

fn an_unused_data_directory_is_no_evidence(sandbox: &Sandbox) {
    cut_power(sandbox, "true", "").expect(2, &["nothing was written to the data directory"]);
}
