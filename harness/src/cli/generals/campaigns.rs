//! `hunt` and `matrix` for the Byzantine generals: runs many agreements and reports which mutants they detect.

use std::io::Write;
use std::time::{Duration, Instant};

use perjury_generals::mutants::{MUTANTS, Mutant};
use perjury_generals::{AgreementTally, Campaign, MessageKind};
use perjury_nemesis::catalogue::TRAITORS;
use perjury_results::plural;
use perjury_runner::exit;
use perjury_search::hunt::Totals;

use super::{AGREEMENTS, ONLY_ROUNDS, OPTIONS, Protocol, run_once};
use crate::cli::args::{HuntArgs, MatrixArgs};
use crate::cli::interrupt::{InterruptGuard, is_interrupted};
use crate::cli::table::{self, write_page};
use crate::cli::{CommandError, Outcome, ignored, repeat};
use perjury_engine::{Bundled, Target, TestSpec};

/// Agreements of a hunt, where no limit is given.
const DEFAULT_AGREEMENTS: u64 = 100_000;

/// Tries many agreements. What breaks a promise is kept as a run.
pub fn hunt(args: &HuntArgs, protocol: &'static Protocol) -> Outcome {
    ignored::warn(&["jobs", "keep-going"], "all agreements are one run");
    ignored::warn_except(OPTIONS, ONLY_ROUNDS);
    let drawn = &args.drawn;
    let nemesis = match drawn.nemesis.join(",").as_str() {
        // What is drawn where machines fail.
        "swarm" => TRAITORS.to_owned(),
        other => other.to_owned(),
    };
    let otherwise = args.limit.map_or(DEFAULT_AGREEMENTS, |_| 1_000_000_000);
    let agreements = args.runs.unwrap_or(otherwise);
    let mut settings = drawn.settings.clone();
    if settings.iter().any(|(name, _)| name == "agreements") {
        ignored::warn(&["runs"], "--set agreements takes precedence");
    } else {
        settings.push(("agreements".to_owned(), agreements.to_string()));
    }
    let target = Bundled {
        system: protocol.name.to_owned(),
        mutant: drawn.mutant.clone(),
        ..Bundled::default()
    };
    let seed = args.seed.unwrap_or_else(repeat::draw_seed);
    let spec = TestSpec {
        nemesis,
        nodes: drawn.nodes,
        settings,
        ..TestSpec::new(Target::Bundled(target.clone()), seed)
    };
    let test = super::GeneralsTest {
        target,
        spec,
        store: &args.store,
        output: crate::cli::runs::OutputArgs {
            json: args.json,
            verbose: false,
        },
    };
    let (campaign, mutant) = super::campaign(&test, protocol)?;
    let began = Instant::now();
    let over = || args.limit.is_some_and(|limit| began.elapsed() >= limit);
    run_once(&test, protocol, &campaign, mutant, &over, &print_summary)
}

/// Each agreement counts as a run, including those of the exhaustive search.
fn print_summary(tally: &AgreementTally, elapsed: Duration) {
    let totals = Totals {
        runs: tally.agreements,
        failed: tally.failed,
        ..Totals::default()
    };
    say!("{}", totals.summary(elapsed, &plural(tally.messages, "message")));
}

const HEADS: [&str; 7] = [
    "mutant",
    "id",
    "found",
    "generals",
    "first finding",
    "failure rate",
    "exhaustive cases failed",
];

/// Tries the correct protocol and each of its planted bugs, and prints a table.
pub fn matrix_command(args: &MatrixArgs, protocol: &'static Protocol) -> Outcome {
    ignored::warn(
        &["jobs", "store"],
        "this matrix uses one thread and stores no runs",
    );
    ignored::warn_except(
        &[
            "system",
            "only",
            "core",
            "campaigns",
            "runs",
            "seed",
            "page",
            "json",
        ],
        ONLY_ROUNDS,
    );
    let wanted = |mutant: &&Mutant| {
        let name = mutant.info.name;
        mutant.messages == protocol.messages
            && (mutant.info.core || !args.core)
            && (args.only.is_empty() || args.only.iter().any(|part| name.contains(part.as_str())))
    };
    let mutants: Vec<&Mutant> = MUTANTS.iter().filter(wanted).collect();
    if mutants.is_empty() {
        return Err(CommandError::Usage(format!(
            "no mutant of {} matches\nhint: see `perjury list mutants`",
            protocol.name
        )));
    }
    let first = args.seed.unwrap_or_else(repeat::draw_seed);
    say!(
        "mutants: {}, campaigns per mutant: {}, first seed: {first}",
        mutants.len(),
        args.campaigns
    );
    let _armed = InterruptGuard::new(|| say!("interrupted: the table is incomplete"))?;
    let mut out = crate::cli::stdout::lock();
    if !args.json {
        table::print_head(&mut out, &HEADS)?;
    }
    let correct = args.only.is_empty().then_some(None);
    let (mut rows, mut accused, mut missed) = (Vec::new(), false, 0);
    for subject in correct.into_iter().chain(mutants.into_iter().map(Some)) {
        let row = GeneralsRow::of(args, protocol, subject, first);
        if is_interrupted() {
            break;
        }
        accused |= subject.is_none() && row.found > 0;
        missed += u32::from(subject.is_some() && row.found == 0);
        if args.json {
            writeln!(out, "{}", row.to_json())?;
        } else {
            table::print_row(&mut out, &HEADS, &row.cells())?;
        }
        out.flush()?;
        rows.push(row.cells());
    }
    let note = format!("undetected mutants: {missed}");
    say!("{note}");
    write_page(args.page.as_ref(), &HEADS, rows, note)?;
    Ok(if accused {
        exit::VIOLATION
    } else if is_interrupted() {
        exit::INTERRUPTED
    } else if missed > 0 {
        exit::UNKNOWN
    } else {
        exit::VALID
    })
}

