//! Describes a run's longest outage, and the failovers that did not happen.

use perjury_verdict::Outage;

use crate::evidence::Evidence;
use crate::words;

const MAX_FAULT_CHARS: usize = 220;

/// The sentence about the longest outage, if writes were attempted.
pub(crate) fn describe_outage(evidence: &Evidence) -> Option<String> {
    let outage = evidence.verdict.as_ref()?.availability.longest_outage?;
    Some(format!(
        "the longest time without a successful write while a majority was connected was {}, from {} on",
        words::duration(outage.lasted_ns),
        words::format_moment(outage.at)
    ))
}

/// The end of a valid run's headline, if an outage took much of the run or was not expected.
pub(crate) fn describe_long_outage(evidence: &Evidence) -> Option<String> {
    let availability = &evidence.verdict.as_ref()?.availability;
    let long = availability
        .longest_outage
        .filter(|outage| outage.lasted_ns >= Outage::LONG_NS.max(evidence.end() / 4));
    let outage = availability.undeclared_outage.or(long)?;
    Some(format!(
        ", but an outage left no successful write for {}",
        words::duration(outage.lasted_ns)
    ))
}

/// How to fail on an outage that the system file does not limit: a sentence, and the line that it announces.
pub(crate) fn suggest_limit(evidence: &Evidence) -> Option<(&'static str, String)> {
    let outage = evidence.verdict.as_ref()?.availability.undeclared_outage?;
    Some((
        "to make such an outage a violation, add under [node]:",
        outage.limiting_line(),
    ))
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
    let hint = suggest_limit(evidence).map(|(sentence, line)| format!("{sentence} {line}"));
    outage
        .chain(describe_missed_failovers(evidence))
        .chain(hint)
        .collect()
}
