//! The faults that a system file defines, when they go wrong. The scenarios have the cases in which they find bugs.

use nix::sys::signal::Signal;
use serde_json::json;

use super::system::{TRY, wrapped_store};
use crate::framework::plans::custom;
use crate::framework::{HARNESS, Outcome, Sandbox, USAGE};

tests! {
    []: a_value_stays_one_argument_and_replay_repeats_the_fault, a_command_that_hangs_or_is_missing_is_no_violation,
        ctrl_c_undoes_a_fault_in_test_and_try, undefined_names_are_rejected_before_the_start;
    [Linux]: a_background_process_ends_with_the_run;
}

fn run(sandbox: &Sandbox, options: &str) -> Outcome {
    let test = "test --system ./mykv.toml --rate 100 --seed 7 --time-limit 2s";
    sandbox.run(&format!("{test} {options}"))
}

/// A plan that injects this fault and never heals it.
fn unhealed(at_ms: u64, name: &str) -> String {
    json!({"steps": [{"at_ms": at_ms, "id": 1, "inject": custom(name, false)}]}).to_string()
}

fn a_value_stays_one_argument_and_replay_repeats_the_fault(sandbox: &Sandbox) {
    let fault = "[fault.note]\ndo = '''\necho 42\nmkdir -p {{ json }}-{{ note }} \"in quotes {{ note }}\"'''";
    wrapped_store(sandbox, "").append(fault);
    let note = "a b'c\"d; $(touch x) #\\\ne";
    let quoted = shlex::try_quote(note).expect("no NUL");
    run(sandbox, &format!("--nemesis note --set note={quoted}")).expect(0, &["note on n"]);
    let made = [format!("42-{note}"), format!("in quotes {note}")].map(|name| sandbox.path(&name));
    made.iter().try_for_each(std::fs::remove_dir).expect("folders");
    sandbox.expect("replay", 0, &["note on n"]);
    assert!(made.iter().all(|path| path.is_dir()) && !sandbox.path("x").exists());
}

fn a_command_that_hangs_or_is_missing_is_no_violation(sandbox: &Sandbox) {
    wrapped_store(sandbox, "")
        .append("[fault.hangs]\ndo = 'sleep 600'\ntimeout = '1s'")
        .append("[fault.missing]\ndo = './no-such-program {{ data }}'\nstopped = true");
    run(sandbox, "--nemesis hangs").expect(2, &["still running after 1 s"]);
    run(sandbox, "--nemesis missing").expect(USAGE, &["no-such-program, which was not found"]);
}

fn ctrl_c_undoes_a_fault_in_test_and_try(sandbox: &Sandbox) {
    sandbox.write("plan.json", unhealed(100, "mark"));
    let test = "test --system ./mykv.toml --plan plan.json --time-limit 5m";
    // Without Ctrl-C, this would hang for longer than any test may take.
    let hangs = r#"sh -c "touch marked; sleep 3000""#;
    let marked = sandbox.path("marked");
    for (line, action) in [(test, "touch marked"), (test, hangs), (TRY, hangs)] {
        let fault = format!("[fault.mark]\ndo = '{action}'\nundo = 'rm marked'\ntimeout = '50m'");
        wrapped_store(sandbox, "").append(&fault);
        let injected = sandbox.start(line).until(|_| marked.exists());
        injected.stop(Signal::SIGINT).expect(130, &[]);
        assert!(!marked.exists(), "{line}, {action}");
    }
}

/// Each process holds the lock for as long as it lives.
fn a_background_process_ends_with_the_run(sandbox: &Sandbox) {
    for script in ["flock -s held sleep 100 &", "setsid -f flock -s held sleep 100"] {
        wrapped_store(sandbox, "").append(&format!("[fault.load]\ndo = \"sh -c '{script}'\""));
        run(sandbox, "--nemesis load").expect(0, &["load on n"]);
        assert!(sandbox.path("held").exists());
        // The process would end by itself within the timeout of `eventually`.
        sandbox.shell("flock -w 60 held rm held").expect(0, &[]);
    }
}

fn undefined_names_are_rejected_before_the_start(sandbox: &Sandbox) {
    let tables = "[fault.compact]\ndo = 'true'\n[workload.register]\ncheck = './no-checker'";
    let file = wrapped_store(sandbox, "").append(tables);
    sandbox.write("plan.json", unhealed(1, "wipe"));
    for (options, message) in [
        ("--nemesis compcat", "did you mean \"compact\"?"),
        ("--nemesis membership", "has no [membership] table"),
        ("--nemesis disk-truncate", "corrupt = "),
        ("--nemesis upgrade", "has no `releases`"),
        ("--target storage", "unknown target \"storage\""),
        ("--plan plan.json", "has no [fault.wipe]"),
        ("--workload queue", "enqueue = "),
        ("--workload register", "./no-checker, which was not found"),
    ] {
        run(sandbox, options).expect(USAGE, &[message]);
    }
    let queue = "enqueue = 'PUT /kv/{{ key }} {{ value }}'\ndequeue = ['GET /kv/{{ key }}', 'json.value']";
    file.replace("[client]", &format!("[client]\n{queue}"));
    let hint = "use --expect exactly-once or fifo";
    run(sandbox, "--workload queue --expect linearizable").expect(USAGE, &[hint]);
    assert!(!sandbox.path("results").exists());
    file.replace("GET /health", "./wrap.sh");
    run(sandbox, "--workload queue").expect(HARNESS, &["`ready`: ./wrap.sh: Permission denied"]);
}
