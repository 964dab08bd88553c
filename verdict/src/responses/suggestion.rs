//! Describes the forms that leave a violation in doubt, with the `ok` that rejects each.

use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::groups::{Difference, Group, is_comparable, may_be_identity, values_of};
use super::{CONFIRM, DATA, Form, MASK, Meaning, VARIES, is_default};
use crate::words::plural;

/// Begins the path of a mark of an earlier step. No expression reads that.
pub(super) const STEP: &str = "step ";

/// The path of a redirect's mark. The header has more than the mark, such as a host and a query.
pub(super) const LOCATION: &str = "headers.location";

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
    if others.iter().any(|other| {
        values_of(other.form)
            .get(path)
            .is_some_and(|value| *value == DATA)
    }) {
        return None;
    }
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

/// A condition that rejects only one value of a field.
fn reject((path, value): Difference<'_>, others: &[&Group<'_>]) -> Option<String> {
    let Some(value) = value else {
        return path.starts_with("json").then(|| format!("{path} is defined"));
    };
    let subject = if path == "text" { "text|trim" } else { path };
    let by_words = || {
        let parts = value.as_str()?.split(|letter| !is_plain(letter));
        let words = parts.map(str::trim).max_by_key(|words| words.len())?;
        let is_distinct = others
            .iter()
            .all(|other| !other.form.body.to_string().contains(words));
        is_distinct.then(|| format!("'{words}' not in {path}|string"))
    };
    literal(value)
        .map(|value| format!("{subject} != {value}"))
        .or_else(by_words)
}

