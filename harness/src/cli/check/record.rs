//! The files that `check` writes: a stored run, a report, and CI output.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use clap::ValueEnum;
use perjury_checker::formats::{FileFormat, Reading};
use perjury_checker::models::NilRead;
use perjury_checker::words::sanitize;
use perjury_results::{Evidence, TestRecord, Timestamp, VerdictRecord, report, run_id};

use super::args::CheckArgs;
use super::{CheckSettings, FileResult, parse_value, printable};
use crate::cli::{CommandError, ci, repeat};

/// The settings of a stored history.
const INITIAL: &str = "initial";
const NIL_READ: &str = "nil-read";
const GIVEN_NIL_READ: &str = "--nil-read";
const GIVEN_RESULTS: &str = "--results";
const SPLIT_BY_KEY: &str = "split-by-key";

/// Keeps a judged history, as far as that was asked for.
pub fn store_result(
    args: &CheckArgs,
    file: &Path,
    checked: FileResult,
    verdict: VerdictRecord,
) -> Result<(), CommandError> {
    let FileResult {
        reading, notes, run, ..
    } = checked;
    let test = match &run {
        // Of a run, its own record tells what it was.
        Some(run) => {
            let (now, test) = (Timestamp::now(), run.read_test()?);
            TestRecord {
                id: run_id(test.seed, now),
                started_at: now,
                command: rerun_command(args, file),
                ..test
            }
        }
        None => TestRecord {
            settings: conventions(args, &reading),
            ..record(args, file)
        },
    };
    let verdict = verdict.with_id(&test.id);
    let evidence = match &run {
        Some(run) => Evidence {
            test,
            verdict: Some(verdict.clone()),
            ..run.read_evidence()?
        },
        None => Evidence {
            test,
            verdict: Some(verdict.clone()),
            history: reading.history,
            history_problem: None,
            faults: Vec::new(),
            notices: Vec::new(),
            logs: Vec::new(),
            messages: None,
            likelihood: None,
            gossip: None,
            agreement: None,
            crashes: None,
        },
    }
    .with_client_names();
    ci::publish_run(&evidence);
    if let Some(path) = &args.report {
        let harness_error = |why: String| CommandError::Harness(format!("{}: {why}", path.display()));
        let page = report::render(&evidence).map_err(|error| harness_error(error.to_string()))?;
        std::fs::write(path, page).map_err(|error| harness_error(error.to_string()))?;
        say!("report: {}", printable(path));
    }
    if let Some(store) = &args.store {
        let observations = run.map(|run| run.observations()).transpose()?.flatten();
        let (folder, _) = perjury_engine::store_history(
            store,
            &evidence.test,
            &verdict,
            observations.as_ref(),
            notes.header,
            &evidence.history.into_events(),
        )?;
        say!("saved in {}", printable(folder.path()));
    }
    Ok(())
}

/// What a stored history does not say about its file, and a later check needs.
fn conventions(args: &CheckArgs, reading: &Reading) -> BTreeMap<String, String> {
    let initial = args
        .initial
        .clone()
        .or_else(|| serde_json::to_string(reading.initial.as_ref()?).ok());
    let is_absent = reading.nil_read == Some(NilRead::Absent);
    let is_split = reading.format == Some(FileFormat::EtcdOperations);
    let all = [
        (INITIAL, initial),
        (GIVEN_NIL_READ, args.nil_read.and_then(name_of)),
        (GIVEN_RESULTS, args.results.and_then(name_of)),
        (NIL_READ, is_absent.then(|| "absent".to_owned())),
        (SPLIT_BY_KEY, is_split.then(|| "true".to_owned())),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

/// Applies those conventions to a stored history. Returns why it cannot have its file's verdict, if it cannot.
pub fn restore_conventions(test: &TestRecord, reading: &mut Reading) -> Option<String> {
    let settings = test.is_recorded().then_some(&test.settings)?;
    reading.initial = settings.get(INITIAL).and_then(|text| parse_value(text).ok());
    reading.nil_read = settings
        .get(NIL_READ)
        .map(|_| NilRead::Absent)
        .or(reading.nil_read);
    settings.contains_key(SPLIT_BY_KEY).then(|| format!("this run has its etcd report only key by key; pass --model versioned-register, or check the report again: {}", test.command))
}

/// The options of this check, and for the rest those with which the history was stored.
pub fn restore_options<'a>(
    args: &'a CheckArgs,
    test: &TestRecord,
) -> Result<CheckSettings<'a>, CommandError> {
    fn stored<T: ValueEnum>(test: &TestRecord, name: &str) -> Option<T> {
        T::from_str(test.settings.get(name)?, false).ok()
    }
    let mut settings = CheckSettings::new(args)?;
    settings.question.nil_read = args.nil_read.or(stored(test, GIVEN_NIL_READ)).map(Into::into);
    settings.results = args.results.or(stored(test, GIVEN_RESULTS)).map(Into::into);
    Ok(settings)
}

fn name_of(choice: impl ValueEnum) -> Option<String> {
    Some(choice.to_possible_value()?.get_name().to_owned())
}

/// What there is to say of a history from elsewhere: little.
fn record(args: &CheckArgs, file: &Path) -> TestRecord {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let name = if stem == "-" { "history".into() } else { stem };
    TestRecord {
        command: rerun_command(args, file),
        ..perjury_engine::record::of_history(format!("check-{}", sanitize(&name, 200)), args.model.as_deref())
    }
}

/// The command that judges the file again, for a shell.
fn rerun_command(args: &CheckArgs, file: &Path) -> String {
    let mut line = format!(
        "{} {}",
        repeat::program_invocation("check"),
        repeat::shell_quote(&file.display().to_string())
    );
    let mut add = |name: &str, value: Option<String>| {
        if let Some(value) = value {
            line += &format!(" --{name} {}", repeat::shell_quote(&value));
        }
    };
    add("model", args.model.clone());
    add("format", args.format.clone());
    for (name, value) in args.mapping.options() {
        add(name, Some(value));
    }
    add("initial", args.initial.clone());
    add("total", args.transactions.total.clone());
    add("nil-read", args.nil_read.and_then(name_of));
    add("results", args.results.and_then(name_of));
    add("keys", args.keys.and_then(name_of));
    if args.check_limit != Duration::from_secs(60) {
        add("check-limit", Some(repeat::duration_arg(args.check_limit)));
    }
    if let Some(level) = &args.transactions.isolation {
        line += &format!(" --isolation {}", repeat::shell_quote(level));
    }
    if args.transactions.overdrafts {
        line += " --overdrafts";
    }
    if args.in_order {
        line += " --in-order";
    }
    line
}
