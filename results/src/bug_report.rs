//! A failing run as a Markdown text for the issue tracker of the system under test.

use std::fmt::Write;

use perjury_core::Verdict;

use crate::crash_states::Crashes;
use crate::evidence::Evidence;
use crate::github::escape_markdown;
use crate::{counterexample, words};

const CHECKSUM_START: &str = "\n<!-- perjury shrink ";
const MAX_LINE_CHARS: usize = 500;
const MAX_COUNTEREXAMPLE_LINES: usize = 10;

/// Renders the version, the steps, the expected and the observed behaviour for one kind of failure. `command` reads `plan` from `plan.json`.
pub fn render(evidence: &Evidence, kind: &str, plan: &str, command: &str, rate: &str) -> String {
    let mut out = String::new();
    // Writing to a string cannot fail.
    let _ = write(&mut out, evidence, kind, plan, command, rate);
    out
}

/// Appends a checksum, as a comment, which shows later whether the user has edited the report.
pub fn with_checksum(text: &str) -> String {
    let checksum = xxhash_rust::xxh64::xxh64(text.as_bytes(), 0);
    format!("{text}{CHECKSUM_START}{checksum:016x} -->\n")
}

pub(crate) fn is_unedited(file: &str) -> bool {
    file.rsplit_once(CHECKSUM_START)
        .is_some_and(|(text, _)| with_checksum(text) == file)
}

/// One line about the run's failure of this kind, which need not be its first.
pub fn headline(evidence: &Evidence, kind: &str) -> String {
    describe_secondary(evidence, kind).unwrap_or_else(|| evidence.headline())
}

/// `None` if the run's own headline is about this kind.
fn describe_secondary(evidence: &Evidence, kind: &str) -> Option<String> {
    let failures = evidence.verdict.as_ref()?.failures();
    let is_general = |own: &str| own.split_once(": ").is_some_and(|(general, _)| general == kind);
    match failures
        .iter()
        .position(|one| one.is_named(kind) || is_general(&one.kind))
    {
        Some(0) => None,
        Some(index) => Some(failures[index].description.clone()),
        None => Some(format!("The run shows \"{kind}\" behind another anomaly.")),
    }
}

/// The script of a failure of the workload `table`.
pub fn script(evidence: &Evidence, kind: &str) -> Vec<String> {
    let find = || {
        let verdict = evidence.verdict.as_ref()?;
        let (property, name) = kind.split_once(": ")?;
        let finding = verdict.findings.iter().find(|one| one.property == property)?;
        let index = verdict
            .anomalies
            .iter()
            .filter(|one| one.property == property)
            .position(|one| one.kind.name() == Some(name))?;
        Some(counterexample::script_of(finding, finding.witnesses.get(index)?))
    };
    find().unwrap_or_default()
}

/// One line for each fault, on the clock of the history. For a crash state, they end with its crashes.
pub fn fault_steps(evidence: &Evidence) -> Vec<String> {
    let seconds = |at: u64| at as f64 / 1e9;
    let crashes = evidence.crashes.iter();
    let crashed_at = crashes
        .clone()
        .flat_map(|all| &all.crashes)
        .next()
        .map_or(u64::MAX, |first| first.at_ns);
    let steps = evidence
        .faults
        .iter()
        .filter(|fault| fault.error.is_none() && fault.injected_at < Some(crashed_at))
        .filter_map(|fault| {
            let from = seconds(fault.injected_at?);
            let until = fault.healed_at.map(|at| format!(", until {:.1} s", seconds(at)));
            Some(format!(
                "At {from:.1} s: {}{}.",
                fault.in_words(),
                until.unwrap_or_default()
            ))
        });
    steps.chain(crashes.flat_map(Crashes::describe)).collect()
}

fn write(
    out: &mut String,
    evidence: &Evidence,
    kind: &str,
    plan: &str,
    command: &str,
    rate: &str,
) -> std::fmt::Result {
    let test = &evidence.test;
    let text = |text: &str| escape_markdown(&words::sanitize(text, MAX_LINE_CHARS));
    let file = test.system_file.as_ref();
    let system = text(file.map_or(test.system.as_str(), |file| file.name()));
    writeln!(out, "## {system}: {}\n", text(&headline(evidence, kind)))?;
    let version = match file.map(|file| file.version.as_deref()) {
        Some(Some(version)) => text(version),
        Some(None) => "not recorded; add `version` under `[node]` in the system file".to_owned(),
        None if test.maelstrom => "not recorded".to_owned(),
        None => text(&test.version),
    };
    writeln!(out, "- Version: {version}")?;
    for (name, value) in &test.settings {
        writeln!(out, "- Setting: {}", text(&format!("{name} = {value}")))?;
    }
    writeln!(
        out,
        "- Reproduced: {rate}, with Perjury {}\n\n### Steps\n",
        text(&test.version)
    )?;
    writeln!(
        out,
        "1. Start {}, and run the workload {} with {} for {}.",
        words::plural(test.nodes.into(), "node"),
        text(&test.workload),
        words::plural(test.concurrency as u64, "client"),
        words::duration(test.time_limit_ms.saturating_mul(1_000_000)),
    )?;
    let last = "Heal all faults, and read the final state.".to_owned();
    for (number, step) in (2..).zip(fault_steps(evidence).into_iter().chain([last])) {
        writeln!(out, "{number}. {}", text(&step))?;
    }
    let (secondary, property) = (describe_secondary(evidence, kind), kind.split(": ").next());
    let findings = evidence.verdict.iter().flat_map(|verdict| &verdict.findings);
    let violation = findings
        .filter(|one| one.verdict == Verdict::Invalid)
        .find(|one| secondary.is_none() || Some(&*one.property) == property);
    let expected = match violation {
        Some(finding) => test
            .claim()
            .unwrap_or_else(|| format!("the check \"{}\" passes", finding.property)),
        None => "nodes stop only because of a fault, and serve requests again once it is healed".to_owned(),
    };
    writeln!(
        out,
        "\n### Expected\n\n{}.\n\n### Observed\n",
        text(&words::capitalize(&expected))
    )?;
    // A finding's sentence and first counterexample may be about another of its anomalies.
    let violation = violation.filter(|one| {
        secondary
            .as_ref()
            .is_none_or(|line| *line == words::first_line(&one.sentence))
    });
    writeln!(
        out,
        "{}\n",
        text(&violation.map_or_else(|| headline(evidence, kind), |finding| finding.sentence.clone()))
    )?;
    let story = violation
        .map(|finding| counterexample::counterexample_lines(finding, test))
        .unwrap_or_default();
    let script = script(evidence, kind);
    for line in &script {
        writeln!(out, "    {line}")?;
    }
    for line in story
        .iter()
        .take(MAX_COUNTEREXAMPLE_LINES)
        .filter(|_| script.is_empty())
    {
        writeln!(out, "- {}", text(line))?;
    }
    // Indented code blocks, unlike fenced ones, cannot be closed by their content.
    writeln!(out, "\n### To reproduce\n\nSave this as `plan.json`:\n")?;
    for line in plan.lines() {
        writeln!(out, "    {}", words::sanitize(line, 4_000))?;
    }
    writeln!(out, "\nThen run:\n\n    {}", words::sanitize(command, 4_000))
}
