//! Options reach the stored spec, and the output names their source.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// Runs a short simulated test. Returns its record and its standard error.
fn test(folder: &Path, variables: &[(&str, &str)], options: &str) -> (Value, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args("test --env sim --nodes 3 --time-limit 1s --seed 1 --json".split(' '))
        .args(options.split(' '))
        .env_clear()
        .envs(variables.iter().copied())
        .current_dir(folder)
        .output()
        .expect("the program runs");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(0), "{stderr}");
    let mut run: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    (run["test"].take(), stderr)
}

#[test]
fn the_source_of_an_expectation_is_named() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("perjury.toml"), "[test]\nexpect = 'eventual'").expect("written");
    let variable = [("PERJURY_EXPECT", "regular")];
    for (variables, options, source, expected) in [
        (&[][..], "-w register", "perjury.toml", "eventual"),
        (&variable, "-w register", "PERJURY_EXPECT", "regular"),
        (
            &variable,
            "-w register --expect linearizable",
            "--expect",
            "linearizable",
        ),
    ] {
        let (record, stderr) = test(folder.path(), variables, options);
        assert_eq!(
            [&record["expected_by"], &record["spec"]["expect"]],
            [source, expected]
        );
        assert!(stderr.contains(source), "{stderr}");
    }
}

#[test]
fn stop_on_violation_warns_if_it_cannot_stop() {
    let folder = tempfile::tempdir().expect("a folder");
    for (options, warns) in [
        ("-w register", false),
        ("-w register --expect regular", true),
        ("-w set", true),
    ] {
        let (_, stderr) = test(folder.path(), &[], &format!("--stop-on-violation {options}"));
        assert_eq!(
            stderr.contains("--stop-on-violation"),
            warns,
            "{options}: {stderr}"
        );
    }
}

#[test]
fn an_option_without_effect_is_named_and_does_not_change_the_exit_code() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("plan.json"), r#"{"steps": []}"#).expect("written");
    let run = |line: &str| {
        let line = line.replace("SIM", "test --env sim --nodes 3 -t 2s --seed 1");
        let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
            .args(line.split(' '))
            .env_clear()
            .env("PERJURY_READS", "5%")
            .current_dir(&folder)
            .output()
            .expect("the program runs");
        let stderr = String::from_utf8_lossy(&output.stderr);
        let warnings = stderr
            .lines()
            .filter(|line| line.starts_with("warning: ignoring"));
        (output.status.code(), String::from_iter(warnings))
    };
    for (line, ignored) in [
        (
            "SIM --values 3",
            "--txn-length=2 --interval=1s --target=one --unsafe",
        ),
        (
            "test --env sim --plan results/runs/latest/plan.json",
            "--keys=2 --rate=200",
        ),
        ("SIM -n kill --target one --interval 1s --json", "--verbose"),
        ("SIM -n partition-halves", "--target=leader"),
        ("SIM --plan plan.json", "--nemesis=kill --interval=1s"),
        ("SIM --system nwr --set w=2", "--w=3"),
        (
            "test --system om --set agreements=1",
            "--env=sim --keys=2 --overlap",
        ),
        (
            "hunt --system sm --nodes 3 --runs 1 --seed 1",
            "--workload=set --jobs=3",
        ),
        (
            "matrix --only read-local-at-any --campaigns 1 --runs 1 --no-black-box --seed 1",
            "--interval=2s",
        ),
        ("list models", "--store=runs"),
        ("play", "--mutant=double-vote"),
    ] {
        let (code, warnings) = run(&format!("{line} {ignored}"));
        assert_eq!(run(line), (code, String::new()), "{line}");
        for option in ignored.split([' ', '=']).filter(|word| word.starts_with("--")) {
            assert!(warnings.contains(option), "{line} {option}: {warnings}");
        }
    }
}
