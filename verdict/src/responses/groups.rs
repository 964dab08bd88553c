//! Sorts the forms of a run into groups, within which they differ only in data.

use std::collections::{BTreeMap, BTreeSet};

use perjury_core::{History, Value};
use serde_json::Value as Json;

use super::{DATA, Form, Meaning, Responses, VARIES, is_default, is_message, is_unset, suggestion};

/// A value of a field that keeps changing is still a code if one in this many responses has it.
const FREQUENT: u64 = 5;

/// With fewer nodes, a value for each may be a leader's code and a follower's.
const MIN_NODES: usize = 3;

/// A form's flags and codes, by the expression that reads each.
pub(super) type Marks = BTreeMap<String, Json>;

/// A field with its value, or without one if it is absent.
pub(super) type Difference<'a> = (&'a str, Option<&'a Json>);

/// The responses to one request that have the same marks and meaning.
pub(super) struct Group<'a> {
    pub form: &'a Form,
    pub marks: Marks,
    pub count: u64,
    /// How many of them were to probes.
    pub probes: u64,
    pub operations: Vec<usize>,
}

impl<'a> Group<'a> {
    /// The groups of a run, the largest first.
    pub fn all(responses: &'a Responses, history: &History) -> Vec<Self> {
        let (mut groups, mut group_of) = (Vec::<Self>::new(), Vec::new());
        let (nodes, numbers) = (node_fields(responses, history), data_numbers(responses, history));
        for (seen, mut marks) in responses.forms.iter().zip(settled_marks(responses)) {
            for (path, value) in &mut marks {
                let is_data = |(other, number): &(String, Json)| {
                    other == path && (number == value || *number == VARIES)
                };
                if nodes.contains(path) || may_be_identity(value) && numbers.iter().any(is_data) {
                    *value = VARIES.into();
                }
            }
            let form = &seen.form;
            let is_same = |group: &Self| {
                is_comparable(group.form, form)
                    && group.form.is_declared == form.is_declared
                    && (group.marks == marks
                        || form.meaning == Meaning::Done && is_blank(&group.marks) && is_blank(&marks))
            };
            let index = groups.iter().position(is_same).unwrap_or(groups.len());
            groups.extend((index == groups.len()).then(|| Group {
                form,
                marks,
                count: 0,
                probes: 0,
                operations: Vec::new(),
            }));
            groups[index].count += seen.count;
            groups[index].probes += seen.probes;
            group_of.push(index);
        }
        for operation in &history.operations {
            if let Some(index) = responses.index_of(operation) {
                groups[group_of[index]].operations.push(operation.id);
            }
        }
        groups.sort_by_key(|group| u64::MAX - group.count);
        groups
    }

    /// Its fields that have other values in another group.
    pub fn differences<'g>(&'g self, other: &'g Self) -> Vec<Difference<'g>> {
        let paths = BTreeSet::from_iter(self.marks.keys().chain(other.marks.keys()));
        let all = paths
            .into_iter()
            .map(|path| (path.as_str(), self.marks.get(path)));
        all.filter(|(path, value)| other.marks.get(*path) != *value)
            .collect()
    }

    /// Whether another request got the same response. The empty value in the place of a read's result is a mark only there.
    pub fn is_response_of(&self, other: &Self) -> bool {
        let values = values_of(self.form);
        let is_mark = |(path, value): &(&String, &Json)| {
            !is_unset(value) || values.get(*path).is_none_or(|own| *own != DATA)
        };
        self.form.status == other.form.status && other.marks.iter().filter(is_mark).eq(&self.marks)
    }
}

/// Whether two forms were taken to mean the same, for the same request.
pub(super) fn is_comparable(one: &Form, other: &Form) -> bool {
    (&one.f, one.variant, one.meaning) == (&other.f, other.variant, other.meaning)
}

/// Whether a response has nothing but nulls, in any spelling.
fn is_blank(marks: &Marks) -> bool {
    let is_null = |(path, value): (&String, &Json)| value.is_null() || path == "text" && *value == "null";
    !marks.is_empty() && marks.iter().all(is_null)
}

