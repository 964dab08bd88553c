//! Holds the expanded checks against a search over all orders, which runs each range as a store would.

use std::collections::BTreeMap;

use perjury_core::anomaly::AnomalyKind;
use perjury_core::history::access::{elements_of, is_ok};
use perjury_core::{History, HistoryBuilder, Operation, Outcome, Value, Verdict};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::{Claim, check, check_undeclared};
use crate::size::sizes;

type Store = BTreeMap<i64, Json>;

const KEYS: i64 = 3;

fn value(json: &Json) -> Value {
    serde_json::from_value(json.clone()).unwrap()
}

fn level(name: &str) -> Claim {
    Claim::Isolation(name.parse().unwrap())
}

/// Runs steps, and returns them with their results.
fn execute(store: &mut Store, steps: &Json) -> Json {
    let mut steps = steps.clone();
    for step in steps.as_array_mut().unwrap() {
        let (target, number) = (step[1].clone(), |json: &Json| json.as_i64().unwrap());
        let range = || number(&target[0])..number(&target[1]);
        match step[0].as_str().unwrap() {
            "w" => drop(store.insert(number(&target), step[2].clone())),
            "delete" => drop(store.remove(&number(&target))),
            "delete_range" => store.retain(|key, _| !range().contains(key)),
            "r" => step[2] = json!(store.get(&number(&target))),
            _ => {
                let mut entries = Vec::from_iter(store.range(range()));
                if target[3] == true {
                    entries.reverse();
                }
                entries.truncate(target[2].as_u64().unwrap_or(9) as usize);
                step[2] = json!(entries);
            }
        }
    }
    steps
}

fn random_steps(most: usize, last_value: &mut i64, rng: &mut ChaCha8Rng) -> Json {
    let count = rng.random_range(1..=most);
    let step = |_| {
        let (key, range) = (
            rng.random_range(0..KEYS),
            *[[0, 3], [0, 3], [0, 2], [1, 3]].choose(rng).unwrap(),
        );
        *last_value += 1;
        match rng.random_range(0..12) {
            0..4 => json!(["w", key, *last_value]),
            4..6 => json!(["delete", key, null]),
            6 => json!(["delete_range", range, null]),
            7 => json!(["r", key, null]),
            _ => json!([
                "scan",
                [
                    range[0],
                    range[1],
                    ([None, None, Some(1), Some(2)].choose(rng)),
                    rng.random_bool(0.3)
                ],
                null
            ]),
        }
    };
    (0..count).map(step).collect()
}

/// Each transaction takes effect at a random time. With `is_snapshot`, it follows SQL's snapshot isolation, in which the delete of an
/// absent row conflicts with nothing. Otherwise it may read any earlier value of each key.
fn random_history(most_steps: usize, is_snapshot: bool, rng: &mut ChaCha8Rng) -> History {
    let (mut history, mut versions, mut last_value) =
        (HistoryBuilder::default(), vec![(Store::new(), Vec::new())], 0);
    let (mut open, mut processes) = (Vec::<(u64, Json, usize)>::new(), 0..6);
    for time in 0.. {
        if (open.is_empty() || rng.random_bool(0.45))
            && let Some(process) = processes.next()
        {
            let steps = random_steps(most_steps, &mut last_value, rng);
            history.invoke(process, time, "txn", "", value(&steps)).unwrap();
            open.push((process, steps, versions.len()));
            continue;
        }
        if open.is_empty() {
            break;
        }
        let (process, steps, began) = open.swap_remove(rng.random_range(0..open.len()));
        let mut version = || {
            if is_snapshot {
                began
            } else {
                rng.random_range(1..=2 * versions.len()).min(versions.len())
            }
        };
        let mut view = Store::from_iter(
            (0..KEYS).filter_map(|key| Some((key, versions[version() - 1].0.get(&key)?.clone()))),
        );
        let (before, result) = (view.clone(), execute(&mut view, &steps));
        let is_put = |key: i64| {
            steps
                .as_array()
                .unwrap()
                .iter()
                .any(|step| step[0] == "w" && step[1] == key)
        };
        let written =
            Vec::from_iter((0..KEYS).filter(|key| before.get(key) != view.get(key) || is_put(*key)));
        let conflicts = is_snapshot
            && versions[began..]
                .iter()
                .flat_map(|(_, keys)| keys)
                .any(|key| written.contains(key));
        let commits = !conflicts && rng.random_bool(0.9);
        if commits {
            let latest = &versions[versions.len() - 1].0;
            let store = (0..KEYS).filter_map(|key| {
                Some((
                    key,
                    if written.contains(&key) { &view } else { latest }
                        .get(&key)?
                        .clone(),
                ))
            });
            versions.push((store.collect(), written));
        }
        let outcome = if rng.random_bool(0.15) {
            Outcome::Info
        } else if commits {
            Outcome::Ok
        } else {
            Outcome::Fail
        };
        history
            .complete(
                process,
                time,
                outcome,
                value(if outcome == Outcome::Ok { &result } else { &steps }),
            )
            .unwrap();
    }
    history.finish()
}

