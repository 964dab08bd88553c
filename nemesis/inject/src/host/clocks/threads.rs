//! Stops all threads of a process while its memory is modified.

use std::collections::BTreeMap;
use std::io;

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

/// Stopped threads, each with its pending signal. Dropping this resumes them.
#[derive(Debug)]
pub struct StoppedThreads(BTreeMap<i32, Option<Signal>>);

impl StoppedThreads {
    /// Stops all threads, including those created meanwhile. Only the calling thread may resume them.
    pub fn all(process: u32) -> io::Result<Self> {
        let mut stopped = StoppedThreads(BTreeMap::new());
        loop {
            let before = stopped.0.len();
            for entry in std::fs::read_dir(format!("/proc/{process}/task"))? {
                let name = entry?.file_name();
                let Some(thread) = name.to_str().and_then(|name| name.parse().ok()) else {
                    continue;
                };
                if !stopped.0.contains_key(&thread) {
                    stopped.stop(thread)?;
                }
            }
            if stopped.0.len() == before {
                return Ok(stopped);
            }
        }
    }

    fn stop(&mut self, thread: i32) -> io::Result<()> {
        let pid = Pid::from_raw(thread);
        match ptrace::seize(pid, ptrace::Options::empty()).and_then(|()| ptrace::interrupt(pid)) {
            // It has just ended.
            Err(Errno::ESRCH) => return Ok(()),
            result => result?,
        }
        match waitpid(pid, Some(WaitPidFlag::__WALL)) {
            Ok(WaitStatus::Stopped(_, signal)) => drop(self.0.insert(thread, Some(signal))),
            Ok(WaitStatus::PtraceEvent(..)) => drop(self.0.insert(thread, None)),
            Ok(_) | Err(Errno::ECHILD) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// The program counter of each thread.
    pub fn program_counters(&self) -> io::Result<Vec<u64>> {
        let location = |thread: &i32| ptrace::getregs(Pid::from_raw(*thread)).map(|registers| registers.rip);
        Ok(self.0.keys().map(location).collect::<Result<_, _>>()?)
    }
}

impl Drop for StoppedThreads {
    fn drop(&mut self) {
        for (thread, signal) in &self.0 {
            // This fails if the process was killed.
            let _ = ptrace::detach(Pid::from_raw(*thread), *signal);
        }
    }
}
