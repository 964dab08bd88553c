//! The index beside a log, such as `n1.times`. Each line has the log's length in bytes, and the time at which that length was
//! first seen, in nanoseconds on the history's clock. Times during the startup are negative.
//!
//! Lengths are checked every 2 ms, a new log is noticed within 50 ms, and remote hosts send their output every 10 ms. Without an
//! index, the report selects lines by key and value alone, and merges the logs by their own timestamps.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::path::Path;

const EXTENSION: &str = "times";
const MAX_ENTRY_BYTES: u64 = 64;

/// Writes the index of one log.
#[derive(Debug)]
pub struct TimesWriter {
    file: File,
    length: u64,
}

impl TimesWriter {
    /// Creates an empty index for a log.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create(log: &Path) -> io::Result<Self> {
        let file = File::create(log.with_extension(EXTENSION))?;
        Ok(TimesWriter { file, length: 0 })
    }

    /// Records the log's length at a time.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn record(&mut self, length: u64, at_ns: i64) -> io::Result<()> {
        // A node can truncate its log, as with `> /dev/stdout`.
        if length < std::mem::replace(&mut self.length, length) {
            self.file.set_len(0)?;
            self.file.rewind()?;
        }
        self.file.write_all(format!("{length} {at_ns}\n").as_bytes())
    }
}

/// Reads an index forwards, so queries must be in ascending order. It ends at the first damaged entry.
#[derive(Debug)]
pub struct LogTimes {
    file: Option<BufReader<File>>,
    /// Where the bytes of the current entry begin.
    start: u64,
    entry: Option<(u64, i64)>,
}

impl LogTimes {
    /// Opens the index of a log. A missing one is empty.
    pub fn open(log: &Path) -> Self {
        let mut times = LogTimes {
            file: File::open(log.with_extension(EXTENSION)).ok().map(BufReader::new),
            start: 0,
            entry: None,
        };
        times.entry = times.read_entry();
        times
    }

    /// When the byte at this offset arrived.
    pub fn time_at(&mut self, offset: u64) -> Option<i64> {
        self.skip_while(|length, _| length <= offset);
        self.entry.map(|(_, at)| at)
    }

    /// How many bytes had arrived before this time.
    pub(crate) fn offset_at(&mut self, time: i64) -> u64 {
        self.skip_while(|_, at| at < time);
        self.start
    }

    fn skip_while(&mut self, skips: impl Fn(u64, i64) -> bool) {
        while let Some((length, at)) = self.entry.filter(|(length, at)| skips(*length, *at)) {
            self.start = length;
            self.entry = self.read_entry().filter(|next| next.0 >= length && next.1 >= at);
        }
    }

    fn read_entry(&mut self) -> Option<(u64, i64)> {
        let mut line = String::new();
        self.file
            .as_mut()?
            .take(MAX_ENTRY_BYTES)
            .read_line(&mut line)
            .ok()?;
        let (length, at) = line.strip_suffix('\n')?.trim_end().split_once(' ')?;
        Some((length.parse().ok()?, at.parse().ok()?))
    }
}
