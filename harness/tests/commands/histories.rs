//! `perjury generate`, and `perjury check` on its histories.

use serde_json::Value;

use super::{assert_contains, closed_pipe, expect_usage_error};
use crate::framework::Sandbox;

tests! {
    []: generated_history_is_valid_unless_an_anomaly_is_planted,
        verdict_is_the_same_in_every_generated_format,
        witness_shows_a_linearization_or_why_none_exists,
        truncated_history_is_checked_and_corrupt_one_is_rejected_with_a_line_number,
        closed_stdout_is_not_an_error;
}

fn generated_history_is_valid_unless_an_anomaly_is_planted(sandbox: &Sandbox) {
    let generate = "perjury generate --operations 300 --seed 5";
    let check = "perjury check - --model register";
    sandbox.shell(&format!("{generate} | {check}")).expect(0, &[]);
    let planted = sandbox.shell(&format!("{generate} --plant stale-read | {check} --json"));
    let finding = planted.expect(1, &[]).json();
    assert_eq!(finding["verdict"], "invalid");
    let trace = finding["witnesses"][0]["story"].as_array().expect("a trace");
    assert!(!trace.is_empty());
}

fn verdict_is_the_same_in_every_generated_format(sandbox: &Sandbox) {
    let generate = "generate --unknown 5% --seed 3 --operations 200 --output h";
    for (format, model, checked) in [
        ("jsonl", "cas-register", "cas-register"),
        ("json", "cas-register", "cas-register"),
        ("edn", "cas-register", "cas-register"),
        ("etcd-log", "cas-register", "cas-register"),
        ("kv-log", "register", "key-value"),
    ] {
        for (plant, exit) in [("", 0), ("--plant lost-write", 1)] {
            let line = format!("{generate} --model {model} --format {format} {plant}");
            sandbox.expect(&line, 0, &[]);
            sandbox.expect(&format!("check h --model {checked}"), exit, &[]);
            std::fs::remove_file(sandbox.path("h")).expect("the history");
        }
    }
    // With an initial value, a nil read is ambiguous unless the user specifies its meaning.
    let edn = "{:process 0, :type :invoke, :f :read} {:process 0, :type :ok, :f :read, :value nil}";
    sandbox.write("h", edn);
    for (meaning, exit) in [("", 2), ("--nil-read unknown", 0), ("--nil-read absent", 1)] {
        let line = format!("check h --model register --initial 0 {meaning}");
        sandbox.expect(&line, exit, &[]);
    }
}

fn witness_shows_a_linearization_or_why_none_exists(sandbox: &Sandbox) {
    let check = |plant: &str, options: &str| {
        let generate = format!("perjury generate --operations 60 --seed 5 --keys 2 {plant}");
        sandbox.shell(&format!(
            "{generate} | perjury check - --model register {options}"
        ))
    };
    let shown = check("", "--witness").stdout;
    assert_contains(&shown, &["A legal order of the operations on k1:"]);
    let operations = shown.lines().filter(|line| line.starts_with("  Process"));
    assert_eq!(operations.count(), 60);
    let json = check("", "--witness --json").json();
    let length = |order: &Value| order["order"].as_array().map_or(0, Vec::len);
    let orders = json["linearizations"].as_array().expect("orders");
    assert_eq!(orders.iter().map(length).sum::<usize>(), 60);
    let shown = check("", "").stdout;
    assert!(!shown.contains("A legal order"), "{shown}");

    let planted = check("--plant stale-read", "--witness").expect(1, &[]);
    assert_contains(&planted.stdout, &["cannot be next: the value is"]);
}

fn truncated_history_is_checked_and_corrupt_one_is_rejected_with_a_line_number(sandbox: &Sandbox) {
    let check = "check history.jsonl --model register";
    let history = sandbox.run("generate --operations 50 --seed 9").stdout;
    sandbox.write("history.jsonl", &history[..history.len() - 10]);
    assert_contains(&sandbox.expect(check, 0, &[]).stderr, &["ignored the last line"]);

    let mut damaged = Vec::from_iter(history.lines());
    damaged[6] = "{\"index\": oh}";
    sandbox.write("history.jsonl", damaged.join("\n"));
    expect_usage_error(sandbox, check, "history.jsonl:7:");
}

fn closed_stdout_is_not_an_error(sandbox: &Sandbox) {
    let mut command = sandbox.command("perjury", "generate --operations 100000 --seed 1");
    let output = command.stdout(closed_pipe()).output().expect("perjury runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{stderr}");
    assert!(!stderr.contains("error"), "{stderr}");
}
