//! The one sentence that says what a run came to.

use perjury_checker::{Finding, Verdict, Witness};

use crate::breach::INVARIANTS;
use crate::evidence::Evidence;
use crate::loss::Loss;
use crate::record::{RunOutcome, SystemFailure, VerdictRecord};
use crate::witness::{breach_of, culprit};
use crate::words;

/// The property that replies follow the protocol.
pub const PROTOCOL: &str = "protocol";

/// Characters of a headline.
pub(crate) const MAX_HEADLINE_CHARS: usize = 1_000;

/// Characters of a fault in a headline: a partition in which each of seven nodes hears others fits.
const MAX_FAULT_CHARS: usize = 220;

/// How a run presents itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Badge {
    Valid,
    Invalid,
    Unknown,
    Broken,
}

impl Badge {
    pub(crate) fn of(evidence: &Evidence) -> Self {
        match evidence.verdict.as_ref().map(|verdict| verdict.outcome) {
            Some(RunOutcome::Valid) => Badge::Valid,
            Some(RunOutcome::Invalid) => Badge::Invalid,
            Some(RunOutcome::Unknown | RunOutcome::Interrupted) => Badge::Unknown,
            Some(RunOutcome::HarnessFailed) | None => Badge::Broken,
        }
    }

    /// The word for style sheets.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Badge::Valid => "valid",
            Badge::Invalid => "invalid",
            Badge::Unknown => "unknown",
            Badge::Broken => "broken",
        }
    }

    /// A mark that means the same without colour.
    pub(crate) fn mark(self) -> &'static str {
        match self {
            Badge::Valid => "✓",
            Badge::Invalid => "✗",
            Badge::Unknown => "?",
            Badge::Broken => "!",
        }
    }
}

/// The mark of a verdict.
pub(crate) fn mark(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "✓",
        Verdict::Invalid => "✗",
        Verdict::Unknown => "?",
    }
}

/// The word that stands above everything: `INVALID`.
pub(crate) fn word(evidence: &Evidence) -> &'static str {
    evidence
        .verdict
        .as_ref()
        .map_or("no verdict", |verdict| verdict.outcome.word())
}

/// The sentence: what lied, what is missing, or what is broken.
pub(crate) fn sentence(evidence: &Evidence) -> String {
    let Some(verdict) = &evidence.verdict else {
        return "The control node died before it reached a verdict; the history up to then is kept."
            .to_owned();
    };
    match verdict.outcome {
        RunOutcome::Valid => describe_valid(evidence, verdict),
        RunOutcome::Invalid => verdict.violation().map_or_else(
            || describe_system_failure(verdict),
            |finding| match evidence.test.claim().filter(|_| seen_by_clients(finding)) {
                Some(claim) => format!("{} Refuted: {claim}.", describe_accusation(finding)),
                None => describe_accusation(finding),
            },
        ),
        RunOutcome::Unknown => describe_undecided(verdict),
        RunOutcome::HarnessFailed => verdict.troubles.first().map_or_else(
            || "The harness failed.".to_owned(),
            |trouble| match is_summed_up(trouble) {
                true => words::first_line(trouble),
                false => words::join_lines(trouble, MAX_HEADLINE_CHARS),
            },
        ),
        RunOutcome::Interrupted => "Interrupted before anything was proven.".to_owned(),
    }
}

/// Whether a violation is one that clients saw, and not only the nodes themselves.
pub(crate) fn seen_by_clients(finding: &Finding) -> bool {
    finding.witnesses.is_empty()
        || finding
            .witnesses
            .iter()
            .any(|witness| !witness.operations.is_empty())
}

fn describe_valid(evidence: &Evidence, verdict: &VerdictRecord) -> String {
    if let Some(agreement) = &evidence.agreement {
        return format!("All loyal generals agreed in {}.", agreement.tried.describe());
    }
    let (invariants, properties): (Vec<_>, Vec<_>) = verdict
        .findings
        .iter()
        .map(|finding| finding.property.as_str())
        .partition(|property| *property == INVARIANTS);
    let bit: u64 = verdict
        .coverage
        .faults
        .values()
        .map(|fault_counts| fault_counts.bit)
        .sum();
    let under = if verdict.is_check_only() {
        "checked".to_owned()
    } else if !evidence.test.traitors.is_empty() {
        let traitors = words::plural(evidence.test.traitors.len() as u64, "traitor");
        format!(
            "with {traitors} and {} that took effect",
            words::plural(bit, "other fault")
        )
    } else if evidence.faults.is_empty() {
        "without faults".to_owned()
    } else {
        format!("during {} that took effect", words::plural(bit, "fault"))
    };
    format!(
        "{} {} {under}: no violation{}{}.",
        words::count(evidence.history.operations.len() as u64),
        if evidence.history.operations.len() == 1 {
            "operation"
        } else {
            "operations"
        },
        if properties.is_empty() {
            String::new()
        } else {
            format!(" of {}", words::join_with_and(&properties))
        },
        if invariants.is_empty() {
            ""
        } else {
            ", and no protocol invariant was broken"
        },
    )
}

