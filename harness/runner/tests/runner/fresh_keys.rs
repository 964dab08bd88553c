//! Fresh keys, and the trial that precedes them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use perjury_checker::{Function, Key, Operation, Value};
use perjury_runner::{Answer, Attempt, FinishedTest, Receipt};

use crate::scenario::{END_MS, MS, Scenario, rejected, success, verdict_of};

type Data = BTreeMap<Key, Value>;

/// Tests a correct store. `intercept` gets the time in milliseconds, and may respond in its place.
fn run(latency_ms: u64, intercept: impl Fn(u64, &Attempt, &mut Data) -> Option<Answer>) -> FinishedTest {
    let mut scenario = Scenario {
        empty_until_ms: u64::MAX,
        ..Scenario::default()
    };
    scenario.external.fresh_keys = true;
    let data = RefCell::new(Data::new());
    scenario.run_with(|now_ms, attempt| {
        let (data, call) = (&mut *data.borrow_mut(), &attempt.call);
        let answer = intercept(now_ms, attempt, data).unwrap_or_else(|| {
            if call.writes() {
                data.insert(call.key.clone(), call.value.clone());
            }
            let value = data.get(&call.key).cloned().unwrap_or_default();
            Answer::Ok {
                value,
                version: None,
                term: 0,
                quorum: None,
            }
        });
        (
            answer,
            Receipt::default(),
            if now_ms > END_MS { latency_ms } else { 1 },
        )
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

#[test]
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

#[test]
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

#[test]
fn only_acknowledged_keys_have_to_be_readable() {
    for accepts_write in [false, true] {
        let finished = run(1, |_, Attempt { call, .. }, _| {
            (&*call.key == "new5" && !(accepts_write && call.writes())).then(rejected)
        });
        assert_eq!(finished.has_final_reads, !accepts_write);
    }
}

#[test]
fn rejecting_followers_pass_the_trial_and_a_dropped_write_is_no_sign_of_fixed_keys() {
    for (drops, expected) in [
        (false, None),
        (true, Some(perjury_runner::TrialFailure::MissedWrite)),
    ] {
        let writes = Cell::new(0);
        let finished = run(1, |_, attempt, _| match attempt.node.0 {
            3 => (drops && attempt.call.writes() && writes.replace(writes.get() + 1) % 10 == 0).then(success),
            _ => Some(rejected()),
        });
        assert_eq!(finished.key_problem.map(|(failure, _)| failure), expected);
    }
}

#[test]
fn a_store_with_few_slots_fails_the_trial_before_the_history_begins() {
    let slot = |key: &Key| {
        key.bytes()
            .fold(0, |hash, byte| (hash * 31 + u32::from(byte)) % 1024)
    };
    let finished = run(1, |_, Attempt { call, .. }, data| {
        for (_, value) in data
            .iter_mut()
            .filter(|(key, _)| call.writes() && slot(key) == slot(&call.key))
        {
            *value = call.value.clone();
        }
        None
    });
    assert!(finished.key_problem.is_some() && finished.history.operations.is_empty());
}
