//! The verdict as text: on a terminal, and for a CI system.

mod losses;
mod presentation;

use crate::stored::edit;
use perjury_nemesis::{Crash, Node, ResolvedFault};
use perjury_results::{MutantSeen, RunOutcome, SystemFailure, console, github, junit, trace};
use perjury_verdict::FaultRecord;

use crate::samples::{self, Sample, run};

fn invalid_sample() -> Sample {
    Sample {
        operations: 3_000,
        lie: true,
        ..Sample::default()
    }
}

#[test]
fn a_violation_is_understood_without_colour() {
    let text = console::render_summary(&run(&invalid_sample()), None, false);
    assert!(!text.contains('\u{1b}'));
    for part in [
        "✗ INVALID",
        "✗ invalid linearizability",
        " responded at ",
        "exit      1: a violation was found",
        "rerun     perjury test",
        "partition",
    ] {
        assert!(text.contains(part), "{part:?} is missing from\n{text}");
    }
    assert!(
        text.trim_end().ends_with("--mutant raft/read-local-at-leader"),
        "{text}"
    );
    assert!(console::render_summary(&run(&invalid_sample()), None, true).contains('\u{1b}'));
}

#[test]
fn operations_are_counted_by_outcome() {
    use perjury_core::Outcome::{Fail, Info, Ok};
    let mut evidence = run(&invalid_sample());
    let operations = &mut evidence.history.operations;
    operations.truncate(6);
    for (operation, outcome) in operations.iter_mut().zip([Ok, Ok, Ok, Fail, Info, Info]) {
        operation.completion.outcome = outcome;
    }
    assert_eq!(evidence.count_outcomes(), [3, 1, 2]);
}

#[test]
fn a_violation_names_the_sql_isolation_level() {
    let mut evidence = run(&invalid_sample());
    let text = "begin = 'begin isolation level repeatable read'";
    let file = serde_json::json!({"file": "db.toml", "folder": ".", "text": text});
    evidence.test.system_file = serde_json::from_value(file).unwrap();
    evidence.test.workload = "txn-append".to_owned();
    assert!(console::render_summary(&evidence, None, false).contains("REPEATABLE READ"));
    evidence
        .test
        .settings
        .insert("isolation".to_owned(), "read committed".to_owned());
    assert!(console::render_summary(&evidence, None, false).contains("READ COMMITTED"));
}

#[test]
fn output_of_the_system_cannot_control_the_terminal() {
    let mut evidence = run(&invalid_sample());
    edit(&mut evidence.verdict, |verdict| {
        verdict.findings[0].sentence = "\u{1b}[2J\u{7}\u{202e}gone\r\nValid".to_owned();
        verdict.findings[0].witnesses[0].story = vec!["\u{1b}]0;owned\u{7}".to_owned()];
    });
    let text = console::render_summary(&evidence, None, false);
    assert!(!text.contains(['\u{1b}', '\u{7}', '\u{202e}', '\r']), "{text:?}");
}

/// How often each kind of result occurs in a JUnit file.
fn counts(xml: &str) -> [usize; 3] {
    ["<failure", "<error", "<skipped"].map(|tag| xml.matches(tag).count())
}

