//! The outputs of a search of crash states, and of a failure that it found.

use perjury_results::{Evidence, console, junit, report};
use perjury_workloads::CrashStateCounts;
use serde_json::json;

use crate::samples::{Sample, run};
use crate::stored::edit;

pub fn search() -> CrashStateCounts {
    CrashStateCounts {
        images: 40,
        unknown: 1,
        shapes_seen: 30,
        shapes_tried: 12,
        took_ms: 5_000,
        skipped: vec!["kills, because n1 maps a file".to_owned()],
        ..CrashStateCounts::default()
    }
}

fn outputs(evidence: &Evidence) -> [String; 3] {
    [
        report::render(evidence).unwrap(),
        console::render_summary(evidence, None, false),
        junit::render(evidence),
    ]
}

/// A run with a crash just before the last response of its counterexample.
fn finding(path: &str) -> Evidence {
    let mut evidence = run(&Sample {
        operations: 3_000,
        lie: true,
        ..Sample::default()
    });
    let witness = &evidence.verdict.as_ref().unwrap().violation().unwrap().witnesses[0];
    let at = witness
        .operations
        .iter()
        .filter_map(|one| Some(one.completion.at?.time))
        .max()
        .unwrap()
        - 10;
    let disk = json!({
        "name": "n1",
        "operations": [
            {"at_ns": at, "action": "write", "path": path, "bytes": 0..9000, "fate": "partly-lost", "omitted_before": 0},
            {"at_ns": at + 1, "action": "sync", "path": path, "fate": "not-reached", "omitted_before": 0},
        ],
        "lost_data": [{"path": path, "ranges": [4096..8192]}],
        "lost_names": [],
    });
    let crash = json!({"at_ns": at, "kind": "lose-pages", "disks": [disk]});
    let stored = json!({"schema": 1, "crashes": [crash], "found_by": path, "repeats": [3, 3]});
    evidence.crashes = serde_json::from_value(stored).unwrap();
    evidence
}

#[test]
fn every_output_has_the_extent_of_a_search() {
    let mut evidence = run(&Sample {
        operations: 50,
        ..Sample::default()
    });
    edit(&mut evidence.verdict, |verdict| {
        verdict.coverage.crash_states = Some(search())
    });
    for output in outputs(&evidence) {
        assert!(output.contains(
            "40 crash images in 5.00 s (8.0 per second), 1 without a verdict; 12 of 30 shapes tried"
        ));
        assert!(output.contains("kills, because n1 maps a file"));
    }
}

#[test]
fn every_output_names_the_crash_and_keeps_paths_as_text() {
    let [page, terminal, xml] = outputs(&finding("<i>\u{1b}[2J"));
    for output in [&page, &terminal, &xml] {
        assert!(output.contains("Crash: power failure that loses some unsynced pages at "));
        assert!(output.contains("it lost bytes 4096..8192 (page 1) of n1/"));
        assert!(!output.contains('\u{1b}'));
    }
    assert!(!page.contains("<i>") && !xml.contains("<i>"));
}

#[test]
fn the_report_draws_operations_on_their_side_of_the_crash() {
    let mut evidence = finding("db").with_client_names();
    let page = report::render(&evidence).unwrap();
    let mut rest = page.as_str();
    for part in [
        r#"id="story""#,
        "<b>counterexample</b>",
        "write db, bytes 0..9000 <b>not synced, partly lost</b>",
        "Crash at ",
        "sync db <b>not reached</b>",
        "<b>counterexample, after the restart</b>",
        "node-data/image",
    ] {
        rest = rest.split_once(part).expect(part).1;
    }
    evidence.test.command = "db".to_owned();
    assert!(!report::render(&evidence).unwrap().contains("node-data/image"));
}
