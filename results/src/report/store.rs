//! The pages of `perjury serve`: the lists of hunts and runs, a comparison of two runs, and the detection matrix.

use std::path::Path;

use askama::Template;
use perjury_verdict::{RunOutcome, VerdictRecord};

use super::hunt;
use super::page::{STYLE, render_page, security_policy};
use super::tables::{Table, setup_rows, verdict_rows};
use crate::evidence::Evidence;
use crate::folder::RunState;
use crate::headline::Badge;
use crate::hunt::HuntFolder;
use crate::store::{ListedRun, RunStore};
use crate::{StoreError, headline, words};

const SCRIPT: &str = include_str!("../../assets/store.js");

/// The most runs that are listed.
const MAX_RUNS: usize = 5_000;
/// The most hunts that are listed.
const MAX_HUNTS: usize = 100;
/// The maximum length of a cell.
const MAX_CELL_CHARS: usize = 200;

#[derive(Template)]
#[template(path = "store.html")]
struct StorePage {
    policy: String,
    style: &'static str,
    script: &'static str,
    root: String,
    has_matrix: bool,
    hunts: Vec<HuntRow>,
    rows: Vec<RunRow>,
}

#[derive(Template)]
#[template(path = "sheet.html")]
struct Sheet {
    policy: String,
    style: &'static str,
    script: &'static str,
    title: String,
    note: String,
    table: Table,
}

struct HuntRow {
    id: String,
    badge: Badge,
    word: &'static str,
    conclusion: String,
    failures: String,
    system: String,
    duration: String,
    started: String,
}

#[derive(Default)]
struct RunRow {
    id: String,
    class: &'static str,
    mark: &'static str,
    word: String,
    /// Failures sort before passes.
    rank: u8,
    failures: String,
    headline: String,
    build: String,
    name: String,
    system: String,
    workload: String,
    faults: String,
    mutant: String,
    environment: String,
    duration: String,
    duration_ns: u64,
    seed: String,
    started: String,
}

fn own_policy() -> String {
    security_policy(SCRIPT, "'self'")
}

/// Renders the list of hunts, and the list of runs, which can be sorted, filtered and compared.
///
/// # Errors
/// If the store cannot be listed.
pub fn store(store: &RunStore, has_matrix: bool) -> Result<String, StoreError> {
    let rows = store
        .list()?
        .into_iter()
        .take(MAX_RUNS)
        .map(|run| build_row(&run))
        .collect();
    render_page(StorePage {
        policy: own_policy(),
        style: STYLE,
        script: SCRIPT,
        root: words::sanitize(&store.root().display().to_string(), MAX_CELL_CHARS),
        has_matrix,
        hunts: HuntFolder::all(store.root())
            .iter()
            .take(MAX_HUNTS)
            .map(build_hunt_row)
            .collect(),
        rows,
    })
}

fn build_hunt_row(folder: &HuntFolder) -> HuntRow {
    let record = folder.check_for_links().and_then(|()| folder.read());
    let ((badge, word), conclusion) = match &record {
        Ok(record) => {
            let progress = match (record.is_partial, folder.is_live()) {
                (true, Ok(true)) => " (still running)",
                (true, Ok(false)) => " (killed)",
                _ => "",
            };
            (hunt::status(record), format!("{}{progress}", record.conclusion))
        }
        Err(error) => ((Badge::Broken, "unreadable"), error.to_string()),
    };
    let record = record.unwrap_or_default();
    let findings = record.findings.iter().filter(|finding| !finding.is_known);
    HuntRow {
        id: words::sanitize(folder.id(), 40),
        badge,
        word,
        conclusion: words::sanitize(&conclusion, MAX_CELL_CHARS),
        failures: join_kinds(findings.map(|finding| &finding.kind)),
        system: words::sanitize(&record.system, MAX_CELL_CHARS),
        duration: hunt::elapsed(&record),
        started: hunt::started(folder, "%Y-%m-%d %H:%M:%S"),
    }
}

fn join_kinds<'k>(kinds: impl Iterator<Item = &'k String>) -> String {
    let mut seen = std::collections::BTreeSet::new();
    let kinds: Vec<_> = kinds
        .map(String::as_str)
        .filter(|kind| seen.insert(*kind))
        .collect();
    words::sanitize(&kinds.join("; "), MAX_CELL_CHARS)
}

