//! Begins to trace running processes. A thread that escapes would die at its first breakpoint.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use crate::host::{processes, returns};

const OPTIONS: Options = Options::PTRACE_O_EXITKILL
    .union(Options::PTRACE_O_TRACECLONE)
    .union(Options::PTRACE_O_TRACEFORK)
    .union(Options::PTRACE_O_TRACEVFORK)
    .union(Options::PTRACE_O_TRACEEXEC);

/// How long a thread may sleep inside `clone`. One that waits for a stalled disk or in `vfork` looks the same, and does not stop.
const MAX_SLEEP: Duration = Duration::from_millis(500);

/// Traces and interrupts every thread below a process.
pub(super) fn trace_descendants(root: u32) -> io::Result<()> {
    let mut traced = BTreeSet::new();
    loop {
        let all = processes::list_descendants(root)?.into_iter();
        let threads = all.flat_map(|process| processes::list_threads(process).unwrap_or_default());
        let new: Vec<i32> = threads.filter(|thread| traced.insert(*thread)).collect();
        if new.is_empty() {
            return Ok(());
        }
        for &thread in &new {
            let seized = seize(thread);
            // This also succeeds for a thread that was traced from its start.
            if ptrace::interrupt(Pid::from_raw(thread)).is_err() && !processes::has_exited(thread) {
                seized?;
            }
        }
        await_clones(&new);
    }
}

/// Waits until no interrupted thread is inside `clone`. The child of a call that began before the tracing is not traced, so the
/// next listing has to find it.
fn await_clones(threads: &[i32]) {
    let began = Instant::now();
    for &thread in threads {
        while match processes::status_field(thread, "State") {
            Some('R') => !processes::has_exited(thread),
            Some('D') => began.elapsed() < MAX_SLEEP,
            _ => false,
        } {
            std::thread::sleep(processes::poll_interval(began));
        }
    }
}

/// Starts to trace a thread, once a shared disk no longer holds it.
fn seize(thread: i32) -> nix::Result<()> {
    loop {
        let lock = returns::lock_release(thread);
        match ptrace::seize(Pid::from_raw(thread), OPTIONS) {
            Err(Errno::EPERM) if returns::is_held(thread) => drop(lock),
            result => return result,
        }
        std::thread::sleep(Duration::from_micros(100));
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use nix::sys::signal::{Signal, killpg};

    use super::*;

    /// Its memory makes each fork slow.
    const FORKS: &str = "import os, time
memory = b'x' * (256 << 20)
os.write(1, b'.')
for _ in range(100):
    if os.fork() == 0: time.sleep(5); os._exit(0)";

    #[test]
    #[ignore = "needs ptrace and Python"]
    fn no_child_escapes_while_its_parent_is_seized() {
        for _ in 0..10 {
            let mut shell = Command::new("sh")
                .args(["-c", "python3 -c \"$0\"; :", FORKS])
                .process_group(0)
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            shell.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
            trace_descendants(shell.id()).unwrap();
            std::thread::sleep(Duration::from_millis(200));
            let mut untraced = processes::list_descendants(shell.id()).unwrap();
            untraced.retain(|id| processes::status_field(id.cast_signed(), "TracerPid") == Some(0));
            killpg(Pid::from_raw(shell.id().cast_signed()), Signal::SIGKILL).unwrap();
            shell.wait().unwrap();
            assert_eq!(untraced, BTreeSet::new());
        }
    }
}
