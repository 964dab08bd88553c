//! A parsed model, and what it says about one call in one state.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::Value as Data;
use perjury_core::history::ACKNOWLEDGED;
use perjury_core::history::access::elements_of;
use perjury_core::history::names::parse_function;
use perjury_core::words::{join_with_and, sanitize};
use perjury_core::{Function, Operation, Outcome, Value};
use serde_json::Value as Json;

use crate::expression::{Expression, describe_error};
use crate::numbers;
use crate::values::{self, show};

/// The operation that creates an object, unless the model has one of this name.
pub const CREATE: &str = "create";

/// The variable for an integer that no other call has.
pub(crate) const UNIQUE: &str = "unique";

/// The variable for the result that the system chose, and the attribute for that of an earlier call.
pub(crate) const RESULT: &str = "result";

/// The values of a model's variables.
pub(crate) type State = Vec<Data>;

/// A `[model.NAME]` table.
#[derive(Clone, Debug)]
pub struct Model {
    /// Its name, which is also that of its workload.
    pub name: String,
    /// The file, for messages.
    pub file: String,
    /// The line on which it begins.
    pub line: usize,
    /// The file's text, with all lines blank that belong to no model.
    pub text: String,
    /// The operations, in the order of the file.
    pub operations: Vec<Definition>,
    pub(crate) variables: Vec<String>,
    pub(crate) initial: State,
    /// How many contending calls an object gets.
    pub(crate) lifetime: usize,
}

/// One of a model's operations.
#[derive(Clone, Debug, Default)]
pub struct Definition {
    /// Its name.
    pub name: String,
    /// The line on which it begins.
    pub line: usize,
    pub(crate) arguments: Vec<(String, Argument)>,
    pub(crate) when: Option<Expression>,
    /// The results that the system may choose from.
    pub(crate) choices: Option<Expression>,
    /// The indexes of the variables that it changes, with their new values.
    pub(crate) then: Vec<(usize, Expression)>,
    /// The whole result, or some of its fields.
    pub(crate) returns: Vec<(Option<String>, Expression)>,
    pub(crate) weight: usize,
    /// Whether an argument without choices stays a string if it looks like a fraction.
    pub(crate) keeps_strings: bool,
    /// The index of the operation from whose earlier call it takes arguments.
    pub(crate) source: Option<usize>,
    /// Whether an argument of some operation needs its result.
    pub(crate) has_used_result: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Argument {
    /// Empty in a model that is only for recorded histories.
    Choices(Vec<Data>),
    Computed(Expression),
}

/// An operation with its arguments.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Invocation {
    pub operation: usize,
    pub arguments: Vec<Data>,
}

/// A recorded call as the checker takes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    /// With the checked parts of its result, and with all of a result that the system chose. An indeterminate call has neither.
    Accepted(Invocation, Vec<Value>, Option<Value>),
    Refused(Invocation),
    OtherState,
}

/// An expression that could not be evaluated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Failure {
    pub line: usize,
    pub message: String,
    /// The call for which it was evaluated, as messages show it.
    pub call: Option<String>,
}

impl Failure {
    pub fn new(expression: &Expression, error: &minijinja::Error, circumstances: &str) -> Self {
        let (source, error) = (
            sanitize(&expression.source, 120),
            sanitize(&describe_error(error), 200),
        );
        Failure {
            line: expression.line,
            message: format!("cannot evaluate `{source}` {circumstances}: {error}"),
            call: None,
        }
    }
}

impl Definition {
    /// The names of its arguments.
    pub fn argument_names(&self) -> impl Iterator<Item = &str> {
        self.arguments.iter().map(|(name, _)| name.as_str())
    }

    /// The names of the arguments that an expression gives.
    pub fn computed_arguments(&self) -> impl Iterator<Item = &str> {
        let computed = self
            .arguments
            .iter()
            .filter(|(_, one)| matches!(one, Argument::Computed(_)));
        computed.map(|(name, _)| name.as_str())
    }

    /// The names of the arguments that `unique` makes different in every call.
    pub fn unique_arguments(&self) -> impl Iterator<Item = &str> {
        // A remainder by a round number repeats among the large ones.
        let numbers = (0..100).chain((2..10).map(|exponent| 10_i64.pow(exponent)));
        let calls = Vec::from_iter(numbers.map(|number| {
            let mut bound = BTreeMap::from([(UNIQUE, Data::from(number))]);
            for (name, argument) in &self.arguments {
                let value = match argument {
                    Argument::Choices(all) => all.first().cloned(),
                    Argument::Computed(expression) => expression.evaluate(&bound.clone().into()).ok(),
                };
                // One from an earlier call may be the same each time.
                bound.insert(name, value.unwrap_or(1.into()));
            }
            bound
        }));
        self.argument_names().filter(move |name| {
            BTreeSet::from_iter(calls.iter().map(|call| call.get(name))).len() == calls.len()
        })
    }

    /// Whether a test can choose its arguments.
    pub fn has_values(&self) -> bool {
        !self
            .arguments
            .iter()
            .any(|(_, one)| matches!(one, Argument::Choices(all) if all.is_empty()))
    }

