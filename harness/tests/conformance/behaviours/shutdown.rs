//! In a graceful restart, no way to exit is a failure.

use serde_json::json;

use super::support::{correct, sleep};
use crate::conformance::os::{exit, log};
use crate::conformance::simulation::world::world;

tests! {
    []: a_slow_exit_with_an_error_passes, a_node_that_ignores_the_signal_passes;
}

#[track_caller]
fn passes(handler: fn(), evidence: &str) {
    let fault = json!({"kind": "external", "target": {"nodes": ["n1"]}, "action": {"graceful-restart": {}}});
    let finished = correct()
        .with_node("fail_on_log = 'panicked'")
        .with_start(move |_| {
            log("started");
            world().handle_sigterm(handler);
        })
        .options("--nodes 1 --recovery-limit 2s")
        .fault(1500, 1900, fault)
        .gets(0, &[]);
    assert!(finished.stored("report.html").contains(evidence), "{evidence}");
}

/// It outlasts both the main phase and the recovery limit.
fn a_slow_exit_with_an_error_passes() {
    let handler = || {
        sleep(3000);
        log("panicked");
        exit(1)
    };
    passes(handler, "exited after SIGTERM");
}

fn a_node_that_ignores_the_signal_passes() {
    passes(|| {}, "got SIGKILL");
}