/// Whether some order explains the results. With `only`, all other keys have whatever value a result shows.
fn has_order(left: &[&Operation], store: &Store, is_strict: bool, only: Option<i64>) -> bool {
    !left.iter().any(|one| is_ok(one))
        || (0..left.len()).any(|index| {
            let (next, mut store, result) = (left[index], store.clone(), json!(left[index].completion.value));
            if is_strict
                && left
                    .iter()
                    .any(|other| is_ok(other) && other.returned() < next.invoked.index)
            {
                return false;
            }
            if let Some(only) = only {
                let shown = result[0][2]
                    .as_array()
                    .cloned()
                    .unwrap_or_else(|| vec![json!([result[0][1], result[0][2]])]);
                store.retain(|key, _| *key == only);
                store.extend(shown.iter().filter_map(|pair| {
                    Some((pair[0].as_i64().filter(|key| *key != only)?, pair[1].clone()))
                }));
            }
            let is_legal = execute(&mut store, &json!(next.argument)) == result || !is_ok(next);
            is_legal
                && has_order(
                    &[&left[..index], &left[index + 1..]].concat(),
                    &store,
                    is_strict,
                    only,
                )
        })
}

#[test]
fn the_checks_agree_with_brute_force() {
    let claims = [
        (Claim::PerKey, 1),
        (Claim::Atomic, 1),
        (level("strict-serializable"), 3),
        (level("serializable"), 3),
    ];
    let (mut invalid, count) = ([0; 4], sizes(800, 2_000, 100_000));
    for seed in 0..count {
        let (claim, most_steps) = claims[seed % 4];
        let history = random_history(most_steps, false, &mut ChaCha8Rng::seed_from_u64(seed as u64));
        let operations = Vec::from_iter(
            history
                .operations
                .iter()
                .filter(|one| one.completion.outcome != Outcome::Fail),
        );
        let is_legal = |only| has_order(&operations, &Store::new(), claim != level("serializable"), only);
        let expected = match claim {
            _ if !operations.iter().any(|one| {
                is_ok(one) && matches!(json!(one.argument)[0][0].as_str(), Some("r" | "scan"))
            }) && is_legal(None) =>
            {
                None
            }
            Claim::PerKey => Some((0..KEYS).map(Some).all(is_legal)),
            _ => Some(is_legal(None)),
        };
        let found = check(&history, claim, &Default::default());
        // A history without a read may be unknown.
        let agrees = expected.map_or(found.verdict != Verdict::Invalid, |is_legal| {
            found.verdict
                == if is_legal {
                    Verdict::Valid
                } else {
                    Verdict::Invalid
                }
        });
        assert!(
            agrees,
            "seed {seed}, {claim:?}: {}\n{}",
            found.sentence,
            json!(history.into_events())
        );
        invalid[seed % 4] += usize::from(expected == Some(false));
    }
    assert!(
        invalid
            .iter()
            .all(|invalid| (count / 100..count / 5).contains(invalid)),
        "{invalid:?}"
    );
}

#[test]
fn deletes_of_absent_rows_pass_at_weaker_levels() {
    for seed in 0..sizes(250, 1_000, 50_000) {
        let history = random_history(3, true, &mut ChaCha8Rng::seed_from_u64(seed));
        for name in [
            "strong-snapshot-isolation",
            "read-atomic",
            "consistent-view",
            "read-committed",
        ] {
            let found = check(&history, level(name), &Default::default());
            assert_ne!(
                found.verdict,
                Verdict::Invalid,
                "seed {seed}: {}\n{}",
                found.sentence,
                json!(history.into_events())
            );
        }
    }
}

/// Concurrent transactions, or else single operations one after another.
fn history_of(operations: &Json) -> History {
    let (mut history, operations) = (HistoryBuilder::default(), value(operations));
    let mut open = Vec::new();
    for (process, operation) in (0..).zip(elements_of(&operations)) {
        if let [Value::Text(f), Value::Text(key), argument, result] = elements_of(operation) {
            history.invoke(0, 0, f, key, argument.clone()).unwrap();
            history.complete(0, 0, Outcome::Ok, result.clone()).unwrap();
        } else {
            history.invoke(process, 0, "txn", "", operation.clone()).unwrap();
            open.push((process, operation.clone()));
        }
    }
    for (process, steps) in open {
        history.complete(process, 0, Outcome::Ok, steps).unwrap();
    }
    history.finish()
}

