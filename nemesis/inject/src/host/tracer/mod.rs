//! Traces a supervisor's descendants with ptrace, to list the functions that they run and to hold a thread at one.
//!
//! The tracer never detaches, so no breakpoint outlives it: if it dies, the kernel kills the traced processes. All calls must
//! come from one thread.

mod attach;
mod breakpoints;
mod go;
mod image;
mod origin;
mod runtimes;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use super::failpoints::Failpoints;
use super::{processes, spawn, sys};
use breakpoints::Breakpoints;

/// The instruction `int3`.
const TRAP: u8 = 0xcc;

/// The bounds of the time between two scans for new libraries. Most are loaded just after an `exec`.
const SCAN_INTERVALS: (Duration, Duration) = (Duration::from_millis(5), Duration::from_secs(1));

/// How long a program runs without breakpoints, unless a fault needs them. Its start-up would hit thousands, which takes seconds
/// on a busy machine.
const START_UP: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Tracer {
    failpoints: Arc<Failpoints>,
    breakpoints: Breakpoints,
    /// The process of each thread.
    threads: HashMap<i32, i32>,
    /// The thread that each trigger holds.
    held: HashMap<u64, i32>,
    attached_at: Instant,
    scanned_at: Instant,
    scan_interval: Duration,
}

impl Tracer {
    /// Traces all descendants of this process, and those that they start.
    pub fn attach(failpoints: Arc<Failpoints>) -> io::Result<Self> {
        // No breakpoint is set before every thread is traced.
        attach::trace_descendants(std::process::id())?;
        let mut breakpoints = Breakpoints::default();
        if failpoints.is_armed() {
            breakpoints.enable();
        }
        Ok(Tracer {
            failpoints,
            breakpoints,
            attached_at: Instant::now(),
            threads: HashMap::new(),
            held: HashMap::new(),
            scanned_at: Instant::now(),
            scan_interval: SCAN_INTERVALS.0,
        })
    }

    pub fn survey(&mut self) {
        self.breakpoints.enable();
        self.breakpoints.set_all();
    }

    pub fn arm(&mut self, names: &[String]) {
        self.breakpoints.enable();
        self.breakpoints.set_named(names);
    }

    pub fn release(&mut self, trigger: u64) {
        if let Some(thread) = self.held.remove(&trigger) {
            // This fails if it was killed.
            let _ = sys::resume_traced(thread, 0);
        }
    }

    pub fn tick(&mut self) {
        if self.attached_at.elapsed() >= START_UP {
            self.breakpoints.enable();
        }
        if self.scanned_at.elapsed() >= self.scan_interval {
            self.breakpoints.scan_all();
            self.scanned_at = Instant::now();
            self.scan_interval = (2 * self.scan_interval).min(SCAN_INTERVALS.1);
        }
    }

    /// Handles a status from `waitpid`.
    ///
    /// # Errors
    /// If the thread cannot continue as it would without the tracer.
    pub fn on_status(&mut self, thread: i32, status: i32) -> io::Result<()> {
        if !libc::WIFSTOPPED(status) {
            self.forget(thread);
            return Ok(());
        }
        match self.on_stop(thread, libc::WSTOPSIG(status), status >> 16) {
            // It was killed meanwhile.
            Err(_) if ptrace::getregs(Pid::from_raw(thread)) == Err(Errno::ESRCH) => Ok(()),
            result => result,
        }
    }

    fn forget(&mut self, thread: i32) {
        self.threads.remove(&thread);
        self.held.retain(|_, held| *held != thread);
        self.breakpoints.remove(thread);
    }

    fn on_stop(&mut self, thread: i32, signal: i32, event: i32) -> io::Result<()> {
        let pid = Pid::from_raw(thread);
        if event == libc::PTRACE_EVENT_EXEC {
            self.forget(ptrace::getevent(pid)? as i32);
            self.forget(thread);
            self.breakpoints.add(thread, None)?;
            self.scan_interval = SCAN_INTERVALS.0;
        }
        let process = self.process_of(thread)?;
        match (event, signal) {
            (0, libc::SIGTRAP) if ptrace::getsiginfo(pid)?.si_code == libc::SI_KERNEL => {
                self.on_trap(process, thread)
            }
            (0, _) => sys::resume_traced(thread, signal),
            (_, libc::SIGTRAP) => sys::resume_traced(thread, 0),
            _ => sys::keep_paused(thread),
        }
    }

    fn process_of(&mut self, thread: i32) -> io::Result<i32> {
        if let Some(process) = self.threads.get(&thread) {
            return Ok(*process);
        }
        let process = processes::status_field(thread, "Tgid").ok_or(io::ErrorKind::NotFound)?;
        self.breakpoints
            .add(process, processes::status_field(thread, "PPid"))?;
        self.threads.insert(thread, process);
        Ok(process)
    }

    fn on_trap(&mut self, process: i32, thread: i32) -> io::Result<()> {
        let pid = Pid::from_raw(thread);
        let mut registers = ptrace::getregs(pid)?;
        registers.rip -= 1;
        let point = self.breakpoints.clear(process, thread, registers.rip)?;
        ptrace::setregs(pid, registers)?;
        if let Some(trigger) = point.and_then(|point| self.failpoints.pass(point)) {
            self.held.insert(trigger, thread);
            return Ok(());
        }
        sys::resume_traced(thread, 0)
    }
}

/// Tests tracing on a helper process.
pub(super) fn try_out() -> io::Result<()> {
    let mut command = spawn::this_program(None)?;
    // It waits for the end of its input.
    command
        .arg(crate::subprocess::GUARD)
        .stdin(std::process::Stdio::piped());
    let mut child = spawn::spawn(command)?;
    let result = ptrace::seize(Pid::from_raw(child.id().cast_signed()), Options::empty())
        .map_err(io::Error::from)
        .and_then(|()| {
            fs::OpenOptions::new()
                .write(true)
                .open(format!("/proc/{}/mem", child.id()))
        });
    let _ = child.kill();
    let _ = child.wait();
    result.map(drop).map_err(|error| {
        io::Error::other(format!(
            "cannot trace a child process ({error}); to allow it, run `sudo sysctl -w kernel.yama.ptrace_scope=1`, in Docker \
             pass `--cap-add SYS_PTRACE`, and do not run Perjury under a debugger"
        ))
    })
}
