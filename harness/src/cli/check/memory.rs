//! Measures and limits the memory use of this process.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use perjury_engine::memory::{default_limit, resident_bytes};

/// How often the system is asked, in milliseconds.
const EVERY_MS: u64 = 5;

/// A limit on the memory of this process, and what it holds.
#[derive(Clone, Debug)]
pub struct MemoryMonitor {
    /// In bytes.
    pub limit: u64,
    began: Instant,
    /// When the system was asked last, in milliseconds, and what it said.
    last_sample: Arc<(AtomicU64, AtomicU64)>,
    was_spent: Arc<AtomicBool>,
}

impl MemoryMonitor {
    /// The limit that is given, or half of what is free.
    pub fn new(limit: Option<u64>) -> Self {
        MemoryMonitor {
            limit: limit.or_else(default_limit).unwrap_or(u64::MAX),
            began: Instant::now(),
            last_sample: Arc::default(),
            was_spent: Arc::default(),
        }
    }

    /// What this process holds, as of a few milliseconds ago; 0 where the system does not say.
    pub fn used_bytes(&self) -> u64 {
        let (when, held) = &*self.last_sample;
        let now = self.began.elapsed().as_millis() as u64 + 1;
        let last = when.load(Ordering::Relaxed);
        if last == 0 || now >= last + EVERY_MS {
            when.store(now, Ordering::Relaxed);
            held.store(resident_bytes().unwrap_or(0), Ordering::Relaxed);
        }
        held.load(Ordering::Relaxed)
    }

    /// Whether it holds more than it may.
    pub fn is_spent(&self) -> bool {
        let is_spent = self.used_bytes() > self.limit;
        self.was_spent.store(is_spent, Ordering::Relaxed);
        is_spent
    }

    /// The last result of [`Self::is_spent`]. A reader that gave up has freed its memory since.
    pub fn was_spent(&self) -> bool {
        self.was_spent.load(Ordering::Relaxed)
    }
}

/// An input that ends with an error when the memory is spent.
pub struct MemoryLimitedInput<R> {
    pub input: R,
    pub memory: MemoryMonitor,
}

impl<R: Read> Read for MemoryLimitedInput<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.memory.is_spent() {
            return Err(io::Error::from(io::ErrorKind::OutOfMemory));
        }
        self.input.read(buffer)
    }
}

/// Reads a size: `500M`, `2G`, `1048576`.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let plain = text.trim().to_ascii_uppercase();
    let plain = plain.trim_end_matches('B').trim_end_matches('I');
    let digits = plain.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit: u64 = match &plain[digits.len()..] {
        "" => 1,
        "K" => 1 << 10,
        "M" => 1 << 20,
        "G" => 1 << 30,
        _ => 0,
    };
    let size = digits
        .trim()
        .parse()
        .ok()
        .and_then(|number: u64| number.checked_mul(unit));
    size.filter(|size| *size > 0)
        .ok_or_else(|| "expected a size such as 500M or 2G".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_with_units_are_parsed() {
        for (text, bytes) in [
            ("500M", 500 << 20),
            ("2GiB", 2 << 30),
            ("1 kb", 1 << 10),
            ("77", 77),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for text in ["", "M", "0", "2X", "-1", "99999999999G"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn reading_fails_above_the_memory_limit() {
        let mut watched = MemoryLimitedInput {
            input: &b"text"[..],
            memory: MemoryMonitor::new(Some(1)),
        };
        let mut text = String::new();
        let ended = watched.read_to_string(&mut text);
        // The limit is not enforced where the OS does not report the resident size.
        assert_eq!(ended.is_err(), resident_bytes().is_some());
    }
}
