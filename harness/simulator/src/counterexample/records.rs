//! Selects the log records of a user's protocol that a counterexample shows.

use perjury_runner::Failure;

use super::Sentence;
use crate::run::{Outcome, Violation};
use crate::world::{Topic, TranscriptLine};

const MAX_DURABLE: usize = 6;
const MAX_CRASHES: usize = 2;

/// Promotes the first record lost in each recent crash. The dependence graph misses these, since no event depends on a
/// lost record.
pub(super) fn promote_discarded(lines: &[TranscriptLine], causes: &mut Vec<usize>) {
    let is_discarded = |index: usize| lines[index].topic == Topic::Discarded;
    let earlier = (1..causes.iter().copied().max().unwrap_or(0)).rev();
    let first = Vec::from_iter(
        earlier
            .filter(|index| is_discarded(*index) && !is_discarded(index - 1))
            .take(MAX_CRASHES),
    );
    causes.retain(|index| !first.contains(index));
    let at = causes.len().min(3);
    causes.splice(at..at, first);
}

/// The last records that the failing node had on disk at the last cause, under a heading.
pub(super) fn of_failing_node(outcome: &Outcome, causes: &[usize]) -> Vec<Sentence> {
    let last = causes.iter().max();
    let lines = &outcome.transcript[..last.map_or(outcome.transcript.len(), |last| last + 1)];
    let node = match outcome.violations.first() {
        Some(Violation::System(Failure::DidNotRecover { nodes, .. })) => nodes.first().map(|(node, _)| *node),
        _ => last.map(|last| lines[*last].node),
    };
    let durable = Vec::from_iter(
        lines
            .iter()
            .filter(|line| Some(line.node) == node && line.topic == Topic::Durable),
    );
    let shown = &durable[durable.len().saturating_sub(MAX_DURABLE)..];
    let heading = shown.first().map(|first| Sentence {
        at_ns: first.at_ns,
        text: format!("── the last durable records of {} ──", first.node),
    });
    heading
        .into_iter()
        .chain(shown.iter().copied().map(Sentence::from))
        .collect()
}
