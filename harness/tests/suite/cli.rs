//! The command line end to end: arguments, exit code, stdout and stderr.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};

pub fn perjury(folder: &Path, arguments: &[&str]) -> Output {
    perjury_reading(folder, arguments, b"")
}

fn perjury_reading(folder: &Path, arguments: &[&str], input: &[u8]) -> Output {
    let mut child = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(arguments)
        .current_dir(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("perjury starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    // The process may exit before it has read all input.
    let _ = stdin.write_all(input);
    drop(stdin);
    child.wait_with_output().expect("perjury ends")
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Runs `perjury` in an empty folder. Expects exit code 254, `words` on stderr, and no new files.
#[track_caller]
fn rejects(arguments: &[&str], words: &[&str]) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = perjury(folder.path(), arguments);
    let out = text(&output.stderr);
    assert_eq!(output.status.code(), Some(254), "{arguments:?}: {out}");
    assert!(output.stdout.is_empty(), "errors go to standard error");
    for word in words {
        assert!(out.contains(word), "{arguments:?} should say {word:?}: {out}");
    }
    let left: Vec<_> = std::fs::read_dir(folder.path()).expect("the folder").collect();
    assert!(left.is_empty(), "wrong usage leaves nothing behind: {left:?}");
}

#[test]
fn usage_errors_exit_254_with_a_hint() {
    rejects(&[], &["Usage"]);
    rejects(&["test", "--nemesys", "kill"], &["--nemesis"]);
    rejects(
        &["test", "--nemesis", "partitoin"],
        &["did you mean \"partition\""],
    );
    rejects(&["test", "--workload", "queues"], &["register"]);
    rejects(&["test", "--system", "mykv"], &["raft"]);
    rejects(&["test", "--nodes", "0"], &["--nodes"]);
    rejects(&["test", "--time-limit", "soon"], &["30s"]);
    rejects(&["test", "--mutant", "raft/no-such-bug"], &["no-such-bug"]);
    rejects(&["test", "--mutant", "zab/whatever"], &["--system zab"]);
    rejects(&["test", "--set", "heartbeat"], &["NAME=VALUE"]);
    rejects(&["test", "--set", "heart-beat=1"], &["heartbeat-ms"]);
    rejects(&["test", "--plan", "nowhere.json"], &["nowhere.json"]);
    rejects(&["test", "--name", "../elsewhere"], &["invalid --name"]);
    rejects(&["check", "nowhere.jsonl"], &["nowhere.jsonl"]);
    rejects(&["check", "-", "--model", "quantum"], &["cas-register"]);
    rejects(&["check", "-", "--format", "xml"], &["jsonl"]);
    rejects(&["check", "-"], &["-:1: the input is empty"]);
    rejects(&["generate", "--model", "bank"], &["unknown model", "set"]);
    rejects(
        &["generate", "--model", "unique-ids", "--values", "3"],
        &["--values"],
    );
    rejects(&["generate", "--format", "xml"], &["jsonl"]);
    rejects(&["generate", "--plant", "typo"], &["stale-read, lost-write"]);
    rejects(
        &["generate", "--model", "mutex", "--plant", "phantom"],
        &["double-grant"],
    );
    rejects(&["generate", "--unknown", "7"], &["5%"]);
    rejects(
        &[
            "generate",
            "--model",
            "append-list",
            "--format",
            "kv-log",
            "--output",
            "x",
        ],
        &["--format kv-log cannot represent"],
    );
    rejects(&["generate", "--keys", "2", "--format", "etcd-log"], &["--keys"]);
    rejects(&["generate", "--output", "no/such/folder"], &["no/such/folder"]);
    rejects(&["show"], &["no run"]);
}

#[test]
fn help_shows_an_example_for_each_command() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    for command in [
        "test", "check", "generate", "list", "show", "report", "replay", "matrix", "prune", "cluster",
        "hunt", "export", "play", "explore", "probe",
    ] {
        let output = perjury(folder.path(), &[command, "--help"]);
        assert_eq!(output.status.code(), Some(0), "{command}");
        assert!(
            text(&output.stdout).contains("Example: perjury"),
            "{command} --help shows no example"
        );
    }
}

#[test]
fn explore_reports_completeness_and_violations() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let explore = |more: &[&str]| {
        let arguments = [&["explore", "--nodes", "2", "--operations", "write"], more].concat();
        perjury(folder.path(), &arguments)
    };
    let clean = explore(&[]);
    assert_eq!(clean.status.code(), Some(0), "{}", text(&clean.stderr));
    assert!(text(&clean.stdout).contains("every state within the bounds was visited"));
    let cut = explore(&["--max-states", "10", "--elections", "3"]);
    assert_eq!(cut.status.code(), Some(2), "{}", text(&cut.stderr));
    assert!(text(&cut.stdout).contains("not every state was visited"));
    let broken = explore(&["--mutant", "raft/vote-not-durable", "--crashes", "1", "--json"]);
    assert_eq!(broken.status.code(), Some(1), "{}", text(&broken.stderr));
    let out: serde_json::Value = serde_json::from_slice(&broken.stdout).expect("one JSON object");
    assert_eq!(out["violation"]["property"], "R-I7");
    rejects(&["explore", "--set", "prevote=on"], &["does not model time"]);
    rejects(&["explore", "--nodes", "9"], &["1..=5"]);
    rejects(&["explore", "--operations", "delete"], &["append"]);
}

