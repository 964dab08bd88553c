//! Compares every linearizability method with a brute-force oracle on many small random histories.

use crate::size::sizes;
use crate::support;

use std::ops::Range;

use perjury_checker::models::{Cell, Model};
use perjury_checker::{
    Function, History, HistoryBuilder, Method, Operation, Options, Outcome, Value, Verdict, Witness, check,
    verify,
};
use support::{Kind, Rng, Shape, draw, linearizable, linearizable_if, ordered};

/// The rounds to run for each family. `PERJURY_ORACLE_HISTORIES` takes a count, or a range such as `2000000..3000000`
/// to split a long run.
fn rounds() -> Range<u64> {
    let asked = std::env::var("PERJURY_ORACLE_HISTORIES")
        .unwrap_or_else(|_| sizes("500", "1500", "100000").to_owned());
    let (from, to) = asked.split_once("..").unwrap_or(("0", &asked));
    let number = |text: &str| text.parse::<u64>().expect("a number of histories, or FROM..TO");
    number(from)..number(to)
}

/// An independent RNG for each round.
fn rng(seed: u64, round: u64) -> Rng {
    let mut rng = Rng(seed << 48 ^ round);
    Rng(rng.next())
}

/// Up to this round, witnesses are checked as well; that takes much longer than the verdicts.
const WITNESSES: u64 = 100_000;

fn shapes(kind: Kind, values: Option<u64>) -> Vec<Shape> {
    let mut shapes = Vec::new();
    for processes in 2..=6 {
        for info_percent in [0, 25] {
            for lie_percent in [0, 8, 25] {
                for observed_percent in [0, 50, 100] {
                    shapes.push(Shape {
                        kind,
                        processes,
                        operations: 5 + processes % 3 + u64::from(info_percent == 0),
                        values,
                        info_percent,
                        lie_percent,
                        observed_percent,
                        fail_percent: 5,
                    });
                }
            }
        }
    }
    shapes
}

fn agree(model: &Cell, kind: Kind, values: Option<u64>, methods: &[Method], seed: u64) {
    let shapes = shapes(kind, values);
    let mut options = Options {
        threads: std::num::NonZero::<usize>::MIN,
        ..Options::default()
    };
    let mut counts = [0u64; 2];
    let mut decided = vec![0u64; methods.len()];
    for round in rounds() {
        let shape = &shapes[(round % shapes.len() as u64) as usize];
        let history = draw(shape, &mut rng(seed, round));
        let all: Vec<&Operation> = history.operations.iter().collect();
        let expected = linearizable(&all, kind == Kind::AppendList);
        counts[usize::from(expected)] += 1;
        options.linearizations = round % 2 == 0;
        options.witnesses = usize::from(round < WITNESSES);
        for (method, decided) in methods.iter().zip(&mut decided) {
            options.method = *method;
            let finding = check(&history, model, &options);
            let verdict = if expected {
                Verdict::Valid
            } else {
                Verdict::Invalid
            };
            if finding.verdict == Verdict::Unknown && matches!(method, Method::Zones | Method::Lists) {
                continue;
            }
            *decided += 1;
            assert_eq!(
                finding.verdict,
                verdict,
                "{method:?}, round {round}: {}",
                show(&history)
            );
            if expected && options.linearizations {
                let verified = verify(&history, model, &finding.linearizations);
                assert_eq!(verified, Ok(()), "{method:?}, round {round}: {}", show(&history));
            }
            if !expected && round % 4 == 0 && round < WITNESSES {
                let witness = &finding.witnesses[0];
                let sources = witness_holds(&history, witness, kind == Kind::AppendList);
                // Minimality cannot always be checked: with repeated values an omitted operation may explain a read,
                // and a failed CAS without an observed value identifies no writer.
                let unnamed = |operation: &Operation| {
                    operation.precondition_failed() && operation.completion.observed.is_none()
                };
                if kind == Kind::Register
                    || (values.is_none() && kind != Kind::Deletes && !witness.operations.iter().any(unnamed))
                {
                    let mut redundant = redundant(witness, &sources, kind == Kind::AppendList);
                    if values.is_some() {
                        // An operation that the proof needs may serve to rule out an omitted writer.
                        redundant.retain(|id| sources.contains(id));
                    }
                    assert!(
                        redundant.is_empty(),
                        "{redundant:?} are redundant: {:?} {}",
                        witness.story,
                        show(&history)
                    );
                }
            }
        }
    }
    let total = counts.iter().sum::<u64>();
    assert!(
        counts.iter().all(|&count| count * 10 > total),
        "too one-sided: {counts:?}"
    );
    println!(
        "{} {values:?}: invalid, valid {counts:?}; decided by {methods:?} {decided:?}",
        model.name()
    );
    assert!(
        decided.iter().all(|&count| count * 10 > total),
        "hardly ever applies: {methods:?} {decided:?}"
    );
}

