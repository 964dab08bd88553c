//! Fresh keys, and the trial that precedes them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;

use perjury_core::{Function, Key, Operation};
use perjury_nemesis::Node;
use perjury_runner::{Answer, Attempt, FinishedTest, Receipt};
use perjury_verdict::ExcuseKind;

use super::answers::{rejected, success, unknown};
use super::scenario::{END_MS, Scenario, verdict_of};
use super::store::Store;
use super::toy::MS;

tests! {
    []: most_are_near_faults_and_all_are_read_even_if_that_outlasts_the_recovery_limit,
        each_is_read_at_every_node,
        a_key_may_be_unreadable_only_if_its_write_got_the_same_rejection,
        rejecting_followers_pass_the_trial_and_a_dropped_write_is_a_violation,
        keys_are_fixed_if_fresh_ones_never_work_or_fill_the_store,
        an_outage_in_the_trial_is_measured_and_keeps_fresh_keys,
        an_acknowledged_key_that_cannot_be_read_is_a_violation,
        a_store_with_few_slots_is_unknown_and_keeps_its_counterexample,
        a_write_is_lost_only_if_every_node_misses_it;
}

/// Tests a correct store. `intercept` gets the time in milliseconds, and may respond in its place.
fn run(latency_ms: u64, intercept: impl Fn(u64, &Attempt, &mut Store) -> Option<Answer>) -> FinishedTest {
    let mut scenario = Scenario::default();
    scenario.external.fresh_keys = true;
    scenario.run_on_store(|now_ms, attempt, store| {
        let answer =
            intercept(now_ms, attempt, store).unwrap_or_else(|| store.apply(now_ms * MS, &attempt.call));
        let took_ms = if now_ms > END_MS { latency_ms } else { 1 };
        (answer, Receipt::default(), took_ms)
    })
}

fn fresh(finished: &FinishedTest, f: &Function, time_ms: Range<u64>) -> BTreeSet<Key> {
    let is_wanted = |one: &&Operation| one.f == *f && time_ms.contains(&(one.invoked.time / MS));
    let keys = finished
        .history
        .operations
        .iter()
        .filter(is_wanted)
        .filter_map(|one| one.key.clone());
    keys.filter(|key| key.starts_with("new")).collect()
}

fn most_are_near_faults_and_all_are_read_even_if_that_outlasts_the_recovery_limit() {
    let finished = run(1_000, |_, _, _| None);
    let written = |time_ms| fresh(&finished, &Function::Write, time_ms);
    assert!(written(1_000..3_000).len() > 2 * written(4_000..6_000).len());
    assert_eq!(
        written(0..u64::MAX),
        fresh(&finished, &Function::Read, END_MS..u64::MAX)
    );
    assert!(!fresh(&finished, &Function::Read, END_MS + 7_000..u64::MAX).is_empty());
    assert_eq!(verdict_of(&finished).exit_code, 0);
}

fn each_is_read_at_every_node() {
    let readers = RefCell::new(BTreeSet::new());
    run(1, |now_ms, attempt, _| {
        readers
            .borrow_mut()
            .extend((now_ms > END_MS && &*attempt.call.key == "new5").then_some(attempt.node));
        None
    });
    assert_eq!(readers.borrow().len(), 3);
}

fn exit_code(finished: &FinishedTest) -> u8 {
    finished.summarize(&Default::default()).exit_code
}

fn is_trial(attempt: &Attempt) -> bool {
    attempt.call.key.starts_with("new") && !attempt.call.key.contains(char::is_numeric)
}

fn a_key_may_be_unreadable_only_if_its_write_got_the_same_rejection() {
    for (write, read, expected) in [
        (Some(rejected()), rejected(), 0),
        (None, rejected(), 1),
        (Some(unknown("timeout")), unknown("500 corrupt record"), 1),
        (Some(rejected()), unknown("500 corrupt record"), 1),
    ] {
        let finished = run(1, |_, Attempt { call, .. }, _| {
            match (&*call.key, call.writes()) {
                ("new5", true) => write.clone(),
                ("new5", false) => Some(read.clone()),
                _ => None,
            }
        });
        let summary = verdict_of(&finished);
        assert_eq!(summary.exit_code, expected, "{write:?} {read:?}");
        assert_eq!(
            summary
                .excused
                .iter()
                .any(|one| one.excuse == ExcuseKind::AllowedRejection),
            expected == 0
        );
    }
}

