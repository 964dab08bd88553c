//! Results that are no evidence of a violation, whatever their form.

use serde_json::{Value, json};

use super::support::{argument, count, now_ms, one_node, sleep};
use crate::conformance::scripted::Scripted;

tests! {
    []: a_later_step_may_miss_a_replaced_version,
        steps_may_share_an_idempotency_key,
        a_missing_key_counts_if_the_session_still_works,
        a_new_login_does_not_hide_a_short_loss,
        a_guest_may_see_a_count_of_zero,
        the_first_miss_may_be_a_rejection_after_the_last_fault;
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

fn a_new_login_does_not_hide_a_short_loss() {
    // The slower login outlasts a request's timeout.
    for (login_ms, exit, gaps) in [(300, 1, &[][..]), (2_000, 2, &["unusual-responses"])] {
        let store = Scripted::new(move |call| {
            sleep(if call.f == "login" { login_ms } else { 0 });
            let reads = if call.f == "read" {
                count(call.node, "reads")
            } else {
                0
            };
            match reads {
                150..152 => Some((200, Value::Null)),
                _ => call.execute(),
            }
        });
        let store = one_node(store).with_lines("login = 'POST /login'");
        store
            .options("-t 6s --rate 100 --fresh-keys off")
            .gets(exit, gaps);
    }
}

fn a_guest_may_see_a_count_of_zero() {
    // The token has the time of its login, which lasts two seconds.
    let store = Scripted::new(|call| {
        let token = call.message.authorization.strip_prefix("since-");
        let is_valid = token
            .and_then(|ms| ms.parse().ok())
            .is_some_and(|ms: u64| now_ms(call) < ms + 2_000);
        match call.f {
            "login" => Some((200, format!("since-{:08}", now_ms(call)).into())),
            _ if is_valid => call.execute(),
            "read" => Some((200, 0.into())),
            _ => Some((401, Value::Null)),
        }
    });
    let lines = "login = { request = 'POST /login', keep.token = 'json' }
        headers.Authorization = '{{ token }}'
        increment = 'POST /increment/{{ key }}/{{ value }}'";
    let store = one_node(store).with_lines(lines);
    store
        .options("-t 5s --rate 100 -w counter --fresh-keys off")
        .gets(0, &[]);
}

/// Before the restart, no read shows how the store reports an absent key.
fn the_first_miss_may_be_a_rejection_after_the_last_fault() {
    let store = Scripted::new(|call| {
        let response = call.execute()?;
        let is_loading = match call.node.is_restarted {
            true => count(call.node, "reads") <= 3,
            false => response.1.is_null(),
        };
        match call.f {
            "read" if is_loading => Some((200, json!({"state": "loading"}))),
            "read" => Some((200, json!({"value": response.1}))),
            _ => Some(response),
        }
    });
    one_node(store)
        .edit(r#""json"]"#, r#""json.value"]"#)
        .options("--rate 100 --keys 3 --fresh-keys off")
        .kill(1500, &["n1"])
        .gets(2, &["unusual-responses"]);
}
