//! Queues, logs, watches, locks and IDs: each workload detects the bugs of `examples/broker`, and passes without them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use perjury_runtime::thread;
use serde_json::{Value, json};

use super::support::{argument, count, driver, ok, sleep};
use crate::conformance::scripted::{Call, Response, Scripted};

tests! {
    []: a_gateway_that_acknowledges_early_loses_messages,
        offsets_must_be_consistent,
        polls_without_offsets_are_checked_only_from_zero,
        inferred_offsets_prove_no_violation,
        transactions_must_be_atomic,
        watches_must_not_miss_events,
        watchers_resume_where_the_server_says,
        a_node_may_keep_less_history_than_the_others,
        fencing_tokens_must_increase,
        a_drivers_false_is_no_granted_lock,
        ids_must_be_unique_after_a_restart;
}

#[derive(Clone, Copy, PartialEq)]
pub enum Bug {
    /// An enqueue is acknowledged while it is only in a node's memory.
    AcksEarly,
    /// A send returns the offset after the last one that its node has seen.
    StaleOffsets,
    /// Offsets begin at 1, which is legal.
    Renumbers,
    KeepsAborted,
    /// A transaction commits step by step.
    Tears,
    /// A watch returns only the newest change.
    Coalesces,
    /// A watch from a compacted revision starts later instead of failing.
    SkipsCompacted,
    /// Each node counts fencing tokens on its own.
    LocalTokens,
    /// The counter starts over after a restart.
    ForgetsIds,
}

#[derive(Default)]
struct State {
    revision: u64,
    compacted: u64,
    /// The elements of each queue, log, watched key or lock, with their offsets or revisions.
    lists: BTreeMap<String, Vec<(u64, Value)>>,
}

struct Broker {
    bug: Option<Bug>,
    state: Mutex<State>,
}

impl Broker {
    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    fn apply(&self, f: &str, key: &str, value: Value) -> (u16, Value) {
        let state = &mut *self.state.lock().expect("no panic");
        state.revision += 1;
        let list = state.lists.entry(key.to_owned()).or_default();
        let from = value.as_u64().unwrap_or(0);
        match f {
            "send" => {
                let offset = list.len() as u64 + u64::from(self.has(Bug::Renumbers));
                list.push((offset, value));
                return (200, offset.into());
            }
            "watch" if from < state.compacted && !self.has(Bug::SkipsCompacted) => {
                return (410, "compacted".into());
            }
            "poll" | "watch" => {
                let found = Vec::from_iter(list.iter().filter(|(at, _)| *at >= from.max(state.compacted)));
                let skipped = found.len().saturating_sub(1) * usize::from(self.has(Bug::Coalesces));
                return (200, json!(found[skipped..]));
            }
            "dequeue" => return (200, json!((!list.is_empty()).then(|| list.remove(0).1))),
            "acquire" if !list.is_empty() => return (409, "held".into()),
            "release" if list.iter().all(|(_, holder)| *holder != value) => return (409, "not held".into()),
            "release" => list.clear(),
            "enqueue" | "write" | "acquire" => list.push((state.revision, value)),
            "compact" => state.compacted = state.revision,
            _ => {}
        }
        (200, state.revision.into())
    }

    fn transact(&self, call: &Call<'_>) -> Response {
        let steps: Vec<(String, String, Value)> = serde_json::from_str(&call.message.body).ok()?;
        let aborts = count(call.node, "transaction").is_multiple_of(10);
        let (mut results, mut has_sent) = (Vec::new(), false);
        for (f, key, value) in steps
            .into_iter()
            .filter(|_| !aborts || self.has(Bug::KeepsAborted))
        {
            let is_later_send = f == "send" && std::mem::replace(&mut has_sent, true);
            if is_later_send && self.has(Bug::Tears) && count(call.node, "hang") == 1 {
                sleep(600_000);
            }
            results.push(self.apply(&f, &key, value).1);
        }
        Some(if aborts {
            (421, "aborted".into())
        } else {
            (200, results.into())
        })
    }

