//! Decides what omitted values and zero values stand for.
//!
//! A recorder in Go writes `""` or 0 for an absent key, or omits the field, and it may do the same for a real zero. If a file cannot
//! distinguish the two, the history does not either: keys start at the zero value, and a delete writes it.

use rustc_hash::FxHashSet;

use super::doubt::Doubt;
use super::names::{self, Flag};
use super::paths::Paths;
use super::plan::{Plan, Use};
use super::survey::Survey;
use crate::formats::fields::{Role, argument};
use crate::formats::marks::{Meaning, Signal};
use crate::formats::options::same_name;
use crate::formats::scan::Datum;
use crate::formats::values::{elements, entries, quote, to_text};
use crate::formats::{RawHistory, ReadOptions};
use crate::history::access::first_acknowledgements;
use crate::history::{Function, Operation, Outcome, Value};

/// Stand-ins for the result of a read that found nothing, and for a value that the record lacks. [`resolve`] replaces them.
pub(super) const ABSENT: &str = "\0\u{fffe}absent";
pub(super) const OMITTED: &str = "\0\u{fffe}omitted";

fn is(value: &Value, wanted: &str) -> bool {
    matches!(value, Value::Text(text) if **text == *wanted)
}

fn is_empty(value: &Value) -> bool {
    *value == Value::Nil || is(value, ABSENT) || is(value, OMITTED)
}

fn written(operation: &Operation) -> Option<&Value> {
    match operation.f {
        Function::Write | Function::Append => Some(&operation.argument),
        Function::Cas => elements(&operation.argument).last(),
        _ => None,
    }
}

fn result(operation: &Operation) -> Option<&Value> {
    (operation.f == Function::Read && operation.completion.outcome == Outcome::Ok)
        .then_some(&operation.completion.value)
}

/// How a file records its values.
pub(super) struct Conventions<'c> {
    pub options: &'c ReadOptions,
    /// The fields of a read's result and of a write's value.
    pub result_path: &'c str,
    pub value_path: &'c str,
    /// Whether reads have a field such as `found`.
    pub has_flag: bool,
    /// Whether updates have words such as `ok` in the field of a read's result.
    pub has_outcome_words: bool,
    /// Whether the user could have given an initial value, and did not.
    pub lacks_initial: bool,
    pub initial: Option<&'c Value>,
}

impl Conventions<'_> {
    /// The outcome that the user has given to a value of a field.
    fn mark(&self, f: &Function, path: &str, value: &Value) -> Option<Signal> {
        let text = to_text(value);
        let datum = if is_empty(value) {
            Datum::Nil
        } else {
            Datum::Text(text.as_bytes())
        };
        self.options.marks.iter().find_map(|mark| match mark.meaning {
            Meaning::Outcome(signal)
                if same_name(&mark.path, path) && mark.applies_to(Some(f)) && mark.matches(datum) =>
            {
                Some(signal)
            }
            _ => None,
        })
    }

    fn mark_of_result(&self, value: &Value) -> Option<Signal> {
        self.mark(&Function::Read, self.result_path, value)
    }
}

