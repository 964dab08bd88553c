//! Responses that the system file or its driver could not interpret. The system did respond, so they are no violation, but
//! nothing in them was checked.

use std::collections::BTreeMap;

use perjury_runner::{Failure, FinishedTest};
use perjury_workloads::{Gap, GapKind, Guarantees, guarantees_of};

/// An odd response during a fault is tolerated: one for this many successes.
const SUCCESSES_PER_ERROR: u64 = 10;

/// Whether an operation's error says that a key of the system file could not be applied. Such errors begin with that key.
fn is_unreadable(error: &str) -> bool {
    let key = error.strip_prefix('`').and_then(|rest| rest.split_once('`'));
    key.is_some_and(|(_, rest)| rest.starts_with(": ") || rest.starts_with(" did not return "))
}

/// Turns such responses into gaps in the coverage: in the final reads, and if a messaging workload had many.
pub(super) fn add_gaps(finished: &mut FinishedTest, workload: &str) {
    let is_excused = |failure: &mut Failure| matches!(failure, Failure::FinalReadsFailed { error, .. } if is_unreadable(error));
    let excused = finished.failures.extract_if(.., is_excused);
    finished
        .coverage
        .add_gaps(excused.map(|failure| Gap::new(GapKind::UnreadableResponses, failure.to_string())));
    if guarantees_of(workload) != Guarantees::MESSAGING {
        return;
    }
    let mut errors: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
    for operation in &finished.history.operations {
        if let Some(error) = operation
            .completion
            .error
            .as_deref()
            .filter(|error| is_unreadable(error))
        {
            errors.entry(operation.f.name()).or_insert((0, error)).0 += 1;
        }
    }
    for (f, (count, first)) in errors {
        let successes = finished.coverage.functions.get(f).map_or(0, |counts| counts.ok);
        // Without any success, the minimum coverage has already named the error.
        if successes > 0 && count > successes / SUCCESSES_PER_ERROR + 1 {
            let gap = format!("{count} responses to {f} could not be interpreted: {first}");
            finished
                .coverage
                .add_gaps([Gap::new(GapKind::UnreadableResponses, gap)]);
        }
    }
}
