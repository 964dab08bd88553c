//! Log patterns, assertions, custom checkers and `replica_state`: the evidence that their verdicts need, and their violations.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use super::kinds::{VERDICT, expect_kinds};
use super::system::{NO_FAILOVER, TEST, store, wrapped_store};
use crate::framework::needs::Need;
use crate::framework::plans::{custom, external, plan};
use crate::framework::{HARNESS, Outcome, Sandbox};

tests! {
    []: redirected_output_is_no_evidence, an_excused_assertion_may_hide_later_failures,
        a_log_line_has_the_time_of_its_arrival, a_checker_that_crashes_gives_no_verdict,
        only_a_message_with_exit_code_1_is_a_violation, ctrl_c_kills_a_checker_and_the_run_is_stored,
        a_checker_needs_its_final_reads, replica_states_that_are_not_text_cannot_be_compared;
    [Glibc]: a_line_that_was_never_flushed_is_found;
}

const FAIL_ON_LOG: &str = "fail_on_log = 'panicked'";
const CHECKER: &str = "[workload.register]\ncheck = 'sh check.sh'";

/// Runs the test store on one node, after these shell commands. A plan injects `[fault.point]` if the tables define it.
fn run(sandbox: &Sandbox, commands: &str, node: &str, tables: &str) -> Outcome {
    let file = store(sandbox, "none").wrap(commands);
    file.node(node).node(NO_FAILOVER).append(tables);
    let mut line = format!("{TEST} --workload register --nodes 1 --seed 7 -t 1500ms");
    if tables.contains("[fault.point]") {
        sandbox.write("plan.json", plan([(500, 700, custom("point", false))]));
        line += " --plan plan.json";
    }
    sandbox.run(&line)
}

fn an_excused_assertion_may_hide_later_failures(sandbox: &Sandbox) {
    let commands = r#"echo 'echo "{\"antithesis_assert\": {\"assert_type\": \"always\", \"message\": \"m\", \"condition\": $1, \"hit\": true, \"must_hit\": true}}" >> '"$ANTITHESIS_SDK_LOCAL_OUTPUT" > assert.sh; sh assert.sh true"#;
    let node = format!("assertions = true\n{FAIL_ON_LOG}");
    let fault = "[fault.point]\ndo = 'sh assert.sh false'\ncrashes = true";
    let outcome = run(sandbox, commands, &node, fault);
    // The node has also logged nothing.
    let silence = Need::Glibc.check().map_or("unknown logs", |()| "valid logs");
    expect_kinds(sandbox, outcome, 2, &["unknown assertions", silence]);
}

fn a_line_that_was_never_flushed_is_found(sandbox: &Sandbox) {
    // `cut` prints through stdio, and never reaches the end of its input.
    let commands = "(echo panicked in a buffer; exec sleep 600) | cut -c 1-99 &";
    run(sandbox, commands, FAIL_ON_LOG, "").expect(1, &[]);
    let verdict = sandbox.read_json(VERDICT);
    assert_eq!(verdict["anomalies"][0]["signature"], "panicked in a buffer");
}

fn redirected_output_is_no_evidence(sandbox: &Sandbox) {
    for commands in ["exec >/dev/null 2>&1", "exec >log"] {
        let outcome = run(sandbox, commands, FAIL_ON_LOG, "");
        expect_kinds(sandbox, outcome, 2, &["unknown logs"]);
    }
}

