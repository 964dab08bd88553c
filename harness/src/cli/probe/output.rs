//! The output of a probe, as text and as JSON.

use std::io::Write;
use std::time::Duration;

use perjury_checker::cap::{Guarantee, Phase, Probed, Served, Stretch};

use super::ProbeRow;
use crate::cli::table;

/// Session guarantees with their abbreviations.
const GUARANTEES: [(Guarantee, &str); 5] = [
    (Guarantee::ReadYourWrites, "RYW"),
    (Guarantee::MonotonicReads, "MR"),
    (Guarantee::MonotonicWrites, "MW"),
    (Guarantee::WritesFollowReads, "WFR"),
    (Guarantee::ConsistentPrefix, "prefix"),
];

impl ProbeRow {
    /// The system, with what is special about it.
    fn name(&self) -> String {
        let settings = self
            .settings
            .iter()
            .map(|(name, value)| format!(" {name}={value}"));
        let mut settings: String = settings.collect();
        if self.nodes != perjury_node::testing::DEFAULT_NODES {
            settings += &format!(", {} nodes", self.nodes);
        }
        if self.isolate {
            settings += ", all isolated";
        }
        match &self.mutant {
            Some(mutant) => format!("{mutant}{settings}"),
            None => format!("{}{settings}", self.system),
        }
    }
}

