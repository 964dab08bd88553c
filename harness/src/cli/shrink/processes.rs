//! `perjury shrink` for a run on real processes: its options and output.

use std::io::Write;
use std::time::Duration;

use perjury_checker::words::sanitize_lines;
use perjury_engine::repeat::{program_invocation, shell_quote};
use perjury_engine::{Event, Events, Rerun};
use perjury_external::{credentials, systems};
use perjury_results::file_kinds::{PLAN, REGRESSION};
use perjury_results::{Evidence, OutputFile, RunFolder, bug_report, plural};
use perjury_runner::exit;
use perjury_search::shrink::{self, Case, Options, Shrunk};
use perjury_search::{Launcher, default_jobs, regression};
use perjury_system_file::SystemFile;

use super::ShrinkArgs;
use crate::cli::child::Children;
use crate::cli::interrupt::InterruptGuard;
use crate::cli::{CommandError, Outcome, options, run_file, stdout};

const DEFAULT_LIMIT: Duration = Duration::from_secs(15 * 60);

/// Shrinks a run. Exits with 0 if the result reproduced the failure, and otherwise with 2.
pub fn shrink(args: &ShrinkArgs, folder: &RunFolder) -> Outcome {
    let evidence = folder.read_evidence()?;
    if shrink::failure_kind(&evidence).is_none() {
        say!(
            "{}: this run has no violation, so there is nothing to shrink",
            folder.path().display()
        );
        return Ok(exit::UNKNOWN);
    }
    let output = args
        .output
        .clone()
        .unwrap_or_else(|| OutputFile::unnamed(folder.path().join(shrink::PLAN_FILE), PLAN));
    if output.path().with_extension("md") == output.path() {
        return Err(CommandError::Usage(
            "--output names the plan, which is JSON; the bug report goes beside it, as .md".to_owned(),
        ));
    }
    let system_file = open_system_file(&evidence, args)?;
    let Some(mut base) = shrink::base_spec(&evidence.test).filter(|spec| spec.rerun == Rerun::Test) else {
        return Err(CommandError::Usage(format!(
            "run {} cannot be shrunk: its faults and load were not chosen by options of `perjury test`",
            evidence.test.id
        )));
    };
    run_file::override_settings(&mut base.settings, &args.settings);
    let mut given = Vec::new();
    if let Some(system_file) = &system_file {
        base = credentials::redact_spec(&base, system_file);
        // A run of an earlier version has stored some settings that are now credentials.
        let values =
            credentials::redacted_settings(&base).filter_map(|name| system_file.settings.get_key_value(name));
        given.extend(values.map(|(name, value)| (name.clone(), value.clone())));
    }
    given.extend_from_slice(&args.settings);
    let options = Options {
        regression: regression_file(args, folder)?,
        base,
        kind: args.kind.clone(),
        credentials: given,
        store: args.store.dir.clone(),
        output,
        jobs: args.jobs.unwrap_or_else(|| default_jobs(system_file.as_ref())),
        limit: args.limit.unwrap_or(DEFAULT_LIMIT),
    };
    let children = Children::new(options::test_defaults()?.check_limit);
    let _armed = InterruptGuard::new({
        let children = children.clone();
        move || {
            say!("interrupted: keeping the smallest case found so far");
            children.interrupt();
        }
    })?;
    let events = Events::new(|event| {
        if let Event::Note(line) = event {
            say!("{line}");
        }
    });
    let shrunk = shrink::shrink(&evidence, &options, &children, &events)?;
    let code = report(&shrunk, &evidence, &options, args.json)?;
    let lacks_file = args.regression.is_some() && shrunk.proof.is_none();
    Ok(if lacks_file { exit::UNKNOWN } else { code })
}

fn regression_file(args: &ShrinkArgs, run: &RunFolder) -> Result<OutputFile, CommandError> {
    let default = match (&args.regression, &args.output) {
        // `regress` finds the files of a folder by that extension.
        (Some(file), _)
            if file
                .path()
                .extension()
                .is_none_or(|extension| extension != "json") =>
        {
            return Err(CommandError::usage("--regression must name a .json file"));
        }
        (Some(file), _) => return Ok(file.clone()),
        (None, Some(output)) => {
            let path = output.path().with_extension(regression::DEFAULT_FILE);
            // Users edit regression files, and nothing shows whether they have.
            if path.exists() {
                return Err(CommandError::Usage(format!(
                    "{} already exists\nhint: move it away, or name it with --regression to replace it",
                    path.display()
                )));
            }
            path
        }
        (None, None) => run.path().join(regression::DEFAULT_FILE),
    };
    Ok(OutputFile::unnamed(default, REGRESSION))
}

