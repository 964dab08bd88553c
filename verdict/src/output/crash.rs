//! Names a crash by the end of the process that crashed. A report that the process survived must not name it, or a known panic
//! would hide every later crash.

use std::ops::Range;

use perjury_workloads::{crash_position, signature_of_report};
use serde::{Deserialize, Serialize};

use super::reports::{Format, Report, contains_any, reports_in, summarize_report};

/// The signals with which runtimes end a process after a report.
const ABORT_SIGNALS: [&str; 3] = ["SIGABRT", "SIGILL", "SIGTRAP"];

/// The signals for which programs have handlers that write a report.
const MEMORY_SIGNALS: [&str; 3] = ["SIGSEGV", "SIGBUS", "SIGFPE"];

/// A shell's exit codes for a child that died of SIGBUS, SIGFPE, SIGKILL, SIGSEGV or SIGPIPE.
const SHELL_SIGNAL_CODES: [i32; 5] = [135, 136, 137, 139, 141];

/// Text in or before a report which shows that it follows from the previous one.
const CONSEQUENCES: [&str; 8] = [
    "the above exception",
    "The above exception",
    "Exception ignored ",
    "core/src/panicking.rs",
    "Any { .. }",
    "PoisonError",
    "JoinError::Panic",
    "a scoped thread panicked",
];

/// Text in a fatal message which shows that it follows from the report before it.
const REFERENCES: [&str; 7] = ["crash", "died", "exception", "panic", "task", "thread", "worker"];

/// The stems of words that name no cause in such a message.
const SHUTDOWN_WORDS: [&str; 11] = [
    "abort", "down", "error", "exit", "node", "now", "process", "server", "shut", "stop", "terminat",
];

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// With this exit code.
    Code(i32),
    /// By the signal with this name, such as `SIGSEGV`.
    Signal(String),
    /// It could not be started.
    NotStarted,
}

impl Ending {
    /// Whether the process executed an illegal access or instruction. `output` is the end of its log.
    pub fn is_memory_fault(&self, output: &str) -> bool {
        // The runtimes of Go and Java handle the signal, and then exit or abort.
        let is_handled = ["[signal SIGSEGV", "\n#  SIGSEGV"]
            .iter()
            .any(|report| output.contains(report));
        is_handled
            || match self {
                Ending::Signal(name) => ["SIGSEGV", "SIGBUS", "SIGILL", "SIGFPE"].contains(&&**name),
                // A shell reports its child's signal like this.
                Ending::Code(code) => [132, 135, 136, 139].contains(code),
                Ending::NotStarted => false,
            }
    }
}

/// What separates a crash from others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashName {
    /// From its report, or else from its signal, last line or exit code. `None` if the process never started.
    pub signature: Option<String>,
    /// The signature that earlier versions gave it, if that differs and is not that of another error. It is empty if they gave none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_signature: Option<String>,
}

impl CrashName {
    /// `recent` is the output of the process just before its end, and `earlier` the output before that.
    pub fn of(ending: &Ending, earlier: &str, recent: &str) -> Self {
        let text = format!("{earlier}{recent}");
        let lines: Vec<&str> = text.trim_end().lines().map(str::trim_end).collect();
        let mut end = End {
            ending,
            first_recent: if recent.is_empty() {
                lines.len()
            } else {
                earlier.matches('\n').count()
            },
            reports: reports_in(&lines),
            lines,
        };
        // A shutdown may take seconds after its fatal message. Other words, such as "panic", also occur in banners.
        if let (Ending::Code(_), [before @ .., last]) = (ending, &end.lines[..])
            && is_fatal_message(last)
            && last.to_lowercase().contains("fatal")
            && !before.contains(last)
            && !End::is_in(&end.reports, before.len())
        {
            end.first_recent = end.first_recent.min(before.len());
        }
        let cause = end.cause();
        let reported = end.reported_signature(cause);
        let former = end.former_signature(cause, reported.is_some());
        let signature = reported.or_else(|| end.plain_signature());
        CrashName {
            former_signature: former.filter(|former| former != signature.as_deref().unwrap_or_default()),
            signature,
        }
    }
}