    fn respond(self: &Arc<Self>, call: &Call<'_>) -> Response {
        let local = |name: &str| count(call.node, &format!("{} {name}", call.node.name));
        match call.f {
            "log_txn" => return self.transact(call),
            "watch" => sleep(100),
            "generate" if self.has(Bug::ForgetsIds) => {
                return Some((200, local(&call.node.is_restarted.to_string()).into()));
            }
            "enqueue" if self.has(Bug::AcksEarly) => {
                let (broker, key, value) = (Arc::clone(self), call.key.to_owned(), argument(call));
                thread::spawn(move || {
                    sleep(300);
                    broker.apply("enqueue", &key, value)
                });
                return Some((200, Value::Null));
            }
            _ => {}
        }
        Some(match (call.f, self.apply(call.f, call.key, argument(call))) {
            ("send", (_, offset)) if self.has(Bug::StaleOffsets) => {
                let (name, next) = (format!("{} {}", call.node.name, call.key), offset.as_u64()? + 1);
                (200, call.node.data().insert(name, next.into()).unwrap_or(offset))
            }
            ("acquire", (200, _)) if self.has(Bug::LocalTokens) => (200, local("token").into()),
            (_, response) => response,
        })
    }
}

/// It has the requests of the example.
pub fn broker(workload: &str, bug: Option<Bug>) -> Scripted {
    let example = include_str!("../../../../examples/broker/broker.toml");
    let (_, client) = example.split_once("[client]").expect("a client");
    let state = Mutex::default();
    let broker = Arc::new(Broker { bug, state });
    Scripted::new(move |call| broker.respond(call))
        .with_client(&client.replace("ticket ", "# ticket"))
        .options(&format!("-w {workload} -t 3s --rate 50"))
}

fn a_gateway_that_acknowledges_early_loses_messages() {
    let behind_gateways = |bug| {
        let roles = "[role.storage]\ncount = 3\nstart = 'NODE'\n[role.gateway]\ncount = 2\nstart = 'NODE'";
        broker("queue", bug)
            .edit("count = 3\n", "")
            .edit("start = \"NODE\"", roles)
            .with_lines("role = 'gateway'")
            .kill(1500, &["n4", "n5"])
    };
    behind_gateways(None).gets(0, &["valid fifo"]);
    behind_gateways(Some(Bug::AcksEarly)).gets(1, &[".*lost write"]);
}

fn offsets_must_be_consistent() {
    broker("kafka", None).gets(0, &["valid log"]);
    broker("kafka", Some(Bug::StaleOffsets)).gets(1, &[".*(inconsistent offset|duplicate).*"]);
}

fn polls_without_offsets_are_checked_only_from_zero() {
    let poll = r#""POST /poll/{{ key }}/{{ offset }}""#;
    let bare = |bug| broker("kafka", bug).edit(poll, &format!("[{poll}, 'json|map(attribute=1)|list']"));
    bare(None).gets(0, &["valid log"]);
    bare(Some(Bug::Renumbers))
        .gets(2, &["unreadable-responses"])
        .prints(&["does not begin at 0"]);
}

fn inferred_offsets_prove_no_violation() {
    let log = |shares_offsets: bool, skips: bool| {
        let mut rows: Vec<Value> = Vec::new();
        let respond = move |request: &Value| {
            rows.extend((request["f"] == "send").then(|| request.clone()));
            let has_key = |row: &&Value| row["key"] == request["key"];
            let sequence = rows.iter().filter(|row| shares_offsets || has_key(row));
            if request["f"] == "send" {
                return ok(sequence.count() - 1);
            }
            let polled = sequence
                .skip(request["value"].as_u64().unwrap_or(0) as usize)
                .filter(has_key);
            let messages = polled.filter_map(|row| row["value"].as_u64());
            ok(Vec::from_iter(
                messages.filter(|message| !skips || message % 10 != 0),
            ))
        };
        driver(&["send", "poll"], respond).options("-w kafka --rate 100")
    };
    log(false, false).gets(0, &["valid log"]);
    log(true, false).gets(2, &["unreadable-responses"]);
    log(false, true).gets(1, &[]);
}

