//! The interface between the engine and the environments that run nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use perjury_checker::quorum::Promise;
use perjury_checker::{Finding, History};
use perjury_nemesis::{FaultSort, Nemesis};
use perjury_results::TestRecord;
use perjury_runner::{FinishedTest, Notice, Phase, Runner};
use perjury_workloads::Workload;

use crate::error::{Error, Result};
use crate::event_loop::{Interrupter, Step};
use crate::events::{Event, Events};
use crate::executed::ExecutedTest;
use crate::expect::Expectation;
use crate::full_disk;
use crate::log_watcher::LogWatcher;
use crate::notices::NoticeWriter;
use crate::profile::Profile;
use crate::record;
use crate::spec::TestSpec;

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
    pub(crate) writer: NoticeWriter<'a>,
    /// The instant from which the runner's times count.
    pub(crate) time_zero: Instant,
    /// Set for external systems.
    pub(crate) log_watcher: Option<LogWatcher>,
    /// A folder whose file system was full when something failed.
    pub(crate) full_disk: Option<PathBuf>,
}

impl RunContext<'_> {
    /// Stores a notice of the runner and reports it.
    pub fn notice(&mut self, notice: &Notice) {
        if matches!(
            notice,
            Notice::Phase {
                phase: Phase::Start,
                ..
            }
        ) {
            self.time_zero = Instant::now();
        }
        if let Notice::NodeDied { .. }
        | Notice::HarnessError { .. }
        | Notice::Phase {
            phase: Phase::Done, ..
        } = notice
        {
            self.check_disk();
        }
        self.writer.write_notice(notice);
        self.events.send(Event::Notice(notice));
    }

    /// Deletes the logs of a cluster that another one replaces, so that their errors do not count against it.
    ///
    /// # Errors
    /// If they cannot be deleted.
    pub fn discard_logs(&mut self) -> Result<()> {
        let was_watched = self
            .log_watcher
            .take()
            .map(|watcher| watcher.finish(&mut []))
            .is_some();
        std::fs::remove_dir_all(&self.logs)
            .and_then(|()| std::fs::create_dir(&self.logs))
            .map_err(Error::harness)?;
        self.log_watcher = was_watched.then(|| LogWatcher::start(self.logs.clone()));
        Ok(())
    }

    pub(crate) fn check_disk(&mut self) {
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
        let mut time_zero = self.log_watcher.as_ref().map(LogWatcher::time_zero);
        let observed = run(
            &mut |now, input, actions| {
                if let Some(watcher) = time_zero.take() {
                    // A watcher that has failed reports that when the run ends.
                    let _ = watcher.send(Instant::now() - Duration::from_nanos(now));
                }
                runner.step(now, input, actions);
            },
            &mut |notice| self.notice(notice),
        );
        (runner.finish(), observed)
    }
}