/// Prints the result, and returns the exit code.
fn report(shrunk: &Shrunk, original: &Evidence, options: &Options, as_json: bool) -> Outcome {
    let Shrunk {
        kind,
        runs,
        hits,
        tries,
        kept,
        command,
        ..
    } = shrunk;
    let (mut out, plan) = (stdout::lock(), options.output.path());
    let Some(text_file) = &shrunk.bug_report else {
        say!(
            "the failure did not recur; the earlier result in {} is unchanged",
            plan.display()
        );
        if as_json {
            let json = serde_json::json!({
                "property": kind, "runs": runs, "reproduced": hits, "tries": tries, "file": null,
            });
            writeln!(out, "{json}")?;
        }
        return Ok(exit::UNKNOWN);
    };
    if as_json {
        let size = |case: &Case| {
            serde_json::json!({
                "faults": case.fault_ids().len(), "time_limit_ms": case.time_limit_ms, "concurrency": case.concurrency, "keys": case.keys,
            })
        };
        let json = serde_json::json!({
            "property": kind, "before": size(&shrunk.original), "after": size(&shrunk.best), "runs": runs,
            "reproduced": hits, "tries": tries, "file": plan, "bug_report": text_file,
            "folder": kept.as_ref().map(RunFolder::path), "again": command,
            "regression": shrunk.proof.map(|_| options.regression.path()),
        });
        writeln!(out, "{json}")?;
    } else {
        let example = shrunk.example.as_ref().unwrap_or(original);
        let mut lines = bug_report::fault_steps(example);
        lines.extend(bug_report::script(example, kind));
        lines.extend([
            bug_report::headline(example, kind),
            format!("reproduced: {}", shrunk.rate()),
        ]);
        lines.extend(shrunk.control.as_ref().map(|control| {
            format!(
                "without faults: {} of {} of {:.1} s{}",
                control.hits,
                plural(control.tries as u64, "run"),
                control.time_limit_ms as f64 / 1e3,
                if control.hits > 0 {
                    ", so no fault is needed"
                } else {
                    ""
                }
            )
        }));
        lines.push(format!("plan: {}", plan.display()));
        lines.push(format!("bug report: {}", text_file.display()));
        lines.extend(
            kept.iter()
                .map(|folder| format!("report: {}", folder.report_path().display())),
        );
        lines.push(format!("rerun: {command}"));
        if let Some(proof) = shrunk.proof {
            let file = options.regression.path().display().to_string();
            lines.push(format!("regression file: {file}"));
            let withheld =
                credentials::redacted_settings(&options.base).map(|name| format!(" --set {name}=VALUE"));
            let withheld = String::from_iter(withheld);
            lines.push(format!(
                "prove a fix in {} (about {}): {} {}{withheld}",
                plural(proof.runs.into(), "run"),
                regression::describe_wait(proof.time),
                program_invocation("regress"),
                shell_quote(&file)
            ));
        }
        writeln!(out, "{}", sanitize_lines(&lines.join("\n")))?;
    }
    let is_reproduced = shrunk.example.is_some() && (*hits > 0 || *tries == 0);
    Ok(if is_reproduced { exit::VALID } else { exit::UNKNOWN })
}

/// The current system file, if the run has one. Fails if it or a credential is missing.
fn open_system_file(evidence: &Evidence, args: &ShrinkArgs) -> Result<Option<SystemFile>, CommandError> {
    let mut test = evidence.test.clone();
    if test.system_file.as_ref().is_none_or(|file| file.embedded) {
        return Ok(None);
    }
    credentials::restore_settings(&mut test, &args.settings)?;
    test.settings.extend(args.settings.iter().cloned());
    let system_file = systems::open(&test.system, &test.settings, true).map_err(|error| {
        CommandError::Usage(format!(
            "{error}\nhint: run `shrink` in the folder in which the test ran"
        ))
    })?;
    if test
        .system_file
        .is_some_and(|stored| !credentials::is_redacted_form(&stored.text, &system_file.text))
    {
        say!(
            "warning: {} has changed since the run; shrinking uses the current file",
            system_file.file
        );
    }
    crate::cli::systems::announce(&system_file)?;
    Ok(Some(system_file))
}
