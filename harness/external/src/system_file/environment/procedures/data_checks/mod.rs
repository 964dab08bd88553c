//! Checks the nodes' data beyond what clients see: `integrity` and `replica_state`. Like faults, they run on threads of their own.

mod integrity;
mod replicas;

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use perjury_checker::{Finding, Verdict, Witness};
use perjury_engine::StartError;
use perjury_runner::{Failure, FinishedTest, Input, Phase};
use perjury_verdict::data::REPLICA_STATE;
use perjury_workloads::{Anomaly, AnomalyKind};

use super::Steps;
use crate::system_file::driver::meaning::reports_error;
use crate::system_file::environment::ExternalCluster;
use crate::system_file::environment::queries::{QueryPurpose, run_exchange};
use crate::system_file::protocol::{Exchange, Reply};
use crate::system_file::schema::RequestTemplate;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_QUOTED_CHARS: usize = 200;

/// The result of a check.
#[derive(Debug)]
enum Outcome {
    Passed(String),
    Failed {
        lines: Vec<String>,
        kind: AnomalyKind,
        /// One for each distinct failure.
        signatures: Vec<Option<String>>,
    },
    Unknown(String),
}

/// The checks that are under way.
#[derive(Debug)]
pub struct DataChecks {
    limit: Duration,
    phase: Phase,
    /// Whether the run ended without a healed cluster, so that they return what they have.
    is_cancelled: bool,
    threads: Vec<(&'static str, JoinHandle<Result<Outcome, String>>)>,
}

impl DataChecks {
    pub fn new(limit: Duration) -> Self {
        DataChecks {
            limit,
            phase: Phase::Start,
            is_cancelled: false,
            threads: Vec::new(),
        }
    }
}

/// A program, and the request that checks it.
struct Subject {
    index: usize,
    name: String,
    request: RequestTemplate,
}

impl Subject {
    /// The response, which may be an error.
    fn query(&self, steps: &Steps, limit: Duration) -> Result<Reply, String> {
        let index = self.index;
        let context = steps.call(move |cluster| cluster.programs.get(index).context.clone())?;
        let line = steps.system_file.render(&self.request.text, &context)?;
        let response = steps.exchange(index, line.trim().to_owned(), limit, QueryPurpose::DataCheck)?;
        match run_exchange(&response) {
            Exchange::Answered(reply) => Ok(reply.clone()),
            Exchange::NotDone(why) | Exchange::Unknown(why) => {
                Err(response.fail.clone().unwrap_or_else(|| why.clone()))
            }
        }
    }
}

fn is_error(reply: &Reply) -> bool {
    reply.error.is_some() || reports_error(&reply.json)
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
                let result =
                    integrity::validate(&steps, &subjects).and_then(|()| replicas::validate(&steps, &sets));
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
        join(thread).map_err(|why| StartError::new(self.secrets.redact(&why)))
    }

    /// Starts the checks that begin with a phase.
    pub(in super::super) fn start_data_checks(&mut self, phase: Phase) {
        self.data_checks.phase = phase;
        let (steps, limit) = (self.check_steps(), self.data_checks.limit);
        let (subjects, sets) = (self.integrity_subjects(), self.replica_sets());
        self.data_checks.threads.push(match phase {
            Phase::Main if !subjects.is_empty() => (
                "integrity",
                thread::spawn(move || integrity::watch(&steps, &subjects, limit)),
            ),
            // The final reads may wait for the same replica.
            Phase::Final if !sets.is_empty() => (
                REPLICA_STATE,
                thread::spawn(move || replicas::compare(&steps, &sets, limit)),
            ),
            _ => return,
        });
    }

    /// Waits for the checks, and adds to `finished` what happens meanwhile.
    pub(in super::super) fn finish_data_checks(
        &mut self,
        finished: &mut FinishedTest,
    ) -> Vec<(Finding, Vec<Anomaly>)> {
        let (threads, at) = (
            std::mem::take(&mut self.data_checks.threads),
            finished.phases.last().map_or(0, |(_, at)| *at),
        );
        self.data_checks.phase = Phase::Done;
        if threads.iter().any(|(_, thread)| !thread.is_finished()) {
            self.progress.note("checking the nodes' data");
        }
        while !threads.iter().all(|(_, thread)| thread.is_finished()) {
            self.data_checks.is_cancelled =
                finished.interrupted || !finished.harness_errors.is_empty() || !finished.has_final_reads;
            // A driver or a host that is gone never responds.
            self.procedures.is_interrupted |= self.data_checks.is_cancelled;
            let event = self.events.recv_timeout(POLL_INTERVAL).ok();
            match event.and_then(|event| self.on_event(event)) {
                Some(Input::NodeDied { node, reason } | Input::NodeRestarted { node, reason }) => {
                    finished.failures.push(Failure::NodeDied { node, at, reason });
                }
                Some(Input::HarnessError(error)) => finished.harness_errors.push(error),
                Some(Input::Interrupt) => finished.interrupted = true,
                _ => {}
            }
        }
        let outcomes = threads.into_iter().map(|(property, thread)| {
            match join(thread).unwrap_or_else(Outcome::Unknown) {
                Outcome::Failed { lines, .. } if property == REPLICA_STATE && !finished.is_healed() => (
                    property,
                    Outcome::Unknown(format!("A fault may still be active. {}", lines[0])),
                ),
                outcome => (property, outcome),
            }
        });
        outcomes
            .map(|(property, outcome)| self.finding_of(property, outcome))
            .collect()
    }

    fn finding_of(&self, property: &str, outcome: Outcome) -> (Finding, Vec<Anomaly>) {
        let redact = |text: &String| self.secrets.redact(text);
        let finding =
            |verdict, sentence| Finding::new(property, verdict, redact(sentence), "the nodes' data");
        match &outcome {
            Outcome::Passed(sentence) => (finding(Verdict::Valid, sentence), Vec::new()),
            Outcome::Unknown(sentence) => (finding(Verdict::Unknown, sentence), Vec::new()),
            Outcome::Failed {
                lines,
                kind,
                signatures,
            } => {
                let witness = Witness::from_story(lines.iter().map(redact).collect::<Vec<_>>());
                let anomaly = |signature: &Option<String>| Anomaly {
                    property: property.to_owned(),
                    kind: *kind,
                    signature: signature.as_ref().map(redact),
                };
                (
                    finding(Verdict::Invalid, &lines[0]).with_evidence(0, vec![witness]),
                    signatures.iter().map(anomaly).collect(),
                )
            }
        }
    }
}

fn join<T>(thread: JoinHandle<T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
