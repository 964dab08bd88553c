//! Holds the check against a correct etcd, its mutants, and a brute-force search.

use perjury_checker::Verdict;
use perjury_checker::anomaly::AnomalyKind;
use perjury_checker::budget::Budget;
use perjury_checker::etcd::Scope;
use serde_json::Value;

use super::clients::{Load, simulate};
use super::server::{Mutant, Server, number};
use super::{check, check_within, lines};
use crate::size::{size, sizes};

const LOAD: Load = Load {
    requests: 120,
    timeouts: 0.1,
    watches: 3,
    compacts: true,
    mutant: None,
};

/// Each mutant, with the kind that it typically shows.
const MUTANTS: [(Mutant, AnomalyKind); 21] = [
    (Mutant::StaleRead, AnomalyKind::StaleRead),
    (Mutant::RangeLacksKey, AnomalyKind::LostWrite),
    (Mutant::CountsOnlyPage, AnomalyKind::WrongResponse),
    (Mutant::IgnoresLimit, AnomalyKind::WrongResponse),
    (Mutant::IgnoresReadRevision, AnomalyKind::FutureRead),
    (Mutant::ReadsCompacted, AnomalyKind::WrongResponse),
    (Mutant::InvertsCondition, AnomalyKind::LostUpdate),
    (Mutant::TornTransaction, AnomalyKind::StaleRead),
    (Mutant::LosesWrite, AnomalyKind::Reordering),
    (Mutant::SkipsRevision, AnomalyKind::NoLegalOrder),
    (Mutant::ResetsVersion, AnomalyKind::WrongResponse),
    (Mutant::RevokeKeepsKeys, AnomalyKind::LostWrite),
    (Mutant::PutKeepsLease, AnomalyKind::PhantomValue),
    (Mutant::AcceptsRevokedLease, AnomalyKind::WrongResponse),
    (Mutant::WatchDropsEvent, AnomalyKind::MissedEvent),
    (Mutant::WatchRepeatsEvent, AnomalyKind::Duplicate),
    (Mutant::WatchSplitsRevision, AnomalyKind::TornTransaction),
    (Mutant::WatchReversesEvents, AnomalyKind::Reordering),
    (Mutant::EarlyProgress, AnomalyKind::Reordering),
    (Mutant::WrongIsCreate, AnomalyKind::WrongResponse),
    (Mutant::WrongPrevValue, AnomalyKind::PhantomValue),
];

#[test]
fn correct_etcd_is_valid_and_no_part_of_its_report_is_invalid() {
    for seed in 0..size(48, 2_000) {
        let load = Load {
            timeouts: [0.0, 0.05, 0.2][seed % 3],
            watches: seed % 4,
            ..LOAD
        };
        let (requests, watches) = simulate(seed as u64, load);
        let found = check(&requests, &watches, Scope::Directory);
        assert_eq!(found.verdict, Verdict::Valid, "seed {seed}: {found:#?}");
        let some: Vec<Value> = requests.iter().step_by(2).cloned().collect();
        let found = check(&some, &watches, Scope::Client);
        assert_ne!(found.verdict, Verdict::Invalid, "seed {seed}: {found:#?}");
    }
}

#[test]
fn mutants_are_detected_with_small_counterexamples() {
    for (mutant, kind) in MUTANTS {
        let detected = (0..30).any(|seed| {
            let (requests, watches) = simulate(
                seed,
                Load {
                    mutant: Some(mutant),
                    ..LOAD
                },
            );
            let found = check(&requests, &watches, Scope::Directory);
            assert!(
                found.witnesses.iter().all(|witness| witness.story.len() <= 6),
                "{found:#?}"
            );
            found.kind() == Some(kind)
        });
        assert!(detected, "{mutant:?}");
    }
}

/// Tries every order that real time allows.
fn is_linearizable(server: &Server, left: &[&Value]) -> bool {
    let is_answered = |record: &Value| record["Output"]["Error"].is_null();
    let Some(first_return) = left
        .iter()
        .filter(|record| is_answered(record))
        .map(|record| number(&record["Return"]))
        .min()
    else {
        return true;
    };
    (0..left.len())
        .filter(|index| number(&left[*index]["Call"]) <= first_return)
        .any(|index| {
            let (mut next, mut left) = (server.clone(), left.to_vec());
            let record = left.remove(index);
            let output = next.apply(&record["Input"], None);
            let fits = if is_answered(record) {
                output == record["Output"]
            } else {
                next.revision() > server.revision()
            };
            fits && is_linearizable(&next, &left)
        })
}

#[test]
fn verdicts_agree_with_brute_force() {
    let (seeds, mut verdicts) = (sizes(150, 500, 20_000), [0; 3]);
    for seed in 0..seeds {
        let load = Load {
            requests: 12,
            timeouts: 0.3,
            watches: 0,
            compacts: false,
            mutant: Some(MUTANTS[seed % 14].0),
        };
        let (mut requests, _) = simulate(seed as u64, load);
        // Changes that no mutant makes: a request is missing, or late.
        let index = 1 + seed % 11;
        match seed % 5 {
            0 => drop(requests.remove(index)),
            1 => {
                for time in ["Call", "Return"] {
                    requests[index][time] = (number(&requests[index][time]) + 150).into();
                }
            }
            _ => {}
        }
        let is_legal = is_linearizable(&Server::new(), &requests.iter().collect::<Vec<_>>());
        let found = check(&requests, &[], Scope::Directory);
        let wrong = if is_legal {
            Verdict::Invalid
        } else {
            Verdict::Valid
        };
        assert_ne!(
            found.verdict,
            wrong,
            "seed {seed}: {found:#?}\n{}",
            lines(&requests)
        );
        verdicts[found.verdict as usize] += 1;
    }
    let [valid, unknown, invalid] = verdicts;
    println!("{valid} valid, {unknown} unknown, {invalid} invalid");
    assert!(valid > seeds / 5 && invalid > seeds / 5 && unknown < seeds / 20);
}

#[test]
fn long_reports_need_little_search() {
    for watches in [2, 0] {
        let load = Load {
            requests: size(1_500, 10_000),
            timeouts: 0.05,
            watches,
            ..LOAD
        };
        let (requests, watches) = simulate(1, load);
        let found = check(&requests, &watches, Scope::Directory);
        assert_eq!(found.verdict, Verdict::Valid, "{found:#?}");
        println!("{} states", found.states);
    }
}

#[test]
fn exhausted_budget_is_unknown() {
    let (requests, watches) = simulate(0, LOAD);
    let all = Budget::unlimited;
    for budget in [all().with_states(5), all().with_bytes(1), all().until(|| true)] {
        let found = check_within(&lines(&requests), &lines(&watches), Scope::Directory, &budget);
        assert!(
            found.verdict == Verdict::Unknown && found.sentence.contains("limit"),
            "{found:#?}"
        );
    }
}
