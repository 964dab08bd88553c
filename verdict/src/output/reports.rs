//! Recognizes the error reports of language runtimes and sanitizers by their form. A word such as "panic" is not enough.

use std::ops::Range;

/// How far a sanitizer's summary may be from its first line.
pub(super) const MAX_SANITIZER_LINES: usize = 400;

/// How far the first frame of a stack may be from the message.
const MAX_LINES_BEFORE_FRAME: usize = 6;

const SUMMARY: &str = "SUMMARY: ";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    RustPanic,
    /// Of Go, and of programs that write theirs alike.
    Panic,
    /// Of Python.
    Traceback,
    /// Of Java, JavaScript or C#.
    Exception,
    /// Of C's `assert`.
    Assertion,
    /// Of the sanitizers for addresses, threads, memory and leaks.
    Sanitizer,
    UndefinedBehaviour,
    GoRace,
}

/// A report in a list of lines.
pub(super) struct Report {
    pub format: Format,
    pub lines: Range<usize>,
}

pub(super) fn contains_any(line: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| line.contains(part))
}

fn starts_with_any(line: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| line.starts_with(part))
}

pub(super) fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// Whether a part of the line follows a number, such as a time or a source location.
fn follows_number(line: &str, part: &str) -> bool {
    line.split_once(part)
        .is_some_and(|(before, _)| before.ends_with(char::is_numeric))
}

/// The format of the report that begins with `line`.
pub(super) fn format_of(line: &str, next: &str) -> Option<Format> {
    let is_located = |(before, after): (&str, &str)| before.contains("thread '") || after.contains(".rs:");
    if line.split_once("panicked at ").is_some_and(is_located) {
        Some(Format::RustPanic)
    } else if line.contains("Sanitizer: ") && contains_any(line, &["ERROR: ", "WARNING: "]) {
        Some(Format::Sanitizer)
    } else if starts_with_any(line, &["panic: ", "fatal error: ", "PANIC: "])
        // PostgreSQL writes two spaces.
        || contains_any(line, &[": panic serving ", " PANIC:  "])
        || follows_number(line, " panic: ")
    {
        Some(Format::Panic)
    } else if follows_number(line, ": runtime error: ") {
        Some(Format::UndefinedBehaviour)
    } else if line.ends_with("WARNING: DATA RACE") {
        Some(Format::GoRace)
    } else if line.contains("Traceback (most recent call last):") {
        Some(Format::Traceback)
    } else if line.contains("Exception in thread \"")
        || is_indented(next)
            && next.trim_start().starts_with("at ")
            && contains_any(line, &["Exception", "Error"])
    {
        Some(Format::Exception)
    } else {
        (line.contains(": Assertion `") || line.starts_with("Assertion failed: "))
            .then_some(Format::Assertion)
    }
}

/// The number of lines of the report that `lines` begin with.
fn length_of(format: Format, lines: &[&str]) -> usize {
    let last = match format {
        Format::Sanitizer => lines.iter().position(|line| line.contains(SUMMARY)),
        Format::GoRace => lines.iter().position(|line| line.starts_with("======")),
        // The message follows the stack.
        Format::Traceback => (1..lines.len()).find(|index| !is_indented(lines[*index])),
        _ => None,
    };
    if let Some(last) = last {
        return last + 1;
    }
    let mut length = 1;
    for (index, line) in lines
        .iter()
        .enumerate()
        .skip(1)
        .filter(|(_, line)| !line.is_empty())
    {
        let next = lines.get(index + 1).copied().unwrap_or_default();
        let continues = match format {
            Format::RustPanic => {
                index == 1 && lines[0].ends_with(':')
                    || starts_with_any(
                        line,
                        &["stack backtrace:", "note: ", "thread caused ", "thread panicked "],
                    )
            }
            Format::Panic => {
                starts_with_any(
                    line,
                    &["goroutine ", "[signal ", "exit status ", "runtime stack:"],
                ) || next.starts_with('\t') && format_of(line, next).is_none()
            }
            Format::Exception => line.starts_with("Caused by: "),
            _ => false,
        };
        if !continues && !is_indented(line) {
            break;
        }
        length = index + 1;
    }
    length
}

/// All reports, in order.
pub(super) fn reports_in(lines: &[&str]) -> Vec<Report> {
    let (mut reports, mut start) = (Vec::new(), 0);
    while let Some(line) = lines.get(start) {
        let format = format_of(line, lines.get(start + 1).unwrap_or(&""));
        let end = start + format.map_or(1, |format| length_of(format, &lines[start..]));
        reports.extend(format.map(|format| Report {
            format,
            lines: start..end,
        }));
        start = end;
    }
    reports
}

/// If the report of a sanitizer or of Go's race detector begins with the first line: its message and location, in one line.
pub(super) fn summarize_report(lines: impl Iterator<Item = impl AsRef<str>>) -> Option<String> {
    let mut lines = lines.map(|line| line.as_ref().trim_end().to_owned());
    let first = lines.next()?;
    let is_same_report = |line: &String| format_of(line, "").is_none();
    let summary = match format_of(&first, "")? {
        Format::Sanitizer => {
            let mut rest = lines.take(MAX_SANITIZER_LINES).take_while(is_same_report);
            rest.find_map(|line| Some(line.split_once(SUMMARY)?.1.to_owned()))
        }
        Format::GoRace => {
            let mut rest = lines.take(MAX_LINES_BEFORE_FRAME).take_while(is_same_report);
            let frame =
                rest.find(|line| is_indented(line) && line.contains(".go:") && !line.contains("/runtime/"));
            frame.and_then(|frame| Some(format!("{first} at {}", frame.split_whitespace().next()?)))
        }
        _ => return None,
    };
    Some(summary.unwrap_or(first))
}
