//! Runs the checker that a `[workload.NAME]` table names. Its finding is stored with the run, so that `perjury check` never
//! has to run a command from an archive.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use minijinja::context;
use perjury_core::history::final_phase::without_marks;
use perjury_core::words::sanitize;
use perjury_core::{Event, Finding, History, Verdict, Witness};
use perjury_engine::RunContext;
use perjury_engine::event_loop::Interrupter;
use perjury_inject::host::command::{Commands, Output};
use perjury_inject::host::guard::Guard;
use perjury_inject::host::output::MAX_BYTES;
use perjury_inject::host::spawn;
use perjury_runner::{FinishedTest, exit};
use perjury_workloads::{Anomaly, AnomalyKind, Gap, GapKind, signature_of};

use crate::installed;
use perjury_clients::protocol::secrets::Secrets;
use perjury_clients::protocol::without_colours;
use perjury_system_file::{SystemFile, WorkloadTable, split_command};

/// The property of its finding.
const PROPERTY: &str = "own checker";

const MAX_LINES: usize = 40;
const MAX_LINE_CHARS: usize = 400;

/// The lengths, in events, of the prefixes of the history that control runs get.
const CONTROL_LENGTHS: [usize; 3] = [0, 10, 100];

/// How soon a running checker is killed after an interrupt.
const INTERRUPT_POLL: Duration = Duration::from_millis(50);

fn table_of<'d>(system_file: &'d SystemFile, workload: &str) -> Option<&'d WorkloadTable> {
    system_file.workloads.iter().find(|table| table.name == workload)
}

fn command_of(system_file: &SystemFile, table: &WorkloadTable, history: &str) -> Result<Vec<String>, String> {
    let context = context! { history, ..system_file.settings_context() };
    let mut words = split_command(&system_file.render(&table.check, &context)?)?;
    words.extend((!table.check.template.uses("history")).then(|| history.to_owned()));
    Ok(words)
}

/// Checks that the workload's checker, if it has one, can be started after the run.
pub fn validate(system_file: &SystemFile, workload: &str) -> Result<(), String> {
    let Some(table) = table_of(system_file, workload) else {
        return Ok(());
    };
    match &command_of(system_file, table, "")?[0] {
        program if installed::has_program(system_file, program) => Ok(()),
        program => Err(system_file
            .problem_at(
                Some(table.check.line),
                format!("`check` runs {program}, which was not found"),
            )
            .to_string()),
    }
}

/// Runs the file's checker, unless the history lacks the final reads that it relies on.
pub(super) fn run_own_checker(
    system_file: &SystemFile,
    workload: &str,
    finished: &mut FinishedTest,
    context: &RunContext<'_>,
) -> Option<Finding> {
    let table = table_of(system_file, workload)?;
    let needs_final_reads = !table.finals.is_empty() || system_file.own_workload(workload).is_none();
    if needs_final_reads && !finished.has_final_reads {
        let message = "the file's checker was not run, because the final reads are incomplete";
        finished.coverage.add_gaps([Gap::new(GapKind::CutShort, message)]);
        return None;
    }
    let interrupted = Arc::new(AtomicBool::new(false));
    let mut limit = context.check_limit;
    if finished.interrupted {
        // The user is waiting for this check.
        limit = limit.min(perjury_engine::checks::AFTER_INTERRUPT);
    } else {
        let flag = Arc::clone(&interrupted);
        let interrupter = Interrupter::new(move || flag.store(true, Ordering::Relaxed));
        context.events.send(perjury_engine::Event::Running(&interrupter));
    }
    let history = &finished.history;
    let run = |history: &History| {
        run_until(system_file, table, history, limit, &interrupted)
            .unwrap_or_else(|why| (Verdict::Unknown, vec![why]))
    };
    let (mut verdict, mut lines) = run(history);
    if verdict == Verdict::Invalid
        && let Some(certain) = finished.responses.without_ambiguous(history)
        && run(&certain).0 != Verdict::Invalid
    {
        let why = finished
            .responses
            .describe_ambiguity(history, &Default::default());
        (verdict, lines) = (Verdict::Unknown, vec![why]);
    }
    finished.observations.interrupted |= interrupted.load(Ordering::Relaxed);
    let witness =
        (verdict == Verdict::Invalid && lines.len() > 1).then(|| Witness::from_story(lines.clone()));
    let finding = Finding::new(
        PROPERTY,
        verdict,
        lines[0].clone(),
        sanitize(table.check.template.source(), MAX_LINE_CHARS),
    );
    Some(finding.with_evidence(history.operations.len() as u64, witness.into_iter().collect()))
}

