//! A replica's trace file, for invariants that are checked after the run.
//!
//! Each line is `{"at":…,"trace":…}`; `at` is the machine's wall clock in nanoseconds, never skewed, so that the
//! files of several nodes can be merged. A Byzantine node also records its false messages, as `{"at":…,"lie":…}`.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use perjury_simulator::datum::Datum;
use serde::Serialize;

/// A trace file. It is flushed before a turn's messages and responses are sent, so that a killed node's trace
/// covers everything that others observed.
pub(super) struct TraceFile {
    file: File,
    buffer: Vec<u8>,
}

#[derive(Serialize)]
struct TraceLine<'a, T> {
    at: u64,
    trace: &'a T,
}

impl TraceFile {
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        Ok(TraceFile {
            file,
            buffer: Vec::new(),
        })
    }

    pub fn record(&mut self, at: Duration, trace: &impl Serialize) {
        let line = TraceLine {
            at: at.as_nanos() as u64,
            trace,
        };
        let before = self.buffer.len();
        match serde_json::to_writer(&mut self.buffer, &line) {
            Ok(()) => self.buffer.push(b'\n'),
            Err(_) => self.buffer.truncate(before),
        }
    }

    pub fn record_lie(&mut self, at: Duration, lie: &impl Serialize) {
        let line = serde_json::json!({ "at": at.as_nanos() as u64, "lie": Datum::new(lie) });
        self.buffer.extend(format!("{line}\n").bytes());
    }

    pub fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.file.write_all(&self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }
}
