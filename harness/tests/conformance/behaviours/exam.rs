//! The exam at the end of a test: stores that break at a restart which ends the main phase.

use serde_json::{Value, json};

use super::support::{count, one_node, sleep};
use crate::conformance::scripted::{Call, Response, Scripted};

tests! {
    []: the_last_updates_are_read_back,
        most_deletes_have_to_succeed,
        a_resend_after_the_test_must_change_nothing;
}

const OPERATIONS: &str = "delete = 'POST /delete/{{ key }}'
increment = 'POST /increment/{{ key }}/{{ value }}'
append = 'POST /append/{{ key }}/{{ value }}'
members = ['GET /members/{{ key }}', 'json']";

/// After the restart, `respond` may replace the correct response.
fn late(workload: &str, respond: impl Fn(&Call<'_>) -> Option<Response> + Send + Sync + 'static) -> Scripted {
    let store = Scripted::new(move |call| {
        call.node
            .is_restarted
            .then(|| respond(call))
            .flatten()
            .unwrap_or_else(|| call.execute())
    });
    one_node(store)
        .with_lines(OPERATIONS)
        .with_start(|node| sleep(if node.is_restarted { 1_500 } else { 0 }))
        .kill(3_000, &["n1"])
        .options(&format!("-t 3600ms --rate 100 -w {workload}"))
}

fn the_last_updates_are_read_back() {
    for (workload, f) in [
        ("register", "write"),
        ("counter", "increment"),
        ("append", "append"),
        ("delete", "delete"),
    ] {
        late(workload, |_| None).gets(0, &[]);
        late(workload, move |call| {
            (call.f == f).then(|| Some((200, true.into())))
        })
        .gets(2, &["lasting-errors"])
        .prints(&["a read did not show its effect"]);
    }
}

fn most_deletes_have_to_succeed() {
    let fails = |call: &Call<'_>| call.f == "delete" && !count(call.node, "deletes").is_multiple_of(10);
    late("delete", move |call| {
        fails(call).then(|| Some((500, "corrupt index".into())))
    })
    .gets(2, &["partly-recovered"]);
}

fn a_resend_after_the_test_must_change_nothing() {
    let store = |forgets: bool| {
        let store = Scripted::new(move |call| {
            // These indeterminate increments could explain any duplicate in the history.
            if call.node.is_restarted && call.node.started.elapsed().as_millis() < 1_500 {
                return Some((502, Value::Null));
            }
            let id = format!(
                "#{}{}",
                json!(call.arguments.get(1)),
                forgets && call.node.is_restarted
            );
            match call.f == "increment" && call.node.data().insert(id, true.into()).is_some() {
                true => Some((200, true.into())),
                false => call.execute(),
            }
        });
        one_node(store)
            .with_lines("idempotent = ['increment']\nincrement = 'POST /increment/{{ key }}/{{ value }}/{{ request_id }}'")
            .kill(1_500, &["n1"])
            .options("-t 8s --rate 200 -w counter")
    };
    store(false).gets(0, &[]);
    store(true)
        .gets(2, &["no-resends"])
        .prints(&["forgotten their IDs"]);
}
