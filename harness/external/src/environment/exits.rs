//! Handles the exit of a program that the control node did not kill.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nix::sys::signal::Signal;
use perjury_inject::host::supervisor::Report;
use perjury_nemesis::{Node, ResolvedFault};
use perjury_runner::{HarnessError, HarnessErrorKind, Input};
use perjury_runtime::{Instant, thread};
use perjury_verdict::output::{Ending, Exit};
use perjury_verdict::{Circumstance, Incident};

use super::{ExternalCluster, LoopEvent};
use perjury_system_file::DEFAULT_START_TIMEOUT;

/// A program stays down once it has crashed this often in a row, each time within [`MIN_UPTIME`].
const MAX_FAILED_STARTS: u32 = 5;
const MIN_UPTIME: Duration = Duration::from_secs(1);

/// The pause before a service that has lost its store is started again.
const RESTART_PAUSE: Duration = Duration::from_millis(300);

fn ending_of(report: &Report) -> Ending {
    match *report {
        Report::Ended { code: Some(code), .. } => Ending::Code(code),
        Report::Ended {
            signal: Some(number), ..
        } => Ending::Signal(
            Signal::try_from(number).map_or_else(|_| number.to_string(), |signal| signal.to_string()),
        ),
        _ => Ending::NotStarted,
    }
}

/// The exits so far, and what may explain the next one.
#[derive(Debug, Default)]
pub(super) struct Exits {
    /// The faults, each with the time of its heal.
    faults: BTreeMap<u32, (ResolvedFault, Option<Instant>)>,
    /// When each node last served a client.
    pub served: BTreeMap<Node, Instant>,
    /// When `perjury try` last stopped a node.
    pub stopped_by_hand: Option<Instant>,
    /// Whether the trial of fresh keys is under way. It needs a node again after a crash, to see whether the keys caused that.
    pub is_in_trial: bool,
    /// The exits that the rules excuse.
    pub allowed: Vec<Incident>,
    /// The others.
    pub crashes: Vec<Exit>,
    /// Whether a program is started again after one of those.
    pub restarts_crashed: bool,
}

impl Exits {
    pub fn new(restarts_crashed: bool) -> Self {
        Exits {
            restarts_crashed,
            ..Exits::default()
        }
    }

    pub fn on_injected(&mut self, id: u32, fault: &ResolvedFault) {
        self.faults.insert(id, (fault.clone(), None));
    }

    /// Returns the fault.
    pub fn on_healed(&mut self, id: u32) -> Option<&ResolvedFault> {
        let (fault, healed_at) = self.faults.get_mut(&id)?;
        *healed_at = Some(Instant::now());
        Some(fault)
    }

    /// Whether a fault has hit any of these nodes, or a link between two of them, within this time.
    fn has_hit(&self, nodes: &BTreeSet<Node>, time: Duration) -> bool {
        let hits = |fault: &ResolvedFault| match fault.links() {
            Some(links) => links
                .iter()
                .any(|link| nodes.contains(&link.from) && nodes.contains(&link.to)),
            None => fault.nodes().is_none_or(|hit| !hit.is_disjoint(nodes)),
        };
        let mut faults = self.faults.values();
        self.stopped_by_hand.is_some_and(|at| at.elapsed() < time)
            || faults.any(|(fault, healed_at)| healed_at.is_none_or(|at| at.elapsed() < time) && hits(fault))
    }
}

/// What an exit means for the test.
enum Outcome {
    /// A fault stopped the program, or may have.
    Expected,
    /// A service may have lost its store.
    Restart,
    /// It is a failure, with this description.
    Crash(String),
}

impl ExternalCluster {
    /// Whether a fault may have made some service lose its store.
    pub(super) fn may_store_fail(&self) -> bool {
        (0..self.layout.processes.len()).any(|index| self.may_have_lost_store(index))
    }