#[test]
fn junit_distinguishes_a_violation_from_an_unknown_verdict() {
    assert_eq!(
        counts(&junit::render(&run(&Sample {
            operations: 500,
            ..Sample::default()
        }))),
        [0, 0, 0]
    );

    let invalid = junit::render(&run(&invalid_sample()));
    assert_eq!(counts(&invalid), [1, 0, 0], "{invalid}");
    assert!(
        invalid.contains("name=\"seed\"") && invalid.contains("name=\"command\""),
        "{invalid}"
    );

    let mut evidence = run(&Sample {
        operations: 500,
        ..Sample::default()
    });
    edit(&mut evidence.verdict, |verdict| {
        verdict.outcome = RunOutcome::Unknown;
        verdict.coverage.missing = vec!["no read succeeded".to_owned()];
    });
    assert_eq!(counts(&junit::render(&evidence)), [0, 1, 0]);

    edit(&mut evidence.verdict, |verdict| {
        verdict.outcome = RunOutcome::HarnessFailed;
        verdict.harness_errors = vec!["a fault could not be healed".to_owned()];
    });
    assert_eq!(counts(&junit::render(&evidence)), [0, 2, 1]);

    edit(&mut evidence.verdict, |verdict| {
        verdict.system_failures = vec![SystemFailure {
            at: 7,
            kind: None,
            signature: None,
            former_signature: None,
            node: None,
            reason: "\u{0}<died> ]]> \u{1b}".to_owned(),
        }];
    });
    let xml = junit::render(&evidence);
    assert_eq!(counts(&xml), [1, 2, 0]);
    assert!(!xml.contains(['\u{0}', '\u{1b}']) && !xml.contains("<died>"));

    evidence.verdict = None;
    assert_eq!(counts(&junit::render(&evidence)), [0, 1, 0]);

    let mut nothing = run(&Sample {
        operations: 0,
        ..Sample::default()
    });
    edit(&mut nothing.verdict, |verdict| {
        verdict.findings.clear();
    });
    assert_eq!(counts(&junit::render(&nothing)), [0, 0, 1]);
}

#[test]
fn a_job_summary_names_the_violation_and_escapes_its_cells() {
    let mut evidence = run(&invalid_sample());
    let text = github::render_summary(&evidence);
    for part in [
        "### ✗ INVALID",
        "| linearizability | ✗ invalid |",
        "\n    perjury test",
        " responded at ",
    ] {
        assert!(text.contains(part), "{part:?} is missing from\n{text}");
    }
    edit(&mut evidence.verdict, |verdict| {
        verdict.findings[0].sentence = "| <img src=x> [a](b) @everyone\n### heading `code`".to_owned();
        verdict.findings[0].witnesses[0].story = vec!["</details><script>".to_owned(); 3];
    });
    let text = github::render_summary(&evidence);
    assert!(
        !text.contains("<img") && !text.contains("<script") && !text.contains("@everyone"),
        "{text}"
    );
    assert!(
        !text.contains("\n### heading") && text.contains("\\| &lt;img"),
        "{text}"
    );
}

#[test]
fn the_number_of_saved_witnesses_is_not_reported_as_the_number_of_violations() {
    let mut evidence = run(&invalid_sample());
    edit(&mut evidence.verdict, |verdict| {
        let finding = &mut verdict.findings[0];
        finding.sentence = "13 of 57 keys are not linearizable.".to_owned();
        finding.witnesses = vec![finding.witnesses[0].clone(); 3];
    });

    for text in [
        github::render_summary(&evidence),
        console::render_summary(&evidence, None, false),
    ] {
        assert!(text.contains("2 more counterexamples saved"), "{text}");
        assert!(!text.contains("2 more violations"), "{text}");
    }
    edit(&mut evidence.verdict, |verdict| {
        verdict.findings[0].witnesses.truncate(2);
    });
    assert!(github::render_summary(&evidence).contains("1 more counterexample saved"));
}

#[test]
fn a_fault_names_its_kind_once_and_is_truncated_between_parts() {
    let mut evidence = run(&invalid_sample());
    let cut = evidence.faults[0].clone();
    let everywhere = |fault: ResolvedFault, kind: &str, description: String| FaultRecord {
        fault,
        kind: kind.to_owned(),
        description,
        injected_at: Some(0),
        healed_at: None,
        ..cut.clone()
    };
    let kill = ResolvedFault::Kill {
        nodes: [Node(5)].into(),
        crash: Crash::Kill,
    };
    evidence.faults = vec![
        everywhere(kill, "kill", "kill n5".to_owned()),
        everywhere(cut.fault.clone(), "partition", "n1 hears {n1,n2}; ".repeat(50)),
    ];

    let text = console::render_summary(&evidence, None, false);

    assert!(
        text.contains("active faults: kill n5 and partition n1 receives from {n1,n2}; n1"),
        "{text}"
    );
    assert!(text.contains("n1 receives from {n1,n2}; …\n"), "{text}");
}

