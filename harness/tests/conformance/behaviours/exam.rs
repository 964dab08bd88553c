//! The exam at the end of a test: stores that break at a restart which ends the main phase.

use serde_json::{Value, json};

use super::service::{example, serve};
use super::support::{Flag, USAGE, argument, count, now_ms, one_node, sleep};
use crate::conformance::scripted::{Call, Response, Scripted};

tests! {
    []: the_last_updates_are_read_back,
        the_updates_of_a_model_are_read_back,
        each_update_of_a_model_has_to_succeed,
        each_node_has_to_serve_each_update_of_a_model,
        an_update_may_need_several_objects,
        a_closing_ends_although_reads_are_rejected,
        a_familiar_rejection_does_not_replace_an_update,
        a_model_may_leave_a_rejection_to_the_file,
        an_election_may_give_server_errors,
        try_allows_a_queue_with_partitions_and_without_duplicates,
        a_rejection_is_no_violation,
        max_outage_makes_a_rejection_a_violation,
        a_former_leader_has_to_serve_again,
        so_has_a_leader_that_served_nothing,
        so_has_a_leader_that_outlasted_a_fault,
        other_errors_do_not_hide_a_broken_leader,
        try_reads_back_the_updates_of_each_node,
        a_new_lock_has_to_be_granted,
        a_released_lock_has_to_be_free,
        a_store_may_limit_its_writes,
        a_node_has_to_serve_what_all_others_serve,
        a_declared_rejection_does_not_cover_other_errors,
        the_reads_of_a_suspect_are_checked,
        so_are_its_reads_of_an_empty_store,
        an_acknowledged_message_has_to_arrive,
        a_queue_may_be_full,
        most_deletes_have_to_succeed,
        a_delete_may_conflict_with_a_recent_write,
        a_series_that_does_not_end_leaves_time_for_the_others,
        a_log_may_lag,
        a_node_may_not_break_at_the_last_resends,
        a_new_key_has_to_be_accepted,
        every_shard_has_to_accept_updates,
        a_resend_after_the_test_must_change_nothing;
}

const OPERATIONS: &str = "delete = 'POST /delete/{{ key }}'
increment = 'POST /increment/{{ key }}/{{ value }}'
append = 'POST /append/{{ key }}/{{ value }}'
members = ['GET /members/{{ key }}', 'json']";

const IDEMPOTENT: &str = "idempotent = ['increment']
increment = 'POST /increment/{{ key }}/{{ value }}/{{ request_id }}'";

