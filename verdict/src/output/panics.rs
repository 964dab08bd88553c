//! Reads the message and the source location of a panic, traceback, failed assertion or sanitizer report, for display.
//!
//! No verdict or failure signature depends on this, so it accepts more forms than those that name a crash.

use serde::{Deserialize, Serialize};

use super::reports::{Format, MAX_SANITIZER_LINES, contains_any, format_of, is_indented, summarize_report};

/// The first line of each report contains one of these, except for an exception of Java or JavaScript.
pub const REPORT_WORDS: [&str; 11] = [
    "panic",
    "PANIC:",
    "Sanitizer: ",
    ": runtime error: ",
    "DATA RACE",
    "fatal error: ",
    "Traceback (most",
    "Exception in thread \"",
    "Assertion ",
    "] Check failed: ",
    TERMINATE,
];

/// The frames of such an exception begin with one of these, at most [`MAX_MESSAGE_LINES`] after its first line.
pub const FRAME_STARTS: [&str; 2] = ["\n\tat ", "\n    at "];

/// The most lines between the start of a report and its first frame.
pub const MAX_MESSAGE_LINES: usize = 12;

const TERMINATE: &str = "terminate called ";

/// Text in the frames of runtimes, standard libraries and loggers.
const LIBRARY_FRAMES: [&str; 17] = [
    "/runtime/",
    "/net/http/",
    "/log/log.go",
    "go.uber.org/zap",
    "/logrus",
    "/lib/python",
    "/lib64/python",
    "<frozen ",
    "at java.",
    "at jdk.",
    "at sun.",
    "(node:",
    " node:",
    "/node_modules/",
    "/libsanitizer/",
    "/compiler-rt/",
    "/include/c++/",
];

/// Text in the exceptions that correct nodes log when a fault breaks a connection.
const CONNECTION_ERRORS: [&str; 15] = [
    "BrokenPipe",
    "Broken pipe",
    "ClosedChannel",
    "ConnectException",
    "ConnectionAborted",
    "ConnectionRefused",
    "ConnectionReset",
    "Connection reset",
    "ECONN",
    "EPIPE",
    "ETIMEDOUT",
    "RemoteDisconnected",
    "SocketException",
    "SocketTimeout",
    "TimeoutError: timed out",
];

/// How likely a report is to show a bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReportKind {
    /// A panic, a failed assertion or a sanitizer's report.
    #[default]
    Panic,
    /// An exception with its stack. Programs also log those that they handle.
    Exception,
    /// The same for a broken connection.
    ConnectionError,
}

/// A report in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedReport {
    /// Its kind.
    pub kind: ReportKind,
    /// Its message and location, in one line.
    pub summary: String,
    /// The innermost source location outside of libraries, such as `src/wal.rs:88`.
    pub location: Option<String>,
    /// The number of lines in which no other report begins.
    pub lines: usize,
}

/// Parses the report that begins with the first line, if one does. Reads little more than the report.
pub fn parse_report(lines: &mut dyn Iterator<Item = String>) -> Option<ParsedReport> {
    let first = lines.next()?;
    let format = format_of(&first, "");
    let mut rest = lines
        .take(MAX_SANITIZER_LINES)
        .take_while(|line| format_of(line, "").is_none());
    let (summary, location) = match format {
        Some(Format::Traceback) => return Some(python(first, &mut rest)),
        Some(Format::RustPanic) => {
            let location = first.rsplit(' ').find_map(location_in);
            let message = first.ends_with(':').then(|| rest.next()).flatten();
            (join(first, message), location)
        }
        Some(Format::Panic | Format::GoRace) => (first, go_location(&mut rest)),
        Some(Format::Sanitizer) => {
            let mut frames = Vec::new();
            let lines = std::iter::once(first).chain(rest.inspect(|line| frames.push(line.clone())));
            (summarize_report(lines)?, own_location(&frames))
        }
        None if first.contains(TERMINATE) => (
            join(first, rest.next().filter(|line| line.contains("what():"))),
            None,
        ),
        Some(Format::Exception) | None if !contains_any(&first, &[": Assertion '", "] Check failed: "]) => {
            return exception(first, format.is_some(), &mut rest);
        }
        _ => {
            let location = assertion_location(&first);
            (first, location)
        }
    };
    Some(ParsedReport::new(ReportKind::Panic, summary, location, 1))
}

impl ParsedReport {
    fn new(mut kind: ReportKind, mut summary: String, location: Option<String>, lines: usize) -> Self {
        if kind == ReportKind::Exception && contains_any(&summary, &CONNECTION_ERRORS) {
            kind = ReportKind::ConnectionError;
        }
        if let Some(location) = location.as_ref().filter(|location| !summary.contains(*location)) {
            summary = format!("{} at {location}", summary.trim_end_matches(':'));
        }
        ParsedReport {
            kind,
            summary,
            location,
            lines,
        }
    }
}

