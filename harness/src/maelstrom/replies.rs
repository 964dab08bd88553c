//! Findings about replies as such: whether they follow the protocol, and whether enough requests got one.

use perjury_checker::history::PRECONDITION_FAILED;
use perjury_checker::{Finding, History, Operation, Outcome, Verdict, Witness};

use super::dialect::MALFORMED;
use super::message::{codes, definite_error};

/// Reports the first malformed reply. Its content could not be judged, so the run cannot be valid.
pub fn check_protocol(history: &History) -> Option<Finding> {
    history.operations.iter().find_map(|operation| {
        let problem = operation.completion.error.as_deref()?.strip_prefix(MALFORMED)?;
        let sentence = format!(
            "The reply to {} could not be read: {problem}.",
            describe(operation)
        );
        Some(build_finding(history, "protocol", Verdict::Unknown, sentence))
    })
}

/// Checks that at least this share of operations was served. A comparison that differs is served too.
pub fn check_availability(history: &History, least: f64) -> Finding {
    let answers = [
        Some(PRECONDITION_FAILED),
        definite_error(codes::KEY_DOES_NOT_EXIST),
    ];
    let is_unserved = |operation: &&Operation| {
        let error = operation.completion.error.as_deref();
        // The runner ends open operations as unanswered when it is interrupted.
        operation.completion.outcome != Outcome::Ok
            && !answers.contains(&error)
            && error != Some("unanswered")
    };
    let unserved: Vec<&Operation> = history.operations.iter().filter(is_unserved).collect();
    let total = history.operations.len();
    let served = total - unserved.len();
    let sentence = format!("{served} of {total} operations were served; a share of {least} was asked for.");
    let mut finding = build_finding(history, "availability", Verdict::Valid, sentence);
    if let Some(&first) = unserved
        .first()
        .filter(|_| (served as f64 / total as f64) < least)
    {
        let error = first.completion.error.as_deref().unwrap_or("no answer");
        finding.verdict = Verdict::Invalid;
        finding.witnesses.push(Witness {
            key: first.key.clone(),
            operations: vec![first.clone()],
            culprit: Some(first.id),
            story: vec![format!(
                "The first that was not served is {}: {error}.",
                describe(first)
            )],
            orders: Vec::new(),
        });
    }
    finding
}

fn describe(operation: &Operation) -> String {
    let node = operation.completion.node.as_deref().unwrap_or("a node");
    format!("the {} of client {} at {node}", operation.f, operation.process)
}

/// A finding that was reached by counting, without a witness.
pub(super) fn build_finding(
    history: &History,
    property: &str,
    verdict: Verdict,
    sentence: String,
) -> Finding {
    Finding::new(property, verdict, sentence, "counted")
        .with_evidence(history.operations.len() as u64, Vec::new())
}
