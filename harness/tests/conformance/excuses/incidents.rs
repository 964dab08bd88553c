//! Failures after which the test went on.

use std::sync::Arc;

use nix::sys::signal::Signal;
use perjury_verdict::output::Ending;
use perjury_verdict::{Circumstance, ExcuseKind, Observations};
use serde_json::json;

use super::case::Bug::{Invalid, NotValid};
use super::case::Run::{Observed, Simulated};
use super::case::{Case, Expected};
use super::observed::{anomaly, crash, exit_incident};
use super::stores::{after_restart, error, has, restarted, store, with_own_fault};
use crate::conformance::os;
use crate::conformance::scripted::{Call, Scripted};
use crate::conformance::simulation::world::world;

pub const CASES: &[Case] = &[
    Case {
        excuse: ExcuseKind::MayCrash,
        correct: Simulated("a_service_exits_with_its_database", || service(|| os::exit(1))),
        result: Expected::Valid,
        bugs: &[Invalid(
            Simulated("a_segmentation_fault", || {
                service(|| world().exit(None, Some(Signal::SIGSEGV as i32)))
            }),
            "SIGSEGV",
        )],
    },
    Case {
        excuse: ExcuseKind::LateExit,
        correct: Observed("a_pool_has_a_dead_connection", &[exits_late]),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Observed(
                "a_segmentation_fault",
                &[|run| segfault(run, Circumstance::AfterServiceFault)],
            ),
            "crash",
        )],
    },
    Case {
        excuse: ExcuseKind::MayCrash,
        correct: Simulated("the_node_with_the_fault_exits", || exits_in_fault("n1")),
        result: Expected::Valid,
        bugs: &[Invalid(
            Simulated("another_node_exits", || exits_in_fault("n2")),
            "node crashed",
        )],
    },
    Case {
        excuse: ExcuseKind::FixedKeys,
        correct: Simulated("other_keys_are_ignored", || drops_fresh_writes(|_| true)),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Simulated("every_tenth_new_key_is_lost", || {
                drops_fresh_writes(|call| call.node.count("writes").is_multiple_of(10))
            }),
            "lost write",
        )],
    },
    Case {
        excuse: ExcuseKind::AllowedRejection,
        correct: Simulated("a_key_without_a_slot", || rejects_one_key(false)),
        result: Expected::Valid,
        bugs: &[Invalid(
            Simulated("an_acknowledged_key_without_a_slot", || rejects_one_key(true)),
            "final reads failed",
        )],
    },
    Case {
        excuse: ExcuseKind::FixedKeys,
        correct: Simulated("no_room_for_new_keys", || {
            fills_up(|call| writes_fresh_key(call) && !has(call, call.key) && call.node.count("#new") > 3)
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("no_write_is_accepted", || fills_up(|_| true)),
            "no write accepted",
        )],
    },
    Case {
        excuse: ExcuseKind::AllowedRejection,
        correct: Simulated("followers_give_a_server_error", || {
            with_leader(|call| call.node.name == "n1").edit("count = 3", "count = 3\nleader = 'GET /leader'")
        }),
        result: Expected::Valid,
        bugs: &[Invalid(
            Simulated("no_leader_is_elected", || {
                with_leader(|call| call.node.name == "n1" && !call.node.is_restarted)
            }),
            "did not recover",
        )],
    },
    // Recorded in `external/src/environment/restart.rs`.
    Case {
        excuse: ExcuseKind::RepeatedRestart,
        correct: Observed("a_node_exits_without_its_peers", &[exits_alone]),
        result: Expected::Valid,
        bugs: &[
            Invalid(Observed("it_exits_with_them_too", &[exits_alone, crash]), "crash"),
            NotValid(Observed(
                "a_segmentation_fault_without_them",
                &[|run| segfault(run, Circumstance::StartedAlone)],
            )),
        ],
    },
    // Recorded in `engine/src/crash_states/attempt.rs`.
    Case {
        excuse: ExcuseKind::RepeatedRestart,
        correct: Observed("a_port_was_in_use_once", &[disturbed]),
        result: Expected::Valid,
        bugs: &[Invalid(
            Observed("the_second_try_crashes_too", &[disturbed, crash]),
            "crash",
        )],
    },
    // Recorded in `engine/src/crash_states/ledger.rs`.
    Case {
        excuse: ExcuseKind::NotConfirmed,
        correct: Observed("one_restart_was_killed_from_outside", &[killed_in_other_restart]),
        result: Expected::Unresolved,
        bugs: &[
            Invalid(
                Observed(
                    "the_stored_restart_loses_a_write",
                    &[killed_in_other_restart, anomaly],
                ),
                "durability",
            ),
            NotValid(Observed(
                "a_rare_segmentation_fault",
                &[|run| segfault(run, Circumstance::OtherRestart)],
            )),
        ],
    },
];

