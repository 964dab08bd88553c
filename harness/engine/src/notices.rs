//! Writes the history to the run's folder while the test runs.

use std::time::{Duration, Instant};

use perjury_results::{RunWriter, StoreError, TestRecord, Timestamp};
use perjury_runner::{Notice, Phase};

/// How often the history reaches the disk.
const FLUSH_EVERY: Duration = Duration::from_millis(100);

/// Writes notices as they come. After a failed write the run goes on, and ends with a harness error.
pub struct NoticeWriter<'a> {
    writer: &'a mut RunWriter,
    flushed_at: Instant,
    pub failed: Option<StoreError>,
    /// The wall-clock time of the history's time zero, which is after the cluster's processes were started.
    time_zero: Option<Timestamp>,
}

impl<'a> NoticeWriter<'a> {
    pub fn new(writer: &'a mut RunWriter) -> Self {
        NoticeWriter {
            writer,
            flushed_at: Instant::now(),
            failed: None,
            time_zero: None,
        }
    }

    /// Rewrites the record with time zero as its start, which aligns the nodes' logs with the history.
    pub fn rewrite_record(&mut self, record: &mut TestRecord) {
        record.started_at = self.time_zero.unwrap_or(record.started_at);
        if self.failed.is_none() {
            self.failed = self.writer.write_test(record).err();
        }
    }

    pub fn write_notice(&mut self, notice: &Notice) {
        // A run may start over with a new cluster.
        if let Notice::Phase { phase, at } = notice
            && (self.time_zero.is_none() || *phase == Phase::Start)
        {
            self.time_zero = Timestamp::now().checked_sub(Duration::from_nanos(*at)).ok();
        }
        if self.failed.is_some() {
            return;
        }
        let mut done = self.writer.write_notice(notice);
        if self.flushed_at.elapsed() >= FLUSH_EVERY {
            done = done.and_then(|()| self.writer.flush());
            self.flushed_at = Instant::now();
        }
        self.failed = done.err();
    }
}