/// The kinds of failure in a run.
fn describe_failures(verdict: &VerdictRecord) -> String {
    let kinds = verdict.failure_kinds();
    if let ([], Some(error)) = (&kinds[..], verdict.harness_errors.first()) {
        return words::sanitize(&words::first_line(error), MAX_CELL_CHARS);
    }
    // `set` adds nothing to `set: lost write`.
    let is_refined = |kind: &String| kinds.iter().any(|other| other.starts_with(&format!("{kind}: ")));
    join_kinds(kinds.iter().filter(|kind| !is_refined(kind)))
}

fn build_row(run: &ListedRun) -> RunRow {
    let mut row = RunRow {
        id: words::sanitize(&run.id, 40),
        ..RunRow::default()
    };
    if let Err(error) = run.folder.check_for_links() {
        (row.class, row.mark, row.rank) = ("broken", "!", 1);
        row.word = "unreadable".to_owned();
        row.name = words::sanitize(&error.to_string(), usize::MAX);
        return row;
    }
    (row.class, row.mark, row.rank, row.word) = match &run.state {
        Ok(state) => {
            let (class, mark, rank) = match state {
                RunState::Finished(RunOutcome::Invalid) => ("invalid", "✗", 0),
                RunState::Finished(RunOutcome::HarnessFailed) | RunState::Killed => ("broken", "!", 1),
                RunState::Finished(RunOutcome::Unknown | RunOutcome::Interrupted) => ("unknown", "?", 2),
                RunState::Running => ("unknown", "…", 3),
                RunState::Finished(RunOutcome::Valid) => ("valid", "✓", 4),
            };
            (class, mark, rank, state.word().to_owned())
        }
        Err(error) => (
            "broken",
            "!",
            1,
            words::sanitize(&format!("unreadable: {error}"), MAX_CELL_CHARS),
        ),
    };
    match &run.test {
        Ok(test) => {
            row.name = words::sanitize(&test.name, MAX_CELL_CHARS);
            row.system = words::sanitize(&test.system, MAX_CELL_CHARS);
            row.workload = words::sanitize(&test.workload, MAX_CELL_CHARS);
            let faults = if test.nemesis.is_empty() {
                Vec::from_iter(test.plan.kinds()).join(", ")
            } else {
                test.nemesis.join(", ")
            };
            row.faults = words::sanitize(&faults, MAX_CELL_CHARS);
            row.build = test.build().unwrap_or_default();
            row.mutant = words::sanitize(test.mutant.as_deref().unwrap_or_default(), MAX_CELL_CHARS);
            row.environment = words::sanitize(&test.environment, MAX_CELL_CHARS);
            row.seed = test.seed.to_string();
            row.started = test.started_at.strftime("%Y-%m-%d %H:%M:%S").to_string();
        }
        Err(error) => row.name = words::sanitize(&format!("unreadable: {error}"), MAX_CELL_CHARS),
    }
    if let Ok(Some(verdict)) = run.folder.verdict() {
        row.failures = describe_failures(&verdict);
        if let Some((failure, test)) = verdict.failures().first().zip(run.test.as_ref().ok()) {
            row.headline = words::sanitize(
                &crate::names::rename_processes(&failure.description, test),
                MAX_CELL_CHARS,
            );
        }
        row.duration_ns = verdict.ran_ns;
        row.duration = words::duration(verdict.ran_ns);
    }
    row
}

