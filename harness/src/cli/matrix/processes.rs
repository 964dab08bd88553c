//! The matrix on real processes. Each run is a child process.

use std::io::Write;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use perjury_engine::{Bundled, Target, TestSpec};
use perjury_results::OutputFile;
use perjury_results::{RunOutcome, TestRecord, VerdictRecord};
use perjury_runner::exit;
use perjury_search::Launcher;
use perjury_systems::replica::MutantInfo;
use serde::{Deserialize, Serialize};

use super::create_writer;
use crate::cli::args::{MatrixArgs, TestArgs};
use crate::cli::child::Children;
use crate::cli::interrupt::{InterruptGuard, is_interrupted};
use crate::cli::shards::{self, MergeArgs, ShardKind, ShardSet};
use crate::cli::table::{self, write_page};
use crate::cli::{CommandError, Outcome, options, spec};

/// The result of one run.
#[derive(Debug, Serialize, Deserialize)]
struct MatrixCell {
    seed: u64,
    outcome: RunOutcome,
    /// What proved it: a property, or a failure of the system.
    found: Option<String>,
    /// When the evidence was complete, in seconds since the start.
    evidence_s: Option<f64>,
    reached: u64,
    differed: u64,
}

/// The results of one mutant.
#[derive(Debug, Serialize, Deserialize)]
struct MutantRow {
    mutant: String,
    id: String,
    difficulty: String,
    cells: Vec<MatrixCell>,
}

