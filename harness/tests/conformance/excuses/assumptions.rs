//! System files that do not describe the system or its initial data.

use std::time::Duration;

use perjury_runtime::thread::sleep;
use perjury_verdict::ExcuseKind;
use serde_json::{Value, json};

use super::case::Bug::Invalid;
use super::case::Run::Simulated;
use super::case::{Case, Expected};
use super::stores::{after_restart, as_queue, as_shop, restarted, sell, store};
use crate::conformance::scripted::{Call, Response, Scripted};

pub const CASES: &[Case] = &[
    Case {
        excuse: ExcuseKind::WrongModel,
        correct: Simulated("the_model_has_another_stock", || {
            as_shop(Scripted::new(|call| sell(call, 5, || {})))
        }),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Simulated("concurrent_calls_oversell", || {
                as_shop(Scripted::new(|call| {
                    sell(call, 3, || sleep(Duration::from_millis(10)))
                }))
            }),
            "linearizability",
        )],
    },
    Case {
        excuse: ExcuseKind::WrongModel,
        correct: Simulated("create_names_one_object", || with_objects(|_| 1)),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Simulated("later_objects_get_the_same_id", || {
                with_objects(|call| call.node.count("objects").min(3))
            }),
            "linearizability",
        )],
    },
    Case {
        excuse: ExcuseKind::UnusualResponses,
        correct: Simulated("a_rejection_has_status_200", || {
            drops_some_writes(|| json!({"accepted": false}))
        }),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Simulated("a_lost_write_is_acknowledged", || {
                drops_some_writes(|| json!({"accepted": true}))
            }),
            "lost write",
        )],
    },
    Case {
        excuse: ExcuseKind::FixedKeys,
        correct: Simulated("keys_share_slots", || store(|call| Some(in_slot(call)))),
        result: Expected::Unresolved,
        bugs: &[
            Invalid(
                Simulated("it_claims_to_take_any_key", || {
                    store(|call| Some(in_slot(call))).options("--fresh-keys on")
                }),
                "phantom value",
            ),
            Invalid(
                Simulated("keys_collide_after_a_restart", || {
                    after_restart(|call| Some(in_slot(call)))
                }),
                "phantom value",
            ),
        ],
    },
    Case {
        excuse: ExcuseKind::OldMessages,
        correct: Simulated("a_queue_has_an_old_message", || delivers_unsent_message(1)),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Simulated("a_later_message_was_never_sent", || delivers_unsent_message(20)),
            "phantom value",
        )],
    },
];

/// Requests name their object only by the ID that `create` has returned.
fn with_objects(next_id: fn(&Call<'_>) -> u64) -> Scripted {
    let store = store(move |call| (call.f == "create").then(|| Some((200, next_id(call).into()))));
    let create = "create = { request = 'POST /create', keep.id = 'json' }";
    store
        .edit("{{ key }}", "{{ id }}")
        .with_lines(create)
        .options("--fresh-keys off --keys 4")
}

/// A few writes have no effect, and get this body.
fn drops_some_writes(body: fn() -> Value) -> Scripted {
    restarted(move |call| match call.f {
        "write" if call.node.is_restarted && call.node.count("writes").is_multiple_of(5) => {
            Some(Some((200, body())))
        }
        "write" => Some(call.execute().map(|_| (200, json!({"accepted": true})))),
        _ => None,
    })
}

/// The last letter of a key selects its slot.
fn in_slot(call: &Call<'_>) -> Response {
    let key = &call.key[call.key.len() - 1..];
    Call {
        key,
        arguments: call.arguments.clone(),
        ..*call
    }
    .execute()
}

/// This dequeue of the first queue returns a message that the run has not sent.
fn delivers_unsent_message(position: u64) -> Scripted {
    let store = store(move |call| {
        let is_due = call.f == "dequeue" && call.key == "k0" && call.node.count("dequeues") == position;
        is_due.then(|| Some((200, 9_999.into())))
    });
    as_queue(store).options("--keys 1")
}
