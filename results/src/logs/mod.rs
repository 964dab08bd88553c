//! The nodes' log files and the arrival times of their lines. A log, or one line of it, may be larger than memory.

pub(crate) mod excerpt;
pub(crate) mod terms;
mod times;

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

pub use times::{LogTimes, TimesWriter};

/// How many bytes at the end of each log are loaded with a run.
const TAIL_BYTES: u64 = 256 << 10;

/// How much of a line is searched and decoded.
const LINE_BYTES: usize = 4 << 10;

/// A node's log, with its tail in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLog {
    /// The node: `n1`.
    pub node: String,
    /// The file, from which the report reads the lines around a counterexample.
    pub path: Option<PathBuf>,
    /// The last lines.
    pub lines: Vec<String>,
    /// When they arrived, in nanoseconds on the history's clock. Shorter than `lines` if times are missing.
    pub arrivals: Vec<i64>,
    /// The number of bytes in the log before these lines.
    pub bytes_before: u64,
}

impl NodeLog {
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let mut offset = path.metadata()?.len().saturating_sub(TAIL_BYTES);
        let tail = read_at(path, offset, TAIL_BYTES)?;
        let mut lines: Vec<&[u8]> = tail.split_inclusive(|byte| *byte == b'\n').collect();
        if offset > 0 && lines.len() > 1 {
            offset += lines.remove(0).len() as u64;
        }
        let mut log = NodeLog {
            node: program_of(path),
            path: Some(path.to_owned()),
            bytes_before: offset,
            ..NodeLog::default()
        };
        let mut times = LogTimes::open(path);
        for line in lines {
            log.lines.push(decode(line));
            log.arrivals.extend(times.time_at(offset));
            offset += line.len() as u64;
        }
        Ok(log)
    }
}

/// The logs in a folder, with `n2` before `n10`.
///
/// # Errors
/// If the folder exists and cannot be listed.
pub fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut paths: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|extension| extension == "log"))
        .collect();
    paths.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    Ok(paths)
}

/// The name of the program that wrote a log.
pub fn program_of(log: &Path) -> String {
    log.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// A line without colour codes and other terminal escape sequences.
pub fn without_escapes(line: &str) -> Cow<'_, str> {
    match line.contains('\x1b') {
        true => anstream::adapter::strip_str(line).to_string().into(),
        false => line.into(),
    }
}

/// The beginning of the first line of `bytes`, as plain text. Invalid UTF-8 becomes U+FFFD.
pub fn decode(bytes: &[u8]) -> String {
    let bytes = &bytes[..bytes.len().min(LINE_BYTES)];
    let line = &bytes[..memchr::memchr(b'\n', bytes).unwrap_or(bytes.len())];
    without_escapes(&String::from_utf8_lossy(line))
        .trim_end()
        .to_owned()
}

pub(crate) fn read_at(path: &Path, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(offset))?;
    file.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}