    /// Whether a program is a service, and a fault has hit it or something that it uses. Many then exit, and rely on a restart.
    pub(super) fn may_have_lost_store(&self, index: usize) -> bool {
        self.was_hit_within(
            index,
            self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT),
        )
    }

    /// Whether it has served for a while since then. Clients show that only indirectly for a service that they do not call.
    fn has_survived_faults(&self, index: usize) -> bool {
        let served = &self.exits.served;
        let last = served
            .get(&self.programs.get(index).process.node)
            .or(served.values().max());
        last.is_some_and(|at| !self.was_hit_within(index, at.elapsed() + MIN_UPTIME))
    }

    fn was_hit_within(&self, index: usize, time: Duration) -> bool {
        let (file, process) = (&self.system_file, &self.programs.get(index).process);
        if !file.is_caller(&file.groups[process.group]) {
            return false;
        }
        let used = file.roles_used_by(process.group).into_iter();
        let nodes = used.flat_map(|role| file.groups[role].nodes(self.layout.nodes));
        self.exits.has_hit(&nodes.chain([process.node]).collect(), time)
    }

    /// Starts a program after a pause, unless a fault kills or starts it meanwhile.
    fn restart_later(&mut self, index: usize) {
        self.programs.get_mut(index).awaits_restart = true;
        let restart = move |cluster: &mut Self| {
            if cluster.programs.get(index).awaits_restart
                && !cluster.programs.is_running(index)
                && let Err(why) = cluster
                    .programs
                    .start(index, &mut *cluster.net, &cluster.event_sender)
            {
                let error = HarnessError::new(HarnessErrorKind::SupervisorFailed, why);
                cluster.faults.done.push(Input::HarnessError(error));
            }
        };
        let events = self.event_sender.clone();
        thread::spawn(move || {
            thread::sleep(RESTART_PAUSE);
            // Sending fails only if the run is over.
            let _ = events.send(LoopEvent::Call(Box::new(restart)));
        });
    }

    /// Records an exit. Every exit that the control node did not cause comes through here.
    fn record_exit(&mut self, index: usize, report: &Report) -> Outcome {
        let reason = self.programs.describe_exit(index, report);
        self.note_start_problem(index, report, &reason);
        let at = self.start_ns() + self.began.elapsed().as_nanos() as u64;
        let may_lack_store = matches!(report, Report::Ended { .. }) && self.may_have_lost_store(index);
        let has_survived = self.has_survived_faults(index);
        let program = self.programs.get_mut(index);
        program.evidence.note_exit();
        program.take_unseen_exit();
        program.exit = Some(reason.clone());
        let exit = program.examine_exit(ending_of(report));
        let reason = match exit.program == exit.node.to_string() {
            true => reason,
            false => format!("{}: {reason}", exit.program),
        };
        let circumstance = match program.may_exit > 0 || program.is_damaged {
            // That is how a program ends after SIGTERM.
            true if matches!(
                report,
                Report::Ended {
                    code: Some(0 | 143),
                    ..
                } | Report::Ended { signal: Some(15), .. }
            ) =>
            {
                return Outcome::Expected;
            }
            true => Some(Circumstance::CrashingFault),
            false if has_survived => may_lack_store.then_some(Circumstance::AfterServiceFault),
            false => may_lack_store.then_some(Circumstance::ServiceFault),
        };
        let incident = circumstance.map(|one| Incident::of_exit(one, &exit, at, reason.clone()));
        let Some(incident) = incident.filter(Incident::is_excused) else {
            self.exits.crashes.push(exit);
            return Outcome::Crash(reason);
        };
        self.exits.allowed.push(incident);
        match circumstance {
            Some(Circumstance::ServiceFault | Circumstance::AfterServiceFault) => Outcome::Restart,
            _ => Outcome::Expected,
        }
    }

    /// Records the crash of a program that was then killed, before its report had arrived.
    pub(super) fn record_unseen_exit(&mut self, index: usize) -> Option<(Node, String)> {
        let report = self.programs.get_mut(index).take_unseen_exit()?;
        match self.record_exit(index, &report) {
            Outcome::Crash(reason) => Some((self.programs.get(index).process.node, reason)),
            Outcome::Expected | Outcome::Restart => None,
        }
    }

    pub(super) fn on_exit(&mut self, index: usize, report: &Report) -> Option<Input> {
        let outcome = self.record_exit(index, report);
        // A power failure that is under way needs the program to stay down.
        let may_restart =
            (self.exits.restarts_crashed || self.exits.is_in_trial) && !self.faults.awaits_program(index);
        let stays_down = self.faults.awaits_power_failure(index);
        self.on_listens(index);
        self.kill_program(index);
        let program = self.programs.get_mut(index);
        let (name, node, uptime) = (
            &program.process.name,
            program.process.node,
            program.started.elapsed(),
        );
        match outcome {
            Outcome::Expected if program.may_exit > 0 => None,
            Outcome::Expected => {
                self.progress.note(format_args!(
                    "{name} stays down, which is no failure, since its data was damaged: {report}"
                ));
                Some(Input::NodeRetired(node))
            }
            Outcome::Restart => {
                if uptime >= MIN_UPTIME || program.ready_after.is_zero() {
                    self.progress.note(format_args!(
                        "restarting {name}, which may have lost its store: {report}"
                    ));
                }
                program.exit = None;
                program.ready_after = (2 * uptime).clamp(MIN_UPTIME, 5 * MIN_UPTIME);
                if !stays_down {
                    self.restart_later(index);
                }
                None
            }
            Outcome::Crash(reason) => {
                program.failed_starts = if uptime >= MIN_UPTIME {
                    0
                } else {
                    program.failed_starts + 1
                };
                let is_restarted = may_restart
                    && program.failed_starts < MAX_FAILED_STARTS
                    && self
                        .programs
                        .start(index, &mut *self.net, &self.event_sender)
                        .is_ok();
                Some(match is_restarted {
                    true => Input::NodeRestarted { node, reason },
                    false => Input::NodeDied { node, reason },
                })
            }
        }
    }
}
