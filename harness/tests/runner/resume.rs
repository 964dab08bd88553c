//! Runs that continue a cut history on the image of that instant.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use perjury_core::anomaly::Classified;
use perjury_core::quorum::Promise;
use perjury_core::{Function, History, Outcome, Value};
use perjury_runner::{Checkpoint, Failure, FinishedTest, Phase, exit};
use perjury_workloads::defined::DefinedWorkload;
use perjury_workloads::{Call, MinimumCoverage, Workload};

use super::durable::{Cluster, Defect, power_failure};
use super::toy::{MS, verdict};
use crate::size::size;

tests! {
    []: a_correct_store_passes_at_every_instant_and_after_a_crash_of_its_recovery,
        followers_may_reject_requests_as_they_did_in_the_recording,
        the_loss_of_any_key_is_detected,
        each_defect_of_a_recovery_has_its_usual_failure,
        a_second_restart_does_not_hide_a_replica_that_stays_behind,
        nothing_follows_the_final_calls_of_a_users_workload,
        a_users_workload_without_final_calls_is_used_in_every_restart,
        a_stored_checkpoint_resumes_only_its_own_test,
        a_shared_workload_continues_and_keeps_its_final_reads;
}

/// Locks have no crash states, because their leases expire.
const WORKLOADS: [&str; 15] = [
    "register",
    "cas",
    "delete",
    "append",
    "set",
    "counter",
    "txn-append",
    "txn-register",
    "bank",
    "long-fork",
    "queue",
    "kafka",
    "kafka-txn",
    "watch",
    "unique-ids",
];

/// One instant for each different pair of history and image.
pub fn instants(cluster: &Cluster, test: &FinishedTest) -> BTreeSet<u64> {
    let span = test.crashable_ns();
    let events = test
        .history
        .clone()
        .into_events()
        .into_iter()
        .map(|event| event.time + 1);
    let changes = events.chain(cluster.store.times_ns.iter().copied());
    changes
        .filter(|at_ns| span.contains(at_ns))
        .chain([span.start, span.end])
        .collect()
}

fn took_ns(test: &FinishedTest) -> u64 {
    test.began(Phase::Done).unwrap() - test.began(Phase::Start).unwrap()
}

/// Restarts a correct cluster, and checks the run and its notices.
fn restart_correctly(cluster: &Cluster, test: &FinishedTest, at_ns: u64) -> (Cluster, FinishedTest) {
    let mut image = cluster.image(at_ns);
    let resumed = image.restart(&test.checkpoint_at(at_ns));
    let (summary, name) = (verdict(&resumed), cluster.workload);
    assert_eq!(summary.exit_code, exit::VALID, "{name} at {at_ns}: {summary:?}");
    assert!(resumed.accepted_write, "{name} at {at_ns}");
    assert_eq!(
        History::from_events(image.events.clone()).unwrap(),
        resumed.history
    );
    let operations = &resumed.history.operations;
    let (old, new) = operations.split_at(operations.partition_point(|one| one.invoked.time < at_ns));
    assert!(old.iter().map(|one| one.process).max() < new.iter().map(|one| one.process).min());
    for (kept, original) in old.iter().zip(&test.history.operations) {
        match original.completion.at.unwrap().time < at_ns {
            true => assert_eq!(kept, original),
            false => assert_eq!(kept.completion.outcome, Outcome::Info),
        }
    }
    let healed = resumed.faults.iter().filter(|fault| fault.healed_at.is_some());
    assert_eq!(
        BTreeSet::from_iter(healed.map(|fault| fault.id)).len(),
        resumed.faults.len()
    );
    (image, resumed)
}

fn a_correct_store_passes_at_every_instant_and_after_a_crash_of_its_recovery() {
    for (seed, workload) in (0..).zip(WORKLOADS) {
        let mut cluster = Cluster::new(workload, 1 + seed as u16 % 2, seed);
        let recording = cluster.record();
        let summary = verdict(&recording);
        assert_eq!(summary.exit_code, exit::VALID, "{workload}: {summary:?}");
        for at_ns in instants(&cluster, &recording).into_iter().step_by(size(3, 1)) {
            let (_, resumed) = restart_correctly(&cluster, &recording, at_ns);
            assert!(took_ns(&resumed) < 150 * MS, "{workload}: {:?}", resumed.phases);
        }
        let during_kill = recording.faults[0].injected_at.unwrap() + 1;
        let (image, resumed) = restart_correctly(&cluster, &recording, during_kill);
        assert_eq!(
            resumed.crashable_ns(),
            during_kill + 1..resumed.began(Phase::Final).unwrap()
        );
        for at_ns in instants(&image, &resumed).into_iter().step_by(13) {
            restart_correctly(&image, &resumed, at_ns);
        }
    }
}

