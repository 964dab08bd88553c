//! Results that are no evidence of a violation, whatever their form.

use serde_json::{Value, json};

use super::support::{argument, count, one_node, sleep};
use crate::conformance::scripted::Scripted;

tests! {
    []: a_later_step_may_miss_a_replaced_version,
        steps_may_share_an_idempotency_key,
        a_missing_key_counts_if_the_session_still_works;
}

fn a_later_step_may_miss_a_replaced_version() {
    let store = Scripted::new(|call| {
        sleep(if call.f == "blob" { 30 } else { 0 });
        let current = call.node.data().get(call.key).cloned().unwrap_or(0.into());
        match call.f {
            "head" => Some((200, json!({"id": current}))),
            "blob" if current != 0 && argument(call) == current => Some((200, current)),
            "blob" => Some((404, Value::Null)),
            _ => call.execute(),
        }
    });
    let client = "write = 'POST /write/{{ key }}/{{ value }}'
        read.steps = [{ request = 'GET /head/{{ key }}', keep.id = 'json.id' }, { request = 'GET /blob/{{ key }}/{{ id }}', result = 'json' }]";
    let store = one_node(store).with_client(client).options("--rate 200");
    store
        .gets(2, &["unusual-responses"])
        .prints(&["from an earlier step"]);
}

fn steps_may_share_an_idempotency_key() {
    // It takes the second step for a resend of the first.
    let store = Scripted::new(|call| {
        if call.f == "members" {
            call.execute()
        } else {
            Some((200, true.into()))
        }
    });
    let client = "members = ['GET /members/{{ key }}', 'json']
        add.steps = [
          { request = 'POST /draft/{{ key }}/{{ value }}', headers.Key = '{{ request_id }}' },
          { request = 'POST /add/{{ key }}/{{ value }}', headers.Key = '{{ request_id }}' },
        ]";
    one_node(store)
        .with_client(client)
        .gets(2, &["unusual-responses"])
        .prints(&["in the same header"]);
}

fn a_missing_key_counts_if_the_session_still_works() {
    let store = Scripted::new(|call| {
        let is_absent = || !call.node.data().contains_key(call.key);
        match call.f == "read" && (is_absent() || count(call.node, "reads").is_multiple_of(100)) {
            true => Some((404, Value::Null)),
            false => call.execute(),
        }
    });
    let store = one_node(store).with_lines("login = 'POST /login'");
    store.options("-t 8s --rate 100 --fresh-keys off").gets(1, &[]);
}
