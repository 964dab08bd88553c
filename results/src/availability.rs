//! Describes a run's longest outage, and the failovers that did not happen.

use crate::evidence::Evidence;
use crate::words;

const MAX_FAULT_CHARS: usize = 220;

const LONG_OUTAGE_NS: u64 = 5_000_000_000;

/// The sentence about the longest outage, if writes were attempted.
pub(crate) fn describe_outage(evidence: &Evidence) -> Option<String> {
    let outage = evidence.verdict.as_ref()?.availability.longest_outage?;
    Some(format!(
        "the longest time without a successful write while a majority was connected was {}, from {} on",
        words::duration(outage.lasted_ns),
        words::format_moment(outage.at)
    ))
}

/// The end of a valid run's headline, if an outage took much of the run.
pub(crate) fn describe_long_outage(evidence: &Evidence) -> Option<String> {
    let outage = evidence.verdict.as_ref()?.availability.longest_outage?;
    (outage.lasted_ns >= LONG_OUTAGE_NS.max(evidence.end() / 4)).then(|| {
        format!(
            ", but an outage left no successful write for {}",
            words::duration(outage.lasted_ns)
        )
    })
}

/// One sentence for each failover that did not happen.
pub(crate) fn describe_missed_failovers(evidence: &Evidence) -> Vec<String> {
    let missed = evidence
        .verdict
        .iter()
        .flat_map(|verdict| &verdict.availability.missed_failovers);
    let describe = missed.map(|missed| {
        let fault = evidence.faults.iter().find(|fault| fault.id == missed.fault);
        let cause = fault.map_or_else(
            || format!("fault {}", missed.fault),
            |fault| words::describe_timed_fault(fault, MAX_FAULT_CHARS),
        );
        format!(
            "no failover within {} of {cause}",
            words::duration(missed.waited_ns)
        )
    });
    describe.collect()
}

/// All of these sentences.
pub(crate) fn describe(evidence: &Evidence) -> Vec<String> {
    let outage = describe_outage(evidence).into_iter();
    outage.chain(describe_missed_failovers(evidence)).collect()
}
