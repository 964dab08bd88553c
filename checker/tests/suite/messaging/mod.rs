//! The checkers of logs, watches, queues, locks, sets and counters, against oracles and against long generated histories.
//!
//! `PERJURY_ORACLE_HISTORIES` sets the number of small histories for each checker, and `PERJURY_ORACLE_CHECK` selects one.
//! `--nocapture` shows the verdicts.

mod checks;
mod examples;
mod limits;
mod oracles;
mod systems;
mod watch_oracle;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use perjury_checker::budget::Budget;
use perjury_checker::models::{ModelName, ModelOptions};
use perjury_checker::transactions::TransactionModel;
use perjury_checker::words::describe_operation;
use perjury_checker::{History, HistoryBuilder, Options, Outcome, Value, Verdict};

use checks::CHECKS;
use systems::{Bugs, Kind, Load};

use crate::size::size;

fn is_legal(name: &str, history: &History) -> bool {
    match name {
        "logs" | "consumers" => oracles::logs(history),
        "watch" => watch_oracle::is_legal(history),
        "total-queue" | "exactly-once" => oracles::queue(history, name == "exactly-once"),
        "fifo-queue" | "unordered-queue" => oracles::linearizable_queue(history, name == "fifo-queue"),
        "linearizable-counter" => oracles::linearizable_counter(history),
        "deletes with results" => oracles::deletes(history),
        "lock" => oracles::lock(history),
        "fencing" => oracles::fencing(history),
        "fenced-lock" => oracles::fenced_lock(history),
        "set" | "set-full" => oracles::set(history, name == "set-full"),
        "counter" => oracles::counter(history),
        _ => oracles::counter_with_results(history),
    }
}

fn long_load(kind: Kind, bugs: Bugs) -> Load {
    Load {
        kind,
        operations: 5_000,
        clients: 8,
        keys: 3,
        timeouts: 0.05,
        retries: false,
        bugs,
    }
}