/// The kind of violation in the checker's finding. Its headline is the signature.
pub fn anomaly(finding: &Finding) -> Option<Anomaly> {
    (finding.verdict == Verdict::Invalid).then(|| Anomaly {
        property: finding.property.clone(),
        kind: AnomalyKind::OwnCheck,
        signature: Some(signature_of(&finding.sentence)),
    })
}

/// The checker's verdict and at least one line of its output, or why there is no verdict.
pub(super) fn run(
    system_file: &SystemFile,
    table: &WorkloadTable,
    history: &History,
    limit: Duration,
) -> Result<(Verdict, Vec<String>), String> {
    run_until(system_file, table, history, limit, &AtomicBool::new(false))
}

fn run_until(
    system_file: &SystemFile,
    table: &WorkloadTable,
    history: &History,
    limit: Duration,
    interrupted: &AtomicBool,
) -> Result<(Verdict, Vec<String>), String> {
    let (began, events) = (Instant::now(), without_marks(history.clone()).into_events());
    let output =
        execute(system_file, table, &events, limit, interrupted).map_err(|error| match error.kind() {
            io::ErrorKind::Interrupted => "The checker was interrupted.".to_owned(),
            _ => format!("The checker could not be run: {error}."),
        })?;
    let secrets = Secrets::of(system_file, None);
    let lines = |text: &str| -> Vec<String> {
        let text = secrets.redact(&without_colours(text));
        text.lines()
            .filter(|line| !line.trim().is_empty())
            .map(|line| sanitize(line, MAX_LINE_CHARS))
            .collect()
    };
    let mut message = lines(&output.stdout);
    if message.len() > MAX_LINES {
        let more = message.split_off(MAX_LINES).len();
        message.push(format!("… and {more} more lines"));
    }
    let (verdict, default) = match output.code.and_then(|code| u8::try_from(code).ok()) {
        Some(exit::VALID) => (Verdict::Valid, Some("The checker found no violation.")),
        Some(exit::VIOLATION) if !message.is_empty() => {
            let control = |length: usize| {
                let prefix = &events[..length.min(events.len() / 2)];
                execute(
                    system_file,
                    table,
                    prefix,
                    limit.saturating_sub(began.elapsed()),
                    interrupted,
                )
                .ok()
            };
            let controls = CONTROL_LENGTHS.into_iter().filter_map(control);
            if let Some(error) = unexplained_errors(lines(&output.stderr), controls, lines).last() {
                return Err(format!(
                    "The checker may have crashed: it exited with code 1 and wrote \"{error}\" to standard error. To report a \
                     violation, write to standard output only. Its first line there was: {}",
                    message[0]
                ));
            }
            (Verdict::Invalid, None)
        }
        Some(exit::UNKNOWN) => (Verdict::Unknown, None),
        Some(_) => {
            message.clear();
            (Verdict::Unknown, None)
        }
        None if output.is_too_long => {
            return Err(format!(
                "The checker wrote more than the limit of {} MiB.",
                MAX_BYTES >> 20
            ));
        }
        None if !output.timed_out => return Err("The checker was killed by a signal.".to_owned()),
        None => {
            return Err(format!(
                "The checker did not end within {} s (--check-limit).",
                limit.as_secs()
            ));
        }
    };
    message.extend(default.filter(|_| message.is_empty()).map(str::to_owned));
    if message.is_empty() {
        let error = lines(&output.stderr)
            .pop()
            .map(|line| format!(": {line}"))
            .unwrap_or_default();
        return Err(format!(
            "The checker failed with exit code {} and gave no verdict{error}",
            output.code.unwrap_or_default()
        ));
    }
    Ok((verdict, message))
}

