//! Ends a run whose logs grow too large, or whose control node runs out of file descriptors.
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

use crate::events::Events;

/// How often limits are checked.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The size of the largest log, which grows so that a long test can be verbose.
const MAX_LOG_MIB: u64 = 1 << 10;
const LOG_MIB_PER_SECOND: u64 = 1;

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

/// Interrupts a run at the first limit that it reaches.
pub(crate) struct LimitWatcher {
    running: Sender<()>,
    thread: JoinHandle<Option<String>>,
}

impl LimitWatcher {
    pub fn start(logs: PathBuf, events: Events) -> Self {
        let ((running, ended), began) = (mpsc::channel(), Instant::now());
        let thread = std::thread::spawn(move || {
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let problem = descriptor_shortage().or_else(|| oversized_log(&logs, began.elapsed()));
                if problem.is_some() {
                    events.interrupt();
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

    #[test]
    fn an_oversized_log_interrupts_the_run() {
        let (folder, events) = (tempfile::tempdir().unwrap(), Events::default());
        let log = File::create(folder.path().join("n2.log")).unwrap();
        log.set_len(4 << 30).unwrap();
        assert_eq!(oversized_log(folder.path(), Duration::from_secs(3_600)), None);
        let watcher = LimitWatcher::start(folder.path().to_owned(), events.clone());
        let error = watcher.thread.join().unwrap().unwrap();
        assert!(error.contains("log of n2") && events.interrupted_at().is_some());
    }
}
