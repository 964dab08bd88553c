//! The sentences of a story: the same on the terminal, in JUnit, on GitHub and in the report.

use perjury_checker::verdict::StoryLine;
use perjury_checker::{Finding, Function, Operation, Outcome, Value};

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
        time => format!(" at {}", words::moment(time)),
    };
    format!(
        "#{}{at}: client {client} {}",
        operation.id,
        predicate(operation, alike)
    )
}

/// An operation in words, without its subject, the value that it saw apart: `read x through n1; it was told `, `5`,
/// ` after 3.1 ms.`
pub(crate) struct Predicate {
    pub(crate) before: String,
    pub(crate) value: String,
    pub(crate) after: String,
}

impl std::fmt::Display for Predicate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}{}", self.before, self.value, self.after)
    }
}

pub(crate) fn predicate(operation: &Operation, alike: usize) -> Predicate {
    const LONGEST: usize = 60;
    let key = operation.key.as_deref().map(|key| words::sanitize(key, 40));
    let on = key.as_ref().map(|key| format!(" {key}")).unwrap_or_default();
    let to = key.as_ref().map(|key| format!(" to {key}")).unwrap_or_default();
    let argument = words::truncate(&operation.argument, LONGEST);
    let completion = &operation.completion;
    let asked = match (&operation.f, &operation.argument) {
        (Function::Read, _) => format!("read{on}"),
        (Function::Write, _) => format!("wrote {argument}{to}"),
        (Function::Cas, Value::List(pair)) if pair.len() == 2 => format!(
            "set{on} to {} if it was {}",
            words::truncate(&pair[1], LONGEST),
            words::truncate(&pair[0], LONGEST)
        ),
        (Function::Append, _) => format!("appended {argument}{to}"),
        (Function::Delete, _) => format!("deleted{on}"),
        (Function::Increment, _) => format!("incremented{on} by {argument}"),
        (Function::Add, _) => format!("added {argument}{to}"),
        _ => format!("asked for {}{on}", words::call(operation, LONGEST)),
    };
    let node = completion.node.as_ref().or(operation.node.as_ref());
    let through = node
        .map(|node| format!(" through {}", words::sanitize(node, 40)))
        .unwrap_or_default();
    let after = completion
        .at
        .map(|at| match at.time {
            0 => format!(" at event {}", at.index),
            time => format!(
                " after {}",
                words::duration(time.saturating_sub(operation.invoked.time))
            ),
        })
        .unwrap_or_default();
    let saw = |told: &str, value: &Value, after: &str| Predicate {
        before: format!("{asked}{through}; {told} "),
        value: words::observed_value(value, LONGEST, alike),
        after: format!("{after}."),
    };
    let told = match completion.outcome {
        Outcome::Ok if matches!(operation.f, Function::Read | Function::Txn | Function::Other(_)) => {
            return saw("it was told", &completion.value, &after);
        }
        Outcome::Ok => format!("acknowledged{after}"),
        Outcome::Fail if operation.precondition_failed() => match &completion.observed {
            Some(observed) => return saw(&format!("refused{after}: it saw"), observed, ""),
            None => format!("refused{after}: it compared and differed"),
        },
        Outcome::Fail => format!("surely failed{after}{}", error_suffix(operation)),
        Outcome::Info => format!("whether that happened is unknown{}", error_suffix(operation)),
    };
    Predicate {
        before: format!("{asked}{through}; {told}."),
        value: String::new(),
        after: String::new(),
    }
}

pub(crate) fn error_suffix(operation: &Operation) -> String {
    operation
        .completion
        .error
        .as_deref()
        .map(|error| format!(" ({})", words::sanitize(error, 60)))
        .unwrap_or_default()
}
