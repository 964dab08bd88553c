//! Summaries name what the failures of a run share, and nothing if they share nothing.

use std::collections::BTreeMap;

use perjury_core::models::Cell;
use perjury_core::{anomaly, linearizability};
use perjury_readers::formats;
use perjury_results::{Evidence, NodeLog, RunOutcome, console, report};
use serde_json::json;

use crate::samples::{Dice, SECOND, Sample, run};
use crate::stored::edit;

const WRITES: u64 = 400;
const STEP: u64 = SECOND / 20;

/// Three nodes take turns to write one key each, which is read in the end. A partition lasts for every fourth second.
fn run_with(mut read: impl FnMut(u64) -> Option<u64>) -> Evidence {
    let mut text = String::new();
    for step in 0..2 * WRITES {
        let (number, node) = (step % WRITES, format!("n{}", step % 3 + 1));
        let (f, values) = if step < WRITES {
            ("write", [Some(number); 2])
        } else {
            ("read", [None, read(number)])
        };
        for ((kind, offset), value) in [("invoke", 1_000), ("ok", 2_000)].into_iter().zip(values) {
            let event = json!({"time": step * STEP + offset, "process": 0, "node": node, "type": kind, "f": f, "key": format!("k{number}"), "value": value});
            text += &format!("{event}\n");
        }
    }
    let mut evidence = run(&Sample::default());
    evidence.history = formats::read(text.as_bytes(), None).unwrap().history;
    let partition = evidence.faults[0].clone();
    evidence.faults = [0, 4, 8, 12, 16]
        .map(|second| perjury_verdict::FaultRecord {
            id: second as u32,
            injected_at: Some(second * SECOND),
            healed_at: Some((second + 1) * SECOND),
            ..partition.clone()
        })
        .into();
    let found = linearizability::classify(&evidence.history, &Cell::key_value(), &Default::default());
    edit(&mut evidence.verdict, |verdict| {
        verdict.outcome = RunOutcome::Invalid;
        (verdict.findings, verdict.anomalies) = anomaly::unzip(vec![found]);
        for one in verdict
            .anomalies
            .iter_mut()
            .filter(|one| one.kind == anomaly::AnomalyKind::StaleRead)
        {
            one.kind = anomaly::AnomalyKind::LostWrite;
        }
    });
    // Without any effect, the partitions give no facts.
    evidence
        .faults
        .iter_mut()
        .for_each(|fault| fault.effect.took_effect = false);
    evidence.notices.clear();
    evidence.logs.clear();
    evidence.with_client_names()
}

fn losing(mut is_lost: impl FnMut(u64) -> bool) -> Evidence {
    run_with(|number| (!is_lost(number)).then_some(number))
}

/// The summary if n2 logs a line during each write.
fn summary(mut evidence: Evidence, line_of: impl Fn(u64) -> String) -> String {
    let (folder, mut text, mut times) = (tempfile::tempdir().unwrap(), String::new(), BTreeMap::new());
    for number in 0..WRITES {
        text += &format!("2027-01-02T03:04:05.{number}Z {}\n", line_of(number));
        times.insert(text.len(), number * STEP + 1_500);
    }
    let path = folder.path().join("n2.log");
    std::fs::write(&path, text).unwrap();
    std::fs::write(
        path.with_extension("times"),
        String::from_iter(times.iter().map(|(length, at)| format!("{length} {at}\n"))),
    )
    .unwrap();
    evidence.logs = vec![NodeLog {
        node: "n2".to_owned(),
        path: Some(path),
        ..NodeLog::default()
    }];
    console::render_summary(&evidence, None, false)
}

fn routine(number: u64) -> String {
    ["applied", "flushed", "applied", "sent", "heartbeat"][number as usize % 5].to_owned()
}

#[test]
fn the_suspected_fault_has_the_most_losses() {
    let evidence = losing(|number| number == 85 || (240..260).contains(&number));
    assert_eq!(evidence.suspected_fault().map(|fault| fault.id), Some(12));
}

#[test]
fn bursts_are_no_evidence_of_their_own() {
    let is_lost = |number: u64| (80..100).contains(&(number % 160));
    let text = summary(losing(is_lost), |number| {
        ["applied", "skipped"][usize::from(is_lost(number))].to_owned()
    });
    assert!(!text.contains("against"), "{text}");
}

