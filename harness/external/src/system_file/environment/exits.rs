//! Handles the exit of a program that the control node did not kill.

use std::time::Duration;

use nix::sys::signal::Signal;
use perjury_inject::host::supervisor::Report;
use perjury_runner::Input;
use perjury_verdict::output::{Ending, Exit};

use super::ExternalCluster;

/// A program stays down once it has crashed this often in a row, each time within [`MIN_UPTIME`].
const MAX_FAILED_STARTS: u32 = 5;
const MIN_UPTIME: Duration = Duration::from_secs(1);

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
    pub(super) fn on_exit(&mut self, index: usize, report: &Report) -> Option<Input> {
        self.programs.get_mut(index).evidence.note_exit();
        let reason = self.programs.describe_exit(index, report);
        self.note_start_problem(report, &reason);
        // A power failure that is under way needs the program to stay down.
        let may_restart = self.restart_crashed && !self.faults.awaits_program(index);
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
