//! Stores whose power failures may lose the latest writes.

use perjury_nemesis::Crash;
use perjury_runner::{Phase, Resume, exit};
use perjury_workloads::prefix::{CLUSTER_POWER_FAILURE, POWER_FAILURE, power_failures};

use super::durable::{Cluster, Defect, power_failure};
use super::resume::instants;
use super::toy::{MS, verdict};

tests! {
    []: any_prefix_passes_without_a_wait_also_after_several_power_failures,
        a_hole_fails_and_so_does_a_loss_in_a_kill,
        the_history_says_whether_a_power_failure_was_of_a_cluster;
}

const WORKLOADS: [&str; 7] = [
    "register",
    "cas",
    "delete",
    "append",
    "set",
    "txn-append",
    "txn-register",
];

fn cluster(workload: &'static str, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(workload, 1, seed);
    cluster.options.external.as_mut().unwrap().has_prefix_durability = true;
    cluster.options.stop_on_violation = true;
    if workload == "txn-append" {
        // Only the wait for replicas shows a loss at this level.
        cluster.settings.isolation = "serializable".parse().unwrap();
    }
    cluster
}

fn any_prefix_passes_without_a_wait_also_after_several_power_failures() {
    for (seed, workload) in (0..).zip(WORKLOADS) {
        let mut cluster = cluster(workload, seed);
        cluster.crash = Crash::LoseUnsynced;
        let recording = cluster.record();
        assert_eq!(verdict(&recording).exit_code, exit::VALID, "{workload}");
        for (lag, at_ns) in (0..20).cycle().zip(instants(&cluster, &recording)).step_by(3) {
            // What has survived one power failure is durable.
            let durable_ns = recording.faults[0].injected_at.unwrap().min(at_ns);
            let mut image = cluster.image(at_ns.saturating_sub(lag * MS).max(durable_ns));
            let first = image.restart(&recording.checkpoint_at(at_ns));
            let again_ns = at_ns + 1 + (first.crashable_ns().end - at_ns) * lag / 20;
            let second = image
                .image(again_ns.saturating_sub(5 * MS).max(at_ns))
                .restart(&first.checkpoint_at(again_ns));
            for summary in [&first, &second].map(verdict) {
                assert_eq!(
                    summary.exit_code,
                    exit::VALID,
                    "{workload} at {at_ns}: {summary:?}"
                );
            }
            assert!(
                second.began(Phase::Done).unwrap() < at_ns + 300 * MS,
                "{workload}"
            );
        }
    }
}

fn a_hole_fails_and_so_does_a_loss_in_a_kill() {
    for workload in WORKLOADS {
        let mut cluster = cluster(workload, 3);
        // The lost writes then include many fresh keys.
        cluster.options.time_limit_ms = 600;
        // The loss of a key would tear a longer transaction.
        cluster.settings.txn_length = Some(1);
        let recording = cluster.record();
        let span = recording.crashable_ns();
        let (checkpoint, prefix) = (
            recording.checkpoint_at(span.end),
            cluster.image(span.start + 100 * MS),
        );

        let mut image = prefix.clone();
        let written = recording
            .history
            .operations
            .iter()
            .filter(|one| one.completion.outcome == perjury_core::Outcome::Ok);
        let fresh = written
            .filter_map(|one| one.key.as_deref())
            .find(|key| key.starts_with("new"));
        let is_lost = |key: &str| match workload {
            "register" | "cas" | "delete" => Some(key) == fresh,
            _ => key == "k0",
        };
        image.store.keys.retain(|key, _| !is_lost(key));
        let summary = verdict(&image.restart(&checkpoint));
        assert!(
            summary.findings[0].sentence.contains("left a hole"),
            "{workload}: {summary:?}"
        );

        let kill = Resume {
            is_power_failure: false,
            ..power_failure(1)
        };
        let resumed = prefix.clone().resume(cluster.build_workload(), &checkpoint, kill);
        assert_eq!(verdict(&resumed).exit_code, exit::VIOLATION, "{workload}");

        let mut image = prefix;
        image.defect = Some(Defect::LosesNewWrites);
        assert_eq!(
            verdict(&image.restart(&checkpoint)).exit_code,
            exit::VIOLATION,
            "{workload}"
        );
    }
}

fn the_history_says_whether_a_power_failure_was_of_a_cluster() {
    for (nodes, expected) in [(1, POWER_FAILURE), (3, CLUSTER_POWER_FAILURE)] {
        let mut cluster = Cluster::new("set", nodes, 1);
        cluster.options.external.as_mut().unwrap().has_prefix_durability = true;
        cluster.crash = Crash::LoseUnsynced;
        let recording = cluster.record();
        let at_ns = recording.crashable_ns().end - 1;
        let restart = cluster.image(at_ns).restart(&recording.checkpoint_at(at_ns));
        let last = power_failures(&restart.history).last().unwrap();
        assert_eq!(last.f.name(), expected);
    }
}
