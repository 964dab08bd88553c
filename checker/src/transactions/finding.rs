//! The result of an analysis at one level: its sentence and its counterexamples.

use crate::history::{Operation, Outcome};
use crate::verdict::{Finding, Verdict, Witness};
use crate::words;

use super::analysis::{Analysis, MAX_WITNESSES};
use super::evidence::Evidence;
use super::isolation::IsolationLevel;
use super::levels::Level;

impl Analysis<'_> {
    /// The answer to whether the history has a level.
    pub fn finding(&self, level: Level) -> Finding {
        self.finding_at(level.into())
    }

    /// The same for any level.
    pub fn finding_at(&self, level: IsolationLevel) -> Finding {
        let frames = &self.transactions.frames;
        let (verdict, why_unknown) = if frames.iter().all(|frame| frame.outcome != Outcome::Ok) {
            (
                Verdict::Unknown,
                "the history has no transaction that succeeded".to_owned(),
            )
        } else {
            self.decide(level)
        };
        let evidence = if verdict == Verdict::Invalid {
            self.evidence_at(level)
        } else {
            Vec::new()
        };
        let mut sentence = match verdict {
            Verdict::Valid if level == IsolationLevel::STRICT_SERIALIZABLE => {
                "One transaction after the other, in real time, explains all that was read.".to_owned()
            }
            Verdict::Valid => format!(
                "The history is {level}; the strongest that holds: {}.",
                self.describe_strongest(level)
            ),
            Verdict::Unknown => format!("Not decided: {why_unknown}."),
            Verdict::Invalid if self.is_refuted_by_losses(level) => self.describe_losses(level, &evidence),
            Verdict::Invalid => {
                let found: Vec<_> = match self.searched_evidence(level) {
                    Some(searched) => vec![searched.phenomenon()],
                    None => self.anomalies_against(level).collect(),
                };
                let counted = found.into_iter().map(|one| match one.count {
                    1 => format!("{} ({})", one.anomaly.plain(), one.name()),
                    count => format!("{} ({}, {count} times)", one.anomaly.plain(), one.name()),
                });
                let counted = counted.collect::<Vec<_>>().join("; ");
                format!(
                    "Not {level}: {counted}. What still holds: {}.",
                    self.describe_strongest(level)
                )
            }
        };
        if !self.is_refuted_by_losses(level) {
            sentence += &self.losses.describe_tolerated();
        }
        let witnesses = evidence
            .iter()
            .take(MAX_WITNESSES)
            .map(|evidence| self.build_witness(evidence))
            .collect();
        Finding::new(
            level.name().to_owned(),
            verdict,
            sentence,
            "the graph of dependencies",
        )
        .with_evidence(self.transactions.len() as u64, witnesses)
    }

    /// Names Adya's levels, and the others too if one of them was asked for.
    fn describe_strongest(&self, asked: IsolationLevel) -> String {
        let is_of_interest =
            |level: &IsolationLevel| level.as_level().is_some() || asked.as_level().is_none();
        let (held, undecided) = self.find_strongest(IsolationLevel::all().filter(is_of_interest), false);
        let names: Vec<&str> = held.iter().map(|level| level.name()).collect();
        match (names.join(" and "), undecided) {
            (names, false) if names.is_empty() => "no level".to_owned(),
            (names, true) if names.is_empty() => "no level that could be decided".to_owned(),
            (names, false) => names,
            (names, true) => format!("{names} (some other levels were not decided)"),
        }
    }

    fn describe_losses(&self, level: IsolationLevel, evidence: &[Evidence]) -> String {
        let lost = match self.losses.proven {
            1 => "a lost write (a committed append has disappeared)".to_owned(),
            count => format!("lost writes (at least {count} committed appends have disappeared)"),
        };
        let mut kinds = vec![lost];
        for other in evidence.iter().map(Evidence::phenomenon) {
            let kind = format!("{} ({})", other.anomaly.plain(), other.name());
            if !other.is_lost_write() && !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        let scope = if self.violates_durability() {
            " No isolation level allows a lost write."
        } else {
            ""
        };
        format!("Not {level}: {}.{scope}", kinds.join("; "))
    }

    fn build_witness(&self, evidence: &Evidence) -> Witness {
        // The read that proves a lost write is its last member.
        let culprit = evidence
            .members
            .last()
            .filter(|_| evidence.phenomenon().is_lost_write());
        let mut operations: Vec<Operation> = evidence
            .members
            .iter()
            .map(|member| self.transactions.to_operation(member.number))
            .collect();
        operations.sort_by_key(|operation| operation.id);
        let mut story = vec![format!("{}:", evidence.title())];
        let members = evidence
            .members
            .iter()
            .map(|member| format!("{} ({}) {}.", member.label, member.run, member.steps.join("; ")));
        story.extend(abridge_lines(members.collect(), "transactions"));
        let legs = evidence.legs.iter().filter(|_| !evidence.is_whole);
        let legs = legs.map(|leg| format!("{}.", words::capitalize(&leg.reason)));
        story.extend(abridge_lines(legs.collect(), "reasons"));
        story.push(format!("{}.", words::capitalize(&evidence.conclusion)));
        Witness {
            key: None,
            operations,
            culprit: culprit.map(|member| member.operation),
            story,
            orders: Vec::new(),
        }
    }
}

/// The first and the last of many lines.
fn abridge_lines(mut lines: Vec<String>, what: &str) -> Vec<String> {
    const FIRST: usize = 6;
    const LAST: usize = 2;
    if let Some(more) = lines.len().checked_sub(FIRST + LAST).filter(|more| *more > 1) {
        lines.splice(
            FIRST..FIRST + more,
            [format!("… {more} more {what} like these …")],
        );
    }
    lines
}