fn join(first: String, next: Option<String>) -> String {
    next.map(|next| format!("{first} {}", next.trim()))
        .unwrap_or(first)
}

/// The first `file.ext:line` in a line.
fn location_in(line: &str) -> Option<String> {
    line.split([' ', '\t', '(', '[', '"']).find_map(|word| {
        let (file, rest) = word.trim_start_matches("file://").split_once(':')?;
        let extension = file.rsplit_once('.')?.1;
        located(file, rest).filter(|_| !extension.is_empty() && extension.chars().all(char::is_alphabetic))
    })
}

/// `file:line`, if `rest` begins with a number.
fn located(file: &str, rest: &str) -> Option<String> {
    let number = rest.split(|letter: char| !letter.is_ascii_digit()).next()?;
    (!number.is_empty()).then(|| format!("{file}:{number}"))
}

fn assertion_location(line: &str) -> Option<String> {
    // macOS and the BSDs: `function put, file kv.c, line 7.`
    let bsd = || {
        let (file, rest) = line.rsplit_once(", file ")?.1.split_once(", line ")?;
        located(file, rest)
    };
    // musl: `(kv.c: put: 7)`
    let musl = || {
        let (file, rest) = line.rsplit_once('(')?.1.split_once(": ")?;
        located(file, rest.rsplit_once(": ")?.1)
    };
    location_in(line).or_else(bsd).or_else(musl)
}

/// The location of the first frame outside of libraries, or else of the first one.
fn own_location(frames: &[String]) -> Option<String> {
    let own = frames
        .iter()
        .filter(|frame| !contains_any(frame, &LIBRARY_FRAMES));
    own.chain(frames)
        .find_map(|frame| match frame.split_once("\", line ") {
            Some((file, rest)) => located(file.split_once('"')?.1, rest),
            None => location_in(frame),
        })
}

fn go_location(rest: &mut dyn Iterator<Item = String>) -> Option<String> {
    let mut frames = Vec::new();
    while let Some(frame) = rest
        .take(MAX_MESSAGE_LINES)
        .find(|line| is_indented(line) && line.contains(".go:"))
    {
        if !contains_any(&frame, &LIBRARY_FRAMES) {
            return location_in(&frame);
        }
        frames.push(frame);
    }
    own_location(&frames)
}

fn python(mut message: String, rest: &mut dyn Iterator<Item = String>) -> ParsedReport {
    let mut frames = Vec::new();
    // Other threads may write between the lines of a traceback.
    let mut other_lines = 0;
    for line in rest {
        // The lines of an exception group have a margin.
        let text = line.trim_start().strip_prefix("| ").unwrap_or(&line);
        let name = text.split(':').next().unwrap_or_default();
        let class = name.rsplit('.').next().unwrap_or_default();
        if text.trim_start().starts_with("File \"") {
            frames.push(line);
        } else if !name.contains(' ')
            && (class.starts_with(char::is_uppercase) || class != name)
            && class.contains(char::is_lowercase)
        {
            message = text.to_owned();
            break;
        } else if !is_indented(text) {
            other_lines += 1;
            if other_lines == MAX_MESSAGE_LINES {
                break;
            }
        }
    }
    frames.reverse();
    ParsedReport::new(ReportKind::Exception, message, own_location(&frames), 1)
}

/// Whether a line has the name of an exception's class before its message, as in `TypeError: …`.
fn names_exception(line: &str) -> bool {
    contains_any(line, &["Error: ", "Exception: ", "Error [", "Throwable: "])
        || line.ends_with("Error")
        || line.ends_with("Exception")
}

/// An exception of Java or JavaScript, with its root cause.
fn exception(
    first: String,
    is_uncaught: bool,
    rest: &mut dyn Iterator<Item = String>,
) -> Option<ParsedReport> {
    if !is_uncaught && !names_exception(&first) {
        return None;
    }
    let (mut frames, mut cause, mut lines) = (Vec::new(), None, 1);
    // Where the frames of the latest cause are inserted: before those of its wrappers.
    let mut position = 0;
    for (index, line) in rest.enumerate() {
        // Rust's `tracing` prints the source of an ordinary event like a frame.
        if is_indented(&line) && line.trim_start().starts_with("at ") && !line.contains(".rs:") {
            frames.insert(position, line);
            (position, lines) = (position + 1, index + 2);
        } else if frames.is_empty() {
            if index == MAX_MESSAGE_LINES || names_exception(&line) {
                break;
            }
        } else if let Some(message) = line.strip_prefix("Caused by: ") {
            (cause, position) = (Some(format!("(caused by {message})")), 0);
        } else if !is_indented(&line) {
            break;
        }
    }
    (is_uncaught || !frames.is_empty()).then(|| {
        ParsedReport::new(
            ReportKind::Exception,
            join(first, cause),
            own_location(&frames),
            lines,
        )
    })
}
