//! `response`: the pattern that distinguishes an operation's normal responses from errors, which text lines do not mark.

use perjury_workloads::operations::{self, Kind};
use regex::Regex;
use serde_json::Value as Json;

use crate::protocol::{Exchange, StatusKind, validate};
use perjury_system_file::{RequestTemplate, SystemFile};

/// A pattern that accepts one of these accepts errors that its author has not considered.
const UNFORESEEN: [&str; 3] = ["UNFORESEEN", "unforeseen", "ERR something unforeseen"];

/// Makes a response an error unless it matches, and puts the captured text into `json`.
pub(crate) fn recognize(pattern: Option<&Regex>, mut exchange: Exchange) -> Exchange {
    let (Some(pattern), Exchange::Answered(reply)) = (pattern, &mut exchange) else {
        return exchange;
    };
    let value = |group: Option<regex::Match<'_>>| Json::from(group.map(|group| group.as_str()));
    let names = || pattern.capture_names().flatten();
    match pattern.captures(&reply.text) {
        None => {
            (reply.error, reply.kind) = (Some("no match for `response`:".to_owned()), StatusKind::Unmatched)
        }
        Some(groups) if names().next().is_some() => {
            reply.json = names().map(|name| (name, value(groups.name(name)))).collect();
        }
        Some(groups) if groups.len() > 1 => reply.json = value(groups.iter().skip(1).flatten().next()),
        Some(_) => {}
    }
    exchange
}

/// Finds the requests whose errors would count as successes. Returns lines and messages.
pub(crate) fn check(system_file: &SystemFile) -> Vec<(usize, String)> {
    let clients = &system_file.clients;
    let mut problems = Vec::new();
    for request in validate::operations(system_file) {
        problems.extend(check_operation(request).map(|what| (&request.text, what)));
    }
    for query in validate::queries(system_file) {
        if query.meaning.is_none() && matches!(&*query.text.key, "ready" | "leader") {
            problems.push((&query.text, "needs an expression for its response\nhint: for example, [\"client: ROLE\", \"text == 'leader'\"]"));
        }
    }
    for script in validate::scripts(system_file).filter(|_| clients.ok.is_none()) {
        problems.push((
            script,
            "needs `ok` under [client] to detect an error\nhint: for example, ok = \"'ERR' not in text\"",
        ));
    }
    problems.extend(
        clients
            .headers
            .first()
            .map(|(_, text)| (text, "does not apply to text://")),
    );
    problems
        .into_iter()
        .map(|(text, what)| (text.line, format!("`{}` {what}", text.key)))
        .collect()
}

fn check_operation(request: &RequestTemplate) -> Option<&'static str> {
    let Some(pattern) = &request.response else {
        return Some(
            "needs `response`, a regular expression for its normal responses\n\
             hint: for example, { request = \"GET {{ key }}\", response = 'VALUE (\\d+)|NOT_FOUND' }",
        );
    };
    if UNFORESEEN.iter().any(|error| pattern.is_match(error)) {
        return Some(
            "has a `response` that would also match an error\nhint: values are integers, so capture them with (\\d+)",
        );
    }
    match operations::find(&request.text.key)
        .filter(|row| !perjury_workloads::DECLARED.contains(&row.key))?
        .kind
    {
        _ if request.meaning.is_some() => None,
        Kind::Read | Kind::Watch | Kind::Txn => Some(
            "needs `result`, or an unnamed group in `response` that captures the value\nhint: for example, 'VALUE (\\d+)|NOT_FOUND'",
        ),
        Kind::Cas | Kind::Acquire | Kind::Release => Some(
            "needs `result`, an expression for whether it succeeded\nhint: for example, response = 'OK|MISMATCH', result = \"text == 'OK'\"",
        ),
        _ => None,
    }
}
