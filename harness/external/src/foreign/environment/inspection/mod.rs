//! Checks the nodes' own output after a run: `fail_on_log`, and `assertions`.
//!
//! A node may panic when a fault damages its data or removes it from the cluster, so its output from that time is not checked.

mod assertions;

use std::collections::VecDeque;
use std::fs::{File, Permissions};
use std::io::{self, BufRead, BufReader};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use perjury_checker::words::sanitize;
use perjury_checker::{Finding, Verdict, Witness};
use perjury_engine::event_loop::Inbox;
use perjury_workloads::{Anomaly, Gap};

use super::ForeignCluster;
use super::programs::Program;
use crate::foreign::description::LogPattern;
use crate::foreign::protocol::without_colours;

/// The environment variable with the file that Antithesis's SDKs write to.
pub(super) const ASSERTIONS_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

const LINES_BEFORE: usize = 3;
const LINES_AFTER: usize = 5;
const MAX_LINE_CHARS: usize = 300;
const MAX_WITNESSES: usize = 10;
const SAMPLE_INTERVAL_NS: u64 = 100_000_000;

/// What the nodes' own output shows.
#[derive(Debug, Default)]
pub struct Inspection {
    /// One finding for the logs and one for the assertions, if the system file asks for them.
    pub findings: Vec<Finding>,
    /// Coverage gaps: assertions that should have been reached.
    pub gaps: Vec<Gap>,
    /// The kinds of the invalid findings.
    pub anomalies: Vec<Anomaly>,
}

/// Where a program's assertions are, and which parts of its output are excused.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The data directory, if the program has assertions. Their files are beside it, where no disk fault reaches them.
    data: Option<PathBuf>,
    /// One file for each start, because some SDKs truncate it.
    assertions: Vec<PathBuf>,
    excused_log: Vec<Range<u64>>,
    /// The same as positions in the assertions: the number of files, and the offset in the last.
    excused_assertions: Vec<Range<(usize, u64)>>,
    /// How the output has grown during the run.
    samples: Vec<Sample>,
}

/// Where a program's log and assertions ended at a time of the run.
#[derive(Debug)]
struct Sample {
    at_ns: u64,
    log: u64,
    assertions: (usize, u64),
}

impl Evidence {
    pub fn new(data: Option<&PathBuf>) -> Self {
        Evidence {
            data: data.cloned(),
            ..Evidence::default()
        }
    }

    /// Creates the file for the assertions of the next start.
    pub fn next_assertions(&mut self) -> io::Result<Option<&Path>> {
        let Some(data) = &self.data else { return Ok(None) };
        let path = data.with_extension(format!("assertions-{}", self.assertions.len()));
        // The program may run as another user.
        File::create(&path)?.set_permissions(Permissions::from_mode(0o622))?;
        self.assertions.push(path);
        Ok(self.assertions.last().map(PathBuf::as_path))
    }

    /// When a line was written, as ` at about 3.2 s`, from the first sample that includes it. Empty if none does.
    fn describe_time(&self, includes: impl Fn(&Sample) -> bool) -> String {
        match self.samples.iter().position(includes) {
            Some(0) => " during its startup".to_owned(),
            Some(index) => format!(" at about {:.1} s", self.samples[index].at_ns as f64 / 1e9),
            None => String::new(),
        }
    }

    fn assertions_end(&self) -> (usize, u64) {
        let last = self.assertions.last().and_then(|path| path.metadata().ok());
        (self.assertions.len(), last.map_or(0, |file| file.len()))
    }
}

impl Program {
    /// From now on, it may exit and report errors.
    pub fn begin_excuse(&mut self) {
        if self.may_exit == 0 && !self.is_damaged {
            let end = self.evidence.assertions_end();
            self.evidence.excused_log.push(self.log.length()..u64::MAX);
            self.evidence.excused_assertions.push(end..(usize::MAX, 0));
        }
        self.may_exit += 1;
    }

    pub fn end_excuse(&mut self) {
        self.may_exit -= 1;
        if self.may_exit == 0 && !self.is_damaged {
            let end = self.evidence.assertions_end();
            self.evidence
                .excused_log
                .last_mut()
                .into_iter()
                .for_each(|range| range.end = self.log.length());
            self.evidence
                .excused_assertions
                .last_mut()
                .into_iter()
                .for_each(|range| range.end = end);
        }
    }
}

/// The lines of a file, each with its offset.
fn lines_of(path: &Path) -> io::Result<impl Iterator<Item = (u64, String)> + use<>> {
    let lines = BufReader::new(File::open(path)?)
        .split(b'\n')
        .map_while(Result::ok);
    Ok(lines.scan(0, |end, line| {
        let offset = std::mem::replace(end, *end + line.len() as u64 + 1);
        Some((
            offset,
            without_colours(String::from_utf8_lossy(&line).trim_end()).into_owned(),
        ))
    }))
}

/// A violation if there are counterexamples, with the first line of the first as its sentence.
fn finding(property: &str, mut witnesses: Vec<Witness>, otherwise: (Verdict, String)) -> Finding {
    witnesses.truncate(MAX_WITNESSES);
    let (verdict, sentence) = witnesses
        .first()
        .map_or(otherwise, |witness| (Verdict::Invalid, witness.story[0].clone()));
    Finding::new(property, verdict, sentence, "the nodes' output").with_evidence(0, witnesses)
}