fn followers_may_reject_requests_as_they_did_in_the_recording() {
    let mut cluster = Cluster::new("register", 3, 1);
    cluster.followers_reject = true;
    let recording = cluster.record();
    for at_ns in instants(&cluster, &recording) {
        restart_correctly(&cluster, &recording, at_ns);
    }
}

/// The last image of a recording, and its checkpoint.
fn last_image(mut cluster: Cluster) -> (Cluster, Checkpoint) {
    let recording = cluster.record();
    let at_ns = recording.crashable_ns().end;
    (cluster.image(at_ns), recording.checkpoint_at(at_ns))
}

fn the_loss_of_any_key_is_detected() {
    for workload in [
        "register",
        "cas",
        "append",
        "set",
        "counter",
        "txn-append",
        "txn-register",
        "long-fork",
        "kafka",
    ] {
        let (image, checkpoint) = last_image(Cluster::new(workload, 1, 3));
        // The last write of each client may be open at the cut.
        let settled = image.store.writes() - 3;
        let keys = image.store.keys.keys();
        let keys = Vec::from_iter(keys.filter(|key| {
            image
                .store
                .versions(key)
                .iter()
                .any(|(index, _)| *index < settled)
        }));
        assert!(workload != "register" || keys.iter().any(|key| &***key == "new0"));
        // The keys of the trial have no digits.
        for key in keys.into_iter().filter(|key| key.contains(char::is_numeric)) {
            let mut broken = image.clone();
            broken.store.keys.remove(key);
            let summary = verdict(&broken.restart(&checkpoint));
            assert_eq!(
                summary.exit_code,
                exit::VIOLATION,
                "{workload} {key}: {summary:?}"
            );
        }
    }
}

fn each_defect_of_a_recovery_has_its_usual_failure() {
    let (image, checkpoint) = last_image(Cluster::new("register", 3, 3));
    let restart = |defect, exit_code| {
        let mut image = image.clone();
        image.defect = Some(defect);
        let resumed = image.restart(&checkpoint);
        let summary = verdict(&resumed);
        assert_eq!(summary.exit_code, exit_code, "{defect:?}: {summary:?}");
        assert!(defect != Defect::CannotStart || took_ns(&resumed) < MS);
        summary.failures.clone()
    };
    let failures = |defect| restart(defect, exit::VIOLATION);
    assert!(matches!(
        failures(Defect::CannotStart)[..],
        [Failure::NodeDied { .. }]
    ));
    for defect in [Defect::NeverServes, Defect::NeverServesAfterKill] {
        assert!(matches!(failures(defect)[..], [Failure::DidNotRecover { .. }]));
    }
    assert!(matches!(
        failures(Defect::ReadErrors)[..],
        [Failure::FinalReadsFailed { .. }]
    ));
    assert!(matches!(
        failures(Defect::ReadOnly)[..],
        [Failure::NoWriteAccepted { .. }]
    ));
    assert_eq!(failures(Defect::LosesNewWrites), []);
    assert_eq!(failures(Defect::MaintenanceLosesData), []);
    restart(Defect::MaintenanceFails, exit::VALID);
}

fn a_second_restart_does_not_hide_a_replica_that_stays_behind() {
    for workload in ["register", "set", "counter"] {
        let mut cluster = Cluster::new(workload, 3, 3);
        cluster.settings.promise = Promise::Eventual;
        let (mut image, checkpoint) = last_image(cluster);
        image.defect = Some(Defect::EmptyReplica);
        let summary = verdict(&image.restart(&checkpoint));
        assert_eq!(summary.exit_code, exit::VIOLATION, "{workload}: {summary:?}");
    }
}

