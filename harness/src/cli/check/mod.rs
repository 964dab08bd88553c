//! `perjury check FILE…`: judges histories that anything recorded, or those of runs.

pub mod args;
pub mod memory;
mod output;
mod record;
pub mod source;
mod transactions;

use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use perjury_checker::budget::Budget;
use perjury_checker::formats::{FileFormat, Reading};
use perjury_checker::judging::{self, Judgement, Question, ReadAs};
use perjury_checker::models::ModelName;
use perjury_checker::{Finding, Options, Value, Verdict};
use perjury_results::{RunFolder, TestRecord, VerdictRecord};
use perjury_runner::exit;

use super::{CommandError, Outcome, checks, ci, generals, verdict};
use args::CheckArgs;
use memory::MemoryMonitor;
use source::{HistorySource, ReadError};

/// Why a run without a stored verdict cannot be valid.
const UNFINISHED: &str = "The run has not finished, so its coverage and the health of its nodes are unknown.";

/// Judges each file and run, prints what it proves, and ends with the worst verdict.
pub fn check(args: &CheckArgs) -> Outcome {
    let how = CheckSettings::new(args)?;
    if args.report.is_some() && args.files.len() > 1 {
        return Err(CommandError::Usage(
            "--report writes one page for one history: --store keeps a run with its report for each"
                .to_owned(),
        ));
    }
    if let [file] = &args.files[..] {
        return how.check(file);
    }
    let mut codes = Vec::new();
    for (place, file) in args.files.iter().enumerate() {
        if !args.json {
            let space = if place > 0 { "\n" } else { "" };
            writeln!(crate::cli::stdout::lock(), "{space}{}", file.display())?;
        }
        codes.push(match how.check(file) {
            Err(CommandError::Usage(why)) => {
                say!("error: {why}");
                exit::USAGE
            }
            Err(CommandError::Harness(why)) => {
                say!("error: {why}");
                exit::HARNESS
            }
            code => code?,
        });
    }
    Ok(exit::worst(codes))
}

/// How histories are judged.
struct CheckSettings<'a> {
    args: &'a CheckArgs,
    question: Question,
    transactions: transactions::TransactionOptions,
    format: Option<FileFormat>,
    memory: MemoryMonitor,
}

/// The result for one file or run.
struct FileResult {
    findings: Vec<Finding>,
    /// How a file was read, as far as that was a choice.
    read_as: ReadAs,
    reading: Reading,
    run: Option<RunFolder>,
    /// The whole verdict of a run that was checked against its own guarantees.
    verdict: Option<VerdictRecord>,
    took: Duration,
    /// A legal order of transactions, line by line.
    order: Vec<String>,
}

impl<'a> CheckSettings<'a> {
    fn new(args: &'a CheckArgs) -> Result<Self, CommandError> {
        fn parse_name<T: std::str::FromStr>(name: Option<&String>) -> Result<Option<T>, CommandError>
        where
            T::Err: std::fmt::Display,
        {
            name.map(|name| name.parse())
                .transpose()
                .map_err(|error: T::Err| CommandError::Usage(error.to_string()))
        }
        let transactions = transactions::TransactionOptions::new(args)?;
        let other = args.model.as_ref().filter(|_| transactions.model.is_none());
        Ok(CheckSettings {
            args,
            transactions,
            question: Question {
                model: parse_name::<ModelName>(other)?,
                initial: args.initial.as_deref().map(parse_value).transpose()?,
                nil_read: args.nil_read.map(Into::into),
                keys: args.keys.map(Into::into),
            },
            format: parse_name(args.format.as_ref())?,
            memory: MemoryMonitor::new(args.memory_limit),
        })
    }

    fn check(&self, file: &Path) -> Outcome {
        let judged = match self.judge(HistorySource::at_path(file)?) {
            Ok(judged) => judged,
            Err(ReadError::Trouble(trouble)) => return Err(trouble),
            Err(ReadError::TooLarge) => too_large(&self.memory),
        };
        if let Some(line) = judged.reading.torn {
            say!(
                "{}:{line}: the last line is cut short and was ignored",
                file.display()
            );
        }
        let mut out = BufWriter::new(crate::cli::stdout::lock());
        output::print_judgement(&mut out, file, &judged, self.args)?;
        out.flush()?;
        drop(out);
        let code = match &judged.verdict {
            Some(verdict) => verdict.exit_code,
            None => exit::worst(judged.findings.iter().map(verdict::exit_code_of)),
        };
        if self.needs_history() {
            match record::store_judgement(self.args, file, judged, code) {
                // A proven violation stands even if it cannot be stored.
                Err(CommandError::Harness(why)) if code == exit::VIOLATION => say!("error: {why}"),
                kept => kept?,
            }
        }
        Ok(code)
    }

    /// Whether somebody wants more than the verdict, which takes the whole history.
    fn needs_history(&self) -> bool {
        self.args.store.is_some() || self.args.report.is_some() || ci::is_enabled()
    }