#[test]
fn every_list_is_non_empty_and_has_valid_json_output() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    for what in [
        "systems",
        "settings",
        "workloads",
        "nemeses",
        "mutants",
        "models",
        "formats",
    ] {
        let output = perjury(folder.path(), &["list", what]);
        assert_eq!(output.status.code(), Some(0), "{what}");
        assert!(!output.stdout.is_empty(), "there are no {what}");
        let output = perjury(folder.path(), &["list", what, "--json"]);
        for line in text(&output.stdout).lines() {
            let row: serde_json::Value = serde_json::from_str(line).expect("a JSON object a line");
            assert!(row["name"].is_string(), "{line}");
        }
    }
}

#[test]
fn generated_history_is_valid_unless_an_anomaly_is_planted() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let good = perjury(folder.path(), &["generate", "--operations", "300", "--seed", "5"]);
    let verdict = perjury_reading(
        folder.path(),
        &["check", "-", "--model", "register"],
        &good.stdout,
    );
    assert_eq!(verdict.status.code(), Some(0), "{}", text(&verdict.stdout));
    let bad = perjury(
        folder.path(),
        &[
            "generate",
            "--operations",
            "300",
            "--seed",
            "5",
            "--plant",
            "stale-read",
        ],
    );
    let verdict = perjury_reading(
        folder.path(),
        &["check", "-", "--model", "register", "--json"],
        &bad.stdout,
    );
    assert_eq!(verdict.status.code(), Some(1), "{}", text(&verdict.stdout));
    let finding: serde_json::Value = serde_json::from_slice(&verdict.stdout).expect("JSON");
    assert_eq!(finding["verdict"], "invalid");
    assert!(
        !finding["witnesses"][0]["story"]
            .as_array()
            .expect("a story")
            .is_empty()
    );
}

#[test]
fn verdict_is_the_same_in_every_generated_format() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let run = |arguments: &str| {
        let arguments: Vec<&str> = arguments.split_whitespace().collect();
        let output = perjury(folder.path(), &arguments);
        (output.status.code(), text(&output.stdout) + &text(&output.stderr))
    };
    for (format, model) in [
        ("jsonl", "cas-register"),
        ("json", "cas-register"),
        ("edn", "cas-register"),
        ("etcd-log", "cas-register"),
        ("kv-log", "register"),
    ] {
        let checked = if format == "kv-log" { "key-value" } else { model };
        for (plant, code) in [("", 0), ("--plant lost-write", 1)] {
            let generated = run(&format!(
                "generate --model {model} --format {format} --unknown 5% --seed 3 --operations 200 --output h {plant}"
            ));
            assert_eq!(generated.0, Some(0), "{}", generated.1);
            let verdict = run(&format!("check h --model {checked}"));
            assert_eq!(verdict.0, Some(code), "{format} {plant}: {}", verdict.1);
        }
    }
    // With an initial value, a nil read is ambiguous unless the user specifies its meaning.
    let edn = "{:process 0, :type :invoke, :f :read} {:process 0, :type :ok, :f :read, :value nil}";
    std::fs::write(folder.path().join("h"), edn).expect("written");
    for (meaning, code) in [("", 2), ("--nil-read unknown", 0), ("--nil-read absent", 1)] {
        let verdict = run(&format!("check h --model register --initial 0 {meaning}"));
        assert_eq!(verdict.0, Some(code), "{}", verdict.1);
    }
}