#[test]
fn a_line_of_ordinary_requests_is_no_clue() {
    // Only n2 loses writes, and only n2 has a log.
    let line = |number: u64| ["tick", "PUT", "tick"][number as usize % 3].to_owned();
    let text = summary(losing(|number| number % 36 == 1), line);
    assert!(text.contains("by n2") && !text.contains("logged"), "{text}");
}

#[test]
fn episodes_are_related_to_a_fault_below_the_counterexample() {
    let evidence = losing(|number| (20..24).contains(&(number % 80)));
    let clue = "All 20 lost writes were acknowledged within 0.2 s after the end of one of 5 partition faults";
    let page = report::render(&evidence).unwrap();
    let text = summary(evidence, routine);
    assert!(
        page.contains(clue) && text.find(clue) > text.find("counterexample with") && !text.contains("logged"),
        "{text}"
    );
}

#[test]
fn losses_are_related_to_a_node_and_a_log_line() {
    let is_lost = |number: u64| number % 36 == 1;
    let text = summary(losing(is_lost), |number| {
        if is_lost(number) || number == 9 {
            format!("Truncated after index {number}")
        } else {
            routine(number)
        }
    });
    for clue in [
        "n2 logged `Truncated after index #` around all 12 lost writes, against 1 of 388 others.",
        "All 12 lost writes were acknowledged by n2, against 121 of 388 others.",
    ] {
        assert!(text.contains(clue), "{text}");
    }
}

#[test]
fn random_losses_have_no_cause() {
    let has_clue = |seed: &u64| {
        let mut dice = Dice::new(*seed);
        let lost = Vec::from_iter((0..=seed % 12).map(|_| dice.below(WRITES)));
        summary(losing(|number| lost.contains(&number)), routine).contains(", against ")
    };
    assert!((1..=crate::size::sizes(12, 40, 40)).filter(has_clue).count() <= 1);
}

#[test]
fn a_loss_is_related_to_its_crash_state() {
    let operation = |fate| json!({"at_ns": 9 * STEP + 1_500, "action": "write", "path": "log", "fate": fate, "omitted_before": 0});
    for (step, fates, expected) in [
        (10, &["lost"][..], [true, false]),
        (10, &["synced", "lost"], [false, false]),
        (5, &[], [false, true]),
    ] {
        let mut evidence = losing(|number| number == 9);
        let disk = json!({"name": "n1", "operations": Vec::from_iter(fates.iter().map(operation)), "lost_data": [], "lost_names": []});
        let crashes = json!({"schema": 1, "found_by": "", "repeats": [2, 2], "crashes": [{"at_ns": step * STEP, "kind": "lose-data", "disks": [disk]}]});
        evidence.crashes = serde_json::from_value(crashes).unwrap();
        let text = summary(evidence, routine);
        assert_eq!(
            ["before it was synced", "may not matter"].map(|clue| text.contains(clue)),
            expected,
            "{text}"
        );
    }
}

#[test]
fn a_torn_write_and_a_file_that_was_never_synced_are_named() {
    for (kind, fate, is_never_synced, expected) in [
        ("tear", "partly-lost", true, "only a part of a write to n1/log"),
        ("lose-data", "lost", true, "n1/log, which was never synced"),
        ("lose-data", "lost", false, "before it was synced"),
    ] {
        let mut evidence = losing(|number| number == 9);
        let disk = json!({
            "name": "n1", "operations": [{"at_ns": 9 * STEP + 1_500, "action": "write", "path": "log", "fate": fate, "omitted_before": 0}],
            "lost_data": [{"path": "log", "ranges": [], "is_never_synced": is_never_synced}], "lost_names": [],
        });
        let crashes = json!({"schema": 1, "found_by": "", "repeats": [2, 2], "crashes": [{"at_ns": 10 * STEP, "kind": kind, "disks": [disk]}]});
        evidence.crashes = serde_json::from_value(crashes).unwrap();
        let text = summary(evidence, routine);
        assert!(text.lines().nth(1).unwrap().contains(expected), "{text}");
    }
}

#[test]
fn a_value_of_another_key_names_its_write() {
    let text = summary(
        run_with(|number| Some(if number == 9 { 20 } else { number })),
        routine,
    );
    assert!(text.contains("wrote it to k20 at 1.000 s (#40)"), "{text}");
}