/// A finding's accusation, in the checker's words.
fn describe_accusation(finding: &Finding) -> String {
    words::sanitize(&finding.sentence, MAX_HEADLINE_CHARS)
}

/// Whether the headline is this finding's sentence, so that it need not be said again.
pub(crate) fn is_above(finding: &Finding, verdict: &VerdictRecord) -> bool {
    let above = match verdict.outcome {
        RunOutcome::Invalid => verdict.violation(),
        RunOutcome::Unknown => open_question(verdict),
        RunOutcome::Valid | RunOutcome::HarnessFailed | RunOutcome::Interrupted => None,
    };
    above.is_some_and(|above| std::ptr::eq(above, finding))
}

/// Whether the headline is the first thing that the coverage misses.
pub(crate) fn missing_is_above(verdict: &VerdictRecord) -> bool {
    verdict.outcome == RunOutcome::Unknown && open_question(verdict).is_none()
}

/// The basis of a violation whose accusation stands above: `proven by 3 operations on k0`.
pub(crate) fn describe_proof(finding: &Finding) -> String {
    match finding.witnesses.first() {
        Some(witness) if !witness.operations.is_empty() => {
            let key = witness
                .key
                .as_deref()
                .map(|key| format!(" on {}", words::sanitize(key, 60)))
                .unwrap_or_default();
            let count = words::plural(witness.operations.len() as u64, "operation");
            format!("proven by {count}{key}")
        }
        Some(_) => "proven by what the nodes recorded".to_owned(),
        None => "proven".to_owned(),
    }
}

/// `9 more witnesses are`: those that the finding keeps besides the first. A checker keeps a few of all violations, whose
/// number only its sentence says.
pub(crate) fn more_witnesses(finding: &Finding) -> Option<String> {
    let more = finding.witnesses.len().saturating_sub(1) as u64;
    let are = if more == 1 { "is" } else { "are" };
    (more > 0).then(|| format!("{} {are}", words::plural(more, "more witness")))
}

/// The first property that was not decided. Unreadable replies come first, since they explain the others.
fn open_question(verdict: &VerdictRecord) -> Option<&Finding> {
    let undecided = verdict
        .findings
        .iter()
        .filter(|finding| finding.verdict == Verdict::Unknown);
    undecided.min_by_key(|finding| finding.property != PROTOCOL)
}

/// The circumstances of the lie, in one sentence: who answered, who led, what was broken.
pub(crate) fn describe_circumstances(evidence: &Evidence) -> Option<String> {
    let witness = evidence.verdict.as_ref()?.violation()?.witnesses.first()?;
    if let Some(loss) = describe_loss(evidence) {
        return Some(loss);
    }
    if let Some(level) = evidence
        .test
        .sql_isolation()
        .filter(|level| level != "SERIALIZABLE")
    {
        return Some(format!(
            "The test asked for {}, which promises less than SERIALIZABLE. An anomaly that the database's manual allows at \
             this level is documented behaviour, not a bug.",
            words::sanitize(&level, 40)
        ));
    }
    if evidence.test.is_recorded() {
        return None;
    }
    let Some(operation) = culprit(witness) else {
        return describe_surroundings(evidence, witness);
    };
    let at = operation
        .completion
        .at
        .map_or(operation.invoked.time, |moment| moment.time);
    let node = operation.completion.node.as_ref().or(operation.node.as_ref());
    let mut sentence = match node {
        Some(node) => format!(
            "{} answered at {}",
            words::sanitize(node, 40),
            words::format_moment(at)
        ),
        None => format!("Answered at {}", words::format_moment(at)),
    };
    if let Some((leader, term)) = evidence.leader_at(at) {
        let (since, term) = (evidence.leader_since(at), words::term_suffix(" of term", term));
        if node.is_some_and(|node| **node == leader.to_string()) {
            sentence.push_str(&format!(", as leader{term}"));
        } else {
            let after = words::duration(at - since);
            sentence.push_str(&format!(", {after} after {leader} became leader{term}"));
        }
    }
    if let Some(broken) = describe_active_faults(evidence, operation.invoked.time, at) {
        sentence.push_str(&format!("; {broken}"));
    }
    Some(with_full_stop(sentence))
}

