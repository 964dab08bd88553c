//! The nodes' own output: logs, assertions and exits.
//!
//! A node may panic when a fault damages its data or removes it from the cluster, so its output from that time is allowed.

mod assertions;
mod crash;
mod finding;
mod logs;
mod reports;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use perjury_checker::words::sanitize;
use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

use crate::checked::Checked;
pub use assertions::{ASSERTIONS_VARIABLE, AssertionState, Assertions, FailedAssertion};
pub use crash::{CrashName, Ending};
pub use finding::{Allowed, MAX_LINE_CHARS, MAX_SIGNATURES, Origin, Unreadable, Written};
pub use logs::{LogMatch, Logs, ScannedLog};
pub use reports::{REPORT_WORDS, summarize_report};

/// What the nodes wrote, and how they exited. It contains no credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeOutput {
    /// `None` without `fail_on_log`.
    pub logs: Option<Logs>,
    /// `None` without `assertions`.
    pub assertions: Option<Assertions>,
    /// The exits that no fault allowed, in order.
    pub exits: Vec<Exit>,
    /// The different panics and sanitizer reports of each log.
    pub reports: Vec<LogReport>,
}

/// An unexpected exit of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The program's node.
    pub node: Node,
    /// The program's name.
    pub program: String,
    /// Its exit code or signal.
    pub ending: Ending,
    /// What separates this crash from others.
    pub name: CrashName,
}

/// A panic or a sanitizer's report in a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReport {
    /// Who wrote it, and when.
    pub origin: Origin,
    /// The number of its line, counted from 1.
    pub number: usize,
    /// Its message and location.
    pub summary: String,
    /// What separates it from other reports.
    pub signature: String,
}

impl NodeOutput {
    /// The findings about logs and assertions.
    pub fn check(&self) -> Checked {
        let mut checked = self.logs.as_ref().map(Logs::check).unwrap_or_default();
        checked.extend(
            self.assertions
                .as_ref()
                .map(Assertions::check)
                .unwrap_or_default(),
        );
        checked
    }

    /// The different panics and sanitizer reports in the logs, a line each. Those that a fault allowed are last.
    pub fn reports(&self) -> Vec<String> {
        let mut reports: Vec<&LogReport> = self.reports.iter().collect();
        reports.sort_by_key(|report| report.origin.allowed);
        let mut seen = BTreeSet::new();
        reports.retain(|report| seen.insert(report.signature.clone()));
        let describe = |report: &LogReport| {
            let note = match report.origin.allowed {
                Allowed::Yes => " (a fault allowed the node to fail)",
                Allowed::No | Allowed::Unknown => "",
            };
            let summary = sanitize(&report.summary, MAX_LINE_CHARS);
            format!("{}.log:{}: {summary}{note}", report.origin.program, report.number)
        };
        reports.into_iter().map(describe).collect()
    }

    /// For each assertion that has to be reached or to hold at least once: whether it did.
    pub fn assertions(&self) -> BTreeMap<String, bool> {
        self.assertions.iter().flat_map(Assertions::required).collect()
    }

    /// The names of a node's unexpected exits, in order.
    pub fn crashes(&self, node: Node) -> impl Iterator<Item = &CrashName> {
        self.exits
            .iter()
            .filter(move |exit| exit.node == node)
            .map(|exit| &exit.name)
    }
}
