//! Weak evidence: a missed deadline that a limit, a setting or slowness may explain.

use std::sync::Arc;
use std::time::Duration;

use perjury_runtime::thread::sleep;
use perjury_verdict::ExcuseKind;
use serde_json::json;

use super::case::Bug::{Invalid, NotValid};
use super::case::Run::Simulated;
use super::case::{Case, Expected};
use super::stores::{
    after_restart, as_queue, as_shop, error, hang, has, reads_a_value, restarted, sell, store, with_own_fault,
};
use crate::conformance::os;
use crate::conformance::scripted::{Call, Response, Scripted};

pub const CASES: &[Case] = &[
    Case {
        excuse: ExcuseKind::Rejected,
        correct: Simulated("recovered_values_have_another_format", || {
            after_restart(|call| {
                reads_a_value(call).then(|| {
                    call.execute()
                        .map(|(status, value)| (status, json!({"recovered": value})))
                })
            })
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("recovered_values_are_corrupt", corrupt_values),
            "final reads failed",
        )],
    },
    Case {
        excuse: ExcuseKind::Rejected,
        correct: Simulated("a_restart_ends_the_session", || {
            with_login(|| error(400, "unknown session"))
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("the_session_table_is_corrupt", || {
                with_login(|| error(500, "corrupt session"))
            }),
            "did not recover",
        )],
    },
    Case {
        excuse: ExcuseKind::Rejected,
        correct: Simulated("a_quota_is_used_up", || stops_serving(429)),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("a_counter_overflows", || stops_serving(500)),
            "did not recover",
        )],
    },
    Case {
        excuse: ExcuseKind::Rejected,
        correct: Simulated("the_credit_is_used_up", || stops_serving(402)),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Simulated("the_leader_fails_beside_its_followers", || {
                restarted(|call| match &*call.node.name {
                    "n1" => (call.node.is_restarted && call.f == "write").then(|| error(500, "corrupt log")),
                    _ => Some(error(421, "not leader")),
                })
            }),
            "no write accepted",
        )],
    },
    Case {
        excuse: ExcuseKind::Inconclusive,
        correct: Simulated("a_dequeue_waits_for_a_message", || {
            as_queue(store(|call| {
                (call.f == "dequeue").then(|| {
                    call.execute()
                        .filter(|(_, message)| !message.is_null())
                        .or_else(hang)
                })
            }))
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("a_dequeue_fails_at_once", || {
                as_queue(after_restart(|call| {
                    (call.f == "dequeue" && !call.key.contains("probe")).then(|| error(500, "corrupt queue"))
                }))
            }),
            "final reads failed",
        )],
    },
    Case {
        excuse: ExcuseKind::NeverServed,
        correct: Simulated("one_key_may_not_be_read", || {
            restarted(denies_first_key).options("--fresh-keys off --keys 3")
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("a_restart_loses_the_permission", || {
                after_restart(denies_first_key).options("--fresh-keys off --keys 3")
            }),
            "final reads failed",
        )],
    },
    Case {
        excuse: ExcuseKind::NeverServed,
        correct: Simulated("listing_a_set_outlasts_the_timeout", || {
            as_set(store(lists_slowly))
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("listing_hangs_after_a_restart", || {
                as_set(after_restart(lists_slowly))
            }),
            "final reads failed",
        )],
    },
    Case {
        excuse: ExcuseKind::DamagedData,
        correct: Simulated("writes_need_a_replica_that_was_wiped", || {
            needs_all_replicas(true)
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("the_replica_is_back_and_writes_still_fail", || {
                needs_all_replicas(false)
            }),
            "no write accepted",
        )],
    },
    Case {
        excuse: ExcuseKind::Rejected,
        correct: Simulated("the_shop_closes", || stops_selling(|| error(422, "closed"))),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("the_sales_counter_overflows", || {
                stops_selling(|| error(500, "overflow"))
            }),
            "no write accepted",
        )],
    },
    Case {
        excuse: ExcuseKind::OutageNotProven,
        correct: Simulated("the_only_client_waits_at_a_paused_node", || {
            with_pause(store(|_| None)).options("-c 1 --request-timeout 5s")
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("the_majority_rejects_writes", || {
                let is_paused = |call: &Call<'_>| (1..4).contains(&call.node.started.elapsed().as_secs());
                with_pause(store(move |call| {
                    (call.f == "write" && is_paused(call)).then(|| error(503, "no leader"))
                }))
                .options("--request-timeout 200ms")
            }),
            "outage",
        )],
    },
    Case {
        excuse: ExcuseKind::LargeValues,
        correct: Simulated("they_fill_the_store", || {
            with_large_values(store(|call| {
                (call.f == "write" && call.node.count("writes") > 20).then(|| error(507, "full"))
            }))
        }),
        result: Expected::Unknown,
        bugs: &[
            Invalid(
                Simulated("writes_stop_at_a_restart", || {
                    with_large_values(after_restart(|call| {
                        (call.f == "write").then(|| error(507, "full"))
                    }))
                }),
                "no write accepted",
            ),
            Invalid(
                Simulated("recovered_values_are_corrupt", || {
                    with_large_values(corrupt_values())
                }),
                "final reads failed",
            ),
        ],
    },
    Case {
        excuse: ExcuseKind::Overload,
        correct: Simulated("a_restart_is_slow", || {
            overloaded(after_restart(|call| {
                sleep(Duration::from_secs(20).saturating_sub(call.node.started.elapsed()));
                None
            }))
        }),
        result: Expected::Unknown,
        bugs: &[
            Invalid(
                Simulated("recovered_values_are_corrupt", || overloaded(corrupt_values())),
                "final reads failed",
            ),
            NotValid(Simulated("a_restart_deadlocks", || {
                overloaded(after_restart(|_| Some(hang())))
            })),
        ],
    },
    Case {
        excuse: ExcuseKind::Inconclusive,
        correct: Simulated("a_restarted_node_limits_its_rate", || {
            rejects_writes_at_n2(|call| !call.node.count("writes").is_multiple_of(4), 503)
        }),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Simulated("it_fails_every_write", || rejects_writes_at_n2(|_| true, 500)),
            "did not recover",
        )],
    },
];

