//! Builds the findings of checkers that need no search.

use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::words::describe_operation;
use perjury_checker::{Finding, History, Operation, Verdict, Witness};

/// The most counterexamples that a finding has.
pub(crate) const MAX_WITNESSES: usize = 10;

/// A counterexample whose last operation is the one that is wrong.
pub(crate) fn witness(evidence: &[&Operation], conclusion: String) -> Witness {
    let mut operations: Vec<Operation> = evidence.iter().copied().cloned().collect();
    operations.sort_by_key(|operation| operation.id);
    operations.dedup_by_key(|operation| operation.id);
    Witness {
        key: operations.first().and_then(|operation| operation.key.clone()),
        culprit: evidence.last().map(|operation| operation.id),
        story: operations
            .iter()
            .map(describe_operation)
            .chain([conclusion])
            .collect(),
        operations,
        orders: Vec::new(),
    }
}

/// A violation, with the first counterexample's conclusion as its sentence; `otherwise` if there is none.
pub(crate) fn finding(
    history: &History,
    property: &str,
    mut witnesses: Vec<(AnomalyKind, Witness)>,
    otherwise: (Verdict, String),
) -> Classified {
    witnesses.truncate(MAX_WITNESSES);
    let (kinds, witnesses): (Vec<_>, Vec<_>) = witnesses.into_iter().unzip();
    let (verdict, sentence) = match witnesses.first().and_then(|witness| witness.story.last()) {
        Some(conclusion) => (Verdict::Invalid, conclusion.clone()),
        None => otherwise,
    };
    let finding = Finding::new(property, verdict, sentence, "one pass over each key");
    Classified::new(
        finding.with_evidence(history.operations.len() as u64, witnesses),
        kinds,
    )
}

/// `1 message`, `2 messages`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
