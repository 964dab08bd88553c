//! Correct stores that start with the data of an earlier run.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::support::{argument, driver, ok, one_node};
use crate::conformance::scripted::Scripted;

tests! {
    []: old_events_are_no_violation, old_balances_are_no_violation;
}

fn old_events_are_no_violation() {
    let store = |old: Value| {
        let store = Scripted::new(move |call| {
            let mut data = call.node.data();
            let initial = if call.key == "k1" { old.clone() } else { json!([]) };
            let log = data
                .entry(call.key.to_owned())
                .or_insert(initial)
                .as_array_mut()?;
            if call.f == "write" {
                log.push(json!([log.len() + 1, argument(call)]));
                return Some((200, log.len().into()));
            }
            let events = log
                .iter()
                .filter(|event| event[0].as_i64() >= argument(call).as_i64());
            Some((200, events.cloned().collect()))
        });
        let client = "write = ['POST /write/{{ key }}/{{ value }}', 'json']
            watch = ['GET /watch/{{ key }}/{{ revision }}', 'json']";
        one_node(store).with_client(client).options("-w watch -t 4s")
    };
    store(json!([])).gets(0, &[]);
    store(json!([[1, 9_999]]))
        .gets(2, &["old-messages"])
        .prints(&["k1 began with 9999"]);
}

fn old_balances_are_no_violation() {
    // From this transaction on, the first account has 100 more.
    let bank = |from: u32| {
        let (mut balances, mut count) = (BTreeMap::<String, i64>::new(), 0);
        let respond = move |request: &Value| {
            count += 1;
            let steps = request["value"].as_array().expect("steps");
            ok(Vec::from_iter(steps.iter().map(|step| {
                let balance = balances.entry(step[1].to_string()).or_default();
                *balance += step[2].as_i64().unwrap_or(0);
                let extra = if step[1] == "a0" && count >= from { 100 } else { 0 };
                match step[0] == "r" {
                    true => json!(["r", step[1], *balance + extra]),
                    false => step.clone(),
                }
            })))
        };
        driver(&["txn"], respond).options("-w bank -t 4s")
    };
    bank(0)
        .gets(2, &["old-messages"])
        .prints(&["began with a total of 100"]);
    bank(80).gets(1, &[]);
}