/// After the restart, `respond` may replace the correct response.
fn late(workload: &str, respond: impl Fn(&Call<'_>) -> Option<Response> + Send + Sync + 'static) -> Scripted {
    let store = Scripted::new(move |call| {
        call.node
            .is_restarted
            .then(|| respond(call))
            .flatten()
            .unwrap_or_else(|| call.execute())
    });
    restart_late(one_node(store).with_lines(OPERATIONS), &["n1"]).options(&format!("-w {workload}"))
}

/// The nodes serve again only after the main phase.
fn restart_late(store: Scripted, nodes: &[&str]) -> Scripted {
    store
        .with_start(|node| sleep(if node.is_restarted { 1_500 } else { 0 }))
        .kill(3_000, nodes)
        .options("-t 3600ms --rate 100")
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

/// n2 is restarted, and `respond` may then replace its responses.
fn late_wallet(respond: impl Fn(&Call<'_>) -> Option<Response> + Send + Sync + 'static) -> Scripted {
    let store = example("wallet", move |call| {
        let broken = call.node.is_restarted.then(|| respond(call));
        broken.flatten().unwrap_or_else(|| serve(call))
    });
    restart_late(store, &["n2"])
}

fn the_updates_of_a_model_are_read_back() {
    late_wallet(|_| None).gets(0, &[]);
    for name in ["add", "take"] {
        late_wallet(move |call| (argument(call) == name).then(|| Some((200, json!({"result": null})))))
            .gets(1, &["invalid linearizability"]);
    }
}

fn each_update_of_a_model_has_to_succeed() {
    let store = example("wallet", |call| {
        match argument(call) == "take" && call.node.is_restarted {
            true => Some((500, "corrupt ledger".into())),
            false => serve(call),
        }
    });
    restart_late(store, &["n1", "n2"])
        .gets(2, &["lasting-errors"])
        .prints(&["(?s)withdraw failed at.*corrupt ledger"]);
}

fn each_node_has_to_serve_each_update_of_a_model() {
    late_wallet(|call| (argument(call) == "take").then(|| Some((500, "corrupt ledger".into()))))
        .gets(2, &["lasting-errors"])
        .prints(&["(?s)withdraw failed at n2.*corrupt ledger"]);
}

/// The main phase gets that rejection too. After the restart, it begins with the first update.
fn a_closing_ends_although_reads_are_rejected() {
    let is_throttled = Flag::default();
    let store = Scripted::new(move |call| {
        if call.f != "stage" && call.node.is_restarted {
            is_throttled.set(true);
        }
        match call.f == "stage" && (is_throttled.is_set() || count(call.node, "reads") == 30) {
            true => Some((429, "slow down".into())),
            false => serve_order(call),
        }
    });
    late_orders(store).gets(2, &["recovery-not-shown"]);
}

fn a_familiar_rejection_does_not_replace_an_update() {
    let store = Scripted::new(|call| {
        match call.f == "pay" && (call.node.is_restarted || count(call.node, "payments") == 60) {
            true => Some((423, "locked".into())),
            false => serve_order(call),
        }
    });
    late_orders(store)
        .gets(2, &["recovery-not-shown"])
        .prints(&["pay failed at n1"]);
}

fn late_orders(store: Scripted) -> Scripted {
    restart_late(one_node(store).with_client(ORDER), &["n1"])
}

fn serve_order(call: &Call<'_>) -> Response {
    let mut data = call.node.data();
    let step = data.entry(call.key.to_owned()).or_insert(0.into());
    *step = match (call.f, step.as_u64()?) {
        ("stage", step) => return Some((200, step.into())),
        ("pay", 0) => 1.into(),
        ("ship", 1) => 2.into(),
        ("cancel", 0) => 3.into(),
        _ => return Some((409, Value::Null)),
    };
    Some((200, true.into()))
}

const ORDER: &str = r#"refused = "status == 409"
pay = "POST /pay/{{ key }}"
ship = "POST /ship/{{ key }}"
cancel = "POST /cancel/{{ key }}"
stage = ["GET /stage/{{ key }}", "json"]
[model.order]
state = { step = 0 }
pay = { when = "step == 0", then.step = "1" }
ship = { when = "step == 1", then.step = "2" }
cancel = { when = "step == 0", then.step = "3" }
stage = { returns = "step" }"#;

/// A cancelled order accepts no further update.
fn an_update_may_need_several_objects() {
    let store = |is_broken: bool, seed: u64| {
        let store =
            Scripted::new(
                move |call| match call.f == "ship" && is_broken && call.node.is_restarted {
                    true => Some((500, "no carrier".into())),
                    false => serve_order(call),
                },
            );
        late_orders(store).options(&format!("--seed {seed}"))
    };
    for seed in 1..=3 {
        store(false, seed).gets(0, &[]);
        store(true, seed).gets(2, &["lasting-errors"]);
    }
}

fn a_model_may_leave_a_rejection_to_the_file() {
    for seed in 1..=3 {
        example("wallet", serve)
            .edit(r#"when = "balance >= n", "#, "")
            .edit("refused  =", "fail =")
            .options(&format!("--rate 100 --seed {seed}"))
            .gets(0, &[]);
    }
}

fn an_election_may_give_server_errors() {
    for kill_ms in [2_000, 5_400] {
        let store = Scripted::new(|call| match (&*call.node.name, call.node.is_restarted) {
            (_, true) if now_ms(call) < 1_500 => Some((500, "no leader".into())),
            ("n1", false) | ("n2", true) => call.execute(),
            _ => Some((421, "not leader".into())),
        });
        store
            .with_node("leader = 'GET /leader'")
            .kill(kill_ms, &["n1", "n2", "n3"])
            .options("-t 6s")
            .gets(0, &[]);
    }
}

fn try_allows_a_queue_with_partitions_and_without_duplicates() {
    let store = Scripted::new(|call| {
        if call.f == "enqueue" && count(call.node, &format!("sent {}", argument(call))) > 1 {
            return Some((200, true.into()));
        }
        let (key, arguments) = (
            &format!("{} {}", call.node.name, call.key),
            call.arguments.clone(),
        );
        Call {
            key,
            arguments,
            ..*call
        }
        .execute()
    });
    store
        .with_client(QUEUE)
        .try_gets(0, &["`enqueue` works at n1, n2 and n3"]);
}

/// Each may stand for a quota or an expired token, also if `fail` matches it.
fn a_rejection_is_no_violation() {
    for status in [400, 402, 421] {
        late("register", move |call| {
            (call.f == "write").then(|| Some((status, "no credit".into())))
        })
        .gets(2, &["rejected"])
        .prints(&["no credit"]);
        late("register", move |_| Some(Some((status, "no credit".into())))).gets(2, &["rejected"]);
    }
}

fn max_outage_makes_a_rejection_a_violation() {
    late("register", |call| {
        (call.f == "write").then(|| Some((402, "no credit".into())))
    })
    .with_node("max_outage = '3s'")
    .gets(1, &["outage"]);
}

/// n1 leads at first, and n2 from then on.
fn a_former_leader_has_to_serve_again() {
    let store = |is_broken: bool| {
        let store = Scripted::new(move |call| match (&*call.node.name, now_ms(call)) {
            ("n1", 2_000..3_500) if is_broken && call.f == "delete" => Some((500, "corrupt index".into())),
            ("n1", ..3_500) | ("n2", 3_500..) => call.execute(),
            _ => Some((421, "not leader".into())),
        });
        store.with_lines(OPERATIONS).options("-t 6s --rate 100 -w delete")
    };
    store(false).gets(0, &[]);
    store(true)
        .gets(2, &["lasting-errors"])
        .prints(&["(?s)n1 has stopped serving delete.*corrupt index"]);
}

/// n2 leads for two seconds, between n1 and n3. Only probes reach it if the main phase has ended.
fn so_has_a_leader_that_served_nothing() {
    for (status, from_ms) in [(200, 2_000), (500, 4_400), (503, 2_000), (503, 4_400)] {
        let store = Scripted::new(move |call| {
            let term = now_ms(call).checked_sub(from_ms).map(|ms| ms / 2_000);
            match (&*call.node.name, term) {
                ("n2", Some(0)) if call.f != "leader" => Some((status, json!({"error": "corrupt index"}))),
                ("n1", None) | ("n2", Some(0)) | ("n3", Some(1..)) => call.execute(),
                _ => Some((421, "not leader".into())),
            }
        });
        // A node that does not lead yet may give a temporary error too.
        let line = if status == 503 {
            "leader = 'GET /leader'"
        } else {
            ""
        };
        store
            .with_node(line)
            .options("-t 4s")
            .gets(2, &["lasting-errors"])
            .prints(&["(?s)n2 has stopped serving .*corrupt index"]);
    }
}

/// n1 leads for nine seconds, and n2 from then on.
fn so_has_a_leader_that_outlasted_a_fault() {
    let store = |broken_ms: std::ops::Range<u64>| {
        Scripted::new(move |call| match (&*call.node.name, now_ms(call)) {
            ("n1", ms) if broken_ms.contains(&ms) && call.f != "leader" => {
                Some((503, "corrupt index".into()))
            }
            ("n1", ..9_000) | ("n2", 9_000..) => call.execute(),
            _ => Some((421, "not leader".into())),
        })
        .with_node("leader = 'GET /leader'")
        .fault(
            1_000,
            1_500,
            json!({"kind": "pause", "target": {"nodes": ["n3"]}}),
        )
        .options("-t 10s")
    };
    store(0..0).gets(0, &[]);
    store(4_000..9_000)
        .gets(2, &["lasting-errors"])
        .prints(&["(?s)n1 has stopped serving .*corrupt index"]);
}

/// n2 leads between n1 and n3, and its writes break after a second.
fn other_errors_do_not_hide_a_broken_leader() {
    for replicas_serve_reads in [false, true] {
        Scripted::new(move |call| match (&*call.node.name, now_ms(call)) {
            _ if replicas_serve_reads && call.f == "read" => call.execute(),
            ("n2", 3_000..5_000) => Some((500, "corrupt index".into())),
            ("n3", 4_000..5_000) if count(call.node, "stray") == 1 => Some((500, "try again".into())),
            ("n1", ..2_000) | ("n2", 2_000..3_000) | ("n3", 5_000..) => call.execute(),
            _ => Some((421, "not leader".into())),
        })
        .options("-t 6s --rate 100")
        .gets(2, &["lasting-errors"])
        .prints(&["(?s)n2 has stopped serving .*corrupt index"]);
    }
}

fn try_reads_back_the_updates_of_each_node() {
    let store = |f: &'static str| {
        let store = Scripted::new(move |call| match call.f == f && call.node.name == "n3" {
            true => Some((200, true.into())),
            false => call.execute(),
        });
        store.with_lines("delete = 'POST /delete/{{ key }}'\nappend = 'POST /append/{{ key }}/{{ value }}'\nmembers = ['GET /members/{{ key }}', 'json']")
    };
    store("none").try_gets(0, &["`delete` works at n1, n2 and n3"]);
    for f in ["delete", "append"] {
        store(f).try_gets(
            USAGE,
            &[&format!(
                "n3 acknowledged `{f}`, but a read did not show its effect"
            )],
        );
    }
}

/// After its restart, n3 gives this result to a function, without an effect.
fn locks(broken: &'static str, result: bool) -> Scripted {
    let store = Scripted::new(move |call| {
        if call.f == broken && call.node.is_restarted {
            return Some((200, result.into()));
        }
        let (mut data, is_acquire) = (call.node.data(), call.f == "acquire");
        let holder = data.entry(call.key.to_owned()).or_default();
        let is_allowed = *holder == if is_acquire { Value::Null } else { argument(call) };
        if is_allowed {
            *holder = if is_acquire { argument(call) } else { Value::Null };
        }
        Some((200, is_allowed.into()))
    });
    let client = "promises = 'mutex'
        acquire = ['POST /acquire/{{ key }}/{{ value }}', 'json']
        release = ['POST /release/{{ key }}/{{ value }}', 'json']";
    store
        .with_client(client)
        .kill(3_000, &["n3"])
        .options("-w lock -t 4s --rate 100 --keys 10")
}

fn a_new_lock_has_to_be_granted() {
    locks("none", false).gets(0, &[]);
    locks("acquire", false)
        .gets(2, &["rejected"])
        .prints(&["n3 did not recover"]);
}

fn a_released_lock_has_to_be_free() {
    locks("release", true)
        .gets(2, &["lasting-errors"])
        .prints(&["still held"]);
}

fn a_store_may_limit_its_writes() {
    let store =
        Scripted::new(
            |call| match call.f == "write" && !count(call.node, "writes").is_multiple_of(4) {
                true => Some((421, "limit".into())),
                false => call.execute(),
            },
        );
    store.options("--fresh-keys off -t 4s").gets(0, &[]);
}

fn a_node_has_to_serve_what_all_others_serve() {
    let store =
        Scripted::new(
            |call| match call.f == "read" && call.key.starts_with('k') && call.node.name == "n2" {
                true => Some((429, "slow down".into())),
                false => call.execute(),
            },
        );
    store
        .options("--fresh-keys off")
        .gets(2, &[])
        .prints(&["(?s)n2.*slow down"]);
}

fn a_declared_rejection_does_not_cover_other_errors() {
    let store = |later_status| {
        Scripted::new(move |call| match call.f == "write" && call.node.name == "n3" {
            true if count(call.node, "rejected") < 3 => Some((421, "read-only".into())),
            true => Some((later_status, "read-only".into())),
            false => call.execute(),
        })
        .options("--fresh-keys off")
    };
    store(421).gets(0, &[]);
    store(503).gets(2, &["lasting-errors"]);
}

/// n2 is a replica that serves only its first read in the main phase. Only the exam reads one key so often.
fn the_reads_of_a_suspect_are_checked() {
    let store = |invents: bool| {
        Scripted::new(move |call| match (&*call.node.name, call.f) {
            ("n2", "write") => Some((421, "read-only".into())),
            ("n2", "read") if call.node.data().contains_key(call.key) => match now_ms(call) {
                ..3_000 if count(call.node, "reads") > 1 => Some((503, "busy".into())),
                3_000.. if invents && count(call.node, call.key) > 5 => Some((200, 987_654.into())),
                _ => call.execute(),
            },
            _ => call.execute(),
        })
        .options("-t 3s --fresh-keys off")
    };
    store(false).gets(0, &[]);
    store(true).gets(1, &[]).prints(&["987654"]);
}

/// As above, but the main phase accepts only a few writes. Deletes remove them, so the final reads find nothing.
fn so_are_its_reads_of_an_empty_store() {
    let store = |invents: bool| {
        Scripted::new(move |call| match (&*call.node.name, call.f, now_ms(call)) {
            ("n2", "write" | "delete", _) => Some((421, "read-only".into())),
            (_, "write", ..3_200) if count(call.node, "writes") > 12 => Some((421, "full".into())),
            ("n2", "read", 1_500..3_200) => Some((503, "busy".into())),
            ("n2", "read", 3_200..) if invents && count(call.node, &format!("reads of {}", call.key)) > 5 => {
                Some((200, 987_654.into()))
            }
            _ => call.execute(),
        })
        .with_lines("delete = 'POST /delete/{{ key }}'")
        .options("-w delete -t 3s --rate 200 --keys 1 --fresh-keys off")
    };
    store(false).gets(0, &[]);
    store(true).gets(1, &[]).prints(&["987654"]);
}

const QUEUE: &str = "enqueue = 'POST /enqueue/{{ key }}/{{ value }}'
dequeue = ['POST /dequeue/{{ key }}', 'json']";

/// The last write is accepted. Its message must not be taken for that of a later one.
fn an_acknowledged_message_has_to_arrive() {
    for response in [(200, true), (421, false)] {
        let is_drained = Flag::default();
        let store = Scripted::new(move |call| {
            let is_empty = call.node.data().get(call.key) == Some(&json!([]));
            if call.node.is_restarted && call.f == "dequeue" && is_empty {
                is_drained.set(true);
            }
            match is_drained.is_set() && call.f == "enqueue" && count(call.node, "late") > 1 {
                true => Some((response.0, response.1.into())),
                false => call.execute(),
            }
        });
        restart_late(store.with_lines(QUEUE), &["n1", "n2", "n3"])
            .options("-w queue --keys 1")
            .gets(2, &["lasting-errors"]);
    }
}

fn a_queue_may_be_full() {
    let store = Scripted::new(|call| {
        let length = call
            .node
            .data()
            .get(call.key)
            .and_then(Value::as_array)
            .map(Vec::len);
        match call.f == "enqueue" && length >= Some(2) {
            true => Some((421, "full".into())),
            false => call.execute(),
        }
    });
    store
        .with_lines(QUEUE)
        .options("-w queue --keys 1 -t 4s --rate 100")
        .gets(0, &[]);
}

fn most_deletes_have_to_succeed() {
    let fails = |call: &Call<'_>| call.f == "delete" && !count(call.node, "deletes").is_multiple_of(10);
    late("delete", move |call| {
        fails(call).then(|| Some((500, "corrupt index".into())))
    })
    .gets(2, &["inconclusive"]);
}

fn a_delete_may_conflict_with_a_recent_write() {
    let store = Scripted::new(|call| {
        let (name, now) = (format!("written {}", call.key), now_ms(call));
        let written = call.node.data().get(&name).and_then(Value::as_u64);
        match call.f {
            "write" => drop(call.node.data().insert(name, now.into())),
            "delete" if written.is_some_and(|ms| now < ms + 80) => return Some((421, Value::Null)),
            _ => {}
        }
        call.execute()
    });
    let store = one_node(store).with_lines(OPERATIONS);
    store
        .options("-t 5s --rate 40 -w delete --recovery-limit 20s")
        .gets(0, &[]);
}

fn a_series_that_does_not_end_leaves_time_for_the_others() {
    // With this share of failures, the series of writes neither passes nor fails.
    late("delete", |call| match call.f {
        "write" if count(call.node, "writes").is_multiple_of(4) => Some(Some((421, Value::Null))),
        "delete" => Some(Some((200, true.into()))),
        _ => None,
    })
    .gets(2, &["lasting-errors"]);
}

fn a_new_key_has_to_be_accepted() {
    late("register", |call| {
        let is_new = call.f == "write" && !call.node.data().contains_key(call.key);
        is_new.then(|| Some((500, "no index".into())))
    })
    .gets(2, &["fixed-keys"]);
}

fn every_shard_has_to_accept_updates() {
    let store = |status| {
        let store = Scripted::new(move |call| {
            let shard = call.key.bytes().map(u32::from).sum::<u32>() % 9;
            match shard == 0 && call.f != "read" && call.node.is_restarted {
                true => Some((status, "the shard is read-only".into())),
                false => call.execute(),
            }
        });
        one_node(store).kill(1_500, &["n1"]).options("-t 8s --rate 200")
    };
    store(503)
        .gets(2, &["lasting-errors"])
        .prints(&["(?s)every.*failed.*read-only"]);
    store(402).gets(0, &[]);
}

fn a_node_may_not_break_at_the_last_resends() {
    // Only those bring an ID from before the restart so long after it.
    let store = Scripted::new(|call| {
        let id = format!("#{}", json!(call.arguments.get(1)));
        let known = call
            .node
            .data()
            .get(&id)
            .cloned()
            .filter(|_| call.f == "increment");
        if known == Some(false.into()) && call.node.is_restarted && now_ms(call) > 4_000 {
            call.node.data().insert("#broken".to_owned(), true.into());
        }
        if call.node.data().contains_key("#broken") {
            return Some((500, "corrupt log".into()));
        } else if known.is_some() {
            return Some((200, true.into()));
        }
        call.node.data().insert(id, call.node.is_restarted.into());
        call.execute()
    });
    one_node(store)
        .with_lines(IDEMPOTENT)
        .kill(1_500, &["n1"])
        .options("-t 8s --rate 200 -w counter")
        .gets(2, &["lasting-errors"])
        .prints(&["after the exam.*corrupt log"]);
}

fn a_log_may_lag() {
    let store = Scripted::new(|call| {
        let (mut data, now) = (call.node.data(), now_ms(call));
        let log = data
            .entry(call.key.to_owned())
            .or_insert(json!([]))
            .as_array_mut()?;
        if call.f == "send" {
            log.push(json!([log.len(), argument(call), now]));
            return Some((200, (log.len() - 1).into()));
        }
        let rest = log.iter().skip(argument(call).as_u64()? as usize);
        let visible = rest.filter(|entry| entry[2].as_u64().is_some_and(|ms| ms + 1_500 < now));
        Some((200, visible.map(|entry| json!([entry[0], entry[1]])).collect()))
    });
    let client = "send = ['POST /send/{{ key }}/{{ value }}', 'json']
        poll = ['GET /poll/{{ key }}/{{ offset }}', 'json']";
    let store = one_node(store).with_client(client);
    store
        .options("-t 5s --rate 50 -w kafka --recovery-limit 20s")
        .gets(0, &[]);
}

fn a_resend_after_the_test_must_change_nothing() {
    let store = |forgets: bool, accepted: u64| {
        let store = Scripted::new(move |call| {
            // These indeterminate increments could explain any duplicate in the history.
            let is_failing = match call.node.is_restarted {
                true => now_ms(call) < 1_500,
                false => call.f == "increment" && count(call.node, "increments") > accepted,
            };
            if is_failing {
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
            .with_lines(IDEMPOTENT)
            .kill(1_500, &["n1"])
            .options("-t 8s --rate 200 -w counter")
    };
    for accepted in [1, u64::MAX] {
        store(false, accepted).gets(0, &[]);
        store(true, accepted)
            .gets(2, &["no-resends"])
            .prints(&["forgotten their IDs"]);
    }
}
