//! Checks a history against a model.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::history::access::is_ok;
use perjury_checker::words::{capitalize, describe_call, join_with_and, short_value};
use perjury_checker::{Finding, History, Operation, Options, Outcome, Value, Verdict, linearizability};
use perjury_workloads::WRONG_MODEL;

use crate::explain::{Explanation, explain};
use crate::model::{Argument, Model};
use crate::specification::Specification;
use crate::values::{self, elements};

/// The counterexamples are the smallest among those of this many objects.
const CANDIDATES: usize = 12;

fn mistaken(found: Classified, why: &str) -> Classified {
    Finding::new(WRONG_MODEL, Verdict::Unknown, format!("{}.", capitalize(why)), "")
        .with_evidence(found.operations, Vec::new())
        .into()
}

impl Model {
    /// Checks that the operations on each key are linearizable.
    pub fn check(self: &Arc<Self>, history: &History, options: &Options) -> Classified {
        let specification = Specification::new(self);
        let search = Options {
            levels: false,
            witnesses: CANDIDATES,
            ..options.clone()
        };
        let mut found = linearizability::classify(history, &specification, &search);
        match (found.verdict, specification.failure.get()) {
            (Verdict::Valid, _) => return self.qualify(found, history),
            (_, Some(failure)) => return mistaken(found, &self.describe_failure(failure)),
            (Verdict::Unknown, None) => return found,
            (Verdict::Invalid, None) => {}
        }
        let witnesses = std::mem::take(&mut found.witnesses).into_iter();
        let mut all = Vec::from_iter(witnesses.map(|witness| explain(self, history, witness, options)));
        if let Some(why) = all.iter().find_map(|one| self.wrong_shape(history, one)) {
            return mistaken(found, &why);
        }
        all.sort_by_key(|one| (!one.has_state, one.witness.operations.len(), one.summary.len()));
        all.truncate(options.witnesses);
        if let Some(first) = all.first() {
            let scope = found.sentence.rsplit(": ").next().unwrap_or_default();
            found.sentence = format!("{} {}", first.summary, capitalize(scope));
        }
        found.witnesses = all.into_iter().map(|one| one.witness).collect();
        Classified::new(found.finding, [AnomalyKind::NoLegalOrder])
    }

    /// Says what a legal history does not show.
    fn qualify(&self, mut found: Classified, history: &History) -> Classified {
        let with = |test: fn(&Operation) -> bool| {
            BTreeSet::from_iter(
                history
                    .operations
                    .iter()
                    .filter(|one| test(one))
                    .filter_map(|one| self.index_of(&one.f)),
            )
        };
        let (succeeded, refused) = (with(is_ok), with(Operation::precondition_failed));
        let is_checked = |index: &usize| {
            self.operations[*index].has_condition() || !self.operations[*index].returns.is_empty()
        };
        if !succeeded.union(&refused).any(is_checked) {
            found.verdict = Verdict::Unknown;
            found.sentence = "Verdict unknown: no operation with `when` or `returns` completed.".to_owned();
            return found;
        }
        let untested = succeeded
            .difference(&refused)
            .map(|index| &self.operations[*index]);
        let untested = Vec::from_iter(untested.filter(|one| one.has_condition()).map(|one| &one.name));
        if !untested.is_empty() {
            found.sentence += &format!(" The history has no refusal of {}.", join_with_and(&untested));
        }
        found
    }

    /// Why the results of an operation cannot be compared with the model's, if none of them has the right shape.
    fn wrong_shape(&self, history: &History, explanation: &Explanation) -> Option<String> {
        let (call, expected) = explanation.expected.as_ref()?;
        let definition = &self.operations[call.operation];
        let calls = history
            .operations
            .iter()
            .filter(|one| is_ok(one) && self.index_of(&one.f) == Some(call.operation));
        let shape = |value: &Value| match value {
            Value::Nil => None,
            Value::Text(text) if text.is_empty() => None,
            Value::List(all) if all.is_empty() => None,
            _ => Some((matches!(value, Value::List(_)), values::fields(value).is_some())),
        };
        expected.iter().enumerate().find_map(|(index, expected)| {
            let (is_list, is_table) = shape(&values::to_history(expected))?;
            let is_table = is_table || expected.kind() == minijinja::value::ValueKind::Map;
            let parts = calls.clone().map(|one| definition.checked_parts(&one.completion.value).swap_remove(index));
            let mut parts = parts.filter_map(|part| Some((shape(&part)?, part))).peekable();
            let example = short_value(&parts.peek()?.1);
            parts.all(|(other, _)| other.0 != is_list || other.1 && !is_table).then(|| {
                format!(
                    "`{}` returns values such as {example}, which cannot be compared with {} from {}; select a field with `returns.NAME`",
                    definition.name,
                    values::show(expected),
                    self.cite(&definition.returns[index].1)
                )
            })
        })
    }

    /// Fills in the arguments that a recorder left out because an earlier call has them, such as the seats of a cancelled booking.
    ///
    /// # Errors
    /// If the other arguments of a call that may matter do not identify that call.
    pub fn complete_arguments(&self, history: &mut History) -> Result<(), String> {
        for (index, definition) in self.operations.iter().enumerate() {
            let Some(source) = definition.source else { continue };
            let mut sources = BTreeMap::<_, Vec<_>>::new();
            for one in history
                .operations
                .iter()
                .filter(|one| is_ok(one) && self.index_of(&one.f) == Some(source))
            {
                sources
                    .entry(one.key.clone())
                    .or_default()
                    .push(self.operations[source].as_source(one));
            }
            for operation in &mut history.operations {
                let mut arguments = definition.arguments.iter().zip(elements(&operation.argument));
                let lacks_one = arguments.any(|((_, argument), value)| {
                    matches!((argument, value), (Argument::Computed(_), Value::Nil))
                });
                let matters =
                    operation.completion.outcome != Outcome::Fail || operation.precondition_failed();
                let Some(given) = self
                    .invocation_of(operation)
                    .filter(|call| call.operation == index && lacks_one && matters)
                else {
                    continue;
                };
                let calls = sources.get(&operation.key).into_iter().flatten();
                let calls = calls.filter_map(|source| {
                    self.invoke(index, Some(source), 0, |at, _| given.arguments[at].clone())
                        .ok()
                });
                let mut fitting = BTreeSet::from_iter(calls.filter(|call| {
                    call.arguments
                        .iter()
                        .zip(&given.arguments)
                        .all(|(computed, given)| given.is_none() || computed == given)
                }));
                let (Some(call), true) = (fitting.pop_first(), fitting.is_empty()) else {
                    let (call, source) = (describe_call(operation, 60), &self.operations[source].name);
                    return Err(format!(
                        "`{call}` lacks an argument, and does not match exactly one successful `{source}`"
                    ));
                };
                operation.argument = Value::List(call.arguments.iter().map(values::to_history).collect());
            }
        }
        Ok(())
    }
}
