//! The text forms that every run of Jepsen leaves behind: `history.txt`, and the log through all its versions.
//!
//! ```text
//! 0    :invoke    :write    4
//! INFO  jepsen.util - 0    :invoke    :write    4
//! INFO [2018-…] jepsen worker 0 - jepsen.util 0    :invoke    :write    4
//! 2021-…{GMT}    INFO    [jepsen worker 0] jepsen.util: 0    :invoke    :write    4
//! ```
//!
//! An error stands behind the value, or in its place. Other lines of a log are skipped.

use std::io::BufRead;

use super::edn::{Edn, EdnReader, NextItem, Notation};
use super::lines::LineReader;
use super::order::{EventCollector, RawEvent};
use super::record::{Record, parse_function, to_text, to_value};
use super::{FormatError, RawHistory};
use crate::history::{Event, EventKind, Function, PRECONDITION_FAILED, Process, Value};

const TYPES: [(&str, EventKind); 4] = [
    (":invoke", EventKind::Invoke),
    (":ok", EventKind::Ok),
    (":fail", EventKind::Fail),
    (":info", EventKind::Info),
];

/// Recorders that are killed leave whole blocks of this many bytes behind.
const BLOCK_BYTES: u64 = 4096;

/// A line's parts.
struct LogLine<'l> {
    process: Process,
    kind: EventKind,
    f: &'l str,
    /// The value and the error.
    rest: &'l str,
    /// Whether it is of Jepsen's first etcd tests, in which a compare-and-set that failed had compared and differed.
    of_etcd: bool,
}

/// Reads the events of a log. A last line without a line break is left out if it may be half of one.
///
/// # Errors
/// The first event that is at odds with others, or whose value cannot be read; the first line of a text of which every
/// line is skipped.
pub(super) fn read(input: impl BufRead) -> Result<RawHistory, FormatError> {
    let mut record = Record::default();
    let mut sequence = EventCollector::default();
    let mut lines = LineReader::new(input);
    let mut torn = None;
    let mut skipped = None;
    let mut of_etcd = false;
    while lines.advance()? {
        let (line, whole) = (lines.number(), lines.has_line_break());
        let in_blocks = lines.total().is_multiple_of(BLOCK_BYTES);
        let Some(parts) = split_line(lines.text()?) else {
            if !lines.bytes().trim_ascii().is_empty() {
                if !whole {
                    torn = Some(line);
                    break;
                }
                skipped = skipped.or(Some(line));
            }
            continue;
        };
        of_etcd |= parts.of_etcd;
        match parse_event(&parts, &mut record) {
            Ok((_, false)) if !whole => torn = Some(line),
            Ok(_) if !whole && in_blocks => torn = Some(line),
            Err(_) if !whole => torn = Some(line),
            Ok((event, _)) => sequence.push(RawEvent {
                event,
                indexed: false,
                timed: false,
                owned: true,
                named: true,
                line,
            }),
            Err(error) => return Err(FormatError { line, ..error }),
        }
    }
    if let Some(line) = skipped.filter(|_| sequence.is_empty()) {
        return Err(FormatError::new(
            line,
            "neither this line nor any other is an event",
            "write events as PROCESS :TYPE :FUNCTION VALUE, as Jepsen's history.txt has them",
        ));
    }
    Ok(RawHistory {
        torn,
        certain: of_etcd,
        ..RawHistory::of(sequence.finish()?)
    })
}

/// The event, and whether a value or an error ended it.
fn parse_event(line: &LogLine<'_>, record: &mut Record) -> Result<(Event, bool), FormatError> {
    let mut reader = EdnReader::new(line.rest.as_bytes(), Notation::Edn);
    let (mut carried, mut error, mut ended) = (Value::Nil, None, true);
    match reader.next()? {
        NextItem::Datum(Edn::Keyword(reason)) if matches!(line.kind, EventKind::Fail | EventKind::Info) => {
            error = Some(reason);
        }
        NextItem::Datum(datum) => carried = to_value(&datum),
        NextItem::Close(_) | NextItem::End => ended = false,
    }
    // Whatever stands behind the value says why.
    if let (None, Ok(NextItem::Datum(reason))) = (&error, reader.next()) {
        error = Some(record.intern_name(&to_text(&reason)));
    }
    let f = match line.process {
        Process::Nemesis => Function::from(record.intern_name(line.f)),
        Process::Client(_) => parse_function(&record.intern_name(line.f)),
    };
    if line.of_etcd && line.kind == EventKind::Fail && f == Function::Cas && error.is_none() {
        error = Some(record.intern_name(PRECONDITION_FAILED));
    }
    let event = Event {
        index: 0,
        time: 0,
        process: line.process,
        node: None,
        kind: line.kind,
        f,
        key: None,
        value: carried,
        error,
        observed: None,
        version: None,
        quorum: None,
    };
    Ok((event, ended))
}

/// The parts of a line, if it is an event.
fn split_line(line: &str) -> Option<LogLine<'_>> {
    let (at, word, kind) = TYPES
        .iter()
        .filter_map(|(word, kind)| Some((line.find(word)?, *word, *kind)))
        .min_by_key(|(at, ..)| *at)?;
    let (before, after) = (&line[..at], &line[at + word.len()..]);
    if !before.ends_with(char::is_whitespace) || !after.starts_with(char::is_whitespace) {
        return None;
    }
    let before = before.trim_end();
    let (prefix, name) = before.rsplit_once(char::is_whitespace).unwrap_or(("", before));
    let prefix = prefix.trim();
    if !prefix.is_empty() && !prefix.contains("jepsen.util") {
        return None;
    }
    let process = match name {
        ":nemesis" | "nemesis" => Process::Nemesis,
        number => Process::Client(number.parse().ok()?),
    };
    let after = after.trim_start();
    let (f, rest) = after.split_once(char::is_whitespace).unwrap_or((after, ""));
    Some(LogLine {
        process,
        kind,
        f: f.strip_prefix(':').filter(|f| !f.is_empty())?,
        rest: rest.trim(),
        of_etcd: prefix.ends_with("jepsen.util -"),
    })
}

/// Whether the line is an event of such a log.
pub(super) fn is_event(line: &str) -> bool {
    split_line(line).is_some()
}
