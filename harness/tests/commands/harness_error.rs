//! Harness errors, such as unwritable output, never hide a proven violation.

use std::time::Duration;

use nix::sys::signal::Signal;

use super::closed_pipe;
use crate::framework::{HARNESS, Sandbox, USAGE};

tests! {
    []: violation_is_reported_when_the_summary_is_unwritable,
        violation_is_reported_when_the_store_is_unwritable,
        suggested_commands_include_the_store_option,
        closed_output_does_not_change_the_exit_code,
        a_run_has_the_same_verdict_in_every_command_and_file,
        stored_run_is_rechecked_against_its_own_guarantee,
        interrupted_simulation_exits_130_and_keeps_its_history;
    [Linux]: full_stdout_exits_255_unless_there_is_a_violation;
}

/// A test that quickly produces a stale read.
const INVALID_TEST: &str =
    "test --env sim --mutant raft/read-local-at-any-node --time-limit 2s --seed 3 --nodes=3";

/// A hunt that quickly finds a violation.
const FAILING_HUNT: &str = "hunt --mutant raft/double-vote --seed 1 --runs 20";

fn violation_is_reported_when_the_summary_is_unwritable(sandbox: &Sandbox) {
    let summary = sandbox.path("nowhere/summary.md");
    let line = format!("GITHUB_STEP_SUMMARY='{}' {INVALID_TEST}", summary.display());
    sandbox.expect(&line, 1, &["INVALID", "nowhere/summary.md"]);
}

fn violation_is_reported_when_the_store_is_unwritable(sandbox: &Sandbox) {
    sandbox.write("file", "no folder");
    let hunt = format!("{FAILING_HUNT} --store file/runs");
    sandbox.expect(&hunt, 1, &["  rerun: ", "cannot store the run"]);
}

fn suggested_commands_include_the_store_option(sandbox: &Sandbox) {
    let hunt = format!("{FAILING_HUNT} --store 'my runs'");
    sandbox.expect_match(&hunt, 1, &["(?m)shrink: .*--store 'my runs'$"]);
}

fn closed_output_does_not_change_the_exit_code(sandbox: &Sandbox) {
    let explore = "explore --nodes 2 --operations write --mutant raft/vote-not-durable --crashes 1";
    let generals = "test --system om --nodes 3 --nemesis traitors --unsafe --seed 1";
    let latest = sandbox.path("results/runs/latest");
    for (line, exit) in [
        (INVALID_TEST, 1),
        ("check results/runs/latest results/runs/latest/history.jsonl", 1),
        ("show", 0),
        ("replay", 1),
        (FAILING_HUNT, 1),
        (explore, 1),
        (generals, 1),
        ("test --env sim --time-limit 10ms --nodes 1", 2),
        ("test --no-such-option", USAGE),
    ] {
        for line in [line, &format!("{line} --json")] {
            let mut command = sandbox.command("perjury", line);
            let status = command.stdout(closed_pipe()).stderr(closed_pipe()).status();
            assert_eq!(status.expect("perjury runs").code(), Some(exit), "{line}");
            for file in ["verdict.json", "report.html", "junit.xml"] {
                assert!(latest.join(file).exists(), "{line}: {file}");
            }
        }
    }
}

fn full_stdout_exits_255_unless_there_is_a_violation(sandbox: &Sandbox) {
    for (line, exit) in [(INVALID_TEST, 1), ("check latest", 1), ("show", HARNESS)] {
        let outcome = sandbox.shell(&format!("perjury {line} >/dev/full"));
        outcome.expect(exit, &["cannot write to standard output"]);
    }
}

