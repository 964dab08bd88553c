//! Reads the output of nodes and drivers after a run: matches of `fail_on_log`, assertions, panics and sanitizer reports.

mod assertions;
mod evidence;
mod logs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use perjury_engine::event_loop::Inbox;
use perjury_nemesis::Node;
use perjury_verdict::output::{ASSERTIONS_VARIABLE, Allowed, Exit, LogReport, MAX_SIGNATURES, NodeOutput};

use super::ExternalCluster;
use super::restart::address_complaint;
use assertions::AssertionReader;
pub(super) use evidence::Evidence;
use logs::LogReader;
use perjury_clients::protocol::secrets::Secrets;
use perjury_clients::protocol::without_colours;
use perjury_engine::log_reports;
use perjury_system_file::SystemFile;

const SAMPLE_INTERVAL_NS: u64 = 100_000_000;

/// The name of the user's driver, and of its log.
const DRIVER: &str = "driver";

/// What is recorded about the output of the whole cluster during a run.
#[derive(Debug, Default)]
pub(super) struct OutputState {
    /// The exits that no fault allowed.
    pub exits: Vec<Exit>,
    /// The record of the user's driver, which no fault allows to fail.
    driver: Evidence,
    /// When the length of the nodes' output is next recorded.
    next_sample_ns: u64,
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

fn lines_of(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Line>> + use<>> {
    let file = File::open(path)?;
    let (length, mut end) = (file.metadata()?.len(), 0);
    // The driver may still be writing.
    let lines = BufReader::new(io::Read::take(file, length)).split(b'\n').zip(1..);
    Ok(lines.map(move |(bytes, number)| {
        let (bytes, offset) = (bytes?, end);
        end += bytes.len() as u64 + 1;
        Ok(Line {
            number,
            offset,
            text: text_of(&bytes),
            is_complete: end <= length,
        })
    }))
}

impl ExternalCluster {
    /// Records how far the output has grown, if that is due, and returns when it is due again.
    pub(super) fn sample_output(&mut self, inbox: &Inbox) -> Option<Instant> {
        let at_ns = self.start_ns() + inbox.now_ns();
        if at_ns >= self.output.next_sample_ns {
            self.output.next_sample_ns = at_ns + SAMPLE_INTERVAL_NS;
            for index in 0..self.layout.processes.len() {
                let program = self.programs.get_mut(index);
                program.evidence.sample(at_ns, program.log.length());
            }
            self.output.driver.sample(at_ns, self.drivers.user_log().length());
        }
        Some(inbox.instant_at(self.output.next_sample_ns - self.start_ns()))
    }

    /// The lines about an address in use that programs have survived, without their numbers.
    pub(crate) fn survived_address_warnings(&self) -> BTreeSet<String> {
        let survivors = self.programs.iter().filter(|program| program.exit.is_none());
        let lines = survivors
            .filter_map(|program| lines_of(program.log.path()).ok())
            .flatten()
            .flatten();
        lines.filter_map(|line| address_complaint(&line.text)).collect()
    }

    /// Stops all programs and reads their output.
    pub fn inspect(&mut self) -> NodeOutput {
        self.stop_and_inspect().0
    }

    /// The same, with the crashes that were not reported yet.
    pub(super) fn stop_and_inspect(&mut self) -> (NodeOutput, Vec<(Node, String)>) {
        let secrets = std::sync::Arc::clone(&self.secrets);
        let (mut logs, mut assertions) = (LogReader::new(&secrets), AssertionReader::new(&secrets));
        // The driver comes first, since it may fail once the nodes are gone.
        let driver = Output {
            name: DRIVER,
            log: self.drivers.user_log().path(),
            evidence: &self.output.driver,
        };
        assertions.read(&driver);
        let mut reports = driver.reports(&self.secrets);
        // Nodes log errors when their peers disappear or they shut down, so all are paused and then killed.
        for index in 0..self.layout.processes.len() {
            let _ = self.programs.pause(index);
        }
        self.programs.kill_all();
        let crashes = Vec::from_iter(
            (0..self.layout.processes.len()).filter_map(|index| self.record_unseen_exit(index)),
        );
        let (mut checks_logs, mut checks_assertions) = (false, false);
        for (group_index, group) in self.system_file.groups.iter().enumerate() {
            let programs = self.programs.iter();
            let outputs: Vec<Output> = programs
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
            reports.extend(outputs.iter().flat_map(|output| output.reports(&self.secrets)));
            if !group.fail_on_log.is_empty() {
                checks_logs = true;
                logs.read_role(&group.fail_on_log, &outputs);
            }
            if group.assertions {
                checks_assertions = true;
                assertions.read_role(&outputs);
            }
        }
        let output = NodeOutput {
            logs: checks_logs.then(|| logs.finish()),
            assertions: checks_assertions.then(|| assertions.finish()),
            exits: std::mem::take(&mut self.output.exits),
            reports,
        };
        (output, crashes)
    }
}