fn a_log_line_has_the_time_of_its_arrival(sandbox: &Sandbox) {
    let commands = "(until [ -e $DATA/now ]; do sleep 0.05; done; echo panicked) &";
    let file = wrapped_store(sandbox, commands).node(FAIL_ON_LOG);
    file.append("[fault.log]\ndo = 'touch {{ data }}/now'");
    let outcome = sandbox.run(&format!("{TEST} --seed 7 -t 2s --nemesis log"));
    let printed = outcome.stdout + &outcome.stderr;
    let seconds = |pattern: &str| -> f64 {
        let found = regex::Regex::new(pattern).expect(pattern).captures(&printed);
        found.expect(&printed)[1].parse().expect(&printed)
    };
    // The fault is printed only when its command has ended, which can be after the match. It does not start before its planned time.
    let record = sandbox.read_json("results/runs/latest/test.json");
    let planned_ms = record["plan"]["steps"][0]["at_ms"].as_f64().expect("a fault");
    let injected = seconds(r"(\S+) s  cluster ready") + planned_ms / 1e3;
    let matched = seconds(r#""panicked" at about (\S+) "#);
    assert!(matched + 0.1 >= injected, "{printed}");
}

fn a_checker_that_crashes_gives_no_verdict(sandbox: &Sandbox) {
    let check = |on_writes: &str| {
        let count = r#"echo "read $(wc -l < $1) events" >&2; [ $(wc -l < $1) -lt 30 ]"#;
        let script = format!("{count} || {{ {on_writes}; exit 1; }}");
        run(sandbox, &format!("echo '{script}' > check.sh"), "", CHECKER)
    };
    let crashed = check("echo checking; echo \"TypeError: no such field\" >&2");
    expect_kinds(sandbox, crashed, 2, &["unknown own checker"]);
    check("echo row 17 is lost").expect(1, &[]);
    let anomaly = json!({"property": "own checker", "kind": "own-check", "signature": "row is lost"});
    assert_eq!(sandbox.read_json(VERDICT)["anomalies"], json!([anomaly]));
}

fn only_a_message_with_exit_code_1_is_a_violation(sandbox: &Sandbox) {
    wrapped_store(sandbox, "").append(CHECKER);
    let line = format!("{TEST} --seed 7 -t 2s --workload register --nodes 1 --check-limit 5s");
    let check = |script: &str| {
        sandbox.write("check.sh", script);
        sandbox.run(&line)
    };
    check(r#"grep -q '"f":"write"' "$1" && echo Has writes."#)
        .expect(0, &["valid own checker: Has writes.", "valid linearizability"]);
    check("echo KeyError >&2; exit 1").expect(2, &["gave no verdict: KeyError"]);
    check("echo half way; exit 3").expect(2, &["exit code 3"]);
    check("echo 'The sum is wrong.'; echo 'It is 7.'; exit 1")
        .expect(1, &["INVALID  The sum is wrong.", "It is 7."]);
    // The stored verdict stays, and the command does not run again.
    sandbox.write("check.sh", "touch ran");
    sandbox.expect("check results/runs/latest", 1, &["The sum is wrong."]);
    assert!(!sandbox.path("ran").exists());
}

fn ctrl_c_kills_a_checker_and_the_run_is_stored(sandbox: &Sandbox) {
    let check = r#"check = 'sh -c "echo $$ > new; mv new pid; exec sleep 3000"'"#;
    wrapped_store(sandbox, "")
        .append("[workload.register]")
        .append(check);
    let test = sandbox.start("test --system ./mykv.toml --store runs -w register -t 1s --check-limit 50m");
    let checking = test.until(|_| sandbox.path("pid").exists());
    checking.stop(Signal::SIGINT).expect(130, &[]);
    let checker = Pid::from_raw(sandbox.read("pid").trim().parse().expect("a process ID"));
    assert!(kill(checker, None).is_err());
    assert!(sandbox.path("runs/latest/verdict.json").exists());
}

fn a_checker_needs_its_final_reads(sandbox: &Sandbox) {
    wrapped_store(sandbox, "")
        .append("[fault.own]\ndo = 'true'\nundo = 'false'")
        .append("[workload.register]\ncheck = \"sh -c 'echo Lost.; exit 1'\"");
    let fault = external("n2", json!({"defined": {"name": "own"}}));
    sandbox.write("plan.json", plan([(500, 700, fault)]));
    let line = format!("{TEST} -w register --plan plan.json -t 1500ms --recovery-limit 5s --seed 7");
    expect_kinds(sandbox, sandbox.run(&line), HARNESS, &["cut-short"]);
}

fn replica_states_that_are_not_text_cannot_be_compared(sandbox: &Sandbox) {
    wrapped_store(sandbox, "")
        .node("replica_state = 'sh check.sh {{ name }}'")
        .append("[fault.mark]\nstopped = true\ndo = 'touch {{ name }}'");
    sandbox.write("check.sh", r"[ -e $1 ] && printf '\376' || printf '\377'");
    let fault = external("n2", json!({"defined": {"name": "mark", "stopped": true}}));
    sandbox.write("plan.json", plan([(300, 400, fault)]));
    let line = format!("{TEST} -w register --seed 7 -t 1500ms --recovery-limit 3s --plan plan.json");
    let outcome = sandbox.expect(&line, 2, &["UTF-8"]);
    expect_kinds(sandbox, outcome, 2, &["unknown replica state"]);
}
