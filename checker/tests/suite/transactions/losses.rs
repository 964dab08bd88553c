//! Lost writes, and the histories that only resemble them.

use perjury_checker::linearizability::Watch;
use perjury_checker::transactions::Online;
use perjury_checker::{Finding, Options, check, models::Cell};

use super::Step::{Append, Read};
use super::*;

fn txn(process: u64, began: usize, ended: usize, steps: &[Step]) -> Txn {
    Txn {
        process,
        began,
        ended: Some(ended),
        outcome: Outcome::Ok,
        steps: steps.to_vec(),
    }
}

/// One transaction after the other, each in its own process.
fn sequence(transactions: &[&[Step]]) -> Vec<Txn> {
    let numbered = transactions.iter().enumerate();
    numbered
        .map(|(at, steps)| txn(at as u64, 2 * at, 2 * at + 1, steps))
        .collect()
}

/// Every process has its own node.
fn finding(txns: &[Txn], level: &str) -> Finding {
    let mut history = history(txns, Object::Lists);
    for operation in &mut history.operations {
        operation.node = Some(format!("n{}", operation.process).into());
    }
    let transactions = Transactions::of(&history).unwrap();
    analyse(&transactions).finding(level.parse().unwrap())
}

fn lost_writes(txns: &[Txn]) -> usize {
    let transactions = Transactions::of(&history(txns, Object::Lists)).unwrap();
    let phenomena = analyse(&transactions).phenomena();
    let lost = phenomena.iter().filter(|found| found.is_lost_write());
    lost.map(|found| found.count).sum()
}

#[test]
fn lost_list_tail_violates_every_level() {
    for tail_was_read in [false, true] {
        let before = Read(0, if tail_was_read { vec![1, 2] } else { vec![1] });
        let txns = sequence(&[
            &[Append(0, 1)],
            &[Append(0, 2)],
            &[before],
            &[Read(0, vec![1])],
            &[Append(0, 3)],
            &[Read(0, vec![1, 3])],
        ]);
        for level in Level::all() {
            let found = finding(&txns, level.name());
            assert_eq!(found.verdict, Verdict::Invalid, "{level}");
            assert_eq!(
                found.sentence,
                format!(
                    "Not {level}: a lost write (a committed append has disappeared). No isolation level allows a lost write."
                )
            );
            let witness = &found.witnesses[0];
            let shown: Vec<usize> = witness.operations.iter().map(|operation| operation.id).collect();
            assert_eq!(
                shown,
                if tail_was_read {
                    &[1, 2, 4, 5][..]
                } else {
                    &[1, 4, 5]
                }
            );
            assert_eq!(
                (witness.story[0].as_str(), witness.culprit),
                ("A lost write:", Some(5))
            );
        }
    }
}

#[test]
fn a_history_without_nodes_or_faults_is_checked_by_the_definition_of_its_level() {
    let txns = sequence(&[&[Append(0, 1)], &[Append(0, 2)], &[Read(0, vec![2])]]);
    assert_eq!(finding(&txns, "serializable").verdict, Verdict::Invalid);
    let transactions = Transactions::of(&history(&txns, Object::Lists)).unwrap();
    let analysis = analyse(&transactions);
    let weak = analysis.finding("serializable".parse().unwrap());
    assert_eq!(weak.verdict, Verdict::Valid);
    assert!(
        weak.sentence.contains("lack 1 committed append"),
        "{}",
        weak.sentence
    );
    let strong = analysis.finding("strong-read-committed".parse().unwrap());
    assert!(
        strong.sentence.contains(": a lost write ("),
        "{}",
        strong.sentence
    );
}

#[test]
fn an_unrelated_anomaly_is_still_named() {
    let mut txns = vec![
        txn(7, 0, 2, &[Read(1, vec![]), Append(2, 8)]),
        txn(8, 1, 3, &[Read(2, vec![]), Append(1, 9)]),
    ];
    txns.push(txn(0, 4, 5, &[Append(0, 1)]));
    txns.push(txn(0, 6, 7, &[Append(0, 2)]));
    txns.push(txn(
        0,
        8,
        9,
        &[Read(0, vec![2]), Read(1, vec![9]), Read(2, vec![8])],
    ));
    let sentence = finding(&txns, "serializable").sentence;
    assert!(
        sentence.contains("a lost write") && sentence.contains("a write skew"),
        "{sentence}"
    );
}

#[test]
fn a_stale_read_stays_valid_where_the_level_allows_it() {
    let txns = sequence(&[&[Append(0, 1)], &[Append(0, 2)], &[Read(0, vec![1])]]);
    assert_eq!(finding(&txns, "serializable").verdict, Verdict::Valid);
    let strict = finding(&txns, "strict-serializable");
    assert_eq!(strict.verdict, Verdict::Invalid);
    assert!(
        strict
            .sentence
            .ends_with("a lost write, unless that read was stale."),
        "{}",
        strict.sentence
    );

    // A transaction sees its own append on top of a stale snapshot.
    let txns = sequence(&[&[Append(0, 1)], &[Append(0, 2), Read(0, vec![2])]]);
    assert_eq!(finding(&txns, "serializable").verdict, Verdict::Valid);

    // Another replica has not received the element yet, and the list is never read again.
    let txns = sequence(&[
        &[Append(0, 1)],
        &[Append(0, 2)],
        &[Read(0, vec![2])],
        &[Append(1, 3)],
    ]);
    assert_eq!(finding(&txns, "serializable").verdict, Verdict::Valid);
}

