//! What the response to a check says about a node's data.

use perjury_verdict::data::{CheckOutput, IntegrityResult};
use serde_json::Value as Json;

use perjury_clients::meaning::{Purpose, Rules, answer_context};
use perjury_clients::protocol::{Complete, Exchange, Reply, Table, first_value, json};
use perjury_system_file::{Expression, is_true};

/// The variables with which an expression interprets errors.
const ERROR_NAMES: [&str; 3] = ["status", "code", "error"];

const MAX_QUOTED_CHARS: usize = 200;

fn is_error(reply: &Reply) -> bool {
    let decision = Rules::of_query(Purpose::DataCheck, None).interpret(&Exchange::Answered(reply.clone()));
    decision.outcome.into_result().is_err()
}

/// An error means that the check did not run, unless the expression says otherwise or the response also has a negative result.
fn classify(expression: &Expression, reply: &Reply) -> Result<IntegrityResult, String> {
    use IntegrityResult::{Ambiguous, Damaged, Intact, NoResult, NotRun};
    let holds = |reply: &Reply| {
        expression
            .evaluate(&answer_context(reply))
            .map(|value| is_true(&value))
    };
    match holds(reply) {
        Ok(false) => {}
        _ if is_error(reply) => return Ok(NotRun),
        other => return other.map(|_| Intact),
    }
    // The fields of a list's elements are not those of the response.
    let paths = expression.json_paths().filter(|_| !reply.json.is_array());
    let fields = Vec::from_iter(paths.filter_map(|path| path.first().copied()));
    let reads_errors = ERROR_NAMES.iter().any(|name| expression.uses(name));
    let results = || fields.iter().filter(|field| **field != "error");
    let has_result = results().any(|field| !reply.json[field].is_null());
    let lacks_result = results().next().is_some() && !has_result;
    // Such an expression looks for a sign of damage, and has found it.
    let finds_sign = || holds(&Reply::default()) == Ok(true);
    Ok(if reply.error.is_some() {
        match reply.kind.is_temporary() {
            _ if reads_errors => Damaged,
            false if has_result || finds_sign() => Ambiguous,
            _ => NotRun,
        }
    } else if is_error(reply) {
        match reads_errors || fields.contains(&"error") {
            true if !lacks_result => Damaged,
            false if !has_result && !finds_sign() => NotRun,
            _ => Ambiguous,
        }
    } else if lacks_result && !reads_errors && !finds_sign() {
        // Anything but an empty object or a list of problems may say that the check is still running.
        let is_list = |value: &Json| value.as_array().is_some_and(|items| !items.is_empty());
        match &reply.json {
            Json::Object(fields) if fields.is_empty() || fields.values().any(is_list) => NoResult,
            _ => Ambiguous,
        }
    } else {
        Damaged
    })
}

/// The result of `integrity`. Its expression has to hold for each row of an SQL result, with the first column as `json`.
pub(super) fn integrity(
    expression: &Expression,
    reply: &Reply,
) -> Result<(IntegrityResult, CheckOutput), String> {
    let mut output = CheckOutput {
        error: reply.error.clone().unwrap_or_default(),
        text: reply.text.clone(),
        rows: Vec::new(),
    };
    let tables = match reply.complete.as_deref() {
        Some(Complete::Tables(tables)) if tables.iter().any(|table| !table.is_empty()) => tables,
        _ => {
            return match classify(expression, reply)? {
                IntegrityResult::NotRun => Err(reply.summary_line(usize::MAX)),
                result => Ok((result, output)),
            };
        }
    };
    let mut worst = IntegrityResult::Intact;
    for (statement, table) in tables.iter().enumerate() {
        let mut values: Vec<Json> = tables.iter().map(|table| first_value(table)).collect();
        for row in table {
            values[statement] = row.first().cloned().unwrap_or_default();
            let mut view = Reply::of_values(&values);
            view.text.extend(
                row.iter()
                    .skip(1)
                    .map(|value| format!("\t{}", json::text_of(value))),
            );
            let result = classify(expression, &view).unwrap_or_else(|why| {
                view.text += &format!(" ({why})");
                IntegrityResult::NotRun
            });
            worst = worst.max(result);
            output
                .rows
                .extend((result != IntegrityResult::Intact).then_some(view.text));
        }
    }
    Ok((worst, output))
}

