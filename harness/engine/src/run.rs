//! Runs a test, checks it and stores it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use perjury_checker::words::join_with_and;
use perjury_checker::{Verdict, anomaly};
use perjury_results::{Evidence, NODE_DATA, RunFolder, RunStore, RunWriter, TestRecord, VerdictRecord};
use perjury_runner::{HarnessError, HarnessErrorKind, Summary, exit};
use perjury_workloads::{Gap, GapKind};

use crate::environment::{Environment, RunContext};
use crate::error::{Error, Result};
use crate::events::{Event, Events};
use crate::executed::ExecutedTest;
use crate::header::Header;
use crate::notices::NoticeWriter;
use crate::overload::{self, LoadMonitor};
use crate::plan::{never_planned, plan, stop_warning};
use crate::spec::TestSpec;
use crate::{checks, full_disk, verdict};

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
    let missing = never_planned(&record)
        .into_iter()
        .filter(|kind| never.contains(kind) || !(ran.finished.interrupted || record.stop_on_violation))
        .map(|kind| format!("no {kind} fault was planned: the time limit is too short"));
    ran.finished
        .coverage
        .add_gaps(missing.map(|message| Gap::new(GapKind::FaultNotPlanned, message)));
    let took = began.elapsed();

    let checking = Instant::now();
    let check = checks::options_within(options.check_limit);
    // A simulated run may have a workload that its record does not describe in full.
    let checked = if record.environment != "sim" || record.expected.is_some() || record.isolation.is_some() {
        checks::check(environment, &record, &ran.finished.history, &check)?
    } else {
        ran.finished.check(&check)
    };
    let (mut findings, anomalies) = anomaly::unzip(checked);
    findings.extend(ran.environment_findings);
    // A replica that has diverged is the cause of its stale reads, so it makes the headline.
    findings.sort_by_key(|finding| {
        finding.property != overload::REPLICA_STATE || finding.verdict != Verdict::Invalid
    });
    let summary = ran.finished.sum_up(findings);
    let mut verdict = verdict::record(&record, &summary, ran.mutant, took, checking.elapsed());
    // The finding may have been dropped because the disk was full.
    verdict.invariant_violation = ran.invariant_violation.filter(|invariant_violation| {
        summary
            .findings
            .iter()
            .any(|finding| finding.property == invariant_violation.property)
    });
    verdict.set_anomalies(&[anomalies, ran.anomalies].concat());
    verdict.details = [ran.output.check().details, ran.data.check().details].concat();
    (verdict.assertions, verdict.log_reports) = (ran.output.assertions(), ran.output.reports());
    let mut signatures = std::collections::BTreeMap::new();
    for failure in &mut verdict.system_failures {
        let known = failure.node.and_then(|node| {
            signatures
                .entry(node)
                .or_insert_with(|| ran.output.crash_signatures(node).into_iter())
                .next()?
        });
        failure.signature = known.or(failure.signature.take());
    }
    verdict.availability = ran.finished.availability.clone();
    if let Some(recovery) = &mut verdict.recovery {
        recovery.accepted_write = ran.finished.accepted_write;
    }
    verdict.elections = ran.elections;
    verdict.predicted_visibility = ran.predicted_visibility;
    let keep = || -> Result<(RunFolder, Evidence)> {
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
    let mut context = RunContext {
        logs: writer.folder().path().join("nodes"),
        events,
        check_limit: options.check_limit,
        writer: NoticeWriter::new(writer),
        deadlines_since: Instant::now(),
        full_disk: None,
    };
    let ran = environment.run(planned, &mut context);
    events.send(Event::Stopped);
    let mut ran = ran?;
    let mut checked = ran.output.check();
    checked.extend(ran.data.check());
    ran.environment_findings.splice(..0, checked.findings);
    ran.anomalies.extend(checked.anomalies);
    ran.finished.coverage.add_gaps(checked.gaps);
    ran.finished.measure_outage();
    if let Some(monitor) = monitor {
        record.overload = monitor.finish(overload::first_deadline(&ran.finished, context.deadlines_since));
        context.check_disk();
        if let Some(folder) = &context.full_disk {
            full_disk::blame_harness(folder, &mut ran);
        }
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
    if let Some(overload) = &record.overload {
        overload::excuse_timeouts(overload, &mut ran.finished, &mut ran.environment_findings);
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
    header: Option<String>,
    events: &[perjury_checker::Event],
) -> Result<(RunFolder, Evidence)> {
    let mut writer = RunStore::at(store).create(test)?;
    writer.set_header(header);
    for event in events {
        writer.write_event(event)?;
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