fn rejecting_followers_pass_the_trial_and_a_dropped_write_is_a_violation() {
    for (dropped, expected) in [(u32::MAX, 0), (0, 1), (1, 1), (7, 1)] {
        let writes = Cell::new(0);
        let finished = run(1, |_, attempt, _| match attempt.node.0 {
            3 => (attempt.call.writes() && writes.replace(writes.get() + 1) == dropped).then(success),
            _ => Some(rejected()),
        });
        assert_eq!(
            (exit_code(&finished), finished.fixed_keys),
            (expected, None),
            "{dropped}"
        );
    }
}

fn keys_are_fixed_if_fresh_ones_never_work_or_fill_the_store() {
    let stores: [fn(&Attempt, &mut Store) -> Option<Answer>; 3] = [
        |attempt, _| is_trial(attempt).then(rejected),
        |attempt, _| is_trial(attempt).then(success),
        |Attempt { call, .. }, data| {
            (call.writes() && data.keys.len() >= 9 && !data.keys.contains_key(&call.key)).then(rejected)
        },
    ];
    for (index, store) in stores.into_iter().enumerate() {
        assert!(
            run(1, |_, attempt, data| store(attempt, data))
                .fixed_keys
                .is_some(),
            "{index}"
        );
    }
}

fn an_outage_in_the_trial_is_measured_and_keeps_fresh_keys() {
    for from_ms in [0, 5] {
        let finished = run(1, |now_ms, attempt, _| {
            (attempt.call.writes() && (from_ms..8_000).contains(&now_ms)).then(|| unknown("500 no quorum"))
        });
        assert_eq!((exit_code(&finished), &finished.fixed_keys), (0, &None));
        let outage_ms = finished
            .availability
            .longest_outage
            .map_or(0, |outage| outage.lasted_ns / MS);
        assert_eq!(outage_ms > 7_000, from_ms > 0);
    }
}

fn an_acknowledged_key_that_cannot_be_read_is_a_violation() {
    let finished = run(1, |_, attempt, data| {
        (is_trial(attempt) && !attempt.call.writes() && data.keys.len() > 16)
            .then(|| unknown("500 bad checksum"))
    });
    let summary = finished.summarize(&Default::default());
    assert_eq!((summary.exit_code, finished.fixed_keys), (1, None), "{summary:?}");
}

fn a_store_with_few_slots_is_unknown_and_keeps_its_counterexample() {
    let slot = |key: &Key| {
        key.bytes()
            .fold(0, |hash, byte| (hash * 31 + u32::from(byte)) % 1024)
    };
    let finished = run(1, |_, Attempt { call, .. }, data| {
        for (key, versions) in &mut data.keys {
            if call.writes() && slot(key) == slot(&call.key) {
                versions.last_mut().unwrap().1 = call.value.clone();
            }
        }
        None
    });
    let summary = finished.summarize(&Default::default());
    assert_eq!(
        (summary.exit_code, summary.excused[0].excuse),
        (2, ExcuseKind::FixedKeys)
    );
    assert!(
        summary.excused[0]
            .finding
            .as_ref()
            .is_some_and(|finding| !finding.witnesses.is_empty())
    );
}

fn a_write_is_lost_only_if_every_node_misses_it() {
    for (last_node, is_deposed, is_lost) in [(2, false, false), (3, false, true), (2, true, true)] {
        let served = Cell::new(0);
        let finished = run(1, |now_ms, attempt, _| {
            let is_late_read = now_ms > END_MS && !attempt.call.writes();
            if is_deposed && is_late_read && attempt.node.0 == 3 && served.replace(served.get() + 1) > 5 {
                return Some(Answer::Unavailable {
                    error: "moved".into(),
                    leader: Some(Node(1)),
                });
            }
            (is_late_read && attempt.node.0 <= last_node).then(success)
        });
        let record = finished
            .summarize(&Default::default())
            .to_record(&finished, "", Default::default());
        let kinds = Vec::from_iter(record.failures().into_iter().map(|failure| failure.kind));
        assert_eq!(
            kinds.contains(&"linearizability: lost write".to_owned()),
            is_lost,
            "{kinds:?}"
        );
        // Regression files and stored runs may have the earlier kind.
        assert!(record.has_failure("linearizability: stale read"));
    }
}
