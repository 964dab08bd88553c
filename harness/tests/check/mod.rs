//! `perjury check` end to end: files, folders, multiple inputs, reports and limits.

mod etcd;
mod fields;
mod guesses;
mod hints;
mod messaging;
mod models;
mod questions;
#[allow(dead_code, reason = "the checker's tests use the rest")]
#[path = "../../../checker/tests/suite/recorders/random_recorder.rs"]
mod random_recorder;
mod shared;
mod text;

use serde_json::Value as Json;

use crate::framework::Sandbox;

tests! {
    []: jepsen_store_folder_resolves_to_its_history_file, worst_verdict_of_several_files_sets_the_exit_code,
        check_writes_a_stored_run_a_report_and_a_job_summary, runs_stored_by_the_first_release_stay_readable;
    [Linux]: a_history_that_does_not_fit_into_memory_is_unknown;
    [Python]: example_recorder_writes_a_valid_history;
    ..etcd::tests();
    ..fields::tests();
    ..guesses::tests();
    ..hints::tests();
    ..messaging::tests();
    ..models::tests();
    ..questions::tests();
    ..shared::tests();
    ..text::tests();
}

const WRITES: &str =
    "{:process 0, :type :invoke, :f :write, :value 4}\n{:process 0, :type :ok, :f :write, :value 4}\n";

fn read(value: u64) -> String {
    format!(
        "{WRITES}{{:process 1, :type :invoke, :f :read, :value nil}}\n{{:process 1, :type :ok, :f :read, :value {value}}}\n"
    )
}

fn jepsen_store_folder_resolves_to_its_history_file(sandbox: &Sandbox) {
    std::fs::create_dir(sandbox.path("run")).expect("a folder");
    sandbox.expect("check run", 254, &["neither test.json nor history.edn"]);
    sandbox.write("run/test.jepsen", b"JEPSEN\0\x01");
    sandbox.expect("check run", 254, &["test.jepsen", "history.edn"]);
    sandbox.expect("check run/test.jepsen", 254, &["history.edn"]);
    sandbox.write("run/history.edn", read(3));
    sandbox.expect("check run", 1, &["reading history.edn", "phantom"]);
}

fn worst_verdict_of_several_files_sets_the_exit_code(sandbox: &Sandbox) {
    for (name, text) in [("good", read(4)), ("bad", read(3)), ("odd", "what?".to_owned())] {
        sandbox.write(name, text);
    }
    sandbox.expect("check good good", 0, &["linearizability: valid"]);
    sandbox.expect("check good odd", 254, &["odd:1:"]);
    sandbox.expect("check odd bad good", 1, &["linearizability: invalid"]);
    let stdout = sandbox.run("check good bad --json").stdout;
    let parse = |line: &str| line.parse::<Json>().expect("a JSON object a line");
    let findings = Vec::from_iter(stdout.lines().map(parse));
    assert_eq!(findings.len(), 2);
    assert_eq!(findings[1]["file"], "bad");
    assert_eq!(findings[1]["verdict"], "invalid");
    assert_eq!(findings[1]["read_as"]["model"], "register");
}

fn check_writes_a_stored_run_a_report_and_a_job_summary(sandbox: &Sandbox) {
    sandbox.write("bad.edn", read(3));
    let job = "GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=summary.md";
    let line = format!("{job} check bad.edn --store runs --report page.html");
    sandbox.expect(&line, 1, &["::error title=", "saved in"]);
    let summary = sandbox.read("summary.md");
    assert!(summary.contains("INVALID"));
    assert!(!summary.contains("healthy"), "no system was observed");
    assert!(sandbox.read("runs/latest/junit.xml").contains("read by client 1"));
    let unwritable = "check bad.edn --store bad.edn/runs";
    sandbox.expect(unwritable, 1, &["phantom", "error: bad.edn/runs"]);
    assert!(sandbox.read("page.html").contains("phantom"));
    for name in ["report.html", "junit.xml", "history.jsonl", "verdict.json"] {
        assert!(sandbox.read(&format!("runs/latest/{name}")).len() > 100, "{name}");
    }
    let junit = sandbox.read("runs/latest/junit.xml");
    assert!(junit.contains("perjury") && junit.contains("check bad.edn"));
    sandbox.expect("show latest --store runs", 0, &["INVALID"]);
    for again in ["runs/latest/history.jsonl", "runs/latest"] {
        sandbox.expect(&format!("check {again}"), 1, &["phantom"]);
    }
}

fn a_history_that_does_not_fit_into_memory_is_unknown(sandbox: &Sandbox) {
    sandbox.write("good", read(4));
    sandbox.expect("check good --memory-limit 1M", 2, &["--memory-limit"]);
    sandbox.expect("check good --memory-limit 1G", 0, &[]);
    sandbox.expect("check good --memory-limit much", 254, &["500M"]);
}

fn example_recorder_writes_a_valid_history(sandbox: &Sandbox) {
    let recorder = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/recorder.py");
    let recorded = sandbox.spawn(sandbox.command("python3", "").arg(recorder)).wait();
    sandbox.write("history.jsonl", recorded.expect(0, &[]).stdout);
    sandbox.expect("check history.jsonl", 0, &["1000 operations", "model register"]);
}

/// The files in `released/` were written by release 0.1.0 and must never be regenerated.
fn runs_stored_by_the_first_release_stay_readable(sandbox: &Sandbox) {
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/.");
    let copy = sandbox.spawn(sandbox.command("cp", "-R").args([released, "."]));
    copy.wait().expect(0, &[]);
    for (arguments, code, expected) in [
        ("show ./run", 0, "54 ok, 0 fail, 0 indeterminate; 1 fault"),
        ("check ./run", 1, "a stale read"),
        ("report ./run", 0, "report.html"),
        ("show run.zip", 0, "54 ok, 0 fail, 0 indeterminate; 1 fault"),
        ("check run.zip", 1, "a stale read"),
        (
            "test --env sim --nodes 3 --time-limit 3s --seed 1 --plan run/test.json",
            0,
            "1 fault",
        ),
        ("replay run/plan.json", 1, "linearizable reads"),
        ("replay shrunk.json", 1, "linearizable reads"),
    ] {
        sandbox.expect(arguments, code, &[expected]);
    }
}