/// The only value of a result, or else the list of its rows. A row with one column is that value.
fn value_of(table: Table) -> Json {
    match &table[..] {
        [] => Json::Null,
        [row] if row.len() == 1 => first_value(&table),
        _ => {
            let unwrap = |mut row: Vec<Json>| if row.len() == 1 { row.remove(0) } else { row.into() };
            table.into_iter().map(unwrap).collect()
        }
    }
}

/// The elements, fields or lines of a value.
fn items_of(value: Json) -> Vec<String> {
    // A string is quoted only if it would look like another value.
    let element = |element: Json| match element {
        Json::String(text) if !text.is_empty() && serde_json::from_str::<Json>(&text).is_err() => text,
        other => other.to_string(),
    };
    match value {
        Json::Null => Vec::new(),
        Json::Array(elements) => elements.into_iter().map(element).collect(),
        Json::Object(fields) => fields
            .iter()
            .map(|(name, value)| format!("{name}: {value}"))
            .collect(),
        Json::String(text) => text.trim().lines().map(str::to_owned).collect(),
        other => vec![other.to_string()],
    }
}

/// The items of a response to `replica_state`.
pub(super) fn state(expression: Option<&Expression>, mut reply: Reply) -> Result<Vec<String>, String> {
    if is_error(&reply) {
        return Err(reply.summary_line(MAX_QUOTED_CHARS));
    }
    let mut values = match reply.complete.take().map(|complete| *complete) {
        Some(Complete::Tables(tables)) => {
            let values: Vec<Json> = tables.into_iter().map(value_of).collect();
            reply = Reply::of_values(&values);
            values
        }
        // The response as it came has an order of its own, and its fields are apart from their values.
        Some(Complete::Entries(entries))
            if expression.is_none_or(|one| one.is_variable("json") || one.is_variable("text")) =>
        {
            return Ok(items_of(entries));
        }
        _ => vec![reply.value()],
    };
    if let Some(expression) = expression {
        let selected = expression.evaluate(&answer_context(&reply))?;
        values = vec![serde_json::to_value(selected).map_err(|error| error.to_string())?];
    }
    if values.len() == 1 {
        return Ok(items_of(values.remove(0)));
    }
    let numbered = values.into_iter().zip(1..).flat_map(|(value, number)| {
        items_of(value)
            .into_iter()
            .map(move |item| format!("result {number}: {item}"))
    });
    Ok(numbered.collect())
}

#[cfg(test)]
mod tests {
    use IntegrityResult::{Ambiguous, Damaged, Intact, NoResult, NotRun};

    use super::*;

    fn expression(source: &str) -> Expression {
        Expression::parse(source, true).expect("an expression")
    }

    fn sql(tables: &str) -> Reply {
        let tables = serde_json::from_str(tables).expect("tables");
        Reply {
            complete: Some(Box::new(Complete::Tables(tables))),
            ..Reply::default()
        }
    }

