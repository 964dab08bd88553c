//! Failures that the test's own images, disks, driver or faults may have caused.

use std::time::Duration;

use perjury_runtime::Instant;
use perjury_runtime::thread::sleep;
use perjury_verdict::{DiskConflictKind, DoubtKind, ExcuseKind, Observations};
use serde_json::{Value, json};

use super::case::Bug::{Invalid, NotValid};
use super::case::Run::{Observed, Simulated};
use super::case::{Case, Expected};
use super::observed::{anomaly, conflict, crash, divergence, reads};
use super::stores::{doubt, error, has, store, with_own_fault};
use crate::conformance::scripted::{Data, Scripted};

pub const CASES: &[Case] = &[
    // Recorded in `engine/src/crash_states/controls.rs`.
    Case {
        excuse: ExcuseKind::IncompleteImage,
        correct: Observed("its_data_is_outside_the_image", &[incomplete_image, anomaly]),
        result: Expected::Unknown,
        bugs: &[
            Invalid(
                Observed("a_write_is_lost_on_a_complete_image", &[anomaly]),
                "durability",
            ),
            NotValid(Observed(
                "it_crashes_on_an_incomplete_image",
                &[incomplete_image, crash],
            )),
        ],
    },
    Case {
        excuse: ExcuseKind::NotConfirmed,
        correct: Observed("its_data_has_expired", &[doubtful_image, anomaly]),
        result: Expected::Unresolved,
        bugs: &[NotValid(Observed(
            "it_crashes_on_every_image",
            &[doubtful_image, crash],
        ))],
    },
    // Recorded in `engine/src/crash_states/confirm.rs`.
    Case {
        excuse: ExcuseKind::NotConfirmed,
        correct: Observed("one_restart_was_slow", &[not_repeated, reads]),
        result: Expected::Unresolved,
        bugs: &[
            Invalid(Observed("it_fails_again", &[reads]), "final reads failed"),
            NotValid(Observed("a_rare_crash", &[not_repeated, crash])),
        ],
    },
    // Recorded in `external/src/environment/disk_log.rs`. `scenarios/one_mount.rs` has these with real disks.
    Case {
        excuse: ExcuseKind::DiskConflict,
        correct: Observed("another_process_bypasses_the_disk", &[outside_disk, anomaly]),
        result: Expected::Unresolved,
        bugs: &[NotValid(Observed(
            "a_crash_beside_such_a_process",
            &[outside_disk, crash],
        ))],
    },
    Case {
        excuse: ExcuseKind::DiskConflict,
        correct: Observed(
            "a_command_wrote_half_of_its_changes",
            &[|run| conflict(run, DiskConflictKind::CommandInterrupted), anomaly],
        ),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Observed(
                "a_write_is_lost_and_only_a_daemon_died",
                &[daemon_killed, anomaly],
            ),
            "durability",
        )],
    },
    Case {
        excuse: ExcuseKind::DiskConflict,
        correct: Observed("a_node_exits_without_its_helper", &[daemon_killed, crash]),
        result: Expected::Unresolved,
        bugs: &[Invalid(
            Observed("it_loses_a_write", &[daemon_killed, anomaly]),
            "durability",
        )],
    },
    Case {
        excuse: ExcuseKind::DriverSilent,
        correct: Simulated("the_driver_hangs_for_one_node", || with_driver(|| Value::Null)),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("the_driver_reports_a_node_that_hangs", || {
                with_driver(|| json!({"info": "timeout", "responded": false}))
            }),
            "did not recover",
        )],
    },
    Case {
        excuse: ExcuseKind::FaultNotUndone,
        correct: Simulated("the_fault_acts_after_its_undo", || {
            drains(Duration::from_millis(1_200), true)
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("undo_is_acknowledged_and_ignored", || {
                drains(Duration::ZERO, false)
            }),
            "did not recover",
        )],
    },
    // Recorded in `simulator/src/run.rs`.
    Case {
        excuse: ExcuseKind::DamagedData,
        correct: Observed("one_of_two_members_lost_its_disk", &[lost_quorum, reads]),
        result: Expected::Unknown,
        bugs: &[
            Invalid(
                Observed("it_goes_on_without_the_data", &[lost_quorum, anomaly]),
                "durability",
            ),
            Invalid(
                Observed("its_replicas_diverge", &[lost_quorum, divergence]),
                "convergence",
            ),
        ],
    },
];

fn incomplete_image(run: &mut Observations) {
    doubt(run, DoubtKind::IncompleteImage);
}

fn doubtful_image(run: &mut Observations) {
    doubt(run, DoubtKind::DoubtfulImage);
}

fn not_repeated(run: &mut Observations) {
    doubt(run, DoubtKind::NotRepeated);
}

fn outside_disk(run: &mut Observations) {
    conflict(run, DiskConflictKind::OutsideDisk);
}

fn daemon_killed(run: &mut Observations) {
    conflict(run, DiskConflictKind::DaemonKilled);
}

fn lost_quorum(run: &mut Observations) {
    run.lost_quorum = Some("n2 lost its disk".to_owned());
}

/// A driver that holds the data itself. From the middle of the test on, this is its report on each request to n2.
fn with_driver(report: fn() -> Value) -> Scripted {
    let (mut began, mut data) = (None, Data::new());
    store(|_| None).with_driver(&["read", "write"], move |request| {
        let elapsed = began.get_or_insert_with(Instant::now).elapsed();
        if request["node"] == "n2" && elapsed > Duration::from_millis(1_500) {
            return report();
        }
        let value = data.entry(request["key"].to_string()).or_default();
        if request["f"] == "write" {
            *value = request["value"].clone();
        }
        json!({"ok": true, "value": value})
    })
}

/// A fault takes n1 out of service after this delay.
fn drains(delay: Duration, resumes: bool) -> Scripted {
    let store = store(move |call| {
        match call.f {
            "drain" => {
                sleep(delay);
                call.node.count("drained");
            }
            "resume" if resumes => drop(call.node.data().remove("drained")),
            "resume" => {}
            _ => return (call.node.name == "n1" && has(call, "drained")).then(|| error(503, "drained")),
        }
        None
    });
    with_own_fault(
        store,
        "do = 'POST /drain'\nundo = 'POST /resume'\ntimeout = '200ms'",
    )
}
