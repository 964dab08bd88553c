//! `[model.NAME]` and `create`.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use super::service::{example, race, serve};
use super::support::{USAGE, ok, sleep};
use crate::conformance::scripted::{Call, Response, Scripted};

tests! {
    []: each_example_detects_a_race,
        a_wrong_model_is_no_violation,
        mistakes_are_rejected,
        an_operation_that_never_succeeds_is_a_gap,
        misleading_names_have_no_effect,
        forgotten_request_ids_are_a_violation,
        a_request_id_alone_causes_no_resend,
        all_attempts_belong_to_the_session_of_their_client,
        attempts_with_different_responses_are_reported,
        routes_that_are_unknown_after_a_start_are_no_violation,
        a_built_in_workload_uses_objects,
        a_driver_creates_objects;
}

const KILLS: &str = "-t 8s --rate 50 --nodes 1 --nemesis kill --interval 2s";

fn wallet() -> Scripted {
    example("wallet", serve)
}

fn each_example_detects_a_race() {
    for name in [
        "booking",
        "bounded-queue",
        "hash",
        "inventory",
        "names",
        "transfer",
        "versioned",
        "wallet",
    ] {
        example(name, serve).gets(0, &["valid linearizability"]);
        example(name, race).gets(1, &["linearizability.*"]);
    }
}

fn a_wrong_model_is_no_violation() {
    wallet().try_gets(0, &["calls? not shown", "agrees with the model wallet"]);
    let wrong = || wallet().edit("balance >= n", "balance > n");
    let parts = [
        "disagree",
        "state: the balance was",
        "store.toml:6",
        "POST /objects/.*/take",
        "200",
    ];
    wrong().try_gets(USAGE, &parts);
    wrong().gets(2, &[]).prints(&parts);
}

fn mistakes_are_rejected() {
    for (right, wrong, message) in [
        (
            "balance - n",
            "balanse - n",
            "store.toml:6: .*unknown variable balanse",
        ),
        ("refused ", "fail ", "store.toml:12: .*needs `refused`"),
        (
            "{{ id }}/add",
            "1/add",
            "store.toml:11: .*does not address the object",
        ),
        ("keep.id", "keep.n", "already defined"),
        ("model.wallet", "model.bank", "another workload"),
        (
            "[client]",
            "[client]\npromises = 'eventual'",
            "only linearizability",
        ),
    ] {
        wallet().edit(right, wrong).gets_usage_error(message);
    }
}

fn an_operation_that_never_succeeds_is_a_gap() {
    let too_much = wallet().edit("[1, 2, 3], when", "[1000], when");
    too_much.gets(2, &[]).prints(&["no `withdraw` succeeded"]);
}

/// These tokens are no credentials, a slice addresses the object, and a refused connection is no refusal.
fn misleading_names_have_no_effect() {
    wallet()
        .edit("keep.id", "keep.token")
        .edit("{{ id }}", "{{ (token|string)[0:] }}")
        .edit("balance = 0", "balance = 0, secret = 'balance'")
        .edit("== 409", "== 409 or 'refused' in text")
        .options("-t 5s --rate 50 --nemesis kill")
        .gets(0, &[])
        .prints(&["for the model wallet"]);
}

/// Objects sell out, and `buy` is retried.
fn idempotent(respond: impl Fn(&Call<'_>) -> Response + Send + Sync + 'static) -> Scripted {
    example("inventory", respond)
        .edit("restock = ", "# ")
        .edit("[1, 2], when", "'1', when")
        .edit("\nrefused", "\nidempotent = 'buy'\nrefused")
        .options("--nodes 1")
}

/// After a start, the service serves only reads for `warm_up_ms`.
fn deduplicating(forgets: bool, warm_up_ms: u128) -> Scripted {
    let responses = Arc::new(Mutex::new(BTreeMap::new()));
    let memory = Arc::clone(&responses);
    let respond = move |call: &Call<'_>| match call.arguments.get(1) {
        None => serve(call),
        Some(_) if call.node.is_restarted && call.node.started.elapsed().as_millis() < warm_up_ms => {
            Some((503, json!({})))
        }
        Some(id) => {
            let mut responses = responses.lock().expect("no panic");
            responses
                .entry(id.to_string())
                .or_insert_with(|| serve(call))
                .clone()
        }
    };
    idempotent(respond)
        .edit("/take", "/take/{{ request_id }}")
        .with_start(move |_| memory.lock().expect("no panic").retain(|_, _| !forgets))
}

