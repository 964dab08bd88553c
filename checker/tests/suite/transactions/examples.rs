//! Histories with known verdicts: the textbook anomaly of each level, counterexamples, and histories too large for brute force.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use perjury_checker::budget::{Budget, Spent};
use perjury_checker::transactions::{analyse_within, read};

use super::stores::{Load, Store};
use super::*;

/// Transactions that run one after the other, such as `0: w x 1, r y -` for process 0; `-` is null.
fn parse(lines: &[&str]) -> Transactions {
    let mut text = String::new();
    for line in lines {
        let (process, steps) = line.split_once(": ").unwrap();
        let steps = steps.split(", ").map(|step| {
            let [f, key, value] = step.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{step}")
            };
            format!(r#"["{f}","{key}",{}]"#, value.replace('-', "null"))
        });
        let steps = steps.collect::<Vec<_>>().join(",");
        for kind in ["invoke", "ok"] {
            text +=
                &format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[{steps}]}}\n");
        }
    }
    read(text.as_bytes()).unwrap().transactions
}

fn verdict(transactions: &Transactions, level: &str) -> Verdict {
    analyse(transactions).verdict_at(level.parse().unwrap())
}

fn story(lines: &[&str], level: &str) -> String {
    let finding = analyse(&parse(lines)).finding_at(level.parse().unwrap());
    finding.witnesses[0].story.join("\n")
}

#[test]
fn textbook_anomalies_separate_the_levels() {
    let cases: [(&str, &str, &[&str]); 7] = [
        (
            "cursor-stability",
            "causal",
            &["0: r x -, w x 1", "1: r x -, w x 2"],
        ),
        (
            "monotonic-atomic-view",
            "cursor-stability",
            &["0: w x 1, w y 1", "1: r x 1, r y -"],
        ),
        (
            "read-atomic",
            "monotonic-atomic-view",
            &["0: w x 1, w y 1", "1: r y -, r x 1"],
        ),
        (
            "read-atomic",
            "monotonic-atomic-view",
            &[
                "0: append x 1, append y 1",
                "1: append x 2",
                "2: r y [], r x [1,2]",
            ],
        ),
        (
            "causal-cerone",
            "strong-session-read-atomic",
            &["0: w x 1", "1: r x 1, w y 1", "2: r y 1, r x -"],
        ),
        ("causal", "serializable", &["0: w x 1", "0: r x -"]),
        (
            "snapshot-isolation",
            "causal",
            &["0: w x 1", "1: w y 1", "2: r x 1, r y -", "3: r x -, r y 1"],
        ),
    ];
    for (refuted, holds, lines) in cases {
        assert_eq!(verdict(&parse(lines), refuted), Verdict::Invalid, "{lines:?}");
        assert_eq!(verdict(&parse(lines), holds), Verdict::Valid, "{lines:?}");
    }
}

#[test]
fn counterexample_justifies_each_version_order() {
    let lines = [
        "9: w z 1",
        "0: w x 1, w y 1",
        "1: w x 2, w y 2",
        "8: r z 1",
        "2: r z 1, r x 1, r y 2",
    ];
    for level in ["read-atomic", "snapshot-isolation", "serializable"] {
        let story = story(&lines, level);
        assert!(story.starts_with("A read skew (G-single-item):"), "{story}");
        assert!(
            story.contains("read x = 1; read y = 2.") && story.contains("(although T"),
            "{story}"
        );
        assert!(!story.contains(" z"), "{story}");
    }
}

#[test]
fn version_order_implied_by_process_order_is_explained() {
    let story = story(
        &["0: r y 1, w x 1", "1: w x 2, w y 1", "0: r x 2"],
        "strong-session-snapshot-isolation",
    );
    assert!(
        !story.contains("overwrote what") && story.contains("in process 0"),
        "{story}"
    );
}

/// Whichever of two writes of `x` comes first, either order of the two writes of `y` closes a cycle.
#[test]
fn refutation_by_case_split_lists_its_transactions() {
    let lines = [
        "0: w x 1, w a 1",
        "1: w x 2, w b 1",
        "2: w y 1, w c 1",
        "3: w y 2, w d 1",
        "8: w z 1",
        "4: r x 1, r c 1, r d 1",
        "5: r x 2, r c 1, r d 1",
        "6: r y 1, r a 1, r b 1",
        "7: r y 2, r a 1, r b 1",
    ];
    let finding = analyse(&parse(&lines)).finding("serializable".parse().unwrap());
    let witness = &finding.witnesses[0];
    assert_eq!(witness.operations.len(), 8);
    assert_eq!(
        witness.story.last().unwrap(),
        "No order of these transactions explains these reads."
    );
    assert_eq!(verdict(&parse(&lines), "causal"), Verdict::Valid);
    assert_eq!(verdict(&parse(&lines[..8]), "serializable"), Verdict::Valid);
}