#[test]
fn a_headline_is_capitalized_unless_it_begins_with_a_node_name() {
    let mut evidence = run(&Sample {
        operations: 300,
        ..Sample::default()
    });
    edit(&mut evidence.verdict, |verdict| {
        verdict.outcome = RunOutcome::Invalid;
    });
    for (reason, headline) in [
        (
            "not serving after everything was healed",
            "✗ INVALID  Not serving after everything was healed.\n",
        ),
        (
            "n3 (stopped) lost its log",
            "✗ INVALID  n3 (stopped) lost its log.\n",
        ),
    ] {
        edit(&mut evidence.verdict, |verdict| {
            verdict.system_failures = vec![SystemFailure {
                at: 7,
                kind: None,
                signature: None,
                former_signature: None,
                node: None,
                reason: reason.to_owned(),
            }];
        });
        let text = console::render_summary(&evidence, None, false);
        assert!(text.starts_with(headline), "{text}");
    }
}

#[test]
fn mutant_counts_use_singular_and_plural() {
    let mut evidence = run(&invalid_sample());
    edit(&mut evidence.verdict, |verdict| {
        verdict.mutant = Some(MutantSeen {
            reached: 1,
            differed: 2_000,
        });
    });
    let text = console::render_summary(&evidence, None, false);
    assert!(
        text.contains("reached 1 time, changed behaviour 2,000 times"),
        "{text}"
    );
}

#[test]
fn annotations_are_single_lines_with_the_rerun_command() {
    let mut evidence = run(&invalid_sample());
    evidence.test.name = "a,b:c%\n::error::no".to_owned();
    edit(&mut evidence.verdict, |verdict| {
        verdict.findings[0].sentence = "It lied\r\n::warning::100 % sure".to_owned();
        verdict.harness_errors = (0..20).map(|number| format!("trouble {number}")).collect();
    });

    let annotations = github::render_annotations(&evidence);

    let lines: Vec<&str> = annotations.lines().collect();
    assert_eq!(lines.len(), 10, "{annotations}");
    assert!(
        lines
            .iter()
            .all(|line| line.starts_with("::error title=a%2Cb%3Ac%25")),
        "{annotations}"
    );
    assert!(
        lines.iter().all(|line| line.contains("%0ARerun: perjury test")),
        "{annotations}"
    );
    assert!(!annotations.contains('\r'), "{annotations:?}");
}

#[test]
fn a_valid_run_has_no_annotations_and_an_unknown_verdict_warns() {
    let mut evidence = run(&Sample {
        operations: 300,
        ..Sample::default()
    });
    assert_eq!(github::render_annotations(&evidence), "");
    edit(&mut evidence.verdict, |verdict| {
        verdict.findings[0].verdict = perjury_core::Verdict::Unknown;
    });
    assert!(github::render_annotations(&evidence).starts_with("::warning title="));
    evidence.verdict = None;
    assert!(github::render_annotations(&evidence).starts_with("::error title="));
}

#[test]
fn a_trace_has_every_operation_and_fault_within_the_run() {
    let evidence = run(&invalid_sample());
    let mut out = Vec::new();
    trace::write(&evidence, &mut out).expect("it is written");

    let events: Vec<serde_json::Value> = serde_json::from_slice(&out).expect("it is JSON");

    let events_of = |group: &str, phase: &str| {
        let group = events
            .iter()
            .find(|event| event["name"] == "process_name" && event["args"]["name"] == group)
            .expect("it has a name");
        let within = |event: &&serde_json::Value| event["ph"] == phase && event["pid"] == group["pid"];
        events.iter().filter(within).count()
    };
    assert_eq!(events_of("clients", "X"), evidence.history.operations.len());
    // Faults overlap, so each has a beginning and an end of its own.
    assert_eq!(events_of("faults", "b"), evidence.faults.len());
    assert_eq!(events_of("faults", "e"), evidence.faults.len());
    assert!(events_of("nodes", "X") >= usize::from(evidence.test.nodes));
    let end = evidence.end() as f64 / 1e3 + 1.0;
    for event in events.iter().filter(|event| event["ph"] == "X") {
        let from = event["ts"].as_f64().expect("a time");
        let lasts = event["dur"].as_f64().expect("a duration");
        assert!(from >= 0.0 && lasts >= 0.0 && from + lasts <= end, "{event}");
    }
}