/// Whether a line outside of any report announces a fatal error, and does not merely mention one.
fn is_fatal_message(line: &str) -> bool {
    let lower = line.to_lowercase();
    let words = || lower.split(|letter: char| !letter.is_alphanumeric() && !"_-".contains(letter));
    let has_word = |wanted: &[&str]| words().any(|word| wanted.contains(&word));
    let ends_with_word = |text: &str| {
        text.trim_end_matches([' ', '_', '-'])
            .ends_with(char::is_alphabetic)
    };
    let levels = [
        "\"panic\",",
        "\"fatal\",",
        "level=panic",
        "level=fatal",
        "[panic]",
        "[fatal]",
        "fatal:",
    ];
    contains_any(line, &["FATAL", "PANIC"]) && has_word(&["fatal", "panic"])
        || contains_any(&lower, &levels)
        // glog, and the C++ runtime.
        || contains_any(line, &["] Check failed: ", "  what():  "])
        || lower.split_once("panic: ").is_some_and(|(before, _)| !ends_with_word(before))
        // Only a source location keeps its colon in a signature.
        || has_word(&["assert", "assertion", "fatal", "panic"]) && signature_of_report(&[line]).contains(':')
        || crash_position(&[line]).is_some()
            && has_word(&[
                "error",
                "failed",
                "failure",
                "panicked",
                "terminate",
                "uncaught",
                "unhandled",
            ])
}

/// The last output of a process.
struct End<'a> {
    ending: &'a Ending,
    lines: Vec<&'a str>,
    first_recent: usize,
    reports: Vec<Report>,
}

