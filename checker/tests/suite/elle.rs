//! Compares transaction verdicts with Elle's, and with the known behaviour of real databases.
//!
//! The histories are not in the repository. Set `PERJURY_HISTORIES` to their folder and pass `--ignored`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use perjury_checker::transactions::{
    Analysis, Anomaly, Bank, Facts, Level, Order, Transactions, analyse, analyse_with, long_fork, read,
};
use perjury_checker::{Verdict, formats};
use serde_json::Value;

use crate::support::recorded_histories;

fn json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

fn transactions(path: &Path) -> Transactions {
    let mut text = if path.extension().is_some_and(|ending| ending == "gz") {
        let unpacked = Command::new("gzip").arg("-dc").arg(path).output();
        unpacked.expect("gzip is needed to read these histories").stdout
    } else {
        fs::read(path).unwrap()
    };
    if read(&text[..]).is_err() {
        // In some histories a process runs several transactions at once, so only the completions can be used.
        let ends = String::from_utf8(text).unwrap();
        let ends: Vec<&str> = ends.lines().filter(|line| !line.contains("invoke")).collect();
        text = ends.join("\n").into_bytes();
    }
    read(&text[..])
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()))
        .transactions
}

fn texts(value: &Value) -> Vec<String> {
    value
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}

/// What an anomaly implies, by Elle's own table.
fn implied(table: &Value, name: &str) -> BTreeSet<String> {
    let (mut all, mut todo) = (BTreeSet::new(), vec![name.to_owned()]);
    while let Some(next) = todo.pop() {
        todo.extend(texts(&table[&next]));
        all.insert(next);
    }
    all
}

/// Cycle anomalies, most severe first.
const WORST: [&str; 5] = ["G0", "G1c", "G-single-item", "G-nonadjacent-item", "G2-item"];

/// Whether a level is violated, ignoring garbage reads, which Elle does not detect.
fn refuted(analysis: &Analysis, level: Level) -> bool {
    let seen = analysis
        .phenomena()
        .into_iter()
        .filter(|one| one.anomaly != Anomaly::GarbageRead);
    seen.into_iter().any(|one| level.forbids(one.anomaly, one.order))
}