    /// Whether it takes arguments from an earlier call, which may identify its object.
    pub fn has_source(&self) -> bool {
        self.source.is_some()
    }

    /// Whether it can be refused.
    pub fn has_condition(&self) -> bool {
        self.when.is_some() || self.choices.is_some()
    }

    /// Whether it has a condition that the state and the arguments decide alone, so that a client has to recognize a refusal.
    pub fn needs_refusal(&self) -> bool {
        self.when.as_ref().is_some_and(|when| !when.uses(RESULT))
    }

    /// Whether the system chooses its result.
    pub(crate) fn chooses(&self) -> bool {
        self.choices.is_some() || self.uses(RESULT)
    }

    /// Whether any of its expressions reads a variable.
    pub(crate) fn uses(&self, name: &str) -> bool {
        let changes = self.then.iter().map(|(_, change)| change);
        let results = self.returns.iter().map(|(_, part)| part);
        changes
            .chain(results)
            .chain(&self.when)
            .chain(&self.choices)
            .any(|one| one.uses(name))
    }

    /// Whether a result can make it illegal.
    pub(crate) fn checks_result(&self) -> bool {
        !self.returns.is_empty() || self.chooses()
    }

    /// Whether it only reports on the state.
    pub fn is_read(&self) -> bool {
        self.then.is_empty() && self.checks_result()
    }

    /// Whether the model needs its result.
    pub fn has_result(&self) -> bool {
        self.checks_result() || self.has_used_result
    }

    /// A client's result, as the history has it.
    pub fn history_result(&self, result: &Json) -> Value {
        match self.has_result() {
            true => values::from_json(result),
            false => ACKNOWLEDGED.into(),
        }
    }

    /// The arguments of a call by their names, for a client.
    pub fn named_arguments(&self, value: &Json) -> serde_json::Map<String, Json> {
        let arguments = self.bind(&values::from_json(value));
        let values = arguments
            .iter()
            .map(|one| serde_json::to_value(one).unwrap_or_default());
        self.argument_names().map(str::to_owned).zip(values).collect()
    }

    /// The arguments in a history's value. The choices say what the history cannot, such as whether `"1"` is a number.
    pub(crate) fn bind(&self, value: &Value) -> Vec<Data> {
        let bind = |((_, argument), value): (&(String, Argument), &Value)| {
            let choices = match argument {
                Argument::Choices(choices) => &choices[..],
                Argument::Computed(_) => &[],
            };
            match value {
                Value::Text(text)
                    if (self.keeps_strings || !choices.is_empty())
                        && choices.iter().all(|one| one.as_str().is_some()) =>
                {
                    Data::from(&**text)
                }
                Value::Text(text)
                    if !choices.is_empty()
                        && choices.iter().all(Data::is_number)
                        && let Some(number) = numbers::parse_exact(text) =>
                {
                    number
                }
                _ => {
                    let choice = choices.iter().find(|one| values::to_history(one) == *value);
                    choice.cloned().unwrap_or_else(|| values::from_history(value))
                }
            }
        };
        self.arguments.iter().zip(elements_of(value)).map(bind).collect()
    }

    /// What later calls can use of a successful one.
    pub(crate) fn as_source(&self, operation: &Operation) -> Data {
        let result = (RESULT, values::from_history(&operation.completion.value));
        Data::from_pairs(
            self.argument_names()
                .zip(self.bind(&operation.argument))
                .chain([result]),
        )
    }

    /// The checked parts of a result, in the order of `returns`.
    pub(crate) fn checked_parts(&self, result: &Value) -> Vec<Value> {
        let part = |(field, _): &(Option<String>, _)| {
            // A history does not distinguish an empty table from an empty list.
            let fields = values::fields(result).or((*result == Value::List([].into())).then(Vec::new));
            let Some((field, fields)) = field.as_ref().zip(fields) else {
                return result.clone();
            };
            values::nested_field(&fields, field).map_or("".into(), Value::clone)
        };
        self.returns.iter().map(part).collect()
    }

    /// Such parts for a message.
    pub(crate) fn show_result(&self, parts: &[Data]) -> String {
        let shown = self
            .returns
            .iter()
            .zip(parts)
            .map(|((field, _), part)| match field {
                Some(field) => format!("{} {}", sanitize(field, 40), show(part)),
                None => show(part),
            });
        join_with_and(&Vec::from_iter(shown))
    }

    /// `succeeded`, `returned 3` or `was refused`.
    pub(crate) fn describe_outcome(&self, operation: &Operation) -> String {
        match operation.completion.outcome {
            Outcome::Ok if self.chooses() => {
                format!(
                    "returned {}",
                    show(&values::from_history(&operation.completion.value))
                )
            }
            Outcome::Ok if self.returns.is_empty() => "succeeded".to_owned(),
            Outcome::Ok => {
                let parts = self.checked_parts(&operation.completion.value);
                format!(
                    "returned {}",
                    self.show_result(&Vec::from_iter(parts.iter().map(values::from_history)))
                )
            }
            Outcome::Fail if operation.precondition_failed() => "was refused".to_owned(),
            Outcome::Fail => "failed".to_owned(),
            Outcome::Info => "was indeterminate".to_owned(),
        }
    }
}

