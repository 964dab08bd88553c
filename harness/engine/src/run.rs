//! Runs a test, checks it and stores it.

use perjury_core::words::join_with_and;
use perjury_results::{RunOutcome, RunStore, RunWriter, TestRecord};
use perjury_runner::{HarnessError, HarnessErrorKind, Notice};
use perjury_runtime::Instant;
use perjury_workloads::{Gap, GapKind, ReducedLoad};

use crate::crash_states;
use crate::early_warning::EarlyWarning;
use crate::environment::{Environment, RunContext};
use crate::error::Result;
use crate::events::Event;
use crate::executed::ExecutedTest;
use crate::header::Header;
use crate::notices::NoticeWriter;
use crate::plan::{never_planned, plan, stop_warning};
use crate::spec::TestSpec;
use crate::stored::{self, Decision, RunOptions, StoredRun};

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
    if let Some(file) = &mut record.system_file {
        file.build = environment.build_id(planned);
    }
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
    // Written first, so that a run whose check is killed can be checked again. A recording lacks its crash states so far.
    let mut observed = match ran.recording {
        Some(_) => writer.flush(),
        None => writer.write_observations(&ran.finished),
    };
    // Redaction must not change the workload that checks the history.
    let unredacted = TestRecord {
        system_file: planned.system_file.clone(),
        settings: planned.settings.clone(),
        ..record.clone()
    };
    let mut decision = Decision::new(environment, &unredacted, &ran.finished, options)?;
    if events.interrupted_at().is_some() && !ran.finished.interrupted {
        ran.finished.interrupted = true;
        observed = writer.write_observations(&ran.finished);
        decision = decision.update(&record, &ran.finished);
    }
    if let Some(recording) = ran.recording.take() {
        if matches!(decision.summary.outcome, RunOutcome::Valid | RunOutcome::Unknown)
            && let Some(finding) = crash_states::search(
                environment,
                planned,
                (&mut ran, &decision.verdict),
                &recording,
                options,
            )?
        {
            // If this fails, so does storing the finding, which keeps the verdict.
            let _ = std::fs::remove_dir_all(writer.folder().path());
            return crash_states::store_finding(environment, record, finding, options);
        }
        observed = writer.write_observations(&ran.finished);
        decision = decision.update(&record, &ran.finished);
    }
    stored::store(
        observed.map(|()| writer).map_err(Into::into),
        ran,
        decision,
        options,
    )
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
    let logs = writer.folder().path().join("nodes");
    let mut notices = NoticeWriter::new(writer);
    let mut write = |notice: &Notice| notices.write_notice(notice);
    let mut context = RunContext::new(record, logs, events, options.check_limit, &mut write);
    context.early_warning = EarlyWarning::of(planned, events, || {
        crate::checks::workload_of(environment, planned)
            .ok()?
            .online_checker()
    });
    let ran = environment.run(planned, &mut context);
    events.send(Event::Stopped);
    let mut ran = ran?;
    context.finish(record, &mut ran.finished);
    if record.environment != "sim" {
        record.overload = ran.finished.overload();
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
        store_final_load(record, ran.finished.coverage.reduced_load);
        if let Some(file) = &mut record.system_file {
            file.version = ran.system_version.take();
        }
        notices.rewrite_record(record);
    }
    let unwritten = notices.failed.map(|error| error.to_string());
    ran.finished
        .harness_errors
        .extend(unwritten.map(|message| HarnessError::new(HarnessErrorKind::Storage, message)));
    Ok(ran)
}

/// Makes the load with which a run ended that of its record, so that reruns, replays and shrinking begin with it.
fn store_final_load(record: &mut TestRecord, reduced: Option<ReducedLoad>) {
    let Some(mut spec) = TestSpec::of_record(record).filter(|spec| !spec.default_load.is_none()) else {
        return;
    };
    let ReducedLoad { concurrency, rate } = reduced.unwrap_or_default();
    if let Some(clients) = concurrency {
        record.initial_concurrency = Some(record.concurrency);
        (spec.concurrency, record.concurrency) = (clients.into(), clients as usize);
    }
    spec.rate = rate.map_or(spec.rate, f64::from);
    (record.rate, spec.default_load) = (spec.rate, Default::default());
    spec.store_in(record);
}
