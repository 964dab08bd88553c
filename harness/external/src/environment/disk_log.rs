//! Records the errors of simulated disks, and their conflicts with commands.
//!
//! Supervisors report both at any time, also while they are being killed, so this does not depend on the event loop.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use perjury_clients::protocol::secrets::Secrets;
use perjury_inject::host::command::Output;
use perjury_inject::host::disk_users::DiskUse;
use perjury_inject::host::failpoints::Action;
use perjury_inject::host::supervisor::{CommandConflict, Report, SupervisorCommand};
use perjury_runner::{HarnessError, HarnessErrorKind, Input};
use perjury_runtime::mpsc::Sender;
use perjury_verdict::{DiskConflict, DiskConflictKind};

use super::LoopEvent;
use crate::data_paths::paths_in;

#[derive(Clone, Debug, Default)]
pub(super) struct DiskLog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The first error. Later ones may follow from it.
    error: Option<String>,
    conflicts: Vec<DiskConflict>,
    killed_daemons: u64,
    writers: u64,
    /// When scripts with such commands ran, on the clock of the journals.
    command_spans: Vec<Range<Duration>>,
    faults: BTreeMap<PathBuf, Faults>,
}

/// The faults that make the file operations of one disk fail.
#[derive(Clone, Copy, Debug, Default)]
struct Faults {
    is_full: bool,
    count: u64,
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

    /// How many commands may have changed a node's data.
    pub fn writers(&self) -> u64 {
        self.state().writers
    }

    pub fn add_command_span(&self, span: Range<Duration>) {
        self.state().command_spans.push(span);
    }

    pub fn command_spans(&self) -> Vec<Range<Duration>> {
        self.state().command_spans.clone()
    }

    /// Notes a command for a supervisor, which may make file operations in this directory fail.
    pub fn note_fault(&self, directory: &Path, command: &SupervisorCommand) {
        let mut state = self.state();
        let faults = state.faults.entry(directory.to_owned()).or_default();
        match command {
            SupervisorCommand::FullDisk(is_full) => faults.is_full = *is_full,
            SupervisorCommand::Release(_, action) if *action != Action::Continue => {}
            _ => return,
        }
        faults.count += 1;
    }

    fn faults_in(&self, directory: &Path) -> Faults {
        self.state().faults.get(directory).copied().unwrap_or_default()
    }

    /// For a command that is about to start, returns a function that records whether the disk has disturbed its changes.
    pub fn watch_command(&self, disk: DiskUse) -> impl Fn(&Output) + use<> {
        let (log, before) = (self.clone(), self.faults_in(&disk.directory));
        move |output| {
            let may_have_written = output.changed_disk || output.timed_out;
            log.state().writers += u64::from(may_have_written);
            let has_met_fault = before.is_full || log.faults_in(&disk.directory).count > before.count;
            let problem = if is_about_mount_point(&output.stderr, &disk.directory) {
                "could not remove or rename the data directory, which is a mount point; set `stopped = true` for such a fault"
            } else if may_have_written && has_met_fault && output.code != Some(0) {
                "failed during a disk fault"
            } else {
                return;
            };
            let message = format!("the command `{}` {problem}", disk.program);
            log.add_conflict(DiskConflictKind::CommandInterrupted, message);
        }
    }

    /// The first error of a simulated disk that no fault asked for.
    pub fn error(&self, secrets: &Secrets) -> Option<HarnessError> {
        let message = self.state().error.clone()?;
        Some(HarnessError::new(
            HarnessErrorKind::DiskFailed,
            secrets.redact(&message),
        ))
    }

    pub fn conflicts(&self, secrets: &Secrets) -> Vec<DiskConflict> {
        let mut conflicts = self.state().conflicts.clone();
        for conflict in &mut conflicts {
            conflict.message = secrets.redact(&conflict.message);
        }
        conflicts
    }
}

/// Whether a command's errors include EBUSY for this directory. The kernel returns that without a request to the disk.
fn is_about_mount_point(stderr: &str, directory: &Path) -> bool {
    let is_busy = |line: &&str| line.to_lowercase().contains("resource busy");
    let mut paths = stderr
        .lines()
        .filter(is_busy)
        .flat_map(|line| paths_in(line, directory));
    paths.any(|path| Path::new(path) == directory)
}