fn a_run_has_the_same_verdict_in_every_command_and_file(sandbox: &Sandbox) {
    let latest = "results/runs/latest";
    let read = |file: &str| sandbox.read(&format!("{latest}/{file}"));
    let remove = |file: &str| std::fs::remove_file(sandbox.path(latest).join(file)).expect(file);
    let dies = r#"read l; echo '{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}'
        read l; id=${l##*msg_id\":}; id=${id%%[,\}]*}
        client=${l##*src\":}; client=${client%%,*}
        echo '{"src":"n0","dest":'$client',"body":{"type":"echo_ok","in_reply_to":'$id'}}'
        read l; exit 3"#;
    sandbox.write("dies.sh", dies);
    let cases = [
        ("--env sim --nodes 1 --time-limit 1s", 0, ": valid."),
        ("--env sim --nodes 1 --time-limit 10ms", 2, "coverage: unknown."),
        (
            "--env sim --mutant raft/double-vote --nemesis partition --time-limit 5s --rate 20 --seed 1",
            1,
            "invariants: invalid.",
        ),
        (
            "--system om --nodes 3 --nemesis traitors --unsafe --seed 1",
            1,
            ": invalid.",
        ),
        (
            "--maelstrom 'sh dies.sh' -w echo --nodes 1",
            1,
            "system: invalid. n1 crashed",
        ),
        (
            "--maelstrom false -w lin-kv --nodes 1",
            HARNESS,
            "harness: unknown.",
        ),
    ];
    for (number, (options, exit, reason)) in cases.into_iter().enumerate() {
        let headline = match exit {
            0 => "✓ VALID",
            1 => "✗ INVALID",
            2 => "? UNKNOWN",
            _ => "! HARNESS FAILED",
        };
        let expect_headline = |source: &str| {
            let shown = sandbox.expect(&format!("show {source}"), 0, &[]).stdout;
            assert!(shown.starts_with(headline), "{options}: {shown}");
        };
        let tested = sandbox.expect(&format!("test {options}"), exit, &[]).output;
        // All archives go into one folder, where they could be mistaken for each other.
        let archive = format!("{number}.zip");
        sandbox.expect(&format!("export {latest} --output {archive}"), 0, &[]);
        for source in ["latest", latest, &archive] {
            expect_headline(source);
            sandbox.expect(&format!("check {source} --store checked"), exit, &[reason]);
            expect_headline("--store checked");
        }
        let junit = read("junit.xml");
        assert_eq!(junit.contains("<failure"), exit == 1, "{junit}");
        assert!(exit == 1 || junit.contains("<error") == (exit != 0), "{junit}");
        if exit == HARNESS {
            assert!(!tested.contains('✓'), "{tested}");
            assert!(!read("verdict.json").contains("\"valid\""));
            assert!(!read("report.html").contains("healthy"));
        }
        let check = || sandbox.expect("check latest", exit, &[]).output;
        let checked = check();
        remove("verdict.json");
        assert_eq!(check(), checked, "{options}");
    }
    remove("observations.json");
    sandbox.expect("check latest", 2, &["has not finished"]);
}

fn stored_run_is_rechecked_against_its_own_guarantee(sandbox: &Sandbox) {
    for options in [
        // A store with a guarantee weaker than linearizability.
        "--system nwr --w 1 --r 1 --nemesis partition",
        "--system zab --set reads=local --workload register",
        "--workload set --nemesis kill",
        "--workload counter",
    ] {
        let test = format!("test --env sim --time-limit 3s --seed 1 {options}");
        sandbox.expect(&test, 0, &[]);
        sandbox.expect("check results/runs/latest", 0, &[": valid. "]);
    }
    sandbox.expect(INVALID_TEST, 1, &[]);
    sandbox.expect("check results/runs/latest", 1, &["linearizability: invalid"]);
}

fn interrupted_simulation_exits_130_and_keeps_its_history(sandbox: &Sandbox) {
    let running = sandbox.start("test --env sim --time-limit 20h --seed 1");
    std::thread::sleep(Duration::from_secs(2));
    let outcome = running.stop(Signal::SIGINT).expect(130, &[]);
    let history = sandbox.read("results/runs/latest/history.jsonl");
    assert!(history.lines().count() > 100, "{}", outcome.output);
}
