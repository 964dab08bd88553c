use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use perjury_workloads::kafka::COMPACTED;

use super::*;
use crate::meaning::*;
use crate::message::{PRECONDITION, Request};
use crate::protocol::secrets::Secrets;
use crate::protocol::{Connection, Destination, Format, grpc};
use perjury_system_file::{Expression, OPERATIONS};

fn http(status: i64, text: &str) -> Reply {
    crate::protocol::http::reply(status as u16, text.to_owned())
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
            (
                "watch json",
                200,
                "[[\"progress\", \"3\"]]\n\"compacted\"",
                "compacted",
            ),
            (
                "watch json",
                200,
                "[[\"progress\", 3]]\n[[4, 7]]\n\"compacted\"",
                r#"[["progress",3],[4,7]]"#,
            ),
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

fn with_client<T>(client: &str, act: impl FnOnce(TemplateClient<'_>) -> T) -> T {
    let file = format!("[node]\nstart = \"x {{{{ http.listen }}}}\"\n[client]\n{client}");
    act(TemplateClient {
        system_file: &SystemFile::parse("x.toml", Path::new("/"), &file, &BTreeMap::new()).expect("valid"),
        context: &context! {},
        to: &Destination::default(),
        raw: false,
        forms: &Forms::default(),
        secrets: &Default::default(),
    })
}

fn run(client: &str, request: Request, replies: Vec<Reply>) -> Response {
    let request = Request {
        timeout_ms: 60_000,
        ..request
    };
    with_client(client, |client| {
        client.carry_out(&request, &mut Scripted(replies))
    })
}

#[test]
fn rejections_and_quotas_are_known_by_their_code() {
    let coded = |code: &str| Reply::of_error(code.to_owned(), format!("{code} no"));
    for (reply, expected) in [
        (grpc::error_reply("FAILED_PRECONDITION", "no"), (true, false)),
        (grpc::error_reply("NOT_FOUND", "no leaderboard"), (true, false)),
        (grpc::error_reply("RESOURCE_EXHAUSTED", "no"), (false, true)),
        (grpc::error_reply("INTERNAL", "no"), (false, false)),
        (coded("OOM"), (false, true)),
        (coded("1226"), (false, true)),
        (coded("1030"), (false, false)),
    ] {
        let (file, text) = ("write = 'PUT /{{ key }}/{{ value }}'", reply.text.clone());
        let request = Request {
            value: 1.into(),
            ..request_of("write")
        };
        let details = run(file, request, vec![reply]).details.expect("details");
        assert_eq!((details.is_declined, details.is_throttled), expected, "{text}");
        assert!(details.lacks_status, "{text}");
    }
}

#[test]
fn attempts_share_the_cookies_of_their_client_without_a_login() {
    /// Gives a cookie to a client that has none, and responds with the one that it got.
    struct Guests(http::Jar);

    impl Connection for Guests {
        fn exchange(&mut self, _: &Destination, _: &str, _: Duration) -> Exchange {
            let sent = self.0.values().remove("guest");
            if sent.is_none() {
                let url = "http://a/".parse().expect("a URL");
                self.0.store(&url, "guest=7", &Default::default());
            }
            Exchange::Answered(http(200, sent.as_deref().unwrap_or("0")))
        }
    }

    let file = "idempotent = ['write']\nread = 'GET /{{ key }}'\nwrite = 'PUT /{{ key }}/{{ request_id }} {{ value }}'";
    let logins = Logins::default();
    let cookie_of = |owner| {
        let (mut session, mut request) = (Session::new(logins.clone()), request_of("read"));
        request.delivery.owner = Some(owner);
        let mut connection = Guests(session.jar());
        with_client(file, |client| {
            session.carry_out(client, &request, &mut connection).value
        })
    };
    assert_eq!([1, 1, 2].map(cookie_of), [0, 7, 0]);
}

#[test]
fn attempts_share_a_cookie_whose_value_stays_the_same() {
    let (logins, url) = (Logins::default(), |path| {
        format!("http://a{path}").parse().expect("a URL")
    });
    for header in ["guest=7; Path=/old", "guest=7; Path=/"] {
        let jar = http::Jar::default();
        logins.with_cookies(1, &jar, || jar.store(&url("/"), header, &Default::default()));
    }
    let jar = http::Jar::default();
    let sent = logins.with_cookies(1, &jar, || jar.header_for(&url("/"), &Default::default()));
    assert_eq!(sent, "guest=7");
}

#[test]
fn the_response_to_create_has_a_form() {
    let request = Request {
        f: CREATE.into(),
        key: "k".into(),
        ..Request::default()
    };
    let response = run(
        "create = 'PUT /{{ key }}'\nread = 'GET /{{ key }}'",
        request,
        vec![http(201, "")],
    );
    assert!(response.details.is_some_and(|details| details.form.is_some()));
}

/// The response to an operation whose first step keeps `row`, and whose last one gets this status.
fn after_a_step(last: &str, mut request: Request, status: i64) -> Response {
    let first = r#"{ request = "POST /{{ key|default('') }}", keep.row = "json" }"#;
    let first = if request.f == "txn" {
        first.replace("key|default('')", "steps")
    } else {
        first.to_owned()
    };
    let read = if request.f == "read" {
        ""
    } else {
        "read = 'GET /{{ key }}'"
    };
    let client = format!("{read}\n{}.steps = [{first}, {last}]", request.f);
    request.key = "k".into();
    run(&client, request, vec![http(200, r#"{"v": 7}"#), http(status, "")])
}

fn request_of(f: &str) -> Request {
    Request {
        f: f.into(),
        ..Request::default()
    }
}

#[test]
fn a_last_step_without_content_does_not_discard_a_kept_result() {
    let kept = "{ request = 'DELETE /lease', result = 'row.v' }";
    for f in ["read", "dequeue"] {
        assert_eq!(after_a_step(kept, request_of(f), 204).value, 7);
        assert!(after_a_step(kept, request_of(f), 404).info.is_some());
    }
    for status in [204, 404] {
        let response = after_a_step("['GET /{{ row.v }}', 'json.v']", request_of("read"), status);
        assert!(response.ok && response.value.is_null());
    }
}

#[test]
fn a_rollback_in_the_last_step_is_a_definite_failure() {
    let mut request = request_of("txn");
    (request.value, request.delivery.aborts) = (serde_json::json!([["w", "k", 1]]), true);
    let response = after_a_step("'POST /end/{{ row.v }}?rollback={{ abort }}'", request, 200);
    assert_eq!(response.fail.as_deref(), Some(ROLLED_BACK));
}

#[test]
fn the_file_says_what_a_failed_condition_after_earlier_steps_means() {
    let with_rule = |rule| {
        let request = Request {
            old: 7.into(),
            new: 8.into(),
            ..request_of("cas")
        };
        let last = ["{ request = 'PUT /{{ key }}/{{ old }}/{{ new }}'", rule, " }"].concat();
        after_a_step(&last, request, 412)
    };
    assert!(with_rule("").unreadable);
    assert_eq!(
        with_rule(", refused = 'status == 412'").fail.as_deref(),
        Some(PRECONDITION)
    );
    assert!(
        with_rule(", fail = 'status == 412'")
            .fail
            .is_some_and(|why| why != PRECONDITION)
    );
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
        forms: &Forms::default(),
        secrets: &Default::default(),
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
        let reply = |(status, value): &(i64, i64)| http(*status, &value.to_string());
        let request = Request {
            f: "cas".into(),
            old: 1.into(),
            new: 2.into(),
            ..Request::default()
        };
        run(FILE, request, replies.iter().map(reply).collect())
    };
    assert!(cas(&[(200, 1), (412, 0), (200, 1), (200, 1)]).ok);
    assert_eq!(
        cas(&[(200, 1), (504, 0), (200, 2)]).fail.as_deref(),
        Some("said: 504 0")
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
        let reply = match code {
            "OK" => grpc::message_reply(serde_json::from_str(body).expect("JSON")),
            _ => grpc::error_reply(code, body),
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

fn system_file(client: &str) -> SystemFile {
    let file = format!("[node]\nstart = 'x {{{{ http.listen }}}}'\n[client]\n{client}");
    SystemFile::parse_cluster("x.toml", Path::new("/"), &file, &BTreeMap::new()).expect("valid")
}

#[test]
fn one_table_decides_for_every_purpose() {
    use Purpose::*;
    let file = system_file("ok = \"status in [200, 400]\"");
    let output = |status, text: &str| Reply {
        status,
        error: (status != 0).then(String::new),
        format: Format::Output,
        ..http(200, text)
    };
    let (rejection, unavailable) = (r#"{"error":"later"}"#, || grpc::error_reply("UNAVAILABLE", ""));
    for (purpose, is_client, expression, reply, expected) in [
        (Setup, true, "", http(200, rejection), "error-field"),
        (Setup, false, "", http(200, rejection), "error-field"),
        (Fault, false, "", http(200, rejection), "error-field"),
        (DataCheck, false, "", http(200, rejection), "error-field"),
        (Ready, false, "", http(200, rejection), "success"),
        (Setup, false, "", output(0, rejection), "success"),
        (Setup, false, "", output(1, ""), "error"),
        (Setup, true, "", http(400, ""), "named-error"),
        (Setup, false, "", http(400, ""), "error"),
        (Fault, true, "", http(400, ""), "error"),
        (Setup, true, "", http(201, ""), "ok"),
        (Setup, false, "", http(201, ""), "success"),
        (Ready, false, "status == 503", http(503, ""), "expression"),
        (Ready, false, "json.leader != 0", unavailable(), "error"),
        (Ready, false, "code == 'UNAVAILABLE'", unavailable(), "expression"),
        (Leader, false, "not json.hint", unavailable(), "error"),
        (Version, false, "json.version or text", http(200, "v1"), "success"),
        (Version, false, "json.version", http(500, "{}"), "error"),
    ] {
        let result = Expression::parse(expression, false).ok();
        let mut rules = Rules::of_line(&file, purpose, is_client);
        rules.result = result.as_ref();
        let description = format!("{purpose:?} {expression}: {}", reply.summary_line(80));
        assert_eq!(
            rules.interpret(&Exchange::Answered(reply)).rule,
            expected,
            "{description}"
        );
    }
}

#[test]
fn text_that_matches_no_pattern_is_unreadable_unless_it_is_an_error() {
    for (rule, text, is_unreadable) in [
        ("", "VALUE", true),
        ("", "", true),
        ("", "ERR not leader", false),
        ("fail = \"text == 'LATER'\"", "LATER", false),
        ("ok = \"text != 'LATER'\"", "LATER", false),
    ] {
        let client = format!("read = {{ request = 'GET', response = 'VALUE (\\d+)' }}\n{rule}");
        let reply = Reply {
            text: text.to_owned(),
            format: Format::Text,
            ..Reply::default()
        };
        let response = run(
            &client,
            Request {
                f: "read".into(),
                ..Request::default()
            },
            vec![reply],
        );
        assert_eq!(
            (response.ok, response.unreadable),
            (false, is_unreadable),
            "{rule}: {text}"
        );
    }
}

#[test]
fn the_results_of_a_stream_are_joined() {
    for (f, messages, expected) in [
        ("read", "[]", "null"),
        ("read", r#"[{"value":0}]"#, "0"),
        ("members", r#"[{"value":5},{"value":0,"done":true}]"#, "[5]"),
        ("read", r#"[{"value":""},{"value":"5"}]"#, "5"),
        ("read", r#"[{"value":"5"},{"value":"6"}]"#, "unreadable"),
        ("read", r#"[{"value":"5"},{"value":"","success":false}]"#, "info"),
        ("members", r#"[{"value":"5"}]"#, "[5]"),
        ("members", r#"[{"value":[5,6]},{"value":[7]}]"#, "[5,6,7]"),
    ] {
        let reply = Reply {
            messages: serde_json::from_str(messages).ok(),
            ..grpc::message_reply(Json::Null)
        };
        assert_eq!(
            class("", &format!("{f} json.value"), reply),
            expected,
            "{f} {messages}"
        );
    }
}

/// The new forms among these responses to an operation on the key `k7`, with `!` after a declared one.
fn forms(client: &str, f: &str, bodies: impl IntoIterator<Item = String>) -> Vec<String> {
    let (system_file, forms) = (system_file(client), Forms::default());
    let client = TemplateClient {
        system_file: &system_file,
        context: &context! {},
        to: &Destination::default(),
        raw: false,
        forms: &forms,
        secrets: &Secrets::of(&system_file, Some("s3cr3t-w0rd")),
    };
    let request = Request {
        f: f.into(),
        key: "k7".into(),
        value: 1.into(),
        old: 1.into(),
        new: 2.into(),
        ..Request::default()
    };
    let new = bodies.into_iter().filter_map(|body| {
        client
            .carry_out(&request, &mut Scripted(vec![http(200, &body)]))
            .details?
            .new_form
    });
    new.map(|form| format!("{form}{}", if form.is_declared { "!" } else { "" }))
        .collect()
}

#[test]
fn a_form_has_flags_and_codes_but_neither_data_nor_credentials() {
    let (write, cas) = (
        "write = 'PUT / {{ value }}'",
        "cas = ['PUT / {{ old }} {{ new }}', 'json.done']",
    );
    for (client, body, expected) in [
        (
            "read = ['GET /', 'json.kv[0].v']",
            r#"{"kv":[{"k":"k7","v":5},{}],"rc":3}"#,
            r##"200 {"kv":[{"k":"#","v":…}],"rc":3}"##,
        ),
        ("read = 'GET /'", "41_abc", "200 …"),
        ("read = 'GET /'", "10.0.0.2:80", "200 #"),
        ("read = 'GET /'", r#""go away""#, r#"200 "go away""#),
        (
            "read = ['GET /', 'json.v']",
            r#"{"v":"go away"}"#,
            r#"200 {"v":"go away"}"#,
        ),
        (
            "read = ['GET /', 'json.v']",
            r#"{"v":"41_a c"}"#,
            r#"200 {"v":…}"#,
        ),
        (
            "read = ['GET /', 'json[key]']",
            r#"{"k7":5,"up":true}"#,
            r##"200 {"#":…,"up":true}"##,
        ),
        (
            "read = ['GET /', 'json.v if json.rc == 0']",
            r#"{"rc":3}"#,
            r#"200 {"rc":3}"#,
        ),
        (write, "[1, 2]", "200 [*]"),
        (write, "not me\nask him\n", "200 not me … ask him"),
        (
            &format!("{write}\nfail = 'json.away'"),
            r#"{"away":false}"#,
            r#"200 {"away":false}"#,
        ),
        ("read = 'GET /'", "ask n2 at 10.0.0.2:80", "200 ask # at #"),
        (
            write,
            r#"{"m":"is s3cr3t-w0rd","t":1.5,"token":"abc"}"#,
            r#"200 {"m":"is REDACTED","t":*,"token":"REDACTED"}"#,
        ),
        (
            &format!("{write}\nok = 'json.rc == 0'"),
            r#"{"rc":0}"#,
            r#"200 {"rc":0}!"#,
        ),
        (
            &format!("{write}\nok = 'json.rc != 5'"),
            r#"{"rc":3}"#,
            r#"200 {"rc":3}"#,
        ),
        (
            &format!("{write}\nok = 'status == 200'"),
            r#"{"rc":3}"#,
            r#"200 {"rc":3}"#,
        ),
        (cas, r#"{"done":true}"#, r#"200 {"done":true}!"#),
        (cas, r#"{"done":false}"#, r#"200 {"done":false}"#),
    ] {
        assert_eq!(
            forms(client, client.split(' ').next().unwrap(), [body.to_owned()]),
            [expected]
        );
    }
    let revisions =
        (1..1_000).map(|revision| format!(r#"{{"rc":{},"revision":{revision}}}"#, 200 + revision / 999));
    assert_eq!(
        forms(write, "write", revisions)[3..],
        [r#"200 {"rc":200,"revision":*}"#, r#"200 {"rc":201,"revision":*}"#]
    );
    let names = (0..5_000).map(|number| format!(r#"{{"field{number}":true}}"#));
    assert_eq!(forms(write, "write", names).len(), 500);
}

#[test]
fn only_http_requests_are_split() {
    assert_eq!(
        split_requests("POST /a {\n}\n  POST /b"),
        ["POST /a {\n}", "POST /b"]
    );
    assert_eq!(
        split_requests("DELETE FROM a;\nDELETE FROM b"),
        ["DELETE FROM a;\nDELETE FROM b"]
    );
}
