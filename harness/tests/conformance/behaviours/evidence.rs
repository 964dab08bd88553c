//! A run is valid only if it tried what is risky.

use serde_json::json;

use super::service::{example, serve};
use super::support::{argument, correct, count, driver, ok, one_node, sleep};
use crate::conformance::scripted::Scripted;

tests! {
    []: updates_have_to_contend,
        a_race_in_a_fast_store_is_detected,
        a_compare_and_set_has_to_succeed_after_the_last_fault,
        a_lock_has_to_be_released_after_the_last_fault,
        new_keys_that_stop_at_a_restart_are_no_full_store,
        torn_reads_without_a_fault_are_not_valid,
        a_node_with_only_server_errors_is_no_follower,
        a_fault_at_a_placeholder_is_no_coverage,
        each_remedy_for_an_unusual_response_has_a_visible_result;
}

const COUNTER: &str = "increment = 'POST /increment/{{ key }}/{{ value }}'";

fn updates_have_to_contend() {
    let counter = || correct().with_lines(COUNTER).options("-w counter");
    counter()
        .gets(0, &[])
        .prints(&["evidence +contending updates: [1-9]"]);
    counter().options("-c 1").gets(2, &["not-tried"]);
    example("wallet", serve).options("-c 1").gets(2, &["not-tried"]);
    correct().options("-c 1").gets(0, &[]);
}

/// At an even rate, no two of these requests would overlap.
fn a_race_in_a_fast_store_is_detected() {
    Scripted::new(|call| {
        if call.f != "increment" {
            return call.execute();
        }
        let old = call.node.data().get(call.key).and_then(|old| old.as_i64());
        sleep(3);
        call.node
            .data()
            .insert(call.key.to_owned(), json!(old.unwrap_or(0) + 1));
        Some((200, true.into()))
    })
    .with_lines(COUNTER)
    .options("-w counter")
    .gets(1, &[]);
}

/// The kill lasts until the main phase ends, so only a call outside the history can show it.
fn a_compare_and_set_has_to_succeed_after_the_last_fault() {
    let store = |breaks: bool| {
        one_node(Scripted::new(move |call| {
            let is_broken = call.f == "cas" && breaks && call.node.is_restarted;
            let response = if is_broken { None } else { call.execute() };
            response
                .filter(|(status, _)| *status == 200)
                .or(Some((421, false.into())))
        }))
        .with_lines("cas = \"POST /cas/{{ key }}/{{ old|default('') }}/{{ new }}\"")
        .options("-w cas --fresh-keys off --rate 100")
        .kill(1500, &["n1"])
    };
    store(false).gets(0, &[]);
    store(true).gets(2, &["lasting-errors"]);
}

fn a_lock_has_to_be_released_after_the_last_fault() {
    let store = |breaks: bool| {
        one_node(Scripted::new(move |call| {
            let mut data = call.node.data();
            let status = match (call.f, data.get(call.key)) {
                ("acquire", None) => data.insert(call.key.to_owned(), argument(call)).map_or(200, |_| 500),
                ("release", _) if breaks && call.node.is_restarted => 503,
                ("release", Some(holder)) if *holder == argument(call) => data.remove(call.key).map_or(500, |_| 200),
                _ => 412,
            };
            Some((status, (status == 200).into()))
        }))
        .with_client("acquire = 'POST /acquire/{{ key }}/{{ value }}'\nrelease = 'POST /release/{{ key }}/{{ value }}'")
        .options("-w lock")
        .kill(1500, &["n1"])
    };
    store(false).gets(0, &[]);
    store(true).gets(2, &["lasting-errors"]);
}

fn new_keys_that_stop_at_a_restart_are_no_full_store() {
    let store = |is_full: fn(bool, usize) -> bool| {
        one_node(Scripted::new(move |call| {
            let (is_new, keys) = {
                let data = call.node.data();
                (!data.contains_key(call.key), data.len())
            };
            match call.f == "write"
                && is_new
                && call.key.starts_with("new")
                && is_full(call.node.is_restarted, keys)
            {
                true => Some((500, "no room".into())),
                false => call.execute(),
            }
        }))
        .options("-t 10s --rate 200")
        .kill(1000, &["n1"])
    };
    store(|_, keys| keys > 180).gets(2, &["fixed-keys"]);
    // Clients may reach a node that starts slowly before its restart is reported.
    for start_ms in [0, 310, 420] {
        let store = store(|is_restarted, _| is_restarted).with_start(move |_| sleep(start_ms));
        store.options("-t 5s").gets(2, &["lasting-errors"]);
    }
}

/// The driver has the data, so the node does nothing.
fn a_fault_at_a_placeholder_is_no_coverage() {
    let mut data = json!({});
    let store = driver(&["read", "write"], move |request| {
        let key = request["key"].as_str().unwrap_or_default();
        if request["f"] == "write" {
            data[key] = request["value"].clone();
        }
        ok(data[key].clone())
    });
    store.kill(500, &["n1"]).gets(2, &["fault-without-effect"]);
    one_node(correct()).kill(500, &["n1"]).gets(0, &[]);
}

/// A tenth of the reads come from a cache that is never invalidated, and say so.
fn each_remedy_for_an_unusual_response_has_a_visible_result() {
    let store = |line: &str| {
        one_node(Scripted::new(|call| {
            let (status, mut value) = call.execute()?;
            let is_cached =
                call.f == "read" && !value.is_null() && count(call.node, "read").is_multiple_of(10);
            if is_cached {
                value = call
                    .node
                    .data()
                    .entry(format!("#{}", call.key))
                    .or_insert(value)
                    .clone();
            }
            Some((status, json!({"value": value, "cached": is_cached})))
        }))
        .edit("\"json\"]", "\"json.value\"]")
        .with_lines(line)
        .options("--fresh-keys off --rate 100")
    };
    store("")
        .gets(2, &["unusual-responses"])
        .prints(&["(?m)^ +compare_responses = false$", "(?m)^ +ok = .*cached"]);
    store("compare_responses = false").gets(1, &[]);
    store("ok = 'not json.cached'")
        .gets(0, &[])
        .prints(&["`ok` rejected [1-9].* not checked.*\"cached\":true"]);
}

fn torn_reads_without_a_fault_are_not_valid() {
    let store =
        Scripted::new(
            |call| match call.f == "read" && count(call.node, "reads").is_multiple_of(30) {
                true => Some((200, json!({"torn": 1}))),
                false => call.execute(),
            },
        );
    store
        .options("-t 4s --fresh-keys off")
        .gets(2, &["unreadable-responses"]);
}

fn a_node_with_only_server_errors_is_no_follower() {
    let store = || {
        Scripted::new(|call| match call.f == "write" && call.node.name == "n2" {
            true => Some((500, "closed".into())),
            false => call.execute(),
        })
        .options("-t 6s")
    };
    store()
        .gets(2, &["lasting-errors"])
        .prints(&["n2 never served write"]);
    store().edit("421", "500").gets(0, &[]);
}
