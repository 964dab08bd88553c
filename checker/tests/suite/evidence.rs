//! Tests that counterexamples are invalid on their own, and that verdicts stay sound when the deadline expires.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use perjury_checker::budget::Budget;
use perjury_checker::formats::FileFormat;
use perjury_checker::models::{Cell, Model, Unsupported, VersionedRegister};
use perjury_checker::verdict::{StoryLine, Witness};
use perjury_checker::{
    Finding, History, HistoryBuilder, Operation, Options, Outcome, Value, Verdict, check, counter, models,
    quorum,
};

/// Parses JSON events that are given without braces, index and time.
fn history(events: &[&str]) -> History {
    let line = |(index, event): (usize, &&str)| format!("{{\"index\":{index},\"time\":{index},{event}}}\n");
    let text: String = events.iter().enumerate().map(line).collect();
    FileFormat::Jsonl.read(text.as_bytes()).unwrap().history
}

/// Operations of key x, one after the other.
fn recorded(operations: &[(u64, &str, Value, Outcome, Value)]) -> History {
    let mut recorder = HistoryBuilder::default();
    for (process, f, argument, outcome, result) in operations {
        recorder.invoke(*process, 0, f, "x", argument.clone()).unwrap();
        recorder.complete(*process, 0, *outcome, result.clone()).unwrap();
    }
    recorder.finish()
}

/// The first witness's operations as a history of their own.
fn witness_history(finding: &Finding) -> History {
    let mut operations = finding.witnesses[0].operations.clone();
    for (id, operation) in operations.iter_mut().enumerate() {
        operation.id = id;
    }
    History {
        operations,
        ..History::default()
    }
}

fn assert_self_contained<M: Model>(history: &History, model: &M) -> String {
    let options = Options::default();
    let finding = check(history, model, &options);
    assert_eq!(finding.verdict, Verdict::Invalid, "{}", finding.sentence);
    let story = finding.witnesses[0].story.join("\n");
    let again = check(&witness_history(&finding), model, &options);
    assert_eq!(again.verdict, Verdict::Invalid, "{story}");
    story
}

