//! What `setup` leaves behind is not the store's failure.

use perjury_runtime::thread;
use serde_json::{Value, json};

use super::support::{Flag, count, sleep};
use crate::conformance::scripted::Scripted;

tests! {
    []: a_login_that_a_restart_invalidated_is_renewed_or_excuses_the_store,
        a_node_may_delay_its_response_to_an_old_login,
        data_that_is_hidden_after_a_logout_is_not_lost,
        a_request_that_may_still_take_effect_is_awaited;
}

fn a_login_that_a_restart_invalidated_is_renewed_or_excuses_the_store() {
    let store = |renewal: &str| {
        let store = Scripted::new(|call| {
            let token = format!("session-{}", call.node.data()["#start"]);
            match call.f {
                "login" => Some((200, json!({"token": token}))),
                _ if call.message.path.ends_with(&token) => call.execute(),
                _ => Some((401, "log in again".into())),
            }
        });
        store
            .with_start(|node| _ = count(node, "start"))
            .edit("key }}\"", "key }}?{{ token }}\"")
            .edit("value }}", "value }}?{{ token }}")
            .with_lines(&format!(
                "setup = 'POST /login'\nfrom_setup.token = 'json.token'\n{renewal}"
            ))
            .options("--nodes 1 -t 4s -n kill")
    };
    store("").gets(2, &[]).prints(&["renew_login"]);
    store("renew_login = 'never'").gets(1, &[]).omits("from_setup");
    store("renew_login = 'POST /login'").gets(0, &[]);
}

fn a_node_may_delay_its_response_to_an_old_login() {
    let store = Scripted::new(|call| {
        let token = format!("session-{}", call.node.data()["#start"]);
        match call.f {
            "login" => Some((200, json!({"token": token}))),
            "health" if !call.node.is_restarted => Some((200, true.into())),
            _ if call.message.path.ends_with(&token) => call.execute(),
            f => {
                sleep(if f == "health" { 3_000 } else { 0 });
                Some((401, "log in again".into()))
            }
        }
    });
    store
        .with_start(|node| _ = count(node, "start"))
        .with_node("ready = 'client: GET /health/x'")
        .edit("key }}\"", "key }}?{{ token }}\"")
        .edit("value }}", "value }}?{{ token }}")
        .with_lines("url = 'http://{{ http }}'\nsetup = 'POST /login'\nfrom_setup.token = 'json.token'")
        .kill(2_000, &["n1"])
        .options("--nodes 1 -t 4s")
        .gets(2, &[])
        .prints(&["renew_login"]);
}

/// RFC 9110, section 15.5.4, allows 404 instead of 403.
fn data_that_is_hidden_after_a_logout_is_not_lost() {
    let store = |forgets_data: bool| {
        let store = Scripted::new(|call| {
            let token = format!("session-{}", call.node.data()["#start"]);
            match call.f {
                "login" => Some((200, json!({"token": token}))),
                _ if call.message.path.ends_with(&token) => call.execute(),
                _ => Some((404, Value::Null)),
            }
        });
        store
            .with_start(move |node| {
                node.data().retain(|key, _| !forgets_data || key == "#start");
                count(node, "start");
            })
            .edit("key }}\"", "key }}?{{ token }}\"")
            .edit("value }}", "value }}?{{ token }}")
            .with_lines("login = { request = 'POST /login', keep.token = 'json.token' }")
            .options("--nodes 1 -t 8s -n kill --rate 50")
    };
    store(false).gets(0, &[]);
    store(true).gets(1, &[]);
}

fn a_request_that_may_still_take_effect_is_awaited() {
    let reset = Flag::default();
    let store = Scripted::new(move |call| {
        if reset.set(false) {
            call.node.data().retain(|key, _| !key.starts_with('k'));
        }
        if call.f != "reset" || count(call.node, "reset") > 1 {
            return call.execute();
        }
        let reset = reset.clone();
        thread::spawn(move || {
            sleep(2000);
            reset.set(true)
        });
        Some((504, "timed out".into()))
    });
    store
        .with_node("start_timeout = '4s'")
        .with_lines("setup = 'POST /reset'")
        .options("--nodes 1 -t 4s")
        .gets(0, &[])
        .prints(&["may still take effect"]);
}