/// Replaces the stand-ins. Returns whether any successful read may have found nothing, and what remains in doubt.
pub(super) fn resolve(raw: &mut RawHistory, file: &Conventions) -> (bool, Option<Doubt>) {
    let operations = &raw.sequenced.history.operations;
    let (writes, reads) = (
        operations.iter().filter_map(written),
        operations.iter().filter_map(result),
    );
    let has_appends = operations.iter().any(|one| one.f == Function::Append);
    let has_lists = reads.clone().any(|value| matches!(value, Value::List(_)));
    let is_register = !(has_appends && has_lists)
        && operations
            .iter()
            .all(|one| written(one).is_some() || matches!(one.f, Function::Read | Function::Delete));
    let zero = match reads.clone().chain(writes.clone()).find(|value| !is_empty(value)) {
        Some(Value::Int(_)) => Value::Int(0),
        Some(Value::Text(_)) => Value::from(""),
        Some(Value::Bool(_)) => Value::Bool(false),
        Some(Value::List(_)) if !is_register => Value::from(Vec::new()),
        _ => Value::Nil,
    };
    let (reads_absent, reads_omitted) = (
        reads.clone().any(|value| is(value, ABSENT)),
        reads.clone().any(|value| is(value, OMITTED)),
    );
    let (reads_null, reads_zero) = (
        reads.clone().any(|value| *value == Value::Nil),
        reads.clone().any(|value| *value == zero),
    );
    let marks_absence = file
        .options
        .marks
        .iter()
        .any(|mark| mark.meaning == Meaning::Outcome(Signal::Absent));
    let states_absence =
        reads_absent || reads_null || file.has_flag || marks_absence || reads_omitted && reads_zero;
    let is_omitted = |one: &&Operation| written(one).is_some_and(|value| is(value, OMITTED));
    let valueless = operations
        .iter()
        .filter(is_omitted)
        .find(|one| one.completion.outcome != Outcome::Info);
    let is_declared_zero = file.mark(&Function::Write, file.value_path, &Value::Nil) == Some(Signal::Ok);
    let omits_zero = valueless.is_some() || is_declared_zero && operations.iter().any(|one| is_omitted(&one));
    let writes_zero = omits_zero || writes.clone().any(|value| *value == zero);
    let is_text = zero == Value::from("");
    let merges = is_register
        && zero != Value::Nil
        && match file.mark_of_result(&zero) {
            _ if has_appends && is_text => true,
            Some(signal) => signal == Signal::Absent && writes_zero,
            None if file.mark_of_result(&Value::Nil) == Some(Signal::Absent) => omits_zero && !reads_zero,
            None => {
                !states_absence
                    && if writes_zero {
                        reads_omitted
                    } else {
                        reads_zero && is_text
                    }
            }
        };
    // A delete that became a write would lose its result.
    let has_result = |one: &Operation| one.f == Function::Delete && one.completion.value != Value::Nil;
    let zero_is_nil = merges && !writes_zero && file.initial.is_none() && operations.iter().any(has_result);
    let (merges, states_absence) = (merges && !zero_is_nil, states_absence || zero_is_nil);
    if merges && operations.iter().any(has_result) {
        raw.notes.unused_fields.push("results of delete".to_owned());
    }
    let omitted_is_zero =
        merges || writes_zero && !reads_zero || file.mark_of_result(&Value::Nil) == Some(Signal::Ok);
    let line = |one: &Operation| raw.sequenced.invocation_line(one.id);
    let doubt = if let Some(write) =
        valueless.filter(|_| !merges && !is_declared_zero && !reads_zero && !reads_omitted)
    {
        let doubt = Doubt::new(
            line(write),
            format!("this {} lacks the field {}", write.f, quote(file.value_path)),
        );
        let doubt = doubt.or_mark("it wrote a zero value", "write.ok", file.value_path, "null");
        Some(doubt.or_mark("it deleted the key", "write.delete", file.value_path, "null"))
    } else if is_register && (!file.has_flag || !reads_omitted || omitted_is_zero) {
        unclear_result(raw, file, states_absence || merges)
    } else {
        let read = operations
            .iter()
            .find(|one| !omitted_is_zero && result(one).is_some_and(|value| is(value, OMITTED)));
        read.map(|read| {
            let doubt = Doubt::new(
                line(read),
                format!("this read lacks the field {}", quote(file.result_path)),
            );
            doubt.or_outcomes(&read.f, file.result_path, "null")
        })
    };
    let doubt = doubt.or_else(|| unclear_dequeue(raw, file));
    let zero_if = |condition: bool| if condition { zero.clone() } else { Value::Nil };
    let has_zero = merges || writes_zero || file.initial == Some(&zero);
    let expects_nothing =
        !has_zero && (!reads_zero || zero_is_nil) && (states_absence || reads_omitted || is_text);
    for operation in &mut raw.sequenced.history.operations {
        let is_read = operation.f == Function::Read;
        // A comparison with a zero value may also have failed because the key was absent.
        let expects_nothing = expects_nothing && operation.completion.outcome != Outcome::Fail;
        let replace = |value: &Value| match value {
            _ if zero_is_nil && *value == zero => Value::Nil,
            _ if is(value, ABSENT) => zero_if(merges || is_read && !is_register),
            _ if is(value, OMITTED) => zero_if(if is_read { omitted_is_zero } else { omits_zero }),
            _ => value.clone(),
        };
        for value in [&mut operation.argument, &mut operation.completion.value] {
            *value = match (&operation.f, elements(value)) {
                (Function::Cas, [old, new]) if is(old, OMITTED) => vec![
                    zero_if(
                        has_zero
                            || reads_zero && !zero_is_nil
                            || operation.completion.outcome == Outcome::Fail,
                    ),
                    replace(new),
                ]
                .into(),
                (Function::Cas, [old, new]) if *old == Value::Nil || *old == zero && expects_nothing => {
                    vec![zero_if(merges), replace(new)].into()
                }
                (Function::Cas, [old, new]) => vec![old.clone(), replace(new)].into(),
                (Function::Delete, _) if merges => zero.clone(),
                _ => replace(value),
            };
        }
        if merges && operation.f == Function::Delete {
            operation.f = Function::Write;
        }
    }
    raw.mapped.nil_is_absent =
        (reads_absent || zero_is_nil) && !reads_null && (!reads_omitted || omitted_is_zero);
    raw.notes.absent_value = (merges || zero_is_nil).then(|| zero.clone());
    raw.mapped.initial = merges.then_some(zero);
    (
        reads_absent || reads_null || reads_omitted || reads_zero && !writes_zero,
        doubt,
    )
}

