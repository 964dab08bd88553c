//! Models in which increments return the sum, and deletes return whether the key existed.

use std::collections::BTreeSet;
use std::time::Duration;

use rustc_hash::FxHashSet;

use crate::anomaly::Classified;
use crate::budget::Budget;
use crate::history::access::is_ok;
use crate::history::{Function, History, Operation, Outcome, Value};
use crate::linearizability::{Options, classify};
use crate::models::sums::{self, Access};
use crate::models::{Cell, CellAction, Decision, Model, ModelName, ModelOptions, Unsupported};
use crate::verdict::Verdict;

/// The search limits, unless the user requested this check.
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
                classify(history, &Deletes::new(cell, history), options),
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
    /// The sum before the operation, if known, and the amount added.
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

    fn decide(&self, operations: &[&Operation], budget: &Budget) -> Option<Decision> {
        let mut accesses = Vec::new();
        for &operation in operations {
            let action = self.action(operation).ok()?;
            accesses.extend(action.map(|(found, amount)| Access::new(operation, found, amount)));
        }
        sums::decide(self.init(), &accesses, budget)
    }
}

struct Deletes {
    cell: Cell,
    /// The values that some operation read or expected; none if an append makes every value matter.
    observed: Option<FxHashSet<Value>>,
}

/// Replaces the values of indeterminate writes that nobody observed, so that the search treats these writes as interchangeable.
const UNOBSERVED: &str = "a value that was never read";

impl Deletes {
    fn new(cell: Cell, history: &History) -> Self {
        let (mut observed, mut has_append) = (FxHashSet::from_iter([Value::Nil]), false);
        for action in history.operations.iter().filter_map(|one| cell.action(one).ok()?) {
            match action {
                CellAction::Read(value) | CellAction::Cas(value, _) | CellAction::Differs(value) => {
                    observed.insert(value);
                }
                CellAction::Append(_) => has_append = true,
                CellAction::Write(_) | CellAction::Contradiction(_) => {}
            }
        }
        let observed = Some(observed).filter(|all| !has_append && !all.contains(&UNOBSERVED.into()));
        Deletes { cell, observed }
    }
}

impl Model for Deletes {
    type State = Value;
    /// Whether the key existed, if reported, and the action.
    type Action = (Option<bool>, CellAction);

    fn name(&self) -> &str {
        "key-value with results"
    }

    fn init(&self) -> Value {
        self.cell.init()
    }

    fn action(&self, operation: &Operation) -> Result<Option<Self::Action>, Unsupported> {
        let existed = match operation.completion.value {
            _ if operation.f != Function::Delete || !is_ok(operation) => None,
            Value::Bool(existed) => Some(existed),
            Value::Int(count @ (0 | 1)) => Some(count == 1),
            Value::Nil => None,
            _ => return Err(Unsupported::value(operation)),
        };
        let is_unobserved = |value: &Value| self.observed.as_ref().is_some_and(|all| !all.contains(value));
        Ok(self.cell.action(operation)?.map(|action| match &action {
            CellAction::Write(value) if !is_ok(operation) && is_unobserved(value) => {
                (None, CellAction::Write(UNOBSERVED.into()))
            }
            _ => (existed, action),
        }))
    }

    fn step(&self, value: &Value, (existed, action): &Self::Action) -> Option<Value> {
        let fits = existed.is_none_or(|existed| existed == (*value != Value::Nil));
        self.cell.step(value, action).filter(|_| fits)
    }

    fn describe(&self, value: &Value) -> Value {
        value.clone()
    }

    fn explain(&self, value: &Value, (_, action): &Self::Action) -> String {
        self.cell.explain(value, action)
    }

    fn precondition(&self, (existed, action): &Self::Action) -> Option<Value> {
        self.cell
            .precondition(action)
            .or((*existed == Some(false)).then_some(Value::Nil))
    }

    fn pure(&self, (existed, action): &Self::Action) -> bool {
        *existed == Some(false) || self.cell.pure(action)
    }

    fn blind(&self, (existed, action): &Self::Action) -> bool {
        existed.is_none() && self.cell.blind(action)
    }

    fn bytes(&self, value: &Value) -> usize {
        self.cell.bytes(value)
    }
}
