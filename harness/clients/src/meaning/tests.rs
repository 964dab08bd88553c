use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::super::client::TemplateClient;
use super::super::message::Request;
use super::*;
use crate::protocol::{Connection, Destination};
use perjury_system_file::OPERATIONS;

fn http(status: i64, text: &str) -> Reply {
    Reply {
        status,
        json: json::parse(text).unwrap_or_default(),
        error: (status >= 300 || status == 202).then(|| format!("status {status}")),
        text: text.to_owned(),
        ..Reply::default()
    }
}

/// The result or the class of a reply, after both steps and the built-in driver's pipe. `rules` are lines under `[client]`,
/// and `operation` is a name, which an expression may follow. `scan` and `insert` belong to a workload of the file.
fn class(rules: &str, operation: &str, reply: Reply) -> String {
    let (f, expression) = operation.split_once(' ').unwrap_or((operation, ""));
    let operations = OPERATIONS.iter().filter(|operation| operation.key == f);
    let names = operations.flat_map(|operation| operation.names).chain(&["key"]);
    let variables = names.map(|name| ["/{{ ", name, "|default(0) }}"].concat());
    let path: String = variables.collect();
    let mut client = match expression {
        "" => format!("{rules}\n{f} = 'GET {path}'\n"),
        _ => format!("{rules}\n{f} = ['GET {path}', '{expression}']\n"),
    };
    let is_own = matches!(f, "scan" | "insert");
    if is_own {
        let other = if f == "scan" { "insert" } else { "scan" };
        client += &format!(
            "{other} = 'GET /'\n[workload.rows]\noperations = ['insert']\nfinal = ['scan']\ncheck = 'true'"
        );
    }
    let value = match f {
        "txn" => serde_json::json!([["r", "k", null]]),
        _ => 0.into(),
    };
    let request = Request {
        f: f.into(),
        value: value.clone(),
        ..Request::default()
    };
    let line = serde_json::to_string(&run(&client, request, vec![reply])).expect("JSON");
    match Outcome::of_response(serde_json::from_str(&line).expect("a response")) {
        Outcome::Ok(result) if is_own || f == "write" => without_objects(result).to_string(),
        Outcome::Ok(result) => {
            history_result(f, &value, &result).map_or("unreadable".to_owned(), |result| result.to_string())
        }
        Outcome::Failed(why) if why == PRECONDITION || why == COMPACTED => why,
        Outcome::Failed(_) => "fail".to_owned(),
        Outcome::Indeterminate(_) => "info".to_owned(),
        Outcome::Unreadable(_) => "unreadable".to_owned(),
    }
}

fn check(rules: &str, rows: &[(&str, i64, &str, &str)]) {
    for (operation, status, text, expected) in rows {
        let found = class(rules, operation, http(*status, text));
        assert_eq!(found, *expected, "{rules}: {operation}: {status} {text}");
    }
}

