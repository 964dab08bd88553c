//! Verdicts on the test store, errors in its system file, and the control of its nodes.

use nix::sys::signal::Signal;
use perjury_external::environment::{ExternalCluster, ExternalConfig};
use perjury_inject::net::LoopbackNet;
use perjury_nemesis::{ClockFault, Crash, Node, ResolvedFault};
use perjury_runner::{Action, Input};
use perjury_system_file::SystemFile;
use serde_json::json;

use super::system::{NO_FAILOVER, TEST, store};
use crate::framework::plans::{fault, kill, plan};
use crate::framework::{HARNESS, Outcome, Sandbox, USAGE, eventually, program};

tests! {
    []: a_correct_store_passes_with_kills_and_pauses, a_store_that_loses_writes_is_invalid,
        a_system_file_is_validated_before_anything_starts, a_missing_operation_is_reported_with_the_line_to_add,
        a_driver_that_lacks_operations_gets_a_supported_workload_suggested, no_program_outlives_a_killed_control_node,
        a_fault_that_is_healed_while_it_is_injected_is_undone, faults_that_overlap_at_a_node_are_each_reported;
}

fn run(sandbox: &Sandbox, bug: &str, options: &str) -> Outcome {
    store(sandbox, bug).node(NO_FAILOVER);
    sandbox.run(&format!("{TEST} --seed 7 {options}"))
}

/// The faults are long and leave two nodes up, so that operations succeed during each, even on a busy machine.
fn a_correct_store_passes_with_kills_and_pauses(sandbox: &Sandbox) {
    let pause = fault("pause", "n3", json!({}));
    sandbox.write("plan.json", plan([(500, 4000, kill("n2")), (4500, 7500, pause)]));
    let outcome = run(sandbox, "none", "-w register -t 8s --plan plan.json");
    // The store reports no term.
    assert!(!outcome.output.contains(" term"), "{}", outcome.output);
    outcome.expect(0, &["linearizable", "n1 leads\n"]);
}

fn a_store_that_loses_writes_is_invalid(sandbox: &Sandbox) {
    let options = "--workload register --time-limit 60s --stop-on-violation";
    run(sandbox, "loses-writes", options).expect(1, &["Expected: registers are linearizable"]);
}

fn a_system_file_is_validated_before_anything_starts(sandbox: &Sandbox) {
    let unknown_key = "mykv.toml:3: unknown key `redy` in [node]; did you mean `ready`?";
    for (old, new, message) in [
        ("ready ", "redy ", unknown_key),
        ("write =", "wriet =", "did you mean `write`?"),
        ("{{ all.http }}", "{{ all.htpp }}", "did you mean {{ http }}?"),
        ("json.value", "jsn.value", "did you mean json?"),
        ("json.value", "json.[", "mykv.toml:7: `read`"),
        ("GET /health\"", "GET /health", "mykv.toml:3"),
    ] {
        store(sandbox, "none").replace(old, new);
        sandbox.expect("test --system ./mykv.toml", USAGE, &[message]);
    }
}

fn a_missing_operation_is_reported_with_the_line_to_add(sandbox: &Sandbox) {
    let line = r#"members = ["GET /set/{{ key }}", "json"]"#;
    run(sandbox, "none", "--workload set").expect(USAGE, &[line, "add "]);
}

fn a_driver_that_lacks_operations_gets_a_supported_workload_suggested(sandbox: &Sandbox) {
    store(sandbox, "none").driver(&["read", "add"], "exit");
    let hint = "register also needs write: try --workload set";
    sandbox.expect("test --system ./mykv.toml -w register", HARNESS, &[hint]);
}

fn no_program_outlives_a_killed_control_node(sandbox: &Sandbox) {
    // Not a bug's name, but a unique argument that identifies the nodes' processes in `ps`.
    let word = format!("known-by-{}", std::process::id());
    store(sandbox, &word);
    let is_node = |line: &&str| line.contains(&word);
    let running = || {
        sandbox
            .shell("ps -A -o args")
            .stdout
            .lines()
            .filter(is_node)
            .count()
    };
    let mut control = sandbox.start("cluster --system ./mykv.toml");
    assert!(eventually(|| control.outcome().stdout.lines().count() >= 3));
    assert!(running() >= 3);
    control.stop(Signal::SIGKILL);
    assert!(eventually(|| running() == 0));
}

fn clock_jump(id: u32) -> Action {
    let fault = ResolvedFault::Clock {
        nodes: [Node(1)].into(),
        skew: ClockFault::Jump { offset_ms: 5_000 },
    };
    Action::Inject { id, fault }
}

fn a_fault_that_is_healed_while_it_is_injected_is_undone(sandbox: &Sandbox) {
    let events = reported_events(sandbox, vec![clock_jump(1), Action::Heal { id: 1 }]);
    assert_eq!(events, ["injected 1", "healed 1"]);
}

fn faults_that_overlap_at_a_node_are_each_reported(_: &Sandbox) {
    let fault = ResolvedFault::Kill {
        nodes: [Node(1)].into(),
        crash: Crash::Kill,
    };
    for second in [clock_jump(1), Action::Inject { id: 1, fault }] {
        let events = reported_events(&Sandbox::new(), vec![clock_jump(2), second]);
        assert_eq!(events, ["injected 2", "injected 1"]);
    }
}

/// Performs these actions at once on a one-node cluster, and returns the injections and heals that it reports.
fn reported_events(sandbox: &Sandbox, mut pending: Vec<Action>) -> Vec<String> {
    store(sandbox, "none");
    let text = sandbox.read("mykv.toml");
    let file = SystemFile::parse("mykv.toml", &sandbox.folder(), &text, &Default::default());
    let config = ExternalConfig {
        program: Some(program()),
        ..ExternalConfig::new(file.expect("a system file"), 1, sandbox.folder())
    };
    let mut reported = Vec::new();
    let expected = pending.len();
    pending.push(Action::Wake(20_000_000_000));
    let mut step = |_: u64, input: Input, actions: &mut Vec<Action>| {
        match input {
            Input::Started => actions.append(&mut pending),
            Input::Injected { id, .. } => reported.push(format!("injected {id}")),
            Input::Healed { id, .. } => reported.push(format!("healed {id}")),
            Input::Woke => actions.push(Action::Finish),
            _ => {}
        }
        if reported.len() == expected {
            actions.push(Action::Finish);
        }
    };
    let cluster = ExternalCluster::start(config, Box::new(LoopbackNet::default()));
    cluster.expect("a cluster").run(&mut step, &mut |_| {});
    reported
}