fn show(history: &History) -> String {
    let mut lines = vec![String::new()];
    for operation in &history.operations {
        let completion = &operation.completion;
        lines.push(format!(
            "{:>3}: {:>3} – {:<4} {} {} → {:?} {} {:?}",
            operation.process,
            operation.invoked.index,
            completion.at.map_or("…".to_owned(), |at| at.index.to_string()),
            operation.f,
            operation.argument,
            completion.outcome,
            completion.value,
            completion.observed,
        ));
    }
    lines.join("\n")
}

/// Whether the history is linearizable if only the `kept` operations are required. Other writes may take effect within
/// their intervals, or not at all.
fn weakened(history: &History, kept: &[usize], empty: bool) -> bool {
    let is_relevant = |operation: &&Operation| {
        let keeps = kept.contains(&operation.id);
        keeps || (operation.completion.outcome != Outcome::Fail && operation.f != Function::Read)
    };
    let operations: Vec<&Operation> = history.operations.iter().filter(is_relevant).collect();
    linearizable_if(&operations, &|operation| kept.contains(&operation.id), empty)
}

/// Asserts that the witness comes from the history, proves the violation and blames the first illegal operation. Each
/// of its operations must be needed for the proof or be the source of a value. Returns those that are only sources.
fn witness_holds(history: &History, witness: &Witness, empty: bool) -> Vec<usize> {
    let story = witness.story.join(" ");
    let about = || format!("{story} {}", show(history));
    let culprit = witness.culprit.unwrap();
    let end = history.operations[culprit].returned();
    // Operations that complete after the culprit are only included as sources of values.
    let shown: Vec<usize> = witness.operations.iter().map(|operation| operation.id).collect();
    let kept: Vec<usize> = shown
        .iter()
        .copied()
        .filter(|&id| history.operations[id].returned() <= end)
        .collect();
    assert!(
        !weakened(history, &kept, empty),
        "the witness proves nothing: {}",
        about()
    );
    for operation in &witness.operations {
        assert_eq!(
            operation, &history.operations[operation.id],
            "the witness is not from the history"
        );
    }
    assert!(kept.contains(&culprit));
    let needed = |id: usize| {
        let rest: Vec<usize> = kept.iter().copied().filter(|&other| other != id).collect();
        weakened(history, &rest, empty)
    };
    let sources: Vec<usize> = kept.iter().copied().filter(|&id| !needed(id)).collect();
    for &id in &sources {
        let operation = &history.operations[id];
        let explains = witness
            .operations
            .iter()
            .any(|other| other.id != id && is_source_of(operation, other));
        assert!(explains, "operation {id} is redundant: {}", about());
    }
    // The prefix before the culprit's completion must be linearizable.
    let cut = |operation: &Operation| {
        let mut operation = operation.clone();
        if operation.completion.at.is_some_and(|at| at.index >= end) {
            operation.completion.outcome = Outcome::Info;
        }
        operation
    };
    let before = history
        .operations
        .iter()
        .filter(|operation| operation.invoked.index < end)
        .map(cut);
    let before: Vec<Operation> = before.collect();
    assert!(
        linearizable(&before.iter().collect::<Vec<_>>(), empty),
        "the culprit is not the first illegal operation: {}",
        about()
    );
    for order in &witness.orders {
        assert!(!order.stuck.is_empty(), "{}", about());
        let ids = order
            .steps
            .iter()
            .map(|step| step.operation)
            .chain(order.stuck.iter().map(|stuck| stuck.operation));
        assert!(ids.into_iter().all(|id| shown.contains(&id)), "{}", about());
    }
    let late = shown.into_iter().filter(|id| !kept.contains(id));
    sources.into_iter().chain(late).collect()
}