fn nothing_follows_the_final_calls_of_a_users_workload() {
    let mut cluster = Cluster::new("own", 1, 3);
    cluster.options.external.as_mut().unwrap().has_own_operations = true;
    let workload = || {
        Box::new(DefinedWorkload::new(
            &["add".into()],
            &["read".into()],
            &Default::default(),
        ))
    };
    let recording = cluster.run(cluster.runner(workload()));
    let at_ns = recording.crashable_ns().end;
    let (image, checkpoint) = (cluster.image(at_ns), recording.checkpoint_at(at_ns));
    let added = [0, 1].map(|seed| {
        let resumed = image.clone().resume(workload(), &checkpoint, power_failure(seed));
        assert_eq!(verdict(&resumed).coverage.missing, [""; 0]);
        assert!(
            resumed
                .history
                .operations
                .is_sorted_by_key(|one| one.f == Function::Read)
        );
        resumed.operations - recording.operations
    });
    assert_eq!(added, [0, 24]);
}

fn a_users_workload_without_final_calls_is_used_in_every_restart() {
    let mut cluster = Cluster::new("own", 1, 3);
    cluster.options.external.as_mut().unwrap().has_own_operations = true;
    let workload = || Box::new(DefinedWorkload::new(&["add".into()], &[], &Default::default()));
    let recording = cluster.run(cluster.runner(workload()));
    let at_ns = recording.crashable_ns().end;
    let (image, checkpoint) = (cluster.image(at_ns), recording.checkpoint_at(at_ns));
    for seed in [0, 1] {
        let resumed = image.clone().resume(workload(), &checkpoint, power_failure(seed));
        assert_eq!(resumed.operations - recording.operations, 24);
    }
}

fn a_stored_checkpoint_resumes_only_its_own_test() {
    let (image, checkpoint) = last_image(Cluster::new("cas", 1, 3));
    let json = serde_json::to_string(&checkpoint).unwrap();
    assert_eq!(serde_json::from_str::<Checkpoint>(&json).unwrap(), checkpoint);
    let error = |cluster: &Cluster, json: &str| {
        let runner = cluster.runner(cluster.build_workload());
        runner
            .resume(&serde_json::from_str(json).unwrap(), power_failure(0))
            .unwrap_err()
            .0
    };
    assert!(error(&Cluster::new("set", 1, 3), &json).contains("the workload generates"));
    assert!(error(&image, &json.replacen("\"invoke\"", "\"ok\"", 1)).contains("event 0 does not fit"));
    assert!(error(&image, &json.replace("\"client\":2", "\"client\":3")).contains("more than 3 clients"));
}

/// Writes new keys, and returns the final read of each only once.
#[derive(Clone, Default)]
struct Shared(Arc<Mutex<(i64, Vec<Call>)>>);

impl Workload for Shared {
    fn name(&self) -> &'static str {
        "shared"
    }

    fn next(&mut self, _: usize, _: &mut rand_chacha::ChaCha8Rng) -> Call {
        let (count, reads) = &mut *self.0.lock().unwrap();
        *count += 1;
        let call = |f, value| Call {
            f,
            key: format!("k{count}").into(),
            value,
        };
        reads.push(call(Function::Read, Value::Nil));
        call(Function::Write, Value::Int(*count))
    }

    fn final_calls(&mut self) -> Vec<Call> {
        std::mem::take(&mut self.0.lock().unwrap().1)
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn retries_unknown(&self) -> bool {
        false
    }

    fn check(&self, history: &History, options: &perjury_core::Options) -> Vec<Classified> {
        Cluster::new("register", 1, 0)
            .build_workload()
            .check(history, options)
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        MinimumCoverage::default()
    }

    fn situations(&self, _history: &History) -> Vec<perjury_workloads::Situation> {
        Vec::new()
    }
}

fn a_shared_workload_continues_and_keeps_its_final_reads() {
    let (mut cluster, workload) = (Cluster::new("own", 1, 3), Box::new(Shared::default()));
    let recording = cluster.run(cluster.runner(workload.clone()));
    let at_ns = recording.crashable_ns().start + 10 * MS;
    for (image_ns, exit_code) in [(at_ns, exit::VALID), (at_ns - 5 * MS, exit::VIOLATION)] {
        let (mut image, checkpoint) = (cluster.image(image_ns), recording.checkpoint_at(at_ns));
        let resumed = image.resume(workload.clone(), &checkpoint, power_failure(1));
        assert_eq!(verdict(&resumed).exit_code, exit_code);
    }
}