fn read(process: u64, value: &str, version: u64) -> [String; 2] {
    [
        format!(r#""process":{process},"type":"invoke","f":"read","key":"x""#),
        format!(
            r#""process":{process},"type":"ok","f":"read","key":"x","value":{value},"version":{version}"#
        ),
    ]
}

#[test]
fn phantom_version_counterexample_rules_out_every_writer() {
    let model = VersionedRegister::default();
    let history_of = |groups: &[Vec<String>]| {
        let lines = groups.concat();
        history(&lines.iter().map(String::as_str).collect::<Vec<_>>())
    };
    let lost = vec![r#""process":9,"type":"invoke","f":"write","key":"x","value":7"#.to_owned()];
    // The initial value cannot reappear at a later version.
    let again = history_of(&[read(0, "null", 0).to_vec(), read(1, "null", 2).to_vec()]);
    assert_self_contained(&again, &model);
    // An indeterminate write creates at most one version.
    let twice = history_of(&[lost.clone(), read(0, "7", 3).to_vec(), read(1, "7", 5).to_vec()]);
    assert_self_contained(&twice, &model);
    // The write was invoked after a later version had been returned.
    let [begun, ended] = read(1, "7", 3);
    let made = vec![
        r#""process":2,"type":"invoke","f":"write","key":"x","value":8"#.to_owned(),
        r#""process":2,"type":"ok","f":"write","key":"x","version":4"#.to_owned(),
    ];
    let late = history_of(&[vec![begun], made, lost, vec![ended]]);
    assert_self_contained(&late, &model);
    // A failed CAS reports the version but not the value, so the counterexample must use the read.
    let denied = history(&[
        r#""process":1,"type":"invoke","f":"cas","key":"x","value":[0,1]"#,
        r#""process":1,"type":"fail","f":"cas","key":"x","error":"precondition-failed","version":3"#,
        r#""process":0,"type":"invoke","f":"read","key":"x""#,
        r#""process":0,"type":"ok","f":"read","key":"x","value":7,"version":3"#,
    ]);
    let story = assert_self_contained(&denied, &model);
    assert!(!story.contains("compare"), "{story}");
}

#[test]
fn set_counterexample_includes_the_read_that_misses_an_element() {
    let history = history(&[
        r#""process":2,"type":"invoke","f":"read""#,
        r#""process":0,"type":"invoke","f":"add","value":1"#,
        r#""process":0,"type":"ok","f":"add","value":1"#,
        r#""process":1,"type":"invoke","f":"add","value":2"#,
        r#""process":1,"type":"ok","f":"add","value":2"#,
        r#""process":2,"type":"ok","f":"read","value":[2]"#,
        r#""process":3,"type":"invoke","f":"read""#,
        r#""process":3,"type":"ok","f":"read","value":[1,2]"#,
    ]);
    assert_self_contained(&history, &models::Set);
}

#[test]
fn overwritten_list_value_is_a_stale_read() {
    let list = |one: i64| Value::from(vec![Value::Int(one), Value::Int(5)]);
    let history = recorded(&[
        (0, "write", list(1), Outcome::Ok, Value::Nil),
        (0, "write", list(2), Outcome::Ok, Value::Nil),
        (1, "read", Value::Nil, Outcome::Ok, list(1)),
    ]);
    let story = assert_self_contained(&history, &Cell::register());
    assert!(story.contains("stale") && !story.contains("phantom"), "{story}");
}

#[test]
fn a_stale_read_is_not_blamed_on_a_write_that_failed() {
    let int = Value::Int;
    let repeated = recorded(&[
        (0, "write", int(5), Outcome::Ok, Value::Nil),
        (0, "write", int(6), Outcome::Ok, Value::Nil),
        (0, "write", int(5), Outcome::Fail, Value::Nil),
        (1, "read", Value::Nil, Outcome::Ok, int(5)),
    ]);
    let nil = recorded(&[
        (0, "write", int(1), Outcome::Ok, Value::Nil),
        (0, "write", Value::Nil, Outcome::Fail, Value::Nil),
        (1, "read", Value::Nil, Outcome::Ok, Value::Nil),
    ]);
    for history in [repeated, nil] {
        let finding = quorum::regularity(&history);
        assert_eq!(finding.verdict, Verdict::Invalid);
        assert!(finding.sentence.contains("stale"), "{}", finding.sentence);
        let again = quorum::regularity(&witness_history(&finding));
        assert_eq!(again.verdict, Verdict::Invalid, "{}", finding.sentence);
    }
    let dirty = recorded(&[
        (0, "write", int(5), Outcome::Fail, Value::Nil),
        (1, "read", Value::Nil, Outcome::Ok, int(5)),
    ]);
    let sentence = quorum::regularity(&dirty).sentence;
    assert!(sentence.contains("definitely failed"), "{sentence}");
}

#[test]
fn unsupported_key_does_not_hide_a_violation_on_another() {
    let mut recorder = HistoryBuilder::default();
    recorder.invoke(0, 1, "increment", "a", 1).unwrap();
    recorder.complete(0, 2, Outcome::Ok, 1).unwrap();
    let unsupported = recorder.clone().finish();
    recorder.invoke(0, 3, "read", "b", Value::Nil).unwrap();
    recorder.complete(0, 4, Outcome::Ok, 5).unwrap();
    let phantom = recorder.finish();
    for check_property in [quorum::regularity, quorum::validity] {
        let finding = check_property(&phantom);
        assert_eq!(finding.verdict, Verdict::Invalid, "{}", finding.sentence);
        assert_eq!(finding.witnesses.len(), 1);
        let finding = check_property(&unsupported);
        assert_eq!(finding.verdict, Verdict::Unknown, "{}", finding.sentence);
    }
}

/// Options whose deadline expires after `most` polls, and the poll counter.
fn expiring_after(most: u64) -> (Options, Arc<AtomicU64>) {
    let polls = Arc::new(AtomicU64::new(0));
    let clock = Arc::clone(&polls);
    let options = Options {
        budget: Budget::default().until(move || clock.fetch_add(1, Ordering::Relaxed) >= most),
        ..Options::default()
    };
    (options, polls)
}

#[test]
fn deadline_never_makes_a_sequential_consistency_violation_valid() {
    let mut operations = Vec::new();
    for process in 0..3 {
        for turn in 0..4 {
            operations.push((process, "write", Value::Int(turn % 2), Outcome::Ok, Value::Nil));
        }
    }
    operations.push((5, "write", Value::Int(7), Outcome::Ok, Value::Nil));
    for saw in [7, 1, 7] {
        operations.push((6, "read", Value::Nil, Outcome::Ok, Value::Int(saw)));
    }
    let history = recorded(&operations);
    let mut invalid = 0;
    let step = crate::size::sizes(4, 1, 1);
    for most in (0..400).step_by(step) {
        let finding = quorum::sequential_consistency(&history, &expiring_after(most).0);
        assert_ne!(finding.verdict, Verdict::Valid, "{most}: {}", finding.sentence);
        let proven = finding.verdict == Verdict::Invalid;
        assert_eq!(
            proven,
            !finding.witnesses.is_empty(),
            "{most}: {}",
            finding.sentence
        );
        invalid += u64::from(proven);
    }
    assert!(invalid * step as u64 > 100, "{invalid}");
}

/// A register that counts calls of `step`.
struct Counting(AtomicU64);

impl Model for Counting {
    type State = Value;
    type Action = models::CellAction;

    fn name(&self) -> &str {
        "counting"
    }
    fn init(&self) -> Value {
        Value::Nil
    }
    fn action(&self, operation: &Operation) -> Result<Option<models::CellAction>, Unsupported> {
        Cell::register().action(operation)
    }
    fn step(&self, state: &Value, action: &models::CellAction) -> Option<Value> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Cell::register().step(state, action)
    }
    fn describe(&self, state: &Value) -> Value {
        state.clone()
    }
}

#[test]
fn deadline_stops_shrinking_but_keeps_the_counterexample() {
    let mut recorder = HistoryBuilder::default();
    for turn in 0..30_i64 {
        for process in 0..6 {
            recorder.invoke(process, 0, "write", "x", turn % 3).unwrap();
        }
        recorder.invoke(7, 0, "read", "x", Value::Nil).unwrap();
        recorder
            .complete(7, 0, Outcome::Ok, if turn == 25 { 9 } else { turn % 3 })
            .unwrap();
        for process in 0..6 {
            recorder.complete(process, 0, Outcome::Ok, Value::Nil).unwrap();
        }
    }
    let history = recorder.finish();
    let checked = |most| {
        let model = Counting(AtomicU64::new(0));
        let (options, polls) = expiring_after(most);
        let finding = check(&history, &model, &options);
        let steps = model.0.load(Ordering::Relaxed);
        (finding, steps, polls.load(Ordering::Relaxed))
    };
    let (free, steps, total_polls) = checked(u64::MAX);
    assert_eq!(free.verdict, Verdict::Invalid, "{}", free.sentence);
    let late = (0..total_polls)
        .map(checked)
        .find(|(finding, ..)| finding.verdict == Verdict::Invalid);
    let (late, fewer, _) = late.expect("the verdict comes before the explanation");
    assert!(fewer < steps, "{fewer} of {steps} steps");
    assert!(!late.witnesses.is_empty());
    let again = check(&witness_history(&late), &Cell::register(), &Options::default());
    assert_eq!(again.verdict, Verdict::Invalid, "{:?}", late.witnesses[0].story);
}

#[test]
fn early_lost_increment_has_a_small_counterexample() {
    let mut operations = Vec::new();
    for count in 0..30_000_i64 {
        operations.push((0, "increment", Value::Int(1), Outcome::Ok, Value::Nil));
        let lost = i64::from(count >= 10);
        operations.push((1, "read", Value::Nil, Outcome::Ok, Value::Int(count + 1 - lost)));
    }
    let finding = counter::check(&recorded(&operations), 0);
    assert_eq!(finding.verdict, Verdict::Invalid);
    assert!(
        finding.sentence.starts_with("29990 of 30000"),
        "{}",
        finding.sentence
    );
    assert!(
        finding
            .witnesses
            .iter()
            .all(|witness| witness.operations.len() < 30)
    );
}

#[test]
fn story_lines_match_each_operation_once_regardless_of_wording() {
    let mut recorder = HistoryBuilder::default();
    for at in [1_000, 3_000] {
        recorder.invoke(1, at, "read", "x", Value::Nil).unwrap();
        recorder.complete(1, at + 1_000, Outcome::Ok, 7).unwrap();
    }
    let (account, argument) = (
        "Process 1 looked (0.0000 s – 0.0000 s) and saw 7.",
        "Process 1 saw too much.",
    );
    let mut witness = Witness::from_story([argument, account, account].map(str::to_owned).into());
    witness.operations = recorder.finish().operations;
    let [first, second] = [0, 1].map(|id| StoryLine::Operation(&witness.operations[id]));
    assert_eq!(
        Vec::from_iter(witness.lines()),
        [StoryLine::Argument(argument), first, second]
    );
}

#[test]
fn missing_element_is_stale_only_if_it_reappears() {
    let add = |element: i64| (0, "add", element.into(), Outcome::Ok, element.into());
    let read = |elements: &[i64]| {
        let elements: Vec<Value> = elements.iter().copied().map(Value::Int).collect();
        (1, "read", Value::Nil, Outcome::Ok, elements.into())
    };
    for (last, end) in [(&[2][..], "it is lost."), (&[1, 2], "a stale read.")] {
        let history = recorded(&[add(1), read(&[]), add(2), read(last)]);
        let story = perjury_checker::sets::check_every_read(&history).witnesses[0]
            .story
            .concat();
        assert!(story.ends_with(end), "{story}");
    }
}
