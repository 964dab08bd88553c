//! A cluster that starts on the image of a crash, as if all of its nodes had just been killed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use perjury_engine::{ImageSource, Restart, StartError};
use perjury_inject::host::processes;
use perjury_inject::host::supervisor::Report;
use perjury_inject::net::{LoopbackNet, Net};
use perjury_nemesis::{Node, ResolvedFault};
use perjury_runner::{CRASH_FAULT_ID, FinishedTest, HarnessError, HarnessErrorKind, Input};
use perjury_runtime::Instant;
use perjury_verdict::data::IntegrityCheck;
use perjury_verdict::{Circumstance, Incident};

use super::ExternalCluster;
use super::outside_state::OutsideState;
use super::polling::{SHORTEST_PAUSE, growing_pause};
use super::programs::mentions_taken_address;
use perjury_clients::protocol::without_colours;

/// How long the first fault waits for the integrity check, since maintenance may repair the damage.
const INTEGRITY_WAIT: Duration = Duration::from_secs(3);

/// How far before the end of its log a program may have said why it exits.
const COMPLAINT_BYTES: u64 = 1 << 10;

/// How long a program that starts alone is watched at most, and how often.
const ALONE_LIMIT: Duration = Duration::from_secs(5);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);

/// Its recovery is over after this many idle samples. It may not listen without its peers.
const IDLE_IF_LISTENING: u32 = 8;
const IDLE_OTHERWISE: u32 = 60;

#[derive(Debug)]
pub(super) struct Resumption {
    /// The time in the history at which the event loop begins.
    pub start_ns: u64,
    /// When programs were last started.
    pub healed_at: Instant,
    /// The faults that wait for the integrity check, and their heals.
    deferred: Vec<(u32, Option<ResolvedFault>)>,
    deadline: Option<Instant>,
    /// Whether another version than that of the recording may be installed.
    is_replay: bool,
    /// Why a program could not start, if that has nothing to do with its data.
    start_problem: Option<String>,
    /// The lines about an address in use that earlier starts have survived.
    harmless_lines: BTreeSet<String>,
}

/// A line of a log without its numbers, if it says that an address is in use.
pub(super) fn address_complaint(line: &str) -> Option<String> {
    let words = line
        .split_whitespace()
        .filter(|word| !word.contains(char::is_numeric));
    mentions_taken_address(line).then(|| words.collect())
}

impl ExternalCluster {
    /// What a restart cannot find out again: the values of `from_setup`, and the integrity checks from before any fault.
    pub(crate) fn setup_results(&self) -> (BTreeMap<String, String>, Vec<IntegrityCheck>) {
        (
            self.layout.from_setup.clone(),
            self.data_checks.before_faults.clone(),
        )
    }

    /// What the images of a stopped recording lack.
    pub(crate) fn outside_state(&mut self) -> Option<OutsideState> {
        let watch = self.outside_watch.take()?;
        Some(watch.finish(&self.programs, self.queries.daemon(), &self.secrets))
    }

    pub(crate) fn survived_address_warnings(&self) -> BTreeSet<String> {
        super::inspection::survived_address_warnings(&self.programs)
    }

    /// Stops the cluster, and returns its network with the reservations of its ports.
    pub(crate) fn into_net(mut self) -> Box<dyn Net> {
        std::mem::replace(&mut self.net, Box::new(LoopbackNet::default()))
    }

    /// Makes a prepared cluster start its programs when the runner heals the crash. `baseline` has the recording's integrity
    /// checks from before any fault.
    pub(crate) fn resume(
        &mut self,
        start_ns: u64,
        restart: &Restart<'_>,
        baseline: Vec<IntegrityCheck>,
        harmless_lines: BTreeSet<String>,
    ) {
        self.resumption = Some(Resumption {
            start_ns,
            healed_at: Instant::now(),
            deferred: Vec::new(),
            deadline: None,
            is_replay: matches!(restart.image, ImageSource::Saved { .. }),
            start_problem: None,
            harmless_lines,
        });
        self.data_checks.before_faults = baseline;
        self.calls
            .objects
            .resume(restart.checkpoint.objects.clone(), start_ns);
        for index in 0..self.layout.processes.len() {
            self.programs.get_mut(index).starts = 1;
        }
        self.add_past_crash(CRASH_FAULT_ID, restart.description);
    }

    pub(crate) fn start_ns(&self) -> u64 {
        self.resumption
            .as_ref()
            .map_or(0, |resumption| resumption.start_ns)
    }

    /// The pause before the next poll of a node that recovers. It is shorter than usual in a restart.
    pub(super) fn recovery_pause(&self, usual: Duration) -> Duration {
        let resumption = self.resumption.as_ref();
        resumption.map_or(usual, |resumption| growing_pause(resumption.healed_at, usual))
    }

