//! The matrix in simulation: each hunt runs seeds until one fails.

use std::io::Write;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use perjury_results::OutputFile;
use perjury_results::plural;
use perjury_runner::{Options, exit};
use perjury_simulator::{FirstFailure, Matrix, MatrixRow, Setup, ViolationKind};
use perjury_systems::registry::System;
use perjury_systems::replica::MutantInfo;

use super::create_writer;
use crate::cli::args::MatrixArgs;
use crate::cli::interrupt::{InterruptGuard, is_interrupted};
use crate::cli::shards::{self, MergeArgs, ShardSet};
use crate::cli::table::{self, write_page};
use crate::cli::{CommandError, Outcome};

/// Hunts in simulation, with invariants and without, and prints a table.
pub fn hunt(args: &MatrixArgs, systems: &[&System], mutants: &[&'static MutantInfo], seed: u64) -> Outcome {
    let _armed = InterruptGuard::new(|| say!("interrupted: waiting for the runs in progress"))?;
    let mut writer = create_writer(args, shards::ShardKind::Matrix, mutants, seed, None)?;
    // Rows are dealt out across systems.
    let mut is_ours = (0..).map(|row| args.part.shard.is_none_or(|shard| shard.contains(row)));
    let mut out = crate::cli::stdout::lock();
    if !args.json {
        table::print_head(&mut out, &HEADS)?;
    }
    let mut rows = Vec::new();
    for system in systems {
        let mut base = Setup::new(
            system.name,
            perjury_node::testing::choices::choose_workload(system.name, None, &<_>::default(), None)?,
            Options::default(),
        );
        base.scheduler = args.scheduler;
        let correct = args.only.is_empty().then_some(None).into_iter();
        let own = mutants.iter().filter(|mutant| system.mutants.contains(mutant));
        let matrix = Matrix {
            base,
            subjects: correct
                .chain(own.copied().map(Some))
                .filter(|_| is_ours.next() == Some(true))
                .collect(),
            campaigns: u64::from(args.campaigns),
            seed,
            runs: args.runs.unwrap_or(u64::MAX),
            budget: args.budget,
            jobs: usize::from(args.jobs),
            hints: !args.no_hints,
            black_box: !args.no_black_box,
        };
        let mut printed = Ok(());
        let hunted = perjury_simulator::matrix(&matrix, &processor_time, &is_interrupted, &mut |row| {
            if let Some(writer) = &mut writer {
                writer.append(row);
            }
            if printed.is_ok() {
                printed = print_row(&mut out, row, args.json);
            }
        });
        rows.extend(hunted.map_err(|error| CommandError::Usage(error.to_string()))?);
        printed?;
    }
    shards::finish(writer, &|| print_conclusion(&rows, args.page.as_ref()))
}

/// Prints the rows of all shards as one table.
pub fn merge(args: &MergeArgs, shards: ShardSet) -> Outcome {
    let rows = shards
        .into_records()
        .map(|record| Ok(record?.1))
        .collect::<Result<Vec<MatrixRow>, CommandError>>()?;
    let mut out = crate::cli::stdout::lock();
    if !args.json {
        table::print_head(&mut out, &HEADS)?;
    }
    for row in &rows {
        print_row(&mut out, row, args.json)?;
    }
    print_conclusion(&rows, args.page.as_ref())
}

/// Prints the summary, writes the page, and chooses the exit code.
fn print_conclusion(rows: &[MatrixRow], page: Option<&OutputFile>) -> Outcome {
    let (correct, mutated): (Vec<&MatrixRow>, Vec<&MatrixRow>) =
        rows.iter().partition(|row| row.mutant.is_none());
    let summary = describe_summary(&mutated);
    for line in &summary {
        say!("{line}");
    }
    let accused = correct
        .iter()
        .any(|row| row.count_found() + row.count_convicted() > 0);
    for row in &correct {
        say!("{}", describe_acquittal(row));
    }
    write_page(
        page,
        &HEADS,
        rows.iter().map(row_cells).collect(),
        summary.join(". "),
    )?;
    Ok(if accused {
        exit::VIOLATION
    } else if is_interrupted() {
        exit::INTERRUPTED
    } else if mutated.iter().all(|row| row.count_found() > 0) {
        exit::VALID
    } else {
        exit::UNKNOWN
    })
}

/// The time that this thread spent on processors.
fn processor_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

const HEADS: [&str; 14] = [
    "mutant",
    "id",
    "found",
    "first detected by",
    "runs",
    "simulated s",
    "CPU s",
    "by history alone",
    "runs",
    "simulated s",
    "CPU s",
    "reached",
    "differed",
    "by schedule",
];

fn print_row(out: &mut impl Write, row: &MatrixRow, json: bool) -> std::io::Result<()> {
    if json {
        serde_json::to_writer(&mut *out, row)?;
        writeln!(out)?;
    } else {
        table::print_row(out, &HEADS, &row_cells(row))?;
    }
    out.flush()
}

/// A row of the table. Where there are two numbers, they are the median and the worst of the campaigns.
fn row_cells(row: &MatrixRow) -> Vec<String> {
    let name = row
        .mutant
        .clone()
        .unwrap_or_else(|| format!("correct {}", row.system));
    let core = if row.core { " ★" } else { "" };
    let campaigns = row.attempts.len();
    let first: Vec<&FirstFailure> = row
        .attempts
        .iter()
        .filter_map(|attempt| attempt.watched.sightings.first())
        .collect();
    let history: Vec<&FirstFailure> = row
        .attempts
        .iter()
        .filter_map(|attempt| attempt.unwatched.first_failure(ViolationKind::History))
        .collect();
    let by: Vec<String> = row
        .properties()
        .into_iter()
        .map(|(property, times)| format!("{property} {times}"))
        .collect();
    let sum = |count: fn(&perjury_simulator::HuntResult) -> u64| -> u64 {
        let hunts = row.attempts.iter();
        hunts
            .map(|attempt| {
                count(if has_black_box(row) {
                    &attempt.unwatched
                } else {
                    &attempt.watched
                })
            })
            .sum()
    };
    let runs = sum(|hunted| hunted.spent.runs);
    let mut cells = vec![
        format!("`{name}`{core}"),
        row.id.clone(),
        format!("{} of {campaigns}", first.len()),
        by.join(", "),
    ];
    cells.extend(cost_cells(&first));
    cells.push(match has_black_box(row) {
        true => format!("{} of {campaigns}", history.len()),
        false => "–".to_owned(),
    });
    cells.extend(cost_cells(&history));
    cells.push(format!("{} of {runs}", sum(|hunted| hunted.reached)));
    cells.push(format!("{} of {runs}", sum(|hunted| hunted.differed)));
    let schedules = row.directed.iter().map(|played| {
        let broken: Vec<&str> = played
            .broken
            .iter()
            .map(|(_, property)| property.as_str())
            .collect();
        let what = if broken.is_empty() {
            "no violation".to_owned()
        } else {
            broken.join(", ")
        };
        format!("{}: {what}", played.schedule)
    });
    cells.push(schedules.collect::<Vec<_>>().join("; "));
    cells
}

fn has_black_box(row: &MatrixRow) -> bool {
    row.attempts
        .iter()
        .any(|attempt| attempt.unwatched.spent.runs > 0)
}

/// Runs, simulated seconds and CPU seconds, as three cells.
fn cost_cells(sightings: &[&FirstFailure]) -> [String; 3] {
    let cell = |digits: usize, number: fn(&FirstFailure) -> f64| {
        let mut numbers: Vec<f64> = sightings.iter().map(|one| number(one)).collect();
        numbers.sort_by(f64::total_cmp);
        match (numbers.get(numbers.len() / 2), numbers.last()) {
            (Some(median), Some(worst)) => format!("{median:.digits$}, {worst:.digits$}"),
            _ => "–".to_owned(),
        }
    };
    [
        cell(0, |one| one.spent.runs as f64),
        cell(0, |one| one.spent.virtual_s),
        cell(2, |one| one.spent.cpu_s),
    ]
}

/// What the rows come to, the core set first.
fn describe_summary(rows: &[&MatrixRow]) -> Vec<String> {
    let core: Vec<&MatrixRow> = rows.iter().copied().filter(|row| row.core).collect();
    [("core set", core), ("total", rows.to_vec())]
        .into_iter()
        .filter(|(_, rows)| !rows.is_empty())
        .map(|(which, rows)| {
            // By chance in nine of ten campaigns at least, and with what schedules show besides.
            let mostly = |holds: &dyn Fn(&perjury_simulator::CampaignResult) -> bool, kind: Option<ViolationKind>| {
                let by_chance = |row: &MatrixRow| {
                    let times = row.attempts.iter().filter(|attempt| holds(attempt)).count();
                    10 * times >= 9 * row.attempts.len()
                };
                let chance = rows.iter().filter(|row| by_chance(row)).count();
                let either = rows.iter().filter(|row| by_chance(row) || row.is_shown_by_schedule(kind));
                (chance, either.count())
            };
            let campaigns = rows.iter().map(|row| row.attempts.len()).max().unwrap_or(0);
            let found = mostly(&|attempt| !attempt.watched.sightings.is_empty(), None);
            let soon = mostly(
                &|attempt| {
                    let first = attempt.watched.sightings.first();
                    first.is_some_and(|first| first.spent.cpu_s <= 10.0)
                },
                None,
            );
            let convicted = mostly(
                &|attempt| attempt.unwatched.first_failure(ViolationKind::History).is_some(),
                Some(ViolationKind::History),
            );
            let detected = format!(
                "{which}: of {}, random search detected {} in at least {} of {campaigns} campaigns, {} of them \
                 within 10 CPU seconds",
                plural(rows.len() as u64, "mutant"),
                found.0,
                (9 * campaigns).div_ceil(10),
                soon.0,
            );
            if !rows.iter().any(|row| has_black_box(row)) {
                return detected;
            }
            format!(
                "{detected}, and {} from the history alone; with scripted schedules, \
                 {} were detected, {} within 10 CPU seconds and {} from the history alone",
                convicted.0, found.1, soon.1, convicted.1,
            )
        })
        .collect()
}

/// What became of the correct system.
fn describe_acquittal(row: &MatrixRow) -> String {
    let hunts = || {
        row.attempts
            .iter()
            .flat_map(|attempt| [&attempt.watched, &attempt.unwatched])
    };
    let runs: u64 = hunts().map(|hunted| hunted.spent.runs).sum();
    let hours = hunts().map(|hunted| hunted.spent.virtual_s).sum::<f64>() / 3_600.0;
    let accused = hunts().filter(|hunted| !hunted.sightings.is_empty()).count();
    let verdict = match accused {
        0 => "no false positives".to_owned(),
        times => format!("FALSE POSITIVES ({times} of the hunts)"),
    };
    format!(
        "correct {}: {verdict} in {}, {hours:.1} simulated hours",
        row.system,
        plural(runs, "run")
    )
}
