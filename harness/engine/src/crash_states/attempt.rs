//! One restart. Only its logs go to a file, because few restarts are kept.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use perjury_disk::{Crash, CrashState};
use perjury_results::{RunOutcome, RunStore, Scratch, TestRecord, Timestamp};
use perjury_runner::{Checkpoint, FinishedTest, Notice};

use super::explain;
use crate::environment::{Environment, RunContext};
use crate::error::Result;
use crate::event_loop::Interrupter;
use crate::events::{Event, Events};
use crate::executed::ExecutedTest;
use crate::restart::{ImageSource, Recording, Restart};
use crate::stored::{Decision, RunOptions};

/// A run that can be crashed.
#[derive(Clone, Copy)]
pub(super) struct Recorded<'a> {
    pub finished: &'a FinishedTest,
    pub recording: &'a Recording,
}

impl Recorded<'_> {
    /// The instants at which both the history and the disks can be cut.
    pub fn span(&self) -> Range<Duration> {
        let instant = |at_ns| self.recording.time_zero + Duration::from_nanos(at_ns);
        let (history, trusted) = (self.finished.crashable_ns(), &self.recording.trusted);
        instant(history.start).max(trusted.start)..instant(history.end).min(trusted.end)
    }

    pub fn checkpoint(&self, state: &CrashState) -> Checkpoint {
        let at = state.at.saturating_sub(self.recording.time_zero);
        self.finished.checkpoint_at(at.as_nanos() as u64)
    }

    /// The last image, with all recorded writes. If the system fails on it, no failure on another image shows anything.
    pub fn control(&self) -> Option<CrashState> {
        let (span, disks) = (self.span(), &self.recording.disks);
        let ends = disks
            .iter()
            .flat_map(|disk| &disk.periods)
            .map(|period| period.span.end.min(span.end));
        let instants = BTreeSet::from_iter(ends.filter(|end| *end > span.start));
        let mut instants = instants
            .into_iter()
            .rev()
            .map(|end| end - Duration::from_nanos(1));
        Some(CrashState {
            at: instants.find(|at| disks.iter().all(|disk| disk.period_at(*at).is_some()))?,
            kind: Crash::Kill,
            seed: 0,
            lost_pages: None,
        })
    }
}

/// A restart that was checked.
pub(super) struct Attempt {
    pub ran: ExecutedTest,
    pub decision: Decision,
    pub notices: Vec<Notice>,
    /// The wall-clock time that aligns its logs with its history.
    pub time_zero: Timestamp,
    /// Has the logs in [`LOGS`].
    pub scratch: Scratch,
}

pub(super) const LOGS: &str = "nodes";

impl Attempt {
    pub fn outcome(&self) -> RunOutcome {
        self.decision.summary.outcome
    }

    /// The kinds of its failures.
    pub fn kinds(&self) -> BTreeSet<String> {
        let failures = self.decision.verdict.failures().into_iter();
        failures.map(|failure| failure.kind).collect()
    }

    /// Why it is not valid, in one line.
    pub fn problem(&self) -> String {
        let verdict = &self.decision.verdict;
        let failures = verdict.failures().into_iter().map(|failure| failure.description);
        let excused = verdict.excused_failures().into_iter();
        let mut problems = failures
            .chain(verdict.harness_errors.iter().cloned())
            .chain(excused.map(|(failure, why)| format!("{}; {}", failure.description, why.reason)))
            .chain(verdict.open_check().map(|finding| finding.sentence.clone()))
            .chain(verdict.coverage.missing.iter().cloned());
        let problem = problems
            .next()
            .unwrap_or_else(|| self.outcome().word().to_owned());
        problem
            .lines()
            .next()
            .unwrap_or_default()
            .trim_end_matches('.')
            .to_owned()
    }
}

#[derive(Default)]
struct Interruption {
    is_interrupted: bool,
    current: Option<Interrupter>,
}

impl Interruption {
    fn forward_interrupt(&self) {
        if let Some(current) = self.current.as_ref().filter(|_| self.is_interrupted) {
            current.interrupt();
        }
    }
}

fn lock(interruption: &Mutex<Interruption>) -> MutexGuard<'_, Interruption> {
    interruption.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs restarts. To the test's listener, they are one run that can be interrupted.
