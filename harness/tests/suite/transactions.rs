//! Transactions on the command line: external histories, isolation levels and reports.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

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

fn perjury(folder: &Path, arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_perjury"));
    command.current_dir(folder).args(arguments.split_whitespace());
    command.output().expect("the program can be started")
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

#[test]
fn model_is_detected_and_checked_at_the_requested_isolation_level() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    for (name, text) in [
        ("skew.jsonl", WRITE_SKEW),
        ("fork.edn", FORK),
        ("bank.jsonl", BANK),
    ] {
        fs::write(folder.path().join(name), text).expect("written");
    }
    for (arguments, code, expected) in [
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
            254,
            "expected one of: read-uncommitted",
        ),
        (
            "bank.jsonl --model bank --isolation serializable",
            254,
            "--isolation applies only to",
        ),
        ("skew.jsonl --initial 3", 254, "--initial"),
    ] {
        let output = perjury(folder.path(), &format!("check {arguments}"));
        let text = printed(&output);
        assert_eq!(output.status.code(), Some(code), "{arguments}: {text}");
        assert!(text.contains(expected), "{arguments}: {text}");
    }
}

#[test]
fn isolation_violation_appears_in_the_report_and_on_recheck() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let run = "test --env sim --workload txn-append --mutant raft/read-local-at-any-node --time-limit 5s --txn-length 3 \
               --reads 60% --seed 7 --stop-on-violation";
    let output = perjury(folder.path(), run);
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    let run = folder.path().join("results/runs/latest");
    let report = fs::read_to_string(run.join("report.html")).expect("a report");
    assert!(
        report.contains("<figure class=\"ring\">"),
        "the report has no cycle diagram"
    );
    let again = perjury(folder.path(), &format!("check {}", run.display()));
    assert_eq!(again.status.code(), Some(1), "{}", printed(&again));
    let weaker = format!("check {} --isolation read-uncommitted", run.display());
    let weaker = perjury(folder.path(), &weaker);
    assert_eq!(weaker.status.code(), Some(0), "{}", printed(&weaker));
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
#[test]
fn the_verdict_is_the_same_with_and_without_a_report() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let stale = append_then_read("[]", 30);
    let completions: Vec<&str> = stale.lines().skip(1).step_by(2).collect();
    for (text, options, code, expected) in [
        (FORK.to_owned(), "", 1, "format edn · model long-fork"),
        (append_then_read("[7.0]", 30), "", 0, "model list-append"),
        (
            append_then_read("7", 30).replace("append", "w"),
            "",
            0,
            "model rw-register",
        ),
        (
            stale.to_uppercase().replace("NULL", "null"),
            "",
            1,
            "G-single-item-realtime",
        ),
        (
            stale.replace("value", "Value"),
            "--model list-append",
            1,
            "G-single-item-realtime",
        ),
        (
            stale.replace(":0,", ":\"0\",").replace(":1,", ":\"1\","),
            "",
            1,
            "G-single-item-realtime",
        ),
        (append_then_read("[]", 20), "", 2, "--in-order"),
        (
            append_then_read("[]", 20),
            "--in-order",
            1,
            "G-single-item-realtime",
        ),
        (completions.join("\n"), "", 2, "the history has no invocations"),
        (
            stale.replace("\"ok\"", "\"fail\""),
            "",
            2,
            "no transaction committed",
        ),
        (
            BANK.to_owned(),
            "--model list-append",
            2,
            "no transaction committed",
        ),
    ] {
        fs::write(folder.path().join("history"), &text).expect("written");
        for report in ["", "--report page.html"] {
            let output = perjury(folder.path(), &format!("check history {options} {report}"));
            let context = format!("{options} {report}\n{text}\n{}", printed(&output));
            assert_eq!(output.status.code(), Some(code), "{context}");
            assert!(printed(&output).contains(expected), "{context}");
        }
    }
}

#[test]
fn write_skew_report_lists_steps_in_program_order() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("skew.jsonl"), WRITE_SKEW).expect("written");
    perjury(folder.path(), "check skew.jsonl --report page.html --store runs");
    for page in ["page.html", "runs/latest/report.html"] {
        let page = fs::read_to_string(folder.path().join(page)).expect("a report");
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
