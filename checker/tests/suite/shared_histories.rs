//! Histories of real systems with known verdicts.
//!
//! The histories are not in the repository. Set `PERJURY_HISTORIES` to their folder and pass `--ignored`.

use std::fs;
use std::path::{Path, PathBuf};

use perjury_checker::budget::Budget;
use perjury_checker::formats::{FileFormat, open};
use perjury_checker::judging::{Question, judge as check_reading};
use perjury_checker::models::{ModelName, ModelOptions};
use perjury_checker::{Finding, Method, Options, Value, Verdict};

use crate::support::recorded_histories;

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    assert!(!files.is_empty(), "{} is empty", folder.display());
    files
}

fn judge(file: &Path, model: ModelName, initial: Option<Value>) -> Finding {
    let text = fs::read_to_string(file).unwrap();
    let format =
        FileFormat::detect(&text).unwrap_or_else(|| panic!("{} has no known format", file.display()));
    let parsed = format
        .read(text.as_bytes())
        .unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    let options = ModelOptions {
        initial: initial.or(parsed.options.initial),
        ..parsed.options
    };
    let by = |method| {
        let budget = Budget::default().with_states(20_000_000);
        let how = Options {
            method,
            budget,
            ..Options::default()
        };
        model.check(&parsed.history, &options, &how)
    };
    let cheapest = by(Method::Cheapest);
    let mut agreed = vec![Method::Cheapest.name()];
    for method in [
        Method::Search,
        Method::Frontier,
        Method::Zones,
        Method::Lists,
        Method::Own,
    ] {
        let finding = by(method);
        let applies = !finding.sentence.contains("does not apply");
        if applies {
            let about = format!("{}, {}: {}", file.display(), method.name(), finding.sentence);
            assert_eq!(cheapest.verdict, finding.verdict, "{about}");
            agreed.push(method.name());
        }
    }
    assert!(agreed.len() > 2, "{}: only {agreed:?}", file.display());
    println!(
        "{}: {} by {}",
        file.display(),
        cheapest.verdict,
        agreed.join(", ")
    );
    cheapest
}

fn expect(file: &Path, finding: &Finding, valid: bool) {
    let verdict = if valid { Verdict::Valid } else { Verdict::Invalid };
    assert_eq!(
        finding.verdict,
        verdict,
        "{}: {}",
        file.display(),
        finding.sentence
    );
    let name = file.file_name().unwrap().to_string_lossy();
    println!("{name}: {} states, {}", finding.states, finding.method);
    for witness in &finding.witnesses {
        println!("  {}", witness.story.join("\n  "));
    }
}

#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn etcd_logs_get_their_known_verdicts() {
    let folder = recorded_histories("etcd-jepsen");
    let valid = [
        "002", "018", "038", "048", "056", "076", "080", "092", "098", "100", "102",
    ];
    for file in files(&folder) {
        let name = file.file_stem().unwrap().to_string_lossy().into_owned();
        let finding = judge(&file, ModelName::CasRegister, None);
        expect(&file, &finding, valid.iter().any(|number| name.ends_with(number)));
    }
}

#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn key_value_logs_get_their_known_verdicts() {
    let folder = recorded_histories("kv-log");
    for file in files(&folder) {
        let finding = judge(&file, ModelName::KeyValue, None);
        expect(&file, &finding, file.to_string_lossy().ends_with("ok.txt"));
    }
}

#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn knossos_fixtures_get_their_known_verdicts() {
    let folder = recorded_histories("knossos");
    for (path, model, valid) in [
        ("cas-register/good", ModelName::CasRegister, true),
        ("cas-register/bad", ModelName::CasRegister, false),
        ("multi-register/good", ModelName::MultiRegister, true),
        ("mutex/bad", ModelName::Mutex, false),
    ] {
        for file in files(&folder.join(path)) {
            for initial in [None, Some(Value::Int(0))] {
                if initial.is_none() && model == ModelName::MultiRegister {
                    continue;
                }
                let finding = judge(&file, model, initial);
                expect(&file, &finding, valid);
            }
        }
    }
}

/// The result of `perjury check FILE`: the verdict and headline, or the error.
fn as_recorded(file: &Path, initial: Option<Value>) -> String {
    let text = fs::read(file).unwrap();
    let question = Question {
        initial,
        ..Question::default()
    };
    let reading = match open(&text[..], None) {
        Ok(reading) => reading,
        Err(error) => return error.to_string(),
    };
    match check_reading(&reading, &question, &Options::default()) {
        Ok(judgement) => format!("{}: {}", judgement.finding.verdict, judgement.finding.sentence),
        Err(why) => why.to_string(),
    }
}

#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn external_recorder_histories_get_their_known_verdicts() {
    let folder = recorded_histories("readers");
    for (name, right) in [
        ("elle-cli-lines.json", "valid"),
        ("lost-value-read-as-null.jsonl", "unknown"),
        ("cas-refused-by-etag.edn", "valid"),
        ("value-from-completion.edn", "valid"),
        ("version-and-value.edn", "valid"),
        ("versions-in-maps.edn", "valid"),
        ("vector-keys.edn", "valid"),
        ("one-client-after-the-other.edn", "valid"),
        // The write of 1 ran within that of 2, so it may be the later one.
        ("logged-at-completion.jsonl", "valid"),
        ("shuffled-index.edn", "valid"),
        ("cas-as-an-object.jsonl", "valid"),
        ("process-with-a-point.jsonl", "valid"),
        ("upper-case-types.jsonl", "valid"),
        ("jepsen-history.txt", "invalid"),
        ("jepsen-log-of-2018.log", "invalid"),
        ("jepsen-log-since-2021.log", "invalid"),
        ("no-newline-at-the-end.log", "invalid"),
        ("etcd-robustness-operations.json", "valid"),
        ("call-and-return-in-one-line.jsonl", "valid"),
        ("operations.csv", "valid"),
        ("test.jepsen", "history.edn"),
        ("phantom-among-many-unknown.jsonl", "invalid"),
        ("later-failed-write.edn", "--initial 0"),
        ("pair-with-an-id.edn", "treated as one value"),
        ("counter-with-decrements.edn", "valid"),
        ("queue-drain.edn", "valid"),
        ("fences-in-maps.edn", "invalid"),
        (
            "timeout-recorded-as-fail.edn",
            "invalid: The recorder logged a timeout",
        ),
        ("infinities.edn", "invalid"),
    ] {
        let said = as_recorded(&folder.join(name), None);
        assert!(
            said.starts_with(right) || (right.contains(['-', ' ', '.']) && said.contains(right)),
            "{name}: {said}"
        );
    }
    let said = as_recorded(&folder.join("numbers-with-a-point.jsonl"), Some(Value::Int(0)));
    assert!(said.starts_with("valid"), "{said}");
    for name in ["bank.edn", "long-fork.edn", "completions-only-transactions.edn"] {
        let said = as_recorded(&folder.join(name), None);
        assert!(!said.contains("register"), "{name} is no register: {said}");
    }
}
