//! Runs a test, checks it and stores it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use perjury_checker::words::join_with_and;
use perjury_results::{Evidence, NODE_DATA, RunFolder, RunStore, RunWriter, TestRecord, VerdictRecord};
use perjury_runner::{HarnessError, HarnessErrorKind, Summary, exit};
use perjury_verdict::{Observations, decide};
use perjury_workloads::{Gap, GapKind};

use crate::checks;
use crate::environment::{Environment, RunContext};
use crate::error::{Error, Result};
use crate::events::{Event, Events};
use crate::executed::ExecutedTest;
use crate::header::Header;
use crate::load::LoadMonitor;
use crate::log_watcher::LogWatcher;
use crate::notices::NoticeWriter;
use crate::plan::{never_planned, plan, stop_warning};
use crate::spec::TestSpec;

/// How a run is checked, stored and reported. None of it changes what is tested.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// The folder that runs are kept in.
    pub store: PathBuf,
    /// How long the checker may take.
    pub check_limit: Duration,
    /// Where progress is reported.
    pub events: Events,
}

/// A run that was checked and stored.
pub struct StoredRun {
    /// Its folder.
    pub folder: RunFolder,
    /// Everything that its reports show.
    pub evidence: Evidence,
    /// Its verdict and exit code.
    pub summary: Summary,
}

/// Plans a test and runs it.
///
/// # Errors
/// If the spec is invalid, or the run cannot be stored. A cluster that does not start is part of the result.
pub fn run(environment: &mut dyn Environment, spec: &TestSpec, options: &RunOptions) -> Result<StoredRun> {
    let record = plan(environment, spec)?;
    execute(environment, &record, options)
}

/// Runs a planned or stored test.
///
/// # Errors
/// As for [`run`].
pub fn execute(
    environment: &mut dyn Environment,
    planned: &TestRecord,
    options: &RunOptions,
) -> Result<StoredRun> {
    let events = &options.events;
    environment.validate(planned)?;
    let mut record = environment.redact(planned);
    let mut writer = RunStore::at(&options.store).create(&record)?;
    writer.set_header(Header::json_of(environment, planned));
    events.send(Event::Started(&record, environment.introduce(&record).as_deref()));
    if let Some(warning) = stop_warning(environment, planned) {
        events.note(warning);
    }
    for warning in record
        .system_file
        .iter()
        .flat_map(|file| file.machine_limits.warnings())
    {
        events.note(format_args!("warning: {warning}"));
    }
    let began = Instant::now();
    let never = never_planned(planned);
    if !never.is_empty() {
        events.note(format_args!(
            "warning: {} s is too short for every requested fault, so {} will not be injected; raise --time-limit",
            record.time_limit_ms as f64 / 1e3,
            join_with_and(&never)
        ));
    }
    let mut ran = run_cluster(environment, planned, &mut record, &mut writer, options)?;
    // The time limit may have ended the run while its plan waited.
    let was_stopped = ran.finished.interrupted || record.stop_on_violation;
    let missing = never_planned(&record)
        .into_iter()
        .filter(|kind| never.contains(kind) || !was_stopped)
        .map(|kind| format!("no {kind} fault was planned: the time limit is too short"));
    ran.finished
        .coverage
        .add_gaps(missing.map(|message| Gap::new(GapKind::FaultNotPlanned, message)));
    ran.finished.ran_ns = began.elapsed().as_nanos() as u64;
    ran.finished.test.value_size = record.load.value_size.unwrap_or(0);
    // Written first, so that a run whose check is killed can be checked again.
    let observed = writer.write_observations(&ran.finished);

    let checking = Instant::now();
    let check = checks::options_within(options.check_limit);
    // A simulated run may have a workload that its record does not describe in full.
    let checked = if record.environment != "sim" || record.expected.is_some() || record.isolation.is_some() {
        checks::check(environment, &record, &ran.finished.history, &check)?
    } else {
        ran.finished.check(&check)
    };
    let summary = decide(&ran.finished, checked.into());
    let verdict = summary.to_record(&ran.finished, &record.id, checking.elapsed());
    let keep = || -> Result<(RunFolder, Evidence)> {
        observed?;
        if let Some(messages) = &ran.messages {
            writer.write_messages(messages, &verdict)?;
        }
        if let Some(gossip) = &ran.gossip {
            writer.folder().write_gossip(gossip)?;
        }
        for (name, content) in &ran.files {
            let path = writer.folder().path().join(name);
            std::fs::write(&path, content)
                .map_err(|error| Error::Harness(format!("{}: {error}", path.display())))?;
        }
        let folder = writer.finish(&verdict)?;
        let evidence = folder.evidence_with(ran.finished.history)?;
        folder.write_reports(&evidence)?;
        Ok((folder, evidence))
    };
    let (folder, evidence) = keep().map_err(|error| storage_failure(&summary, &error))?;
    if let Some(data) = ran.node_data.filter(|_| summary.exit_code == exit::VIOLATION) {
        let path = folder.path().join(NODE_DATA);
        if let Err(error) = data.copy_to(&path) {
            events.note(format_args!("warning: the nodes' data was not kept: {error}"));
            let _ = std::fs::remove_dir_all(path);
        }
    }
    Ok(StoredRun {
        folder,
        evidence,
        summary,
    })
}