impl Model {
    /// The operation with this name.
    pub fn operation(&self, name: &str) -> Option<&Definition> {
        self.operations.iter().find(|one| one.name == name)
    }

    /// The operation from whose earlier call this one takes arguments.
    pub fn source_of(&self, name: &str) -> Option<&Definition> {
        self.operations.get(self.operation(name)?.source?)
    }

    /// The arguments of one call of an operation, unless they need an earlier call.
    pub fn example_arguments(&self, name: &str) -> Option<Data> {
        let index = self
            .operations
            .iter()
            .position(|one| one.name == name && one.has_values())?;
        let call = self
            .invoke(index, None, 1, |_, choices| choices[0].clone())
            .ok()?;
        Some(Data::from_pairs(
            self.operations[index].argument_names().zip(call.arguments),
        ))
    }

    pub(crate) fn count_updates(&self) -> usize {
        self.operations.iter().filter(|one| !one.is_read()).count()
    }

    /// Whether an object can come to refuse updates for good: nothing unconditional changes what they change.
    pub(crate) fn can_run_out(&self) -> bool {
        let changed = |has_condition| {
            let updates = self
                .operations
                .iter()
                .filter(move |one| one.has_condition() == has_condition);
            updates.flat_map(|one| &one.then).map(|(variable, _)| variable)
        };
        changed(true).any(|variable| changed(false).all(|other| other != variable))
    }

    /// The readers of files replace some names, such as `get` with `read`.
    pub(crate) fn index_of(&self, f: &Function) -> Option<usize> {
        let mut all = self.operations.iter();
        let exact = all.clone().position(|one| one.name == f.name());
        exact.or_else(|| all.position(|one| parse_function(&one.name.as_str().into()) == *f))
    }

    /// `None` if the model has no such operation, or not with such arguments.
    pub(crate) fn invocation_of(&self, recorded: &Operation) -> Option<Invocation> {
        let operation = self.index_of(&recorded.f)?;
        let definition = &self.operations[operation];
        let given = elements_of(&recorded.argument);
        let mut pairs = definition.arguments.iter().zip(given);
        let is_misread = pairs.any(|((_, argument), value)| match (argument, value) {
            (Argument::Choices(all), Value::List(_)) => {
                !all.is_empty() && all.iter().all(|one| one.as_object().is_none())
            }
            _ => false,
        });
        (definition.arguments.len() == given.len() && !is_misread).then(|| Invocation {
            operation,
            arguments: definition.bind(&recorded.argument),
        })
    }

    /// Builds a call. `choose` gets the position of an argument and its choices, and `source` is the earlier call.
    pub(crate) fn invoke(
        &self,
        operation: usize,
        source: Option<&Data>,
        unique: usize,
        mut choose: impl FnMut(usize, &[Data]) -> Data,
    ) -> Result<Invocation, Failure> {
        let (definition, mut arguments) = (&self.operations[operation], Vec::<Data>::new());
        let earlier = definition
            .source
            .map(|index| self.operations[index].name.as_str())
            .zip(source.cloned());
        for (position, (_, argument)) in definition.arguments.iter().enumerate() {
            arguments.push(match argument {
                Argument::Choices(choices) => choose(position, choices),
                Argument::Computed(expression) => {
                    let known = definition.argument_names().zip(arguments.iter().cloned());
                    let context =
                        Data::from_pairs(known.chain(earlier.clone()).chain([(UNIQUE, unique.into())]));
                    expression.evaluate(&context).map_err(|error| {
                        Failure::new(expression, &error, &format!("for {}", show(&context)))
                    })?
                }
            });
        }
        Ok(Invocation { operation, arguments })
    }

    /// `withdraw(amount=2)`.
    pub(crate) fn show_call(&self, call: &Invocation) -> String {
        let named = self.operations[call.operation]
            .arguments
            .iter()
            .zip(&call.arguments);
        let arguments = Vec::from_iter(named.map(|((name, _), value)| format!("{name}={}", show(value))));
        format!(
            "{}({})",
            self.operations[call.operation].name,
            arguments.join(", ")
        )
    }

    /// `the balance was 3`, or `the state was left = 2, sold = 3`.
    pub(crate) fn show_state(&self, state: &State) -> String {
        if let ([name], [value]) = (&self.variables[..], &state[..])
            && !name.ends_with('s')
            && value.is_number()
        {
            return format!("the {name} was {}", show(value));
        }
        let parts = self
            .variables
            .iter()
            .zip(state)
            .map(|(name, value)| format!("{name} = {}", show(value)));
        format!("the state was {}", Vec::from_iter(parts).join(", "))
    }

    /// An expression with its location.
    pub(crate) fn cite(&self, expression: &Expression) -> String {
        format!(
            "`{}` ({}:{})",
            sanitize(&expression.source, 120),
            self.file,
            expression.line
        )
    }

    pub(crate) fn describe_failure(&self, failure: &Failure) -> String {
        format!(
            "the model has an error at {}:{}: {}",
            self.file, failure.line, failure.message
        )
    }
}
