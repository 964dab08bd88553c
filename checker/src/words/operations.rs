//! Operations in words.

use super::values::{LONGEST, observed_value, sanitize, short_value, truncate};
use super::{duration, format_seconds};
use crate::history::{Function, Operation, Outcome, Value};

/// An operation's account in a witness: `Process 3 read x through n1 (4.2990 s – 4.3050 s); it was told 4.`
pub fn describe_operation(operation: &Operation) -> String {
    format!(
        "Process {} {}",
        operation.process,
        predicate(operation, Timing::Window, 0)
    )
}

/// Whether a sentence is the account of this operation. Only the subject and the window count, so that stored witnesses
/// are understood however the rest is worded.
pub(crate) fn is_account_of(sentence: &str, operation: &Operation) -> bool {
    sentence
        .strip_prefix(&format!("Process {} ", operation.process))
        .is_some_and(|rest| rest.contains(&format!(" ({})", describe_window(operation))))
}

/// The times that a [`Predicate`] gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// The invocation and the completion.
    Window,
    /// The latency alone, where the time of the invocation stands beside the sentence.
    Latency,
}

/// An operation in words, without its subject, the value that it saw apart: `read x through n1; it was told `, `5`,
/// ` after 3.1 ms.`
pub struct Predicate {
    pub before: String,
    pub value: String,
    pub after: String,
}

impl std::fmt::Display for Predicate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}{}", self.before, self.value, self.after)
    }
}

/// The request and the answer of an operation. For `alike` see [`observed_value`].
pub fn predicate(operation: &Operation, timing: Timing, alike: usize) -> Predicate {
    let key = operation.key.as_deref().map(|key| sanitize(key, 40));
    let on = key.as_ref().map(|key| format!(" {key}")).unwrap_or_default();
    let to = key.as_ref().map(|key| format!(" to {key}")).unwrap_or_default();
    let argument = observed_value(&operation.argument, LONGEST, 0);
    let completion = &operation.completion;
    let asked = match (&operation.f, &operation.argument) {
        (Function::Read, _) => format!("read{on}"),
        (Function::Write, _) => format!("wrote {argument}{to}"),
        (Function::Cas, Value::List(pair)) if pair.len() == 2 => format!(
            "set{on} to {} if it was {}",
            truncate(&pair[1], LONGEST),
            truncate(&pair[0], LONGEST)
        ),
        (Function::Append, _) => format!("appended {argument}{to}"),
        (Function::Delete, _) => format!("deleted{on}"),
        (Function::Increment, _) => format!("incremented{on} by {argument}"),
        (Function::Add, _) => format!("added {argument}{to}"),
        (Function::Txn, _) => format!("ran the transaction {argument}"),
        (Function::Other(name), _) if &**name == "enqueue" => format!("enqueued {argument}{to}"),
        (Function::Other(name), _) if &**name == "push" => format!("pushed {argument}{to}"),
        _ => format!("asked to {}{on}", describe_call(operation, LONGEST)),
    };
    let node = completion.node.as_ref().or(operation.node.as_ref());
    let through = node
        .map(|node| format!(" through {}", sanitize(node, 40)))
        .unwrap_or_default();
    let request = match timing {
        Timing::Window => format!("{asked}{through} ({})", describe_window(operation)),
        Timing::Latency => format!("{asked}{through}"),
    };
    let after = completion
        .at
        .filter(|_| timing == Timing::Latency)
        .map(|at| match at.time {
            0 => format!(" at event {}", at.index),
            time => format!(" after {}", duration(time.saturating_sub(operation.invoked.time))),
        })
        .unwrap_or_default();
    let saw = |told: &str, value: &Value, after: &str| Predicate {
        before: format!("{request}; {told} "),
        value: observed_value(value, LONGEST, alike),
        after: format!("{after}."),
    };
    let told = match completion.outcome {
        Outcome::Ok if returns_value(operation) => {
            return saw("it was told", &completion.value, &after);
        }
        Outcome::Ok => format!("acknowledged{after}"),
        Outcome::Fail if operation.precondition_failed() => match &completion.observed {
            Some(observed) => return saw(&format!("refused{after}: it saw"), observed, ""),
            None if operation.f == Function::Cas => format!("refused{after}: the value differed"),
            None => format!("refused{after}: its condition was not met"),
        },
        Outcome::Fail => format!("surely failed{after}{}", error_suffix(operation)),
        Outcome::Info => format!("whether that happened is unknown{}", error_suffix(operation)),
    };
    Predicate {
        before: format!("{request}; {told}."),
        value: String::new(),
        after: String::new(),
    }
}