impl End<'_> {
    fn has_signal(&self, names: &[&str]) -> bool {
        matches!(self.ending, Ending::Signal(name) if names.contains(&name.as_str()))
    }

    fn mentions(&self, lines: Range<usize>, parts: &[&str]) -> bool {
        self.lines[lines].iter().any(|line| contains_any(line, parts))
    }

    fn signature_at(&self, index: usize) -> String {
        signature_of_report(&self.lines[index..])
    }

    fn is_in(reports: &[Report], index: usize) -> bool {
        reports.iter().any(|report| report.lines.contains(&index))
    }

    /// Whether the process ended because of its last report.
    fn is_fatal(&self, last: &Report) -> bool {
        let (first, is_last_output) = (self.lines[last.lines.start], last.lines.end == self.lines.len());
        let signature = |report: &Report| signature_of_report(&self.lines[report.lines.clone()]);
        let copies = || {
            self.reports
                .iter()
                .filter(|report| signature(report) == signature(last))
        };
        // These always end a process, however long its destructors or its core dump take.
        let is_certain = match (last.format, self.ending) {
            // The main thread can resume the panic of another without a message.
            (Format::RustPanic, Ending::Code(101)) => {
                first.contains("thread 'main'") || is_last_output && copies().count() == 1
            }
            (Format::Panic, Ending::Code(2)) => {
                first.starts_with("panic: ") && is_last_output && last.lines.len() > 1
            }
            (Format::Traceback, Ending::Code(1)) => {
                is_last_output
                    && copies().count() == 1
                    && self.mentions(last.lines.clone(), &[", in <module>"])
            }
            (Format::Exception, Ending::Code(1)) => first.contains("in thread \"main\""),
            (Format::Assertion, _) => self.has_signal(&ABORT_SIGNALS),
            _ => false,
        };
        let fits = match self.ending {
            Ending::Code(code) => !SHELL_SIGNAL_CODES.contains(code),
            _ => self.has_signal(&ABORT_SIGNALS),
        };
        // The process has survived any report that it also wrote earlier.
        let was_survived = copies().any(|report| report.lines.end <= self.first_recent);
        is_certain || fits && !was_survived && !self.ends_with_other_error(last)
    }

    /// Whether the last line is a fatal message that does not refer to the last report.
    fn ends_with_other_error(&self, report: &Report) -> bool {
        // After a PANIC, PostgreSQL rejects its clients with FATAL.
        let last = self.lines[report.lines.end..]
            .last()
            .filter(|_| report.format != Format::Panic);
        last.is_some_and(|last| {
            let message = last.rsplit(": ").next().unwrap_or(last);
            let words = signature_of_report(&[last]).to_lowercase();
            let mut causes = words.rsplit(' ').take_while(|word| *word != "fatal");
            is_fatal_message(last)
                && !contains_any(&words, &REFERENCES)
                && causes.any(|word| !contains_any(word, &SHUTDOWN_WORDS))
                && !self.mentions(report.lines.clone(), &[message])
        })
    }

    /// The report that led to the end, and those that followed from it.
    fn cause(&self) -> &[Report] {
        if !self.reports.last().is_some_and(|last| self.is_fatal(last)) {
            return &[];
        }
        let follows = |pair: &&[Report]| {
            let (previous, report) = (&pair[0].lines, &pair[1].lines);
            // Only up to the message, because every Rust backtrace has frames in `panicking.rs`.
            let head = previous.end.max(report.start.saturating_sub(3))..report.end.min(report.start + 2);
            pair[0].format == pair[1].format && self.mentions(head, &CONSEQUENCES)
                || self.lines[report.start].starts_with("Caused by: ")
        };
        let consequences = self.reports.windows(2).rev().take_while(follows).count();
        &self.reports[self.reports.len() - 1 - consequences..]
    }

    /// Whether a line outside of the reports says why the process ended.
    fn explains(&self, index: usize, cause: &[Report]) -> bool {
        let line = self.lines[index];
        let precedes_abort = index + 1 == self.lines.len()
            && self.has_signal(&ABORT_SIGNALS)
            && crash_position(&[line]).is_some();
        let was_survived = || {
            let own = signature_of_report(&[line]);
            self.lines[..self.first_recent]
                .iter()
                .any(|earlier| signature_of_report(&[earlier]) == own)
        };
        if index < self.first_recent
            || Self::is_in(&self.reports, index)
            || !(is_fatal_message(line) || precedes_abort)
            || was_survived()
        {
            return false;
        }
        match cause
            .first()
            .map(|report| (report.format, self.lines[report.lines.start]))
        {
            None => {
                matches!(self.ending, Ending::Code(_))
                    || self.has_signal(&ABORT_SIGNALS)
                    || self.has_signal(&MEMORY_SIGNALS)
            }
            // Go's loggers log a message, and then panic with it.
            Some((Format::Panic, first)) => first
                .strip_prefix("panic: ")
                .is_some_and(|message| line.replace('\\', "").contains(message)),
            // Java's loggers write the exception below their own line.
            Some((Format::Exception, _)) => {
                index + 1 == cause[0].lines.start && !line.to_lowercase().contains("panic")
            }
            Some(_) => false,
        }
    }

    fn reported_signature(&self, cause: &[Report]) -> Option<String> {
        if let Some(Report {
            format: Format::Sanitizer | Format::GoRace,
            lines,
        }) = cause.first()
        {
            return Some(signature_of_report(&[&summarize_report(
                self.lines[lines.clone()].iter(),
            )?]));
        }
        let is_own = |index| Self::is_in(cause, index) || self.explains(index, cause);
        let own: Vec<&str> = (0..self.lines.len())
            .map(|index| if is_own(index) { self.lines[index] } else { "" })
            .collect();
        let start = crash_position(&own).or(own.iter().position(|line| !line.is_empty()))?;
        let parts = [start]
            .into_iter()
            .chain(self.end_of_chain(cause).filter(|end| *end > start));
        Some(Vec::from_iter(parts.map(|index| self.signature_at(index))).join(" "))
    }

    /// The first line of the last exception in a chain. Different errors may share the first.
    fn end_of_chain(&self, cause: &[Report]) -> Option<usize> {
        (cause.first()?.lines.start..cause.last()?.lines.end)
            .rev()
            .find_map(|index| match self.lines[index] {
                line if line.starts_with("Caused by: ") => Some(index),
                line => line.contains(" above exception").then_some(index + 1),
            })
    }

    /// The signature of a crash without a report.
    fn plain_signature(&self) -> Option<String> {
        match self.ending {
            Ending::Signal(name) => Some(format!("signal {name}")),
            Ending::Code(code) => (self.first_recent..self.lines.len())
                .next_back()
                .filter(|last| !Self::is_in(&self.reports, *last))
                .map(|last| self.signature_at(last))
                .filter(|signature| !signature.is_empty())
                .or_else(|| Some(format!("exit code {code}"))),
            Ending::NotStarted => None,
        }
    }

    /// Earlier versions used the first line with a word such as "panic", or else the last line before an exit with a code.
    fn former_signature(&self, cause: &[Report], is_reported: bool) -> Option<String> {
        let with_word = crash_position(&self.lines);
        let last = self
            .lines
            .len()
            .checked_sub(1)
            .filter(|_| matches!(self.ending, Ending::Code(_)));
        let Some(index) = with_word.or(last) else {
            return Some(String::new());
        };
        let is_own = if Self::is_in(&self.reports, index) {
            Self::is_in(cause, index)
        } else {
            with_word.is_none()
                || index >= self.first_recent && (!is_reported || is_fatal_message(self.lines[index]))
        };
        is_own.then(|| self.signature_at(index))
    }
}
