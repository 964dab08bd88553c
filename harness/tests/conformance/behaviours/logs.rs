//! `fail_on_log`.

use serde_json::json;

use super::support::{Flag, USAGE, correct};
use crate::conformance::os::{exit, log};
use crate::conformance::scripted::Scripted;

tests! {
    []: a_line_is_shown_with_its_context,
        colours_do_not_hide_a_line,
        a_panic_at_a_restart_is_a_violation,
        a_crash_does_not_excuse_a_panic_at_the_restart;
}

fn logging(output: &'static str, patterns: &str) -> Scripted {
    correct()
        .with_node(&format!("fail_on_log = {patterns}"))
        .with_start(move |_| log(output))
}

fn a_line_is_shown_with_its_context() {
    const OUTPUT: &str = "A LAST line before\ntask 7 panicked at <b>main.rs</b>\nthe backtrace";
    logging(OUTPUT, "['[FATAL]', '/^panicked/']").gets(0, &["valid logs"]);
    let matching = || logging(OUTPUT, r"'/task \d+ panicked/'");
    let lines = [
        "n1.log:1: A LAST line before",
        "→ n1.log:2: task 7",
        "n1.log:3: the backtrace",
    ];
    let report = matching().gets(1, &[]).prints(&lines).stored("report.html");
    assert!(report.contains("n1.log:3: the backtrace") && !report.contains("<b>main.rs"));
    matching().try_gets(USAGE, &["MISTAKE  The log of n1 matches"]);
}

fn colours_do_not_hide_a_line() {
    logging("\x1b[31mERROR\x1b[0m main: stuck", "'ERROR main'")
        .gets(1, &[])
        .prints(&["n1.log:1: ERROR main: stuck"]);
}

fn a_panic_at_a_restart_is_a_violation() {
    let store = || {
        correct()
            .with_node("fail_on_log = 'panicked at'")
            .with_start(|node| {
                log(if node.is_restarted {
                    "thread 'compactor' panicked at compactor.rs:12"
                } else {
                    "starting"
                });
            })
    };
    store().gets(0, &["valid logs"]);
    store().kill(500, &["n1"]).gets(1, &["logs: .*panicked.*"]);
}

fn a_crash_does_not_excuse_a_panic_at_the_restart() {
    let store = |at_restart: &'static str| {
        let failpoint = Flag::default();
        let trigger = failpoint.clone();
        correct()
            .with_node("fail_on_log = 'panicked'")
            .with_lines("[fault.own]\ndo = 'PROGRAM'\ncrashes = true")
            .with_command(move |_| (u8::from(trigger.set(true)), String::new()))
            .with_start(move |node| {
                log(if node.is_restarted { at_restart } else { "starting" });
                failpoint.when_set(|| {
                    log("panicked at the failpoint");
                    exit(1)
                });
            })
            .own_fault("n1", false, 700)
            .options("--nodes 1")
    };
    store("recovered").gets(0, &[]);
    let verdict = store("panicked in recovery").gets(1, &[]).verdict();
    let anomaly = json!({"property": "logs", "kind": "log-match", "signature": "panicked in recovery"});
    assert_eq!(verdict["anomalies"], json!([anomaly]));
}
