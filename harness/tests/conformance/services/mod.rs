//! Tests faults at requests, and the resends of clients, against services whose way of retrying is known to be correct or faulty.

pub mod server;

use libtest_mimic::Failed;
use serde_json::Value;

use crate::conformance::folder::{Folder, Mode, OUTPUT, RUNS};
use crate::conformance::programs::SERVICE;
use crate::framework::Test;
use crate::size::size;
use server::Method;

const METHODS: u64 = Method::ALL.len() as u64;

/// A busy machine can leave a run without a verdict.
const MAX_TRIES: u64 = 3;

const FILE: &str = r#"
[role.db]
protocol = "http"
start = "PROGRAM {{ http.listen }}"

[role.api]
count = 2
start = "PROGRAM {{ http.listen }} {{ db.http }}"

[client]
idempotent = "add"
add = "POST /{{ key }}/{{ value }}?{{ request_id }}"
members = ["GET /{{ key }}", "json"]
fail = "status == 402"
"#;

/// With this, the same requests are the operations of a model.
const MODEL: &str = r#"refused = "status == 409"
create = { request = "POST /new", keep.id = "text" }

[model.shelf]
state = { items = [] }
add = { args.value = "unique", when = "items|length < 6", then.items = "(items + [value])|sort" }
members = { returns = "items" }
"#;

tests! {
    []: a_crash_loop_is_no_recovery, a_slow_setup_is_awaited;
    ..first_seeds().map(test);
}

fn has_model(seed: u64) -> bool {
    seed / METHODS % 2 == 1
}

/// Seeds that have each method with a built-in workload and with a model. The small size alternates between the two.
fn first_seeds() -> impl Iterator<Item = u64> {
    let alternating = (0..METHODS).map(|method| method + method % 2 * METHODS);
    size(Vec::from_iter(alternating), Vec::from_iter(0..2 * METHODS)).into_iter()
}

pub fn test(seed: u64) -> Test {
    let method = Method::of(seed);
    let (kind, duplicate) = match has_model(seed) {
        true => (" with a model", "model shelf"),
        false => ("", "duplicated in the set"),
    };
    test!(
        format!("service {seed}: {method:?}{kind}"),
        move || match method {
            Method::Retries => expect(seed, "-n requests -t 16s", 0, "request points"),
            Method::Exits => expect(seed, "-n request-close -t 5s", 0, "may have lost its store"),
            Method::IgnoresClientToken => expect(seed, "-n none -t 4s", 1, duplicate),
            // Their bugs need a request that has taken effect.
            Method::RetriesWithNewToken | Method::ReportsFailure => {
                let faults = "-n request-error,request-close -t 7s --failpoints";
                expect(seed, &format!("{faults} before.POST"), 0, "before POST /")?;
                expect(seed, &format!("{faults} after.POST"), 1, "after POST /")
            }
        },
    )
}

/// A worker that no client depends on never starts again after a kill. Its exits are excused, but it has not recovered.
fn a_crash_loop_is_no_recovery() -> Result<(), Failed> {
    let worker =
        "[role.worker]\nstart = \"sh -c 'sleep 0.4; mkdir {{ data }}/lock && exec sleep 600' {{ db.http }}\"";
    expect_with(
        worker,
        0,
        "-n kill --target worker --interval 2s -t 5s --recovery-limit 4s",
        1,
        "worker1: it",
    )
}

/// If the request were given up and repeated, its first attempt could reset the data during the test.
fn a_slow_setup_is_awaited() -> Result<(), Failed> {
    let role =
        "setup = 'POST /slow'\n[role.slow]\nstart = \"PROGRAM {{ tcp.listen }}\"\nsetup = 'POST /slow'";
    expect_with(role, 0, "-n none -t 2s", 0, "slow: n4")
}

fn expect(seed: u64, options: &str, exit: i32, text: &str) -> Result<(), Failed> {
    expect_with("", seed, options, exit, text)
}

/// Runs a test until it has the exit code, with `text` in its output or its verdict.
fn expect_with(tables: &str, seed: u64, options: &str, exit: i32, text: &str) -> Result<(), Failed> {
    let mut folder = Folder::new(Mode::Processes, "service")?;
    let program = folder.program(SERVICE, seed)?;
    let mut file = [FILE, tables].concat().replace("PROGRAM", &program);
    if has_model(seed) {
        file = file
            .replace("{{ key }}", "{{ id }}")
            .replace("\"json\"", "\"json|sort\"")
            + MODEL;
    }
    if Method::of(seed) == Method::RetriesWithNewToken {
        // A client's resend would expose it without a lost response.
        file = file
            .replace("idempotent = \"add\"", "")
            .replace("request_id", "value");
    }
    folder.write("service.toml", file)?;
    for attempt in 0..MAX_TRIES {
        let line = format!(
            "test --system ./service.toml --rate 80 {options} --seed {}",
            seed * MAX_TRIES + attempt
        );
        let code = folder.run(&line)?;
        let shows = |name: &str| folder.read(name).contains(text);
        let verdict = format!("{RUNS}/latest/verdict.json");
        // A busy machine makes a missed deadline unknown.
        let is_overloaded = || {
            let stored: Value = serde_json::from_str(&folder.read(&verdict)).unwrap_or_default();
            let mut excused = stored["excused"].as_array().into_iter().flatten();
            (exit, code) == (1, Some(2)) && excused.any(|one| one["excuse"] == "overload")
        };
        if (code == Some(exit) || is_overloaded()) && (shows(OUTPUT) || shows(&verdict)) {
            return Ok(());
        } else if !matches!(code, Some(0 | 2)) {
            break;
        }
    }
    let output = folder.read(OUTPUT);
    Err(format!("expected exit code {exit} and {text:?} with {options}:\n{output}").into())
}