/// Uses Elle's options for each history. Perjury also reports garbage reads that Elle does not detect.
#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn verdicts_match_elle_on_its_test_histories() {
    let folder = recorded_histories("elle");
    let table = &json(&folder.join("elle-lattice.json"))["anomaly_implies"];
    let mut paths: Vec<PathBuf> = fs::read_dir(folder.join("elle-unit"))
        .unwrap()
        .map(|one| one.unwrap().path())
        .collect();
    paths.retain(|path| path.to_string_lossy().ends_with(".expect.json"));
    paths.sort();
    assert_eq!(paths.len(), 78);
    let mut wrong = Vec::new();
    for path in paths {
        let expected = json(&path);
        let options = &expected["options"];
        let given = |name: &str| options[name].as_bool().unwrap_or(false);
        let keys = match () {
            () if given("linearizable-keys?") => Order::Realtime,
            () if given("sequential-keys?") => Order::Session,
            () => Order::Free,
        };
        let versions = options["transaction-order"].as_object();
        let facts = Facts {
            writes_follow_reads: given("wfr-keys?"),
            keys,
            versions: versions.is_some(),
        };
        let history = PathBuf::from(path.to_string_lossy().replace(".expect.json", ".jsonl"));
        let transactions = match versions {
            None => transactions(&history),
            Some(places) => {
                // Elle takes the transaction order as an option; Perjury reads it from the events.
                let told = fs::read_to_string(&history).unwrap();
                let told = told.lines().map(|line| {
                    let mut event: Value = serde_json::from_str(line).unwrap();
                    event["version"] = places[&event["index"].to_string()].clone();
                    event.to_string() + "\n"
                });
                read(told.collect::<String>().as_bytes()).unwrap().transactions
            }
        };
        let analysis = analyse_with(&transactions, facts);
        let names: BTreeSet<String> = analysis.phenomena().iter().map(|one| one.name()).collect();
        let all: BTreeSet<String> = names.iter().flat_map(|name| implied(table, name)).collect();
        let levels: Vec<Level> = texts(&options["consistency-models"])
            .iter()
            .map(|name| name.parse().unwrap())
            .collect();
        let invalid = match texts(&options["anomalies"]) {
            asked if !asked.is_empty() => asked.iter().any(|name| all.contains(name)),
            _ if levels.is_empty() => refuted(&analysis, Level::STRICT_SERIALIZABLE),
            _ => levels.iter().any(|&level| refuted(&analysis, level)),
        };
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let mut problem =
            |what: String| wrong.push(format!("{name}: {what}; found {names:?}, expected {expected}"));
        // Elle returns unknown for an empty graph, but still lists the violated levels in `not`.
        if invalid != (expected["valid"] == Value::Bool(false)) {
            problem(format!("invalid is {invalid}"));
        }
        for refused in texts(&expected["not"])
            .iter()
            .chain(&texts(&expected["also_not"]))
        {
            if let Ok(level) = refused.parse::<Level>()
                && analysis.verdict(level) != Verdict::Invalid
            {
                problem(format!("{level} is not refuted"));
            }
        }
        for anomaly in texts(&expected["anomaly_types"]) {
            // Only the most severe cycle of each strongly connected component is reported.
            let worse = WORST
                .iter()
                .take_while(|name| **name != anomaly)
                .any(|name| names.contains(*name));
            if anomaly != "empty-transaction-graph" && !all.contains(&anomaly) && !worse {
                problem(format!("{anomaly} is missing"));
            }
        }
    }
    assert!(
        wrong.is_empty(),
        "{} differences:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}

#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn known_histories_get_their_true_verdicts() {
    let folder = recorded_histories("elle");
    let expected: BTreeMap<&str, (&[&str], &[&str])> = BTreeMap::from([
        (
            "elle-unit/paper-example.edn",
            (&["G-single-item"][..], &["read-committed"][..]),
        ),
        (
            "elle-unit/si-without-g-single.edn",
            (&["G2-item", "G-single-item-realtime"], &["snapshot-isolation"]),
        ),
        (
            "elle-cli/paper-example.edn",
            (&["G-single-item"], &["read-committed"]),
        ),
        (
            "elle-cli/paper-example.json",
            (&["G-single-item"], &["read-committed"]),
        ),
        (
            "elle-cli/list-append-gh-30.edn",
            (&["G2-item"], &["snapshot-isolation"]),
        ),
        ("elle-cli/rw-register.edn", (&["garbage-read"], &[])),
        ("elle-cli/rw-register.json", (&["garbage-read"], &[])),
        (
            "stress/unfindable-100-10.jsonl",
            (&["G-single-item"], &["read-committed"]),
        ),
        (
            "stress/unfindable-1000-30.jsonl.gz",
            (&["G-single-item"], &["read-committed"]),
        ),
        (
            "stress/huge-scc.edn.gz",
            (&["G-single-item-realtime"], &["serializable"]),
        ),
        ("stress/garbage-read-list.jsonl", (&["garbage-read"], &[])),
        ("stress/garbage-read-register.jsonl", (&["garbage-read"], &[])),
        (
            "stress/lost-update-300.jsonl",
            (&["G0", "incompatible-order", "lost-update"], &[]),
        ),
    ]);
    for (name, (anomalies, held)) in expected {
        let transactions = transactions(&folder.join(name));
        let analysis = analyse(&transactions);
        let names: Vec<String> = analysis.phenomena().iter().map(|one| one.name()).collect();
        for anomaly in anomalies {
            assert!(
                names.iter().any(|name| name == anomaly),
                "{name}: {anomaly} is not among {names:?}"
            );
        }
        for level in held {
            assert_eq!(
                analysis.verdict(level.parse().unwrap()),
                Verdict::Valid,
                "{name}: {level}, with {names:?}"
            );
        }
        assert_eq!(
            analysis.verdict(Level::STRICT_SERIALIZABLE),
            Verdict::Invalid,
            "{name}"
        );
        assert!(
            !analysis.finding(Level::STRICT_SERIALIZABLE).witnesses.is_empty(),
            "{name}"
        );
    }
    let linearizable = Facts {
        writes_follow_reads: false,
        keys: Order::Realtime,
        versions: false,
    };
    let transactions = transactions(&folder.join("stress/rw-linearizable-keys-false-positive.edn"));
    let found = analyse_with(&transactions, linearizable).phenomena();
    assert!(
        found.iter().all(|one| one.anomaly != Anomaly::CyclicVersions),
        "{found:?}"
    );
}