#[test]
fn witness_shows_a_linearization_or_why_none_exists() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let generated = |more: &[&str]| {
        let arguments = [
            &["generate", "--operations", "60", "--seed", "5", "--keys", "2"],
            more,
        ]
        .concat();
        perjury(folder.path(), &arguments).stdout
    };
    let check = |more: &[&str], input: &[u8]| {
        let arguments = [&["check", "-", "--model", "register"], more].concat();
        perjury_reading(folder.path(), &arguments, input)
    };
    let good = generated(&[]);
    let shown = text(&check(&["--witness"], &good).stdout);
    assert!(
        shown.contains("A legal order of the operations on k1:"),
        "{shown}"
    );
    assert_eq!(
        shown.lines().filter(|line| line.starts_with("  Process")).count(),
        60
    );
    let json: serde_json::Value =
        serde_json::from_slice(&check(&["--witness", "--json"], &good).stdout).expect("JSON");
    let placed = |order: &serde_json::Value| order["order"].as_array().map_or(0, Vec::len);
    let orders = json["linearizations"].as_array().expect("orders");
    assert_eq!(orders.iter().map(placed).sum::<usize>(), 60);
    let shown = text(&check(&[], &good).stdout);
    assert!(!shown.contains("A legal order"), "{shown}");

    let bad = check(&["--witness"], &generated(&["--plant", "stale-read"]));
    assert_eq!(bad.status.code(), Some(1));
    let shown = text(&bad.stdout);
    assert!(shown.contains("cannot be next: the value is"), "{shown}");
}

#[test]
fn truncated_history_is_checked_and_corrupt_one_is_rejected_with_a_line_number() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let history = perjury(folder.path(), &["generate", "--operations", "50", "--seed", "9"]).stdout;
    let file = folder.path().join("history.jsonl");
    std::fs::write(&file, &history[..history.len() - 10]).expect("written");
    let verdict = perjury(folder.path(), &["check", "history.jsonl", "--model", "register"]);
    assert_eq!(verdict.status.code(), Some(0), "{}", text(&verdict.stderr));
    assert!(text(&verdict.stderr).contains("ignored the last line"));

    let mut damaged: Vec<String> = text(&history).lines().map(str::to_owned).collect();
    damaged[6] = "{\"index\": oh}".to_owned();
    std::fs::write(&file, damaged.join("\n")).expect("written");
    let verdict = perjury(folder.path(), &["check", "history.jsonl", "--model", "register"]);
    assert_eq!(verdict.status.code(), Some(254));
    assert!(
        text(&verdict.stderr).contains("history.jsonl:7:"),
        "{}",
        text(&verdict.stderr)
    );
}

