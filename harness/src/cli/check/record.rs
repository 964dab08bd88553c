//! The files that `check` writes: a stored run, a report, and CI output.

use std::path::Path;
use std::time::Duration;

use perjury_checker::words::sanitize;
use perjury_results::{Evidence, TestRecord, Timestamp, VerdictRecord, report, run_id};
use perjury_runner::exit;

use super::args::CheckArgs;
use super::stored::{self, name_of};
use super::{FileResult, printable};
use crate::cli::{CommandError, ci, repeat};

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
            settings: stored::settings(args, &reading, verdict.exit_code == exit::UNKNOWN),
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
            responses: Default::default(),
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
    if let Some(file) = &args.report {
        file.write(
            report::render(&evidence)
                .map_err(CommandError::harness)?
                .as_bytes(),
        )?;
        say!("report: {}", printable(file.path()));
    }
    if let Some(store) = &args.store {
        let (folder, _) = perjury_engine::store_history(
            store,
            &evidence.test,
            &verdict,
            run.as_ref(),
            notes.header,
            &evidence.history.into_events(),
        )?;
        say!("saved in {}", printable(folder.path()));
    }
    Ok(())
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
    let mut line = repeat::program_invocation("check");
    for file in if args.merge {
        args.files.clone()
    } else {
        vec![file.to_owned()]
    } {
        line += &format!(" {}", repeat::shell_quote(&file.display().to_string()));
    }
    if args.merge {
        line += " --merge";
    }
    let mut add = |name: &str, value: Option<String>| {
        if let Some(value) = value {
            line += &format!(" --{name} {}", repeat::shell_quote(&value));
        }
    };
    add("model", args.model.clone());
    add("expect", args.expect.map(|one| one.to_string()));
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
