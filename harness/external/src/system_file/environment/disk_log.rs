//! Records the errors of simulated disks, and their conflicts with commands.
//!
//! Supervisors report both at any time, also while they are being killed, so this does not depend on the event loop.

use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use perjury_inject::host::failpoints::Action;
use perjury_inject::host::supervisor::{CommandConflict, Report, SupervisorCommand};
use perjury_runner::{HarnessError, HarnessErrorKind, Input};
use perjury_verdict::{DiskConflict, DiskConflictKind};

use super::{ExternalCluster, LoopEvent};

#[derive(Clone, Debug, Default)]
pub(super) struct DiskLog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The first error. Later ones may follow from it.
    error: Option<String>,
    conflicts: Vec<DiskConflict>,
    killed_daemons: u64,
    /// The programs whose disks are full.
    full: Vec<usize>,
    injected_errors: u64,
}

impl DiskLog {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a report about the disk of `owner`, or returns any other report. An error ends the run.
    pub fn on_report(&self, owner: &str, report: Report, events: &Sender<LoopEvent>) -> Option<Report> {
        match report {
            Report::DiskError(why) if self.add_error(owner, &why) => {
                // Sending fails only if the run is over.
                let _ = events.send(LoopEvent::Call(Box::new(|cluster| {
                    let error = cluster.disk_error().map(Input::HarnessError);
                    cluster.faults.done.extend(error);
                })));
            }
            Report::DiskError(_) => {}
            Report::WrittenOutside => {
                self.add_conflict(DiskConflictKind::OutsideDisk, format!("on {owner}, {report}"))
            }
            Report::Conflict(conflict, _) => {
                let kind = match conflict {
                    CommandConflict::DaemonOutside => DiskConflictKind::OutsideDisk,
                    CommandConflict::WriterKilled => DiskConflictKind::CommandInterrupted,
                    CommandConflict::DaemonKilled => DiskConflictKind::DaemonKilled,
                };
                self.state().killed_daemons += u64::from(conflict == CommandConflict::DaemonKilled);
                self.add_conflict(kind, format!("on {owner}, {report}"));
            }
            other => return Some(other),
        }
        None
    }

    /// Returns whether it is the first.
    pub fn add_error(&self, owner: &str, why: &str) -> bool {
        let error = &mut self.state().error;
        let is_first = error.is_none();
        error.get_or_insert_with(|| format!("the simulated disk of {owner} failed: {why}"));
        is_first
    }

    pub fn add_conflict(&self, kind: DiskConflictKind, message: String) {
        let (conflict, all) = (DiskConflict { kind, message }, &mut self.state().conflicts);
        if !all.contains(&conflict) {
            all.push(conflict);
        }
    }

    /// How often the processes that a command left were killed with a disk.
    pub fn killed_daemons(&self) -> u64 {
        self.state().killed_daemons
    }

    /// Notes a command for a program's supervisor, which may make file operations fail.
    pub fn note_fault(&self, index: usize, command: &SupervisorCommand) {
        let mut state = self.state();
        match command {
            SupervisorCommand::FullDisk(true) => state.full.push(index),
            SupervisorCommand::FullDisk(false) => state.full.retain(|other| *other != index),
            SupervisorCommand::Release(_, action) if *action != Action::Continue => {}
            _ => return,
        }
        state.injected_errors += 1;
    }

    /// Returns a test of whether a fault may have made a file operation fail since this call.
    pub fn watch_faults(&self) -> impl Fn() -> bool + use<> {
        let (log, before) = (self.clone(), self.state().injected_errors);
        move || {
            let state = log.state();
            state.injected_errors > before || !state.full.is_empty()
        }
    }
}

impl ExternalCluster {
    /// The first error of a simulated disk that no fault asked for.
    pub fn disk_error(&self) -> Option<HarnessError> {
        let message = self.programs.disk_log.state().error.clone()?;
        Some(HarnessError::new(
            HarnessErrorKind::DiskFailed,
            self.secrets.redact(&message),
        ))
    }

    pub(super) fn disk_conflicts(&self) -> Vec<DiskConflict> {
        let mut conflicts = self.programs.disk_log.state().conflicts.clone();
        for conflict in &mut conflicts {
            conflict.message = self.secrets.redact(&conflict.message);
        }
        conflicts
    }
}
