//! Stops all threads of a process while its memory is modified.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::host::{processes, returns};

const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// A thread in a file operation stops only when that returns, and the supervisor may be holding it.
const STOP_LIMIT: Duration = Duration::from_millis(100);

/// Stopped threads. Dropping this resumes those that it has seized.
#[derive(Debug, Default)]
pub struct StoppedThreads {
    /// Each with its pending signal.
    seized: BTreeMap<i32, Option<Signal>>,
    /// The threads of the supervisor's tracer, those that the disk holds and those that were slow to stop, each with its program
    /// counter. They are resumed elsewhere.
    traced: BTreeMap<i32, Option<u64>>,
    /// Locks that keep the disk from releasing the threads that it holds.
    release_locks: Vec<File>,
}

impl StoppedThreads {
    /// Stops all threads, including those created meanwhile. Only the calling thread may resume them.
    pub fn all(process: u32) -> io::Result<Self> {
        let mut stopped = StoppedThreads::default();
        loop {
            let before = stopped.seized.len() + stopped.traced.len();
            for thread in processes::list_threads(process)? {
                if !stopped.seized.contains_key(&thread) && !stopped.traced.contains_key(&thread) {
                    stopped.stop(thread)?;
                }
            }
            if stopped.seized.len() + stopped.traced.len() == before {
                return Ok(stopped);
            }
        }
    }

    fn stop(&mut self, thread: i32) -> io::Result<()> {
        let pid = Pid::from_raw(thread);
        if ptrace::interrupt(pid).is_ok() {
            self.traced.insert(thread, await_program_counter(thread));
            return Ok(());
        }
        let lock = returns::lock_release(thread);
        match ptrace::seize(pid, ptrace::Options::empty()).and_then(|()| ptrace::interrupt(pid)) {
            // It has just ended.
            Err(Errno::ESRCH) => return Ok(()),
            Err(Errno::EPERM) if returns::is_held(thread) => {
                self.release_locks.extend(lock);
                self.traced.insert(thread, await_program_counter(thread));
                return Ok(());
            }
            Err(Errno::EPERM) if processes::has_exited(thread) => return Ok(()),
            result => result?,
        }
        let began = Instant::now();
        loop {
            match waitpid(pid, Some(WaitPidFlag::__WALL | WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) if began.elapsed() < STOP_LIMIT => {
                    std::thread::sleep(POLL_INTERVAL);
                    continue;
                }
                Ok(WaitStatus::StillAlive) => drop(self.traced.insert(thread, await_program_counter(thread))),
                Ok(WaitStatus::Stopped(_, signal)) => drop(self.seized.insert(thread, Some(signal))),
                Ok(WaitStatus::PtraceEvent(..)) => drop(self.seized.insert(thread, None)),
                Ok(_) | Err(Errno::ECHILD) => {}
                Err(error) => return Err(error.into()),
            }
            return Ok(());
        }
    }

    /// The program counter of each thread.
    pub fn program_counters(&self) -> io::Result<Vec<u64>> {
        let location = |thread: &i32| ptrace::getregs(Pid::from_raw(*thread)).map(|registers| registers.rip);
        let traced = self.traced.values().flatten().copied().map(Ok);
        Ok(self
            .seized
            .keys()
            .map(location)
            .chain(traced)
            .collect::<Result<_, _>>()?)
    }
}

/// Resumes a thread that was slow to stop, if this is its wait status.
pub fn resume_late(thread: i32, status: i32) {
    // This fails if the process was killed.
    let _ = match WaitStatus::from_raw(Pid::from_raw(thread), status) {
        Ok(WaitStatus::Stopped(pid, signal)) => ptrace::detach(pid, signal),
        Ok(WaitStatus::PtraceEvent(pid, ..)) => ptrace::detach(pid, None),
        _ => Ok(()),
    };
}

/// Waits until an interrupted thread is blocked in the kernel, without consuming its wait status. `None` if it has exited.
fn await_program_counter(thread: i32) -> Option<u64> {
    processes::await_blocked(thread).map(|(_, counter)| counter)
}

impl Drop for StoppedThreads {
    fn drop(&mut self) {
        for (thread, signal) in &self.seized {
            // This fails if the process was killed.
            let _ = ptrace::detach(Pid::from_raw(*thread), *signal);
        }
    }
}