#[test]
fn every_form_of_missing_key_is_an_empty_result() {
    let ways = [
        (404, "no such key"),
        (404, r#"{"error":"not found"}"#),
        (204, ""),
        (200, ""),
        (200, "null\n"),
        (200, "{}"),
        (200, r#"{"value":null}"#),
    ];
    for (f, expected) in [
        ("read", "null"),
        ("members", "null"),
        ("dequeue", "null"),
        ("poll", "[]"),
        ("watch", "[]"),
    ] {
        for (status, text) in ways {
            check("", &[(f, status, text, expected)]);
            check("", &[(&format!("{f} json.value"), status, text, expected)]);
        }
    }
    assert_eq!(class("", "read", Reply::default()), "null");
    check("", &[("read", 200, "nil", "null"), ("scan", 404, "[]", "null")]);
}

#[test]
fn responses_have_their_default_classification() {
    const ERROR: &str = r#"{"results":[],"error":"leadership lost"}"#;
    check(
        "",
        &[
            ("read", 200, "41\n", "41"),
            ("read", 200, "\"41\"", "41"),
            ("read", 200, "41.0", "41"),
            ("read", 200, "41.5", "\"41.5\""),
            ("read", 200, "4x", "\"4x\""),
            ("read", 503, "no leader", "info"),
            ("read", 200, ERROR, "info"),
            ("read", 200, r#"{"value":41}"#, "unreadable"),
            ("read", 200, r#"{"value":4"#, "unreadable"),
            (
                "read json.kvs[0].value|unb64",
                200,
                r#"{"kvs":[{"value":"NDE="}]}"#,
                "41",
            ),
            (
                "read json.kvs[0].value|unb64",
                200,
                r#"{"header":{"revision":"5"}}"#,
                "null",
            ),
            ("read json.value", 200, "<html>please log in</html>", "unreadable"),
            ("read json.value|unb64", 200, r#"{"value":"?"}"#, "unreadable"),
            ("write", 204, "", "null"),
            ("write", 202, "", "info"),
            ("write", 404, "", "info"),
            ("write", 500, "request timed out", "info"),
            ("write", 200, ERROR, "info"),
            ("write", 200, r#"{"error":null}"#, "null"),
            ("write json.revision", 200, r#"{"revision":"5"}"#, "5"),
            ("write json.stored", 200, r#"{"stored":false}"#, "info"),
            ("delete", 404, "", "info"),
            ("cas", 412, "", "precondition"),
            ("cas", 409, "", "info"),
            ("cas", 200, "false", "info"),
            ("cas", 200, "False", "info"),
            ("cas", 200, "0", "info"),
            ("cas json.succeeded", 200, r#"{"succeeded":true}"#, "null"),
            ("cas json.succeeded", 200, r#"{"responses":[]}"#, "precondition"),
            ("cas json.succeeded", 200, "", "unreadable"),
            ("txn", 200, "null", r#"[["r","k",null]]"#),
            ("txn", 200, r#"["1"]"#, r#"[["r","k",[1]]]"#),
            ("txn", 200, "false", "info"),
            ("txn", 404, "", "info"),
            ("send", 200, "0", "0"),
            ("send", 404, "", "info"),
            ("watch", 410, "", "compacted"),
            ("acquire", 200, "", "null"),
            ("acquire", 200, "7", "7"),
            ("acquire", 200, "false", "precondition"),
            ("acquire", 423, "", "precondition"),
            ("release", 404, "", "precondition"),
            ("insert", 404, "", "info"),
            ("insert", 200, "false", "false"),
        ],
    );
}

#[test]
fn json_that_may_have_been_cut_off_is_not_an_empty_result() {
    let unframed = Reply {
        unframed: true,
        ..http(200, "")
    };
    assert_eq!(class("", "read json.value", unframed), "unreadable");
}

#[test]
fn large_integers_are_not_rounded() {
    const BODY: &str = r#"{"id":[18446744073709551617]}"#;
    for operation in [
        "generate",
        "generate json.id",
        "generate json.id[0]|int",
        "insert",
        "read json.id[0]",
    ] {
        let found = class("", operation, http(200, BODY));
        assert!(found.contains("18446744073709551617"), "{operation}: {found}");
    }
}

#[test]
fn ok_can_only_narrow_the_set_of_successes() {
    let operations = [
        "read",
        "read json.value",
        "members",
        "write",
        "delete",
        "cas",
        "cas json.value",
        "txn",
        "enqueue",
        "dequeue",
        "send",
        "poll",
        "watch",
        "acquire",
        "release",
        "generate",
        "scan",
        "insert",
    ];
    let bodies = ["", "1", r#"{"value":1,"error":"no leader"}"#];
    for operation in operations {
        for (status, body) in [200, 202, 204, 404, 409, 503]
            .into_iter()
            .flat_map(|status| bodies.map(|body| (status, body)))
        {
            let by_default = class("", operation, http(status, body));
            let is_failure = [PRECONDITION, COMPACTED].contains(&by_default.as_str()) && status >= 400;
            for (ok, holds) in [
                ("status == 200", status == 200),
                ("status < 500", status < 500),
                ("status != 500 and json.error != 'timeout'", true),
            ] {
                let expected = if holds || is_failure { &by_default } else { "info" };
                check(&format!("ok = \"{ok}\""), &[(operation, status, body, expected)]);
            }
        }
    }
}

#[test]
fn error_accepted_by_ok_rule_has_no_value_and_acknowledges_no_write() {
    check(
        "ok = 'status in [200, 303, 400, 404]'",
        &[
            ("read", 400, "no such key", "null"),
            ("read json.value", 400, r#"{"value":1}"#, "null"),
            ("scan", 404, "[]", "null"),
            ("write", 303, "", "null"),
            ("write", 400, "", "info"),
            ("delete", 404, "", "null"),
            ("cas", 404, "", "info"),
            ("cas json.swapped", 400, r#"{"swapped":false}"#, "precondition"),
            ("cas json.swapped", 400, r#"{"swapped":true}"#, "info"),
            ("txn", 404, "", "info"),
        ],
    );
    let body = r#"{"error":"OK","value":1}"#;
    check(
        "ok = \"json.error == 'OK'\"",
        &[("read json.value", 200, body, "1")],
    );
    let error = || Reply::of_error("42P01".to_owned(), "no such table".to_owned());
    let named = "ok = \"code in [none, '42P01']\"";
    assert_eq!(class(named, "read", error()), "null");
    assert_eq!(class(named, "write", error()), "info");
    assert_eq!(class("ok = \"code != '40001'\"", "read", error()), "info");
}

#[test]
fn a_rule_that_cannot_be_evaluated_makes_only_a_success_unreadable() {
    check(
        "fail = 'json.code + 1 == 8'",
        &[
            ("write", 503, r#"{"code":7}"#, "fail"),
            ("write", 503, "bad gateway", "info"),
            ("write", 200, "done", "unreadable"),
        ],
    );
}

/// Returns these replies in turn.
struct Scripted(Vec<Reply>);

impl Connection for Scripted {
    fn exchange(&mut self, _: &Destination, _: &str, _: Duration) -> Exchange {
        Exchange::Answered(self.0.remove(0))
    }
}

fn run(client: &str, request: Request, replies: Vec<Reply>) -> Response {
    let file = format!("[node]\nstart = \"x {{{{ http.listen }}}}\"\n[client]\n{client}");
    let client = TemplateClient {
        system_file: &SystemFile::parse("x.toml", Path::new("/"), &file, &BTreeMap::new()).expect("valid"),
        context: &context! {},
        to: &Destination::default(),
        raw: false,
    };
    client.carry_out(
        &Request {
            timeout_ms: 60_000,
            ..request
        },
        &mut Scripted(replies),
    )
}

#[test]
fn setting_named_old_does_not_replace_a_missing_cas_value() {
    let file = "[node]\nstart = 'x {{ http.listen }}'\n[client]\nread = 'GET /{{ key }}'\n\
                cas = 'PUT /{{ key }} {{ old|default(0) }} {{ new }} {{ mode }}'";
    let settings = [("mode".to_owned(), "fast".to_owned())].into();
    let system_file = SystemFile::parse("x.toml", Path::new("/"), file, &settings).expect("valid");
    let client = TemplateClient {
        system_file: &system_file,
        context: &context! { old => "/opt/v1", mode => "fast" },
        to: &Destination::default(),
        raw: false,
    };
    let request = Request {
        f: "cas".into(),
        key: "k".into(),
        new: 2.into(),
        ..Request::default()
    };
    let text = client.render(&request, &system_file.clients.operations["cas"], &Json::Null);
    assert_eq!(text.expect("rendered").0, "PUT /k 0 2 fast");
}

#[test]
fn a_versioned_cas_retries_only_conflicts() {
    const FILE: &str = r#"
            fail = "status == 504"
            version = "status"
            read = "GET /{{ key }}"
            cas = "PUT /{{ key }}?v={{ version }} {{ new }}""#;
    let cas = |replies: &[(i64, i64)]| {
        let reply = |(status, value): &(i64, i64)| Reply {
            status: *status,
            json: (*value).into(),
            ..Reply::default()
        };
        let request = Request {
            f: "cas".into(),
            old: 1.into(),
            new: 2.into(),
            ..Request::default()
        };
        run(FILE, request, replies.iter().map(reply).collect())
    };
    assert!(cas(&[(200, 1), (412, 0), (200, 1), (200, 0)]).ok);
    assert_eq!(
        cas(&[(200, 1), (504, 0), (200, 2)]).fail.as_deref(),
        Some("said: 504")
    );
}

#[test]
fn a_query_after_commit_is_not_a_read_of_the_transaction() {
    let values = vec![serde_json::json!([5]), 1.into()];
    let reply = Reply {
        json: values.clone().into(),
        rows: Some(crate::protocol::Rows {
            values,
            before_commit: 1,
        }),
        ..Reply::default()
    };
    let request = Request {
        f: "txn".into(),
        value: serde_json::json!([["r", "k", null]]),
        ..Request::default()
    };
    assert_eq!(
        run("txn = '{{ steps }}'", request, vec![reply]).value,
        serde_json::json!([["r", "k", [5]]])
    );
}

#[test]
fn a_grpc_rejection_is_no_success_and_no_status_is_a_definite_failure() {
    let (by_field, by_code) = ("fail = 'not json.success'", "fail = \"code == 'ABORTED'\"");
    for (rule, f, code, body, expected) in [
        (
            "",
            "write",
            "OK",
            r#"{"success":true,"leader_hint":"n1","error":""}"#,
            "null",
        ),
        ("", "write", "OK", r#"{"success":false,"leader_hint":""}"#, "info"),
        ("", "write", "OK", r#"{"WrongLeader":true,"Err":""}"#, "info"),
        ("", "write", "OK", r#"{"status":"STATUS_OK"}"#, "null"),
        ("", "write", "OK", r#"{"status":"NOT_OK"}"#, "info"),
        ("", "write", "OK", r#"{"header":{"code":0}}"#, "info"),
        (
            "",
            "read",
            "OK",
            r#"{"value":0,"found":false,"leader_hint":""}"#,
            "null",
        ),
        (
            "",
            "read",
            "OK",
            r#"{"value":0,"found":false,"leader_hint":"n2"}"#,
            "info",
        ),
        (
            "",
            "read",
            "OK",
            r#"{"value":7,"found":true,"leader_hint":"n2"}"#,
            "7",
        ),
        (
            "",
            "read",
            "OK",
            r#"{"value":"","message":"Not the leader"}"#,
            "info",
        ),
        ("", "read", "OK", r#"{"value":"","err":"ErrNoKey"}"#, "info"),
        (
            "ok = \"json.err in ['OK', 'ErrNoKey']\"",
            "read",
            "OK",
            r#"{"value":"","err":"ErrNoKey"}"#,
            "null",
        ),
        ("ok = 'json.success'", "read", "NOT_FOUND", "", "null"),
        ("", "read", "NOT_FOUND", "leader not found", "info"),
        ("", "write", "NOT_FOUND", "", "info"),
        ("", "write", "FAILED_PRECONDITION", "", "info"),
        (by_field, "write", "OK", r#"{"success":false}"#, "fail"),
        (by_field, "write", "UNAVAILABLE", "", "info"),
        (
            "fail = \"not json.success or code == 'ABORTED'\"",
            "write",
            "DEADLINE_EXCEEDED",
            "",
            "info",
        ),
        (by_code, "write", "ABORTED", "", "fail"),
        ("", "write", "OK", r#"{"meta":{"success":false}}"#, "info"),
        ("", "read", "OK", r#"{"timeout":{}}"#, "info"),
        ("", "write", "OK", r#"{"rc":-1}"#, "info"),
        (
            "ok = \"json.err != 'ErrWrongLeader'\"",
            "write",
            "OK",
            r#"{"err":"ErrTimeout"}"#,
            "info",
        ),
        (
            "ok = \"json.success or json.error == 'absent'\"",
            "read",
            "OK",
            r#"{"value":0,"success":false,"error":"absent"}"#,
            "null",
        ),
    ] {
        let reply = Reply {
            is_grpc: true,
            code: code.into(),
            error: (code != "OK").then(|| code.to_owned()),
            json: serde_json::from_str(body).unwrap_or_default(),
            text: body.to_owned(),
            ..Reply::default()
        };
        let client = format!("read = ['Get', 'json.value']\nwrite = 'Put {{{{ value }}}}'\n{rule}");
        let request = Request {
            f: f.to_owned(),
            value: 1.into(),
            ..Request::default()
        };
        let found = match Outcome::of_response(run(&client, request, vec![reply])) {
            Outcome::Ok(value) => value.to_string(),
            Outcome::Failed(_) => "fail".to_owned(),
            Outcome::Indeterminate(_) => "info".to_owned(),
            Outcome::Unreadable(why) => why,
        };
        assert_eq!(found, expected, "{rule} {f} {code} {body}");
    }
}