/// Whether a value could be a term, a node's number or a process id. So could a code.
pub(super) fn may_be_identity(value: &Json) -> bool {
    *value == VARIES || value.as_i64().or_else(|| value.as_str()?.parse().ok()) > Some(0)
}

fn marks_of(form: &Form) -> Marks {
    let mut marks = values_of(form);
    marks.retain(|_, value| *value != DATA);
    marks
}

/// A form's marks, and the places of its result.
pub(super) fn values_of(form: &Form) -> Marks {
    fn add(marks: &mut Marks, path: String, value: &Json) {
        match value {
            Json::Object(fields) if !fields.is_empty() || path == "json" => {
                fields
                    .iter()
                    .for_each(|(name, value)| add(marks, suggestion::field(&path, name), value));
            }
            Json::Array(values) if !values.is_empty() => add(marks, path + "[0]", &values[0]),
            _ => drop(marks.insert(path, value.clone())),
        }
    }
    let mut marks = Marks::new();
    add(
        &mut marks,
        if form.body.is_string() { "text" } else { "json" }.to_owned(),
        &form.body,
    );
    marks.extend(
        form.location
            .as_deref()
            .map(|path| (suggestion::LOCATION.to_owned(), path.into())),
    );
    for (index, step) in form.steps.iter().enumerate() {
        add(&mut marks, format!("{}{index}", suggestion::STEP), step);
    }
    if form.is_error {
        marks.insert(
            if form.status.is_number() { "status" } else { "code" }.to_owned(),
            form.status.clone(),
        );
    }
    marks
}

/// The marks of each form. The first values of a field that turned out to keep changing are no marks.
fn settled_marks(responses: &Responses) -> Vec<Marks> {
    let all = Vec::from_iter(responses.forms.iter().map(|seen| (seen, marks_of(&seen.form))));
    let settled = all.iter().map(|(own, marks)| {
        let peers = Vec::from_iter(
            all.iter()
                .filter(|(other, _)| is_comparable(&own.form, &other.form)),
        );
        let total: u64 = peers.iter().map(|(seen, _)| seen.count).sum();
        let mut marks = marks.clone();
        for (path, value) in &mut marks {
            let count = |value: &Json| -> u64 {
                let same = peers.iter().filter(|(_, marks)| marks.get(path) == Some(value));
                same.map(|(seen, _)| seen.count).sum()
            };
            if !is_default(value)
                && !is_message(path == "text", value)
                && count(&VARIES.into()) > 0
                && count(value) * FREQUENT < total
            {
                *value = VARIES.into();
            }
        }
        marks
    });
    settled.collect()
}

/// The fields that identify the node: each node has one value, and no two have the same.
fn node_fields(responses: &Responses, history: &History) -> BTreeSet<String> {
    let pairs = history
        .operations
        .iter()
        .filter_map(|one| Some((responses.index_of(one)?, one.node.as_deref()?)));
    let mut fields = BTreeMap::<_, BTreeSet<_>>::new();
    for (index, node) in BTreeSet::from_iter(pairs) {
        for (path, value) in marks_of(&responses.forms[index].form) {
            let name = (!is_unset(&value) && !is_message(path == "text", &value)).then(|| value.to_string());
            fields.entry(path).or_default().insert((node, name));
        }
    }
    fields.retain(|_, pairs| {
        let (nodes, names): (BTreeSet<_>, BTreeSet<_>) = pairs.iter().cloned().unzip();
        pairs.len() >= MIN_NODES && [nodes.len(), names.len()] == [pairs.len(); 2] && !names.contains(&None)
    });
    fields.into_keys().collect()
}

/// The fields and numbers that came with values which workloads write. Such a number is a term or a version, not an error code.
fn data_numbers(responses: &Responses, history: &History) -> Vec<(String, Json)> {
    let results = history
        .operations
        .iter()
        .filter(|one| matches!(one.completion.value, Value::Int(1..) | Value::List(_)));
    let forms = BTreeSet::from_iter(results.filter_map(|one| responses.index_of(one)));
    let forms = forms.into_iter().map(|index| &responses.forms[index].form);
    let marks = forms
        .filter(|form| form.meaning == Meaning::Value)
        .flat_map(marks_of);
    marks.filter(|(_, value)| may_be_identity(value)).collect()
}