/// The lines of standard error that the checker does not also write when it succeeds.
///
/// Many interpreters exit with 1 after an uncaught exception, like a checker that found a violation, and all of them report it on
/// standard error. Control runs, which are made only as needed, distinguish warnings and progress messages from such a report.
fn unexplained_errors(
    mut errors: Vec<String>,
    mut controls: impl Iterator<Item = Output>,
    lines: impl Fn(&str) -> Vec<String>,
) -> Vec<String> {
    while !errors.is_empty()
        && let Some(control) = controls.next()
    {
        if [exit::VALID, exit::UNKNOWN]
            .map(|code| Some(code.into()))
            .contains(&control.code)
        {
            let routine: BTreeSet<String> = lines(&control.stderr)
                .iter()
                .map(|line| signature_of(line))
                .collect();
            errors.retain(|line| !routine.contains(&signature_of(line)));
        }
    }
    errors
}

fn execute(
    system_file: &SystemFile,
    table: &WorkloadTable,
    events: &[Event],
    limit: Duration,
    interrupted: &AtomicBool,
) -> io::Result<Output> {
    let mut guard = Guard::start(None)?;
    let folder = tempfile::Builder::new()
        .prefix("perjury-check-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir()?;
    guard.remove(folder.path());
    let path = folder.path().join("history.jsonl");
    let mut file = BufWriter::new(std::fs::File::create(&path)?);
    let secrets = Secrets::of(system_file, None);
    for mut event in events.iter().cloned() {
        event.value = secrets.unmask(&event.value);
        serde_json::to_writer(&mut file, &event)?;
        file.write_all(b"\n")?;
    }
    file.flush()?;
    let words = command_of(system_file, table, &path.to_string_lossy()).map_err(io::Error::other)?;
    let (sender, output) = mpsc::channel();
    let on_exit = Box::new(move |output| drop(sender.send(output)));
    let mut commands = Commands::default();
    commands.start(
        &words,
        &system_file.folder,
        limit,
        &mut spawn::spawn_survivor,
        on_exit,
    )?;
    while !interrupted.load(Ordering::Relaxed) {
        match output.recv_timeout(INTERRUPT_POLL) {
            Err(RecvTimeoutError::Timeout) => {}
            result => return result.map_err(io::Error::other),
        }
    }
    // Dropping `commands` kills the checker and its descendants.
    Err(io::ErrorKind::Interrupted.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The unexplained lines of standard error, given the exit code and standard error of each control run.
    fn unexplained(stderr: &str, controls: &[(i32, &str)]) -> Vec<String> {
        let lines = |text: &str| text.lines().map(str::to_owned).collect::<Vec<_>>();
        let controls = controls.iter().map(|(code, stderr)| Output {
            code: Some(*code),
            stderr: (*stderr).to_owned(),
            ..Output::default()
        });
        unexplained_errors(lines(stderr), controls, lines)
    }

    #[test]
    fn only_a_control_run_that_succeeds_explains_standard_error() {
        let controls = [(1, "no events"), (0, "read 10 events\nchecking k0")];
        assert!(unexplained("read 900 events\nchecking k1\nchecking k2", &controls).is_empty());
        assert_eq!(
            unexplained("TypeError\nread 900 events", &controls),
            ["TypeError"]
        );
        assert_eq!(unexplained("no events", &controls), ["no events"]);
    }
}
