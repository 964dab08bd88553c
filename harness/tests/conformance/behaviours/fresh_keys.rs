//! Fresh keys reveal lost writes, and a store with a fixed set of keys passes.

use super::support::{argument, correct, count, sleep};
use crate::conformance::os::exit;
use crate::conformance::scripted::{Call, Response, Scripted};

tests! {
    []: only_they_reveal_a_lost_first_write,
        their_trial_does_not_use_up_a_loss,
        a_store_with_fixed_keys_starts_again_without_them,
        a_crash_counts_only_if_they_are_required,
        a_failure_after_an_acknowledged_write_counts,
        fixed_keys_are_not_suggested_if_no_key_works;
}

fn store(respond: impl Fn(&Call<'_>) -> Response + Send + Sync + 'static) -> Scripted {
    Scripted::new(respond).options("--nodes 1 --rate 100 -t 3s")
}

/// A compaction forgets old keys with only one write. Contended keys never show it.
pub fn forgetful() -> Scripted {
    store(|call| {
        if call.f == "write" {
            count(call.node, call.key);
        }
        if call.f == "write" && argument(call) == 80 {
            let mut data = call.node.data();
            let writes = data.clone();
            data.retain(|key, value| {
                value.as_u64() > Some(60) || writes.get(&format!("#{key}")).is_none_or(|count| count != 1)
            });
        }
        call.execute()
    })
}

/// Handles a write to a key that does not begin with `k` with this function.
fn fixed(write: fn(&Call<'_>) -> Response) -> Scripted {
    store(
        move |call| match call.f == "write" && !call.key.starts_with('k') {
            true => write(call),
            false => call.execute(),
        },
    )
}

fn only_they_reveal_a_lost_first_write() {
    forgetful()
        .gets(1, &["linearizability.*"])
        .prints(&["(?s)An acknowledged write was lost.*found no value: a lost write"]);
    forgetful()
        .options("--fresh-keys off")
        .gets(0, &[])
        .prints(&["rerun .* --fresh-keys off"]);
    forgetful().options("--keys 3").gets(0, &[]);
}

fn their_trial_does_not_use_up_a_loss() {
    let first_flush = store(|call| {
        let response = call.execute();
        if call.f == "write" && call.node.data().len() == 8 && count(call.node, "flush") == 1 {
            call.node.data().retain(|key, _| key == "#flush");
        }
        response
    });
    first_flush.gets(1, &["linearizability.*"]);
    store(|call| call.execute()).gets(0, &[]).omits("starting again");
}

fn a_store_with_fixed_keys_starts_again_without_them() {
    let maps_others = store(|call| {
        let key = if call.key.starts_with('k') { call.key } else { "k0" };
        let arguments = call.arguments.clone();
        Call {
            key,
            arguments,
            ..*call
        }
        .execute()
    });
    for (store, exit_code) in [
        (maps_others, 2),
        (fixed(|_| Some((200, true.into()))), 2),
        (fixed(|_| Some((400, "unknown key".into()))), 0),
        (fixed(|_| exit(3)), 2),
    ] {
        store
            .gets(exit_code, &[])
            .prints(&["starting again without fresh keys"]);
    }
}

fn a_crash_counts_only_if_they_are_required() {
    let crashing = || fixed(|_| exit(3));
    crashing().options("--fresh-keys on").gets(1, &["node crashed.*"]);
    crashing()
        .options("--keys 3 --fresh-keys auto")
        .gets(2, &["fixed-keys"])
        .prints(&["(?s)crashed unexpectedly.*fixed_keys = true.*--fresh-keys auto"]);
    crashing()
        .with_node("fixed_keys = true")
        .gets(0, &[])
        .prints(&["No violations found[^\n]*\n  ✓"]);
    correct()
        .options("--fresh-keys on --expect eventual")
        .gets_usage_error("--fresh-keys does not apply");
}

fn fixed_keys_are_not_suggested_if_no_key_works() {
    let store = store(|call| match call.f {
        "write" => Some((500, "read-only".into())),
        _ => call.execute(),
    });
    let finished = store.gets(2, &[]).prints(&["failed the trial of fresh keys"]);
    assert!(!finished.output.contains("fixed_keys"), "{}", finished.output);
}

/// The store acknowledges the writes, so its keys are not fixed.
fn a_failure_after_an_acknowledged_write_counts() {
    let cases: [(fn(), _); 2] = [
        (|| exit(3), "n1 crashed unexpectedly"),
        (|| sleep(600_000), "failed the trial of fresh keys"),
    ];
    for (fail, message) in cases {
        let store = store(move |call| {
            if call.f == "read" && call.key.starts_with("new") {
                fail();
            }
            call.execute()
        });
        store.gets(1, &[]).prints(&[message]);
    }
}
