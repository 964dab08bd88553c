//! The sentences of a story: the same on the terminal, in JUnit, on GitHub and in the report.

use perjury_checker::verdict::StoryLine;
use perjury_checker::words::{Timing, predicate};
use perjury_checker::{Finding, Operation};

use crate::record::TestRecord;
use crate::{names, words};

/// The story of a finding's first witness, without what the finding's own sentence says.
pub(crate) fn story_lines(finding: &Finding, test: &TestRecord) -> Vec<String> {
    let Some(witness) = finding.witnesses.first() else {
        return Vec::new();
    };
    let alike = words::common_prefix_length(&witness.operations);
    let lines = witness.lines().map(|line| match line {
        StoryLine::Operation(operation) => {
            describe_operation(operation, names::client_of(operation.process, test), alike)
        }
        StoryLine::Argument(sentence) => names::rename_processes(sentence, test),
    });
    lines.filter(|line| !finding.sentence.contains(line)).collect()
}

/// A whole sentence of what an operation did.
pub(crate) fn describe_operation(operation: &Operation, client: u64, alike: usize) -> String {
    let at = match operation.invoked.time {
        // Other tools may record no times.
        0 => String::new(),
        time => format!(" at {}", words::format_moment(time)),
    };
    format!(
        "#{}{at}: client {client} {}",
        operation.id,
        predicate(operation, Timing::Latency, alike)
    )
}