#[test]
fn no_verdict_contradicts_the_definition() {
    let count: u64 =
        std::env::var("PERJURY_ORACLE_HISTORIES").map_or(size(360, 5_000), |count| count.parse().unwrap());
    let mut failures = Vec::new();
    let is_selected = |name: &str| std::env::var("PERJURY_ORACLE_CHECK").map_or(true, |only| only == name);
    for (name, kind, check) in CHECKS.into_iter().filter(|(name, ..)| is_selected(name)) {
        let (mut verdicts, mut causes) = (BTreeMap::new(), BTreeMap::new());
        for seed in 0..count {
            let load = Load {
                kind,
                operations: if matches!(kind, Kind::Lock | Kind::FencedLock) {
                    10
                } else {
                    7
                },
                clients: 1 + seed as usize % 3,
                keys: if seed % 5 == 0 { 2 } else { 1 },
                timeouts: 0.12,
                retries: seed % 2 == 0,
                bugs: Bugs::Random([0.02, 0.1, 0.3][seed as usize / 30 % 3]),
            };
            let history = load.history(seed);
            let (finding, is_legal) = (check(&history, &Options::default()), is_legal(name, &history));
            if finding.verdict
                == if is_legal {
                    Verdict::Invalid
                } else {
                    Verdict::Valid
                }
            {
                let operations: Vec<String> = history.operations.iter().map(describe_operation).collect();
                failures.push(format!(
                    "{name}, seed {seed}: {}\n{}",
                    finding.sentence,
                    operations.join("\n")
                ));
                break;
            }
            *verdicts.entry(finding.verdict).or_insert(0) += 1;
            if finding.verdict == Verdict::Unknown {
                let cause = finding.sentence.replace(|c: char| c.is_ascii_digit(), "");
                causes.entry(cause).or_insert([0; 2])[usize::from(is_legal)] += 1;
            }
        }
        println!("{name}: {verdicts:?}");
        for (cause, [illegal, legal]) in causes {
            println!("    {legal} legal, {illegal} illegal: {cause}");
        }
        let share = |verdict| 100 * verdicts.get(&verdict).copied().unwrap_or(0) / count;
        if share(Verdict::Valid) < 20 || share(Verdict::Invalid) < 3 {
            failures.push(format!("{name} decided too few histories: {verdicts:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn a_retried_message_does_not_hide_the_order_of_a_batch() {
    for (drained, expected) in [([1, 2, 2], Verdict::Valid), ([2, 1, 2], Verdict::Unknown)] {
        let mut history = HistoryBuilder::default();
        for message in [1, 2, 2] {
            history.invoke(0, 0, "enqueue", "", message).unwrap();
            history.complete(0, 0, Outcome::Ok, message).unwrap();
        }
        history.invoke(0, 0, "drain", "", Value::Nil).unwrap();
        history
            .complete(0, 0, Outcome::Ok, Vec::from(drained.map(Value::Int)))
            .unwrap();
        let finding =
            ModelName::FifoQueue.check(&history.finish(), &ModelOptions::default(), &Options::default());
        assert_eq!(finding.verdict, expected, "{}", finding.sentence);
    }
}

#[test]
fn a_long_history_is_invalid_only_with_a_planted_anomaly() {
    for ((name, kind, check), seed) in CHECKS
        .into_iter()
        .flat_map(|one| (0..size(1, 3)).map(move |seed| (one, seed)))
    {
        // Only in a queue can a timeout hide a message permanently.
        let correct = check(&long_load(kind, Bugs::None).history(seed), &Options::default());
        let expected = if kind == Kind::Queue {
            Verdict::Unknown
        } else {
            Verdict::Valid
        };
        assert!(
            correct.verdict <= expected,
            "{name}, seed {seed}: {}",
            correct.sentence
        );
        let load = match name {
            "lock" => long_load(kind, Bugs::Random(0.01)),
            _ => long_load(kind, Bugs::PlantedAfter(2_500)),
        };
        let faulty = check(&load.history(seed), &Options::default());
        assert_eq!(
            faulty.verdict,
            Verdict::Invalid,
            "{name}, seed {seed}: {}",
            faulty.sentence
        );
    }
}

#[test]
fn search_free_checks_stop_at_the_deadline() {
    let options = || {
        let polls = AtomicU32::new(0);
        Options {
            budget: Budget::default().until(move || polls.fetch_add(1, Ordering::Relaxed) > 0),
            ..Options::default()
        }
    };
    let history = |f: &str, result: &dyn Fn(i64) -> Value| {
        let mut history = HistoryBuilder::default();
        for index in 0..10_000 {
            history.invoke(0, 2 * index, f, "", Value::Nil).unwrap();
            history
                .complete(0, 2 * index + 1, Outcome::Ok, result(index as i64))
                .unwrap();
        }
        history.finish()
    };
    let balances = history("read", &|index| {
        vec![Value::Int(index), Value::Int(-index)].into()
    });
    for finding in [
        ModelName::Lease.check(
            &history("acquire", &Value::Int),
            &ModelOptions::default(),
            &options(),
        ),
        ModelName::UniqueIds.check(
            &history("generate", &Value::Int),
            &ModelOptions::default(),
            &options(),
        ),
        TransactionModel::Bank.check_within(&balances, Default::default(), &options().budget),
    ] {
        assert!(finding.sentence.contains("time limit"), "{}", finding.sentence);
        assert_eq!(finding.verdict, Verdict::Unknown);
    }
}

#[test]
fn every_checker_stops_at_the_deadline() {
    for (name, kind, check) in CHECKS {
        let load = Load {
            operations: 30_000,
            ..long_load(kind, Bugs::None)
        };
        let polls = AtomicU32::new(0);
        let options = Options {
            budget: Budget::default().until(move || polls.fetch_add(1, Ordering::Relaxed) > 0),
            ..Options::default()
        };
        let load = if kind == Kind::Lock {
            Load { clients: 2, ..load }
        } else {
            load
        };
        let finding = check(&load.history(1), &options);
        assert!(
            finding.sentence.contains("time limit"),
            "{name}: {}",
            finding.sentence
        );
        assert_eq!(finding.verdict, Verdict::Unknown, "{name}");
    }
}
