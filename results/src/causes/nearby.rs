//! Names the faults that may explain a violation, for the outputs that have no timeline.

use perjury_verdict::FaultRecord;

use crate::evidence::Evidence;
use crate::witness::{distance_from_cause, time_span, violation_of};
use crate::words;

const MAX_FAULTS: usize = 5;
const MAX_FAULT_CHARS: usize = 120;
const AFTERMATH_NS: u64 = 3_000_000_000;

/// The fault that ended shortly before a time, unless another was active then.
pub(crate) fn preceding_fault(evidence: &Evidence, at: u64) -> Option<&FaultRecord> {
    let recent = evidence.faults_during(at.saturating_sub(AFTERMATH_NS), at);
    recent
        .max_by_key(|fault| fault.healed_at.unwrap_or(u64::MAX))
        .filter(|fault| fault.healed_at.is_some_and(|end| end < at))
}

/// The faults during the first counterexample or at the first crash, as in the report's sequence of events. If there were none,
/// the last one before it.
pub(crate) fn describe(evidence: &Evidence) -> Option<String> {
    let verdict = evidence.verdict.as_ref()?;
    let witness = verdict.violation().and_then(|finding| finding.witnesses.first());
    let witness = witness
        .filter(|witness| !witness.operations.is_empty() || violation_of(witness, Some(verdict)).is_some());
    let (what, (from, to)) = match (witness, verdict.system_failures.first()) {
        (Some(witness), _) => ("counterexample", time_span(witness, Some(verdict))),
        (None, Some(failure)) if failure.at > 0 => ("failure", (failure.at, failure.at)),
        (None, Some(_)) => ("failure", (evidence.end(), evidence.end())),
        (None, None) => return None,
    };
    let mut faults: Vec<&FaultRecord> = evidence.faults_during(from, to).collect();
    if faults.is_empty() {
        let last = evidence
            .faults_during(0, from)
            .max_by_key(|fault| fault.healed_at)?;
        return Some(format!(
            "Last fault before the {what}: {}.",
            describe_period(last)
        ));
    }
    if let Some(witness) = witness {
        faults.sort_by_key(|fault| {
            let (start, end) = (
                fault.injected_at.unwrap_or_default(),
                fault.healed_at.unwrap_or(u64::MAX),
            );
            distance_from_cause(witness, Some(verdict), start, end)
        });
    }
    let omitted = faults.split_off(faults.len().min(MAX_FAULTS)).len();
    faults.sort_by_key(|fault| fault.injected_at);
    let mut named: Vec<String> = faults.iter().map(|fault| describe_period(fault)).collect();
    let noun = if named.len() == 1 { "Fault" } else { "Faults" };
    named.extend((omitted > 0).then(|| format!("{omitted} more")));
    let before = preceding_fault(evidence, from)
        .map(|fault| format!("Last fault before the {what}: {}. ", describe_period(fault)));
    Some(format!(
        "{}{noun} during the {what}: {}.",
        before.unwrap_or_default(),
        named.join("; ")
    ))
}

fn describe_period(fault: &FaultRecord) -> String {
    let healed = fault
        .healed_at
        .map(|at| format!(", healed at {}", words::format_moment(at)));
    words::describe_timed_fault(fault, MAX_FAULT_CHARS) + &healed.unwrap_or_default()
}
