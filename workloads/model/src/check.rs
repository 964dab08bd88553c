//! Checks a history against a model.

use std::collections::BTreeSet;
use std::sync::Arc;

use minijinja::Value as Data;
use minijinja::value::ValueKind;
use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::history::access::is_ok;
use perjury_checker::words::{capitalize, join_with_and, sanitize};
use perjury_checker::{Finding, History, Operation, Options, Value, Verdict, linearizability};
use perjury_workloads::WRONG_MODEL;

use crate::explain::{Explanation, explain};
use crate::expression::Expression;
use crate::model::Model;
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

    /// Why the results of an operation cannot be compared with the model's.
    fn wrong_shape(&self, history: &History, explanation: &Explanation) -> Option<String> {
        let (call, expected) = explanation.expected.as_ref()?;
        let (definition, witness) = (&self.operations[call.operation], &explanation.witness);
        let calls = history
            .operations
            .iter()
            .filter(|one| is_ok(one) && self.index_of(&one.f) == Some(call.operation));
        let results = calls.map(|one| &one.completion.value);
        let culprit = witness
            .operations
            .iter()
            .find(|one| Some(one.id) == witness.culprit)?;
        let found = definition.checked_parts(&culprit.completion.value);
        let mut wrong = (0..expected.len()).filter(|at| !values::matches(&expected[*at], &found[*at]));
        wrong.find_map(|at| {
            let ((field, expression), expected) = (&definition.returns[at], &expected[at]);
            let mut parts = results
                .clone()
                .map(|result| definition.checked_parts(result).swap_remove(at));
            let mut tables = results.clone().filter_map(values::fields).peekable();
            let has_tables = tables.peek().is_some();
            let why = match field {
                Some(field) if has_tables && tables.all(|table| values::field(&table, field).is_none()) => {
                    format!("no result has the field {}", sanitize(field, 40))
                }
                _ if found[at] == Value::Nil => {
                    let may_be_zero = !expected.is_true()
                        && !self.initial.iter().any(Data::is_none)
                        && !parts.any(|part| values::matches(expected, &part));
                    may_be_zero.then(|| {
                        "if null means that, add a default to the result, such as `or 0`".to_owned()
                    })?
                }
                _ if self.sorts(expression) && is_permutation(expected, &found[at]) => {
                    "they differ only in their order; sort both in the same way".to_owned()
                }
                _ => has_other_shape(expected, parts)
                    .then(|| "select a field with `returns.NAME`".to_owned())?,
            };
            Some(format!(
                "`{}` returns values such as {}, which cannot be compared with {} from {}: {why}",
                definition.name,
                values::show(&values::from_history(&culprit.completion.value)),
                values::show(expected),
                self.cite(expression)
            ))
        })
    }

    /// Whether a result, or a variable in it, is sorted without a key, which makes it a set.
    fn sorts(&self, result: &Expression) -> bool {
        let changes = self.operations.iter().flat_map(|one| &one.then);
        let changes = changes.filter(|(variable, _)| result.paths.contains(&self.variables[*variable]));
        changes
            .map(|(_, change)| change)
            .chain([result])
            .any(|one| one.source.replace(' ', "").ends_with("|sort"))
    }
}

fn is_permutation(expected: &Data, result: &Value) -> bool {
    let mut left = Vec::from_iter(elements(result));
    let take = |item: Data| {
        left.iter()
            .position(|one| values::matches(&item, one))
            .map(|at| left.swap_remove(at))
            .is_some()
    };
    expected.kind() == ValueKind::Seq && values::items(expected).all(take) && left.is_empty()
}

/// Whether all results that are not empty are of another kind: a scalar, a list or a table.
fn has_other_shape(expected: &Data, results: impl Iterator<Item = Value>) -> bool {
    let empty = [Value::Nil, "".into(), Value::List([].into())];
    let mut results = results.filter(|result| !empty.contains(result)).peekable();
    results.peek().is_some()
        && results.all(|result| match (expected.kind(), &result) {
            (ValueKind::None, _) | (ValueKind::Map, Value::List(_)) => false,
            (ValueKind::Seq, Value::List(_)) => {
                values::fields(&result).is_some() && values::fields(&values::to_history(expected)).is_none()
            }
            (kind, _) => matches!(kind, ValueKind::Seq | ValueKind::Map) || matches!(result, Value::List(_)),
        })
}
