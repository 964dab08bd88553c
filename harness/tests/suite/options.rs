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