/// Runs the cluster of `planned`, and adds to the stored `record` what only the run can show.
fn run_cluster(
    environment: &mut dyn Environment,
    planned: &TestRecord,
    record: &mut TestRecord,
    writer: &mut RunWriter,
    options: &RunOptions,
) -> Result<ExecutedTest> {
    let events = &options.events;
    let monitor = (record.environment != "sim").then(LoadMonitor::start);
    let logs = writer.folder().path().join("nodes");
    let mut context = RunContext {
        log_watcher: record.is_external().then(|| LogWatcher::start(logs.clone())),
        logs,
        events,
        check_limit: options.check_limit,
        writer: NoticeWriter::new(writer),
        time_zero: Instant::now(),
        full_disk: None,
    };
    let ran = environment.run(planned, &mut context);
    events.send(Event::Stopped);
    let mut ran = ran?;
    if let Some(watcher) = context.log_watcher.take()
        && let Err(error) = watcher.finish(&mut ran.finished.output.reports)
    {
        events.note(format_args!(
            "warning: the times of some log lines were not recorded: {error}"
        ));
    }
    ran.finished.measure_outage();
    if let Some(monitor) = monitor {
        ran.finished.load = monitor.finish(context.time_zero);
        record.overload = ran.finished.overload();
        context.check_disk();
        ran.finished.full_disk = context.full_disk.map(|folder| folder.display().to_string());
        if let Some((plan, main_ms)) = ran.finished.realized.take() {
            (record.plan, record.time_limit_ms) = (plan, main_ms.max(1));
            record.waits.clear();
        }
        for fault in ran
            .finished
            .faults
            .iter()
            .filter(|fault| !fault.effect.points.is_empty())
        {
            record.plan.set_points(fault.id, &fault.effect.points);
        }
        if let Some(file) = &mut record.system_file {
            file.version = ran.system_version.take();
        }
        context.writer.rewrite_record(record);
    }
    let unwritten = context.writer.failed.map(|error| error.to_string());
    ran.finished
        .harness_errors
        .extend(unwritten.map(|message| HarnessError::new(HarnessErrorKind::Storage, message)));
    Ok(ran)
}

/// Stores a history that was checked without running a test, with its reports.
///
/// # Errors
/// If it cannot be written.
pub fn store_history(
    store: &Path,
    test: &TestRecord,
    verdict: &VerdictRecord,
    observations: Option<&Observations>,
    header: Option<String>,
    events: &[perjury_checker::Event],
) -> Result<(RunFolder, Evidence)> {
    let mut writer = RunStore::at(store).create(test)?;
    writer.set_header(header);
    for event in events {
        writer.write_event(event)?;
    }
    if let Some(observations) = observations {
        writer.write_observations(observations)?;
    }
    let folder = writer.finish(verdict)?;
    let evidence = folder.read_evidence()?;
    folder.write_reports(&evidence)?;
    Ok((folder, evidence))
}

/// The error for a run that could not be stored. It keeps the verdict, and the exit code of a violation.
fn storage_failure(summary: &Summary, error: &Error) -> Error {
    let findings = summary.findings.iter().map(|finding| {
        format!(
            "\n{}: {}. {}",
            finding.property, finding.verdict, finding.sentence
        )
    });
    let failures = summary.failures.iter().map(|failure| format!("\n{failure}"));
    let proved: String = findings.chain(failures).collect();
    Error::Unkept {
        code: exit::worst([summary.exit_code, exit::HARNESS]),
        problem: format!("cannot store the run: {error}{proved}"),
    }
}