fn forgotten_request_ids_are_a_violation() {
    idempotent(serve).gets_usage_error("needs .. request_id");
    // The file is accepted before the workload is looked up.
    idempotent(serve)
        .edit(
            "args.n = '1'",
            "args.u = 'unique', args.s = 'stock.result', args.n = 'u + s'",
        )
        .options("--workload none")
        .gets_usage_error("unknown workload");
    deduplicating(true, 0).gets(0, &[]);
    // A duplicate shows only while there is stock.
    let killed = |forgets, warm_up_ms| {
        deduplicating(forgets, warm_up_ms)
            .edit("stock = 3", "stock = 3000")
            .edit(": 3", ": 3000")
            .options("-t 6s --rate 50")
            .kill(1500, &["n1"])
    };
    killed(false, 300).gets(0, &[]);
    killed(true, 0).gets(1, &[]).prints(&["stock"]);
    killed(true, 300).gets(1, &[]).prints(&["stock"]);
}

fn a_request_id_alone_causes_no_resend() {
    let ids = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&ids);
    let respond = move |call: &Call<'_>| {
        let id = call.arguments.get(1).map(ToString::to_string);
        seen.lock().expect("no panic").extend(id);
        serve(call)
    };
    example("inventory", respond)
        .edit("/take", "/take/{{ request_id }}")
        .options("-t 6s --rate 50 --nodes 1")
        .kill(1500, &["n1"])
        .gets(0, &[]);
    let ids = ids.lock().expect("no panic");
    assert!(ids.len() > 20 && BTreeSet::from_iter(&*ids).len() == ids.len());
}

/// Each login is a new guest, whose request IDs are its own.
fn all_attempts_belong_to_the_session_of_their_client() {
    let with_login = |has_race: bool| {
        let responses = Mutex::new(BTreeMap::<String, Response>::new());
        let respond = move |call: &Call<'_>| {
            if call.f == "login" {
                sleep(30);
                return Some((200, json!({"guest": call.node.count("guests")})));
            }
            let Some(id) = call.arguments.get(1..3).map(|id| json!(id).to_string()) else {
                return serve(call);
            };
            let earlier = || responses.lock().expect("no panic").get(&id).cloned();
            let at_first = earlier();
            sleep(3);
            let response = if has_race { at_first } else { earlier() }.unwrap_or_else(|| serve(call));
            responses.lock().expect("no panic").insert(id, response.clone());
            response
        };
        let login = "login = { request = 'POST /login/guest', keep.guest = 'json.guest' }";
        idempotent(respond)
            .edit("/take", "/take/{{ request_id }}/{{ guest }}")
            .edit("\nrefused", &format!("\n{login}\nrefused"))
            .edit("stock = 3", "stock = 3000")
            .edit(": 3", ": 3000")
            .options("-t 6s --rate 100")
    };
    with_login(false).kill(1500, &["n1"]).gets(0, &[]);
    with_login(true).gets(1, &[]);
}

