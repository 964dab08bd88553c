//! Holds a register, a counter and a queue that are written as data against the built-in models.

use std::collections::VecDeque;

use perjury_core::history::{HistoryBuilder, PRECONDITION_FAILED};
use perjury_core::models::{Cell, Counter, FifoQueue, Model};
use perjury_core::{History, Options, Outcome, Value, Verdict, check};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::size::sizes;

/// Up to three clients call these functions. Calls take effect when they complete, and some outcomes are falsified.
fn generate(seed: u64, functions: &[&'static str]) -> History {
    let (mut rng, mut builder) = (ChaCha8Rng::seed_from_u64(seed), HistoryBuilder::default());
    let mut cell = if functions.contains(&"increment") {
        Value::Int(0)
    } else {
        Value::Nil
    };
    let (mut open, mut queue, mut refused) = ([None; 3], VecDeque::new(), Vec::new());
    for time in 0..rng.random_range(6..20) {
        let slot = &mut open[rng.random_range(0..3)];
        let Some((process, f, n)) = slot.take() else {
            let (f, n) = (
                *functions.choose(&mut rng).expect("a function"),
                rng.random_range(1..=3),
            );
            let argument = match f {
                "read" | "dequeue" => Value::Nil,
                "cas" => vec![Value::Int(n), Value::Int(n % 3 + 1)].into(),
                _ => Value::Int(n),
            };
            builder
                .invoke(time, time, f, "k", argument)
                .expect("a new process");
            *slot = Some((time, f, n));
            continue;
        };
        let (mut outcome, mut result, is_false) = (Outcome::Ok, Value::Nil, rng.random_bool(0.15));
        match (f, &mut cell) {
            ("read" | "dequeue", _) if is_false => result = Value::Int(n),
            ("read", cell) => result = cell.clone(),
            ("dequeue", _) => result = queue.pop_front().unwrap_or_default(),
            ("cas", cell) if (*cell == Value::Int(n)) != is_false => *cell = Value::Int(n % 3 + 1),
            ("cas", _) => {
                outcome = Outcome::Fail;
                refused.push(process);
            }
            _ if is_false => outcome = if rng.random() { Outcome::Fail } else { outcome },
            ("enqueue", _) => queue.push_back(Value::Int(n)),
            ("increment", Value::Int(sum)) => *sum += n,
            (_, cell) => *cell = Value::Int(n),
        }
        if rng.random_bool(0.15) {
            (outcome, result) = (Outcome::Info, Value::Nil);
        }
        builder
            .complete(process, time, outcome, result)
            .expect("an open operation");
    }
    let mut history = builder.finish();
    for operation in history
        .operations
        .iter_mut()
        .filter(|one| refused.contains(&one.process))
    {
        operation.completion.error = Some(PRECONDITION_FAILED.into());
    }
    history
}

fn compare(built_in: &impl Model, functions: &[&'static str], lines: &str) {
    let (model, options, mut invalid) = (crate::model(lines), Options::default(), 0);
    let histories = sizes(300, 1_000, 10_000);
    for seed in 0..histories {
        let mut history = generate(seed, functions);
        let expected = check(&history, built_in, &options).verdict;
        for operation in history
            .operations
            .iter_mut()
            .filter(|one| matches!(one.argument, Value::Int(_)))
        {
            operation.argument = vec![operation.argument.clone()].into();
        }
        let found = model.check(&history, &options);
        let observes = history.operations.iter().any(|one| {
            ["read", "dequeue", "cas"].contains(&one.f.name()) && one.completion.outcome != Outcome::Info
        });
        assert_eq!(
            found.verdict,
            if observes { expected } else { Verdict::Unknown },
            "seed {seed}: {}",
            found.sentence
        );
        invalid += u64::from(expected == Verdict::Invalid);
    }
    assert!(
        (histories / 10..histories / 2).contains(&invalid),
        "{invalid} are invalid"
    );
}

#[test]
fn register() {
    let lines = "state.cell = []
        write = { args = ['n'], then.cell = '[n]' }
        cas = { args = ['old', 'new'], when = 'cell == [old]', then.cell = '[new]' }
        read.returns = 'cell|first'";
    compare(&Cell::cas_register(), &["read", "write", "cas"], lines);
}

#[test]
fn counter() {
    let lines = "state.sum = 0
        increment = { args = ['n'], then.sum = 'sum + n' }
        read.returns = 'sum'";
    compare(&Counter::default(), &["read", "increment"], lines);
}

#[test]
fn queue() {
    let lines = "state.items = []
        enqueue = { args = ['n'], then.items = 'items + [n]' }
        dequeue = { returns = 'items|first', then.items = 'items[1:]' }";
    compare(&FifoQueue, &["enqueue", "dequeue"], lines);
}