#[test]
fn a_long_sentence_is_printed_once() {
    for evidence in [run(&invalid_sample()), samples::invariant_broken()] {
        let verdict = evidence.verdict.as_ref().expect("a verdict");
        let finding = verdict.violation().expect("a violation");
        let text = console::render_summary(&evidence, None, false);
        // A headline may be split between two sentences.
        for sentence in finding.sentence.split(". ") {
            assert_eq!(text.matches(sentence).count(), 1, "{text}");
        }
        let last = finding.witnesses[0].story.last().expect("a story");
        let clients = evidence.test.concurrency as u64;
        let mut renamed = last.clone();
        // The longest numbers first, since short ones are their prefixes.
        for process in (0..1_000).rev() {
            renamed = renamed.replace(
                &format!("process {process}"),
                &format!("client {}", process % clients),
            );
        }
        assert_eq!(text.matches(&renamed).count(), 1, "{renamed}\n{text}");
    }
}

#[test]
fn an_invariant_violation_is_shown_with_the_nodes_traces() {
    let evidence = samples::invariant_broken();
    let trace = "3.214 s  n4: BecameLeader { term: 4 }";
    let text = console::render_summary(&evidence, None, false);
    assert!(
        text.contains("✗ invalid protocol invariants: counterexample from the nodes' traces"),
        "{text}"
    );
    assert!(text.contains(trace), "{text}");
    let xml = junit::render(&evidence);
    assert_eq!(counts(&xml), [1, 0, 0]);
    assert!(xml.contains(trace), "{xml}");
    assert!(github::render_summary(&evidence).contains("BecameLeader"));
}

#[test]
fn the_headline_is_not_repeated_below() {
    let mut evidence = run(&Sample {
        operations: 500,
        ..Sample::default()
    });
    edit(&mut evidence.verdict, |verdict| {
        verdict.outcome = RunOutcome::HarnessFailed;
        verdict.harness_errors = vec!["the first trouble".to_owned(), "the second trouble".to_owned()];
        verdict.coverage.missing = vec!["too few reads".to_owned()];
    });
    let text = console::render_summary(&evidence, None, false);
    for once in ["the first trouble", "the second trouble", "too few reads"] {
        assert_eq!(text.matches(once).count(), 1, "{once}: {text}");
    }
    edit(&mut evidence.verdict, |verdict| {
        verdict.outcome = RunOutcome::Unknown;
        verdict.harness_errors.clear();
    });
    assert_eq!(
        console::render_summary(&evidence, None, false)
            .matches("too few reads")
            .count(),
        1
    );
}

#[test]
fn the_log_of_a_dead_node_is_readable_below_the_headline() {
    let mut evidence = run(&Sample {
        operations: 300,
        ..Sample::default()
    });
    edit(&mut evidence.verdict, |verdict| {
        verdict.outcome = RunOutcome::Invalid;
        verdict.system_failures = vec![SystemFailure {
            at: 7,
            kind: None,
            signature: None,
            former_signature: None,
            node: None,
            reason: "n5 died\nits last lines:\nstarted\r\n\nout of memory".to_owned(),
        }];
    });
    let text = console::render_summary(&evidence, None, false);
    assert!(text.starts_with("✗ INVALID  n5 died.\n"), "{text}");
    assert!(
        text.contains("      its last lines:\n      started\n      \n      out of memory\n"),
        "{text}"
    );
}
