//! Formatting of numbers, times and operations, shared by the terminal, JUnit and the report.

use perjury_core::history::ACKNOWLEDGED;
pub(crate) use perjury_core::words::{
    capitalize, common_prefix_length, describe_call, duration, join_with_and, observed_value, sanitize,
    truncate,
};
use perjury_core::{Function, Operation, Outcome, Value};
use perjury_verdict::FaultRecord;
pub use perjury_verdict::words::plural;
pub(crate) use perjury_verdict::words::{count, first_line};
use perjury_workloads::operations::{self, Kind};

use crate::logs::without_escapes;

/// The most lines of a quoted log that are shown.
const MAX_QUOTED_LINES: usize = 200;

/// A time since the start, to the millisecond: `4.299 s`.
pub(crate) fn format_moment(nanoseconds: u64) -> String {
    format!("{:.3} s", nanoseconds as f64 / 1e9)
}

/// A message that may quote a log, on one line and sanitised. A long one loses its middle: a traceback ends with the cause.
pub(crate) fn join_lines(text: &str, limit: usize) -> String {
    let lines: Vec<_> = text
        .lines()
        .map(|line| without_escapes(line.trim()))
        .filter(|line| !line.is_empty())
        .collect();
    let joined = lines.join("\n").replace(":\n", ": ").replace('\n', "; ");
    let length = joined.chars().count();
    if length <= limit || lines.len() == 1 {
        return sanitize(&joined, limit);
    }
    let end: String = joined.chars().skip(length - limit / 3).collect();
    sanitize(&joined, (limit - limit / 3).saturating_sub(1)) + &sanitize(&end, limit)
}

/// The lines after the first of a message that quotes a log, sanitised and with their indentation.
pub(crate) fn quoted_lines(text: &str) -> impl Iterator<Item = String> {
    let lines = text.lines().skip(1).take(MAX_QUOTED_LINES);
    lines.map(|line| sanitize(&without_escapes(line).replace('\t', "    "), 1_000))
}

/// A short description of a fault with its kind: `partition {n1} | {n2,n3}`, `kill n3`. A long one is truncated between
/// two of its parts.
pub(crate) fn describe_fault(fault: &FaultRecord, limit: usize) -> String {
    let whole = sanitize(&fault.in_words(), limit);
    let Some(cut) = whole.strip_suffix('…') else {
        return whole;
    };
    let end = cut.rfind("; ").map(|at| at + 1).or_else(|| cut.rfind(' '));
    format!("{} …", &cut[..end.unwrap_or(cut.len())])
}

/// A result, in short: `→ 3`, `ok`, `differs: 4`, `failed`, `indeterminate`. For `alike` see [`observed_value`].
pub(crate) fn describe_result(operation: &Operation, limit: usize, alike: usize) -> String {
    let completion = &operation.completion;
    let kind = || operations::find(operation.f.name()).map(|row| row.kind);
    match completion.outcome {
        Outcome::Ok => match operation.f {
            _ if completion.value == Value::Nil
                && matches!(kind(), Some(Kind::Write | Kind::Acquire | Kind::Release)) =>
            {
                "ok".to_owned()
            }
            Function::Other(_) if completion.value == ACKNOWLEDGED.into() => "ok".to_owned(),
            Function::Read | Function::Txn | Function::Other(_) => {
                format!("→ {}", observed_value(&completion.value, limit, alike))
            }
            // A revision.
            Function::Write
                if matches!(completion.value, Value::Int(_)) && completion.value != operation.argument =>
            {
                format!("→ {}", completion.value)
            }
            _ => "ok".to_owned(),
        },
        Outcome::Fail if operation.precondition_failed() => match &completion.observed {
            Some(observed) => format!("differs: {}", observed_value(observed, limit, alike)),
            None if operation.f != Function::Cas => "rejected".to_owned(),
            None => "differs".to_owned(),
        },
        Outcome::Fail => "failed".to_owned(),
        Outcome::Info => "indeterminate".to_owned(),
    }
}

/// The name of an outcome, as written in a history.
pub(crate) fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
    }
}

/// The meaning of an exit code of `perjury test`.
pub(crate) fn exit_meaning(code: u8) -> &'static str {
    match code {
        0 => "all properties hold and coverage is sufficient",
        1 => "a violation was found",
        2 => "the result of a check is unknown, or coverage was insufficient",
        130 => "interrupted before a verdict",
        254 => "usage error",
        255 => "the harness failed, or the cluster could not be set up",
        _ => "unknown exit code",
    }
}

