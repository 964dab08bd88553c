//! Models in which increments and deletes return what they found.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::anomaly::Classified;
use crate::history::access::is_ok;
use crate::history::{Function, History, Operation, Outcome, Value};
use crate::linearizability::{Options, classify};
use crate::models::{Cell, CellAction, Model, ModelName, ModelOptions, Unsupported};
use crate::verdict::Verdict;

/// What the search may cost unless the user asked for it.
const MAX_STATES: u64 = 20_000_000;
const MAX_BYTES: u64 = 256 << 20;
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// Checks the results of the `reported` functions, if the model has a way to. Returns the functions that were checked, what
/// their results were taken to mean, and the finding.
pub(super) fn check(
    history: &History,
    reported: &BTreeSet<&str>,
    model: ModelName,
    meaning: &ModelOptions,
    options: &Options,
    is_requested: bool,
) -> Option<(&'static [&'static str], &'static str, Classified)> {
    let options = &Options {
        budget: match is_requested {
            true => options.budget.clone(),
            false => options.budget.side_budget(MAX_STATES, MAX_BYTES, TIME_LIMIT),
        },
        levels: false,
        linearizations: false,
        ..options.clone()
    };
    let initial = meaning.initial.clone().unwrap_or_default();
    match model {
        ModelName::Counter | ModelName::LinearizableCounter
            if reported.contains("increment") || reported.contains("add") =>
        {
            let sums = |returns_new_sum| Sums {
                initial: if let Value::Int(sum) = initial { sum } else { 0 },
                returns_new_sum,
                has_reads: model == ModelName::LinearizableCounter,
            };
            let mut finding = classify(history, &sums(true), options);
            if finding.verdict != Verdict::Valid {
                finding = std::cmp::min_by_key(finding, classify(history, &sums(false), options), |one| {
                    one.verdict
                });
            }
            Some((
                &["increment", "add"],
                "an increment returns the sum before or after it",
                finding,
            ))
        }
        ModelName::KeyValue | ModelName::VersionedRegister if reported.contains("delete") => {
            let cell = Cell::key_value().initial(initial).nil_read(meaning.nil_read);
            Some((
                &["delete"],
                "a delete returns whether the key existed",
                classify(history, &Deletes(cell), options),
            ))
        }
        _ => None,
    }
}

struct Sums {
    initial: i64,
    returns_new_sum: bool,
    /// Whether reads are linearizable too.
    has_reads: bool,
}

impl Model for Sums {
    type State = i128;
    /// The sum that it found, if that is known, and what it adds.
    type Action = (Option<i128>, i64);

    fn name(&self) -> &str {
        "counter with results"
    }

    fn init(&self) -> i128 {
        self.initial.into()
    }

    fn action(&self, operation: &Operation) -> Result<Option<Self::Action>, Unsupported> {
        let result = match operation.completion.value {
            Value::Int(sum) if is_ok(operation) => Some(i128::from(sum)),
            Value::Nil | Value::Bool(true) => None,
            _ if is_ok(operation) => return Err(Unsupported::value(operation)),
            _ => None,
        };
        let amount = if let Value::Int(amount) = operation.argument {
            amount
        } else {
            1
        };
        Ok(match operation.f {
            Function::Read => result.filter(|_| self.has_reads).map(|sum| (Some(sum), 0)),
            _ if operation.completion.outcome == Outcome::Fail => None,
            _ if self.returns_new_sum => Some((result.map(|sum| sum - i128::from(amount)), amount)),
            _ => Some((result, amount)),
        })
    }

    fn step(&self, sum: &i128, (found, amount): &Self::Action) -> Option<i128> {
        found
            .is_none_or(|found| found == *sum)
            .then(|| sum + i128::from(*amount))
    }

    fn describe(&self, sum: &i128) -> Value {
        i64::try_from(*sum).map_or_else(|_| Value::from(&*sum.to_string()), Value::Int)
    }

    fn explain(&self, sum: &i128, _: &Self::Action) -> String {
        format!("the sum before it is {sum}")
    }

    fn precondition(&self, (found, _): &Self::Action) -> Option<i128> {
        *found
    }

    fn pure(&self, (_, amount): &Self::Action) -> bool {
        *amount == 0
    }
}

struct Deletes(Cell);

impl Model for Deletes {
    type State = Value;
    /// Whether it found a value, if it says, and what it does.
    type Action = (Option<bool>, CellAction);

    fn name(&self) -> &str {
        "key-value with results"
    }

    fn init(&self) -> Value {
        self.0.init()
    }

    fn action(&self, operation: &Operation) -> Result<Option<Self::Action>, Unsupported> {
        let existed = match operation.completion.value {
            _ if operation.f != Function::Delete || !is_ok(operation) => None,
            Value::Bool(existed) => Some(existed),
            Value::Int(count @ (0 | 1)) => Some(count == 1),
            Value::Nil => None,
            _ => return Err(Unsupported::value(operation)),
        };
        Ok(self.0.action(operation)?.map(|action| (existed, action)))
    }

    fn step(&self, value: &Value, (existed, action): &Self::Action) -> Option<Value> {
        let fits = existed.is_none_or(|existed| existed == (*value != Value::Nil));
        self.0.step(value, action).filter(|_| fits)
    }

    fn describe(&self, value: &Value) -> Value {
        value.clone()
    }

    fn explain(&self, value: &Value, (_, action): &Self::Action) -> String {
        self.0.explain(value, action)
    }

    fn precondition(&self, (existed, action): &Self::Action) -> Option<Value> {
        self.0
            .precondition(action)
            .or((*existed == Some(false)).then_some(Value::Nil))
    }

    fn pure(&self, (existed, action): &Self::Action) -> bool {
        *existed == Some(false) || self.0.pure(action)
    }

    fn bytes(&self, value: &Value) -> usize {
        self.0.bytes(value)
    }
}
