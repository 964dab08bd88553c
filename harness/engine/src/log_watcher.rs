//! Records when the lines of the nodes' logs arrive. It only polls the length of each file, so no node waits for it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use perjury_results::logs::{self, LogTimes, TimesWriter};
use perjury_verdict::output::LogReport;

const POLL_EVERY: Duration = Duration::from_millis(2);

/// How often the folder is searched for new logs.
const LIST_EVERY: Duration = Duration::from_millis(50);

/// Writes an index of times beside each log in a folder.
pub(crate) struct LogWatcher {
    folder: PathBuf,
    time_zero: Sender<Instant>,
    thread: JoinHandle<io::Result<()>>,
}

impl LogWatcher {
    pub fn start(folder: PathBuf) -> Self {
        let (time_zero, messages) = mpsc::channel();
        let watched = folder.clone();
        let thread = std::thread::spawn(move || {
            let (mut files, mut zero, mut next_listing) = (BTreeMap::new(), None, Instant::now());
            loop {
                let message = messages.recv_timeout(POLL_EVERY);
                let is_last = message == Err(RecvTimeoutError::Disconnected);
                // If the cluster never started, all of its output is from the startup.
                zero = zero.or(message.ok()).or(is_last.then(Instant::now));
                if is_last || next_listing <= Instant::now() {
                    next_listing = Instant::now() + LIST_EVERY;
                    for path in logs::list(&watched)? {
                        files.entry(path).or_insert_with(WatchedLog::default);
                    }
                }
                for (path, log) in &mut files {
                    log.poll(path, zero)?;
                }
                if is_last {
                    return Ok(());
                }
            }
        });
        LogWatcher {
            folder,
            time_zero,
            thread,
        }
    }

    /// Where to send the instant from which the history's times count. Drop it before [`Self::finish`].
    pub fn time_zero(&self) -> Sender<Instant> {
        self.time_zero.clone()
    }

    /// Completes the indexes, and adds their times to the reports, which are in the order of each log.
    pub fn finish(self, reports: &mut [LogReport]) -> io::Result<()> {
        drop(self.time_zero);
        let result = self
            .thread
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("the thread panicked")));
        for reports in reports.chunk_by_mut(|one, next| one.origin.program == next.origin.program) {
            let mut times = LogTimes::open(&self.folder.join(format!("{}.log", reports[0].origin.program)));
            for report in reports {
                report.at_ns = times.time_at(report.offset);
            }
        }
        result
    }
}

#[derive(Default)]
struct WatchedLog {
    file: Option<File>,
    /// Created with the first output.
    index: Option<TimesWriter>,
    length: u64,
    /// The lengths that wait for the history's clock to start.
    pending: Vec<(u64, Instant)>,
}

impl WatchedLog {
    fn poll(&mut self, path: &Path, zero: Option<Instant>) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(File::open(path)?),
        };
        let length = file.metadata()?.len();
        if std::mem::replace(&mut self.length, length) != length {
            self.pending.push((length, Instant::now()));
        }
        let Some(zero) = zero.filter(|_| !self.pending.is_empty()) else {
            return Ok(());
        };
        let index = match &mut self.index {
            Some(index) => index,
            none => none.insert(TimesWriter::create(path)?),
        };
        let between = |from, to: Instant| to.saturating_duration_since(from).as_nanos() as i64;
        let mut pending = self.pending.drain(..);
        pending.try_for_each(|(length, at)| index.record(length, between(zero, at) - between(at, zero)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn startup_lines_have_negative_times_and_truncation_discards_old_times() {
        let folder = tempfile::tempdir().unwrap();
        let (path, mut log) = (folder.path().join("n1.log"), WatchedLog::default());
        let mut signs_after = |text: &str, zero| {
            std::thread::sleep(Duration::from_millis(1));
            std::fs::write(&path, text).unwrap();
            log.poll(&path, zero).unwrap();
            let mut times = LogTimes::open(&path);
            [0, 2, 4].map(|offset| times.time_at(offset).map(i64::signum))
        };
        assert_eq!(signs_after("a\n", None), [None; 3]);
        let zero = Some(Instant::now());
        assert_eq!(signs_after("a\nb\n", zero), [Some(-1), Some(1), None]);
        assert_eq!(signs_after("c\n", zero), [Some(1), None, None]);
    }
}