#[test]
fn an_element_that_arrives_late_is_not_lost_and_does_not_stop_the_test() {
    let txns = sequence(&[
        &[Append(0, 1)],
        &[Append(0, 2)],
        &[Read(0, vec![2])],
        &[Read(0, vec![2, 1])],
    ]);
    assert_eq!(finding(&txns, "serializable").verdict, Verdict::Valid);
    let mut online = Online::new("serializable".parse().unwrap());
    for event in history(&txns, Object::Lists).into_events() {
        assert!(online.feed(&event).is_none());
    }
}

#[test]
fn lost_update_is_not_reported_as_a_lost_write() {
    for (first_ended, second_began) in [(2, 1), (1, 2)] {
        let txns = [
            txn(0, 0, first_ended, &[Read(0, vec![]), Append(0, 1)]),
            txn(1, second_began, 3, &[Read(0, vec![]), Append(0, 2)]),
            txn(0, 4, 5, &[Append(0, 3)]),
            txn(0, 6, 7, &[Read(0, vec![2, 3])]),
        ];
        assert_eq!(finding(&txns, "read-committed").verdict, Verdict::Valid);
        let sentence = finding(&txns, "snapshot-isolation").sentence;
        assert!(
            sentence.contains("a lost update") && !sentence.contains("lost write"),
            "{sentence}"
        );
    }
}

/// Concurrent clients append by reading a list and writing it back, which loses updates. At `crash`, the store also
/// drops the commits of the last 60 steps. Returns the history and the number of dropped appends.
fn read_modify_write(rng: &mut Rng, clients: u64, crash: Option<usize>) -> (Vec<Txn>, usize) {
    let mut versions: Vec<Vec<i64>> = vec![Vec::new()];
    let mut open = BTreeMap::new();
    let (mut done, mut dropped) = (Vec::new(), 0);
    for clock in 0..200 {
        let mut list = versions[clock].clone();
        let process = rng.below(clients);
        if crash == Some(clock) {
            dropped = list.len();
            list.clone_from(&versions[clock - 60]);
            dropped -= dropped.min(list.len());
            open.clear();
        } else if let Some((began, base)) = open.remove(&process) {
            let step = if rng.chance(50) {
                list = base;
                list.push(clock as i64);
                Append(0, clock as i64)
            } else {
                Read(0, base)
            };
            done.push(txn(process, began, clock, &[step]));
        } else {
            open.insert(process, (clock, list.clone()));
        }
        versions.push(list);
    }
    done.push(txn(0, 200, 201, &[Read(0, versions[200].clone())]));
    (done, dropped)
}

#[test]
fn lost_writes_are_reported_only_for_stores_that_crash() {
    let mut detected = 0;
    for seed in 0..200 {
        let mut rng = Rng(seed);
        let clients = 2 + rng.below(4);
        assert_eq!(
            lost_writes(&read_modify_write(&mut rng, clients, None).0),
            0,
            "seed {seed}"
        );
        detected += usize::from(lost_writes(&read_modify_write(&mut rng, clients, Some(120)).0) > 0);
        let (txns, dropped) = read_modify_write(&mut rng, 1, Some(120));
        assert_eq!(lost_writes(&txns), dropped, "seed {seed}");
    }
    assert!(detected >= 195, "{detected} of 200 crashes were detected");
}

#[test]
fn lost_writes_are_detected_without_transactions() {
    let sentence = |operations: &[(&str, &str)]| {
        let events = operations.iter().flat_map(|(f, value)| {
            ["invoke", "ok"].map(|kind| {
                let value = if (*f, kind) == ("read", "invoke") {
                    "null"
                } else {
                    value
                };
                format!(r#"{{"process":0,"type":"{kind}","f":"{f}","key":"x","value":{value}}}"#) + "\n"
            })
        });
        let text: String = events.collect();
        let history = perjury_checker::formats::read(text.as_bytes(), None)
            .unwrap()
            .history;
        check(&history, &Cell::append_list(), &Options::default()).sentence
    };
    let start = [("append", "1"), ("append", "2"), ("read", "[1,2]")];
    for rest in [
        &[("append", "3"), ("read", "[1,3]")][..],
        &[("read", "[1]"), ("append", "3"), ("read", "[1,3]")],
    ] {
        let lost = sentence(&[&start, rest].concat());
        assert!(lost.starts_with("A lost write (2 is missing"), "{lost}");
    }
    let stale = sentence(
        &[
            &start[..],
            &[("read", "[1]"), ("append", "3"), ("read", "[1,2,3]")],
        ]
        .concat(),
    );
    assert!(stale.starts_with("A stale read ("), "{stale}");
}