/// The redundant operations of a witness: it stays illegal without one of them and the readers that depend on it. A CAS
/// in `sources` counts as a plain write.
fn redundant(witness: &Witness, sources: &[usize], empty: bool) -> Vec<usize> {
    let as_source = |operation: &Operation| {
        let mut operation = operation.clone();
        if let (Function::Cas, true) = (&operation.f, sources.contains(&operation.id)) {
            (operation.argument, operation.f) = (written(&operation), Function::Write);
        }
        operation
    };
    let shown: Vec<Operation> = witness.operations.iter().map(as_source).collect();
    let without = |left_out: usize| {
        let mut rest: Vec<&Operation> = shown.iter().filter(|other| other.id != left_out).collect();
        let orphan = |reader: &Operation, rest: &[&Operation]| {
            let writers = shown.iter().filter(|writer| is_source_of(writer, reader));
            writers.map(written).any(|value| {
                !rest
                    .iter()
                    .any(|other| written(other) == value && is_source_of(other, reader))
            })
        };
        while let Some(place) = rest.iter().position(|reader| orphan(reader, &rest)) {
            rest.remove(place);
        }
        rest
    };
    let all = shown.iter().map(|operation| operation.id);
    all.filter(|&id| !linearizable(&without(id), empty)).collect()
}

/// The value that an operation wrote or tried to write.
fn written(writer: &Operation) -> Value {
    match (&writer.f, &writer.argument) {
        (Function::Cas, Value::List(pair)) => pair[1].clone(),
        (Function::Delete, _) => Value::Nil,
        (_, value) => value.clone(),
    }
}

/// Whether `writer` wrote, or tried to write, a value that `reader` saw.
fn is_source_of(writer: &Operation, reader: &Operation) -> bool {
    if writer.f == Function::Read {
        return false;
    }
    let written = written(writer);
    let saw = match (&reader.f, &reader.argument) {
        (Function::Cas, Value::List(pair)) => reader
            .completion
            .observed
            .clone()
            .unwrap_or_else(|| pair[0].clone()),
        _ => reader.completion.value.clone(),
    };
    match (&writer.f, &saw) {
        (Function::Append, Value::List(elements)) => elements.contains(&written),
        _ => saw == written,
    }
}

const FOR_CELLS: [Method; 4] = [Method::Cheapest, Method::Search, Method::Frontier, Method::Zones];

#[test]
fn methods_match_oracle_on_registers_with_unique_values() {
    agree(&Cell::register(), Kind::Register, None, &FOR_CELLS, 1);
}

#[test]
fn methods_match_oracle_on_registers_with_few_values() {
    agree(
        &Cell::register(),
        Kind::Register,
        Some(2),
        &[Method::Cheapest, Method::Search, Method::Frontier],
        2,
    );
}

#[test]
fn methods_match_oracle_on_cas_registers_with_unique_values() {
    agree(&Cell::cas_register(), Kind::CasRegister, None, &FOR_CELLS, 3);
}

#[test]
fn methods_match_oracle_on_cas_registers_with_few_values() {
    agree(
        &Cell::cas_register(),
        Kind::CasRegister,
        Some(3),
        &[Method::Cheapest, Method::Search, Method::Frontier],
        4,
    );
}

#[test]
fn methods_match_oracle_on_append_lists() {
    agree(
        &Cell::append_list(),
        Kind::AppendList,
        None,
        &[Method::Cheapest, Method::Search, Method::Frontier, Method::Lists],
        5,
    );
}

#[test]
fn methods_match_oracle_on_append_lists_with_repeated_elements() {
    agree(
        &Cell::append_list(),
        Kind::AppendList,
        Some(3),
        &[Method::Cheapest, Method::Search, Method::Frontier],
        6,
    );
}

#[test]
fn methods_match_oracle_on_key_value_stores() {
    agree(
        &Cell::key_value(),
        Kind::KeyValue,
        Some(3),
        &[Method::Cheapest, Method::Search, Method::Frontier],
        7,
    );
}

#[test]
fn methods_match_oracle_on_registers_with_deletes() {
    for values in [None, Some(6)] {
        agree(&Cell::key_value(), Kind::Deletes, values, &FOR_CELLS[..3], 10);
    }
}

