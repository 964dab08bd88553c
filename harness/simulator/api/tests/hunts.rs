//! Explicit syncs, limits, varied settings and regressions, on a store with one node.

#[path = "../../../../checker/tests/suite/size.rs"]
mod size;

use std::collections::{BTreeSet, VecDeque};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use perjury_sim::{Context, NodeId, Operation, Protocol, RequestId, Response, Simulation, Store, Verdict};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Record {
    Started(Duration),
    Applied(Operation),
}

#[derive(Default)]
struct Node {
    store: Store,
    loses_writes: bool,
    unsynced: VecDeque<(RequestId, Response)>,
}

static SETTINGS: Mutex<BTreeSet<[String; 4]>> = Mutex::new(BTreeSet::new());
static IS_REPORTED: AtomicBool = AtomicBool::new(false);
static HAS_FAILED: AtomicBool = AtomicBool::new(false);
static STARTS: AtomicI64 = AtomicI64::new(0);
static RUNS_BEFORE_FAILURE: AtomicI64 = AtomicI64::new(0);

impl Protocol for Node {
    type Message = ();
    type Record = Record;
    type Timer = ();
    type Trace = ();

    const EXPLICIT_SYNC: bool = true;

    fn recover(records: Vec<Record>, cx: &mut Context<Self>) -> Self {
        let mut node = Node::default();
        for record in records {
            match record {
                Record::Started(time) => assert!(time <= cx.now(), "the clock went back"),
                Record::Applied(operation) => drop(node.store.apply(&operation)),
            }
        }
        match cx.setting("bug").unwrap() {
            "stores-uptime" => cx.persist(Record::Started(cx.now())),
            "varied" => SETTINGS
                .lock()
                .unwrap()
                .extend([["a", "b", "c", "d"].map(|name| cx.setting(name).unwrap().to_owned())]),
            "fails-once" => assert!(HAS_FAILED.swap(true, Ordering::Relaxed), "only once"),
            "fails-then-blocks" => match STARTS.fetch_add(1, Ordering::Relaxed) {
                0 => panic!("in the first run"),
                1 => std::thread::sleep(Duration::from_secs(1_000)),
                _ => {}
            },
            "fails-in-one-run" => {
                let countdown = RUNS_BEFORE_FAILURE.fetch_sub(1, Ordering::Relaxed);
                node.loses_writes = countdown == 0;
                if cx.setting("runs-differ") == Some("true") {
                    cx.set_timer((), Duration::from_millis(countdown.abs_diff(100)));
                }
            }
            _ => {}
        }
        node
    }

    fn on_request(&mut self, id: RequestId, operation: Operation, cx: &mut Context<Self>) {
        if self.loses_writes {
            self.store = Store::default();
        }
        let response = self.store.apply(&operation);
        if !operation.is_read_only() {
            cx.persist(Record::Applied(operation));
        }
        match cx.setting("bug").unwrap() {
            "blocks" => std::thread::sleep(Duration::from_secs(1_000)),
            "spins" => {
                while !IS_REPORTED.load(Ordering::Relaxed) {
                    std::hint::spin_loop()
                }
            }
            "floods" => loop {
                cx.sync(0);
            },
            "never-syncs" => return cx.reply(id, response),
            "replies-early" => cx.reply(id, response.clone()),
            _ => {}
        }
        self.unsynced.push_back((id, response));
        cx.sync(0);
    }

    fn on_sync(&mut self, _: u64, cx: &mut Context<Self>) {
        let (id, response) = self.unsynced.pop_front().unwrap();
        cx.reply(id, response);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Context<Self>) {}

    fn leading_term(&self) -> Option<u64> {
        Some(1)
    }
}

fn simulation(bug: &str) -> Simulation<Node> {
    Simulation::new().nodes(1).set("bug", bug).seed(1).runs(50)
}

#[test]
fn a_missing_or_unawaited_sync_is_found_and_the_trace_shows_the_lost_record() {
    for bug in ["never-syncs", "replies-early"] {
        let report = simulation(bug).hunt().unwrap();
        report.assert_invalid();
        let main_causes = report.counterexample()[..10].concat();
        assert!(
            main_causes.contains("n1 crashes and loses an unsynced record: applied"),
            "{report}"
        );
    }
    let report = simulation("none").hunt().unwrap();
    report.assert_valid();
    assert!(report.to_string().contains("elections: 50, faults: "), "{report}");
}

