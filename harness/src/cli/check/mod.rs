//! `perjury check FILE…`: checks external histories and stored runs.

pub mod allocator;
pub mod args;
mod ask;
mod etcd;
mod mapping;
pub mod memory;
pub mod model;
mod output;
mod own_model;
mod progress;
mod questionnaire;
mod record;
pub mod source;
mod stored;
mod transactions;

use std::cell::RefCell;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use perjury_checker::anomaly::{self, Anomaly, Classified};
use perjury_checker::budget::Budget;
use perjury_checker::formats::{FileFormat, Notes, ReadContext, ReadOptions, Reading};
use perjury_checker::judging::results::{Interpreted, Results, Tokens};
use perjury_checker::judging::{self, Declared, Question, ReadAs};
use perjury_checker::quorum::Promise;
use perjury_checker::recorded::abridge_finding;
use perjury_checker::transactions::TransactionModel;
use perjury_checker::words::{abridge, sanitize};
use perjury_checker::{Finding, History, Options, Value, Verdict};
use perjury_engine::checks;
use perjury_results::{RunFolder, TestRecord, VerdictRecord};
use perjury_runner::exit;
use perjury_verdict::responses::Responses;
use perjury_verdict::{Checked, Observations, decide, redecide};
use perjury_workloads::recorded::{Choices, Selection, WorkloadModel};
use perjury_workloads::{Gap, GapKind};

use super::interrupt::{InterruptGuard, exit_with_empty_run, is_interrupted};
use super::{CommandError, Outcome, ci, environments, generals};
use args::CheckArgs;
use mapping::Mapping;
use memory::MemoryMonitor;
use model::Model;
use source::{CheckError, HistorySource};

/// Why a run without observations or a verdict cannot be valid.
const UNFINISHED: &str = "The run has not finished, so its coverage and the health of its nodes are unknown.";