#[test]
fn closed_stdout_is_not_an_error() {
    let mut child = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(["generate", "--operations", "100000", "--seed", "1"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("perjury starts");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("perjury ends");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(
        !text(&output.stderr).contains("error"),
        "{}",
        text(&output.stderr)
    );
}

#[test]
fn stored_run_can_be_checked_shown_listed_and_pruned() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let arguments = [
        "test",
        "--nodes",
        "3",
        "--workload",
        "register",
        "--nemesis",
        "partition-one",
        "--time-limit",
        "3s",
        "--interval",
        "1s",
        "--concurrency",
        "4",
        "--seed",
        "11",
        "--json",
    ];
    let output = perjury(folder.path(), &arguments);
    let out = text(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{out}\n{}", text(&output.stdout));
    assert!(
        out.starts_with("run "),
        "the run's id and its seed come first: {out}"
    );
    let summary: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert_eq!(summary["verdict"]["outcome"], "valid");
    let run = folder.path().join("results/runs/latest");
    for file in [
        "test.json",
        "history.jsonl",
        "faults.json",
        "verdict.json",
        "report.html",
        "junit.xml",
        "nodes/n1.log",
    ] {
        assert!(run.join(file).exists(), "{file} is missing");
    }
    let history = run.join("history.jsonl");
    let history = history.to_str().expect("a path in UTF-8");
    let verdict = perjury(folder.path(), &["check", history, "--model", "register"]);
    assert_eq!(verdict.status.code(), Some(0), "{}", text(&verdict.stdout));
    let shown = perjury(folder.path(), &["show", "latest"]);
    assert!(
        text(&shown.stdout).contains("--seed 11"),
        "{}",
        text(&shown.stdout)
    );
    let listed = perjury(folder.path(), &["list", "runs", "--json"]);
    assert_eq!(text(&listed.stdout).lines().count(), 1);
    let pruned = perjury(folder.path(), &["prune", "--keep", "0"]);
    assert_eq!(
        text(&pruned.stdout).lines().count(),
        1,
        "{}",
        text(&pruned.stderr)
    );
    assert!(perjury(folder.path(), &["list", "runs"]).stdout.is_empty());
}

#[test]
fn config_file_sets_defaults_and_errors_name_the_line() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(folder.path().join("perjury.toml"), "[generate]\noperations = 7\n").expect("written");
    let generated = perjury(folder.path(), &["generate", "--seed", "1"]);
    let invocations = text(&generated.stdout)
        .lines()
        .filter(|line| line.contains("\"invoke\""))
        .count();
    assert_eq!(invocations, 7);
    std::fs::write(folder.path().join("perjury.toml"), "[generate]\noperation = 7\n").expect("written");
    let rejected = perjury(folder.path(), &["generate", "--seed", "1"]);
    assert_eq!(rejected.status.code(), Some(254));
    assert!(
        text(&rejected.stderr).contains("perjury.toml:2"),
        "{}",
        text(&rejected.stderr)
    );
}

#[test]
fn environment_sets_options_and_errors_name_the_variable() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let with = |variable: &str, value: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_perjury"));
        command.args(["test", "--env", "sim", "--time-limit", "1s"]);
        command.current_dir(folder.path()).env(variable, value);
        command.output().expect("perjury runs")
    };
    let rejected = with("PERJURY_NODES", "many");
    assert_eq!(rejected.status.code(), Some(254));
    assert!(
        text(&rejected.stderr).contains("PERJURY_NODES"),
        "{}",
        text(&rejected.stderr)
    );
    for (flag, json) in [("1", true), ("true", true), ("0", false), ("", false)] {
        let output = with("PERJURY_JSON", flag);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
        assert_eq!(output.stdout.starts_with(b"{"), json, "{flag:?}");
    }
}

#[test]
fn rerun_command_includes_quorum_sizes() {
    let folder = tempfile::tempdir().expect("a directory");
    let given = "--system nwr --n 3 --w 2 --r 2 --set reads=abd --env sim --time-limit 1s --seed 1";
    let arguments: Vec<&str> = ["test"].into_iter().chain(given.split(' ')).collect();
    let run = perjury(folder.path(), &arguments);
    let record = std::fs::read(folder.path().join("results/runs/latest/test.json"));
    let record: serde_json::Value =
        serde_json::from_slice(&record.expect("a record")).expect("the record is JSON");
    let again = record["command"].as_str().expect("a command");
    assert!(
        again.contains("--set n=3 --set w=2 --set r=2 --set reads=abd"),
        "{again}: {}",
        text(&run.stderr)
    );
}

