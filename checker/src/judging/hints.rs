//! Looks for recording mistakes that would explain a violation better than a bug in the system.
//!
//! A suspected timeout or initial value is confirmed by checking the key again with the mistake corrected.

use std::time::Duration;

use crate::history::{Function, History, Operation, Outcome, Value};
use crate::linearizability::Options;
use crate::models::{ModelName, ModelOptions};
use crate::verdict::{Finding, Verdict};
use crate::words;

/// The most operations on a key with which guesses are tried.
const MAX_OPERATIONS: usize = 100_000;
/// The configurations that trying a guess may take.
const MAX_STATES: u64 = 100_000;
/// The bytes that it may take.
const BYTES: u64 = 32 << 20;
/// How long all guesses may take together.
const TIME_LIMIT: Duration = Duration::from_millis(200);

/// Parts of the errors of operations that were given up, and may have happened all the same.
const GIVEN_UP: [&str; 7] = [
    "timeout",
    "timed",
    "time-out",
    "deadline",
    "reset",
    "closed",
    "broken pipe",
];

/// A sentence, and whether it comes first: then it is the likelier cause.
pub(super) struct Hint {
    pub sentence: String,
    pub first: bool,
}

/// Looks for a better explanation of a violation.
pub(super) fn find_better_explanation(
    history: &History,
    model: ModelName,
    meaning: &ModelOptions,
    finding: &Finding,
    options: &Options,
) -> Option<Hint> {
    let witness = finding.witnesses.first()?;
    let culprit = witness
        .operations
        .iter()
        .find(|one| Some(one.id) == witness.culprit)?;
    let of_key = history
        .operations
        .iter()
        .filter(|operation| operation.key == witness.key);
    let operations: Vec<&Operation> = of_key.take(MAX_OPERATIONS + 1).collect();
    if operations.len() > MAX_OPERATIONS {
        return None;
    }
    let budget = options.budget.side_budget(MAX_STATES, BYTES, TIME_LIMIT);
    let valid = |operations: Vec<Operation>, meaning: &ModelOptions| {
        let history = History {
            operations,
            faults: Vec::new(),
        };
        let options = Options {
            budget: budget.clone(),
            witnesses: 0,
            levels: false,
            linearizations: false,
            ..options.clone()
        };
        model.check(&history, meaning, &options).verdict == Verdict::Valid
    };
    let all = || operations.iter().map(|operation| (*operation).clone());
    if let Some(given_up) = operations.iter().find(|operation| was_given_up(operation)) {
        let honest = all().map(|mut operation| {
            if was_given_up(&operation) {
                operation.completion.outcome = Outcome::Info;
            }
            operation
        });
        if valid(honest.collect(), meaning) {
            let error = given_up.completion.error.as_deref().unwrap_or_default();
            let what = match GIVEN_UP[..4]
                .iter()
                .any(|word| error.to_ascii_lowercase().contains(word))
            {
                true => "timeout",
                false => "lost connection",
            };
            return Some(Hint {
                sentence: format!(
                    "The recorder logged a {what} as a definite failure. {} was recorded as `fail` with \
                     {error:?}, but it may have taken effect. The key has no violation if such operations \
                     are recorded as `info`.",
                    words::capitalize(&words::name_operation(given_up)),
                ),
                first: true,
            });
        }
    }
    let saw = observed_value(culprit)?;
    let written = |value: &Value| {
        let wrote = |operation: &&Operation| match (&operation.f, &operation.argument) {
            (Function::Cas, Value::List(pair)) => pair.get(1) == Some(value),
            (Function::Write, argument) => argument == value,
            _ => false,
        };
        operations.iter().any(wrote)
    };
    if let Value::List(pair) = saw
        && let [_, inside] = &**pair
        && !written(saw)
        && written(inside)
    {
        return Some(Hint {
            sentence: format!(
                "{} was treated as one value, but it may be a key or a version paired with {}, which was \
                 written.",
                words::short_value(saw),
                words::short_value(inside)
            ),
            first: false,
        });
    }
    if let Some(other) = otherwise_spelled(saw).filter(|other| !written(saw) && written(other)) {
        return Some(Hint {
            sentence: format!(
                "{other} was written and {saw} was read: the recorder may encode the same value in two \
                 ways."
            ),
            first: false,
        });
    }
    if meaning.initial.is_none() && *saw != Value::Nil {
        let from_the_start = ModelOptions {
            initial: Some(saw.clone()),
            ..meaning.clone()
        };
        if valid(all().collect(), &from_the_start) {
            let json = serde_json::to_string(saw).unwrap_or_default();
            return Some(Hint {
                sentence: format!(
                    "If that was the initial value, pass --initial {}.",
                    shell_quote(&json)
                ),
                first: false,
            });
        }
    }
    None
}

/// Whether it changes something and was recorded as failed, though it was only given up.
fn was_given_up(operation: &Operation) -> bool {
    let completion = &operation.completion;
    let said = completion
        .error
        .as_deref()
        .unwrap_or_default()
        .to_ascii_lowercase();
    completion.outcome == Outcome::Fail
        && operation.f != Function::Read
        && GIVEN_UP.iter().any(|word| said.contains(word))
}

/// The value that an operation found.
fn observed_value(operation: &Operation) -> Option<&Value> {
    match (&operation.f, &operation.argument) {
        (Function::Read, _) => Some(&operation.completion.value),
        (Function::Cas, Value::List(pair)) => pair.first(),
        _ => None,
    }
}

/// A number as a text, or a text as a number.
fn otherwise_spelled(value: &Value) -> Option<Value> {
    match value {
        Value::Int(number) => Some(Value::from(&*number.to_string())),
        Value::Text(text) => text.parse().ok().map(Value::Int),
        _ => None,
    }
}

/// A word as a shell takes it.
fn shell_quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}
