//! Delays a thread's return from a system call, with ptrace.
//!
//! FUSE locks a file during its fsync, so a late reply would also block writes, which ext4 does not. The disk therefore replies at
//! once, and the thread stops on its way back to user space. That stop precedes the delivery of signals, so they stay pending, and
//! only SIGKILL or the tracer can end it.
//!
//! Each hold has a tracer thread of its own. It needs no wait status, so the supervisor's main thread may collect those or sleep.

use std::fs::{self, File};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use rustix::fs::{FlockOperation, flock};

use super::processes;

/// The calls whose completion a program can learn of only by their return, unlike those of io_uring and AIO.
const SYNCHRONOUS_CALLS: [libc::c_long; 8] = [
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_msync,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
];

/// The name of the tracer threads, by which all supervisors recognize a hold.
const TRACER_NAME: &str = "perjury-return";

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Holds threads at the end of their system calls.
#[derive(Clone, Debug)]
pub struct Returns {
    is_enabled: bool,
}

/// Its thread runs no user code until this is dropped. Dropping it does not block.
#[derive(Debug)]
pub struct HeldReturn {
    _release: mpsc::Sender<()>,
}

impl Returns {
    /// `is_traced` is whether functions are failpoints. Nothing is held then, because a thread can have only one tracer.
    pub fn new(is_traced: bool) -> Self {
        Returns {
            is_enabled: !is_traced,
        }
    }

    /// Holds a thread that waits for the reply to a FUSE request. The caller must not reply before this returns.
    ///
    /// `None` if the program could see the result in another way, or if the thread cannot be traced or is already held.
    pub fn hold(&self, thread: u32) -> Option<HeldReturn> {
        let thread = thread.cast_signed();
        if !self.is_enabled || thread == 0 {
            return None;
        }
        let (sender, held) = mpsc::channel();
        let tracer = std::thread::Builder::new().name(TRACER_NAME.to_owned());
        tracer.spawn(move || trace(thread, &sender)).ok()?;
        loop {
            match held.recv_timeout(POLL_INTERVAL) {
                // An `exec` in another thread kills this one, and blocks ptrace until it has got its reply.
                Err(RecvTimeoutError::Timeout) if !processes::is_dying(thread) => {}
                result => return result.ok(),
            }
        }
    }
}

/// Stops a thread, sends the hold, and detaches once that is dropped.
fn trace(thread: i32, held: &mpsc::Sender<HeldReturn>) -> Option<()> {
    let pid = Pid::from_raw(thread);
    // An io_uring worker shows the call of the thread that created it, but no program counter.
    processes::await_blocked(thread)
        .filter(|(call, counter)| SYNCHRONOUS_CALLS.contains(call) && *counter != 0)?;
    ptrace::seize(pid, Options::empty()).ok()?;
    ptrace::interrupt(pid).ok()?;
    let (release, released) = mpsc::channel();
    drop(held.send(HeldReturn { _release: release }));
    let _ = released.recv();
    loop {
        let lock = lock_release(thread);
        // Detaching fails until the thread has stopped. The kernel detaches a dead one when its tracer ends.
        if ptrace::detach(pid, None).is_ok() || !is_held(thread) || processes::has_exited(thread) {
            return Some(());
        }
        drop(lock);
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Keeps a hold of this thread from ending until the file is closed. It is a file lock because the holds of a shared disk belong to
/// another supervisor.
pub fn lock_release(thread: i32) -> Option<File> {
    let file = File::open(format!("/proc/{thread}/status")).ok()?;
    rustix::io::retry_on_intr(|| flock(&file, FlockOperation::LockExclusive)).ok()?;
    Some(file)
}

/// Whether any supervisor holds this thread's return.
pub fn is_held(thread: i32) -> bool {
    processes::status_field::<u32>(thread, "TracerPid")
        .and_then(|tracer| fs::read_to_string(format!("/proc/{tracer}/comm")).ok())
        .is_some_and(|name| name.trim_end() == TRACER_NAME)
}