/// `1.2 ms`.
fn format_time(ns: u64) -> String {
    let rounded = match ns {
        0..10_000_000 => Duration::from_micros(ns.div_ceil(10_000) * 10),
        10_000_000..1_000_000_000 => Duration::from_millis(ns / 1_000_000),
        _ => Duration::from_millis(ns / 100_000_000 * 100),
    };
    let text = format!("{rounded:?}");
    let digits = text.find(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let (number, unit) = text.split_at(digits.unwrap_or(text.len()));
    format!("{number} {unit}")
}

fn format_percent(served: &Served) -> String {
    match served.asked {
        0 => "–".to_owned(),
        _ if served.answered == served.asked => "100 %".to_owned(),
        _ => format!("{:.1} %", (1000.0 * served.share()).floor() / 10.0),
    }
}

fn format_median(served: &Served) -> String {
    match served.answered {
        0 => "–".to_owned(),
        _ => format_time(served.median_ns),
    }
}

fn format_stale(stretch: &Stretch) -> String {
    match stretch.stale {
        0 => "0".to_owned(),
        some => format!("{some}, by up to {}", format_time(stretch.behind_ns)),
    }
}

/// The session guarantees that no session saw broken.
fn describe_sessions(probed: &Probed) -> String {
    let holds = |guarantee| {
        probed
            .sessions
            .iter()
            .all(|session| !session.broken.contains_key(guarantee))
    };
    let held = GUARANTEES.iter().filter(|(guarantee, _)| holds(guarantee));
    let held: Vec<&str> = held.map(|(_, short)| *short).collect();
    match held.len() {
        0 => "none".to_owned(),
        5 => "all".to_owned(),
        _ => held.join(", "),
    }
}

fn describe_agreement(probed: &Probed) -> String {
    match probed.fate.agreed_after_ns {
        None => "never".to_owned(),
        Some(0) => "immediately".to_owned(),
        Some(after) => format_time(after),
    }
}

/// One line of a table for each.
pub fn render_table(out: &mut impl Write, rows: &[ProbeRow]) -> std::io::Result<()> {
    let heads = [
        "system",
        "result",
        "majority: reads, writes served",
        "minority: reads, writes served",
        "stale reads during partition",
        "acknowledged writes lost, overwritten by the other side",
        "converged after",
        "session guarantees",
        "healthy latency: read, write",
    ];
    table::print_head(out, &heads)?;
    for row in rows {
        let probed = &row.probed;
        let during = |phase| probed.stretches.iter().filter(move |one| one.phase == phase);
        let served = |stretch: Option<&Stretch>| {
            stretch.map_or(String::new(), |stretch| {
                format!(
                    "{}, {}",
                    format_percent(&stretch.reads),
                    format_percent(&stretch.writes)
                )
            })
        };
        let mut cut = during(Phase::Partitioned);
        let (stale, behind) = during(Phase::Partitioned).fold((0, 0), |(stale, behind), one| {
            (stale + one.stale, one.behind_ns.max(behind))
        });
        let stale = match stale {
            0 => "0".to_owned(),
            some => format!("{some}, by up to {}", format_time(behind)),
        };
        let healthy = during(Phase::Healthy).next();
        let cells = [
            row.name(),
            format!("**{}**", probed.kind),
            served(cut.next()),
            served(cut.next()),
            stale,
            format!("{}, {}", probed.fate.lost, probed.fate.discarded),
            describe_agreement(probed),
            describe_sessions(probed),
            healthy.map_or(String::new(), |one| {
                format!("{}, {}", format_median(&one.reads), format_median(&one.writes))
            }),
        ];
        table::print_row(out, &heads, &cells)?;
    }
    Ok(())
}

/// Everything about one system.
pub fn render_details(out: &mut impl Write, row: &ProbeRow) -> std::io::Result<()> {
    let probed = &row.probed;
    writeln!(out, "{}: {}", row.name(), probed.kind)?;
    writeln!(out, "{}", probed.sentence)?;
    for operation in &probed.operations {
        writeln!(out, "  {operation}")?;
    }
    writeln!(out)?;
    let cells: Vec<[String; 7]> = probed
        .stretches
        .iter()
        .map(|stretch| {
            [
                stretch.phase.to_string(),
                stretch.side.clone(),
                format_percent(&stretch.reads),
                format_median(&stretch.reads),
                format_stale(stretch),
                format_percent(&stretch.writes),
                format_median(&stretch.writes),
            ]
        })
        .collect();
    let heads = [
        "phase",
        "clients of",
        "reads",
        "median",
        "stale",
        "writes",
        "median",
    ];
    let heads = heads.map(str::to_owned);
    let width = |column: usize| {
        let all = std::iter::once(&heads).chain(&cells);
        all.map(|cells| cells[column].chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..heads.len()).map(width).collect();
    for cells in std::iter::once(&heads).chain(&cells) {
        let padded = cells
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:<width$}"));
        let line: Vec<String> = padded.collect();
        writeln!(out, "{}", line.join("  ").trim_end())?;
    }
    let fate = &probed.fate;
    writeln!(out)?;
    write_base(out, probed)?;
    writeln!(
        out,
        "last acknowledged writes to {} keys: {} lost, {} overwritten by the other side, {} read \
         differently at different nodes",
        fate.keys, fate.lost, fate.discarded, fate.differing
    )?;
    writeln!(out)?;
    write_sessions(out, probed)?;
    writeln!(out)?;
    writeln!(out, "rerun: {}", row.command)?;
    writeln!(out, "saved in {}", row.folder.display())
}

/// PACELC and the three parts of BASE.
fn write_base(out: &mut impl Write, probed: &Probed) -> std::io::Result<()> {
    let during = |phase| probed.stretches.iter().filter(move |one| one.phase == phase);
    if let Some(healthy) = during(Phase::Healthy).next() {
        let stale: u64 = during(Phase::Healthy).map(|one| one.stale).sum();
        let (read, write) = (format_median(&healthy.reads), format_median(&healthy.writes));
        writeln!(
            out,
            "while healthy (PACELC): a read took {read}, a write {write}; stale reads: {stale}"
        )?;
    }
    let (mut shares, mut lags) = (Vec::new(), Vec::new());
    for lag in &probed.lags {
        let mut all = Served::default();
        for served in during(lag.phase).flat_map(|one| [one.reads, one.writes]) {
            all.asked += served.asked;
            all.answered += served.answered;
        }
        shares.push(format!("{} {}", lag.phase, format_percent(&all)));
        lags.push(format!(
            "{} {}",
            lag.phase,
            lag.versions.map(|most| most.to_string()).join(" ")
        ));
    }
    writeln!(
        out,
        "basically available (requests served): {}",
        shares.join(", ")
    )?;
    writeln!(
        out,
        "soft state (versions behind, over time): {}",
        lags.join(", ")
    )?;
    writeln!(
        out,
        "eventually consistent (convergence after healing): {}",
        describe_agreement(probed)
    )
}

/// For how many sessions each guarantee held, with an example of the first one that did not.
fn write_sessions(out: &mut impl Write, probed: &Probed) -> std::io::Result<()> {
    let (all, mut shown) = (probed.sessions.len(), false);
    for (guarantee, _) in GUARANTEES {
        let broken: Vec<_> = probed
            .sessions
            .iter()
            .filter_map(|session| session.broken.get(&guarantee))
            .collect();
        writeln!(
            out,
            "{guarantee}: held in {} of {all} sessions",
            all - broken.len()
        )?;
        if let Some(story) = broken.first().filter(|_| !shown) {
            writeln!(out, "  {}", story.join("\n  "))?;
            shown = true;
        }
    }
    Ok(())
}

/// The same for a program.
pub fn render_json(row: &ProbeRow, seed: u64) -> serde_json::Value {
    serde_json::json!({
        "name": row.name(),
        "system": row.system,
        "settings": row.settings,
        "mutant": row.mutant,
        "seed": seed,
        "command": row.command,
        "folder": row.folder,
        "probed": row.probed,
    })
}