impl ForeignCluster {
    /// Records how far the checked output has grown, if that is due, and returns when it is due again.
    pub(super) fn sample_output(&mut self, inbox: &Inbox) -> Option<Instant> {
        let groups = &self.description.groups;
        groups
            .iter()
            .find(|group| group.assertions || !group.fail_on_log.is_empty())?;
        let at_ns = inbox.now_ns();
        if at_ns >= self.next_sample_ns {
            self.next_sample_ns = at_ns + SAMPLE_INTERVAL_NS;
            for place in 0..self.layout.processes.len() {
                let program = self.programs.get_mut(place);
                let (log, assertions) = (program.log.length(), program.evidence.assertions_end());
                let samples = &mut program.evidence.samples;
                if samples
                    .last()
                    .is_none_or(|last| (last.log, last.assertions) != (log, assertions))
                {
                    samples.push(Sample {
                        at_ns,
                        log,
                        assertions,
                    });
                }
            }
        }
        Some(inbox.instant_at(self.next_sample_ns))
    }

    /// Stops all programs and checks their output.
    pub fn inspect(&mut self) -> Inspection {
        // Nodes log errors when their peers disappear, so all are paused before any is killed.
        for place in 0..self.layout.processes.len() {
            let _ = self.programs.freeze_program(place);
        }
        self.programs.kill_all();
        let mut inspection = Inspection {
            findings: self.check_logs().into_iter().collect(),
            ..Inspection::default()
        };
        if self.description.groups.iter().any(|group| group.assertions) {
            assertions::check(self.programs.iter(), &self.secrets, &mut inspection);
        }
        inspection
    }

    fn check_logs(&self) -> Option<Finding> {
        let patterns = |program: &Program| &self.description.groups[program.process.group].fail_on_log;
        let programs: Vec<&Program> = self
            .programs
            .iter()
            .filter(|program| !patterns(program).is_empty())
            .collect();
        programs.first()?;
        let (mut scan, mut unread) = (Scan::default(), None);
        for program in programs {
            if let Err(error) = scan_log(program, patterns(program), &mut scan) {
                unread = Some(format!(
                    "The log of {} could not be read: {error}.",
                    program.process.name
                ));
            }
        }
        let clean = (Verdict::Valid, scan.describe());
        Some(finding(
            "logs",
            scan.witnesses,
            unread.map_or(clean, |why| (Verdict::Unknown, why)),
        ))
    }
}

/// What the logs contain.
#[derive(Default)]
struct Scan {
    witnesses: Vec<Witness>,
    lines: usize,
    /// The first line that matches but is excused.
    excused: Option<String>,
}

impl Scan {
    /// The result if there is no violation.
    fn describe(&self) -> String {
        match (&self.excused, self.lines) {
            (Some(line), _) => format!("Lines match `fail_on_log` only while a fault allowed their node to fail, first at {line}"),
            (None, 0) => "The nodes wrote nothing to standard output or standard error, and `fail_on_log` reads no other logs.".to_owned(),
            (None, lines) => format!("No log line matches `fail_on_log` (lines checked: {lines})."),
        }
    }
}

/// Adds the first match of each pattern, with the lines around it.
fn scan_log(program: &Program, patterns: &[LogPattern], scan: &mut Scan) -> io::Result<()> {
    let (name, mut unmatched, witnesses) = (&program.process.name, patterns.to_vec(), &mut scan.witnesses);
    let (mut before, mut open) = (VecDeque::new(), Vec::<(usize, usize)>::new());
    for (number, (offset, line)) in (1..).zip(lines_of(program.log.complete_path())?) {
        let show = |mark: &str, number: usize, line: &str| {
            format!("{mark} {name}.log:{number}: {}", sanitize(line, MAX_LINE_CHARS))
        };
        open.retain(|(_, last)| number <= *last);
        for (witness, _) in &open {
            witnesses[*witness].story.push(show(" ", number, &line));
        }
        let is_checked = !program
            .evidence
            .excused_log
            .iter()
            .any(|range| range.contains(&offset));
        scan.lines += usize::from(is_checked);
        if !is_checked
            && scan.excused.is_none()
            && patterns.iter().any(|pattern| pattern.regex.is_match(&line))
        {
            scan.excused = Some(show("", number, &line).trim_start().to_owned());
        }
        for pattern in unmatched.extract_if(.., |pattern| is_checked && pattern.regex.is_match(&line)) {
            let source = sanitize(&pattern.source, 60);
            let when = program.evidence.describe_time(|sample| sample.log > offset);
            let mut story = vec![format!(
                "The log of {name} matches \"{source}\"{when}: {}",
                sanitize(&line, MAX_LINE_CHARS)
            )];
            story.extend(
                before
                    .iter()
                    .map(|(number, line): &(usize, String)| show(" ", *number, line)),
            );
            story.push(show("→", number, &line));
            open.push((witnesses.len(), number + LINES_AFTER));
            witnesses.push(Witness::from_story(story));
        }
        before.push_back((number, line));
        if before.len() > LINES_BEFORE {
            before.pop_front();
        }
    }
    Ok(())
}
