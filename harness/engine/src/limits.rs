//! Ends a run whose logs grow too large, or whose control node runs out of memory or file descriptors.
//!
//! No log is truncated, because a missing line could hide a violation, or the excuse for a crash.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit};
use perjury_results::logs;
use perjury_runner::{HarnessError, HarnessErrorKind};

use crate::memory;

/// How often limits are checked.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The size of the largest log, which grows so that a long test can be verbose.
const MAX_LOG_MIB: u64 = 1 << 10;
const LOG_MIB_PER_SECOND: u64 = 1;

/// A run may take this much, however little memory was free at its start.
const MIN_MEMORY_BYTES: u64 = 1 << 30;

/// A step that needs several descriptors closes them again if it fails, so a shortage leaves a few.
const SPARE_DESCRIPTORS: u64 = 8;

/// The error for this process if it has nearly run out of file descriptors. Its requests would fail as if the nodes were down.
pub fn descriptor_shortage() -> Option<String> {
    let (limit, _) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    let is_short = match File::open("/dev/null") {
        // A new descriptor has the lowest free number.
        Ok(file) => u64::from(file.as_raw_fd().unsigned_abs()) + SPARE_DESCRIPTORS >= limit,
        Err(error) => matches!(
            error.raw_os_error().map(Errno::from_raw),
            Some(Errno::EMFILE | Errno::ENFILE)
        ),
    };
    is_short.then(|| {
        format!(
            "Perjury ran out of file descriptors: the limit on open files is {limit}. Raise it with `ulimit -n`, or lower \
             --concurrency or --nodes"
        )
    })
}

fn oversized_log(folder: &Path, age: Duration) -> Option<String> {
    let limit_mib = MAX_LOG_MIB + LOG_MIB_PER_SECOND * age.as_secs();
    let is_oversized = |log: &PathBuf| log.metadata().is_ok_and(|file| file.len() > limit_mib << 20);
    let log = logs::list(folder).ok()?.into_iter().find(is_oversized)?;
    Some(format!(
        "the log of {} is larger than its limit of {limit_mib} MiB. See what it repeats, or lower its log level",
        logs::program_of(&log)
    ))
}

fn memory_shortage(limit: u64) -> Option<String> {
    (memory::resident_bytes()? > limit).then(|| {
        format!(
            "the run needs more than its limit of {} MiB of memory. Lower --time-limit, --rate or --value-size, or see whether a \
             node sends ever more messages or cookies",
            limit >> 20
        )
    })
}

/// Interrupts a run at the first limit that it reaches.
#[derive(Debug)]
pub struct LimitWatcher {
    running: Sender<()>,
    thread: JoinHandle<Option<String>>,
}

impl LimitWatcher {
    /// Watches this process and the logs in a folder.
    pub fn start(logs: PathBuf, interrupt: impl FnOnce() + Send + 'static) -> Self {
        let max_bytes = memory::default_limit().map_or(u64::MAX, |limit| limit.max(MIN_MEMORY_BYTES));
        Self::start_with(logs, max_bytes, interrupt)
    }

    fn start_with(logs: PathBuf, max_bytes: u64, interrupt: impl FnOnce() + Send + 'static) -> Self {
        let ((running, ended), began) = (mpsc::channel(), Instant::now());
        let thread = std::thread::spawn(move || {
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let problem = descriptor_shortage()
                    .or_else(|| oversized_log(&logs, began.elapsed()))
                    .or_else(|| memory_shortage(max_bytes));
                if problem.is_some() {
                    interrupt();
                    return problem;
                }
            }
            None
        });
        LimitWatcher { running, thread }
    }

    /// The error of the limit that was reached.
    pub fn finish(self) -> Option<HarnessError> {
        drop(self.running);
        let problem = self.thread.join().ok()??;
        Some(HarnessError::new(HarnessErrorKind::OverLimit, problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_problem(logs: &Path, max_bytes: u64) -> String {
        let (interrupt, interrupted) = mpsc::channel();
        let watcher =
            LimitWatcher::start_with(logs.to_owned(), max_bytes, move || interrupt.send(()).unwrap());
        interrupted.recv_timeout(Duration::from_secs(60)).unwrap();
        watcher.finish().unwrap().to_string()
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn too_much_memory_interrupts_the_run() {
        let folder = tempfile::tempdir().unwrap();
        assert!(first_problem(folder.path(), 1 << 20).contains("limit of 1 MiB of memory"));
    }

    #[test]
    fn an_oversized_log_interrupts_the_run() {
        let folder = tempfile::tempdir().unwrap();
        let log = File::create(folder.path().join("n2.log")).unwrap();
        log.set_len(4 << 30).unwrap();
        assert_eq!(oversized_log(folder.path(), Duration::from_secs(3_600)), None);
        assert!(first_problem(folder.path(), u64::MAX).contains("log of n2"));
    }
}
