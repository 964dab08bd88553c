//! The guard: a small process that cleans up if the control node dies.
//!
//! Nodes normally exit with the control node: Linux signals them, and on every platform their standard input closes. But a
//! paused node reads no input, other kernels send no signal, and the data directories would remain. So the control node
//! registers processes and directories with the guard over a pipe. If the pipe closes before the guard is dismissed, the guard
//! kills the processes and removes the directories.

mod shared_memory;

use std::collections::BTreeSet;
use std::io::{self, BufRead, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ExitCode, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

use super::processes::poll_interval;
use super::spawn;
use crate::subprocess;

/// How long killed processes are waited for.
const EXIT_LIMIT: Duration = Duration::from_secs(1);

/// The control node's handle to the guard. Dropping it triggers the cleanup.
#[derive(Debug)]
pub struct Guard {
    process: Child,
    pipe: Option<ChildStdin>,
}

impl Guard {
    /// Starts a guard: `program`, or else the running program.
    pub fn start(program: Option<&Path>) -> io::Result<Self> {
        let mut command = spawn::this_program(program)?;
        command.arg(subprocess::GUARD);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let mut process = spawn::spawn_survivor(command)?;
        let pipe = process.stdin.take();
        Ok(Guard { process, pipe })
    }

    /// Registers a process to kill.
    pub fn watch(&mut self, pid: u32) {
        self.write_line(&format!("watch {pid}"));
    }

    /// Unregisters a process that has exited, because its ID may be reused.
    pub fn forget(&mut self, pid: u32) {
        self.write_line(&format!("forget {pid}"));
    }

    /// Registers a directory to remove.
    pub fn remove(&mut self, directory: &Path) {
        self.write_line(&format!("remove {}", directory.display()));
    }

    /// Dismisses the guard after everything has been cleaned up.
    pub fn dismiss(mut self) {
        self.write_line("dismiss");
        drop(self.pipe.take());
        // The guard exits immediately.
        let _ = self.process.wait();
    }

    fn write_line(&mut self, line: &str) {
        if let Some(pipe) = &mut self.pipe {
            // If the guard is gone, the parent-death signal and the closed standard input remain.
            let _ = pipe.write_all(format!("{line}\n").as_bytes());
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if self.pipe.take().is_some() {
            let _ = self.process.wait();
        }
    }
}

/// Runs a guard: waits for the end of the standard input, then kills and removes.
pub fn main() -> ExitCode {
    // Slurm and systemd signal every process of a job. This one ends by itself, after the control node.
    let _ = signal::SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP]).thread_block();
    let shared_memory = shared_memory::Watcher::start(std::os::unix::process::parent_id());
    let mut processes = BTreeSet::new();
    let mut directories = BTreeSet::new();
    for line in io::stdin().lock().lines() {
        let Ok(line) = line else { break };
        match line.split_once(' ') {
            Some(("watch", pid)) => drop(pid.parse::<i32>().map(|pid| processes.insert(pid))),
            Some(("forget", pid)) => drop(pid.parse::<i32>().map(|pid| processes.remove(&pid))),
            Some(("remove", path)) => drop(directories.insert(PathBuf::from(path))),
            _ if line == "dismiss" => return ExitCode::SUCCESS,
            _ => {}
        }
    }
    for &pid in &processes {
        // Each node leads its own process group, so a reused PID is unlikely to name a group.
        let _ = signal::killpg(Pid::from_raw(pid), Signal::SIGKILL);
    }
    let (began, lives) = (Instant::now(), |pid: &i32| {
        signal::killpg(Pid::from_raw(*pid), None).is_ok()
    });
    while processes.iter().any(lives) && began.elapsed() < EXIT_LIMIT {
        std::thread::sleep(poll_interval(began));
    }
    shared_memory.remove_leftovers();
    for directory in directories {
        let _ = std::fs::remove_dir_all(directory);
    }
    ExitCode::SUCCESS
}
