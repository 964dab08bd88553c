//! Bugs that need an ingredient of `--combine`, or the field of a plan that carries it.

use serde_json::{Value, json};

use super::outages::has_failed_over;
use super::support::{Flag, correct, count, now_ms};
use crate::conformance::scripted::{Call, Finished, Scripted};

tests! {
    []: a_correct_store_passes_with_ingredients,
        a_pause_ends_at_the_first_write_of_the_successor,
        thousands_of_writes_pass_a_node_that_is_down,
        a_store_that_fails_its_writes_is_not_flooded,
        a_restarted_node_is_read_before_a_write_repairs_it,
        the_stored_plan_repeats_the_ingredients,
        options_that_contradict_ingredients_are_rejected;
}

/// Adds a field to the last step of the plan.
fn ending_with(mut store: Scripted, field: &str, value: Value) -> Scripted {
    store.plan.last_mut().expect("a step")[field] = value;
    store
}

/// The steps as they happened.
fn steps(finished: &Finished) -> Vec<Value> {
    let test: Value = serde_json::from_str(&finished.stored("test.json")).expect("JSON");
    test["plan"]["steps"].as_array().expect("steps").clone()
}

fn first_fault_ms(finished: &Finished) -> u64 {
    let [from_ms, until_ms] = [0, 1].map(|index| steps(finished)[index]["at_ms"].as_u64().expect("a time"));
    until_ms - from_ms
}

fn a_correct_store_passes_with_ingredients() {
    for (seed, workload) in ["register", "set", "queue"].into_iter().enumerate() {
        let client = "add = 'POST /add/{{ key }}/{{ value }}'\nmembers = ['GET /members/{{ key }}', 'json']\n\
            enqueue = 'POST /enqueue/{{ key }}/{{ value }}'\ndequeue = ['POST /dequeue/{{ key }}', 'json']";
        let options = format!(
            "-w {workload} --seed {seed} -t 12s -n kill,pause --combine rapid,takeover,quiet-recovery"
        );
        let finished = correct().with_lines(client).options(&options).gets(0, &[]);
        finished.prints(&["--combine rapid,takeover,quiet-recovery --seed"]);
    }
}

fn a_pause_ends_at_the_first_write_of_the_successor() {
    for election_ms in [2_000, 3_200] {
        let store = Scripted::new(
            move |call| match (&*call.node.name, has_failed_over(call, election_ms)) {
                ("n1", false) | ("n2", true) => call.execute(),
                _ => Some((421, "not the leader".into())),
            },
        );
        let pause = json!({"kind": "pause", "target": {"nodes": ["n1"]}});
        let store = store
            .edit("failover = \"never\"", "")
            .options("--fresh-keys off -t 4s")
            .fault(2_000, 2_000, pause);
        let lasted_ms = first_fault_ms(&ending_with(store, "after", "takeover".into()).gets(0, &[]));
        assert!(
            (election_ms - 100..election_ms + 700).contains(&lasted_ms),
            "{lasted_ms} ms"
        );
    }
}

/// A node that has missed about a thousand writes restarts with nothing.
fn loses_snapshots() -> Scripted {
    Scripted::new(|call| {
        if call.f == "write" {
            count(call.node, "writes");
        }
        let writes = call
            .node
            .data()
            .get("#writes")
            .and_then(Value::as_u64)
            .unwrap_or(0);
        let seen = call
            .node
            .data()
            .insert(format!("#seen {}", call.node.name), writes.into());
        if seen
            .and_then(|seen| seen.as_u64())
            .is_some_and(|seen| writes > seen + 900)
        {
            call.node.data().retain(|key, _| key.starts_with('#'));
        }
        call.execute()
    })
}

fn thousands_of_writes_pass_a_node_that_is_down() {
    let store = || loses_snapshots().options("-t 4s").kill(1_000, &["n3"]);
    store().gets(0, &[]);
    let finished = ending_with(store(), "after", json!({"writes": 1_000})).gets(1, &[]);
    assert!(first_fault_ms(&finished) < 5_000);
}

fn a_store_that_fails_its_writes_is_not_flooded() {
    let store = Scripted::new(
        |call| match call.f == "write" && (2_000..20_000).contains(&now_ms(call)) {
            true => Some((421, "no quorum".into())),
            false => call.execute(),
        },
    );
    let store = store.options("--fresh-keys off -t 12s").kill(2_500, &["n3"]);
    let finished = ending_with(store, "after", json!({"writes": 1_000}))
        .run()
        .expect("a run");
    assert_eq!(first_fault_ms(&finished), 15_500);
    assert!(finished.stored("history.jsonl").lines().count() < 4_000);
}

/// After a restart, a node reads from its empty disk until the cluster's next write.
fn repairs_on_write() -> Scripted {
    let is_empty = Flag::default();
    let restarted = is_empty.clone();
    let store = Scripted::new(move |call: &Call<'_>| {
        if call.f == "write" {
            is_empty.set(false);
        }
        match call.node.is_restarted && is_empty.is_set() && call.node.started.elapsed().as_millis() > 300 {
            true => Some((200, Value::Null)),
            false => call.execute(),
        }
    });
    store
        .with_start(move |node| _ = restarted.set(node.is_restarted))
        .options("--fresh-keys off --rate 200")
}

fn a_restarted_node_is_read_before_a_write_repairs_it() {
    let store = || repairs_on_write().options("-t 4s").kill(1_000, &["n3"]);
    store().gets(0, &[]);
    ending_with(store(), "quiet_ms", 1_000.into()).gets(1, &[]);
}

fn the_stored_plan_repeats_the_ingredients() {
    for (store, ingredient) in [
        (
            loses_snapshots as fn() -> Scripted,
            "backlog -t 4s --election-time 300ms",
        ),
        (repairs_on_write, "quiet-recovery -t 8s --election-time 700ms"),
    ] {
        let found = store()
            .options(&format!("-n kill --target one --combine {ingredient}"))
            .gets(1, &[]);
        let replay = Scripted {
            plan: steps(&found),
            ..store()
        };
        replay.options("-t 8s --seed 2").gets(1, &[]);
    }
}

fn options_that_contradict_ingredients_are_rejected() {
    for (options, error) in [
        ("-n kill --combine nested", "--combine nested needs faults that"),
        ("-n kill --combine rapid --interval 1s", "cannot be used with"),
        ("-n kill --election-time 1s", "needs --combine"),
        (
            "-n kill --combine rapid --election-time 1ms",
            "between 50ms and 1h",
        ),
    ] {
        correct().options(options).gets_usage_error(error);
    }
}