/// Judges each file and run, prints what it proves, and ends with the worst verdict.
pub fn check(args: &CheckArgs) -> Outcome {
    let mut args = args.clone();
    mapping::read_saved(&mut args)?;
    args.resolve_expectation()?;
    let how = CheckSettings::new(&args)?;
    let is_single = args.files.len() == 1 || args.merge;
    if args.report.is_some() && !is_single {
        return Err(CommandError::Usage(
            "--report takes a single history\nhint: use --store DIR to get a report for each history"
                .to_owned(),
        ));
    }
    allocator::end_as_unknown(args.output.json);
    if is_single {
        return how.check(&args.files[0]);
    }
    let mut codes = Vec::new();
    for (place, file) in args.files.iter().enumerate() {
        if !args.output.json {
            let space = if place > 0 { "\n" } else { "" };
            writeln!(crate::cli::stdout::lock(), "{space}{}", printable(file))?;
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
    if codes.contains(&exit::VIOLATION) && args.files.iter().all(|file| file.is_file()) {
        say!("hint: each file was checked alone; if they are the clients of one history, add --merge");
    }
    Ok(exit::worst(codes))
}

/// An error may quote the history or the name of a file.
fn abridge_error(error: CommandError) -> CommandError {
    match error {
        CommandError::Usage(why) => CommandError::Usage(abridge(&why)),
        CommandError::Harness(why) => CommandError::Harness(abridge(&why)),
        other => other,
    }
}

/// A path as it is printed.
fn printable(path: &Path) -> String {
    sanitize(&path.to_string_lossy(), usize::MAX)
}

/// How histories are judged.
struct CheckSettings<'a> {
    args: &'a CheckArgs,
    /// The model that `--model` names.
    model: Option<Model>,
    own_model: Option<Arc<perjury_model::Model>>,
    question: Question,
    transactions: transactions::TransactionOptions,
    mapping: Mapping,
    read_options: ReadOptions,
    memory: MemoryMonitor,
    /// That of the current history, which all its interpretations share.
    budget: RefCell<Option<Budget>>,
}

/// The result for one file or run.
#[derive(Default)]
struct FileResult {
    findings: Vec<Finding>,
    anomalies: Vec<Anomaly>,
    /// How a file was read, as far as that was a choice.
    read_as: ReadAs,
    /// The workload whose checks applied, if a header named one.
    workload: Option<String>,
    /// The parts of a file that were not used.
    notes: Notes,
    reading: Reading,
    /// Whether the file was checked without building its history, so that `reading` has none.
    is_streamed: bool,
    run: Option<RunFolder>,
    /// The whole verdict of a run that was checked against its own guarantees.
    verdict: Option<VerdictRecord>,
    took: Duration,
    /// A legal order of transactions, line by line.
    order: Vec<String>,
    /// Whether no model was applied, and what the user can do about that.
    is_unchecked: bool,
    advice: String,
}

impl<'a> CheckSettings<'a> {
    fn new(args: &'a CheckArgs) -> Result<Self, CommandError> {
        let own_model = own_model::load(args)?;
        let model = args
            .model
            .as_deref()
            .or(args.implied_model())
            .filter(|_| own_model.is_none())
            .map(Model::parse)
            .transpose()?;
        let initial = args.initial.as_deref().map(parse_value).transpose()?;
        let operations = own_model.iter().flat_map(|model| model.signatures()).collect();
        let (mapping, mut read_options) = args.mapping.load(args.format.as_deref(), operations)?;
        read_options.has_keys_in_values = own_model.is_some() && args.keys == Some(args::KeysArg::Values);
        Ok(CheckSettings {
            args,
            model,
            own_model,
            transactions: transactions::TransactionOptions::new(args, initial.clone())?,
            question: Question {
                model: match model {
                    Some(Model::Object(model)) => Some(model),
                    _ => None,
                },
                initial,
                nil_read: args.nil_read.map(Into::into),
                keys: args.keys.map(Into::into),
            },
            mapping,
            read_options,
            memory: MemoryMonitor::new(args.memory_limit),
            budget: RefCell::default(),
        })
    }

    fn check(&self, file: &Path) -> Outcome {
        let store = self.args.store.as_deref();
        // A verdict that exists is stored in spite of a signal, which then ends the next file's check.
        let _storing = store.map(|_| InterruptGuard::new(|| {})).transpose()?;
        let checking = store.map(InterruptGuard::without_run).transpose()?;
        if let Some(store) = store.filter(|_| is_interrupted()) {
            exit_with_empty_run(store);
        }
        self.budget.take();
        let is_out_of_memory = || self.memory.is_spent();
        let mut context = ReadContext {
            asks_after_check: true,
            ignores_real_time: self.args.expected() == Promise::Sequential,
            ignores_results: self.results() == Some(Results::Ignore),
            lacks_initial: self.args.initial.is_none(),
            initial: self.question.initial.clone(),
            is_out_of_memory: Some(&is_out_of_memory),
            ..ReadContext::default()
        };
        context.parts.is_declared = self.args.merge;
        let mut advice = String::new();
        let checked = self.find_source(file).and_then(|source| {
            progress::show_during(self.args.check_limit, &self.memory, || {
                let checked = self.check_source(file, &source, &mut context);
                advice = self.ask(&source, &checked, &context)?;
                checked
            })
        });
        drop(checking);
        let mut checked = match checked {
            Ok(checked) => checked,
            Err(CheckError::Format { error, .. }) if context.is_doubt => undecided(
                Reading::default(),
                &format!(
                    "{}: {}",
                    questionnaire::position(&context, error.line),
                    error.problem
                ),
            ),
            Err(CheckError::Format { file, error }) => {
                let message = format!("{}\n{advice}", mapping::rejection(&file, &error, &context));
                return Err(CommandError::usage(message.trim_end()));
            }
            Err(CheckError::Command(error)) => return Err(abridge_error(error)),
            Err(CheckError::Hinted { problem, hint }) => {
                return Err(CommandError::Usage(format!(
                    "{}\nhint: {hint}",
                    abridge(&problem)
                )));
            }
            Err(CheckError::TooLarge) => {
                return self.report(file, too_large(&self.memory)).map_err(abridge_error);
            }
        };
        checked.advice = advice;
        self.report(file, checked).map_err(abridge_error)
    }

    /// Prints a result, stores it if that was asked for, and returns its exit code.
    fn report(&self, file: &Path, mut checked: FileResult) -> Outcome {
        checked.findings.iter_mut().for_each(abridge_finding);
        if let Some(line) = checked.reading.torn {
            say!(
                "{}:{line}: ignored the last line, which is truncated",
                printable(file)
            );
        }
        let mut out = BufWriter::new(crate::cli::stdout::lock());
        output::print_result(&mut out, file, &checked, self.args)?;
        out.flush()?;
        drop(out);
        if !checked.advice.is_empty() {
            say!("{}", checked.advice);
        }
        let verdict = checked.verdict.take().unwrap_or_else(|| {
            let run = Observations::default();
            let history = Checked {
                anomalies: std::mem::take(&mut checked.anomalies),
                ..std::mem::take(&mut checked.findings).into()
            };
            decide(&run, history).to_record(&run, "", checked.took)
        });
        let code = verdict.exit_code;
        allocator::note_exit_code(code);
        let is_asked_for = self.args.store.is_some() || self.args.report.is_some();
        if is_asked_for || ci::is_enabled() {
            match record::store_result(self.args, file, self.with_history(file, checked), verdict) {
                // A proven violation stands even if it cannot be stored, and a job summary never changes the exit code.
                Err(CommandError::Harness(why) | CommandError::Usage(why))
                    if code == exit::VIOLATION || !is_asked_for =>
                {
                    say!("error: {}", abridge(&why));
                }
                kept => kept?,
            }
        } else if self.args.files.len() == 1 {
            // The process is about to end, which frees a large history much faster than dropping it does.
            std::mem::forget(checked);
        }
        Ok(code)
    }

    /// Adds the history that reports show. It is read after the verdict, which therefore never depends on a report.
    fn with_history(&self, file: &Path, mut checked: FileResult) -> FileResult {
        if checked.is_streamed {
            match source::read_files(
                &[file.to_owned()],
                &self.read_options,
                &mut ReadContext::default(),
                &self.memory,
            ) {
                Ok((reading, _)) => checked.reading = reading,
                Err(_) => say!(
                    "{}: the report omits the history, which could not be read in full",
                    printable(file)
                ),
            }
        }
        checked
    }

    fn find_source(&self, file: &Path) -> Result<HistorySource, CheckError> {
        if self.args.merge && self.args.files.len() > 1 {
            return Ok(HistorySource::Parts(self.args.files.clone()));
        }
        let is_plain = self.read_options == ReadOptions::default() && !self.args.in_order;
        let run = source::messaging_run_of(file).filter(|_| self.args.model.is_none());
        match run.or_else(|| source::recorded_run_of(file).filter(|_| is_plain)) {
            Some(run) => Ok(HistorySource::Run(run)),
            None => HistorySource::at_path(file),
        }
    }

    fn check_source(
        &self,
        file: &Path,
        source: &HistorySource,
        context: &mut ReadContext,
    ) -> Result<FileResult, CheckError> {
        if let Some(model) = &self.own_model {
            return self.settle_questions(self.check_own(model, source, context)?, context);
        }
        if let HistorySource::Run(run) = source {
            return self.check_run(run.clone());
        }
        if let HistorySource::Files(files) = source
            && let [file] = &files[..]
            && let Some(checked) = self.check_streaming(file)?
        {
            return Ok(checked);
        }
        let (mut reading, mut notes) = source.read(&self.read_options, context, &self.memory)?;
        if let Some(result) = truncation(&reading) {
            context.draft = None;
            return Ok(result);
        }
        if let Some(report) = notes.etcd.take() {
            return self.check_etcd(file, *report, reading, notes);
        }
        if let Some(in_order) = reading.in_order.take_if(|_| self.args.in_order) {
            reading = *in_order;
        }
        self.settle_questions(self.check_file(reading, notes)?, context)
    }

    /// The header of a history that a run wrote, unless an option asks for another check.
    fn header<'n>(&self, notes: &'n Notes) -> Option<&'n str> {
        let is_overridden = self.model.is_some() || model::model_options(self.args).next().is_some();
        notes.header.as_deref().filter(|_| !is_overridden)
    }

    fn check_file(&self, reading: Reading, notes: Notes) -> Result<FileResult, CheckError> {
        let Some(header) = self.header(&notes) else {
            let checked = ask::doubt_unused_fields(self.check_reading(reading)?, &notes);
            return Ok(FileResult { notes, ..checked });
        };
        let began = Instant::now();
        let checked = perjury_engine::check_by_header(header, &reading.history, &self.build_options());
        let (workload, findings) = checked.map_err(|why| CheckError::Hinted {
            problem: format!(
                "the history's header, the field \"perjury\" of its first event, is invalid: {why}"
            ),
            hint: "if a later version of Perjury wrote it, upgrade; or pass --model".to_owned(),
        })?;
        let (findings, anomalies) = anomaly::unzip(findings);
        Ok(FileResult {
            findings,
            anomalies,
            read_as: ReadAs {
                format: reading.format.map(FileFormat::name),
                ..ReadAs::default()
            },
            workload: Some(workload),
            notes,
            reading,
            took: began.elapsed(),
            ..FileResult::default()
        })
    }

    /// Checks a file of transactions on lists or registers as it is read; none if that is not possible.
    fn check_streaming(&self, file: &PathBuf) -> Result<Option<FileResult>, CheckError> {
        use TransactionModel::{ListAppend, RwRegister};
        let began = Instant::now();
        let named = match self.model {
            None => None,
            Some(Model::Transactions(model @ (ListAppend | RwRegister))) => Some(model),
            Some(_) => return Ok(None),
        };
        let Some((all, format, notes)) =
            transactions::read_streaming(file, &self.read_options, &self.memory)?
        else {
            return Ok(None);
        };
        if self.header(&notes).is_some() {
            return Ok(None);
        }
        let model = named.unwrap_or_else(|| transactions::model_of(&all));
        Model::Transactions(model).reject_unused_options(self.args)?;
        let found = self.transactions.check(model, all, &self.build_budget())?;
        let reading = Reading {
            format: Some(format),
            ..Reading::default()
        };
        Ok(Some(FileResult {
            is_streamed: true,
            notes,
            order: found.order,
            ..self.file_result(Model::Transactions(found.model), found.finding, reading, began)
        }))
    }

    /// Checks a history against the model that was named, or else the one that its operations belong to.
    fn check_reading(&self, reading: Reading) -> Result<FileResult, CheckError> {
        let began = Instant::now();
        if let Some(model) = self.model {
            model.reject_other_history(&reading.history)?;
        }
        let model = match self
            .model
            .map_or_else(|| Model::detect(&reading.history, self.args), Ok)
        {
            Ok(model) => model,
            Err(why) => return Ok(undecided(reading, &why.to_string())),
        };
        model::reject_impossible_expectation(model, &reading.history, self.args)?;
        model.reject_unused_options(self.args)?;
        model::reject_impossible_keys(&reading, self.args)?;
        if !reading.history.has_real_time() && model != Model::Transactions(TransactionModel::RwRegister) {
            return Err(CommandError::Usage(format!(
                "the model {} does not apply to a history without real time; use rw-register",
                model.name()
            ))
            .into());
        }
        Ok(match model {
            Model::Transactions(model) => {
                let found = self
                    .transactions
                    .check_reading(model, &reading, &self.build_budget())?;
                FileResult {
                    order: found.order,
                    ..self.file_result(Model::Transactions(found.model), found.finding, reading, began)
                }
            }
            Model::Workload(workload) => {
                let finding = self.check_workload(workload, &reading)?;
                self.file_result(model, finding, reading, began)
            }
            Model::Object(_) => {
                let declared = Declared {
                    results: self.results(),
                    expected: self.args.expected(),
                };
                match judging::classify(&reading, &self.question, declared, &self.build_options()) {
                    Ok((finding, read_as)) => FileResult {
                        read_as,
                        ..self.file_result(model, finding, reading, began)
                    },
                    Err(why) => undecided(reading, &why.to_string()),
                }
            }
        })
    }

    fn check_workload(&self, model: WorkloadModel, reading: &Reading) -> Result<Classified, CommandError> {
        let initial = match &self.question.initial {
            None => 0,
            Some(Value::Int(initial)) => *initial,
            Some(other) => {
                let problem = format!("--initial {other}: a counter's initial value must be an integer");
                return Err(CommandError::Usage(problem));
            }
        };
        let choices = Choices {
            selection: match (self.args.implied_model(), self.model) {
                (Some(_), _) => Selection::ByGuarantee,
                (None, Some(_)) => Selection::ByName,
                (None, None) => Selection::Detected,
            },
            initial,
            isolation: self
                .args
                .transactions
                .isolation
                .as_ref()
                .and_then(|level| level.parse().ok()),
        };
        let options = self.build_options();
        Ok(judging::check_reading(reading, |reading| {
            let check = |history: &History| model.check(history, choices, &options);
            let tokens = match model {
                _ if !model.interprets_results() => return check(&reading.history),
                WorkloadModel::Fencing => Tokens::Declared,
                _ if choices.selection != Selection::Detected => Tokens::Unchecked,
                _ => judging::inferred_tokens(reading),
            };
            let interpreted = Interpreted::of(&reading.history, self.results(), tokens);
            interpreted.weigh(check(&interpreted.history), &check)
        }))
    }

    /// Checks a stored run against its system's guarantees, unless the options ask for something else.
    fn check_run(&self, run: RunFolder) -> Result<FileResult, CheckError> {
        let record = run.read_test().map_err(CommandError::from)?;
        let has_history = generals::find_protocol(&record.system).is_none();
        let is_as_promised = !record.is_recorded()
            && self.model.is_none()
            && self.args.transactions.isolation.is_none()
            && self.args.expect.is_none();
        self.reject_options_of_files(&record, is_as_promised, has_history)?;
        let (mut reading, notes) = match has_history {
            true => source::read_run(&run, &self.memory)?,
            false => Default::default(),
        };
        let observations = run.observations().map_err(CommandError::from)?;
        let responses = observations
            .as_ref()
            .map(|seen| seen.responses.clone())
            .unwrap_or_default();
        if !is_as_promised {
            let args = stored::restore_options(&record, self.model, self.args.clone());
            let loss = stored::restore_conventions(&record, &mut reading).filter(|_| self.model.is_none());
            let lost_sessions = stored::lost_sessions(&record);
            let mut checked = match loss.or(lost_sessions
                .clone()
                .filter(|_| args.expected() == Promise::Sequential))
            {
                Some(why) => undecided(reading, &why),
                None => CheckSettings::new(&args)?.check_usual_responses(reading, notes, &responses)?,
            };
            if let Some(why) =
                lost_sessions.filter(|_| stored::passes_without_sessions(&run, &checked.findings))
            {
                checked = undecided(checked.reading, &why);
            }
            let run = Some(run);
            return Ok(FileResult { run, ..checked });
        }
        let began = Instant::now();
        let environment = || environments::of_record(&record);
        let mut history = match has_history {
            true => checks::check_run(
                &*environment(),
                &record,
                &reading.history,
                &responses,
                &self.build_options(),
            )?,
            false => Checked::default(),
        };
        let verdict = if let Some(seen) = observations {
            let (read, recorded) = (reading.history.operations.len() as u64, seen.operations);
            if read < recorded {
                let message = format!("the history has only {read} of the run's {recorded} operations");
                history.gaps.push(Gap::new(GapKind::CutShort, message));
            }
            Some(decide(&seen, history.clone()).to_record(&seen, &record.id, began.elapsed()))
        } else {
            let stored = run.verdict().map_err(CommandError::from)?;
            stored.map(|stored| redecide(stored, record.overload.clone(), history.clone()))
        };
        match &verdict {
            Some(verdict) => history.findings.clone_from(&verdict.findings),
            None => history
                .findings
                .push(Finding::new("run", Verdict::Unknown, UNFINISHED.to_owned(), "")),
        }
        let Checked {
            findings, anomalies, ..
        } = history;
        Ok(FileResult {
            findings,
            anomalies,
            notes,
            reading,
            run: Some(run),
            verdict,
            took: began.elapsed(),
            ..FileResult::default()
        })
    }

    /// Checks a run's history as a file. A violation has to remain without the operations that got unusual responses.
    fn check_usual_responses(
        &self,
        reading: Reading,
        notes: Notes,
        responses: &Responses,
    ) -> Result<FileResult, CheckError> {
        let is_invalid =
            |result: &FileResult| result.findings.iter().any(|one| one.verdict == Verdict::Invalid);
        let usual = responses
            .without_doubted(&reading.history)
            .map(|history| Reading {
                history,
                ..reading.clone()
            });
        let all = self.check_file(reading, notes.clone())?;
        let Some(usual) = usual.filter(|_| is_invalid(&all)) else {
            return Ok(all);
        };
        let why = "the violation rests on responses that may be rejections, which the run's observations.json lists";
        Ok(Some(self.check_file(usual, notes)?)
            .filter(is_invalid)
            .unwrap_or_else(|| undecided(all.reading, why)))
    }

    /// Rejects the options that would have no effect on a stored run.
    fn reject_options_of_files(
        &self,
        record: &TestRecord,
        is_as_promised: bool,
        has_history: bool,
    ) -> Result<(), CommandError> {
        let problem = if !has_history && !is_as_promised {
            format!(
                "--model and --isolation do not apply: a run of {} has no client history",
                record.system
            )
        } else if self.args.in_order {
            "--in-order does not apply to a stored run: its events are already ordered".to_owned()
        } else if self
            .read_options
            .format
            .is_some_and(|format| format != FileFormat::Jsonl)
        {
            "--format does not apply to a stored run: its history is always jsonl".to_owned()
        } else if self.read_options.names_fields() {
            "--field and other mappings do not apply to a stored run: its fields are fixed".to_owned()
        } else if let Some(option) = model::model_options(self.args).find(|_| is_as_promised) {
            format!("{option} needs --model: without it, a run is checked against its system's guarantees")
        } else {
            return Ok(());
        };
        Err(CommandError::Usage(problem))
    }

    fn file_result(&self, model: Model, finding: Classified, reading: Reading, began: Instant) -> FileResult {
        FileResult {
            anomalies: finding.anomalies(),
            findings: vec![finding.finding],
            read_as: ReadAs {
                format: reading.format.map(FileFormat::name),
                model: self.model.is_none().then(|| model.name()),
                order: reading.sorted_by.map(|order| order.to_string()),
                time_origin_s: reading.time_origin_s,
                completions_only: reading.completions_only,
                ..ReadAs::default()
            },
            reading,
            took: began.elapsed(),
            ..FileResult::default()
        }
    }

    fn results(&self) -> Option<Results> {
        self.args.results.map(Into::into)
    }

    fn build_options(&self) -> Options {
        Options {
            budget: self.build_budget(),
            linearizations: self.args.witness,
            levels: true,
            ..Options::default()
        }
    }

    /// What one history may cost.
    fn build_budget(&self) -> Budget {
        let memory = self.memory.clone();
        let start = || {
            checks::budget_within(self.args.check_limit)
                .with_bytes(memory.limit)
                .within_memory(memory.limit, move || memory.used_bytes())
        };
        self.budget.borrow_mut().get_or_insert_with(start).clone()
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

/// The result for a history that was not checked.
fn undecided(reading: Reading, why: &str) -> FileResult {
    let finding = Finding::new(
        "history",
        Verdict::Unknown,
        format!("Verdict unknown: {why}."),
        String::new(),
    );
    FileResult {
        findings: vec![finding.with_evidence(reading.history.operations.len() as u64, Vec::new())],
        is_unchecked: true,
        reading,
        ..FileResult::default()
    }
}

/// The result for a truncated file of whole operations. Unlike an event, each is written after others may have seen its effect.
fn truncation(reading: &Reading) -> Option<FileResult> {
    let line = reading
        .torn
        .filter(|_| reading.format == Some(FileFormat::Operations))?;
    let why = format!(
        "the file is truncated at line {line}, so operations are missing; to check the others, remove the partial record and close the list"
    );
    Some(undecided(Reading::default(), &why))
}

fn too_large(memory: &MemoryMonitor) -> FileResult {
    let why = format!(
        "the history needs more than {} MiB of memory; raise --memory-limit",
        memory.limit >> 20
    );
    undecided(Reading::default(), &why)
}
