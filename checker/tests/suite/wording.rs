//! The form of findings: headlines, plurals, and the times in counterexamples.

use perjury_checker::models::Cell;
use perjury_checker::transactions::{Level, analyse, read};
use perjury_checker::verdict::StoryLine;
use perjury_checker::{Finding, HistoryBuilder, Options, Outcome, Value, Witness, check};

/// Checks a write of 7 and a read of nil, with the times of their invocations and completions.
fn stale_read(times: [u64; 4]) -> Finding {
    let mut recorder = HistoryBuilder::default();
    recorder.invoke(0, times[0], "write", "x", 7).unwrap();
    recorder.complete(0, times[1], Outcome::Ok, 7).unwrap();
    recorder.invoke(1, times[2], "read", "x", Value::Nil).unwrap();
    recorder.complete(1, times[3], Outcome::Ok, Value::Nil).unwrap();
    check(&recorder.finish(), &Cell::register(), &Options::default())
}

fn count_operation_lines(witness: &Witness) -> usize {
    let lines = witness.lines();
    lines
        .filter(|line| matches!(line, StoryLine::Operation(_)))
        .count()
}

#[test]
fn times_have_enough_digits_to_show_their_order() {
    for (times, write, read) in [
        (
            [1_000_000, 2_000_000, 3_000_000, 4_000_000],
            "(0.0010 s – 0.0020 s)",
            "(0.0030 s – 0.0040 s)",
        ),
        // Only the gap between the two operations needs the digits.
        (
            [1_000_000, 2_000_000, 2_000_001, 4_000_000],
            "(0.001000000 s – 0.002000000 s)",
            "(0.002000001 s – 0.004000000 s)",
        ),
        ([0; 4], "(events 0 – 1)", "(events 2 – 3)"),
    ] {
        let witness = &stale_read(times).witnesses[0];
        assert!(
            witness.story[0].contains(write) && witness.story[1].contains(read),
            "{:?}",
            witness.story
        );
        assert_eq!(count_operation_lines(witness), 2);
    }
}

#[test]
fn the_readme_shows_what_its_example_prints() {
    let readme = include_str!("../../README.md").replace('\n', " ");
    let story = stale_read([1_000, 2_000, 3_000, 4_000]).witnesses[0]
        .story
        .join(" ");
    assert!(readme.contains(&story), "{story}");
}

#[test]
fn an_indeterminate_first_operation_without_times_shows_its_event() {
    let mut recorder = HistoryBuilder::default();
    recorder.invoke(0, 0, "write", "x", 7).unwrap();
    for value in [Value::Int(7), Value::Nil] {
        recorder.invoke(1, 0, "read", "x", Value::Nil).unwrap();
        recorder.complete(1, 0, Outcome::Ok, value).unwrap();
    }
    let mut finding = check(&recorder.finish(), &Cell::register(), &Options::default());
    let witness = &mut finding.witnesses[0];
    assert!(
        witness.story[0].contains("(from event 0 on)"),
        "{:?}",
        witness.story
    );
    assert_eq!(count_operation_lines(witness), 3);
    // The wording of runs that earlier versions stored.
    witness.story[0] =
        "Process 0 wrote 7 to x (from 0.0000 s on); whether that happened is unknown.".to_owned();
    assert_eq!(count_operation_lines(witness), 3);
}

#[test]
fn one_operation_is_counted_in_the_singular() {
    let mut recorder = HistoryBuilder::default();
    recorder.invoke(0, 0, "read", "x", Value::Nil).unwrap();
    recorder.complete(0, 1, Outcome::Ok, Value::Nil).unwrap();
    let sentence = check(&recorder.finish(), &Cell::register(), &Options::default()).sentence;
    assert!(sentence.starts_with("1 operation on 1 key is "), "{sentence}");
}

#[test]
fn a_transactional_headline_names_only_the_anomaly_of_the_first_counterexample() {
    // A write skew on a and b, and a lost update on c.
    let transactions = [
        r#"[["r","a",[]],["append","b",1]]"#,
        r#"[["r","b",[]],["append","a",1]]"#,
        r#"[["r","c",[]],["append","c",1]]"#,
        r#"[["r","c",[]],["append","c",2]]"#,
    ];
    let mut text = String::new();
    for kind in ["invoke", "ok"] {
        for (process, steps) in transactions.iter().enumerate() {
            text +=
                &format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":{steps}}}\n");
        }
    }
    let history = read(text.as_bytes()).unwrap();
    let finding = analyse(&history.transactions).finding(Level::STRICT_SERIALIZABLE);
    let (headline, rest) = finding.sentence.split_once(". ").unwrap();
    assert_eq!(headline, "Not strict-serializable: a lost update (lost-update)");
    assert_eq!(finding.witnesses[0].story[0], "A lost update (lost-update):");
    assert!(
        rest.contains("G2-item") && !rest.contains("lost-update"),
        "{rest}"
    );
}

#[test]
fn nil_read_modes_have_distinct_descriptions() {
    let words = ["absent", "unknown", "either"].map(|meaning| {
        let read_as = perjury_checker::judging::ReadAs {
            nil_read: Some(meaning),
            ..Default::default()
        };
        read_as.to_string()
    });
    assert!(words[0] != words[2] && words[1] != words[2], "{words:?}");
}