#[test]
fn a_clock_can_go_back_at_a_restart_and_the_trace_shows_the_durable_records() {
    let report = simulation("stores-uptime").hunt().unwrap().to_string();
    for part in [
        "the clock went back",
        "the last durable records of n1",
        "n1 has on disk: started",
    ] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn a_handler_that_never_returns_is_an_error_with_its_seed() {
    for (bug, seconds, message) in [
        ("spins", 1, "n1 has been blocked in on_request"),
        ("blocks", 1, "n1 has been blocked in on_request"),
        ("floods", 600, "outputs in one run"),
    ] {
        let error = simulation(bug)
            .handler_timeout(Duration::from_secs(seconds))
            .hunt()
            .unwrap_err()
            .to_string();
        IS_REPORTED.store(true, Ordering::Relaxed);
        assert!(
            error.contains(message) && error.contains("PERJURY_SEED=0 "),
            "{error}"
        );
    }
}

#[test]
fn shrinking_stops_at_the_time_limit() {
    let seed = simulation("never-syncs").shrink(false).hunt().unwrap().seed();
    let report = simulation("never-syncs")
        .time_limit(Duration::ZERO)
        .run(seed)
        .unwrap();
    report.assert_invalid();
    assert!(
        report.to_string().contains("shrinking stopped at the time limit"),
        "{report}"
    );
}

#[test]
fn a_violation_that_does_not_repeat_is_reported_unshrunk_and_saved() {
    let folder = tempfile::tempdir().unwrap();
    let report = simulation("fails-once")
        .runs(5)
        .regressions(folder.path())
        .hunt()
        .unwrap();
    report.assert_invalid();
    assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    assert!(
        report.to_string().contains("not shrunk") && report.counterexample()[0].contains("only once"),
        "{report}"
    );
}

#[test]
fn a_violation_in_any_repetition_of_a_seed_is_reported() {
    const PROBE_RUNS: i64 = 4;
    let mut missed = Vec::new();
    let cases = [
        (true, true, true),
        (false, true, true),
        (false, true, false),
        (false, false, true),
    ];
    for &(is_hunt, runs_differ, is_checked) in &cases[size::sizes(3, 0, 0)..] {
        // Without crashes, the node starts once in each run.
        let simulation = simulation("fails-in-one-run")
            .nemesis("none")
            .workload("register")
            .runs(1)
            .set("runs-differ", runs_differ)
            .check_determinism(is_checked);
        for repetition in 1.. {
            RUNS_BEFORE_FAILURE.store(PROBE_RUNS + repetition, Ordering::Relaxed);
            let result = if is_hunt {
                simulation.hunt()
            } else {
                simulation.run(1)
            };
            if RUNS_BEFORE_FAILURE.load(Ordering::Relaxed) >= 0 {
                assert!(repetition > 1, "the seed was not repeated");
                break;
            }
            if !result.is_ok_and(|report| {
                report.verdict() == Verdict::Invalid && !report.counterexample().is_empty()
            }) {
                missed.push((is_hunt, runs_differ, is_checked, repetition));
            }
        }
    }
    assert_eq!(missed, []);
}

#[test]
fn every_pair_of_varied_values_is_reached_early() {
    let varied = ["a", "b", "c", "d"]
        .iter()
        .fold(simulation("varied"), |all, name| all.vary(name, 0..4));
    varied.runs(44).hunt().unwrap().assert_valid();
    let seen = SETTINGS.lock().unwrap();
    for (one, other) in [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)] {
        assert_eq!(
            BTreeSet::from_iter(seen.iter().map(|row| (&row[one], &row[other]))).len(),
            16
        );
    }
    for values in [0..0, 0..u64::MAX] {
        assert!(simulation("none").vary("a", values).hunt().is_err());
    }
}

#[test]
fn a_saved_failure_is_replayed_first_and_passes_after_the_fix() {
    let folder = tempfile::tempdir().unwrap();
    let saving = |bug| simulation(bug).regressions(folder.path());
    let found = saving("never-syncs").hunt().unwrap();
    let again = saving("never-syncs").runs(0).hunt().unwrap();
    again.assert_invalid();
    assert!(again.to_string().contains("the saved case"), "{again}");
    assert_eq!(again.counterexample(), found.counterexample());
    saving("none").runs(10).hunt().unwrap().assert_valid();
    saving("never-syncs")
        .nemesis("pause")
        .runs(10)
        .hunt()
        .unwrap()
        .assert_valid();

    std::fs::write(folder.path().join("merged.json"), "<<<<<<< HEAD").unwrap();
    assert!(
        saving("none")
            .hunt()
            .unwrap_err()
            .to_string()
            .contains("merged.json")
    );
}

/// Runs the current test in another process, whose progress output can be read.
fn child_test() -> Command {
    let mut child = Command::new(std::env::current_exe().unwrap());
    child
        .args(["--exact", std::thread::current().name().unwrap()])
        .env("IS_CHILD", "1")
        .env_remove("RUST_TEST_NOCAPTURE");
    child
}

#[test]
fn an_error_after_a_failed_probe_run_is_printed_and_does_not_hide_the_failure() {
    if std::env::var_os("IS_CHILD").is_some() {
        let simulation = simulation("fails-then-blocks").handler_timeout(Duration::from_secs(1));
        return simulation.runs(1).hunt().unwrap().assert_invalid();
    }
    let output = child_test().output().unwrap();
    assert!(
        output.status.success() && String::from_utf8_lossy(&output.stderr).contains("blocked in recover"),
        "{output:?}"
    );
}

#[test]
fn a_failing_test_prints_its_seed_at_once_and_saves_it_in_the_package() {
    if std::env::var_os("IS_CHILD").is_some() {
        return simulation("never-syncs").hunt().unwrap().assert_valid();
    }
    let (package, thread) = (tempfile::tempdir().unwrap(), std::thread::current());
    let mut child = child_test();
    child.env("CARGO_MANIFEST_DIR", package.path());
    let first = child.output().unwrap();
    assert!(
        String::from_utf8_lossy(&first.stderr).contains("seed 1 fails: linearizability"),
        "{first:?}"
    );
    assert!(
        package
            .path()
            .join("perjury-regressions")
            .join(thread.name().unwrap())
            .is_dir()
    );
    let second = child.output().unwrap();
    assert!(
        String::from_utf8_lossy(&second.stdout).contains("the saved case"),
        "{second:?}"
    );
}