fn stops_serving(status: u16) -> Scripted {
    store(move |call| (call.node.started.elapsed().as_millis() > 1_800).then(|| error(status, "no more")))
}

fn corrupt_values() -> Scripted {
    after_restart(|call| reads_a_value(call).then(|| error(500, "bad checksum")))
}

/// After the restart, the token of the first login gets this response.
fn with_login(respond: fn() -> Response) -> Scripted {
    let store = restarted(move |call| match call.f {
        "login" => Some(Some((200, json!({"token": "first"})))),
        _ => (call.node.is_restarted && call.message.authorization == "first").then(respond),
    });
    store.with_lines(
        "setup = 'POST /login'\nfrom_setup.token = 'json.token'\nheaders.Authorization = '{{ token }}'",
    )
}

fn denies_first_key(call: &Call<'_>) -> Option<Response> {
    (call.f == "read" && call.key == "k0").then(|| error(403, "write only"))
}

fn as_set(store: Scripted) -> Scripted {
    store
        .with_lines("add = 'POST /add/{{ key }}/{{ value }}'\nmembers = ['GET /members/{{ key }}', 'json']")
        .options("-w set")
}

fn lists_slowly(call: &Call<'_>) -> Option<Response> {
    if call.f == "members" && !call.key.contains("probe") {
        sleep(Duration::from_secs(if call.node.is_restarted { 600 } else { 20 }));
    }
    None
}

/// A fault wipes n1, and writes fail from then on.
fn needs_all_replicas(stays_down: bool) -> Scripted {
    let mut store =
        store(|call| (call.f == "write" && has(call, "wiped")).then(|| error(503, "too few replicas")));
    store.on_start = Arc::new(move |node| {
        if node.is_restarted {
            node.data().insert("wiped".to_owned(), true.into());
            if stays_down {
                os::exit(1);
            }
        }
    });
    with_own_fault(
        store,
        "do = 'PROGRAM wipe {{ data }}'\nstopped = true\ncrashes = true",
    )
}

/// After some sales, each further one gets this response.
fn stops_selling(respond: fn() -> Response) -> Scripted {
    as_shop(Scripted::new(move |call| {
        match call.f == "take" && call.node.count("sales") > 40 {
            true => respond(),
            false => sell(call, 3, || {}),
        }
    }))
}

fn with_pause(store: Scripted) -> Scripted {
    let pause = json!({"kind": "pause", "target": {"nodes": ["n1"]}});
    store
        .edit("count = 3", "count = 3\nmax_outage = '1s'")
        .fault(500, 4_000, pause)
        .options("-t 5s")
}

fn with_large_values(store: Scripted) -> Scripted {
    store
        .edit("{{ value }}", "{{ value|pad }}")
        .options("--value-size 8KiB --fresh-keys off")
}

fn overloaded(store: Scripted) -> Scripted {
    Scripted { slowdown: 5, ..store }
}

fn rejects_writes_at_n2(rejects: fn(&Call<'_>) -> bool, status: u16) -> Scripted {
    store(move |call| {
        (call.f == "write" && call.node.is_restarted && rejects(call)).then(|| error(status, "not now"))
    })
    .kill(3_000, &["n2"])
    .options("-t 4s")
}
