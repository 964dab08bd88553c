//! Verdicts that rest on the control node's own process, or on a driver's.

use std::time::Duration;

use nix::sys::signal::Signal;

use super::kinds::expect_kinds;
use super::system::{System, TEST, idle_node, wrapped_store};
use crate::framework::Sandbox;

tests! {
    []: a_driver_that_stops_reading_is_no_violation;
    [Python]: a_stalled_control_node_excuses_a_timeout, a_failed_assertion_in_a_driver_is_a_violation;
}

fn a_driver_that_stops_reading_is_no_violation(sandbox: &Sandbox) {
    let body = r#"[ $((n += 1)) -gt 20 ] && exec sleep 600; echo "{\"id\":$id,\"ok\":true,\"value\":$n}""#;
    wrapped_store(sandbox, "").driver(&["generate"], body);
    // Enough requests to fill its pipe.
    let load = "--workload unique-ids --concurrency 1000 --rate 0";
    let line = format!("test --system ./mykv.toml --time-limit 1s --recovery-limit 2s {load}");
    expect_kinds(sandbox, sandbox.run(&line), 2, &["driver-timeout"]);
}

/// A one-node system whose driver is this Python function of `op` and the dictionary `state`.
fn scripted<'s>(sandbox: &'s Sandbox, function: &str) -> System<'s> {
    let driver = format!(
        "import json, sys, time\nstate = {{}}\ndef respond(op):\n{function}\ninput()\n\
         print(json.dumps({{'hello': 1, 'ops': ['read', 'write']}}), flush=True)\nfor line in sys.stdin:\n    op = json.loads(line)\n    \
         print(json.dumps({{'id': op['id'], **respond(op)}}), flush=True)\n"
    );
    sandbox.write("driver.py", driver);
    idle_node(sandbox).client("driver = 'python3 driver.py'")
}

fn a_failed_assertion_in_a_driver_is_a_violation(sandbox: &Sandbox) {
    let function = "    if op['f'] == 'write':
        state[op['key']] = op['value']
    return {'ok': True, 'value': state.get(op['key'])}
import os
path = os.environ['ANTITHESIS_SDK_LOCAL_OUTPUT']
print(f'Assertion output will be sent to: \"{path}\"\\n')
fields = dict(assert_type='always', message='sorted', condition=False, hit=True, must_hit=True)
print(json.dumps({'antithesis_assert': fields}), file=open(path, 'w'), flush=True)";
    scripted(sandbox, function).node("assertions = true");
    let outcome = sandbox.run(&format!("{TEST} --seed 7 --time-limit 2s"));
    expect_kinds(sandbox, outcome, 1, &["failed-assertion"]);
    sandbox.expect("check results/runs/latest", 1, &[]);
}

fn a_stalled_control_node_excuses_a_timeout(sandbox: &Sandbox) {
    let dies_down = "    if time.time() > state.setdefault('end', time.time() + 1):
        return {'info': 'timeout'}
    return {'ok': True, 'value': None} if op['f'] == 'read' else {'info': 'timeout'}";
    scripted(sandbox, dies_down);
    let control = sandbox.start(&format!("{TEST} --seed 7 --time-limit 2s --recovery-limit 3s"));
    let control = control.until(|output| output.contains("waiting until"));
    control.signal(Signal::SIGSTOP);
    std::thread::sleep(Duration::from_secs(4));
    control.signal(Signal::SIGCONT);
    expect_kinds(sandbox, control.wait(), 2, &["overload", "unknown liveness"]);
    sandbox.expect("check results/runs/latest", 2, &[]);
}
