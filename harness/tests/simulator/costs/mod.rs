//! Measures the cost of each commit scheme under each kind of fault, with five nodes and eight clients. The first node
//! coordinates. The results depend only on the seeds.

use std::collections::BTreeMap;
use std::str::FromStr;

use perjury_core::{Function, Outcome, Verdict, commitment};
use perjury_nemesis::{Nemesis, Options as Planning, plan, stream};
use perjury_runner::Options;
use perjury_simulator::{RunOptions, Setup, run};

const SECONDS: u64 = 10;

/// Each scheme's label, system and setting.
pub const SCHEMES: &[(&str, &str, &str)] = &[
    ("2PC", "2pc", ""),
    ("3PC with quorums", "3pc", ""),
    ("3PC as in the textbook", "3pc", "quorum=off"),
    ("TCC", "tcc", ""),
    ("Saga", "saga", ""),
    ("Outbox", "outbox", ""),
    ("Transactional messages", "mq", ""),
];

pub const FAULTS: &[&str] = &["none", "kill", "pause", "partition", "packets", "disk-crash"];

fn setup(system: &str, setting: &str, nemesis: &str, seed: u64) -> Setup {
    let options = Options {
        nodes: 5,
        concurrency: 8,
        rate: 100.0,
        time_limit_ms: 1_000 * SECONDS,
        seed,
        ..Options::default()
    };
    let workload = if ["outbox", "mq"].contains(&system) {
        "orders"
    } else {
        "commit"
    };
    let mut setup = Setup::new(system, workload, options);
    if let Some((name, value)) = setting.split_once('=') {
        setup.settings.insert(name.to_owned(), value.to_owned());
    }
    let nemesis = Nemesis::from_str(nemesis).expect("a nemesis");
    let planning = Planning::new(5, 1_000 * SECONDS);
    setup.plan = plan(&nemesis, &planning, &mut stream(seed, "nemesis")).expect("a plan");
    setup
}

/// One row of the table: the totals of a scheme under a fault.
#[derive(Default)]
pub struct Line {
    done: u64,
    messages: u64,
    fsyncs: u64,
    /// How long in-doubt participants held their row locks, in milliseconds.
    held_ms: Vec<u64>,
    /// The longest time from the first to the last step of a transaction, in nanoseconds.
    longest_ns: u64,
    /// Transactions that a client saw partially applied.
    half_done: u64,
    /// Runs that violated a guarantee.
    pub broken: u64,
}

/// Runs a scheme under a fault, with seeds 1 to `runs`.
pub fn observe(system: &str, setting: &str, nemesis: &str, runs: u64) -> Line {
    let mut line = Line::default();
    for seed in 1..=runs {
        let wanted = RunOptions {
            invariants: false,
            messages: true,
            transcript: Some((0, u64::MAX)),
            ..RunOptions::default()
        };
        let outcome = run(&setup(system, setting, nemesis, seed), &wanted).expect("a valid setup");
        let history = &outcome.finished.history;
        let done = |f: &Function, outcome| *f == Function::Txn && outcome == Outcome::Ok;
        let operations = history.operations.iter();
        line.done += operations
            .filter(|one| done(&one.f, one.completion.outcome))
            .count() as u64;
        line.messages += outcome.packets.0;
        line.fsyncs += outcome.syncs.len() as u64;
        let steps = outcome.transcript.iter().filter_map(|line| line.step());
        line.held_ms
            .extend(steps.filter_map(|step| step.field("held_ms")?.parse::<u64>().ok()));
        let mut began = BTreeMap::new();
        for step in &outcome.transcript {
            if let Some(transaction) = step
                .narration
                .as_ref()
                .and_then(|narration| narration.subject.as_ref())
            {
                let open_ns = step.at_ns - *began.entry(transaction).or_insert(step.at_ns);
                line.longest_ns = line.longest_ns.max(open_ns);
            }
        }
        line.half_done += commitment::half_done(history) as u64;
        let is_invalid = |one: &perjury_core::Finding| one.verdict == Verdict::Invalid;
        line.broken += u64::from(outcome.summary.findings.iter().any(is_invalid));
    }
    line
}

/// The table header.
pub const HEADER: &str = "| scheme | fault | transactions a second | messages each | fsyncs each | \
    longest in doubt | in doubt in all | longest open | seen half done | runs that broke a promise |\n\
    |---|---|---|---|---|---|---|---|---|---|";

impl Line {
    /// Formats the totals as a table row.
    pub fn to_row(&self, name: &str, fault: &str, runs: u64) -> String {
        let each = |count: u64| count as f64 / self.done.max(1) as f64;
        format!(
            "| {name} | {fault} | {:.0} | {:.1} | {:.1} | {:.1} s | {:.1} s | {:.1} s | {} | {} of {runs} |",
            self.done as f64 / (runs * SECONDS) as f64,
            each(self.messages),
            each(self.fsyncs),
            self.held_ms.iter().max().copied().unwrap_or(0) as f64 / 1e3,
            self.held_ms.iter().sum::<u64>() as f64 / 1e3,
            self.longest_ns as f64 / 1e9,
            self.half_done,
            self.broken,
        )
    }
}