fn transactions_must_be_atomic() {
    let killed = |bug| broker("kafka-txn", bug).options("--nodes 1").kill(1500, &["n1"]);
    killed(None).gets(0, &["valid log", "valid atomicity"]);
    killed(Some(Bug::Tears)).gets(1, &[".*torn transaction"]);
    broker("kafka-txn", Some(Bug::KeepsAborted)).gets(1, &[".*aborted read"]);
}

fn watches_must_not_miss_events() {
    let compacted = |bug| {
        broker("watch", bug)
            .with_lines("[fault.compact]\ndo = 'POST /compact'")
            .options("-n compact --interval 1500ms -t 4s")
    };
    compacted(None).gets(0, &["valid watch"]);
    compacted(Some(Bug::SkipsCompacted)).gets(1, &[".*missed event"]);
    broker("watch", Some(Bug::Coalesces)).gets(1, &[".*missed event"]);
}

/// The server has a bug if it notifies progress beyond what it has, or omits the event at its oldest revision.
fn watchers_resume_where_the_server_says() {
    let server = |lead: u64, omits_oldest: bool| {
        let (mut events, mut watches, mut oldest) = (Vec::<(u64, Value)>::new(), 0, 0);
        let respond = move |request: &Value| {
            let newest = events.len() as u64;
            if request["f"] == "write" {
                events.push((newest + 1, request.clone()));
                return ok(newest + 1);
            }
            let from = request["value"].as_u64().unwrap_or(0);
            watches += 1;
            if watches % 20 == 0 {
                oldest = newest.saturating_sub(1);
            }
            if from < oldest {
                return json!({"fail": format!("compacted {oldest}")});
            }
            let is_sent = |at: u64| at >= from && !(omits_oldest && at == oldest);
            let own = events
                .iter()
                .filter(|(at, write)| is_sent(*at) && write["key"] == request["key"]);
            let own = own.map(|(at, write)| json!([at, write["value"]]));
            ok(Vec::from_iter(own.chain([json!(["progress", newest + lead])])))
        };
        driver(&["write", "watch"], respond).options("-w watch --rate 100")
    };
    server(0, false).gets(0, &["valid watch"]);
    server(1, false)
        .gets(1, &[".*decreasing.*"])
        .prints(&["notified progress"]);
    server(0, true).gets(1, &[".*missed event"]);
}

fn a_node_may_keep_less_history_than_the_others() {
    let mut store = broker("watch", None);
    let respond = store.respond;
    store.respond = Arc::new(move |call| {
        match call.f == "watch" && call.node.is_restarted && argument(call) == 1 && call.key != "probe" {
            true => Some((410, "compacted".into())),
            false => respond(call),
        }
    });
    store.kill(1000, &["n2"]).gets(0, &["valid watch"]);
}

fn fencing_tokens_must_increase() {
    broker("lock", None)
        .fault(1500, 2000, json!({"kind": "pause", "target": {"nodes": ["n1"]}}))
        .gets(0, &["valid mutual exclusion", "valid fencing"]);
    broker("lock", Some(Bug::LocalTokens)).gets(1, &["fencing.*"]);
}

/// Its driver reports a lock that is held as a success with the value `false`.
pub fn refusing_lock() -> Scripted {
    let mut held = BTreeMap::new();
    let respond = move |request: &Value| {
        let acquires = request["f"] == "acquire";
        let was_held = held.insert(request["key"].to_string(), acquires) == Some(true);
        ok(!(acquires && was_held))
    };
    driver(&["acquire", "release"], respond).options("-w lock --rate 100")
}

fn a_drivers_false_is_no_granted_lock() {
    refusing_lock().gets(0, &["valid mutual exclusion"]);
    refusing_lock().try_gets(0, &["a lock that is held is not granted"]);
}

fn ids_must_be_unique_after_a_restart() {
    let restarted = |bug| broker("unique-ids", bug).options("--nodes 1").kill(1000, &["n1"]);
    restarted(None).gets(0, &["valid unique ids"]);
    restarted(Some(Bug::ForgetsIds)).gets(1, &["unique ids: duplicate.*"]);
}