#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn banks_and_long_forks_get_their_true_verdicts() {
    let folder = recorded_histories("elle");
    let parsed = |name: &str| {
        let text = fs::read(folder.join("elle-cli").join(name)).unwrap();
        formats::read(&text[..], None).unwrap_or_else(|error| panic!("{name}: {error}"))
    };
    let (strict, lenient) = (
        Bank::default(),
        Bank {
            total: None,
            overdrafts: true,
        },
    );
    for (name, bank, verdict) in [
        ("bank.edn", strict, Verdict::Valid),
        ("bank.json", strict, Verdict::Valid),
        ("bank-neg.edn", lenient, Verdict::Valid),
        ("bank-negative-balances.json", strict, Verdict::Invalid),
    ] {
        let finding = bank.check(&parsed(name).history);
        assert_eq!(finding.verdict, verdict, "{name}: {}", finding.sentence);
    }
    let forked = long_fork::check(&transactions(&folder.join("elle-cli/long-fork.edn")));
    assert_eq!(forked.verdict, Verdict::Invalid, "{}", forked.sentence);
}

/// Histories from MariaDB and PostgreSQL. Each case has the expected anomalies, a level that holds and a violated one.
#[test]
#[ignore = "needs the recorded histories in PERJURY_HISTORIES"]
fn real_databases_show_their_known_anomalies_without_false_positives() {
    let folder = recorded_histories("real");
    let expected: [(&str, &[&str], &str, &str); 6] = [
        (
            "maria-rr-append-1",
            &["lost-update", "G-single-item"],
            "read-committed",
            "snapshot-isolation",
        ),
        (
            "maria-rr-rmw-1",
            &["lost-update"],
            "read-uncommitted",
            "consistent-view",
        ),
        (
            "maria-si-append-1",
            &["G2-item"],
            "snapshot-isolation",
            "serializable",
        ),
        ("pg-serializable-append-1", &[], "serializable", ""),
        (
            "pg-repeatable-read-append-1",
            &["G2-item"],
            "snapshot-isolation",
            "serializable",
        ),
        (
            "pg-read-committed-rmw-1",
            &["lost-update"],
            "read-uncommitted",
            "consistent-view",
        ),
    ];
    for (name, found, held, refuted) in expected {
        let transactions = transactions(&folder.join(format!("{name}.jsonl.gz")));
        let analysis = analyse(&transactions);
        let names: Vec<String> = analysis.phenomena().iter().map(|one| one.name()).collect();
        for anomaly in found {
            assert!(
                names.iter().any(|name| name == anomaly),
                "{name}: {anomaly} is not among {names:?}"
            );
        }
        let verdict = |level: &str| level.parse::<Level>().ok().map(|level| analysis.verdict(level));
        assert_eq!(
            verdict(held),
            Some(Verdict::Valid),
            "{name}: {held}, with {names:?}"
        );
        assert!(
            matches!(verdict(refuted), None | Some(Verdict::Invalid)),
            "{name}: {refuted} holds, with {names:?}"
        );
    }
}