pub(super) struct Restarter<'a> {
    environment: &'a mut dyn Environment,
    pub record: &'a TestRecord,
    pub options: &'a RunOptions,
    interruption: Arc<Mutex<Interruption>>,
}

impl<'a> Restarter<'a> {
    pub fn new(
        environment: &'a mut dyn Environment,
        record: &'a TestRecord,
        options: &'a RunOptions,
    ) -> Self {
        let interruption = Arc::new(Mutex::new(Interruption::default()));
        let shared = Arc::clone(&interruption);
        options.events.send(Event::Running(&Interrupter::new(move || {
            let mut interruption = lock(&shared);
            interruption.is_interrupted = true;
            interruption.forward_interrupt();
        })));
        Restarter {
            environment,
            record,
            options,
            interruption,
        }
    }

    pub fn is_interrupted(&self) -> bool {
        lock(&self.interruption).is_interrupted
    }

    /// Restarts on a crash state. With `records`, the result can be crashed in turn.
    pub fn try_state(&mut self, run: Recorded<'_>, state: &CrashState, records: bool) -> Result<Attempt> {
        self.run(&Restart {
            image: ImageSource::Recorded(run.recording, state),
            checkpoint: &run.checkpoint(state),
            description: explain::describe_kind(state.kind),
            // The control may lack mapped writes, as only a power failure does.
            is_power_failure: state.kind != Crash::Kill || !state.is_trusted(&run.recording.disks),
            seed: state.seed,
            records,
        })
    }

    /// The same, with a second try if the first has no verdict. Among thousands of starts, some meet a busy machine.
    pub fn decide_state(&mut self, run: Recorded<'_>, state: &CrashState, records: bool) -> Result<Attempt> {
        let attempt = self.try_state(run, state, records)?;
        match attempt.outcome() {
            RunOutcome::Unknown | RunOutcome::HarnessFailed if !self.is_interrupted() => {
                self.try_state(run, state, false)
            }
            _ => Ok(attempt),
        }
    }

    /// Returns why the control of a recording does not pass.
    pub fn check_control(&mut self, run: Recorded<'_>) -> Result<Option<String>> {
        let Some(state) = run.control() else {
            let reason = run.recording.skipped.first().cloned();
            return Ok(reason.or_else(|| Some("no instant of the recording has an image".to_owned())));
        };
        let attempt = self.decide_state(run, &state, false)?;
        Ok((attempt.outcome() != RunOutcome::Valid).then(|| {
            format!(
                "the system does not pass on the last image, so it may keep state elsewhere or let data expire ({})",
                attempt.problem()
            )
        }))
    }

    /// Whether the programs of one disk exit if only they are started.
    pub fn exits_alone(&mut self, run: Recorded<'_>, state: &CrashState, disk: usize) -> Result<bool> {
        let scratch = RunStore::at(&self.options.store).scratch()?;
        self.environment
            .exits_alone(self.record, run.recording, state, disk, scratch.path())
    }

    pub fn run(&mut self, restart: &Restart<'_>) -> Result<Attempt> {
        let scratch = RunStore::at(&self.options.store).scratch()?;
        let logs = scratch.path().join(LOGS);
        std::fs::create_dir(&logs)?;
        let shared = Arc::clone(&self.interruption);
        let events = Events::new(move |event| {
            if let Event::Running(interrupter) = event {
                let mut interruption = lock(&shared);
                interruption.current = Some(interrupter.clone());
                interruption.forward_interrupt();
            }
        });
        let mut notices = Vec::new();
        let mut keep = |notice: &Notice| notices.push(notice.clone());
        let mut context = RunContext::new(self.record, logs, &events, self.options.check_limit, &mut keep);
        let mut ran = self.environment.restart(self.record, restart, &mut context)?;
        let elapsed = context.finish(self.record, &mut ran.finished).elapsed();
        ran.finished.ran_ns = elapsed.as_nanos() as u64;
        Ok(Attempt {
            time_zero: Timestamp::now() - elapsed,
            decision: Decision::new(self.environment, self.record, &ran.finished, self.options)?,
            ran,
            notices,
            scratch,
        })
    }
}

impl Drop for Restarter<'_> {
    fn drop(&mut self) {
        self.options.events.send(Event::Stopped);
    }
}
