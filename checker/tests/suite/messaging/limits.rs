//! A limit can make a verdict unknown, and changes it in no other way.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use perjury_checker::budget::Budget;
use perjury_checker::formats::Reading;
use perjury_checker::judging::results::Results;
use perjury_checker::messaging::locks;
use perjury_checker::models::ModelName;
use perjury_checker::transactions::TransactionModel;
use perjury_checker::{Finding, HistoryBuilder, Options, Outcome, Value, Verdict};
use rand::{RngExt, SeedableRng};

use super::checks::CHECKS;
use super::examples::{judge, read};
use super::long_load;
use super::systems::{Bugs, Load, Rng};
use crate::size::{size, sizes};

fn within(budget: Budget) -> Options {
    Options {
        budget,
        ..Options::default()
    }
}

/// Ends the time at each poll of the budget in turn, and exceeds the memory at that poll alone. Also allows few states and bytes.
fn interrupt_everywhere(name: &str, check: &dyn Fn(&Options) -> Finding) {
    let polls = Arc::new(AtomicU64::new(0));
    let counter = || {
        let polls = Arc::clone(&polls);
        move || polls.fetch_add(1, Ordering::Relaxed)
    };
    let complete = check(&within(Budget::default().within_memory(u64::MAX, counter()))).verdict;
    let mut budgets = vec![Budget::default().with_states(1), Budget::default().with_bytes(1)];
    for at in 0..polls.load(Ordering::Relaxed).min(sizes(3, 8, 100)) {
        let (time, memory) = (counter(), counter());
        budgets.push(Budget::default().until(move || time() >= at));
        budgets.push(Budget::default().within_memory(0, move || u64::from(memory() == at)));
    }
    for (index, budget) in budgets.into_iter().enumerate() {
        polls.store(0, Ordering::Relaxed);
        let finding = check(&within(budget));
        assert!(
            [complete, Verdict::Unknown].contains(&finding.verdict),
            "{name} is {complete}, but with budget {index}: {}",
            finding.sentence
        );
    }
}

#[test]
fn generated_histories_keep_their_verdict_or_become_unknown() {
    for (name, kind, check) in CHECKS {
        for seed in 0..size(10, 200) {
            let load = Load {
                operations: 10,
                clients: 3,
                keys: 1,
                ..long_load(kind, Bugs::Random(0.15))
            };
            let history = load.history(seed);
            interrupt_everywhere(&format!("{name}, seed {seed}"), &|options| {
                check(&history, options)
            });
        }
    }
}

#[test]
fn a_second_interpretation_is_not_skipped_at_a_limit() {
    for operations in [
        "0 write 5 > 5; 0 read nil > 5; 0 delete nil > true; 0 delete nil > true",
        "0 increment 5 > 5; 0 increment -2 > 3; 0 increment 2 > 3; 0 read nil > 5",
        "0 acquire nil > nil; 1 release nil > nil; 2 acquire nil > nil",
        "0 increment 1 > nil; 1 read nil > 0; 1 read nil > 1, :final? true",
        "0 enqueue 1 > 1; 1 drain nil > []; 1 drain nil > [1]",
    ] {
        interrupt_everywhere(operations, &|options| {
            judge(&read(operations), None, None, options)
        });
    }
    for operations in [
        "0 acquire 1 > nil; 0 release 1 ! nil; 1 acquire 2 > nil",
        "0 acquire 1 > 7; 0 release 1 ! nil; 1 acquire 2 > 8",
        "0 acquire 1 > nil; 1 acquire 1 > nil; 0 release 1 > nil; 1 release 1 > nil",
        "0 acquire 1 > nil; 1 acquire 2 > nil; 0 release 1 > nil; 1 acquire 1 > nil",
    ] {
        interrupt_everywhere(operations, &|options| {
            locks::check_inferred(&read(operations).history, options).finding
        });
    }
}

#[test]
fn a_search_for_cycles_is_not_skipped_at_a_limit() {
    let history = read(
        "0 txn [[:append 1 5] [:append 2 5]] ? nil; 1 txn [[:append 1 6] [:append 2 6]] > [[:append 1 6] [:append 2 6]]; \
         2 txn [[:r 1 nil] [:r 2 nil]] > [[:r 1 [5 6]] [:r 2 [6 5]]]",
    ).history;
    for level in ["read-uncommitted", "read-committed", "serializable"] {
        interrupt_everywhere(level, &|options| {
            TransactionModel::ListAppend.check_within(&history, level.parse().unwrap(), &options.budget)
        });
    }
}

/// Ten clients increment by 1 to 5 and read. 2% of the operations time out, and half of those take effect.
fn sums(count: u64) -> Reading {
    let (mut rng, mut history, mut sum) = (Rng::seed_from_u64(1), HistoryBuilder::default(), 0);
    let mut clients: [Option<(u64, i64, Option<i64>)>; 10] = [None; 10];
    for time in 0..3 * count {
        let client = &mut clients[rng.random_range(0..10)];
        match client.take() {
            None => {
                let amount: i64 = rng.random_range(0..6);
                let f = if amount == 0 { "read" } else { "increment" };
                history.invoke(time, time, f, "k", amount).unwrap();
                *client = Some((time, amount, None));
            }
            Some(_) if rng.random_bool(0.01) => {}
            Some((process, amount, None)) => {
                sum += amount;
                *client = Some((process, amount, Some(sum)));
            }
            Some((process, _, Some(result))) => {
                history.complete(process, time, Outcome::Ok, result).unwrap();
            }
        }
    }
    history
        .invoke(3 * count, 3 * count, "read", "k", Value::Nil)
        .unwrap();
    history.complete(3 * count, 3 * count, Outcome::Ok, sum).unwrap();
    Reading::of(history.finish())
}

#[test]
fn increments_with_sums_need_no_general_search() {
    let count = sizes(5_000, 20_000, 120_000);
    let options = within(Budget::default().with_states(2 * count).with_bytes(1));
    let mut reading = sums(count);
    let check = |reading: &Reading, results| {
        judge(reading, Some(ModelName::LinearizableCounter), results, &options).verdict
    };
    assert_eq!(check(&reading, None), Verdict::Valid);
    reading.history.operations.last_mut().unwrap().completion.value = Value::Int(5 * count as i64);
    assert_eq!(check(&reading, Some(Results::Use)), Verdict::Invalid);
}
