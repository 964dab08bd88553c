//! Normal behaviour is no violation, and a history is checked against what the store guarantees.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::support::{argument, correct, driver, ok};
use crate::conformance::os::uptime;
use crate::conformance::scripted::Scripted;

tests! {
    []: declarations_are_validated,
        a_stale_set_fails_only_where_that_is_forbidden,
        transactions_are_checked_at_the_declared_level,
        a_commit_that_is_gone_for_good_is_a_lost_write,
        a_failed_write_that_is_read_is_a_violation,
        unreadable_responses_make_the_verdict_unknown,
        the_default_workload_fits_a_drivers_hello;
}

fn declarations_are_validated() {
    let promising = |guarantees: &str| correct().with_lines(&format!("promises = {guarantees}"));
    promising("'snapshot'").gets_usage_error("(?s)store.toml:12: unknown guarantee.*snapshot-isolation");
    promising("['regular', 'eventual']").gets_usage_error("at most one");
    promising("['regular', 'serializable']").gets(0, &["valid regularity"]);
    correct()
        .edit("never", "soon")
        .gets_usage_error("store.toml:4: `failover` must be a duration");
}

/// An element becomes visible after a number of seconds that depends on it.
fn delayed_set(delay: fn(u64) -> u64) -> Scripted {
    let mut sets: BTreeMap<String, Vec<(Duration, u64)>> = BTreeMap::new();
    let respond = move |request: &Value| {
        let set = sets.entry(request["key"].to_string()).or_default();
        let added = request["value"].as_u64();
        set.extend(added.map(|element| (uptime() + Duration::from_secs(delay(element)), element)));
        let visible = set.iter().filter(|(at, _)| *at < uptime());
        ok(Vec::from_iter(visible.map(|(_, element)| *element)))
    };
    driver(&["read", "add"], respond)
        .with_lines("promises = 'eventual'")
        .options("-w set")
}

fn a_stale_set_fails_only_where_that_is_forbidden() {
    delayed_set(|_| 1)
        .gets(0, &["valid set"])
        .prints(&["Stale reads"]);
    delayed_set(|_| 1)
        .options("--expect linearizable")
        .gets(1, &["stale-read"])
        .omits("lost");
    delayed_set(|element| element % 2 * 1_000_000).gets(1, &["lost-write"]);
}

/// Lists in transactions. A read step sees nothing if `hides` holds for the steps and its key.
fn lists(level: &str, hides: fn(&[Value], &Value) -> bool) -> Scripted {
    let mut lists: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    let respond = move |request: &Value| {
        let steps = request["value"].as_array().expect("steps");
        ok(Vec::from_iter(steps.iter().map(|step| {
            let list = lists.entry(step[1].to_string()).or_default();
            if step[0] != "r" {
                list.push(step[2].clone());
                return step.clone();
            }
            json!(["r", step[1], if hides(steps, &step[1]) { &[] } else { &list[..] }])
        })))
    };
    driver(&["txn"], respond).with_lines(&format!("promises = '{level}'"))
}

fn transactions_are_checked_at_the_declared_level() {
    // Serializable, but early read-only transactions see the initial state.
    let old_snapshots = |options: &str| {
        let is_early_read = |steps: &[Value], _: &Value| {
            steps.len() <= 4 && uptime().as_millis() < 1500 && steps.iter().all(|step| step[0] == "r")
        };
        lists("snapshot-isolation", is_early_read).options(options)
    };
    old_snapshots("").gets(0, &["valid snapshot-isolation"]);
    old_snapshots("--expect serializable").gets(0, &["valid serializable"]);
    old_snapshots("--isolation strict-serializable")
        .gets(1, &["invalid strict-serializable"])
        .prints(&["--isolation strict-serializable"]);
    old_snapshots("-w bank --isolation read-committed").gets_usage_error("allows the anomaly");
    old_snapshots("-w register --isolation serializable").gets_usage_error("does not check one");
}

/// Only final reads have more than four steps.
fn a_commit_that_is_gone_for_good_is_a_lost_write() {
    let store = |hides| lists("read-committed", hides).options("--keys 5");
    store(|_, _| false).gets(0, &["valid read-committed"]);
    store(|steps, key| steps.len() > 4 && key == "k0").gets(1, &["invalid durability"]);
}

fn a_failed_write_that_is_read_is_a_violation() {
    let busy = |applies_anyway: bool| {
        let (mut registers, mut writes) = (BTreeMap::new(), 0);
        driver(&["read", "write"], move |request| {
            writes += u32::from(request["f"] == "write");
            let is_busy = request["f"] == "write" && writes % 3 == 0;
            let register: &mut Value = registers.entry(request["key"].to_string()).or_default();
            if request["f"] == "write" && (applies_anyway || !is_busy) {
                register.clone_from(&request["value"]);
            }
            if is_busy {
                json!({"fail": "busy"})
            } else {
                ok(register.clone())
            }
        })
    };
    busy(false).gets(0, &[]);
    busy(true)
        .gets(1, &["aborted-read"])
        .prints(&["`fail` rule of .*store.toml"]);
}

fn unreadable_responses_make_the_verdict_unknown() {
    // Only the response for a missing key can be interpreted.
    let store = || {
        Scripted::new(|call| match (call.f, call.execute()?.1) {
            ("read" | "dequeue", Value::Null) => Some((404, json!({}))),
            ("read" | "dequeue", value) => Some((200, json!({"value": value}))),
            _ => Some((200, argument(call))),
        })
    };
    let register = |result: &str| store().edit("\"json\"", result);
    register("'json.value'").gets(0, &[]);
    register("'json.value|unb64|unb64|unb64'").gets(2, &["unreadable-responses"]);
    let queue = |result: &str| {
        let enqueue = "enqueue = 'POST /enqueue/{{ key }}/{{ value }}'";
        store().with_client(&format!(
            "{enqueue}\ndequeue = ['POST /dequeue/{{{{ key }}}}', '{result}']"
        ))
    };
    queue("json.value").gets(0, &[]);
    queue("[json.value, 0]").gets(2, &["unreadable-responses"]);
}

fn the_default_workload_fits_a_drivers_hello() {
    driver(&["generate"], |request| ok(format!("id{}", request["id"]))).gets(0, &["valid unique ids"]);
}
