//! Checks the nodes' own output after a run: `fail_on_log`, and `assertions`.
//!
//! A node may panic when a fault damages its data or removes it from the cluster, so its output from that time is excused.

mod assertions;
mod evidence;
mod logs;

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::time::Instant;

use perjury_checker::words::join_with_and;
use perjury_checker::{Finding, Verdict, Witness};
use perjury_engine::event_loop::Inbox;
use perjury_nemesis::Node;
use perjury_verdict::Checked;
use perjury_verdict::output::NodeOutput;
use perjury_workloads::{Anomaly, AnomalyKind, Gap};

use super::ExternalCluster;
use crate::system_file::protocol::without_colours;
pub(super) use evidence::Evidence;

/// The environment variable with the file that Antithesis's SDKs write to.
const ASSERTIONS_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

const MAX_LINE_CHARS: usize = 300;
const MAX_WITNESSES: usize = 10;
const SAMPLE_INTERVAL_NS: u64 = 100_000_000;

/// What is recorded about the output of the whole cluster during a run.
#[derive(Debug, Default)]
pub(super) struct OutputState {
    pub crash_signatures: BTreeMap<Node, VecDeque<Option<String>>>,
    /// When the length of the nodes' output is next recorded.
    next_sample_ns: u64,
}

impl OutputState {
    /// Sets the environment of the user's driver. `_data` is the root of the nodes' data.
    pub fn prepare_driver(
        &mut self,
        _command: &mut std::process::Command,
        _system_file: &crate::system_file::schema::SystemFile,
        _data: &Path,
    ) -> io::Result<()> {
        Ok(())
    }
}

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

impl Inspection {
    /// Adds a finding: invalid if there are violations, unknown if there is a doubt, and otherwise valid.
    fn add(&mut self, property: &str, kind: AnomalyKind, scan: Scan, if_valid: String) {
        let (signatures, witnesses): (Vec<String>, Vec<Witness>) = scan.violations.into_iter().unzip();
        let (verdict, sentence) = match (witnesses.first(), scan.doubt) {
            (Some(witness), _) => (Verdict::Invalid, witness.story[0].clone()),
            (None, Some(doubt)) => (Verdict::Unknown, doubt),
            (None, None) => (Verdict::Valid, if_valid),
        };
        let finding = Finding::new(property, verdict, sentence, "the nodes' output");
        self.findings.push(finding.with_evidence(0, witnesses));
        self.anomalies
            .extend(signatures.into_iter().map(|signature| Anomaly {
                property: property.to_owned(),
                kind,
                signature: Some(signature),
            }));
    }
}

/// What one check has found so far.
#[derive(Debug, Default)]
struct Scan {
    /// The first counterexample of each signature.
    violations: Vec<(String, Witness)>,
    /// The first reason why a violation may have been missed.
    doubt: Option<String>,
    /// The first violation that a fault excuses.
    excused: Option<String>,
}

impl Scan {
    fn add_violation(&mut self, signature: String, story: impl FnOnce() -> Vec<String>) {
        let is_known = self.violations.iter().any(|(known, _)| *known == signature);
        if !is_known && self.violations.len() < MAX_WITNESSES {
            self.violations.push((signature, Witness::from_story(story())));
        }
    }

    fn add_doubt(&mut self, doubt: String) {
        self.doubt.get_or_insert(doubt);
    }
}

/// The output of one program.
struct Output<'a> {
    name: &'a str,
    log: &'a Path,
    evidence: &'a Evidence,
}

/// The programs' names, for a sentence.
fn names_of(outputs: &[Output]) -> String {
    let names: Vec<&str> = outputs.iter().map(|output| output.name).collect();
    join_with_and(&names)
}

struct Line {
    /// Counted from 1.
    number: usize,
    offset: u64,
    text: String,
    /// Whether it ends with a line break.
    is_complete: bool,
}

fn lines_of(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Line>> + use<>> {
    let file = File::open(path)?;
    let (length, mut end) = (file.metadata()?.len(), 0);
    let lines = BufReader::new(file).split(b'\n').zip(1..);
    Ok(lines.map(move |(bytes, number)| {
        let (bytes, offset) = (bytes?, end);
        end += bytes.len() as u64 + 1;
        Ok(Line {
            number,
            offset,
            text: without_colours(String::from_utf8_lossy(&bytes).trim_end()).into_owned(),
            is_complete: end <= length,
        })
    }))
}

impl ExternalCluster {
    /// Records how far the checked output has grown, if that is due, and returns when it is due again.
    pub(super) fn sample_output(&mut self, inbox: &Inbox) -> Option<Instant> {
        let groups = &self.system_file.groups;
        groups
            .iter()
            .find(|group| group.assertions || !group.fail_on_log.is_empty())?;
        let at_ns = inbox.now_ns();
        if at_ns >= self.output.next_sample_ns {
            self.output.next_sample_ns = at_ns + SAMPLE_INTERVAL_NS;
            for index in 0..self.layout.processes.len() {
                let program = self.programs.get_mut(index);
                program.evidence.sample(at_ns, program.log.length());
            }
        }
        Some(inbox.instant_at(self.output.next_sample_ns))
    }

    /// Stops all programs and checks their output.
    pub fn inspect(&mut self) -> NodeOutput {
        // Nodes log errors when their peers disappear or they shut down, so all are paused and then killed.
        for index in 0..self.layout.processes.len() {
            let _ = self.programs.pause(index);
        }
        self.programs.kill_all();
        let (mut with_patterns, mut with_assertions) = (Vec::new(), Vec::new());
        for (group_index, group) in self.system_file.groups.iter().enumerate() {
            let outputs = || -> Vec<Output> {
                let programs = self.programs.iter();
                programs
                    .filter(|program| program.process.group == group_index)
                    .map(|program| Output {
                        name: &program.process.name,
                        log: program.log.complete_path(),
                        evidence: &program.evidence,
                    })
                    .collect()
            };
            if self.programs.indexes_of_group(group_index).is_empty() {
                continue;
            }
            with_patterns
                .extend((!group.fail_on_log.is_empty()).then(|| (&group.fail_on_log[..], outputs())));
            with_assertions.extend(group.assertions.then(outputs));
        }
        let mut inspection = Inspection::default();
        if !with_patterns.is_empty() {
            logs::check(&with_patterns, &self.secrets, &mut inspection);
        }
        if !with_assertions.is_empty() {
            assertions::check(&with_assertions, &self.secrets, &mut inspection);
        }
        NodeOutput {
            checked: Checked {
                findings: inspection.findings,
                anomalies: inspection.anomalies,
                details: Vec::new(),
                gaps: inspection.gaps,
            },
            crash_signatures: std::mem::take(&mut self.output.crash_signatures),
        }
    }
}
