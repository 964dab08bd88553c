//! Reads the output of nodes and drivers after a run: matches of `fail_on_log`, assertions, panics and sanitizer reports.

mod assertions;
mod evidence;
mod logs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::Command;

use perjury_engine::event_loop::Inbox;
use perjury_inject::host::output::read_line;
use perjury_runtime::Instant;
use perjury_verdict::output::{ASSERTIONS_VARIABLE, Allowed, Exit, LogReport, MAX_SIGNATURES, NodeOutput};

use super::drivers::Drivers;
use super::programs::Programs;
use super::restart::address_complaint;
use assertions::AssertionReader;
pub(super) use evidence::Evidence;
use logs::LogReader;
use perjury_clients::protocol::secrets::Secrets;
use perjury_clients::protocol::without_colours;
use perjury_engine::log_reports;
use perjury_system_file::SystemFile;

const SAMPLE_INTERVAL_NS: u64 = 100_000_000;

/// A longer line is not searched, since a pattern may match a part of it but not the whole.
const MAX_LINE_BYTES: usize = 4 << 20;

/// The name of the user's driver, and of its log.
const DRIVER: &str = "driver";

/// What is recorded about the output of the whole cluster during a run.
#[derive(Debug, Default)]
pub(super) struct OutputState {
    /// The record of the user's driver, which no fault allows to fail.
    driver: Evidence,
    /// When the length of the nodes' output is next recorded.
    next_sample_ns: u64,
}

/// The signatures that were recorded. Those that a fault allowed have their own limit, so that they displace no violation.
#[derive(Default)]
struct Signatures {
    seen: BTreeMap<Allowed, BTreeSet<String>>,
    /// Whether one that no fault allowed was over the limit.
    has_more: bool,
}

impl Signatures {
    /// Returns whether the signature is new and within the limit.
    fn insert(&mut self, allowed: Allowed, signature: &str) -> bool {
        let seen = self.seen.entry(allowed).or_default();
        if seen.len() < MAX_SIGNATURES {
            return seen.insert(signature.to_owned());
        }
        self.has_more |= allowed == Allowed::No && !seen.contains(signature);
        false
    }
}

/// The output of one program.
struct Output<'a> {
    name: &'a str,
    log: &'a Path,
    evidence: &'a Evidence,
}

impl Output<'_> {
    fn reports(&self, secrets: &Secrets) -> Vec<LogReport> {
        let origin_at = |offset| self.evidence.log_origin(self.name, offset);
        log_reports::read(self.log, &origin_at, &|text| secrets.redact(text))
    }
}

struct Line {
    /// Counted from 1.
    number: usize,
    offset: u64,
    text: String,
    /// Whether it ends with a line break.
    is_complete: bool,
}

fn text_of(line: &[u8]) -> String {
    without_colours(String::from_utf8_lossy(line).trim_end()).into_owned()
}

/// A line that is too long is an error, after which the lines continue.
fn lines_of(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Line>> + use<>> {
    let file = File::open(path)?;
    let (length, mut end) = (file.metadata()?.len(), 0);
    // The driver may still be writing.
    let mut input = BufReader::new(io::Read::take(file, length));
    Ok((1..).map_while(move |number| {
        if end >= length {
            return None;
        }
        let (offset, line) = (end, read_line(&mut input, MAX_LINE_BYTES).transpose()?);
        end = match &line {
            Ok(bytes) => end + bytes.len() as u64 + 1,
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => input
                .skip_until(b'\n')
                .map_or(length, |rest| end + (MAX_LINE_BYTES + 1 + rest) as u64),
            Err(_) => length,
        };
        Some(line.map(|bytes| Line {
            number,
            offset,
            text: text_of(&bytes),
            is_complete: end <= length,
        }))
    }))
}

/// The lines about an address in use that programs have survived, without their numbers.
pub(super) fn survived_address_warnings(programs: &Programs) -> BTreeSet<String> {
    let survivors = programs.iter().filter(|program| program.exit.is_none());
    let logs = survivors.filter_map(|program| lines_of(program.log.path()).ok());
    logs.flatten()
        .flatten()
        .filter_map(|line| address_complaint(&line.text))
        .collect()
}

impl OutputState {
    /// Sets the environment of the user's driver. `data` is the root of the nodes' data.
    pub fn prepare_driver(
        &mut self,
        command: &mut Command,
        system_file: &SystemFile,
        data: &Path,
    ) -> io::Result<()> {
        if system_file.groups.iter().any(|group| group.assertions) {
            command.env(
                ASSERTIONS_VARIABLE,
                self.driver.add_assertions_file(&data.join(DRIVER))?,
            );
        }
        Ok(())
    }

    /// Records how far the output has grown, if that is due, and returns when it is due again.
    pub fn sample(
        &mut self,
        programs: &mut Programs,
        drivers: &Drivers,
        start_ns: u64,
        inbox: &Inbox,
    ) -> Instant {
        let at_ns = start_ns + inbox.now_ns();
        if at_ns >= self.next_sample_ns {
            self.next_sample_ns = at_ns + SAMPLE_INTERVAL_NS;
            for index in 0..programs.iter().count() {
                let program = programs.get_mut(index);
                program.evidence.sample(at_ns, program.log.length());
            }
            self.driver.sample(at_ns, drivers.user_log().length());
        }
        inbox.instant_at(self.next_sample_ns - start_ns)
    }

    /// Begins with the driver's output, since the driver may fail once the nodes are gone.
    pub fn read_driver<'a>(&self, drivers: &Drivers, secrets: &'a Secrets) -> OutputReader<'a> {
        let driver = Output {
            name: DRIVER,
            log: drivers.user_log().path(),
            evidence: &self.driver,
        };
        let mut assertions = AssertionReader::new(secrets);
        assertions.read(&driver);
        OutputReader {
            secrets,
            assertions,
            reports: driver.reports(secrets),
        }
    }
}

/// What has been read of the output so far.
pub(super) struct OutputReader<'a> {
    secrets: &'a Secrets,
    assertions: AssertionReader<'a>,
    reports: Vec<LogReport>,
}

impl OutputReader<'_> {
    /// Adds the output of the programs, which must have been stopped.
    pub fn read_nodes(
        mut self,
        system_file: &SystemFile,
        programs: &Programs,
        exits: Vec<Exit>,
    ) -> NodeOutput {
        let mut logs = LogReader::new(self.secrets);
        let (mut checks_logs, mut checks_assertions) = (false, false);
        for (group_index, group) in system_file.groups.iter().enumerate() {
            let outputs: Vec<Output> = programs
                .iter()
                .filter(|program| program.process.group == group_index)
                .map(|program| Output {
                    name: &program.process.name,
                    log: program.log.complete_path(),
                    evidence: &program.evidence,
                })
                .collect();
            if outputs.is_empty() {
                continue;
            }
            self.reports
                .extend(outputs.iter().flat_map(|output| output.reports(self.secrets)));
            if !group.fail_on_log.is_empty() {
                checks_logs = true;
                logs.read_role(&group.fail_on_log, &outputs);
            }
            if group.assertions {
                checks_assertions = true;
                self.assertions.read_role(&outputs);
            }
        }
        NodeOutput {
            logs: checks_logs.then(|| logs.finish()),
            assertions: checks_assertions.then(|| self.assertions.finish()),
            exits,
            reports: self.reports,
        }
    }
}
