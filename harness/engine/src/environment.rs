//! The interface between the engine and the environments that run nodes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use perjury_core::quorum::Promise;
use perjury_core::{Finding, History};
use perjury_disk::CrashState;
use perjury_model::Model;
use perjury_nemesis::{FaultSort, Nemesis};
use perjury_results::TestRecord;
use perjury_runner::{Action, FinishedTest, Notice, Phase, Runner};
use perjury_runtime::Instant;
use perjury_verdict::Incident;
use perjury_workloads::Workload;

use crate::early_warning::EarlyWarning;
use crate::error::{Error, Result};
use crate::event_loop::{Interrupter, Step};
use crate::events::{Event, Events};
use crate::executed::ExecutedTest;
use crate::expect::Expectation;
use crate::full_disk;
use crate::limits::LimitWatcher;
use crate::load::LoadMonitor;
use crate::log_watcher::LogWatcher;
use crate::profile::Profile;
use crate::record;
use crate::restart::{Recording, Restart};
use crate::spec::TestSpec;

const NO_CRASH_STATES: &str = "crash states need a system file";

/// Bundled processes, the simulator, an external system or Maelstrom nodes.
///
/// Only [`Environment::describe`] sees the spec. The other methods work from the record, so that a new run and a stored one
/// are run and checked by the same code.
pub trait Environment {
    /// Validates a spec, and fills in the fields of the record that depend on the system: at least `system`, `environment`,
    /// `nodes` and `workload`.
    fn describe(&self, spec: &TestSpec, expected: Expectation, record: &mut TestRecord) -> Result<Profile>;

    /// Those faults of `nemesis` that cannot be injected, each with the reason.
    fn unsupported_faults(&self, record: &TestRecord, nemesis: &Nemesis) -> Result<UnsupportedFaults>;

    /// Checks that the test can run, before anything is started or written.
    fn validate(&self, record: &TestRecord) -> Result<()>;

    /// Starts the cluster, drives the test to its end and stops the cluster. Harness errors are part of the result.
    fn run(&mut self, record: &TestRecord, context: &mut RunContext<'_>) -> Result<ExecutedTest>;

    /// Starts the cluster on the image of a crash, and continues the test from there.
    fn restart(
        &mut self,
        _record: &TestRecord,
        _restart: &Restart<'_>,
        _context: &mut RunContext<'_>,
    ) -> Result<ExecutedTest> {
        Err(Error::usage(NO_CRASH_STATES))
    }

    /// Starts only the programs of one disk on the image of a crash, and returns how they fail.
    fn start_alone(
        &mut self,
        _record: &TestRecord,
        _recording: &Recording,
        _state: &CrashState,
        _disk: usize,
        _logs: &Path,
    ) -> Result<Vec<Incident>> {
        Err(Error::usage(NO_CRASH_STATES))
    }

    /// Signs that the restarts so far have depended on files that no image has. No cluster may be running.
    fn find_outside_state(&mut self) -> Option<String> {
        None
    }

    /// The consistency model that the system declares for single keys.
    fn promise(&self, _record: &TestRecord) -> Promise {
        Promise::Linearizable
    }

    /// Builds the workload, given the options that follow from the record.
    fn workload(
        &self,
        record: &TestRecord,
        options: perjury_workloads::Options,
    ) -> Result<Box<dyn Workload>> {
        perjury_workloads::build(&record.workload, &options).map_err(Error::usage)
    }

    /// The user's model, if the record's workload has one.
    fn model(&self, _record: &TestRecord) -> Option<Arc<Model>> {
        None
    }

    /// The options of the record's workload, with those that the system's settings decide.
    ///
    /// # Errors
    /// If a setting is invalid.
    fn adjust_workload(
        &self,
        _record: &TestRecord,
        options: perjury_workloads::Options,
    ) -> Result<perjury_workloads::Options> {
        Ok(options)
    }

    /// A line that describes what will be checked, if that is not obvious.
    fn introduce(&self, record: &TestRecord) -> Option<String> {
        record::describe_claim(record)
    }

    /// For a history with a violation: a finding that names its likely cause.
    fn explain(&self, _record: &TestRecord, _history: &History) -> Option<Finding> {
        None
    }

    /// A hash of the programs that the test would start now.
    fn build_id(&self, _record: &TestRecord) -> Option<String> {
        None
    }

    /// The record without credentials, as it is stored and shown.
    fn redact(&self, record: &TestRecord) -> TestRecord {
        record.clone()
    }
}

/// Faults that cannot be injected, each with the reason.
pub type UnsupportedFaults = BTreeMap<FaultSort, String>;

/// The faults of `nemesis` for whose kind `reason` returns a reason.
pub fn reject_kinds(nemesis: &Nemesis, reason: impl Fn(&str) -> Option<String>) -> UnsupportedFaults {
    let sorts = nemesis.parts().into_iter();
    sorts
        .filter_map(|sort| Some((sort, reason(sort.kind())?)))
        .collect()
}

/// The context of an environment while it runs a test.
pub struct RunContext<'a> {
    /// Where the nodes' logs go.
    pub logs: PathBuf,
    /// Where progress is reported.
    pub events: &'a Events,
    /// How long a checker may take.
    pub check_limit: Duration,
    store_notice: &'a mut dyn FnMut(&Notice),
    /// Set unless the run is simulated.
    monitor: Option<LoadMonitor>,
    /// The instant from which the runner's times count.
    time_zero: Instant,
    /// Set for external systems in real time.
    log_watcher: Option<LogWatcher>,
    /// Set for processes in real time.
    limit_watcher: Option<LimitWatcher>,
    /// A folder whose file system was full when something failed.
    full_disk: Option<PathBuf>,
    pub(crate) early_warning: EarlyWarning,
}

