//! A store that cannot serve the default load gets less of it.

use serde_json::Value;

use super::support::{count, now_ms, one_node, sleep};
use crate::conformance::scripted::{Call, Scripted};

tests! {
    []: a_slow_store_gets_fewer_clients,
        a_rate_limit_gets_a_lower_rate,
        errors_at_any_rate_keep_the_default,
        a_store_without_a_leader_is_not_awaited_after_an_anomaly,
        a_store_that_hangs_gets_no_faults;
}

fn with_default_load(store: Scripted) -> Scripted {
    Scripted {
        defaults: "--recovery-limit 20s --seed 1 --fresh-keys off",
        ..store
    }
}

/// It takes one request at a time, and also finishes those whose client has left.
fn slow() -> Scripted {
    let store = Scripted::new(|call| {
        let now_ms = now_ms(call);
        let mut data = call.node.data();
        let end_ms = data.get("#end").and_then(Value::as_u64).unwrap_or(0).max(now_ms) + 150;
        data.insert("#end".to_owned(), end_ms.into());
        drop(data);
        sleep(end_ms - now_ms);
        call.execute()
    });
    with_default_load(one_node(store)).options("-t 20s")
}

fn a_slow_store_gets_fewer_clients() {
    let reduced = slow().kill(2_000, &["n1"]).gets(0, &[]);
    reduced.prints(&[
        "could not serve the default load",
        "rerun .* --concurrency 2 --rate 200 ",
    ]);
    slow()
        .options("-c 10")
        .gets(0, &[])
        .prints(&["rerun .* --concurrency 10 --rate 5 "]);
    slow()
        .options("-c 10 --rate 200")
        .gets(2, &["mostly-failing"])
        .omits("default load");
}

fn a_rate_limit_gets_a_lower_rate() {
    let store = Scripted::new(
        |call| match count(call.node, &format!("tenth {}", now_ms(call) / 100)) {
            ..=5 => call.execute(),
            _ => Some((429, "slow down".into())),
        },
    );
    let finished = with_default_load(one_node(store)).options("-t 10s").gets(0, &[]);
    finished.prints(&["rerun .* --concurrency 10 --rate [234][0-9] "]);
}

fn errors_at_any_rate_keep_the_default() {
    let store = Scripted::new(|call| match count(call.node, "request") % 5 {
        ..=2 => call.execute(),
        _ => Some((503, "busy".into())),
    });
    let finished = with_default_load(one_node(store)).options("-t 10s").gets(0, &[]);
    finished.prints(&["did not help", "rerun .* --concurrency 10 --rate 200 "]);
}

/// Each node has its own data.
fn a_store_without_a_leader_is_not_awaited_after_an_anomaly() {
    let store = Scripted::new(|call| {
        let key = format!("{}{}", call.node.name, call.key);
        Call {
            key: &key,
            arguments: call.arguments.clone(),
            ..*call
        }
        .execute()
    });
    let store = with_default_load(store).edit("failover = \"never\"", "");
    let finished = store.options("--nemesis pause --rate 20").gets(1, &[]);
    assert!(
        finished.verdict()["ran_ns"].as_u64() < Some(40_000_000_000),
        "{}",
        finished.output
    );
}

fn a_store_that_hangs_gets_no_faults() {
    let store = Scripted::new(|call| {
        if count(call.node, "request") > 20 {
            sleep(3_600_000);
        }
        call.execute()
    });
    let store = with_default_load(store).edit("failover = \"never\"", "");
    let finished = store.options("--nemesis pause").gets(1, &[]);
    finished.prints(&["did not recover", " 0 faults"]);
}