/// The first read whose result may be the recorder's way to say "not found" or "failed".
fn unclear_result(raw: &RawHistory, file: &Conventions, states_absence: bool) -> Option<Doubt> {
    let operations = &raw.sequenced.history.operations;
    let values = FxHashSet::from_iter(operations.iter().filter_map(written));
    let has_documents = values.iter().any(|value| matches!(value, Value::List(_)));
    let has_appends = operations.iter().any(|one| one.f == Function::Append);
    let deleted = FxHashSet::from_iter(
        operations
            .iter()
            .filter(|one| one.f == Function::Delete)
            .map(|one| &one.key),
    );
    let may_be_outcome = |text: &str| {
        names::suggests_failure(text)
            || text
                .split_once(':')
                .is_some_and(|(tag, _)| names::signal(Datum::Text(tag.as_bytes())).is_some())
            || file.has_outcome_words && !text.contains(|c: char| c.is_ascii_digit())
    };
    let filled_at = first_acknowledgements(operations.iter().filter(|one| written(one).is_some()));
    operations.iter().find_map(|read| {
        let value = result(read).filter(|value| !is_empty(value))?;
        let is_unwritten = !values.contains(value) && !is(value, "");
        let may_be_initial =
            file.lacks_initial && filled_at.get(&read.key).is_none_or(|at| read.invoked.index < *at);
        let may_be_absent = !states_absence && (may_be_initial || deleted.contains(&read.key));
        let is_unclear = match value {
            Value::Int(0 | -1) | Value::Bool(false) => may_be_absent,
            Value::Text(text) if is_unwritten && !has_appends && may_be_outcome(text) => true,
            Value::Text(text) => {
                may_be_absent
                    && (text.is_empty()
                        || is_unwritten
                            && (names::suggests_absence(text) || !text.contains(char::is_alphanumeric)))
            }
            Value::List(_) => {
                !has_documents
                    && !values.is_empty()
                    && read.key.is_some()
                    && !entries(value).any(|(name, _)| name == "value")
            }
            _ => false,
        };
        if !is_unclear || file.mark_of_result(value).is_some() {
            return None;
        }
        let (path, text) = (file.result_path, to_text(value));
        let problem = format!(
            "the field {} of this read is {}, which may not be a value of the store",
            quote(path),
            quote(&text)
        );
        let doubt = Doubt::new(raw.sequenced.invocation_line(read.id), problem);
        Some(match (value, serde_json::to_string(value)) {
            (Value::List(_), _) => {
                let part = entries(value).next().map_or("0", |(name, _)| name);
                doubt
                    .or_field("this part is the value", "read.output", &format!("{path}.{part}"))
                    .or_mark("all of it is", "read.ok", path, "*")
            }
            (_, Ok(json)) if may_be_initial && deleted.is_empty() && !may_be_outcome(&text) => doubt
                .or(
                    "it is the initial value",
                    format!("--initial {}", argument(&json)),
                )
                .or_outcomes(&read.f, path, &text),
            _ => doubt.or_outcomes(&read.f, path, &text),
        })
    })
}