/// Renders the verdicts, statistics and configurations of two runs side by side, with the differences marked.
///
/// # Errors
/// If the template cannot be rendered. That is a bug; no input can cause it.
pub fn compare(one: &Evidence, other: &Evidence) -> Result<String, StoreError> {
    let mut rows: Vec<[String; 3]> = vec![
        ["verdict".to_owned(), word(one), word(other)],
        [
            "summary".to_owned(),
            headline::Headline::of(one).line,
            headline::Headline::of(other).line,
        ],
    ];
    let side = |evidence: &Evidence| -> Vec<(String, String)> {
        let checked = verdict_rows(evidence)
            .into_iter()
            .map(|row| (row.name, format!("{} {}: {}", row.mark, row.word, row.sentence)));
        let facts = setup_rows(evidence)
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value));
        let recovered = evidence
            .verdict
            .as_ref()
            .and_then(|verdict: &VerdictRecord| verdict.recovery.as_ref()?.slowest_ns())
            .map(|slowest| ("slowest recovery".to_owned(), words::duration(slowest)));
        checked.chain(recovered).chain(facts).collect()
    };
    let (left, right) = (side(one), side(other));
    let mut names: Vec<&String> = Vec::new();
    for (name, _) in left.iter().chain(&right) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    for name in names {
        let of = |side: &[(String, String)]| {
            let values: Vec<&str> = side
                .iter()
                .filter(|(known, _)| known == name)
                .map(|(_, value)| &**value)
                .collect();
            if values.is_empty() {
                "–".to_owned()
            } else {
                values.join("; ")
            }
        };
        rows.push([name.clone(), of(&left), of(&right)]);
    }
    let table = Table {
        heads: vec![
            "item".to_owned(),
            words::sanitize(&one.test.id, 40),
            words::sanitize(&other.test.id, 40),
            "comparison".to_owned(),
        ],
        rows: rows
            .into_iter()
            .map(|[name, a, b]| {
                let same = if a == b { "same" } else { "≠ differs" };
                vec![name, a, b, same.to_owned()]
            })
            .collect(),
    };
    render_page(Sheet {
        policy: own_policy(),
        style: STYLE,
        script: SCRIPT,
        title: format!(
            "{} and {}",
            words::sanitize(&one.test.id, 40),
            words::sanitize(&other.test.id, 40)
        ),
        note: "Two runs side by side.".to_owned(),
        table,
    })
}

fn word(evidence: &Evidence) -> String {
    format!(
        "{} {}",
        headline::Badge::of(evidence).mark(),
        headline::word(evidence)
    )
}

/// Renders the detection matrix from the output of `perjury matrix --json`, which has one JSON object per mutant.
///
/// # Errors
/// If a line is not a JSON object. The error has the line number.
pub fn render_matrix(lines: &str) -> Result<String, StoreError> {
    let mut heads: Vec<String> = Vec::new();
    let mut objects = Vec::new();
    for (number, line) in (1..)
        .zip(lines.lines())
        .filter(|(_, line)| !line.trim().is_empty())
    {
        let object: serde_json::Map<String, serde_json::Value> =
            serde_json::from_str(line).map_err(|error| {
                StoreError::new(
                    Path::new("the detection matrix"),
                    format!("line {number} is not a JSON object: {error}"),
                    "expected the output of `perjury matrix --json`",
                )
            })?;
        for name in object.keys() {
            if !heads.contains(name) {
                heads.push(name.clone());
            }
        }
        objects.push(object);
    }
    // The columns that identify a mutant come first.
    heads.sort_by_key(|head| !matches!(head.as_str(), "mutant" | "name"));
    let cell = |value: Option<&serde_json::Value>| match value {
        None | Some(serde_json::Value::Null) => "–".to_owned(),
        Some(serde_json::Value::String(text)) => words::sanitize(text, MAX_CELL_CHARS),
        Some(other) => words::sanitize(&other.to_string(), MAX_CELL_CHARS),
    };
    let rows: Vec<Vec<String>> = objects
        .iter()
        .map(|object| heads.iter().map(|head| cell(object.get(head))).collect())
        .collect();
    let note = format!("{}, one per row.", words::plural(rows.len() as u64, "mutant"));
    matrix_of(&heads, rows, note)
}

/// Renders the detection matrix from table cells and a caption.
///
/// # Errors
/// If the template cannot be rendered.
pub fn matrix_of(
    heads: &[impl AsRef<str>],
    rows: Vec<Vec<String>>,
    note: String,
) -> Result<String, StoreError> {
    render_page(Sheet {
        policy: own_policy(),
        style: STYLE,
        script: SCRIPT,
        title: "Detection matrix".to_owned(),
        note,
        table: Table {
            heads: heads
                .iter()
                .map(|head| words::sanitize(head.as_ref(), 60))
                .collect(),
            rows,
        },
    })
}
