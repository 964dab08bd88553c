//! Handles the exit of a program that the control node did not kill.

use std::time::Duration;

use nix::sys::signal::Signal;
use perjury_inject::host::supervisor::Report;
use perjury_runner::{HarnessError, HarnessErrorKind, Input};
use perjury_verdict::output::{Ending, Exit};

use super::{ExternalCluster, LoopEvent};
use crate::system_file::schema::DEFAULT_START_TIMEOUT;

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

impl ExternalCluster {
    /// Whether a fault may have made a store fail requests. Many services then exit, and rely on being restarted.
    pub(super) fn may_store_fail(&self) -> bool {
        let recovery = self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
        self.system_file.has_stores()
            && (!self.faults.is_quiet()
                || !self.procedures.is_quiet()
                || !self.faults.done.is_empty()
                || self.faults.last_active.is_some_and(|at| at.elapsed() < recovery))
    }

    /// Whether that may be why a program has ended.
    pub(super) fn may_have_lost_store(&self, index: usize, report: &Report) -> bool {
        let group = &self.system_file.groups[self.programs.get(index).process.group];
        matches!(report, Report::Ended { code: Some(_), .. })
            && self.may_store_fail()
            && self.system_file.is_caller(group)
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
        std::thread::spawn(move || {
            std::thread::sleep(RESTART_PAUSE);
            // Sending fails only if the run is over.
            let _ = events.send(LoopEvent::Call(Box::new(restart)));
        });
    }

    pub(super) fn on_exit(&mut self, index: usize, report: &Report) -> Option<Input> {
        self.programs.get_mut(index).evidence.note_exit();
        let reason = self.programs.describe_exit(index, report);
        self.note_start_problem(report, &reason);
        // A power failure that is under way needs the program to stay down.
        let may_restart = self.restart_crashed && !self.faults.awaits_program(index);
        let may_lack_store = self.may_have_lost_store(index, report);
        let stays_down = self.faults.awaits_power_failure(index);
        self.on_listens(index);
        self.kill_program(index);
        let program = self.programs.get_mut(index);
        program.exit = Some(reason.clone());
        let (name, node) = (&program.process.name, program.process.node);
        if program.may_exit > 0 {
            return None;
        }
        if program.is_damaged {
            let how = reason.lines().next().unwrap_or_default();
            self.progress.note(format_args!(
                "{name} stays down, which is no failure, since its data was damaged: {how}"
            ));
            return Some(Input::NodeRetired(node));
        }
        if may_lack_store {
            let uptime = program.started.elapsed();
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
            return None;
        }
        let ending = ending_of(report);
        self.output.exits.push(Exit {
            node,
            program: name.clone(),
            name: program.name_crash(&ending),
            ending,
        });
        let reason = if *name == node.to_string() {
            reason
        } else {
            format!("{name}: {reason}")
        };
        let has_run = program.started.elapsed() >= MIN_UPTIME;
        program.failed_starts = if has_run { 0 } else { program.failed_starts + 1 };
        if may_restart
            && program.failed_starts < MAX_FAILED_STARTS
            && self
                .programs
                .start(index, &mut *self.net, &self.event_sender)
                .is_ok()
        {
            return Some(Input::NodeRestarted { node, reason });
        }
        Some(Input::NodeDied { node, reason })
    }
}