#[test]
fn each_level_forbids_its_own_anomalies() {
    let phantom = json!([
        [["scan", [0, 9], []], ["w", 1, 1]],
        [["scan", [0, 9], []], ["w", 2, 1]]
    ]);
    let half_a_batch = json!([[["w", 1, 1], ["w", 2, 1]], [["scan", [0, 9], [[2, 1]]]]]);
    let lost_delete = json!([
        [["w", 1, 1]],
        [["r", 1, 1], ["delete", 1]],
        [["r", 1, 1], ["w", 1, 2]]
    ]);
    let undeleted = json!([[["w", 1, 1]], [["delete", 1], ["scan", [0, 9], [[1, 1]]]]]);
    let vanishing = json!([
        [["w", 1, 1]],
        [
            ["scan", [0, 9], []],
            ["scan", [0, 9], [[1, 1]]],
            ["scan", [0, 9], []]
        ]
    ]);
    for (history, forbidden, allowed) in [
        (&vanishing, "repeatable-read", "read-committed"),
        (&undeleted, "snapshot-isolation", "read-committed"),
        (&phantom, "serializable", "repeatable-read"),
        (&phantom, "strict-serializable", "snapshot-isolation"),
        (&half_a_batch, "read-atomic", "read-committed"),
        (&lost_delete, "snapshot-isolation", "read-committed"),
    ] {
        let verdicts = [forbidden, allowed]
            .map(|name| check(&history_of(history), level(name), &Default::default()).verdict);
        assert_eq!(verdicts, [Verdict::Invalid, Verdict::Valid], "{history}");
    }
    assert_eq!(
        check(&history_of(&phantom), level("serializable"), &Default::default()).kind(),
        Some(AnomalyKind::G2)
    );
}

#[test]
fn a_result_has_to_fit_its_range() {
    use Verdict::{Invalid, Unknown, Valid};
    for (range, result, declared, undeclared) in [
        (json!(["a", null]), json!(["a", "b"]), Valid, Valid),
        (json!("z"), json!(["b"]), Invalid, Invalid),
        (
            json!("z"),
            json!([["a", 1], ["b", 2], ["c", null]]),
            Invalid,
            Invalid,
        ),
        (json!("z"), json!(["a", "b", "c"]), Invalid, Invalid),
        (json!("z"), json!(["a", "a", "b"]), Invalid, Invalid),
        (json!("z"), json!(["b", "a"]), Invalid, Unknown),
        (json!("b"), json!(["a", "b"]), Invalid, Unknown),
        (json!(["a", "z", 1]), json!(["a", "b"]), Invalid, Unknown),
        (json!("z"), json!(null), Invalid, Unknown),
        (json!([null, null]), json!(["x", "y"]), Invalid, Unknown),
        (json!(["z", "a"]), json!([]), Unknown, Unknown),
    ] {
        let history = history_of(&json!([
            ["write", "a", 1, 1],
            ["write", "b", 2, 2],
            ["scan", "a", range, result]
        ]));
        let found = [
            check(&history, Claim::Atomic, &Default::default()),
            check_undeclared(&history, None, &Default::default()),
        ];
        assert_eq!(
            found.map(|one| one.verdict),
            [declared, undeclared],
            "{range} {result}"
        );
    }
}

#[test]
fn empty_scans_cover_nothing() {
    let workload =
        super::ScanWorkload::new(level("read-committed"), [].into(), [].into(), &Default::default());
    let has_gap = |result| {
        let situations =
            crate::Workload::situations(&workload, &history_of(&json!([[["scan", [0, 9], result]]])));
        situations
            .iter()
            .any(|one| one.name == "scans that found a key" && one.gap.is_some())
    };
    assert_eq!([json!([]), json!([[1, 1]])].map(has_gap), [true, false]);
}

#[test]
fn the_delete_of_an_absent_key_does_not_turn_a_phantom_into_a_conflict() {
    let history = history_of(&json!([
        [["scan", [0, 9], []], ["w", 1, 1]],
        [["scan", [0, 9], []], ["delete", 1], ["w", 2, 1]]
    ]));
    let found = check(&history, level("serializable"), &Default::default());
    assert_eq!(found.kind(), Some(AnomalyKind::G2), "{}", found.sentence);
}

#[test]
fn a_counterexample_about_listed_keys_has_the_written_values() {
    let scan = json!(["scan", "", ["a", "b"], ["a"]]);
    let history = history_of(&json!([
        ["write", "a", 5, 5],
        scan,
        ["delete", "a", null, null],
        scan
    ]));
    for claim in [Claim::PerKey, level("strict-serializable")] {
        let found = check(&history, claim, &Default::default());
        assert_eq!(found.verdict, Verdict::Invalid);
        assert!(!format!("{found:?}").contains("present"), "{found:?}");
    }
}
