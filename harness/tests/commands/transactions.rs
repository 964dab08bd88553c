//! Transactions on the command line: external histories, isolation levels and reports.

use super::assert_contains;
use crate::framework::{Sandbox, USAGE};

tests! {
    []: model_is_detected_and_checked_at_the_requested_isolation_level,
        isolation_violation_appears_in_the_report_and_on_recheck,
        the_verdict_is_the_same_with_and_without_a_report,
        write_skew_report_lists_steps_in_program_order;
}

/// Two doctors are on call. Each sees the other, and signs off.
const WRITE_SKEW: &str = r#"{"process": 0, "time": 0, "type": "invoke", "f": "txn", "value": [["r", "ann", null], ["append", "bob", 1]]}
{"process": 1, "time": 1000000, "type": "invoke", "f": "txn", "value": [["r", "bob", null], ["append", "ann", 1]]}
{"process": 0, "time": 5000000, "type": "ok", "f": "txn", "value": [["r", "ann", []], ["append", "bob", 1]]}
{"process": 1, "time": 6000000, "type": "ok", "f": "txn", "value": [["r", "bob", []], ["append", "ann", 1]]}
"#;

const FORK: &str = "[{:type :invoke, :f :read, :value [[:r 0 nil] [:r 1 nil]]}
{:type :ok, :f :read, :value [[:r 0 1] [:r 1 nil]]}
{:type :invoke, :f :read, :value [[:r 1 nil] [:r 0 nil]]}
{:type :ok, :f :read, :value [[:r 1 1] [:r 0 nil]]}]";

const BANK: &str = r#"{"process": 0, "type": "invoke", "f": "read", "value": null}
{"process": 0, "type": "ok", "f": "read", "value": {"0": 60, "1": 40}}
{"process": 0, "type": "invoke", "f": "read", "value": null}
{"process": 0, "type": "ok", "f": "read", "value": {"0": 60, "1": 30}}
"#;

fn model_is_detected_and_checked_at_the_requested_isolation_level(sandbox: &Sandbox) {
    sandbox.write("skew.jsonl", WRITE_SKEW);
    sandbox.write("fork.edn", FORK);
    sandbox.write("bank.jsonl", BANK);
    for (arguments, exit, expected) in [
        ("skew.jsonl", 1, "write skew (G2-item)"),
        (
            "skew.jsonl --isolation serializable",
            1,
            "read ann = [], so it missed that",
        ),
        (
            "skew.jsonl --isolation snapshot-isolation",
            0,
            "snapshot-isolation",
        ),
        (
            "skew.jsonl --model list-append --isolation PL-3",
            1,
            "Not serializable",
        ),
        ("fork.edn", 1, "long fork"),
        ("bank.jsonl", 1, "read saw a total of 90"),
        (
            "skew.jsonl --isolation sql",
            USAGE,
            "expected one of: read-uncommitted",
        ),
        (
            "bank.jsonl --model bank --isolation serializable",
            USAGE,
            "--isolation applies only to",
        ),
        ("skew.jsonl --initial 3", USAGE, "--initial"),
    ] {
        sandbox.expect(&format!("check {arguments}"), exit, &[expected]);
    }
}

fn isolation_violation_appears_in_the_report_and_on_recheck(sandbox: &Sandbox) {
    let run = "test --env sim --workload txn-append --mutant raft/read-local-at-any-node --time-limit 5s --txn-length 3 \
               --reads 60% --seed 7 --stop-on-violation";
    sandbox.expect(run, 1, &[]);
    let report = sandbox.read("results/runs/latest/report.html");
    assert_contains(&report, &["<figure class=\"ring\">"]);
    let check = format!("check '{}'", sandbox.path("results/runs/latest").display());
    sandbox.expect(&check, 1, &[]);
    sandbox.expect(&format!("{check} --isolation read-uncommitted"), 0, &[]);
}

/// An append, and a later read that returns `list`. The read begins at `begin`.
fn append_then_read(list: &str, begin: u64) -> String {
    format!(
        r#"{{"process":0,"time":10,"type":"invoke","f":"txn","value":[["append","x",7]]}}
{{"process":0,"time":20,"type":"ok","f":"txn","value":[["append","x",7]]}}
{{"process":1,"time":{begin},"type":"invoke","f":"txn","value":[["r","x",null]]}}
{{"process":1,"time":40,"type":"ok","f":"txn","value":[["r","x",{list}]]}}
"#
    )
}

/// A report needs the whole history, so it uses a different parser than a plain check.
fn the_verdict_is_the_same_with_and_without_a_report(sandbox: &Sandbox) {
    let stale = append_then_read("[]", 30);
    let (anomaly, no_commit) = ("G-single-item-realtime", "no transaction committed");
    let registers = append_then_read("7", 30).replace("append", "w");
    let quoted_processes = stale.replace(":0,", ":\"0\",").replace(":1,", ":\"1\",");
    let capitalized = stale.replace("value", "Value");
    let completions: Vec<&str> = stale.lines().skip(1).step_by(2).collect();
    for (text, options, exit, expected) in [
        (FORK.to_owned(), "", 1, "format edn · model long-fork"),
        (append_then_read("[7.0]", 30), "", 0, "model list-append"),
        (registers, "", 0, "model rw-register"),
        (stale.to_uppercase().replace("NULL", "null"), "", 1, anomaly),
        (capitalized, "--model list-append", 1, anomaly),
        (quoted_processes, "", 1, anomaly),
        (append_then_read("[]", 20), "", 2, "--in-order"),
        (append_then_read("[]", 20), "--in-order", 1, anomaly),
        (completions.join("\n"), "", 2, "the history has no invocations"),
        (stale.replace("\"ok\"", "\"fail\""), "", 2, no_commit),
        (BANK.to_owned(), "--model list-append", 2, no_commit),
    ] {
        sandbox.write("history", &text);
        for report in ["", "--report page.html"] {
            sandbox.expect(&format!("check history {options} {report}"), exit, &[expected]);
        }
    }
}

fn write_skew_report_lists_steps_in_program_order(sandbox: &Sandbox) {
    sandbox.write("skew.jsonl", WRITE_SKEW);
    sandbox.run("check skew.jsonl --report page.html --store runs");
    for page in ["page.html", "runs/latest/report.html"] {
        let page = sandbox.read(page);
        for expected in [
            "read ann = [], then appended 1 to bob",
            "read bob = [], then appended 1 to ann",
            "T2 comes before T1",
            "SERIALIZABLE must abort",
            "Client 1",
        ] {
            assert!(page.contains(expected), "{expected}");
        }
    }
}