/// Puts small histories after a long prefix that leaves the key absent.
#[test]
fn counterexamples_of_long_keys_match_oracle() {
    let mut prefix = HistoryBuilder::default();
    for f in ["read"; 10_000].into_iter().chain(["delete"; 600]) {
        prefix.invoke(0, 0, f, "x", Value::Nil).unwrap();
        prefix.complete(0, 0, Outcome::Ok, Value::Nil).unwrap();
    }
    let mut long = prefix.finish();
    let (length, key) = (long.operations.len(), long.operations[0].key.clone());
    let shapes = [
        shapes(Kind::Deletes, None),
        shapes(Kind::Deletes, Some(4)),
        shapes(Kind::KeyValue, Some(3)),
    ]
    .concat();
    for round in rounds().step_by(23) {
        let small = draw(&shapes[round as usize % shapes.len()], &mut rng(11, round));
        long.operations.truncate(length);
        for mut operation in small.operations.iter().cloned() {
            (operation.id, operation.key) = (operation.id + length, key.clone());
            for moment in operation.completion.at.iter_mut().chain([&mut operation.invoked]) {
                moment.index += 2 * length as u64;
            }
            long.operations.push(operation);
        }
        let finding = check(&long, &Cell::key_value(), &Options::default());
        if linearizable(&Vec::from_iter(&small.operations), false) {
            assert_eq!(finding.verdict, Verdict::Valid, "{}", show(&small));
        } else {
            let shown = finding.witnesses[0]
                .operations
                .iter()
                .filter(|one| one.completion.outcome != Outcome::Info);
            let kept = Vec::from_iter(shown.filter_map(|one| one.id.checked_sub(length)));
            assert!(!weakened(&small, &kept, false), "{kept:?} {}", show(&small));
        }
    }
}

/// Replaces each element with a string, and each list with the concatenation of its strings.
fn as_strings(mut history: History, spell: &dyn Fn(i64) -> String) -> History {
    let text = |value: &Value| match value {
        Value::Int(element) => Value::from(&*spell(*element)),
        Value::List(elements) => {
            let as_strings = elements.iter().map(|element| match element {
                Value::Int(element) => spell(*element),
                _ => String::new(),
            });
            Value::from(&*as_strings.collect::<String>())
        }
        _ => Value::from(""),
    };
    for operation in &mut history.operations {
        if operation.f == Function::Append {
            operation.argument = text(&operation.argument);
        }
        operation.completion.value = text(&operation.completion.value);
    }
    history
}

fn append_texts(spell: &dyn Fn(i64) -> String, values: Option<u64>, methods: &[Method], seed: u64) {
    let model = Cell::key_value().initial(Value::from(""));
    let shapes = shapes(Kind::AppendList, values);
    let mut options = Options {
        threads: std::num::NonZero::<usize>::MIN,
        ..Options::default()
    };
    let step = |operation: &Operation, state: &Value| match (&operation.f, state, &operation.argument) {
        (Function::Append, Value::Text(text), Value::Text(more)) => {
            Some(Value::from(&*format!("{text}{more}")))
        }
        _ => (operation.completion.value == *state).then(|| state.clone()),
    };
    let (mut counts, mut by_lists) = ([0u64; 2], 0);
    for round in rounds() {
        options.linearizations = round % 2 == 0;
        options.witnesses = usize::from(round < WITNESSES);
        let history = draw(
            &shapes[(round % shapes.len() as u64) as usize],
            &mut rng(seed, round),
        );
        let history = as_strings(history, spell);
        let claims = |operation: &&Operation| match operation.completion.outcome {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info => operation.f == Function::Append,
        };
        let claims: Vec<&Operation> = history.operations.iter().filter(claims).collect();
        let expected = if ordered(&claims, &Value::from(""), &step) {
            Verdict::Valid
        } else {
            Verdict::Invalid
        };
        counts[usize::from(expected == Verdict::Valid)] += 1;
        for method in methods {
            options.method = *method;
            let finding = check(&history, &model, &options);
            if finding.verdict == Verdict::Unknown && *method == Method::Lists {
                continue;
            }
            by_lists += u64::from(*method == Method::Lists);
            if expected == Verdict::Valid && options.linearizations {
                let verified = verify(&history, &model, &finding.linearizations);
                assert_eq!(verified, Ok(()), "{method:?}, round {round}: {}", show(&history));
            }
            assert_eq!(
                finding.verdict,
                expected,
                "{method:?}, round {round}: {}",
                show(&history)
            );
        }
    }
    let total = counts.iter().sum::<u64>();
    println!("appended texts {values:?}: invalid, valid {counts:?}");
    assert!(counts.iter().all(|&count| count * 10 > total), "{counts:?}");
    assert!(
        by_lists * 2 > total || !methods.contains(&Method::Lists),
        "{by_lists}"
    );
}

#[test]
fn methods_match_oracle_on_string_appends() {
    let spell = |element| format!("<{element}>");
    append_texts(
        &spell,
        None,
        &[Method::Cheapest, Method::Search, Method::Frontier, Method::Lists],
        8,
    );
}

#[test]
fn methods_match_oracle_on_ambiguous_string_appends() {
    let spell = |element: i64| ["a", "ab", "b", "ba"][element as usize % 4].to_owned();
    append_texts(
        &spell,
        Some(4),
        &[Method::Cheapest, Method::Search, Method::Frontier],
        9,
    );
}
