//! Small histories with known exit codes, kept outside the repository in the folder `PERJURY_HISTORIES`.

use std::path::PathBuf;

use super::{perjury, printed};

#[test]
#[ignore = "needs PERJURY_HISTORIES; .ci/run runs it where that folder exists"]
fn every_case_has_its_exit_code() {
    check_cases("verdicts");
}

#[test]
#[ignore = "needs PERJURY_HISTORIES; .ci/run runs it where that folder exists"]
fn every_messaging_case_has_its_exit_code() {
    check_cases("messaging");
}

#[test]
#[ignore = "needs PERJURY_HISTORIES; .ci/run runs it where that folder exists"]
fn every_layout_case_has_its_exit_code() {
    check_cases("layouts");
}

#[test]
#[ignore = "needs PERJURY_HISTORIES; .ci/run runs it where that folder exists"]
fn the_example_models_decide_their_cases() {
    const VERSION: &str = "--mark refused:Output.Err=ErrVersion";
    let root = PathBuf::from(std::env::var_os("PERJURY_HISTORIES").expect("PERJURY_HISTORIES is set"));
    let scratch = tempfile::tempdir().expect("a temporary folder");
    for (file, model, options, code) in [
        ("version-put-correct.jsonl", "versioned", VERSION, 0),
        ("version-put-twice.jsonl", "versioned", VERSION, 1),
        ("version-put-rejected-applied.jsonl", "versioned", VERSION, 1),
        (
            "queue-refuses-with-room.json",
            "bounded-queue",
            "--mark refused:status=full",
            1,
        ),
        ("hash-loses-field.jsonl", "hash", "", 1),
    ] {
        let mut first = perjury(scratch.path(), &format!("check --store runs {options} --model"));
        first
            .arg(format!(
                "{}/../examples/models/{model}.toml",
                env!("CARGO_MANIFEST_DIR")
            ))
            .arg(root.join("models").join(file));
        for mut command in [first, perjury(scratch.path(), "check runs/latest")] {
            let output = command.output().expect("perjury runs");
            assert_eq!(output.status.code(), Some(code), "{file}: {}", printed(&output));
        }
    }
}

#[test]
#[ignore = "needs PERJURY_HISTORIES; .ci/run runs it where that folder exists"]
fn the_scan_cases_are_decided() {
    let root = PathBuf::from(std::env::var_os("PERJURY_HISTORIES").expect("PERJURY_HISTORIES is set"));
    for (options, code) in [
        ("scan-misses-key.jsonl --field value=to", 1),
        ("scan-write-skew.jsonl --isolation serializable", 1),
        ("scan-write-skew.jsonl --isolation snapshot-isolation", 0),
    ] {
        let output = perjury(&root.join("models"), &format!("check {options}"))
            .output()
            .expect("perjury runs");
        assert_eq!(
            output.status.code(),
            Some(code),
            "{options}: {}",
            printed(&output)
        );
    }
}

fn check_cases(name: &str) {
    let root = std::env::var_os("PERJURY_HISTORIES").expect("PERJURY_HISTORIES is set");
    let folder = PathBuf::from(root).join(name);
    let table = std::fs::read_to_string(folder.join("cases.tsv")).expect("cases.tsv");
    let rows: Vec<&str> = table.lines().skip(1).filter(|row| !row.is_empty()).collect();
    assert!(!rows.is_empty());
    let mut failures = Vec::new();
    for row in rows {
        let [file, codes, options, ..] = row.split('\t').collect::<Vec<_>>()[..] else {
            panic!("too few columns: {row}");
        };
        let scratch = tempfile::tempdir().expect("a temporary folder");
        let check = |more: &str| {
            let mut command = perjury(scratch.path(), &format!("check {options} {more}"));
            command.arg(folder.join(file));
            command
        };
        let plain = check("").output().expect("perjury runs");
        let stored = check("--store runs")
            .env("GITHUB_STEP_SUMMARY", "summary.md")
            .output();
        let code = plain.status.code().expect("an exit code").to_string();
        let junit = std::fs::read_to_string(scratch.path().join("runs/latest/junit.xml")).unwrap_or_default();
        if !codes.split(',').any(|allowed| allowed == code)
            || stored.expect("perjury runs").status != plain.status
            || printed(&plain)
                .lines()
                .any(|line| line.trim_start().starts_with("::"))
            || junit.contains(['\u{fffe}', '\u{ffff}'])
        {
            failures.push(format!(
                "{file}: exit code {code}, expected {codes}\n{}",
                printed(&plain)
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