#[test]
fn expect_overrides_the_guarantee_of_the_system() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let tested = |quorums: &str, more: &[&str]| {
        let test = [
            "test",
            "--system",
            "nwr",
            "--set",
            quorums,
            "--env",
            "sim",
            "--nemesis",
            "partition",
            "--time-limit",
            "10s",
            "--seed",
            "1",
        ];
        let output = perjury(folder.path(), &[&test, more].concat());
        (output.status.code(), text(&output.stdout))
    };
    let expected = ["--expect", "linearizable"];
    assert_eq!(tested("n=2,w=1,r=1", &[]).0, Some(0));
    let (code, out) = tested("n=2,w=1,r=1", &expected);
    assert_eq!(code, Some(1), "{out}");
    assert!(
        out.contains("registers are linearizable (requested with --expect)"),
        "{out}"
    );
    let again = perjury(folder.path(), &["check", "results/runs/latest"]);
    assert_eq!(again.status.code(), Some(1));
    // Clients saw no anomaly here. Quorums that are too small for linearizability are not a violation by
    // themselves.
    let healthy =
        "test --system nwr --set n=3,w=1,r=2 --env sim --time-limit 2s --seed 1 --expect linearizable";
    let output = perjury(folder.path(), &healthy.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stdout));
    let (code, out) = tested("n=3,w=1,r=2", &["--expect", "regular"]);
    assert_eq!(code, Some(1), "{out}");
}

#[test]
fn simulated_nwr_report_compares_visibility_with_the_wars_prediction() {
    let folder = tempfile::tempdir().expect("a directory");
    let given = "--system nwr --n 3 --w 1 --r 1 --env sim --time-limit 2s --seed 1";
    let arguments: Vec<&str> = ["test"].into_iter().chain(given.split(' ')).collect();
    let run = perjury(folder.path(), &arguments);
    let report = std::fs::read_to_string(folder.path().join("results/runs/latest/report.html"));
    let report = report.unwrap_or_else(|error| panic!("{error}: {}", text(&run.stderr)));
    for out in [
        "the WARS prediction",
        "class=\"line predicted\"",
        "predicted at exactly this delay",
    ] {
        assert!(report.contains(out), "{out}");
    }
}

#[test]
fn a_black_box_replay_does_not_report_unchecked_invariants() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let run = |line: &str| perjury(folder.path(), &Vec::from_iter(line.split(' ')));
    assert!(run("test --env sim -t 2s --seed 1 --store runs").status.success());
    let case = std::fs::read_to_string(folder.path().join("runs/latest/plan.json")).expect("a plan");
    let mut case: serde_json::Value = serde_json::from_str(&case).expect("JSON");
    for invariants in [true, false] {
        case["invariants"] = invariants.into();
        std::fs::write(folder.path().join("case.json"), case.to_string()).expect("written");
        let verdict = text(&run("replay case.json --json").stdout);
        assert!(verdict.contains("linearizability"), "{verdict}");
        assert_eq!(verdict.contains("protocol invariants"), invariants, "{verdict}");
    }
}