    #[rustfmt::skip]
    const RESPONSES: &[(&str, u16, &str, IntegrityResult)] = &[
        ("json.ok", 200, r#"{"ok": true}"#, Intact),
        ("json.ok", 200, r#"{"ok": false, "detail": "bad page"}"#, Damaged),
        ("json.ok", 200, r#"{"ok": false, "error": "bad page"}"#, Ambiguous),
        ("json['ok']", 500, r#"{"ok": false}"#, Ambiguous),
        ("json.ok", 1, r#"{"ok": false}"#, Ambiguous),
        ("json.ok", 200, r#"{"state": "running"}"#, Ambiguous),
        ("json.ok", 200, r#"{"problems": ["bad page"]}"#, NoResult),
        ("json.ok", 200, "{}", NoResult),
        ("json[0].ok", 200, r#"[{"ok": false}]"#, Damaged),
        ("json.ok", 200, r#"{"error": "busy"}"#, NotRun),
        ("json.ok", 503, r#"{"ok": false, "error": "busy"}"#, NotRun),
        ("json == []", 200, r#"{"error": "busy"}"#, NotRun),
        ("not json.errors", 200, r#"{"error": "busy"}"#, NotRun),
        ("json.ok or json.error == 'busy'", 200, r#"{"ok": false, "error": "busy"}"#, NotRun),
        ("json.ok or json.error == 'busy'", 200, r#"{"ok": false, "error": "bad page"}"#, Damaged),
        ("status == 200 and json.ok", 200, r#"{"error": "busy"}"#, Ambiguous),
        ("status != 200 or json.ok", 200, r#"{"problems": 1}"#, Damaged),
        ("status == 0", 1, "", Damaged),
        ("'CRC' not in text", 1, "bad CRC", Ambiguous),
        ("text == 'ok'", 1, "locked", NotRun),
    ];

    #[test]
    fn a_check_that_may_not_have_run_neither_passes_nor_reports_damage() {
        for &(source, status, text, expected) in RESPONSES {
            let reply = perjury_clients::protocol::http::reply(status, text.to_owned());
            assert_eq!(
                classify(&expression(source), &reply),
                Ok(expected),
                "{source}: {status} {text}"
            );
        }
    }

    #[test]
    fn integrity_has_to_hold_for_every_row() {
        for (source, tables, failed) in [
            ("text == 't'", r#"[[["t"], ["t"]]]"#, None),
            ("text == ''", "[[]]", None),
            ("json == 0", "[[[0, 7]]]", None),
            ("json", r#"[[["t"], ["f"]]]"#, Some("f")),
            (
                "'bad' not in text",
                r#"[[[1, "ok"], [2, "bad"]]]"#,
                Some("2\tbad"),
            ),
            ("json == [0, 0]", "[[[0]], [[0], [3]]]", Some("[0,3]")),
        ] {
            let (result, output) = integrity(&expression(source), &sql(tables)).expect("a result");
            assert_eq!(result, failed.map_or(Intact, |_| Damaged), "{source}");
            assert_eq!(output.rows, failed.as_slice());
        }
    }

    #[test]
    fn an_expression_for_the_whole_response_keeps_its_entries() {
        let reply = Reply {
            complete: Some(Box::new(Complete::Entries(serde_json::json!([["a", 1]])))),
            ..Reply::of_values(&["a".into(), 1.into()])
        };
        for (source, item) in [("json", r#"["a",1]"#), ("text", r#"["a",1]"#), ("json[1]", "1")] {
            assert_eq!(
                state(Some(&expression(source)), reply.clone()),
                Ok(vec![item.to_owned()])
            );
        }
    }

    #[test]
    fn a_state_has_every_row_and_column_of_every_statement() {
        let items = |expression, tables| {
            let mut items = state(expression, sql(tables)).expect("a state");
            items.sort();
            items
        };
        let all = expression("json");
        for (one, other, are_equal) in [
            ("[[[1], [2]]]", "[[[2], [1]]]", true),
            ("[[[1], [2]]]", "[[[1]]]", false),
            ("[[[1, 2]]]", "[[[1, 3]]]", false),
            ("[[[1, 2]]]", "[[[2, 1]]]", false),
        ] {
            for expression in [None, Some(&all)] {
                assert_eq!(
                    items(expression, one) == items(expression, other),
                    are_equal,
                    "{one} {other}"
                );
            }
        }
        assert_ne!(items(None, "[[[1]], [[2]]]"), items(None, "[[[2]], [[1]]]"));
        assert!(items(None, "[[], []]").is_empty());
    }
}