#[test]
fn registers_support_null_deletes_and_custom_initial_values() {
    let strict = "strict-serializable";
    assert_eq!(
        verdict(&parse(&["0: w x 1", "0: w x -", "1: r x -"]), strict),
        Verdict::Valid
    );
    assert_eq!(
        verdict(&parse(&["0: w x -", "0: w x 1", "1: r x -"]), strict),
        Verdict::Invalid
    );
    for (lines, expected) in [
        (&["0: r x 0, w x 7", "1: r x 7, r y 0"][..], Verdict::Valid),
        (&["0: w x 7", "0: w x 0", "1: r x 0"], Verdict::Valid),
        (&["0: w x 7", "1: r x 0"], Verdict::Invalid),
        (&["0: r x -"], Verdict::Invalid),
    ] {
        let mut transactions = parse(lines);
        transactions.set_initial(&Value::Int(0)).unwrap();
        assert_eq!(verdict(&transactions, strict), expected, "{lines:?}");
    }
    assert!(parse(&["0: append x 1"]).set_initial(&Value::Int(0)).is_err());
}

fn text_of(load: Load) -> String {
    let mut text = Vec::new();
    load.write(&mut text).unwrap();
    String::from_utf8(text).unwrap()
}

#[test]
fn long_histories_are_valid_at_every_implied_level() {
    for (store, lists) in Store::ALL
        .into_iter()
        .flat_map(|store| [(store, false), (store, true)])
    {
        let text = text_of(Load::new(store, lists, 1000));
        let transactions = read(text.as_bytes()).unwrap().transactions;
        let strongest: IsolationLevel = store.level().parse().unwrap();
        for level in IsolationLevel::all().filter(|&level| strongest.implies(level)) {
            assert_eq!(
                analyse(&transactions).verdict_at(level),
                Verdict::Valid,
                "{store:?}, lists: {lists}, {level}"
            );
        }
    }
}

#[test]
fn a_fractured_read_in_a_long_history_is_reduced_to_its_three_transactions() {
    let text = text_of(Load::new(Store::StrictSerializable, false, 1000));
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let planted = [
        r#"["w","x",1],["w","y",1]"#,
        r#"["w","x",2],["w","y",2]"#,
        r#"["r","x",1],["r","y",2]"#,
    ];
    for (number, steps) in planted.iter().enumerate() {
        for (kind, line) in [("invoke", 700 + number), ("ok", 1400 + number)] {
            lines.insert(
                line,
                format!(r#"{{"process":90{number},"type":"{kind}","f":"txn","value":[{steps}]}}"#),
            );
        }
    }
    let transactions = read(lines.join("\n").as_bytes()).unwrap().transactions;
    for level in [
        "strict-serializable",
        "serializable",
        "snapshot-isolation",
        "causal",
    ] {
        let finding = analyse(&transactions).finding_at(level.parse().unwrap());
        let processes: Vec<u64> = finding.witnesses[0]
            .operations
            .iter()
            .map(|one| one.process)
            .collect();
        assert_eq!(processes, [900, 901, 902], "{level}");
    }
}

#[test]
fn an_expired_budget_gives_unknown_whenever_it_expires() {
    let text = text_of(Load::new(Store::Snapshots, false, 1000));
    let transactions = read(text.as_bytes()).unwrap().transactions;
    let sentences = (0..).map(|allowed| {
        let looks = Arc::new(AtomicU64::new(0));
        let budget = Budget::default().until(move || looks.fetch_add(1, Ordering::Relaxed) >= 5 * allowed);
        analyse_within(&transactions, &budget).finding("snapshot-isolation".parse().unwrap())
    });
    let undecided: Vec<_> = sentences
        .take_while(|finding| finding.verdict != Verdict::Valid)
        .collect();
    assert!(!undecided.is_empty());
    for finding in undecided {
        assert_eq!(finding.sentence, format!("Verdict unknown: {}.", Spent::Time));
    }
}
