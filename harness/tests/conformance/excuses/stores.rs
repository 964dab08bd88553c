//! Parts of stores that several families use.

use std::time::Duration;

use perjury_runtime::thread::sleep;
use perjury_verdict::{Doubt, DoubtKind, Observations};
use serde_json::Value;

use crate::conformance::scripted::{Call, Response, Scripted};

const ALL: &[&str] = &["n1", "n2", "n3"];

/// A model of a shop that has three of each item.
const SHOP: &str = r#"
refused = "status == 409"
take = "POST /take/{{ key }}"
left = ["GET /left/{{ key }}", "json"]

[model.shop]
state = { stock = 3 }
take = { when = "stock > 0", then.stock = "stock - 1" }
left = { returns = "stock" }
"#;

pub fn error(status: u16, text: &str) -> Response {
    Some((status, text.into()))
}

/// Lets the request time out, without an effect.
pub fn hang() -> Response {
    sleep(Duration::from_secs(600));
    None
}

/// Whether a call's key, or another name in the shared data, has a value.
pub fn has(call: &Call<'_>, key: &str) -> bool {
    call.node.data().contains_key(key)
}

pub fn reads_a_value(call: &Call<'_>) -> bool {
    call.f == "read" && has(call, call.key)
}

/// A correct store. Where the closure returns a response, that replaces the store's.
pub fn store(habit: impl Fn(&Call<'_>) -> Option<Response> + Send + Sync + 'static) -> Scripted {
    Scripted::new(move |call| habit(call).unwrap_or_else(|| call.execute()))
}

/// The same, where all nodes are restarted early in the test.
pub fn restarted(habit: impl Fn(&Call<'_>) -> Option<Response> + Send + Sync + 'static) -> Scripted {
    store(habit).kill(700, ALL)
}

/// The same, where the closure applies only after the restart.
pub fn after_restart(habit: impl Fn(&Call<'_>) -> Option<Response> + Send + Sync + 'static) -> Scripted {
    restarted(move |call| call.node.is_restarted.then(|| habit(call))?)
}

/// Defines the fault `own` with these lines, and injects it into n1.
pub fn with_own_fault(store: Scripted, lines: &str) -> Scripted {
    store.with_lines(&format!("[fault.own]\n{lines}")).own_fault(
        "n1",
        lines.contains("stopped = true"),
        1_000,
    )
}

pub fn as_queue(store: Scripted) -> Scripted {
    let lines =
        "enqueue = 'POST /enqueue/{{ key }}/{{ value }}'\ndequeue = ['POST /dequeue/{{ key }}', 'json']\n";
    store.with_lines(lines).options("-w queue")
}

pub fn as_shop(store: Scripted) -> Scripted {
    store.with_lines(SHOP).options("-w shop")
}

/// Serves the shop's operations. `before_sale` runs between the check of the stock and the sale.
pub fn sell(call: &Call<'_>, stock: u64, before_sale: fn()) -> Response {
    let sold = call.node.data().get(call.key).and_then(Value::as_u64);
    let left = stock.saturating_sub(sold.unwrap_or(0));
    match call.f {
        "take" if left == 0 => error(409, "sold out"),
        "take" => {
            before_sale();
            call.node.count(call.key);
            Some((200, true.into()))
        }
        _ => Some((200, left.into())),
    }
}

pub fn doubt(run: &mut Observations, kind: DoubtKind) {
    run.doubts.push(Doubt::new(kind, "a doubt"));
}
