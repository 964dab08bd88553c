//! What is recorded about a program's output during a run: where each start begins, when it grew, and which parts are excused.

use std::fs::{File, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use perjury_inject::host::supervisor::Report;
use perjury_workloads::{crash_signature, signature_of};

use super::ASSERTIONS_VARIABLE;
use crate::system_file::environment::programs::Program;
use crate::system_file::protocol::without_colours;
use crate::system_file::schema::ProcessGroup;

/// Python otherwise keeps standard output in a buffer, which a kill discards. A terminal would have the same effect in more
/// languages, but many loggers write another format to one, which the patterns would not match.
const UNBUFFERED: &str = "PYTHONUNBUFFERED=1";

/// How far before the end of a log a crash report may begin. Stack traces follow it.
const CRASH_REPORT_BYTES: u64 = 16 << 10;

/// A position in a program's assertions: the start, counted from 1, and the offset in its file.
pub(super) type AssertionPosition = (usize, u64);

/// The record of one program.
#[derive(Debug, Default)]
pub struct Evidence {
    checks_log: bool,
    /// The data directory, if the program has assertions. Their files are beside it, where no disk fault reaches them.
    data: Option<PathBuf>,
    /// One file for each start, because some SDKs truncate it.
    pub(super) assertions: Vec<PathBuf>,
    /// The length of the log at each start.
    pub(super) log_starts: Vec<u64>,
    pub(super) excuses: Vec<Excuse>,
    samples: Vec<Sample>,
}

/// The output from a time in which a fault allowed the program to fail.
#[derive(Debug)]
pub(super) struct Excuse {
    pub log: Range<u64>,
    pub assertions: Range<AssertionPosition>,
    /// The start that was still running at the end of that time.
    pub survivor: Option<usize>,
}

/// Where a program's log and assertions ended at a time of the run.
#[derive(Debug)]
pub(super) struct Sample {
    at_ns: u64,
    pub log: u64,
    pub assertions: AssertionPosition,
}

impl Evidence {
    pub fn new(group: &ProcessGroup, data: &Path) -> Self {
        Evidence {
            checks_log: !group.fail_on_log.is_empty(),
            data: group.assertions.then(|| data.to_owned()),
            ..Evidence::default()
        }
    }

    /// Records a start, and returns the words that go before its command to set its environment.
    pub fn prepare_start(&mut self, log_length: u64) -> io::Result<Vec<String>> {
        self.log_starts.push(log_length);
        let mut words = Vec::from_iter(self.checks_log.then(|| UNBUFFERED.to_owned()));
        if let Some(data) = &self.data {
            let path = data.with_extension(format!("assertions-{}", self.assertions.len()));
            // The program may run as another user.
            File::create(&path)?.set_permissions(Permissions::from_mode(0o622))?;
            words.push(format!("{ASSERTIONS_VARIABLE}={}", path.display()));
            self.assertions.push(path);
        }
        if !words.is_empty() {
            words.insert(0, "env".to_owned());
        }
        Ok(words)
    }

    /// Where the output of the latest start begins.
    pub fn last_start(&self) -> u64 {
        self.log_starts.last().copied().unwrap_or(0)
    }

    /// Records how far the output has grown.
    pub(super) fn sample(&mut self, at_ns: u64, log: u64) {
        let assertions = self.assertions_end();
        let last = self.samples.last();
        if last.is_none_or(|last| (last.log, last.assertions) != (log, assertions)) {
            self.samples.push(Sample {
                at_ns,
                log,
                assertions,
            });
        }
    }

    /// When a line was written, as ` at about 3.2 s`, from the first sample that includes it. Empty if none does.
    pub(super) fn describe_time(&self, includes: impl Fn(&Sample) -> bool) -> String {
        match self.samples.iter().position(includes) {
            Some(0) => " during its startup".to_owned(),
            Some(index) => format!(" at about {:.1} s", self.samples[index].at_ns as f64 / 1e9),
            None => String::new(),
        }
    }

    fn assertions_end(&self) -> AssertionPosition {
        let last = self.assertions.last().and_then(|path| path.metadata().ok());
        (self.assertions.len(), last.map_or(0, |file| file.len()))
    }
}

impl Program {
    /// The signature of its crash: from its crash report, or from its last output if it exited with a code.
    pub fn crash_signature(&self, report: &Report) -> Option<String> {
        let start = self.evidence.last_start();
        let tail = self.log.tail(CRASH_REPORT_BYTES, start);
        let tail = without_colours(&tail);
        let last_words =
            || matches!(report, Report::Ended { code: Some(_), .. }).then(|| signature_of(&tail));
        crash_signature(&tail)
            .or_else(last_words)
            .filter(|signature| !signature.is_empty())
    }

    /// Allows the program to exit and log errors until `end_excuse`.
    pub fn begin_excuse(&mut self) {
        if self.may_exit == 0 && !self.is_damaged {
            self.evidence.excuses.push(Excuse {
                log: self.log.length()..u64::MAX,
                assertions: self.evidence.assertions_end()..(usize::MAX, 0),
                survivor: None,
            });
        }
        self.may_exit += 1;
    }

    pub fn end_excuse(&mut self) {
        self.may_exit -= 1;
        let (end, is_running) = (self.evidence.assertions_end(), self.is_running());
        if self.may_exit == 0
            && !self.is_damaged
            && let Some(excuse) = self.evidence.excuses.last_mut()
        {
            excuse.log.end = self.log.length();
            excuse.assertions.end = end;
            excuse.survivor = is_running.then_some(end.0);
        }
    }
}