/// Runs every planted bug with its own workload and nemesis, and prints a table. Exits 0 if each was found at least
/// once, 2 if not.
pub fn hunt(args: &MatrixArgs, mutants: &[&'static MutantInfo], first: u64) -> Outcome {
    let defaults = options::test_defaults()?;
    let shared = spec::with_target(&defaults, Target::Bundled(Bundled::default()), first);
    let mut writer = create_writer(args, ShardKind::ProcessMatrix, mutants, first, Some(&shared))?;
    let ours = (0..mutants.len()).filter(|row| args.part.shard.is_none_or(|shard| shard.contains(*row)));
    let mutants: Vec<_> = ours.map(|row| mutants[row]).collect();
    let jobs: Vec<(usize, u64)> = (0..u64::from(args.campaigns))
        .flat_map(|run| (0..mutants.len()).map(move |mutant| (mutant, first.wrapping_add(run))))
        .collect();
    let rows = Mutex::new(mutants.iter().map(build_row).collect::<Vec<_>>());
    let harness_error = Mutex::new(None);
    let next = AtomicUsize::new(0);
    let running = Children::new(defaults.check_limit);
    let told = running.clone();
    let armed = InterruptGuard::new(move || {
        say!(
            "interrupted: healing faults, stopping, and checking the histories so far; press Ctrl-C again to quit at once"
        );
        told.interrupt();
    })?;
    std::thread::scope(|scope| {
        for _ in 0..args.jobs {
            scope.spawn(|| {
                while let Some(&(mutant, seed)) = jobs.get(next.fetch_add(1, Ordering::Relaxed))
                    && !is_interrupted()
                {
                    match run(args, &defaults, mutants[mutant], seed, &running) {
                        // One that was cut short says nothing of what it did not find.
                        Ok(cell) if cell.found.is_none() && is_interrupted() => {}
                        Ok(cell) => {
                            say!("{}", format_line(mutants[mutant], &cell));
                            lock(&rows)[mutant].cells.push(cell);
                        }
                        Err(error) => {
                            next.store(jobs.len(), Ordering::Relaxed);
                            *lock(&harness_error) = Some(error);
                        }
                    }
                }
            });
        }
    });
    drop(armed);
    if let Some(harness_error) = lock(&harness_error).take()
        && !is_interrupted()
    {
        return Err(harness_error);
    }
    let rows = rows
        .into_inner()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    if let Some(writer) = &mut writer {
        rows.iter().for_each(|row| writer.append(row));
    }
    shards::finish(writer, &|| print_conclusion(&rows, args.json, args.page.as_ref()))
}

/// Prints the rows of all shards as one table.
pub fn merge(args: &MergeArgs, shards: ShardSet) -> Outcome {
    let rows = shards
        .into_records()
        .map(|record| Ok(record?.1))
        .collect::<Result<Vec<MutantRow>, CommandError>>()?;
    print_conclusion(&rows, args.json, args.page.as_ref())
}

/// Prints the table and chooses the exit code.
fn print_conclusion(rows: &[MutantRow], json: bool, page: Option<&OutputFile>) -> Outcome {
    print_rows(rows, json, page)?;
    if is_interrupted() {
        return Ok(exit::INTERRUPTED);
    }
    let all = rows
        .iter()
        .all(|row| row.cells.iter().any(|cell| cell.found.is_some()));
    Ok(if all { exit::VALID } else { exit::UNKNOWN })
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn build_row(mutant: &&'static MutantInfo) -> MutantRow {
    MutantRow {
        mutant: mutant.name.to_owned(),
        id: mutant.id.to_owned(),
        difficulty: format!("{:?}", mutant.difficulty).to_lowercase(),
        cells: Vec::new(),
    }
}

fn run(
    args: &MatrixArgs,
    defaults: &TestArgs,
    mutant: &MutantInfo,
    seed: u64,
    running: &Children,
) -> Result<MatrixCell, CommandError> {
    let target = Bundled {
        system: mutant
            .name
            .split_once('/')
            .map_or(mutant.name, |(system, _)| system)
            .to_owned(),
        simulated: false,
        mutant: Some(mutant.name.to_owned()),
        ..spec::bundled(defaults)
    };
    let test = TestSpec {
        workload: Some(mutant.workload.to_owned()),
        nemesis: mutant.nemesis.to_owned(),
        time_limit: Some(args.time_limit),
        interval: Some(args.interval),
        name: Some("matrix".to_owned()),
        ..spec::with_target(defaults, Target::Bundled(target), seed)
    };
    let failed = |error| CommandError::Harness(format!("{} with seed {seed}: {error}", mutant.name));
    let run = running.run(&test, &args.store.dir).map_err(failed)?;
    Ok(build_cell(&run.test, &run.verdict))
}

fn build_cell(test: &TestRecord, verdict: &VerdictRecord) -> MatrixCell {
    let witnesses = verdict.violation().map(|finding| {
        let clients = finding
            .witnesses
            .iter()
            .filter_map(|witness| {
                witness
                    .operations
                    .iter()
                    .filter_map(|operation| operation.completion.at)
                    .max()
            })
            .map(|moment| moment.time)
            .min();
        (
            finding.property.clone(),
            clients.or_else(|| Some(verdict.invariant_violation.as_ref()?.at)),
        )
    });
    let failures = verdict.system_failures.first().map(|failure| {
        let at = Some(failure.at).filter(|at| *at > 0);
        (
            if failure.node.is_some() {
                "node crashed"
            } else {
                "did not recover"
            }
            .to_owned(),
            at,
        )
    });
    let found = witnesses.or(failures);
    let seen = verdict.mutant.unwrap_or_default();
    MatrixCell {
        seed: test.seed,
        outcome: verdict.outcome,
        evidence_s: found.as_ref().and_then(|(_, at)| *at).map(|at| at as f64 / 1e9),
        found: found.map(|(property, _)| property),
        reached: seen.reached,
        differed: seen.differed,
    }
}

fn format_line(mutant: &MutantInfo, cell: &MatrixCell) -> String {
    let found = cell.found.as_deref().unwrap_or("not detected");
    let when = cell
        .evidence_s
        .map_or(String::new(), |seconds| format!(" after {seconds:.1} s"));
    let (seed, reached, differed) = (cell.seed, cell.reached, cell.differed);
    format!(
        "{} seed {seed}: {found}{when}; reached {reached}, differed {differed}",
        mutant.name
    )
}

const HEADS: [&str; 7] = [
    "mutant",
    "id",
    "difficulty",
    "found",
    "detected after",
    "reached",
    "differed",
];

/// A table in Markdown, or an object a line; and a page, if one is wanted.
fn print_rows(rows: &[MutantRow], json: bool, page: Option<&OutputFile>) -> Result<(), CommandError> {
    let mut out = crate::cli::stdout::lock();
    if json {
        for row in rows {
            let json = serde_json::to_string(row).map_err(std::io::Error::from)?;
            writeln!(out, "{json}")?;
        }
    } else {
        table::print_head(&mut out, &HEADS)?;
        for row in rows {
            table::print_row(&mut out, &HEADS, &row_cells(row))?;
        }
    }
    let found = rows
        .iter()
        .filter(|row| row.cells.iter().any(|cell| cell.found.is_some()))
        .count();
    let summary = format!("detected {found} of {} mutants", rows.len());
    say!("{summary}");
    write_page(page, &HEADS, rows.iter().map(row_cells).collect(), summary)
}

/// A row of the table.
fn row_cells(row: &MutantRow) -> Vec<String> {
    let found: Vec<&MatrixCell> = row.cells.iter().filter(|cell| cell.found.is_some()).collect();
    let mut seconds: Vec<f64> = found.iter().filter_map(|cell| cell.evidence_s).collect();
    seconds.sort_by(f64::total_cmp);
    let when = seconds
        .get(seconds.len() / 2)
        .map_or("–".to_owned(), |median| format!("{median:.1} s"));
    let mut how: Vec<&str> = found.iter().filter_map(|cell| cell.found.as_deref()).collect();
    how.sort_unstable();
    how.dedup();
    let how = if how.is_empty() {
        String::new()
    } else {
        format!(" ({})", how.join(", "))
    };
    let sum = |count: fn(&MatrixCell) -> u64| row.cells.iter().map(count).sum::<u64>().to_string();
    vec![
        format!("`{}`", row.mutant),
        row.id.clone(),
        row.difficulty.clone(),
        format!("{} of {}{how}", found.len(), row.cells.len()),
        when,
        sum(|cell| cell.reached),
        sum(|cell| cell.differed),
    ]
}
