//! Harness errors, such as unwritable output, never hide a proven violation.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// A test that quickly produces a stale read.
const INVALID_TEST: [&str; 10] = [
    "test",
    "--env",
    "sim",
    "--mutant",
    "raft/read-local-at-any-node",
    "--time-limit",
    "2s",
    "--seed",
    "3",
    "--nodes=3",
];

/// A hunt that quickly finds a violation.
const FAILING_HUNT: [&str; 7] = [
    "hunt",
    "--mutant",
    "raft/double-vote",
    "--seed",
    "1",
    "--runs",
    "20",
];

fn perjury(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_perjury"));
    command
        .args(arguments)
        .current_dir(folder)
        .env_remove("GITHUB_STEP_SUMMARY")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

fn text(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

#[track_caller]
fn assert_exit(command: &mut Command, code: i32) -> String {
    let output = command.output().expect("perjury runs");
    let text = text(&output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[test]
fn violation_is_reported_when_the_summary_is_unwritable() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut invalid = perjury(folder.path(), &INVALID_TEST);
    invalid.env("GITHUB_STEP_SUMMARY", folder.path().join("nowhere/summary.md"));
    let text = assert_exit(&mut invalid, 1);
    assert!(
        text.contains("INVALID") && text.contains("nowhere/summary.md"),
        "{text}"
    );
}

#[test]
fn violation_is_reported_when_the_store_is_unwritable() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("file"), "no folder").expect("written");
    let hunt = [&FAILING_HUNT[..], &["--store", "file/runs"]].concat();
    let text = assert_exit(&mut perjury(folder.path(), &hunt), 1);
    assert!(
        text.contains("  rerun: ") && text.contains("cannot store the run"),
        "{text}"
    );
}

#[test]
fn suggested_commands_include_the_store_option() {
    let folder = tempfile::tempdir().expect("a folder");
    let hunt = [&FAILING_HUNT[..], &["--store", "my runs"]].concat();
    let text = assert_exit(&mut perjury(folder.path(), &hunt), 1);
    let shrink_line = text.lines().find(|line| line.contains("shrink: "));
    assert!(
        shrink_line.is_some_and(|line| line.ends_with("--store 'my runs'")),
        "{text}"
    );
}

/// The writing end of a pipe that nobody reads.
fn closed_pipe() -> Stdio {
    std::io::pipe().expect("a pipe").1.into()
}

#[test]
fn closed_output_does_not_change_the_exit_code() {
    let folder = tempfile::tempdir().expect("a folder");
    let (test, hunt) = (INVALID_TEST.join(" "), FAILING_HUNT.join(" "));
    for (line, code) in [
        (&*test, 1),
        ("check results/runs/latest results/runs/latest/history.jsonl", 1),
        ("show", 0),
        ("replay", 1),
        (&*hunt, 1),
        (
            "explore --nodes 2 --operations write --mutant raft/vote-not-durable --crashes 1",
            1,
        ),
        (
            "test --system om --nodes 3 --nemesis traitors --unsafe --seed 1",
            1,
        ),
        ("test --env sim --time-limit 10ms --nodes 1", 2),
        ("test --no-such-option", 254),
    ] {
        for json in [None, Some("--json")] {
            let words: Vec<&str> = line.split(' ').chain(json).collect();
            let mut command = perjury(folder.path(), &words);
            let status = command.stdout(closed_pipe()).stderr(closed_pipe()).status();
            assert_eq!(status.expect("perjury runs").code(), Some(code), "{words:?}");
            for file in ["verdict.json", "report.html", "junit.xml"] {
                assert!(
                    folder.path().join("results/runs/latest").join(file).exists(),
                    "{words:?}: {file}"
                );
            }
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn full_stdout_exits_255_unless_there_is_a_violation() {
    let folder = tempfile::tempdir().expect("a folder");
    for (words, code) in [
        (&INVALID_TEST[..], 1),
        (&["check", "latest"], 1),
        (&["show"], 255),
    ] {
        let full = std::fs::File::options()
            .write(true)
            .open("/dev/full")
            .expect("/dev/full");
        let printed = assert_exit(perjury(folder.path(), words).stdout(full), code);
        assert!(printed.contains("cannot write to standard output"), "{printed}");
    }
}

#[test]
fn a_run_has_the_same_verdict_in_every_command_and_file() {
    // All archives go into one folder, where they could be mistaken for each other.
    let folder = tempfile::tempdir().expect("a folder");
    let run = |line: &str, code| {
        let words = shlex::split(line).expect("a command");
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        assert_exit(&mut perjury(folder.path(), &words), code)
    };
    let read = |file: &str| std::fs::read_to_string(folder.path().join(file)).expect(file);
    let dies = r#"read l; echo '{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}'
        read l; id=${l##*msg_id\":}; id=${id%%[,\}]*}
        client=${l##*src\":}; client=${client%%,*}
        echo '{"src":"n0","dest":'$client',"body":{"type":"echo_ok","in_reply_to":'$id'}}'
        read l; exit 3"#;
    std::fs::write(folder.path().join("dies.sh"), dies).expect("written");
    let cases = [
        ("--env sim --nodes 1 --time-limit 1s", 0, "✓ VALID", ": valid."),
        (
            "--env sim --nodes 1 --time-limit 10ms",
            2,
            "? UNKNOWN",
            "coverage: unknown.",
        ),
        (
            "--env sim --mutant raft/double-vote --nemesis partition --time-limit 5s --rate 20 --seed 1",
            1,
            "✗ INVALID",
            "invariants: invalid.",
        ),
        (
            "--system om --nodes 3 --nemesis traitors --unsafe --seed 1",
            1,
            "✗ INVALID",
            ": invalid.",
        ),
        (
            "--maelstrom 'sh dies.sh' -w echo --nodes 1",
            1,
            "✗ INVALID",
            "system: invalid. n1 crashed",
        ),
        (
            "--maelstrom false -w lin-kv --nodes 1",
            255,
            "! HARNESS FAILED",
            "harness: unknown.",
        ),
    ];
    for (number, (options, code, headline, reason)) in cases.into_iter().enumerate() {
        let tested = run(&format!("test {options}"), code);
        let archive = format!("{number}.zip");
        run(&format!("export results/runs/latest --output {archive}"), 0);
        for source in ["latest", "results/runs/latest", &archive] {
            assert!(
                run(&format!("show {source}"), 0).starts_with(headline),
                "{options}"
            );
            let checked = run(&format!("check {source} --store checked"), code);
            assert!(checked.contains(reason), "{options}: {checked}");
            assert!(run("show --store checked", 0).starts_with(headline), "{options}");
        }
        let junit = read("results/runs/latest/junit.xml");
        assert_eq!(junit.contains("<failure"), code == 1, "{junit}");
        assert!(code == 1 || junit.contains("<error") == (code != 0), "{junit}");
        if code == 255 {
            assert!(!tested.contains('✓'), "{tested}");
            assert!(!read("results/runs/latest/verdict.json").contains("\"valid\""));
            assert!(!read("results/runs/latest/report.html").contains("healthy"));
        }
        let checked = run("check latest", code);
        std::fs::remove_file(folder.path().join("results/runs/latest/verdict.json")).expect("removed");
        assert_eq!(run("check latest", code), checked, "{options}");
    }
    std::fs::remove_file(folder.path().join("results/runs/latest/observations.json")).expect("removed");
    assert!(run("check latest", 2).contains("has not finished"));
}

#[test]
fn stored_run_is_rechecked_against_its_own_guarantee() {
    let runs: [&[&str]; 4] = [
        // A store with a guarantee weaker than linearizability.
        &[
            "--system",
            "nwr",
            "--w",
            "1",
            "--r",
            "1",
            "--nemesis",
            "partition",
        ],
        &[
            "--system",
            "zab",
            "--set",
            "reads=local",
            "--workload",
            "register",
        ],
        &["--workload", "set", "--nemesis", "kill"],
        &["--workload", "counter"],
    ];
    for run in runs {
        let folder = tempfile::tempdir().expect("a folder");
        let test = [
            &["test", "--env", "sim", "--time-limit", "3s", "--seed", "1"],
            run,
        ]
        .concat();
        assert_exit(&mut perjury(folder.path(), &test), 0);
        let text = assert_exit(&mut perjury(folder.path(), &["check", "results/runs/latest"]), 0);
        assert!(text.contains(": valid. "), "{text}");
    }
    let folder = tempfile::tempdir().expect("a folder");
    assert_exit(&mut perjury(folder.path(), &INVALID_TEST), 1);
    let text = assert_exit(&mut perjury(folder.path(), &["check", "results/runs/latest"]), 1);
    assert!(text.contains("linearizability: invalid"), "{text}");
}

#[test]
fn interrupted_simulation_exits_130_and_keeps_its_history() {
    let folder = tempfile::tempdir().expect("a folder");
    let long = ["test", "--env", "sim", "--time-limit", "20h", "--seed", "1"];
    let child = perjury(folder.path(), &long).spawn().expect("it starts");
    let process = Pid::from_raw(i32::try_from(child.id()).expect("a process"));
    thread::sleep(Duration::from_secs(2));
    kill(process, Signal::SIGINT).expect("it is there");
    let output = child.wait_with_output().expect("it ends");
    let text = text(&output);
    assert_eq!(output.status.code(), Some(130), "{text}");
    let history = std::fs::read_to_string(folder.path().join("results/runs/latest/history.jsonl"));
    assert!(
        history.is_ok_and(|history| history.lines().count() > 100),
        "{text}"
    );
}
