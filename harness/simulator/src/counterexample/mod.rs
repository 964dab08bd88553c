//! Prints a run as a counterexample: the violation, its main causes, and then these in their context.

mod dependence;
mod proof;
mod records;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use perjury_runner::{Failure, Notice, Phase};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::registry;
use perjury_systems::replica::ConfigError;

use crate::datum::{in_words, spell_out};
use crate::run::{Outcome, RunOptions, Violation, run};
use crate::setup::Setup;
use crate::world::{Topic, TranscriptLine};
pub use proof::MAX_LOOKBACK;

/// The maximum number of violations that a short counterexample lists.
const MAX_VIOLATIONS: usize = 5;

/// The number of main causes, so that they fit into ten lines with the violation.
const MAIN_CAUSES: usize = 9;

/// The number of faults, and of milestones, that a short counterexample has room for.
const CONTEXT: usize = 8;

/// The maximum number of steps shown for one transaction.
const MAX_TRANSACTION_STEPS: usize = 20;

/// The maximum number of step kinds in the `omitted:` line.
const MAX_KINDS: usize = 5;

/// One line of a counterexample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sentence {
    /// When, in nanoseconds since the start.
    pub at_ns: u64,
    /// The text.
    pub text: String,
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>9.3} s  {}", self.at_ns as f64 / 1e9, self.text)
    }
}

impl From<&TranscriptLine> for Sentence {
    fn from(line: &TranscriptLine) -> Self {
        let (at_ns, text) = (line.at_ns, line.describe());
        Sentence { at_ns, text }
    }
}

/// Describes a run in at most `most` lines: the violation, its main causes, and then the whole run or as much context as
/// fits. Omitted steps are counted.
///
/// # Errors
/// If the setup cannot be run.
pub fn story(setup: &Setup, invariants: bool, most: usize) -> Result<Vec<Sentence>, ConfigError> {
    let options = RunOptions {
        invariants,
        notices: true,
        transcript: Some((0, u64::MAX)),
        ..RunOptions::default()
    };
    Ok(describe_run(setup, &run(setup, &options)?, most))
}