impl<'a> RunContext<'a> {
    pub(crate) fn new(
        record: &TestRecord,
        logs: PathBuf,
        events: &'a Events,
        check_limit: Duration,
        store_notice: &'a mut dyn FnMut(&Notice),
    ) -> Self {
        RunContext {
            monitor: (record.environment != "sim").then(LoadMonitor::start),
            log_watcher: (record.is_external() && !perjury_runtime::is_simulated())
                .then(|| LogWatcher::start(logs.clone())),
            limit_watcher: (record.environment != "sim" && !perjury_runtime::is_simulated()).then(|| {
                let events = events.clone();
                LimitWatcher::start(logs.clone(), move || {
                    events.interrupt();
                })
            }),
            logs,
            events,
            check_limit,
            store_notice,
            time_zero: Instant::now(),
            full_disk: None,
            early_warning: EarlyWarning::default(),
        }
    }

    /// Adds what was observed outside the cluster. Returns the instant from which the runner's times count.
    pub(crate) fn finish(mut self, record: &TestRecord, finished: &mut FinishedTest) -> Instant {
        if let Some(watcher) = self.log_watcher.take()
            && let Err(error) = watcher.finish(&mut finished.output.reports)
        {
            self.events.note(format_args!(
                "warning: the times of some log lines were not recorded: {error}"
            ));
        }
        if let Some(error) = self.limit_watcher.take().and_then(LimitWatcher::finish) {
            // It is the cause of any others.
            finished.harness_errors.insert(0, error);
        }
        finished.measure_outage();
        finished.test.value_size = record.load.value_size.unwrap_or(0);
        if let Some(monitor) = self.monitor.take() {
            finished.load = monitor.finish(self.time_zero);
            self.check_disk();
            finished.full_disk = self.full_disk.map(|folder| folder.display().to_string());
        }
        self.time_zero
    }

    /// Stores a notice of the runner and reports it.
    pub fn notice(&mut self, notice: &Notice) {
        if let Notice::NodeDied { .. }
        | Notice::HarnessError { .. }
        | Notice::Phase {
            phase: Phase::Done, ..
        } = notice
        {
            self.check_disk();
        }
        (self.store_notice)(notice);
        self.events.send(Event::Notice(notice));
    }

    /// Moves the logs of a cluster that another one replaces to a folder with this name.
    ///
    /// # Errors
    /// If they cannot be moved.
    pub fn set_logs_aside(&mut self, name: &str) -> Result<()> {
        let was_watched = self
            .log_watcher
            .take()
            .map(|watcher| watcher.finish(&mut []))
            .is_some();
        std::fs::rename(&self.logs, self.logs.with_file_name(name))
            .and_then(|()| std::fs::create_dir(&self.logs))
            .map_err(Error::harness)?;
        self.log_watcher = was_watched.then(|| LogWatcher::start(self.logs.clone()));
        Ok(())
    }

    fn check_disk(&mut self) {
        if self.full_disk.is_none() {
            self.full_disk = self.logs.parent().and_then(full_disk::find);
        }
    }

    /// Lets the runner drive a cluster that is up. `run` is the cluster's event loop.
    pub fn drive<T>(
        &mut self,
        mut runner: Runner,
        interrupter: Interrupter,
        run: impl FnOnce(Step<'_>, &mut dyn FnMut(&Notice)) -> T,
    ) -> (FinishedTest, T) {
        self.events.send(Event::Running(&interrupter));
        let (mut watcher, mut time_zero) = (self.log_watcher.as_ref().map(LogWatcher::time_zero), None);
        // The loop's times start at zero, also if the runner continues an earlier run.
        let start_ns = runner.start_ns();
        let (mut warning, events) = (std::mem::take(&mut self.early_warning), self.events);
        let observed = run(
            &mut |now, input, actions| {
                let (now, earlier) = (start_ns + now, actions.len());
                let zero = *time_zero.get_or_insert_with(|| Instant::now() - Duration::from_nanos(now));
                if let Some(watcher) = watcher.take() {
                    // A watcher that has failed reports that when the run ends.
                    let _ = watcher.send(zero.into());
                }
                runner.step(now, input, actions);
                if let Some(note) = runner.take_load_note() {
                    events.note(format_args!("{:>7.2} s  {note}", now as f64 / 1e9));
                }
                for action in &mut actions[earlier..] {
                    match action {
                        Action::Wake(at_ns) => *at_ns = at_ns.saturating_sub(start_ns),
                        Action::Notice(notice) => warning.on_notice(notice, &mut runner, events),
                        _ => {}
                    }
                }
            },
            &mut |notice| self.notice(notice),
        );
        self.time_zero = time_zero.unwrap_or(self.time_zero);
        (runner.finish(), observed)
    }
}