    fn judge(&self, source: HistorySource) -> Result<FileResult, ReadError> {
        let began = Instant::now();
        let witness = self.args.witness;
        if let HistorySource::Files(files) = &source
            && let ([file], false) = (&files[..], self.needs_history())
            && let Some((found, format)) =
                self.transactions
                    .judge_file(file, self.format, witness, &self.memory)?
        {
            let reading = Reading {
                format: Some(format),
                ..Reading::default()
            };
            return Ok(self.transaction_result(found, reading, None, began));
        }
        let (run, reading) = match source {
            HistorySource::Run(run) => {
                let reading = source::read_run(&run, &self.memory)?;
                (Some(run), reading)
            }
            HistorySource::Files(files) => {
                let mut reading = source::read_files(&files, self.format, &self.memory)?;
                if let Some(in_order) = reading.in_order.take_if(|_| self.args.in_order) {
                    reading = *in_order;
                }
                (None, reading)
            }
        };
        let record = match &run {
            Some(run) if self.question.model.is_none() => Some(run.read_test().map_err(CommandError::from)?),
            _ => None,
        };
        let promised = record.filter(|record| !record.is_recorded());
        let asked = self.transactions.model.is_some() || self.transactions.level.is_some();
        if promised.is_none() || asked {
            let began = Instant::now();
            if let Some(found) = self.transactions.judge_reading(&reading, witness)? {
                return Ok(self.transaction_result(found, reading, run, began));
            }
        }
        let options = Options {
            budget: self.build_budget(),
            linearizations: self.args.witness,
            levels: true,
            ..Options::default()
        };
        let began = Instant::now();
        let mut verdict = None;
        let (findings, read_as) = match promised.zip(run.as_ref()) {
            Some((record, run)) => {
                let mut findings = self.judge_as_promised(&record, &reading, &options)?;
                match run.verdict().map_err(CommandError::from)? {
                    Some(stored) => {
                        let rechecked = verdict.insert(verdict::recheck(stored, findings));
                        findings = rechecked.findings.clone();
                    }
                    None => findings.push(Finding::new(
                        "run",
                        Verdict::Unknown,
                        UNFINISHED.to_owned(),
                        String::new(),
                    )),
                }
                (findings, ReadAs::default())
            }
            None => match judging::judge(&reading, &self.question, &options) {
                Ok(Judgement { finding, read_as }) => (vec![finding], read_as),
                Err(why) => (vec![undecided(&reading, &why.to_string())], ReadAs::default()),
            },
        };
        Ok(FileResult {
            findings,
            read_as,
            reading,
            run,
            verdict,
            took: began.elapsed(),
            order: Vec::new(),
        })
    }

    /// What was found out about transactions.
    fn transaction_result(
        &self,
        found: transactions::TransactionResult,
        reading: Reading,
        run: Option<RunFolder>,
        began: Instant,
    ) -> FileResult {
        FileResult {
            findings: vec![found.finding],
            read_as: ReadAs {
                format: reading.format.map(FileFormat::name),
                model: (self.transactions.model != Some(found.model)).then(|| found.model.name()),
                order: reading.sorted_by.map(|order| order.to_string()),
                time_origin_s: reading.time_origin_s,
                completions_only: reading.completions_only,
                ..ReadAs::default()
            },
            reading,
            run,
            verdict: None,
            took: began.elapsed(),
            order: found.order,
        }
    }

    /// What one history may cost.
    fn build_budget(&self) -> Budget {
        let memory = self.memory.clone();
        let usual = budget_within(self.args.check_limit);
        let bytes = usual.bytes.min(memory.limit);
        usual
            .with_bytes(bytes)
            .within_memory(memory.limit, move || memory.used_bytes())
    }

    /// Judges a run's history by what its system promised to the clients of its workload.
    fn judge_as_promised(
        &self,
        record: &TestRecord,
        reading: &Reading,
        options: &Options,
    ) -> Result<Vec<Finding>, CommandError> {
        if self.args.initial.is_some() || self.args.nil_read.is_some() {
            return Err(CommandError::Usage(
                "--initial and --nil-read need --model: without it, a run is checked against what its system promised"
                    .to_owned(),
            ));
        }
        if generals::find_protocol(&record.system).is_some() {
            // Generals have no clients and no history.
            return Ok(Vec::new());
        }
        checks::judge(record, &reading.history, options)
    }
}

/// A value as it is given on a command line. What begins as JSON does is meant as JSON.
fn parse_value(text: &str) -> Result<Value, CommandError> {
    match serde_json::from_str(text) {
        Ok(value) => Ok(value),
        Err(error) if text.trim_start().starts_with(['{', '[', '"']) => Err(CommandError::Usage(format!(
            "--initial {text}: invalid JSON: {error}"
        ))),
        Err(_) => Ok(Value::from(text)),
    }
}

/// The default budget, spent after `limit`.
pub fn budget_within(limit: Duration) -> Budget {
    let began = Instant::now();
    Budget::default().within(limit, move || began.elapsed())
}

/// A history that was not judged.
fn undecided(reading: &Reading, why: &str) -> Finding {
    Finding::new(
        "history",
        Verdict::Unknown,
        format!("Not decided: {why}."),
        String::new(),
    )
    .with_evidence(reading.history.operations.len() as u64, Vec::new())
}

fn too_large(memory: &MemoryMonitor) -> FileResult {
    let reading = Reading::default();
    let why = format!(
        "the history does not fit into {} MiB of memory; --memory-limit allows more",
        memory.limit >> 20
    );
    FileResult {
        findings: vec![undecided(&reading, &why)],
        read_as: ReadAs::default(),
        reading,
        run: None,
        verdict: None,
        took: Duration::ZERO,
        order: Vec::new(),
    }
}