const ROLES: &str = r#"
[role.db]
protocol = "http"
start = "NODE"

[role.api]
count = 2
start = "NODE"
env.DB = "{{ db.http }}"

[client]
role = "api"
"#;

/// An instance ends in this way when it finds that its database was restarted.
fn service(end: fn() -> !) -> Scripted {
    let mut service = store(move |call| {
        let has_lost_connection = call.node.data().remove("reset").is_some();
        has_lost_connection.then(|| end())
    });
    let (_, operations) = service.file.split_once("[client]").expect("the table");
    service.file = format!("{ROLES}{operations}");
    service.on_start = Arc::new(|node| {
        if node.name == "db1" && node.is_restarted {
            node.data().insert("reset".to_owned(), json!(true));
        }
    });
    service.kill(500, &["n1"])
}

fn exits_in_fault(name: &'static str) -> Scripted {
    let store = store(move |call| {
        if call.f == "failpoint" {
            call.node.count("armed");
        } else if call.node.name == name && call.node.data().remove("armed").is_some() {
            os::exit(1);
        }
        None
    });
    with_own_fault(store, "do = 'POST /failpoint'\ncrashes = true")
}

fn writes_fresh_key(call: &Call<'_>) -> bool {
    call.f == "write" && call.key.starts_with("new")
}

fn drops_fresh_writes(drops: fn(&Call<'_>) -> bool) -> Scripted {
    store(move |call| (writes_fresh_key(call) && drops(call)).then(|| Some((200, true.into()))))
}

/// Requests for one fresh key are rejected after the restart, except perhaps its write.
fn rejects_one_key(acknowledges: bool) -> Scripted {
    after_restart(move |call| {
        if writes_fresh_key(call) && !has(call, call.key) {
            call.node
                .data()
                .entry("victim".to_owned())
                .or_insert(call.key.into());
        }
        let is_victim = call.node.data().get("victim").is_some_and(|key| key == call.key);
        (is_victim && !(acknowledges && call.f == "write")).then(|| error(421, "no slot"))
    })
}

fn fills_up(needs_room: fn(&Call<'_>) -> bool) -> Scripted {
    after_restart(move |call| (call.f == "write" && needs_room(call)).then(|| error(507, "full")))
        .options("-t 6s")
}

fn with_leader(leads: fn(&Call<'_>) -> bool) -> Scripted {
    restarted(move |call| (!leads(call)).then(|| error(500, "not leader"))).options("-t 4s")
}

fn exits_alone(run: &mut Observations) {
    exit_incident(run, Circumstance::StartedAlone, Ending::Code(1));
}

fn exits_late(run: &mut Observations) {
    exit_incident(run, Circumstance::AfterServiceFault, Ending::Code(1));
}

fn disturbed(run: &mut Observations) {
    exit_incident(run, Circumstance::DisturbedRestart, Ending::Code(1));
}

fn killed_in_other_restart(run: &mut Observations) {
    exit_incident(
        run,
        Circumstance::OtherRestart,
        Ending::Signal("SIGKILL".to_owned()),
    );
}

fn segfault(run: &mut Observations, circumstance: Circumstance) {
    exit_incident(run, circumstance, Ending::Signal("SIGSEGV".to_owned()));
}