/// A condition that rejects a group by one of its differences, and accepts the others. It applies to all responses if it can, or
/// else to those of the same operation, or of the same status too.
fn condition(
    group: &Group<'_>,
    differences: &[Difference<'_>],
    others: &[&Group<'_>],
    doubted: &[&Group<'_>],
) -> Option<String> {
    let Form { f, status, .. } = group.form;
    let variable = if status.is_number() { "status" } else { "code" };
    let scopes = [
        String::new(),
        format!("operation != '{f}' or "),
        format!("operation != '{f}' or {variable} != {} or ", literal(status)?),
    ];
    let mut candidates = Vec::new();
    for (depth, scope) in scopes.iter().enumerate() {
        let is_inside = |other: &&Group<'_>| {
            (depth < 1 || other.form.f == *f) && (depth < 2 || other.form.status == *status)
        };
        let others = Vec::from_iter(others.iter().copied().filter(is_inside));
        for &(path, value) in differences {
            // `ok` also applies to `setup`, whose responses are not known here.
            let needs_scope = value.is_none() || path == "text";
            if needs_scope && depth == 0
                || path.contains(MASK)
                || path.starts_with(STEP)
                || path == LOCATION
                || others.iter().any(|other| other.marks.get(path) == value)
            {
                continue;
            }
            // A list of accepted values declares them all to be successes.
            let is_certain = |other: &&Group<'_>| {
                other.marks.get(path).is_none_or(is_default)
                    || !doubted.iter().any(|one| std::ptr::eq(*one, *other))
            };
            let general = value
                .and_then(|_| accept_only(path, &others))
                .filter(|_| !others.is_empty() && others.iter().all(is_certain));
            // A flag or a code is more stable than a message, and a condition that names the successes covers unseen errors.
            // A list of positive numbers may be that of the terms so far.
            let rank = (
                general.is_some()
                    && others
                        .iter()
                        .filter_map(|other| other.marks.get(path))
                        .any(may_be_identity),
                general.is_none() && !matches!(path, "status" | "code"),
                depth,
                value.is_none(),
                value.is_some_and(Json::is_string),
            );
            let condition = general.or_else(|| reject((path, value), &others));
            candidates.extend(condition.map(|condition| {
                (
                    rank,
                    if depth == 0 {
                        condition
                    } else {
                        format!("({scope}{condition})")
                    },
                )
            }));
        }
    }
    candidates.into_iter().min().map(|(_, condition)| condition)
}

/// Two forms of which one may be a rejection, and a hint for each possibility.
pub(super) fn describe(
    groups: &[Group<'_>],
    doubted: &Group<'_>,
    other: &Group<'_>,
    ok: Option<&str>,
) -> String {
    let are_rivals = is_comparable(doubted.form, other.form);
    let is_open = are_rivals && !other.form.is_declared;
    let (first, second) = match is_open && doubted.count > other.count {
        true => (doubted, other),
        false => (other, doubted),
    };
    let (f, meaning) = (&second.form.f, second.form.meaning.words());
    let problem = match are_rivals {
        true => format!("two kinds of responses to `{f}` were taken for {meaning}"),
        false => format!("a response to `{f}` was taken for {meaning}, but may be a rejection"),
    };
    let [one, two] =
        [first, second].map(|group| format!("({}): {}", plural(group.count, "time"), group.form));
    let rule =
        |rejected: &Group<'_>, accepted| line(rejected.form, ok, conditions(groups, rejected, accepted));
    let alternative = is_open.then(|| format!("\nhint: if the first is, {}", rule(first, second)));
    format!(
        "{problem}\nfirst {one}\nsecond {two}\nhint: if both are normal, {CONFIRM}\n\
         hint: if the second is a rejection, which is then not checked, {}{}",
        rule(second, first),
        alternative.unwrap_or_default()
    )
}

/// The conditions that reject a group, and those that differ from their peers in the same way.
fn conditions(groups: &[Group<'_>], example: &Group<'_>, accepted: &Group<'_>) -> BTreeSet<String> {
    let mut differences = example.differences(accepted);
    // An absent key may get an error, which has nothing in common with the example.
    let has_value =
        |group: &&Group<'_>| group.form.f == example.form.f && group.form.meaning == Meaning::Value;
    if let Some(found) = groups
        .iter()
        .find(has_value)
        .filter(|_| accepted.form.is_error && !example.form.is_error)
    {
        differences = example.differences(found);
    }
    // A rejection may lack a version, and so does an absent key.
    let is_zero = |(_, value): &Difference<'_>| value.is_some_and(|value| *value == 0);
    if !differences.iter().all(is_zero) {
        differences.retain(|one| !is_zero(one));
    }
    let all = groups.iter().filter(|group| group.form.meaning != Meaning::Error);
    let peers = |group: &Group<'_>| {
        let is_peer =
            |other: &&Group<'_>| is_comparable(other.form, group.form) && other.marks != group.marks;
        Vec::from_iter(all.clone().filter(is_peer))
    };
    let shared = |group: &Group<'_>| {
        let is_shared = |(path, value): &Difference<'_>| {
            let is_distinct = value.is_some()
                && peers(group)
                    .iter()
                    .any(|peer| peer.marks.get(*path) != *value && peer.form.status == group.form.status);
            group.marks.get(*path) == *value
                && (is_distinct || group.is_response_of(example) || example.is_response_of(group))
        };
        Vec::from_iter(differences.iter().copied().filter(is_shared))
    };
    let (rejected, others): (Vec<_>, Vec<_>) = all.clone().partition(|group| {
        let is_like = !group.form.is_declared
            && group.form.status == example.form.status
            && group.marks != accepted.marks;
        // An overwrite may share `created: false` with a rejection, but has the other flags of a success, and no message.
        let has_accepted_flag = differences.iter().any(|(path, value)| {
            let own = group.marks.get(*path);
            own.is_some_and(|own| own.is_boolean() || *own == "")
                && own != *value
                && own == accepted.marks.get(*path)
        });
        is_like && !has_accepted_flag && !shared(group).is_empty()
    });
    let is_success = matches!(accepted.form.meaning, Meaning::Done | Meaning::Value);
    let is_doubted =
        |group: &&Group<'_>| (!is_success || group.marks != accepted.marks) && !peers(group).is_empty();
    let doubted = Vec::from_iter(all.clone().filter(is_doubted));
    let conditions = rejected
        .into_iter()
        .filter_map(|group| condition(group, &shared(group), &others, &doubted));
    conditions.collect()
}

/// The end of a hint, with the line for the system file.
fn line(example: &Form, ok: Option<&str>, conditions: BTreeSet<String>) -> String {
    // Only the operations of models are refused, apart from these, and `refused` comes before `ok`.
    if example.meaning == Meaning::Refused && !["cas", "acquire", "release"].contains(&&*example.f) {
        return "and the model need not explain it, let `fail` under [client] match it".to_owned();
    }
    if conditions.is_empty() && example.location.is_some() {
        return format!("let its `ok` test `{LOCATION}`, or begin `login` with the page that it leads to");
    }
    if conditions.is_empty() {
        return "let `ok` under [client] reject it".to_owned();
    }
    // A lock that is held is no error.
    if example.f == "acquire" && example.meaning == Meaning::Done && ok.is_none() {
        let result = Json::from(Vec::from_iter(conditions).join(" and "));
        return format!("make `acquire` a list of its request and this expression:\n{result}");
    }
    let all = Vec::from_iter(
        ok.map(|ok| format!("({})", ok.trim()))
            .into_iter()
            .chain(conditions),
    );
    let verb = if ok.is_some() { "replace `ok`" } else { "add" };
    format!("{verb} under [client]:\nok = {}", Json::from(all.join(" and ")))
}
