//! Starts and supervises local processes, and ensures that none outlives the control node.

pub mod allowed;
pub mod beside;
pub mod buffers;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod clocks;
#[cfg(all(target_os = "linux", not(target_arch = "x86_64")))]
#[path = "clocks/elsewhere.rs"]
mod clocks;
pub mod command;
pub mod corruption;
#[cfg(target_os = "linux")]
pub mod disk;
#[cfg(not(target_os = "linux"))]
#[path = "disk/elsewhere.rs"]
pub mod disk;
pub mod disk_users;
pub mod failpoints;
#[cfg(target_os = "linux")]
mod faults;
pub mod guard;
#[cfg(target_os = "linux")]
pub mod interfaces;
pub mod launch;
mod listeners;
pub mod maps;
#[cfg(target_os = "linux")]
pub mod namespaces;
pub mod output;
pub mod processes;
#[cfg(target_os = "linux")]
mod returns;
#[cfg(target_os = "linux")]
mod seccomp;
pub mod spawn;
pub mod supervisor;
pub mod sys;
#[cfg(target_os = "linux")]
mod system_calls;
#[cfg(target_os = "linux")]
mod timed_waits;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod tracer;
#[cfg(all(target_os = "linux", not(target_arch = "x86_64")))]
#[path = "tracer/elsewhere.rs"]
mod tracer;

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// A supervised program, local or remote. Dropping it kills the program and its descendants.
pub trait Supervised: std::fmt::Debug + Send {
    /// Sends a command to the supervisor; the result arrives as a report.
    fn send_command(&mut self, order: supervisor::SupervisorCommand) -> io::Result<()>;

    /// Pauses its processes, and returns their number.
    fn pause(&self) -> io::Result<usize>;

    /// Resumes its processes, and returns their number.
    fn resume(&self) -> io::Result<usize>;

    /// The addresses that it actually listens on.
    fn listeners(&self) -> Vec<String>;
}

/// Another machine, or a container, that a node runs on.
pub trait RemoteHost {
    /// A temporary directory on the host, which is removed after the run.
    fn folder(&self) -> &Path;

    /// Creates a directory with its parents.
    fn create_dir(&self, path: &Path) -> io::Result<()>;

    /// Writes a file with these permissions.
    fn write_file(&self, path: &Path, content: &[u8], mode: u32) -> io::Result<()>;

    /// Starts a short command.
    fn run(&self, words: &[String], limit: Duration, on_exit: command::OnExit) -> io::Result<()>;

    /// Starts a program under a supervisor, as [`supervisor::command`] does locally; its output is appended to `log`.
    fn start(
        self: Arc<Self>,
        words: &[String],
        disk: Option<&Path>,
        log: File,
        on_report: supervisor::OnReport,
    ) -> io::Result<Box<dyn Supervised>>;

    /// Registers a callback that gets the reason if the connection is lost.
    fn on_loss(&self, callback: Box<dyn FnOnce(String) + Send>);
}
