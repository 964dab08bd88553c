//! Failures of the harness or its machine, and properties that are not checked.

use perjury_verdict::{DoubtKind, ExcuseKind, HarnessError, HarnessErrorKind, Observations};

use super::case::Bug::{Invalid, NotValid};
use super::case::Run::Observed;
use super::case::{Case, Expected};
use super::observed::{anomaly, crash, disk_error, divergence, probe};
use super::stores::doubt;

pub const CASES: &[Case] = &[
    // Recorded in `simulator/src/run.rs`.
    Case {
        excuse: ExcuseKind::SafetyOnly,
        correct: Observed("a_protocol_without_liveness_stalls", &[safety_only, probe]),
        result: Expected::Valid,
        bugs: &[
            Invalid(
                Observed("it_loses_a_write", &[safety_only, anomaly]),
                "durability",
            ),
            Invalid(Observed("it_crashes", &[safety_only, crash]), "crash"),
        ],
    },
    // Recorded in `external/src/environment/disk_log.rs`.
    Case {
        excuse: ExcuseKind::HarnessFailed,
        correct: Observed("the_disk_loses_a_write", &[disk_error, anomaly]),
        result: Expected::HarnessError,
        bugs: &[
            Invalid(
                Observed(
                    "a_lost_write_beside_another_harness_error",
                    &[failed_start, anomaly],
                ),
                "durability",
            ),
            NotValid(Observed(
                "replicas_diverge_beside_a_disk_error",
                &[disk_error, divergence],
            )),
        ],
    },
    // Recorded in `engine/src/environment.rs`.
    Case {
        excuse: ExcuseKind::HarnessFailed,
        correct: Observed("a_node_exits_for_lack_of_space", &[full_disk, crash]),
        result: Expected::HarnessError,
        bugs: &[Invalid(
            Observed("it_acknowledges_a_write_without_space", &[full_disk, anomaly]),
            "durability",
        )],
    },
    // Recorded in `external/src/system/restarts.rs`.
    Case {
        excuse: ExcuseKind::HarnessFailed,
        correct: Observed("its_port_is_in_use", &[failed_start, needs_reboot, crash]),
        result: Expected::HarnessError,
        bugs: &[
            Invalid(
                Observed("it_cannot_start_on_its_data", &[failed_start, crash]),
                "crash",
            ),
            NotValid(Observed(
                "its_peers_lose_a_write",
                &[failed_start, needs_reboot, anomaly],
            )),
        ],
    },
];

fn safety_only(run: &mut Observations) {
    run.test.is_safety_only = true;
}

fn full_disk(run: &mut Observations) {
    run.full_disk = Some("runs".to_owned());
}

fn failed_start(run: &mut Observations) {
    run.harness_errors
        .push(HarnessError::new(HarnessErrorKind::StartFailed, ""));
}

fn needs_reboot(run: &mut Observations) {
    doubt(run, DoubtKind::NeedsReboot);
}
