//! Checks a system whose power failures may lose the latest writes, but must leave a prefix of them.
//!
//! A write that is read after a power failure has survived it, and so must every write that completed before that one began.
//! The other operations before the failure become indeterminate, and the workload's own checkers decide. They also check the
//! history up to each failure, so that those operations still have to be consistent with each other.
//!
//! In a cluster, writes that one failure lost can return after the next, from a node that had not synced the truncation of its
//! log. A read there is therefore evidence only until the next failure.

mod accesses;
mod holes;
mod survivors;

use perjury_core::anomaly::Classified;
use perjury_core::history::access::is_served;
use perjury_core::history::final_phase::Mark;
use perjury_core::{Completion, Event, Finding, History, Operation, Options, Outcome, Verdict};

use crate::common::is_ok;
use crate::updates::is_write;
use crate::workload::Workload;
use survivors::Miss;
pub use survivors::Survivors;

/// The function of the nemesis event that permits a loss on a single node, which is down at that time. If it has a
/// version, the operations that had completed by the event with that index must survive.
pub const POWER_FAILURE: &str = "latest-writes-may-be-lost";

/// The same for a system of several nodes, which are all down.
pub const CLUSTER_POWER_FAILURE: &str = "latest-writes-may-be-lost-in-cluster";

/// The error of an operation whose client crashed with the cluster, so that it cannot take effect later.
pub const CRASHED: &str = "crashed-with-cluster";

const PROPERTY: &str = "prefix durability";

/// The properties that are undecided in a history without final reads.
const NEED_FINAL_READS: [&str; 3] = ["set", "durability", "convergence"];

/// The workload's findings about a history, apart from the losses that its [`power_failures`] permit.
pub fn check(workload: &dyn Workload, history: &History, options: &Options) -> Vec<Classified> {
    let finding = |verdict, sentence: String| {
        let finding = Finding::new(PROPERTY, verdict, sentence, String::new());
        Classified::from(finding.with_evidence(history.operations.len() as u64, Vec::new()))
    };
    if power_failures(history).next().is_none() {
        return workload.check(history, options);
    }
    let mut survivors = Survivors::of(history);
    if !workload.detects_holes() || survivors.has_repeated_values() {
        let sentence =
            "Not checked: with this workload and guarantee, a permitted loss looks like any other.";
        return vec![finding(Verdict::Unknown, sentence.to_owned())];
    }
    let unexplained = survivors.infer_deletes(&history.operations);
    let mut findings = check_each_period(workload, history, &survivors, unexplained, options);
    if findings.iter().map(|finding| finding.verdict).max() == Some(Verdict::Valid) {
        let writes = history
            .operations
            .iter()
            .filter(|one| is_ok(one) && is_write(&one.f, &one.argument));
        let sentence = format!(
            "Each power failure left a prefix of the writes. Acknowledged writes that may be lost, and count as indeterminate: {} of {}.",
            writes
                .clone()
                .filter(|write| !survivors.is_kept(write, u64::MAX))
                .count(),
            writes.count()
        );
        findings.push(finding(Verdict::Valid, sentence));
    }
    findings
}

/// The events of a history that permit a loss.
pub fn power_failures(history: &History) -> impl Iterator<Item = &Event> {
    history.faults.iter().filter(|event| permits_loss(event))
}

/// Whether an event is a [`POWER_FAILURE`] or a [`CLUSTER_POWER_FAILURE`].
pub fn permits_loss(event: &Event) -> bool {
    matches!(event.f.name(), POWER_FAILURE | CLUSTER_POWER_FAILURE)
}

/// Checks the history up to each power failure, and then all of it. Stops at the first violation, and adds its hole.
fn check_each_period(
    workload: &dyn Workload,
    history: &History,
    survivors: &Survivors,
    unexplained: Option<Miss<'_>>,
    options: &Options,
) -> Vec<Classified> {
    let mut undecided = Vec::new();
    for failure in power_failures(history) {
        let (so_far, mut known_so_far);
        let (history, survivors, unexplained) = if survivors.is_cluster {
            so_far = weaken(history, &Survivors::default(), failure.index);
            known_so_far = Survivors::of(&so_far);
            let unexplained = known_so_far.infer_deletes(&so_far.operations);
            (&so_far, &known_so_far, unexplained)
        } else {
            (history, survivors, None)
        };
        let mut part = weaken(history, survivors, failure.index);
        if !part.operations.iter().any(is_ok) {
            continue;
        }
        part.faults.push(Event {
            f: Mark::CutShort.name().into(),
            ..failure.clone()
        });
        let mut findings = workload.check(&part, options);
        if let Some(hole) = holes::find(history, survivors, &findings, unexplained) {
            findings.insert(0, hole);
        }
        if findings.iter().any(|one| one.verdict == Verdict::Invalid) {
            findings.retain(|one| one.verdict == Verdict::Invalid);
            return findings;
        }
        let is_expected =
            |property: &str| NEED_FINAL_READS.contains(&property) && options.budget.interruption().is_none();
        findings.retain(|one| one.verdict == Verdict::Unknown && !is_expected(&one.property));
        undecided.extend(findings);
    }
    let mut findings = workload.check(&weaken(history, survivors, u64::MAX), options);
    for finding in findings.iter_mut().filter(|one| one.verdict == Verdict::Valid) {
        if let Some(earlier) = undecided.iter().find(|one| one.property == finding.property) {
            finding.clone_from(earlier);
        }
    }
    if let Some(hole) = holes::find(history, survivors, &findings, unexplained) {
        findings.insert(0, hole);
    }
    findings
}

/// The history before the event `until`, without the results that a power failure may have undone.
fn weaken(history: &History, survivors: &Survivors, until: u64) -> History {
    let weaken =
        |operation: &Operation| match operation.returned() < until && survivors.is_kept(operation, until) {
            true => operation.clone(),
            false => without_result(operation),
        };
    let operations = history
        .operations
        .iter()
        .take_while(|one| one.invoked.index < until);
    let faults = history.faults.iter().filter(|event| event.index < until);
    History {
        operations: operations.map(weaken).collect(),
        faults: faults.cloned().collect(),
    }
}

/// An operation whose result a crash may have undone.
pub fn without_result(operation: &Operation) -> Operation {
    if !is_served(operation) {
        return operation.clone();
    }
    let completion = &operation.completion;
    let completion = Completion {
        outcome: if is_ok(operation) {
            Outcome::Info
        } else {
            Outcome::Fail
        },
        at: completion.at,
        value: operation.argument.clone(),
        error: Some("a power failure may have undone it".into()),
        node: completion.node.clone(),
        ..Completion::pending()
    };
    Operation {
        completion,
        ..operation.clone()
    }
}
