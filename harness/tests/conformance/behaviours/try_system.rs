//! `perjury try` rejects exactly the incorrect system files.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use perjury_runtime::thread;
use serde_json::{Value, json};

use super::support::{Flag, USAGE, argument, correct, driver, ok, sleep};
use crate::conformance::os::log;
use crate::conformance::scripted::{Call, Response, Scripted};

tests! {
    []: an_error_must_not_be_taken_for_a_result,
        a_lost_write_is_no_mistake_of_the_file,
        a_timeout_must_not_be_classified_as_failed,
        reads_must_not_come_from_a_cache,
        a_compare_and_set_must_be_able_to_fail,
        transactions_must_work,
        a_queue_may_ignore_its_key,
        timeouts_end_it_with_the_log_as_plain_text;
}

/// The function also gets the names of the nodes that are neither paused nor down.
fn with_peers(respond: fn(&Call<'_>, BTreeSet<String>) -> Response) -> Scripted {
    let heartbeats = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&heartbeats);
    let store = Scripted::new(move |call| {
        let earlier = received.lock().expect("no panic").len();
        sleep(60);
        let peers = BTreeSet::from_iter(received.lock().expect("no panic")[earlier..].iter().cloned());
        respond(call, peers)
    });
    store.with_start(move |node| {
        let (heartbeats, name) = (Arc::clone(&heartbeats), node.name.clone());
        thread::spawn(move || {
            loop {
                heartbeats.lock().expect("no panic").push(name.clone());
                sleep(50);
            }
        });
    })
}

fn an_error_must_not_be_taken_for_a_result() {
    let store = || {
        with_peers(|call, peers| match call.f {
            "write" if peers.len() < 2 => Some((200, json!({"failure": "no majority"}))),
            "write" => call.execute().and(Some((200, json!({"stored": true})))),
            _ => call.execute(),
        })
    };
    store().try_gets(USAGE, &["ok = \"not json.failure\""]);
    store().with_lines("ok = 'not json.failure'").try_gets(0, &[]);
}

fn a_lost_write_is_no_mistake_of_the_file() {
    let store = with_peers(|call, peers| match call.f {
        "write" if peers.len() < 2 => Some((200, json!({"stored": true}))),
        "write" => call.execute().and(Some((200, json!({"stored": true})))),
        _ => call.execute(),
    });
    store.try_gets(0, &["LOST", "a bug of the system"]);
}

fn a_timeout_must_not_be_classified_as_failed() {
    // The others forward requests to n1, which executes them even after their timeout.
    let relaying = || {
        with_peers(|call, peers| match peers.contains("n1") {
            true => call.execute(),
            false => {
                sleep(300);
                call.execute().and(Some((504, "n1 does not respond".into())))
            }
        })
    };
    relaying().try_gets(0, &[]);
    let set = "add = 'POST /add/{{ key }}/{{ value }}'\nmembers = ['GET /members/{{ key }}', 'json']\nfail = 'status == 504'";
    let strict = || relaying().edit("421", "504");
    let creating = strict().with_lines("create = 'POST /create/{{ key }}'");
    for store in [strict(), creating, relaying().with_client(set)] {
        store.try_gets(USAGE, &["`fail` matches too many errors"]);
    }
}

/// Each node keeps the first value that it read for a key.
fn reads_must_not_come_from_a_cache() {
    let cached = Scripted::new(|call| match call.execute()? {
        (_, value) if call.f == "read" && !value.is_null() => {
            let key = format!("#{} {}", call.node.name, call.key);
            Some((200, call.node.data().entry(key).or_insert(value).clone()))
        }
        response => Some(response),
    });
    cached.try_gets(USAGE, &["stale reads in"]);
    correct().try_gets(0, &[]);
}

fn a_compare_and_set_must_be_able_to_fail() {
    const CAS: &str = "'POST /cas/{{ key }}/{{ old }}/{{ new }}'";
    let store = |always_swaps: bool, cas: &str| {
        let store = Scripted::new(move |call| {
            if always_swaps && call.f == "cas" {
                call.node.data().insert(call.key.to_owned(), argument(call));
            }
            Some((200, call.execute()?.1))
        });
        store.with_lines(&format!("cas = {cas}"))
    };
    store(false, &format!("[{CAS}, 'json']")).try_gets(0, &[]);
    store(true, &format!("[{CAS}, 'json']")).try_gets(USAGE, &["a compare-and-set always succeeds"]);
    store(false, &format!("[{CAS}]")).try_gets(USAGE, &["a list of two"]);
}

fn transactions_must_work() {
    let unrouted = Scripted::new(|call| match call.f {
        "nowhere" => Some((400, json!({}))),
        _ => call.execute(),
    });
    unrouted
        .with_lines("txn = 'POST /nowhere {{ steps|tojson }}'")
        .try_gets(USAGE, &["POST /nowhere"]);
    for (last_read, code) in [(json!([5, 6]), 0), (json!([6]), USAGE)] {
        let respond = move |request: &Value| match &request["value"] {
            steps if steps.to_string().contains("append-b") => ok(json!([["r", "b", null], ["r", "a", [5]]])),
            steps if steps[1][0] == "append" => ok(json!([["r", "a", [5]], ["append", "a", 6]])),
            _ => ok(json!([["r", "a", last_read]])),
        };
        driver(&["txn"], respond).try_gets(code, &["`txn`"]);
    }
}

fn a_queue_may_ignore_its_key() {
    let mut queue = VecDeque::new();
    let respond = move |request: &Value| {
        if request["f"] == "dequeue" {
            return ok(queue.pop_front());
        }
        queue.push_back(request["value"].clone());
        ok(Value::Null)
    };
    driver(&["enqueue", "dequeue"], respond).try_gets(0, &["--keys"]);
}

fn timeouts_end_it_with_the_log_as_plain_text() {
    let was_asked = Flag::default();
    let respond = move |_: &Value| {
        assert!(!was_asked.set(true), "a second request");
        Value::Null
    };
    driver(&["read", "write", "cas"], respond)
        .with_node("start_timeout = '1s'")
        .with_start(|_| log("no quorum\x1b]0;title\x07"))
        .try_gets(USAGE, &["no quorum"])
        .omits("\x1b")
        .omits("\x07");
}
