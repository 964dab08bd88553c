//! The result of an analysis at one level: its sentence and its counterexamples.

use crate::history::{Operation, Outcome};
use crate::verdict::{Finding, Verdict, Witness};
use crate::words;

use super::analysis::{Analysis, MAX_WITNESSES};
use super::evidence::Evidence;
use super::levels::Level;

impl Analysis<'_> {
    /// The answer to whether the history has a level.
    pub fn finding(&self, level: Level) -> Finding {
        let idle = self
            .transactions
            .frames
            .iter()
            .all(|frame| frame.outcome != Outcome::Ok);
        let verdict = if idle {
            Verdict::Unknown
        } else {
            self.verdict(level)
        };
        let names = |levels: &[Level]| {
            levels
                .iter()
                .map(|level| level.name())
                .collect::<Vec<_>>()
                .join(" and ")
        };
        let strongest = match self.strongest() {
            held if held.is_empty() => "no level that could be decided".to_owned(),
            held => names(&held),
        };
        let evidence = if verdict == Verdict::Invalid {
            self.evidence(level)
        } else {
            Vec::new()
        };
        let mut sentence = match verdict {
            Verdict::Valid if level == Level::STRICT_SERIALIZABLE => {
                "One transaction after the other, in real time, explains all that was read.".to_owned()
            }
            Verdict::Valid => format!("The history is {level}; the strongest that holds: {strongest}."),
            Verdict::Unknown => match &self.fault {
                Some(fault) => format!("Not decided: {fault}."),
                None if idle => "Not decided: the history has no transaction that succeeded.".to_owned(),
                None => format!(
                    "Nothing refutes {level}, and no order was found that shows it; what holds: {strongest}."
                ),
            },
            Verdict::Invalid if self.losses.proven > 0 => self.describe_losses(level, &evidence),
            Verdict::Invalid => {
                let counted = self
                    .phenomena()
                    .into_iter()
                    .filter(|one| one.order <= level.order && level.forbids(one.anomaly, one.order));
                let counted = counted.map(|one| match one.count {
                    1 => format!("{} ({})", one.anomaly.plain(), one.name()),
                    count => format!("{} ({}, {count} times)", one.anomaly.plain(), one.name()),
                });
                let counted: Vec<String> = counted.collect();
                format!(
                    "Not {level}: {}. What still holds: {strongest}.",
                    counted.join("; ")
                )
            }
        };
        if self.losses.proven == 0 {
            sentence += &self.losses.describe_unconfirmed();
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

    fn describe_losses(&self, level: Level, evidence: &[Evidence]) -> String {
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
        format!(
            "Not {level}: {}. No isolation level allows a lost write.",
            kinds.join("; ")
        )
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