/// Like [`story`], from the outcome of a run with notices and a transcript.
pub fn describe_run(setup: &Setup, outcome: &Outcome, most: usize) -> Vec<Sentence> {
    let (lines, at_ns) = (&outcome.transcript, outcome.virtual_ns);
    let sentence = |text: String| Sentence { at_ns, text };
    let violations = outcome
        .violations
        .iter()
        .map(|violation| sentence(violation.to_string()));
    let mut others: Vec<Sentence> = violations.collect();
    if others.len() > MAX_VIOLATIONS.max(most / 4) {
        let text = format!("{} more violations", others.len() - MAX_VIOLATIONS);
        others.splice(MAX_VIOLATIONS.., [sentence(text)]);
    }
    let mut story: Vec<Sentence> = others.drain(..others.len().min(1)).collect();

    let invariant_violation = outcome.violations.iter().find_map(Violation::invariant_violation);
    let witness = match outcome.violations.first() {
        Some(Violation::History(finding)) if invariant_violation.is_none() => finding.witnesses.first(),
        _ => None,
    };
    let transaction =
        invariant_violation.and_then(|invariant_violation| invariant_violation.subject.as_deref());
    let mut causes = match (invariant_violation, witness) {
        (Some(invariant_violation), _) => explain(lines, invariant_violation),
        (None, Some(witness)) => proof::explain_witness(lines, witness),
        _ => match outcome.violations.first() {
            Some(Violation::System(Failure::NodeDied { reason, .. })) => {
                let death = lines.iter().position(|line| line.text == *reason);
                proof::explain_violation(&lines[..death.unwrap_or(0)], reason)
            }
            _ => Vec::new(),
        },
    };
    // Shrinking removes most duplicates, so the last ones that remain are likely to matter.
    let is_scripted = setup.script.is_some();
    if let Some(&last) = causes.iter().max().filter(|_| is_scripted) {
        let duplicates = (0..=last)
            .rev()
            .filter(|index| matches!(lines[*index].topic, Topic::Duplicate(_)));
        let duplicates: Vec<usize> = duplicates.take(2).collect();
        causes.retain(|index| !duplicates.contains(index));
        causes.splice(causes.len().min(2)..causes.len().min(2), duplicates);
    }
    records::promote_discarded(lines, &mut causes);
    let records = records::of_failing_node(outcome, &causes);
    story.extend(main_causes(lines, &causes));
    let has_causes = story.len() > 1;
    story.extend(others);

    // A heading and the count of omitted steps take a line each.
    let room = most.saturating_sub(story.len() + records.len() + 2);
    let mut events = faults_and_phases(outcome);
    let whole = [true, false]
        .into_iter()
        .map(|detailed| select_whole(lines, is_scripted, detailed));
    let whole = whole
        .into_iter()
        .find(|all| (is_scripted || most == usize::MAX) && all.len() + events.len() <= room);
    let heading = if whole.is_some() {
        "── the whole run ──"
    } else {
        "── in context ──"
    };
    let chosen = match (whole, transaction) {
        (Some(whole), _) => whole,
        (None, Some(transaction)) => {
            events.clear();
            let mut chosen = select_transaction(lines, transaction);
            chosen.extend(causes.into_iter().take(MAIN_CAUSES));
            chosen
        }
        (None, None) => {
            let until = causes.iter().max().map_or(at_ns, |last| lines[*last].at_ns);
            events.retain(|event| event.at_ns <= until && !(has_causes && event.text.starts_with('─')));
            events.drain(..events.len().saturating_sub(CONTEXT));
            let argument = witness.iter().flat_map(|witness| witness.story.clone());
            events.extend(argument.map(|text| Sentence { at_ns: until, text }));
            events.drain(..events.len().saturating_sub(room / 2));
            let ranked = if has_causes {
                causes
            } else {
                last_milestones(&setup.system, lines)
            };
            ranked.into_iter().take(room - events.len()).collect()
        }
    };
    events.extend(chosen.iter().map(|index| Sentence::from(&lines[*index])));
    // Stable, so that a fault precedes its effects.
    events.sort_by_key(|sentence| sentence.at_ns);
    if !events.iter().all(|event| story.contains(event)) {
        story.extend(has_causes.then(|| sentence(heading.to_owned())));
        story.extend(events);
    }
    story.extend(count_omitted(lines, &chosen).map(sentence));
    story.extend(records);
    story
}

/// Selects the steps that explain an invariant violation from the transcript up to it.
pub fn prove_violation(lines: &[TranscriptLine], invariant_violation: &InvariantViolation) -> Vec<Sentence> {
    main_causes(lines, &explain(lines, invariant_violation))
}

/// The lines that explain an invariant violation, the most important first.
fn explain(lines: &[TranscriptLine], violation: &InvariantViolation) -> Vec<usize> {
    let Some(transaction) = &violation.subject else {
        return proof::explain_violation(lines, &violation.what);
    };
    // An unfinished transaction is detected long after its last step, when the newest events belong to other transactions.
    let steps = select_transaction(lines, transaction);
    let end = steps.last().map_or(0, |last| last + 1);
    let ranked = proof::explain_violation(&lines[..end], &violation.what);
    let rank = |step: usize| {
        ranked
            .iter()
            .position(|index| lines[*index].event == lines[step].event)
    };
    let mut causes = Vec::from_iter(steps);
    causes.sort_by_key(|step| (rank(*step).unwrap_or(usize::MAX), Reverse(*step)));
    let is_about_it =
        |line: &TranscriptLine| line.data.as_ref().and_then(|data| data.field("tx")) == Some(transaction);
    causes.extend(
        ranked
            .iter()
            .filter(|index| lines[**index].topic != Topic::Step && is_about_it(&lines[**index])),
    );
    causes
}

/// The top-ranked lines, in time order.
fn main_causes(lines: &[TranscriptLine], ranked: &[usize]) -> Vec<Sentence> {
    let first: BTreeSet<usize> = ranked.iter().copied().take(MAIN_CAUSES).collect();
    first.iter().map(|index| Sentence::from(&lines[*index])).collect()
}

