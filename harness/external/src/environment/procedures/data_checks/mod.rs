//! Checks the nodes' data beyond what clients see: `integrity` and `replica_state`. Like faults, they run on threads of their own.
//!
//! They only record what the nodes return. The findings come from [`DataChecks::check`].

mod integrity;
mod meaning;
mod replicas;
mod subject;

use std::sync::Arc;
use std::time::Duration;

use perjury_engine::StartError;
use perjury_runner::{Failure, FinishedTest, Input, Phase};
use perjury_runtime::Instant;
use perjury_runtime::thread::{self, JoinHandle};
use perjury_verdict::data::{DataChecks, Integrity, IntegrityCheck, ReplicaSet};

use super::Steps;
use crate::environment::ExternalCluster;
use crate::environment::polling::SHORTEST_PAUSE;
use perjury_system_file::RequestTemplate;
use subject::Subject;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The checks that are under way.
#[derive(Debug)]
pub struct RunningChecks {
    limit: Duration,
    phase: Phase,
    /// The start of the run, once it has started.
    origin: Option<Instant>,
    /// Whether the run ended without a healed cluster, so that they return what they have.
    is_cancelled: bool,
    pub before_faults: Vec<IntegrityCheck>,
    /// Whether every program has been checked after a restart.
    has_checked_all: bool,
    integrity: Option<JoinHandle<Integrity>>,
    replicas: Option<JoinHandle<Vec<ReplicaSet>>>,
}

impl RunningChecks {
    pub fn new(limit: Duration) -> Self {
        RunningChecks {
            limit,
            phase: Phase::Start,
            origin: None,
            is_cancelled: false,
            has_checked_all: false,
            before_faults: Vec::new(),
            integrity: None,
            replicas: None,
        }
    }

    /// Whether the integrity check has yet to see the recovered data of a program.
    pub fn awaits_first_round(&self) -> bool {
        self.integrity.is_some() && !self.has_checked_all
    }

    fn are_finished(&self) -> bool {
        self.integrity.as_ref().is_none_or(JoinHandle::is_finished)
            && self.replicas.as_ref().is_none_or(JoinHandle::is_finished)
    }
}

impl ExternalCluster {
    fn check_steps(&self) -> Steps {
        Steps::new(0, self.event_sender.clone(), Arc::clone(&self.system_file)).interruptible()
    }

    /// The programs of a group that have this request, unless a fault has damaged their data.
    fn subjects(&self, group: usize, request: Option<&RequestTemplate>) -> Vec<Subject> {
        let subject = |index| {
            let program = Some(self.programs.get(index)).filter(|program| !program.is_damaged)?;
            Some(Subject {
                index,
                name: program.process.name.clone(),
                request: request?.clone(),
                group,
                origin: self.data_checks.origin,
                secrets: Arc::clone(&self.secrets),
            })
        };
        self.programs
            .indexes_of_group(group)
            .into_iter()
            .filter_map(subject)
            .collect()
    }

    fn integrity_subjects(&self) -> Vec<Subject> {
        let groups = self.system_file.groups.iter().enumerate();
        groups
            .flat_map(|(index, group)| self.subjects(index, group.integrity.as_ref()))
            .collect()
    }

    fn replica_sets(&self) -> Vec<Vec<Subject>> {
        let groups = self.system_file.groups.iter().enumerate();
        let sets = groups.map(|(index, group)| self.subjects(index, group.replica_state.as_ref()));
        sets.filter(|replicas| replicas.len() > 1).collect()
    }

    /// Runs the checks before any fault. One that fails now is a mistake in the file, and would accuse a correct system.
    ///
    /// # Errors
    /// If one fails, or a program ends meanwhile.
    pub fn validate_data_checks(&mut self) -> Result<(), StartError> {
        let (steps, subjects, sets) = (self.check_steps(), self.integrity_subjects(), self.replica_sets());
        if subjects.is_empty() && sets.is_empty() {
            return Ok(());
        }
        let thread = thread::spawn(move || {
            let deadline = Instant::now() + steps.start_timeout();
            loop {
                let result = integrity::validate(&steps, &subjects)
                    .and_then(|checks| replicas::validate(&steps, &sets).map(|()| checks));
                if result.is_ok() || Instant::now() >= deadline {
                    return result;
                }
                thread::sleep(5 * POLL_INTERVAL);
            }
        });
        while !thread.is_finished() {
            let event = self.events.recv_timeout(POLL_INTERVAL).ok();
            return Err(StartError::new(
                match event.and_then(|event| self.on_event(event)) {
                    Some(Input::NodeDied { node, reason } | Input::NodeRestarted { node, reason }) => {
                        format!("{node} failed: {reason}")
                    }
                    Some(Input::HarnessError(error)) => error.message,
                    Some(Input::Interrupt) => "interrupted".to_owned(),
                    _ => continue,
                },
            ));
        }
        self.data_checks.before_faults = join(thread).map_err(StartError::new)?;
        Ok(())
    }

    /// Starts the checks that begin with a phase.
    pub(in super::super) fn start_data_checks(&mut self, phase: Phase, origin: Instant) {
        self.data_checks.origin = Some(origin);
        self.data_checks.phase = phase;
        let (steps, limit) = (self.check_steps(), self.data_checks.limit);
        let (subjects, sets) = (self.integrity_subjects(), self.replica_sets());
        let first = if self.resumption.is_some() {
            Phase::Start
        } else {
            Phase::Main
        };
        match phase {
            _ if phase == first && !subjects.is_empty() => {
                let checks = std::mem::take(&mut self.data_checks.before_faults);
                let watch = move || integrity::watch(&steps, &subjects, limit, checks);
                self.data_checks.integrity = Some(thread::spawn(watch));
            }
            // The final reads may wait for the same replica.
            Phase::Final if !sets.is_empty() => {
                let watch = move || {
                    sets.iter()
                        .map(|set| replicas::watch(&steps, set, limit))
                        .collect()
                };
                self.data_checks.replicas = Some(thread::spawn(watch));
            }
            _ => {}
        }
    }

    /// Waits for the checks, and adds to `finished` what happens meanwhile.
    pub(in super::super) fn finish_data_checks(&mut self, finished: &mut FinishedTest) -> DataChecks {
        let at = finished.phases.last().map_or(0, |(_, at)| *at);
        self.data_checks.phase = Phase::Done;
        if !self.data_checks.are_finished() {
            self.progress.note("checking the nodes' data");
        }
        while !self.data_checks.are_finished() {
            self.data_checks.is_cancelled =
                finished.interrupted || !finished.harness_errors.is_empty() || !finished.has_final_reads;
            // A driver or a host that is gone never responds.
            self.procedures.is_interrupted |= self.data_checks.is_cancelled;
            let event = self.events.recv_timeout(SHORTEST_PAUSE).ok();
            match event.and_then(|event| self.on_event(event)) {
                Some(Input::NodeDied { node, reason } | Input::NodeRestarted { node, reason }) => {
                    finished.failures.push(Failure::NodeDied { node, at, reason });
                }
                Some(Input::HarnessError(error)) => finished.harness_errors.push(error),
                Some(Input::Interrupt) => finished.interrupted = true,
                _ => {}
            }
        }
        DataChecks {
            integrity: self.data_checks.integrity.take().map(join),
            replica_sets: self.data_checks.replicas.take().map(join).unwrap_or_default(),
        }
    }
}

fn join<T>(thread: JoinHandle<T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