/// Whether a successful operation's answer says more than that it was done.
fn returns_value(operation: &Operation) -> bool {
    match &operation.f {
        Function::Read | Function::Txn => true,
        Function::Other(name) => {
            matches!(&**name, "dequeue" | "pop") || operation.completion.value != operation.argument
        }
        _ => false,
    }
}

/// The operation's error in parentheses, after a space; empty if it has none.
pub fn error_suffix(operation: &Operation) -> String {
    operation
        .completion
        .error
        .as_deref()
        .map(|error| format!(" ({})", sanitize(error, 60)))
        .unwrap_or_default()
}

/// A call, in short: `write 5`, `cas 3 → 5`, `read`. Without the key.
pub fn describe_call(operation: &Operation, limit: usize) -> String {
    let argument = &operation.argument;
    match (&operation.f, argument) {
        (Function::Cas, Value::List(pair)) if pair.len() == 2 => {
            format!(
                "cas {} → {}",
                truncate(&pair[0], limit),
                truncate(&pair[1], limit)
            )
        }
        (Function::Other(name), Value::Nil) => sanitize(name, 24),
        (Function::Other(name), _) => format!("{} {}", sanitize(name, 24), truncate(argument, limit)),
        (f, Value::Nil) => f.name().to_owned(),
        (f, _) => format!("{f} {}", truncate(argument, limit)),
    }
}

/// When it ran: times where they were recorded, positions otherwise.
pub(crate) fn describe_window(operation: &Operation) -> String {
    let from = operation.invoked;
    match operation
        .completion
        .at
        .filter(|_| operation.completion.outcome != Outcome::Info)
    {
        Some(to) if to.time == 0 && from.time == 0 => format!("events {} – {}", from.index, to.index),
        Some(to) => format!("{} – {}", format_seconds(from.time), format_seconds(to.time)),
        None if from.time == 0 && from.index > 0 => format!("from event {} on", from.index),
        None => format!("from {} on", format_seconds(from.time)),
    }
}

/// `the read of x by process 3`, for the middle of a sentence.
pub(crate) fn name_operation(operation: &Operation) -> String {
    let argument = short_value(&operation.argument);
    let of = match operation.key.as_deref() {
        Some(key) => format!(" of {}", sanitize(key, 40)),
        None => String::new(),
    };
    let act = match operation.f {
        Function::Read => format!("read{of}"),
        Function::Write => format!("write of {argument}"),
        Function::Cas => match &operation.argument {
            Value::List(pair) if pair.len() == 2 => {
                format!(
                    "compare-and-set{of} from {} to {}",
                    short_value(&pair[0]),
                    short_value(&pair[1])
                )
            }
            _ => format!("compare-and-set{of} with {argument}"),
        },
        Function::Append => format!("append of {argument}"),
        Function::Delete => format!("deletion{of}"),
        Function::Increment => format!("increment by {argument}"),
        Function::Add => format!("add of {argument}"),
        Function::Txn => format!("transaction {argument}"),
        Function::Other(ref name) => match (
            sanitize(name, 24),
            &operation.argument,
            &operation.completion.value,
        ) {
            (name, Value::Nil, Value::Nil) => name,
            (name, Value::Nil, result) => format!("{name} of {}", short_value(result)),
            (name, ..) => format!("{name} of {argument}"),
        },
    };
    format!("the {act} by process {}", operation.process)
}
