//! A leader that hangs, and how soon the others take over.

use serde_json::json;

use super::support::sleep;
use crate::scripted::{Call, Scripted};

trials![
    an_outage_is_proven_although_clients_wait_at_the_leader,
    writes_that_wait_at_a_follower_prove_no_outage,
    a_failover_far_beyond_the_declared_time_is_not_valid,
    an_undeclared_outage_gets_the_line_that_limits_it,
    a_fault_lasts_long_enough_to_exceed_the_limit,
];

const PAUSE_MS: u64 = 2_000;

/// Whether n2 leads. It does once n1 has served nothing for this long.
fn has_failed_over(call: &Call<'_>, after_ms: u64) -> bool {
    let (now_ms, mut data) = (call.node.started.elapsed().as_millis() as u64, call.node.data());
    let seen_ms = data.get("#seen").and_then(|ms| ms.as_u64()).unwrap_or(now_ms);
    let is_over = data.contains_key("#over") || now_ms > seen_ms.saturating_add(after_ms);
    if is_over {
        data.insert("#over".to_owned(), true.into());
    } else if call.node.name == "n1" {
        data.insert("#seen".to_owned(), now_ms.into());
    }
    is_over
}

/// Only the leader serves.
fn store(failover_ms: u64, keys: &str) -> Scripted {
    Scripted::new(
        move |call| match (&*call.node.name, has_failed_over(call, failover_ms)) {
            ("n1", false) | ("n2", true) => call.execute(),
            _ => Some((421, "not the leader".into())),
        },
    )
    .edit("failover = \"never\"", keys)
    .options("--fresh-keys off")
}

fn with_pause(store: Scripted) -> Scripted {
    let pause = json!({"kind": "pause", "target": {"nodes": ["n1"]}});
    store.options("-t 18s").fault(PAUSE_MS, PAUSE_MS + 12_000, pause)
}

fn an_outage_is_proven_although_clients_wait_at_the_leader() {
    for options in [
        "",
        "--request-timeout 10s",
        "-c 2",
        "--rate 200 --request-timeout 3s",
    ] {
        let run = |failover_ms| with_pause(store(failover_ms, "max_outage = '5s'")).options(options);
        run(u64::MAX).gets(1, &["outage"]);
        run(1_500).gets(0, &[]);
    }
}

/// Followers forward to the leader that they know, and wait for it. New writes succeed after a second and a half.
fn writes_that_wait_at_a_follower_prove_no_outage() {
    let store = Scripted::new(|call| {
        let is_leaderless = has_failed_over(call, 100) && call.node.started.elapsed().as_millis() < 4_500;
        sleep(9_000 * u64::from(is_leaderless));
        call.execute()
    });
    let store = store.edit("failover = \"never\"", "max_outage = '5s'");
    let finished = with_pause(store)
        .options("--fresh-keys off --rate 200 -c 10 --request-timeout 10s")
        .run();
    let finished = finished.expect("a run");
    assert_ne!(finished.exit_code, 1, "{}", finished.output);
}

fn a_failover_far_beyond_the_declared_time_is_not_valid() {
    let run = |failover_ms| with_pause(store(failover_ms, "failover = '2s'"));
    run(3_000).gets(0, &[]);
    run(9_000)
        .gets(2, &["late-failover"])
        .prints(&["(?m)^ +max_outage = \"4s\"$"]);
}

fn an_undeclared_outage_gets_the_line_that_limits_it() {
    let finished = with_pause(store(9_000, ""))
        .gets(0, &[])
        .prints(&["but an outage"]);
    let mut lines = finished.output.lines().map(str::trim);
    let line = lines
        .find(|line| line.starts_with("max_outage = "))
        .expect("a line");
    with_pause(store(9_000, line)).gets(1, &["outage"]);
    with_pause(store(1_500, "")).gets(0, &[]).omits("max_outage");
}

/// The declared failover alone would end each fault after 6 s.
fn a_fault_lasts_long_enough_to_exceed_the_limit() {
    let keys = "failover = '1s'\nmax_outage = '10s'";
    store(u64::MAX, keys)
        .options("-t 90s --nemesis pause --target leader")
        .gets(1, &["outage"]);
}
