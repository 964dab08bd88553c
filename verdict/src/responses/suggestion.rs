//! Writes an `ok` that rejects the unusual forms of responses, and accepts all others.

use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::comparison::{Difference, Group};
use super::{DATA, MASK, VARIES};

/// The expression that reads a field.
pub(super) fn field(path: &str, name: &str) -> String {
    let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    match is_word {
        true => format!("{path}.{name}"),
        false => format!("{path}[{}]", Json::from(name)),
    }
}

/// Whether a character of a form's text is also in each of its responses, and needs no escape.
fn is_plain(letter: char) -> bool {
    !letter.is_control()
        && !"'\\".contains(letter)
        && ![DATA, MASK, VARIES].iter().any(|one| one.starts_with(letter))
}

/// A value in the syntax of expressions, unless it has a placeholder.
fn literal(value: &Json) -> Option<String> {
    match value {
        Json::Null => Some("none".to_owned()),
        Json::String(text) => text.chars().all(is_plain).then(|| format!("'{text}'")),
        other => Some(other.to_string()),
    }
}

/// A condition that accepts only the values which these groups have, so that it also rejects errors that were not seen.
fn accept_only(path: &str, others: &[&Group<'_>]) -> Option<String> {
    let values = others.iter().map(|other| other.marks.get(path));
    let literals = Vec::from_iter(
        values
            .clone()
            .flatten()
            .map(literal)
            .collect::<Option<BTreeSet<_>>>()?,
    );
    let subject = match literals.first() {
        _ if path == "text" && values.clone().all(|value| value.is_some()) => "text|trim".to_owned(),
        _ if !path.starts_with("json") || path == "json" => return None,
        None => return Some(format!("{path} is undefined")),
        Some(first) => format!("{path}|default({first})"),
    };
    Some(match &literals[..] {
        [only] => format!("{subject} == {only}"),
        _ => format!("{subject} in [{}]", literals.join(", ")),
    })
}

/// A condition that rejects a difference, and accepts these groups.
fn reject((path, value): Difference<'_>, others: &[&Group<'_>]) -> Option<String> {
    if path.contains(MASK) || others.iter().any(|other| other.marks.get(path) == value) {
        return None;
    }
    let Some(value) = value else {
        return path.starts_with("json").then(|| format!("{path} is defined"));
    };
    let subject = if path == "text" { "text|trim" } else { path };
    let by_words = || {
        let words = value
            .as_str()?
            .split(|letter| !is_plain(letter))
            .map(str::trim)
            .max_by_key(|words| words.len())?;
        let is_distinct = others
            .iter()
            .all(|other| !other.form.body.to_string().contains(words));
        is_distinct.then(|| format!("'{words}' not in {path}|string"))
    };
    accept_only(path, others)
        .or_else(|| Some(format!("{subject} != {}", literal(value)?)))
        .or_else(by_words)
}

/// A condition that rejects a group by one of its differences, for all operations if it can.
pub(super) fn condition(
    group: &Group<'_>,
    differences: &[Difference<'_>],
    others: &[&Group<'_>],
) -> Option<String> {
    // A flag or a code is more stable than a message.
    let mut differences = differences.to_vec();
    differences.sort_by_cached_key(|(path, value)| {
        (
            value.is_none(),
            *path == "text",
            value.is_some_and(Json::is_string),
        )
    });
    let find = |others: &[&Group<'_>]| {
        differences
            .iter()
            .find_map(|difference| reject(*difference, others))
    };
    let f = &group.form.f;
    let own = Vec::from_iter(others.iter().copied().filter(|other| other.form.f == *f));
    // `ok` also applies to `setup`, whose responses are not known here.
    let is_general =
        |condition: &String| !condition.ends_with(" is defined") && !condition.starts_with("text|trim");
    find(others)
        .filter(is_general)
        .or_else(|| Some(format!("(operation != '{f}' or {})", find(&own)?)))
}

/// The end of the hint, with the line for the system file.
pub(super) fn line(ok: Option<&str>, conditions: BTreeSet<String>) -> String {
    if conditions.is_empty() {
        return "let `ok` under [client] reject it".to_owned();
    }
    let all = Vec::from_iter(
        ok.map(|ok| format!("({})", ok.trim()))
            .into_iter()
            .chain(conditions),
    );
    let verb = if ok.is_some() { "replace `ok`" } else { "add" };
    format!("{verb} under [client]:\nok = {}", Json::from(all.join(" and ")))
}