    /// Injects a fault, or heals it if there is none, unless that has to wait for the integrity check.
    pub(super) fn inject_or_heal(&mut self, id: u32, fault: Option<ResolvedFault>) {
        if let Some(resumption) = &mut self.resumption {
            let now = Instant::now();
            let waits = id != CRASH_FAULT_ID
                && self.data_checks.awaits_first_round()
                && now < *resumption.deadline.get_or_insert(now + INTEGRITY_WAIT);
            if waits || !resumption.deferred.is_empty() {
                return resumption.deferred.push((id, fault));
            }
            resumption.healed_at = now;
        }
        match fault {
            Some(fault) => self.inject(id, fault),
            None => self.heal(id),
        }
    }

    /// Retries the faults that wait, and returns when that is next due.
    pub(super) fn poll_deferred(&mut self) -> Option<Instant> {
        let deferred = std::mem::take(&mut self.resumption.as_mut()?.deferred);
        let next = (!deferred.is_empty()).then(|| Instant::now() + SHORTEST_PAUSE);
        for (id, fault) in deferred {
            self.inject_or_heal(id, fault);
        }
        next
    }

    /// Notes an exit that a reboot would have prevented, such as one for a port in TIME_WAIT.
    pub(super) fn note_start_problem(&mut self, index: usize, report: &Report, reason: &str) {
        let Some(resumption) = &mut self.resumption else {
            return;
        };
        let program = self.programs.get(index);
        let (_, output) = program.log.tail(COMPLAINT_BYTES, program.evidence.last_start());
        let output = without_colours(&String::from_utf8_lossy(&output)).into_owned();
        // The first line may have been cut.
        let lines = output
            .lines()
            .skip(usize::from(output.len() as u64 >= COMPLAINT_BYTES));
        let mut complaints = lines.filter_map(address_complaint);
        if matches!(report, Report::NotStarted(_))
            || complaints.any(|line| !resumption.harmless_lines.contains(&line))
        {
            resumption.start_problem.get_or_insert_with(|| reason.to_owned());
        }
    }

    pub(crate) fn start_problem(&self) -> Option<String> {
        Some(
            self.secrets
                .redact(self.resumption.as_ref()?.start_problem.as_ref()?),
        )
    }

    /// The version in a replay, where no program runs before the history.
    pub(super) fn query_late_version(&mut self, finished: &mut FinishedTest) -> Option<String> {
        self.resumption
            .as_ref()
            .filter(|resumption| resumption.is_replay && !finished.interrupted)?;
        match self.query_version() {
            Ok(version) => version.ok().flatten(),
            // The query has consumed the report of an exit, so the run must not pass.
            Err(error) if finished.failures.is_empty() => {
                let message = self.secrets.redact(&error.message);
                finished
                    .harness_errors
                    .push(HarnessError::new(HarnessErrorKind::StartFailed, message));
                None
            }
            Err(_) => None,
        }
    }

    /// Starts only these programs of a prepared cluster, and returns how they fail before all have become idle.
    pub(crate) fn start_alone(&mut self, indexes: &[usize]) -> Result<Vec<Incident>, StartError> {
        let crash = self.run_until_idle(indexes)?;
        let (output, late_crashes) = self.stop_and_inspect();
        let exits = output.exits.iter().zip(crash.into_iter().chain(late_crashes));
        let exits =
            exits.map(|(exit, (_, reason))| Incident::of_exit(Circumstance::StartedAlone, exit, 0, reason));
        Ok(exits
            .chain(Incident::of_findings(Circumstance::StartedAlone, &output.check()))
            .collect())
    }

    fn run_until_idle(&mut self, indexes: &[usize]) -> Result<Option<(Node, String)>, StartError> {
        for &index in indexes {
            self.programs
                .start(index, &mut *self.net, &self.event_sender)
                .map_err(StartError::new)?;
        }
        let (began, mut idle) = (Instant::now(), 0);
        while idle < IDLE_OTHERWISE && began.elapsed() < ALONE_LIMIT {
            let event = self.events.recv_timeout(SAMPLE_INTERVAL).ok();
            match event.and_then(|event| self.on_event(event)) {
                Some(Input::NodeDied { node, reason } | Input::NodeRestarted { node, reason }) => {
                    return Ok(Some((node, reason)));
                }
                Some(Input::HarnessError(error)) => return Err(StartError::new(error.message)),
                _ => {}
            }
            // A timer that fires now and then does not start the count again.
            idle = if self.is_busy() {
                idle.saturating_sub(2)
            } else {
                idle + 1
            };
            let listens = |index: &usize| !self.programs.get(*index).listeners().is_empty();
            if idle > 0 && idle.is_multiple_of(IDLE_IF_LISTENING) && indexes.iter().all(listens) {
                break;
            }
        }
        Ok(None)
    }

    /// Whether a program is starting, computing or waiting for its disk. Unlike a time, that holds on an overloaded machine too.
    fn is_busy(&self) -> bool {
        let running = self.programs.list_processes();
        let mut threads = running
            .iter()
            .flat_map(|id| processes::list_threads(*id))
            .flatten();
        running.is_empty()
            || threads.any(|thread| matches!(processes::status_field(thread, "State"), Some('R' | 'D')))
    }
}
