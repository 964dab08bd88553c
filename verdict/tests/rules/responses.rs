//! Violations that rest on the form of a response.

use perjury_core::History;
use perjury_core::history::PRECONDITION_FAILED;
use perjury_readers::formats;
use perjury_verdict::responses::{Form, Meaning, Responses, SeenForm};
use perjury_verdict::{ExcuseKind, RunOutcome, Summary, decide};
use serde_json::{Value, json};

/// An operation's function, its value, and the body of its response. A compare-and-set fails with a mismatch.
type Step = (&'static str, Value, Value);

/// The value of a write whose response the file describes as a failure.
const FAILED: i64 = 1000;

/// From this value on, every two values have a key of their own.
const OTHER_KEYS: i64 = 2000;

fn ack() -> Value {
    json!({"fine": true})
}

fn found() -> Value {
    json!({"fine": true, "value": "…"})
}

fn rejection() -> Value {
    json!({"fine": false, "why": "later"})
}

/// Writes of the values from 1 to 30, each with this response, and each followed by a read.
fn rounds(response: impl Fn(i64) -> Value) -> Vec<Step> {
    let writes = (1..=30).flat_map(|value| {
        [
            ("write", json!(value), response(value)),
            ("read", json!(value), found()),
        ]
    });
    [("read", Value::Null, found())]
        .into_iter()
        .chain(writes)
        .collect()
}

/// The same, followed by a write with this response that a read does not see.
fn with_lost_write(response: Value) -> Vec<Step> {
    [
        rounds(|_| ack()),
        vec![("write", json!(99), response), ("read", json!(30), found())],
    ]
    .concat()
}

/// Rounds without an empty read, then these steps, and a read that shows that they changed nothing.
fn after_rounds(steps: &[Step]) -> Vec<Step> {
    [&rounds(|_| ack())[1..], steps, &[("read", json!(30), found())]].concat()
}

fn without_field(body: &Value, name: &str) -> Value {
    let mut body = body.clone();
    body.as_object_mut().map(|fields| fields.remove(name));
    body
}

fn verdict(steps: &[Step], is_declared: bool) -> Summary {
    let lines = steps.iter().flat_map(|(f, value, body)| {
        let has_failed = *f == "cas" || *value == FAILED;
        let key = value.as_i64().filter(|value| *value >= OTHER_KEYS).unwrap_or(0) / 2;
        ["invoke", if has_failed { "fail" } else { "ok" }].map(|kind| {
            format!(
                "{}\n",
                json!({"process": 0, "type": kind, "f": f, "key": format!("k{key}"), "value": value, "node": format!("n{}", body["by"])})
            )
        })
    });
    let mut history = formats::read(String::from_iter(lines).as_bytes(), None)
        .unwrap()
        .history;
    let (mut responses, mut forms) = (Responses::default(), Vec::<SeenForm>::new());
    for (id, (f, value, body)) in steps.iter().enumerate() {
        let meaning = match *f {
            "write" if *value == FAILED => Meaning::Error,
            "write" | "delete" => Meaning::Done,
            "cas" => {
                history.operations[id].completion.error = Some(PRECONDITION_FAILED.into());
                Meaning::Refused
            }
            _ if value.is_null() => Meaning::Nothing,
            _ => Meaning::Value,
        };
        let is_error = body["why"] == "absent";
        let form = Form {
            f: (*f).to_owned(),
            variant: usize::from(body["is_second"] == true),
            status: if is_error { 404 } else { 200 }.into(),
            is_error,
            body: without_field(body, "is_second"),
            meaning,
            is_declared,
            ..Form::default()
        };
        let index = forms
            .iter()
            .position(|seen| seen.form == form)
            .unwrap_or(forms.len());
        forms.extend((index == forms.len()).then(|| SeenForm {
            form,
            ..SeenForm::default()
        }));
        forms[index].count += 1;
        forms[index].probes += u64::from(body["has_default"] == true);
        responses.record(id, Some(index as u16), None);
    }
    responses.forms = forms;
    let responses: Responses = serde_json::from_value(json!(responses)).unwrap();
    let workload = perjury_workloads::build(
        steps
            .iter()
            .map(|step| step.0)
            .find(|f| matches!(*f, "delete" | "cas"))
            .unwrap_or("register"),
        &Default::default(),
    )
    .unwrap();
    let check =
        |history: &History| perjury_workloads::prefix::check(&*workload, history, &Default::default());
    decide(&super::healthy(), responses.check(&history, &check))
}

fn assert_suggests(steps: &[Step], line: &str) {
    let summary = verdict(steps, false);
    assert_eq!(
        (summary.outcome, summary.excused[0].excuse),
        (RunOutcome::Unknown, ExcuseKind::UnusualResponses)
    );
    assert!(summary.excused[0].is_unresolved);
    let message = &summary.coverage.missing[0];
    assert!(message.lines().any(|own| own == line), "{message}");
}

#[test]
fn a_violation_that_rests_on_an_unusual_form_is_unknown_unless_the_file_declares_it() {
    assert_suggests(
        &with_lost_write(rejection()),
        r#"ok = "json.fine|default(true) == true""#,
    );
    assert_suggests(
        &with_lost_write(json!({})),
        r#"ok = "(operation != 'write' or json.fine is defined)""#,
    );
    assert_suggests(
        &with_lost_write(json!({"fine": true, "it's": 3})),
        r#"ok = "json[\"it's\"] is undefined""#,
    );
    assert_eq!(
        verdict(&with_lost_write(rejection()), true).outcome,
        RunOutcome::Invalid
    );
}

#[test]
fn an_empty_response_is_unusual_where_a_missing_key_is_an_error() {
    let mut steps = [rounds(|_| ack()), vec![("read", Value::Null, json!({}))]].concat();
    steps[0].2 = json!({"why": "absent"});
    assert_suggests(
        &steps,
        r#"ok = "(operation != 'read' or status != 200 or json.fine is defined)""#,
    );
}

#[test]
fn a_timeout_is_unusual_even_if_it_is_frequent_and_mostly_takes_effect() {
    let timeouts = rounds(|value| if value % 5 < 2 { rejection() } else { ack() });
    let steps = [
        timeouts,
        vec![("write", json!(99), rejection()), ("read", json!(30), found())],
    ];
    assert_suggests(&steps.concat(), r#"ok = "json.fine|default(true) == true""#);
}

#[test]
fn the_usual_form_need_not_be_the_frequent_one() {
    let mut steps = rounds(|_| ack());
    for value in 100..200 {
        steps.extend([
            ("write", json!(value), rejection()),
            ("read", Value::Null, rejection()),
            ("read", json!(30), found()),
        ]);
    }
    assert_suggests(&steps, r#"ok = "json.fine|default(true) == true""#);
}

#[test]
fn a_response_that_writes_get_too_is_not_the_usual_mismatch() {
    let mismatch = json!({"fine": false, "why": "differs"});
    let mut steps = with_lost_write(rejection());
    steps.push(("cas", json!([1, 100]), mismatch));
    steps.extend((101..120).map(|new| ("cas", json!([30, new]), rejection())));
    assert_suggests(
        &steps,
        r#"ok = "(operation != 'write' or json.fine|default(true) == true) and json.why != 'later'""#,
    );
}

#[test]
fn a_refusal_while_the_key_held_the_expected_value_is_not_the_usual_mismatch() {
    let mismatch = json!({"fine": false, "why": "differs"});
    let mut steps = vec![("cas", json!([29, 100]), mismatch)];
    steps.extend((101..140).map(|new| ("cas", json!([30, new]), rejection())));
    assert_suggests(&after_rounds(&steps), r#"ok = "json.why != 'later'""#);
}

#[test]
fn the_only_empty_result_or_refusal_is_unusual_if_it_also_rejects_a_write() {
    let cas = |body| ("cas", json!([30, 100]), body);
    let with_value = |value| json!({"fine": false, "value": value});
    for (to_write, other) in [
        (rejection(), cas(rejection())),
        (json!({"fine": false}), cas(json!({"fine": false}))),
        (rejection(), ("read", Value::Null, rejection())),
        (with_value(None), ("read", Value::Null, with_value(Some("…")))),
    ] {
        for written in [99, FAILED] {
            let steps = [("write", json!(written), to_write.clone()), other.clone()];
            assert_suggests(&after_rounds(&steps), r#"ok = "json.fine|default(true) == true""#);
        }
    }
}

#[test]
fn a_loss_stays_invalid_if_an_absent_key_looks_like_the_write_of_a_new_one() {
    let existed = |flag: bool| json!({"existed": flag});
    let mut steps = rounds(|value| existed(value > 1));
    for value in (OTHER_KEYS..).step_by(2).take(20) {
        steps.extend([
            ("write", json!(value), existed(false)),
            ("read", json!(value), found()),
        ]);
    }
    steps.push(("read", Value::Null, existed(false)));
    assert_eq!(verdict(&steps[1..], false).outcome, RunOutcome::Invalid);
}

#[test]
fn a_rejected_read_is_unusual_if_an_absent_key_looks_like_the_write_of_a_new_one() {
    for (to_read, to_write) in [
        (found(), json!({"fine": true, "value": null})),
        (json!({"existed": false}), json!({"existed": false})),
    ] {
        let mut steps = rounds(|value| if value == 1 { to_write.clone() } else { found() });
        steps[0].2 = to_read;
        steps.extend(vec![("read", Value::Null, rejection()); 20]);
        assert_eq!(verdict(&steps, false).outcome, RunOutcome::Unknown, "{to_write}");
    }
}

#[test]
fn a_read_that_timed_out_is_unusual_even_if_all_such_writes_took_effect() {
    let other = json!({"fine": false, "why": "busy"});
    for timeouts in [vec![rejection()], vec![rejection(), other]] {
        let timeout = |body: &Value| ("read", Value::Null, body.clone());
        let mut steps = Vec::from_iter(timeouts.iter().cycle().take(10).map(timeout));
        steps.extend_from_slice(
            &rounds(|value| timeouts.get(value as usize - 1).cloned().unwrap_or_else(ack))[1..],
        );
        steps.extend([
            ("delete", Value::Null, ack()),
            ("read", Value::Null, json!({"why": "absent"})),
        ]);
        for (value, body) in (31..).zip(&timeouts) {
            steps.extend([("write", json!(value), ack()), timeout(body)]);
        }
        assert_eq!(verdict(&steps, false).outcome, RunOutcome::Unknown);
    }
}

#[test]
fn timeouts_do_not_mark_a_new_key_because_they_hit_only_first_writes_or_only_later_ones() {
    let done = |is_new: bool| json!({"fine": true, "is_new": is_new});
    let lost = || ("write", json!(99), rejection());
    let first = vec![lost(), ("read", Value::Null, found())];
    let later = vec![
        ("write", json!(1), done(true)),
        lost(),
        ("read", json!(1), found()),
    ];
    for (mut steps, position) in [(first, 0), (later, 1)] {
        for value in OTHER_KEYS..OTHER_KEYS + 200 {
            let response = match value % 20 == position {
                true => rejection(),
                false => done(value % 2 == 0),
            };
            steps.extend([("write", json!(value), response), ("read", json!(value), found())]);
        }
        assert_suggests(&steps, r#"ok = "json.fine|default(true) == true""#);
    }
}

#[test]
fn all_writes_of_new_keys_may_have_been_rejected() {
    let new_keys = (OTHER_KEYS..).step_by(2).take(20).chain([77]);
    let mut steps = Vec::from_iter(new_keys.map(|value| ("write", json!(value), rejection())));
    steps.extend_from_slice(&with_lost_write(rejection())[1..]);
    assert_suggests(&steps, r#"ok = "json.fine|default(true) == true""#);
}

#[test]
fn messages_that_were_too_many_to_keep_apart_may_include_rejections() {
    let empty = |why| ("read", Value::Null, json!({"why": why}));
    let steps = after_rounds(&[empty("*"), empty("not now")]);
    assert_eq!(verdict(&steps, false).outcome, RunOutcome::Unknown);
}

#[test]
fn an_equivalent_request_may_have_got_only_rejections_as_empty_results() {
    let second = |mut body: Value| {
        body["is_second"] = true.into();
        body
    };
    let mut steps = rounds(|_| ack());
    steps.extend([
        ("read", json!(30), second(found())),
        ("read", Value::Null, second(rejection())),
    ]);
    assert_suggests(&steps, r#"ok = "json.fine|default(true) == true""#);
}

#[test]
fn an_empty_result_that_is_also_a_refusal_is_doubted() {
    let steps = |expected: i64| {
        after_rounds(&[
            ("cas", json!([29, 100]), json!({"fine": false, "why": "differs"})),
            ("cas", json!([expected, 101]), rejection()),
            ("read", Value::Null, rejection()),
        ])
    };
    assert_suggests(
        &steps(30),
        r#"ok = "(operation != 'read' or json.why is undefined) and json.why != 'later'""#,
    );
    assert_eq!(verdict(&steps(28), false).outcome, RunOutcome::Unknown);
}

#[test]
fn a_violation_among_ordinary_responses_stays_invalid_and_quotes_them() {
    let after_rejection = [
        with_lost_write(rejection()),
        vec![("write", json!(98), ack()), ("read", json!(30), found())],
    ];
    // An absent key has its own form, but an empty value has that of any other value.
    let mut emptied = [rounds(|_| ack()), vec![("read", Value::Null, found())]].concat();
    emptied[0].2 = json!({"why": "absent"});
    // A restart loses all data, and begins a new term.
    let in_term = |term: i64, (f, value, mut body): Step| {
        body["term"] = term.into();
        (f, value, body)
    };
    let mut wiped = Vec::from_iter(rounds(|_| ack()).into_iter().map(|step| in_term(1, step)));
    let later = [
        ("read", Value::Null, found()),
        ("write", json!(31), ack()),
        ("read", json!(31), found()),
    ];
    wiped.extend(later.map(|step| in_term(2, step)));
    for steps in [wiped, with_lost_write(ack()), after_rejection.concat(), emptied] {
        let summary = verdict(&steps, false);
        assert_eq!(summary.outcome, RunOutcome::Invalid);
        let story = summary.findings[0].witnesses[0].story.join("\n");
        assert!(
            story.contains(r#"was: 200 {"fine":true"#) && !story.contains("later"),
            "{story}"
        );
    }
}

#[test]
fn no_empty_result_is_usual_where_an_absent_key_has_a_default() {
    let found = json!({"fine": true, "has_default": true});
    let steps = [
        ("write", json!(1), ack()),
        ("read", json!(1), found),
        ("read", Value::Null, rejection()),
    ];
    assert_suggests(&steps, r#"ok = "json.fine|default(true) == true""#);
}

#[test]
fn a_field_that_identifies_the_node_excuses_nothing() {
    let mut steps = rounds(|value| json!({"by": value % 2}));
    steps.extend([
        ("write", json!(99), json!({"by": 2})),
        ("read", json!(30), found()),
    ]);
    assert_eq!(verdict(&steps, false).outcome, RunOutcome::Invalid);
}

#[test]
fn deletes_with_two_forms_leave_a_violation_in_doubt() {
    let mut steps = Vec::new();
    for value in 1..=30 {
        let delete = |existed: bool| ("delete", Value::Null, json!({"existed": existed}));
        let read = |is_there: bool| ("read", json!(is_there.then_some(value)), found());
        steps.extend([
            ("write", json!(value), ack()),
            read(true),
            delete(true),
            read(value % 4 == 0),
        ]);
        steps.extend(
            [delete(false), read(false)]
                .into_iter()
                .filter(|_| value % 4 != 0),
        );
    }
    assert_eq!(verdict(&steps, false).outcome, RunOutcome::Unknown);
}

#[test]
fn the_suggestion_accepts_the_results_in_a_field_that_also_has_rejections() {
    let read = (
        "read",
        json!("go away"),
        json!({"fine": true, "value": "go away"}),
    );
    assert_suggests(
        &[rounds(|_| ack()), vec![read]].concat(),
        r#"ok = "json.value != 'go away'""#,
    );
}

#[test]
fn an_outage_before_the_first_write_does_not_make_its_form_the_usual_one() {
    let rejected = ("read", Value::Null, json!({"why": "absent"}));
    let mut steps = vec![rejected.clone(); 15];
    steps.push(("write", json!(99), rejection()));
    steps.extend(rounds(|_| ack()).into_iter().chain([rejected]));
    assert_suggests(&steps, r#"ok = "json.fine|default(true) == true""#);
}

#[test]
fn null_and_an_object_of_nulls_are_the_same_acknowledgement() {
    let mut steps = rounds(|_| json!({"previous": null}));
    steps.extend([("write", json!(99), json!("null")), ("read", json!(30), found())]);
    assert_eq!(verdict(&steps, false).outcome, RunOutcome::Invalid);
}

#[test]
fn the_rejection_of_writes_is_not_the_usual_response_for_an_absent_key() {
    let mut steps = vec![("read", Value::Null, rejection()); 30];
    steps.extend(with_lost_write(rejection()));
    steps.push(("read", Value::Null, rejection()));
    assert_eq!(verdict(&steps, false).outcome, RunOutcome::Unknown);
}

#[test]
fn a_response_that_is_unusual_for_one_request_is_doubted_for_all() {
    // The only refusal, whose write took effect.
    let steps = [
        ("cas", json!([30, 31]), rejection()),
        ("read", json!(31), found()),
        ("read", Value::Null, rejection()),
    ];
    let mut steps = [&rounds(|_| ack()), &steps[..]].concat();
    steps.rotate_right(1);
    assert_eq!(verdict(&steps, false).outcome, RunOutcome::Unknown);
}

#[test]
fn a_rejection_of_new_keys_does_not_mark_them() {
    let mut steps = vec![("write", json!(99), json!({})), ("read", Value::Null, found())];
    steps.extend(rounds(|_| ack()).into_iter().skip(1));
    for value in (OTHER_KEYS..).step_by(2).take(6) {
        steps.extend([
            ("write", json!(value), json!({})),
            ("read", json!(value), found()),
        ]);
    }
    assert_eq!(verdict(&steps, false).outcome, RunOutcome::Unknown);
}

#[test]
fn the_suggestion_rejects_only_forms_like_its_example() {
    let mut steps = with_lost_write(rejection());
    steps.extend([
        ("write", json!(100), json!({"fine": true, "cached": true})),
        ("read", json!(100), found()),
    ]);
    assert_suggests(&steps, r#"ok = "json.fine|default(true) == true""#);
}

#[test]
fn the_suggestion_hides_no_other_unusual_form() {
    let state = |state: &str| json!({"state": state});
    let mut steps = rounds(|_| state("stored"));
    for (value, body) in [(97, state("busy")), (98, state("busy")), (99, state("merged"))] {
        steps.extend([("write", json!(value), body), ("read", json!(30), found())]);
    }
    assert_suggests(&steps, r#"ok = "json.state != 'busy'""#);
}

#[test]
fn a_hint_does_not_reject_overwrites_that_share_a_flag_with_the_rejection() {
    let write = |fine, created| json!({"fine": fine, "created": created});
    let new_keys = (0..40).map(|n| ("write", json!(OTHER_KEYS + 2 * n), write(true, true)));
    let lost = [
        ("write", json!(99), write(false, false)),
        ("read", json!(30), found()),
    ];
    let steps = [
        rounds(|value| write(true, value == 1)),
        new_keys.collect(),
        lost.into(),
    ]
    .concat();
    let hints = verdict(&steps, false).coverage.missing.join("\n");
    assert!(hints.contains("json.fine|default(true) == true"), "{hints}");
    assert!(!hints.contains("json.created|default(true)"), "{hints}");
}