#[test]
fn a_failure_is_replayed_bit_for_bit_from_a_run_a_seed_or_a_file_and_shrinks() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let elsewhere = tempfile::tempdir().expect("another temporary folder");
    let hunted = perjury(
        folder.path(),
        &[
            "hunt",
            "--mutant",
            "term-not-durable",
            "--seed",
            "1",
            "--runs",
            "100",
            "--json",
        ],
    );
    assert_eq!(hunted.status.code(), Some(1), "{}", text(&hunted.stderr));
    let hunted: serde_json::Value = serde_json::from_slice(&hunted.stdout).expect("one JSON object");
    let found = &hunted["found"][0];
    let run = found["run"].as_str().expect("the run's id");
    let identical = |output: Output| {
        let out = text(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{out}");
        assert!(out.contains("bit-identical"), "{out}");
    };
    identical(perjury(folder.path(), &["replay", run]));
    let words = found["again"].as_str().expect("a command");
    let (_, seed) = words.split_once("replay ").expect("it replays");
    let mut arguments = vec!["replay"];
    arguments.extend(seed.split(' '));
    identical(perjury(elsewhere.path(), &arguments));
    let hash = found["hash"].as_str().expect("a hash");
    let arguments: Vec<&str> = arguments
        .into_iter()
        .map(|word| if word == hash { "0123456789abcdef" } else { word })
        .collect();
    let other = perjury(elsewhere.path(), &arguments);
    assert!(
        text(&other.stderr).contains("NOT the same run"),
        "{}",
        text(&other.stderr)
    );

    let small = elsewhere.path().join("small.json");
    let small = small.to_str().expect("a path in UTF-8");
    let shrunk = perjury(folder.path(), &["shrink", run, "--output", small]);
    assert_eq!(shrunk.status.code(), Some(0), "{}", text(&shrunk.stderr));
    assert!(text(&shrunk.stdout).contains("voted"), "{}", text(&shrunk.stdout));
    identical(perjury(elsewhere.path(), &["replay", "small.json"]));
    let planned = perjury(
        elsewhere.path(),
        &["test", "--plan", "small.json", "--env", "sim"],
    );
    assert_eq!(planned.status.code(), Some(1), "{}", text(&planned.stderr));
    // Real processes reproduce the failure in lockstep.
    let lockstep = perjury(elsewhere.path(), &["test", "--plan", "small.json"]);
    let out = text(&lockstep.stderr);
    assert_eq!(lockstep.status.code(), Some(1), "{out}");
    assert!(out.contains("steps, all as in the simulation"), "{out}");
    assert!(
        text(&lockstep.stdout).contains("R-I7"),
        "{}",
        text(&lockstep.stdout)
    );
    let likely = perjury(
        folder.path(),
        &["likelihood", run, "--moments", "2", "--branches", "3", "--json"],
    );
    let likely: serde_json::Value = serde_json::from_slice(&likely.stdout).expect("one JSON object");
    let last = likely["moments"]
        .as_array()
        .and_then(|all| all.last())
        .expect("moments");
    assert_eq!((&last["failed"], &last["branches"]), (&3.into(), &3.into()));
    let likely = perjury(
        folder.path(),
        &["likelihood", run, "--moments", "1", "--branches", "1"],
    );
    let out = text(&likely.stdout);
    let report = out
        .lines()
        .find_map(|line| line.strip_prefix("chart added to "))
        .expect("a report");
    let report = std::fs::read_to_string(folder.path().join(report)).expect("the report");
    assert!(report.contains("Probability of the failure"));

    // A corrupt plan is rejected with the line number.
    let plan = std::fs::read_to_string(small).expect("the file");
    let damaged = plan.replacen("\"setup\": {", "\"setup\": {\n\"nonsense\": 1,", 1);
    let line = 1 + damaged
        .lines()
        .position(|line| line.contains("nonsense"))
        .expect("it is there");
    std::fs::write(elsewhere.path().join("damaged.json"), damaged).expect("it is written");
    for arguments in [
        &["replay", "damaged.json"][..],
        &["test", "--plan", "damaged.json"],
        &["shrink", "damaged.json"],
    ] {
        let rejected = perjury(elsewhere.path(), arguments);
        let out = text(&rejected.stderr);
        assert_eq!(rejected.status.code(), Some(254), "{out}");
        assert!(
            out.contains("damaged.json") && out.contains(&format!("line {line}")),
            "{out}"
        );
    }
}

#[test]
fn a_bundled_system_rejects_a_plan_with_an_external_fault() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let plan = r#"{"steps":[{"at_ms":500,"id":1,"inject":{"kind":"external","target":{"nodes":["n1"]},
        "action":{"power-failure":{"effect":"disk-lose-pages","seed":7}}}},{"at_ms":900,"id":1,"heal":true}]}"#;
    std::fs::write(folder.path().join("plan.json"), plan).expect("it is written");
    for environment in ["sim", "process"] {
        let rejected = perjury(
            folder.path(),
            &["test", "--plan", "plan.json", "--env", environment],
        );
        assert_eq!(rejected.status.code(), Some(254));
        assert!(text(&rejected.stderr).contains("needs a system file"));
    }
}