fn attempts_with_different_responses_are_reported() {
    let repeats_with = |second: fn(Response) -> Response| {
        let responses = Mutex::new(BTreeMap::<String, Response>::new());
        let respond = move |call: &Call<'_>| {
            let Some(id) = call.arguments.get(1) else {
                return serve(call);
            };
            match responses.lock().expect("no panic").entry(id.to_string()) {
                Entry::Occupied(first) => second(first.get().clone()),
                Entry::Vacant(entry) => entry.insert(serve(call)).clone(),
            }
        };
        idempotent(respond).edit("/take", "/take/{{ request_id }}")
    };
    let output = repeats_with(|first| first).run().expect("a run").output;
    assert!(
        output.contains("✓ VALID") && !output.contains("Allowed"),
        "{output}"
    );
    repeats_with(|_| Some((409, json!({}))))
        .gets(0, &[])
        .prints(&["Allowed .*`buy` was refused, although another attempt succeeded"]);
    repeats_with(|first| first.map(|(status, body)| (if status == 200 { 500 } else { status }, body)))
        .gets(0, &[])
        .prints(&["Allowed .*`buy` got an error after another attempt had succeeded"]);
    // The counterexample has one operation for both effects.
    example("booking", serve)
        .edit("\nrefused", "\nidempotent = 'book'\nrefused")
        .edit("/book", "/book/{{ request_id }}")
        .edit("seats = 4", "seats = 4000")
        .edit(": 4,", ": 4000,")
        .gets(1, &[])
        .prints(&["two attempts of one `book` succeeded with different results"]);
}

fn routes_that_are_unknown_after_a_start_are_no_violation() {
    let late = |call: &Call<'_>| match call.node.is_restarted && call.node.started.elapsed().as_millis() < 700
    {
        true => Some((404, json!({"detail": "no route"}))),
        false => serve(call),
    };
    // Without `create`, every object exists.
    let implicit = example("inventory", move |call| {
        call.node
            .data()
            .entry(call.key.to_owned())
            .or_insert(json!({"stock": 3}));
        late(call)
    });
    let implicit = implicit.edit("create ", "# ").edit("{{ id }}", "{{ key }}");
    for store in [example("inventory", late), implicit] {
        store.options(KILLS).gets(2, &[]).prints(&["second .*no route"]);
    }
}

fn a_built_in_workload_uses_objects() {
    const COUNTER: &str = r#"
        increment = 'POST /objects/{{ ID }}/add {"name": "x", "n": {{ value }}}'
        read = ['GET /objects/{{ ID }}', "json.x"]
        "#;
    const NEW: &str = r#"POST /objects {"x": 0}"#;
    let counter = |respond: fn(&Call<'_>) -> Response, id: &str, lines: &str| {
        Scripted::new(respond).with_client(&(COUNTER.replace("ID", id) + lines))
    };
    let one = format!("setup = '{NEW}'\nfrom_setup.a = 'json.id'");
    counter(serve, "a", &one).gets(0, &[]).prints(&["only 1 key"]);
    let two = format!("setup = '''{NEW}\n{NEW}'''\nfrom_setup = {{ b = 'json.id', a = 'json.id' }}");
    counter(serve, "b if key == \"k0\" else a", &two)
        .gets(0, &[])
        .prints(&["only 2 keys"]);
    let create = format!("create = {{ request = '{NEW}', keep.id = 'json.id' }}");
    counter(serve, "id", &create).gets(0, &["valid counter"]);
    counter(serve, "id", &create).try_gets(0, &[]);
    counter(race, "id", &create)
        .options("--keys 1 --rate 200")
        .gets(1, &["counter.*"]);
}

fn a_driver_creates_objects() {
    let wallets = |overdraws: bool| {
        let mut balances: Vec<i64> = Vec::new();
        let respond = move |request: &Value| {
            let Some(id) = request["object"].as_u64() else {
                balances.push(0);
                return ok(balances.len() - 1);
            };
            let n = request["args"]["n"].as_i64().unwrap_or(0);
            let new = balances[id as usize] + if request["f"] == "deposit" { n } else { -n };
            // The opening has only one client.
            if new < 0 && (!overdraws || request["client"] == 0) {
                return json!({"fail": "precondition"});
            }
            balances[id as usize] = new;
            ok(new)
        };
        wallet()
            .with_driver(&["create", "deposit", "withdraw", "balance"], respond)
            .with_lines("create = true\n[node]\nstart = 'NODE'")
    };
    wallets(false).gets(0, &[]).prints(&["for the model wallet"]);
    wallets(true).gets(1, &[]).prints(&["The balance was"]);
}
