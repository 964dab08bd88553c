//! Finds transactions that polled each other's messages. One of them has read before the other committed.

use std::collections::BTreeMap;

use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::words::{describe_operation, sanitize, short_value};
use perjury_checker::{History, Key, Operation, Value, Verdict, Witness};

use super::{POLL, SEND, polled_records};

/// Reader → writer → a message that the one polled from the other. Both are ids of transactions.
type Reads<'h> = BTreeMap<usize, BTreeMap<usize, (&'h Key, &'h Value)>>;

/// Makes the finding a violation if there is a cycle, unless it already is one. `steps` has the sends and polls of `history`,
/// each with a key and the id of its transaction.
pub(super) fn add_cycle(finding: &mut Classified, steps: &History, history: &History) {
    if finding.verdict != Verdict::Invalid
        && let Some((kind, witness)) = find_cycle(&without_acyclic(reads_of(steps)), history)
    {
        finding.verdict = Verdict::Invalid;
        finding.sentence = witness.story.last().cloned().unwrap_or_default();
        finding.witnesses = vec![witness];
        *finding = Classified::new(finding.finding.clone(), [kind]);
    }
}

fn reads_of(steps: &History) -> Reads<'_> {
    let named = |f: &'static str| {
        let steps = steps.operations.iter().filter(move |step| step.f.name() == f);
        steps.filter_map(|step| Some((step.key.as_ref()?, step)))
    };
    let writers: BTreeMap<_, _> = named(SEND)
        .map(|(key, send)| ((key, &send.argument), send.id))
        .collect();
    let mut reads = Reads::new();
    for (key, poll) in named(POLL) {
        for (_, message) in polled_records(poll, key) {
            if let Some(writer) = writers.get(&(key, message)) {
                reads.entry(poll.id).or_default().insert(*writer, (key, message));
            }
        }
    }
    reads
}

/// Removes readers until each has read from another that remains.
fn without_acyclic(mut reads: Reads<'_>) -> Reads<'_> {
    let mut before = usize::MAX;
    while reads.len() < before {
        before = reads.len();
        for reader in reads.keys().copied().collect::<Vec<_>>() {
            if !reads[&reader].keys().any(|writer| reads.contains_key(writer)) {
                reads.remove(&reader);
            }
        }
    }
    reads
}

fn find_cycle(reads: &Reads, history: &History) -> Option<(AnomalyKind, Witness)> {
    let mut path = vec![*reads.keys().next()?];
    let start = loop {
        let next = *reads[path.last()?]
            .keys()
            .find(|writer| reads.contains_key(*writer))?;
        match path.iter().position(|id| *id == next) {
            Some(start) => break start,
            None => path.push(next),
        }
    };
    let cycle = &path[start..];
    let members = history.operations.iter().filter(|one| cycle.contains(&one.id));
    let operations: Vec<Operation> = members.cloned().collect();
    let processes: BTreeMap<usize, u64> = operations.iter().map(|one| (one.id, one.process)).collect();
    let edges = cycle
        .iter()
        .zip(cycle.iter().cycle().skip(1))
        .map(|(reader, writer)| {
            let (key, message) = reads[reader][writer];
            format!(
                "The transaction of process {} polled message {} from {}, which that of process {} sent.",
                processes[reader],
                short_value(message),
                sanitize(key, 40),
                processes[writer]
            )
        });
    let (kind, conclusion) = match cycle.len() {
        1 => (
            AnomalyKind::FutureRead,
            "Read before commit: a transaction polled a message that it sent itself.".to_owned(),
        ),
        count => (
            AnomalyKind::G1c,
            format!("G1c: {count} transactions polled each other's messages in a cycle."),
        ),
    };
    let story = operations.iter().map(describe_operation).chain(edges);
    Some((
        kind,
        Witness {
            key: None,
            story: story.chain([conclusion]).collect(),
            operations,
            culprit: None,
            orders: Vec::new(),
        },
    ))
}
