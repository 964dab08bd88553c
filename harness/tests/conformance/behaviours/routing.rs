//! Requests and setup reach a node that accepts them.

use serde_json::{Value, json};

use super::support::{USAGE, correct, ok, sleep};
use crate::conformance::scripted::Scripted;

tests! {
    []: followers_may_reject_requests,
        short_faults_at_a_leader_that_stays_are_not_enough,
        try_accepts_one_leader_per_shard,
        the_url_can_name_the_leader,
        the_client_protocol_or_a_driver_reports_the_leader,
        leader_is_checked_and_may_be_a_setting,
        setup_finds_a_node_that_accepts_it,
        only_one_process_has_the_client_port;
}

const REJECTS: &str = "fail = \"'not leader' in text\"";

/// Only nodes whose name passes this test lead, and the others reject requests.
fn led_by(leads: fn(&str) -> bool) -> Scripted {
    let store = Scripted::new(move |call| match (call.f, leads(&call.node.name)) {
        ("leader", leads) => Some((200, json!({"leads": leads}))),
        (_, true) => call.execute(),
        (_, false) => Some((503, "not leader".into())),
    });
    store
        .edit("failover = \"never\"", "leader = ['GET /leader', 'json.leads']")
        .edit("fail = \"status == 421\"", "")
        .options("--rate 100")
}

fn last_leads() -> Scripted {
    led_by(|name| name == "n3")
}

fn followers_may_reject_requests() {
    for rule in ["", REJECTS] {
        last_leads().with_lines(rule).gets(0, &["valid linearizability"]);
    }
    last_leads().with_lines(REJECTS).try_gets(0, &["n3 leads"]);
}

fn short_faults_at_a_leader_that_stays_are_not_enough() {
    let paused = || {
        last_leads()
            .with_lines(REJECTS)
            .options("-n pause --target leader --interval 1s -t 3s")
    };
    paused()
        .gets(2, &["no-failover"])
        .prints(&["0 failovers observed"]);
    paused().with_node("failover = 'never'").gets(0, &[]);
}

fn try_accepts_one_leader_per_shard() {
    led_by(|_| true).try_gets(0, &["one leader per shard"]);
}

fn the_url_can_name_the_leader() {
    let store = || {
        last_leads().with_lines("url = 'http://{{ leader.http }}'\nsetup = 'POST /write/{{ leader.name }}/1'")
    };
    store().try_gets(0, &[]);
    store().gets(0, &["valid linearizability"]);
}

fn the_client_protocol_or_a_driver_reports_the_leader() {
    last_leads()
        .edit("GET /leader", "client: GET /leader")
        .with_lines("url = 'http://{{ leader.http }}'")
        .try_gets(0, &["n3 leads"]);
    // n1 never responds, and n2 knows no leader.
    let respond = |request: &Value| match request["node"].as_str() {
        Some("n2") => json!({"ok": true}),
        Some("n3") => ok(true),
        _ => Value::Null,
    };
    let asking = |operations| {
        correct()
            .with_node("leader = 'driver: leader'")
            .with_driver(operations, respond)
    };
    asking(&["leader"]).try_gets(0, &["n3 leads"]);
    asking(&["read"]).try_gets(USAGE, &["does not list \"leader\""]);
}

fn leader_is_checked_and_may_be_a_setting() {
    correct()
        .with_lines("url = 'http://{{ leader.http }}'")
        .gets_usage_error(r"store.toml:12: `url` uses \{\{ leader \}\}");
    correct()
        .edit("/write/", "/{{ leader }}/")
        .options("--set leader=write")
        .gets(0, &[]);
}

fn setup_finds_a_node_that_accepts_it() {
    last_leads()
        .with_node("setup = 'POST /write/a/1'")
        .with_lines("setup = 'POST /write/b/1'")
        .try_gets(0, &[]);
}

fn only_one_process_has_the_client_port() {
    correct()
        .edit("count = 3\n", "")
        .edit(
            "start = \"NODE\"",
            "[node.idle]\nstart = 'PROGRAM'\n[node.store]\ncount = 1\nstart = 'NODE'",
        )
        .with_lines("url = 'http://{{ http }}'")
        .with_command(|_| {
            loop {
                sleep(600_000)
            }
        })
        .try_gets(0, &[]);
}