/// All steps and faults. A scripted run is short enough for its inputs too, and if `detailed`, for timers and lost messages.
fn select_whole(lines: &[TranscriptLine], is_scripted: bool, detailed: bool) -> BTreeSet<usize> {
    let mut started = BTreeSet::new();
    let mut first_start = None;
    let is_shown = |index: &usize| {
        let line = &lines[*index];
        if started.insert(line.node) {
            first_start = Some(line.event);
        }
        match line.topic {
            _ if first_start == Some(line.event) => detailed && line.topic == Topic::Step,
            Topic::Step | Topic::Fault | Topic::Started | Topic::Discarded => true,
            Topic::Received(_) | Topic::Duplicate(_) | Topic::Request | Topic::Response => is_scripted,
            Topic::Lost(_) | Topic::Work => is_scripted && detailed,
            Topic::Sent(_) | Topic::Synced | Topic::Durable => false,
        }
    };
    (0..lines.len()).filter(is_shown).collect()
}

/// The last milestones and the last faults of machines, for a violation that no single event causes.
fn last_milestones(system: &str, lines: &[TranscriptLine]) -> Vec<usize> {
    let milestones = registry::find_system(system).map_or(&[][..], |system| system.milestones);
    let is_milestone = |index: &usize| {
        lines[*index]
            .step()
            .is_some_and(|step| milestones.is_empty() || milestones.contains(&step.kind()))
    };
    let newest_first = (0..lines.len()).rev();
    let faults = newest_first
        .clone()
        .filter(|index| lines[*index].topic == Topic::Fault);
    newest_first
        .filter(is_milestone)
        .take(CONTEXT)
        .chain(faults.take(CONTEXT / 2))
        .collect()
}

/// A transaction's steps on all nodes, and the restarts that may have lost one. A long list loses its middle.
fn select_transaction(lines: &[TranscriptLine], transaction: &str) -> BTreeSet<usize> {
    // The nodes that took part in the transaction since they last started.
    let mut exposed = BTreeSet::new();
    let mut belongs = |line: &TranscriptLine| match line
        .narration
        .as_ref()
        .map(|narration| narration.subject.as_deref())
    {
        Some(Some(subject)) if subject == transaction => {
            exposed.insert(line.node);
            true
        }
        Some(None) => exposed.remove(&line.node),
        _ => false,
    };
    let mut places: Vec<usize> = (0..lines.len()).filter(|place| belongs(&lines[*place])).collect();
    if places.len() > MAX_TRANSACTION_STEPS {
        places.drain(MAX_TRANSACTION_STEPS / 2..places.len() - MAX_TRANSACTION_STEPS / 2);
    }
    places.into_iter().collect()
}

/// `omitted: 299 requested, 22 voted`.
fn count_omitted(lines: &[TranscriptLine], kept: &BTreeSet<usize>) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let omitted = (0..lines.len()).filter(|place| !kept.contains(place));
    for step in omitted.filter_map(|place| lines[place].step()) {
        *counts.entry(step.kind()).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts.into_iter().filter(|(kind, _)| !kind.is_empty()));
    counts.sort_by_key(|(_, count)| Reverse(*count));
    counts.truncate(MAX_KINDS);
    let steps = (0..lines.len()).filter(|index| !kept.contains(index) && lines[*index].topic == Topic::Step);
    let others = steps.count() - counts.iter().map(|(_, count)| count).sum::<usize>();
    counts.extend((others > 0).then_some(("others", others)));
    let parts: Vec<String> = counts
        .iter()
        .map(|(kind, count)| format!("{count} {}", spell_out(kind)))
        .collect();
    (!parts.is_empty()).then(|| format!("omitted: {}", parts.join(", ")))
}

/// The faults and phases that the runner reported, in order.
fn faults_and_phases(outcome: &Outcome) -> Vec<Sentence> {
    let mut sentences = Vec::new();
    for notice in &outcome.notices {
        if let Notice::Phase { phase, at } = notice
            && *phase > Phase::Start
        {
            let text = format!("── {} ──", in_words(phase));
            sentences.push(Sentence { at_ns: *at, text });
        }
    }
    for fault in &outcome.finished.faults {
        for (at, word) in [(fault.injected_at, "fault"), (fault.healed_at, "healed")] {
            let text = format!("{word}: {}", fault.description);
            sentences.extend(at.map(|at_ns| Sentence { at_ns, text }));
        }
    }
    sentences.sort_by_key(|sentence| sentence.at_ns);
    sentences
}