/// When a lost element disappeared, and the faults in that interval. A recorded history has no faults to name.
pub(crate) fn describe_loss(evidence: &Evidence) -> Option<String> {
    let loss = Loss::of(evidence).filter(|_| !evidence.test.is_recorded())?;
    Some(loss.describe(evidence))
}

/// The sentence with a full stop, unless it ends already.
fn with_full_stop(mut sentence: String) -> String {
    if !sentence.ends_with(['…', '.']) {
        sentence.push('.');
    }
    sentence
}

/// The same for a witness that accuses no operation, but says when: who led, and what was broken.
fn describe_surroundings(evidence: &Evidence, witness: &Witness) -> Option<String> {
    let at = breach_of(witness, evidence.verdict.as_ref())?.at;
    let led = match evidence.leader_at(at) {
        Some((leader, term)) => format!(
            "{leader} was the leader{} at that time",
            words::term_suffix(" of term", term)
        ),
        None => "No node was known to lead at that time".to_owned(),
    };
    Some(match describe_active_faults(evidence, at, at) {
        Some(broken) => with_full_stop(format!("{led}; {broken}")),
        None => format!("{led}; no fault was active."),
    })
}

/// `active fault: partition {n1} | {n2,n3}`, the first few.
fn describe_active_faults(evidence: &Evidence, from: u64, to: u64) -> Option<String> {
    let traitors = evidence.test.traitors.iter();
    let active: Vec<_> = evidence
        .faults_during(from, to)
        .take(3)
        .map(|fault| words::describe_fault(fault, MAX_FAULT_CHARS))
        .chain(traitors.map(|(node, lie)| format!("traitor {node} ({lie})")))
        .collect();
    (!active.is_empty()).then(|| {
        let faults = if active.len() == 1 { "fault" } else { "faults" };
        format!("active {faults}: {}", words::join_with_and(&active))
    })
}

/// Whether the first line of a message says what happened, and does not just introduce the others, which quote a log.
pub(crate) fn is_summed_up(message: &str) -> bool {
    message.lines().next().is_some_and(|line| !line.ends_with(':'))
}

/// A failure without the log that it quotes.
pub(crate) fn describe_failure_briefly(failure: &SystemFailure) -> String {
    describe_failure(failure, &words::first_line(&failure.reason))
}

fn describe_system_failure(verdict: &VerdictRecord) -> String {
    let first = verdict.system_failures.first();
    let brief = first
        .filter(|failure| is_summed_up(&failure.reason))
        .map(describe_failure_briefly);
    let problem = brief.or_else(|| system_problems(verdict).into_iter().next());
    problem.map_or_else(
        || "A violation is proven.".to_owned(),
        |problem| with_full_stop(words::capitalize(&problem)),
    )
}

fn describe_failure(failure: &SystemFailure, reason: &str) -> String {
    let reason = words::join_lines(reason, 1_000);
    match failure.node.map(|node| node.to_string()) {
        Some(node) if !reason.starts_with(&node) => {
            format!("{node} at {}: {reason}", words::format_moment(failure.at))
        }
        _ => reason,
    }
}

/// The system's failures, a sentence each, whatever the history proves.
pub(crate) fn system_problems(verdict: &VerdictRecord) -> Vec<String> {
    let mut problems: Vec<String> = verdict
        .system_failures
        .iter()
        .map(|failure| describe_failure(failure, &failure.reason))
        .collect();
    // Who records that nodes did not recover as a failure has said which.
    if let Some(recovery) = verdict.recovery.as_ref().filter(|recovery| !recovery.complete())
        && verdict.system_failures.is_empty()
    {
        let late: Vec<String> = recovery
            .nodes
            .iter()
            .filter(|(_, after)| after.is_none_or(|after| after > recovery.limit_ns))
            .map(|(node, _)| node.to_string())
            .collect();
        problems.push(format!(
            "{} did not serve again within {} of the last heal",
            words::join_with_and(&late),
            words::duration(recovery.limit_ns)
        ));
    }
    problems
}

fn describe_undecided(verdict: &VerdictRecord) -> String {
    if let Some(finding) = open_question(verdict) {
        return words::sanitize(&finding.sentence, MAX_HEADLINE_CHARS);
    }
    match verdict.coverage.missing.first() {
        Some(missing) => format!(
            "Coverage was too low for a verdict: {}",
            words::sanitize(missing, MAX_HEADLINE_CHARS)
        ),
        None if verdict.findings.is_empty() => "Nothing was judged.".to_owned(),
        None => "Undecided.".to_owned(),
    }
}