/// A recorder that omits false flags shows no `swapped` at all until a comparison succeeds.
pub(super) fn omitted_mismatch(
    raw: &RawHistory,
    paths: &Paths,
    survey: &Survey,
    plans: &[Plan],
) -> Option<Doubt> {
    let at = survey.position(Some(&Function::Cas), false)?;
    let (class, operations) = (&survey.classes[at], &raw.sequenced.history.operations);
    let omits_false = |path: usize| {
        plans
            .iter()
            .any(|plan| matches!(plan.uses[path], Use::Flag(_) | Use::Role(Role::Status)))
            && survey.omits_zero(path)
            && survey
                .classes
                .iter()
                .any(|other| other.counts[path].is_flag() && other.counts[path].named < other.records)
    };
    let is_stated = class.counts.iter().any(|counts| counts.bools == class.records)
        || plans[at].uses.contains(&Use::Flag(Flag::Swapped))
        || plans[at].paths_of(Role::Output).next().is_some();
    let path = &paths.all[plans[at].paths_of(Role::Value).next()?];
    let is_marked = !path.marks.is_empty()
        || paths
            .options
            .marks
            .iter()
            .any(|mark| mark.meaning == Meaning::Outcome(Signal::Mismatch));
    if is_stated || is_marked || !(1..paths.all.len()).any(omits_false) {
        return None;
    }
    let read = FxHashSet::from_iter(operations.iter().filter_map(|one| Some((&one.key, result(one)?))));
    let put = FxHashSet::from_iter(
        operations
            .iter()
            .filter(|one| one.f == Function::Write)
            .map(|one| (&one.key, &one.argument)),
    );
    let read = &read - &put;
    let mut swaps = operations
        .iter()
        .filter(|one| one.f == Function::Cas && one.completion.outcome != Outcome::Info);
    let first = swaps.clone().next()?;
    let shows_outcome = |one: &Operation| {
        one.completion.outcome == Outcome::Fail
            || written(one).is_some_and(|new| read.contains(&(&one.key, new)))
    };
    (!swaps.any(shows_outcome)).then(|| {
        let problem = "the file omits false flags, and no compare-and-set has a flag such as \"swapped\"";
        Doubt::new(raw.sequenced.invocation_line(first.id), problem.to_owned())
            .or_mark("all comparisons failed", "mismatch", "swapped", "false")
            .or_mark("they succeeded", "cas.ok", &path.text, "*")
    })
}

/// The first dequeue whose result may be the recorder's way to say "empty", if the file has no other.
fn unclear_dequeue(raw: &RawHistory, file: &Conventions) -> Option<Doubt> {
    let operations = raw.sequenced.history.operations.iter();
    let is_dequeue = |one: &&Operation| matches!(one.f.name(), "dequeue" | "pop");
    let mut dequeues = operations
        .clone()
        .filter(is_dequeue)
        .filter(|one| one.completion.outcome == Outcome::Ok)
        .peekable();
    if dequeues.peek().is_none() || dequeues.clone().any(|one| is_empty(&one.completion.value)) {
        return None;
    }
    let added = FxHashSet::from_iter(operations.filter(|one| !is_dequeue(one)).map(|one| &one.argument));
    let first = dequeues.find(|one| {
        let value = &one.completion.value;
        !added.contains(value)
            && file.mark(&one.f, file.result_path, value).is_none()
            && (matches!(value, Value::Int(0 | -1))
                || matches!(value, Value::Text(text) if names::suggests_absence(text)))
    })?;
    let (f, text) = (&first.f, to_text(&first.completion.value));
    let problem = format!(
        "the field {} of this {f} is {}, which may not be an element",
        quote(file.result_path),
        quote(&text)
    );
    Some(Doubt::new(raw.sequenced.invocation_line(first.id), problem).or_outcomes(f, file.result_path, &text))
}

/// Takes a field such as `initial` as the initial value of registers, if it is 0 or was read, and no key was found absent.
pub(super) fn confirm_initial(raw: &RawHistory, path: &str, value: Value) -> (Option<Value>, Option<Doubt>) {
    let operations = &raw.sequenced.history.operations;
    let are_registers = operations.iter().all(|one| {
        matches!(
            one.f,
            Function::Read | Function::Write | Function::Cas | Function::Delete
        )
    });
    let mut results = operations.iter().filter_map(result);
    let is_plausible = value == Value::Int(0) || results.clone().any(|result| *result == value);
    if are_registers && is_plausible && !results.any(is_empty) {
        return (Some(value), None);
    }
    let doubt = Doubt::new(
        1,
        format!(
            "the field {} is not used, but may hold the initial value",
            quote(path)
        ),
    );
    let option = format!(
        "--initial {}",
        argument(&serde_json::to_string(&value).unwrap_or_default())
    );
    (None, Some(doubt.or("it does", option).or_ignore(path)))
}