/// The requests that went to each side of partitions; none if there were no such requests.
pub(crate) fn sides_of_partitions(coverage: &perjury_workloads::Coverage) -> Option<String> {
    let (majority, minority) = (coverage.requests_to_majority, coverage.requests_to_minority);
    (majority > 0 || minority > 0).then(|| {
        format!(
            "during partitions, {} went to a majority and {} to a minority",
            plural(majority, "request"),
            count(minority)
        )
    })
}

/// Formats a leader as `n1 leads in term 3`. Term 0 means unknown and is omitted.
pub fn describe_leader(node: perjury_nemesis::Node, term: u64) -> String {
    format!("{node} leads{}", term_suffix(" in term", term))
}

/// The words and the term, or nothing if the term is unknown.
pub(crate) fn term_suffix(words: &str, term: u64) -> String {
    if term == 0 {
        String::new()
    } else {
        format!("{words} {term}")
    }
}

/// How often the run had each situation that its workload depends on.
pub(crate) fn situations(coverage: &perjury_workloads::Coverage) -> Option<String> {
    let all = coverage.situations.iter();
    let counts =
        Vec::from_iter(all.map(|(name, number)| format!("{}: {}", sanitize(name, 80), count(*number))));
    (!counts.is_empty()).then(|| counts.join(", "))
}

/// What the run checked less of than its options suggest, one sentence each.
pub(crate) fn limitations(coverage: &perjury_workloads::Coverage) -> impl Iterator<Item = String> {
    let rejected = coverage.rejected_by_ok.iter().map(|(number, example)| {
        format!(
            "`ok` rejected {} without an error, whose results are not checked, such as: {}",
            plural(*number, "response"),
            sanitize(example, 400)
        )
    });
    coverage
        .reduced_load
        .map(|load| load.to_string())
        .into_iter()
        .chain(rejected)
}

/// `3 failovers observed; the longest fault lasted 16.2 s`, for an external cluster.
pub(crate) fn failovers(coverage: &perjury_workloads::Coverage) -> Option<String> {
    let seen = coverage.failovers?;
    let observed = match seen.observed {
        0 if !seen.leader_known => "failovers cannot be observed without `leader` under [node]".to_owned(),
        count => format!("{} observed", plural(count, "failover")),
    };
    Some(format!(
        "{observed}; a minority was isolated or stopped for up to {}",
        duration(seen.longest_fault_ns)
    ))
}

/// `kill n2 at 3.120 s`.
pub(crate) fn describe_timed_fault(fault: &perjury_verdict::FaultRecord, max_chars: usize) -> String {
    let at = format_moment(fault.injected_at.unwrap_or_default());
    format!("{} at {at}", describe_fault(fault, max_chars))
}

/// A text with `#` for each word that has a digit.
pub(crate) fn mask_numbers(text: &str) -> String {
    let mut masked = String::new();
    for piece in text.split_inclusive(|one: char| !one.is_alphanumeric()) {
        match piece.bytes().any(|byte| byte.is_ascii_digit()) {
            true => masked.extend(["#", piece.trim_start_matches(char::is_alphanumeric)]),
            false => masked += piece,
        }
    }
    masked
}

/// `every node recovered within 2 s after the last fault was healed, and a write succeeded`.
pub(crate) fn recovery(evidence: &crate::Evidence) -> Option<String> {
    let recovery = evidence
        .verdict
        .as_ref()?
        .recovery
        .as_ref()
        .filter(|recovery| recovery.complete())?;
    let nodes: Vec<String> = recovery.nodes.keys().map(ToString::to_string).collect();
    let who = match nodes.len() < usize::from(evidence.test.nodes) {
        true => join_with_and(&nodes),
        false => "every node".to_owned(),
    };
    let slowest = duration(recovery.slowest_ns()?);
    let write = match recovery.accepted_write {
        true if recovery.is_write_unread => ", and a write succeeded, whose effect was not checked",
        true => ", and a write succeeded",
        false => "",
    };
    Some(match evidence.faults.is_empty() {
        true => format!("{who} responded within {slowest} after the main phase{write}"),
        false => format!("{who} recovered within {slowest} after the last fault was healed{write}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_formatted_for_humans() {
        for (number, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(count(number), text);
        }
        for (ns, text) in [
            (12, "12 ns"),
            (850_000, "850 µs"),
            (3_140_000, "3.1 ms"),
            (412_000_000, "412 ms"),
            (1_204_000_000, "1.20 s"),
            (30_040_000_000, "30.0 s"),
            (125_000_000_000, "2 min 5 s"),
        ] {
            assert_eq!(duration(ns), text);
        }
        assert_eq!(join_with_and(&["a", "b", "c"]), "a, b and c");
    }
}