/// The results of the campaigns with one planted bug, or with the correct protocol.
struct GeneralsRow {
    protocol: &'static str,
    mutant: Option<&'static Mutant>,
    generals: (u16, usize),
    campaigns: u32,
    found: u32,
    agreements: u64,
    failed: u64,
    finding: String,
    /// Agreements with that finding.
    with_finding: u64,
    /// Exhaustive cases that failed, and all of them.
    exhaustive: (u64, u64),
}

impl GeneralsRow {
    fn of(args: &MatrixArgs, protocol: &Protocol, mutant: Option<&'static Mutant>, first: u64) -> Self {
        let usual = match protocol.messages {
            MessageKind::Oral => (7, 2),
            MessageKind::Signed => (5, 2),
        };
        let generals = mutant.map_or(usual, |mutant| (mutant.generals, mutant.traitors));
        let mut row = GeneralsRow {
            protocol: protocol.name,
            mutant,
            generals,
            campaigns: args.campaigns,
            found: 0,
            agreements: 0,
            failed: 0,
            finding: String::new(),
            with_finding: 0,
            exhaustive: (0, 0),
        };
        for campaign in 0..args.campaigns {
            let campaign = Campaign {
                messages: protocol.messages,
                generals: generals.0,
                traitors: generals.1,
                vector: false,
                strategies: Vec::new(),
                agreements: args.runs.unwrap_or(AGREEMENTS),
                mutation: mutant.map(|mutant| mutant.mutation),
                seed: first.wrapping_add(u64::from(campaign)),
            };
            row.add(&campaign.run(&is_interrupted));
        }
        row
    }

    fn add(&mut self, tally: &AgreementTally) {
        self.found += u32::from(tally.failed > 0);
        self.agreements += tally.agreements;
        self.failed += tally.failed;
        if let Some(broken) = tally.broken.first().filter(|_| self.finding.is_empty()) {
            self.finding = broken.condition.name().to_owned();
        }
        let same = tally
            .broken
            .iter()
            .find(|broken| broken.condition.name() == self.finding);
        self.with_finding += same.map_or(0, |broken| broken.times);
        self.exhaustive = (tally.exhausted_failed, tally.exhausted);
    }

    fn name(&self) -> String {
        match self.mutant {
            Some(mutant) => mutant.info.name.to_owned(),
            None => format!("correct {}", self.protocol),
        }
    }

    fn cells(&self) -> Vec<String> {
        let core = self.mutant.is_some_and(|mutant| mutant.info.core);
        let (generals, traitors) = self.generals;
        vec![
            format!("`{}`{}", self.name(), if core { " ★" } else { "" }),
            self.mutant.map_or("", |mutant| mutant.info.id).to_owned(),
            format!("{} of {}", self.found, self.campaigns),
            format!("{generals} ({traitors} Byzantine)"),
            self.finding.clone(),
            format!(
                "{:.2} %",
                100.0 * self.with_finding as f64 / self.agreements.max(1) as f64
            ),
            match self.exhaustive {
                (_, 0) => String::new(),
                (failed, all) => format!("{failed} of {all}"),
            },
        ]
    }

    fn to_json(&self) -> serde_json::Value {
        serde_json::json!({
            "system": self.protocol,
            "mutant": self.mutant.map(|mutant| mutant.info.name),
            "id": self.mutant.map(|mutant| mutant.info.id),
            "campaigns": self.campaigns,
            "found": self.found,
            "generals": self.generals.0,
            "traitors": self.generals.1,
            "agreements": self.agreements,
            "failed": self.failed,
            "finding": self.finding,
            "with_finding": self.with_finding,
            "exhaustive_failed": self.exhaustive.0,
            "exhaustive": self.exhaustive.1,
        })
    }
}
