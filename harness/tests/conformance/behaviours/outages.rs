//! A leader that hangs, and how soon the others take over.

use serde_json::json;

use super::support::{now_ms, sleep};
use crate::conformance::scripted::{Call, Scripted};

tests! {
    []: an_outage_is_proven_although_clients_wait_at_the_leader,
        writes_that_wait_at_a_follower_prove_no_outage,
        the_search_for_the_new_leader_is_no_outage,
        a_failover_far_beyond_the_declared_time_is_not_valid,
        an_undeclared_outage_gets_the_line_that_limits_it,
        a_fault_lasts_long_enough_to_exceed_the_limit;
}

const PAUSE_MS: u64 = 2_000;

/// Whether n2 leads. It does once n1 has served nothing for this long.
pub(super) fn has_failed_over(call: &Call<'_>, after_ms: u64) -> bool {
    let (now_ms, mut data) = (now_ms(call), call.node.data());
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

/// Followers forward to the leader that they know, and wait for it.
fn writes_that_wait_at_a_follower_prove_no_outage() {
    for (failover_ms, limit, timeout, exit_code) in [
        (700, "1s", "1s", 0),
        (1_400, "2s", "3s", 0),
        (2_500, "5s", "10s", 0),
        (20_000, "5s", "1s", 1),
        (20_000, "5s", "4s", 1),
    ] {
        let store = Scripted::new(move |call| {
            let now_ms = now_ms(call);
            let since_ms = has_failed_over(call, 50).then(|| {
                call.node
                    .data()
                    .entry("#since".to_owned())
                    .or_insert(now_ms.into())
                    .as_u64()
            });
            sleep(
                12_000
                    * u64::from(
                        since_ms
                            .flatten()
                            .is_some_and(|ms| now_ms < ms + failover_ms.min(12_000)),
                    ),
            );
            call.execute()
        });
        let store = with_pause(store.edit("failover = \"never\"", &format!("max_outage = '{limit}'")));
        store
            .options(&format!(
                "--fresh-keys off --rate 200 -c 10 --request-timeout {timeout}"
            ))
            .gets(exit_code, &[]);
    }
}

/// Rejections do not name the leader, so clients take seconds to find it. The result may be unknown.
fn the_search_for_the_new_leader_is_no_outage() {
    for failover_ms in [1_100, 1_300] {
        with_pause(store(failover_ms, "max_outage = '2s'"))
            .options("--nodes 7 --rate 200 --request-timeout 5s")
            .run()
            .expect("a run")
            .prints(&["1 failover observed"])
            .omits("INVALID");
    }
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
