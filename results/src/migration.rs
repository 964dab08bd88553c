//! In-memory migration of runs that were stored by earlier versions.

use crate::breach::{BreachRecord, TracedStep};
use crate::verdict::VerdictRecord;

/// The first release stored a breach only as sentences: `3.210 s  n2: …` for a step, `At 3.214 s …` for the breach.
pub(crate) fn add_breach(mut verdict: VerdictRecord) -> VerdictRecord {
    let recovered = || {
        verdict.findings.iter().find_map(|finding| {
            let witness = finding
                .witnesses
                .first()
                .filter(|witness| witness.operations.is_empty())?;
            let steps: Vec<TracedStep> = witness.story.iter().filter_map(|line| parse_step(line)).collect();
            let stated = || parse_seconds(finding.sentence.strip_prefix("At ")?.split_once(" s")?.0);
            Some(BreachRecord {
                property: finding.property.clone(),
                at: stated().or(steps.last().map(|step| step.at))?,
                steps,
            })
        })
    };
    verdict.breach = verdict.breach.take().or_else(recovered);
    verdict
}

fn parse_step(line: &str) -> Option<TracedStep> {
    let (time, text) = line.split_once(" s  ")?;
    let (at, text) = (parse_seconds(time)?, text.to_owned());
    Some(TracedStep { at, text })
}

fn parse_seconds(text: &str) -> Option<u64> {
    let seconds: f64 = text.parse().ok()?;
    // A year is more than any run takes, and far from where rounding would matter.
    (0.0..3.2e7)
        .contains(&seconds)
        .then_some((seconds * 1e9).round() as u64)
}

/// Earlier versions numbered the leaders of external systems, and stored the numbers as terms.
pub(crate) fn forget_terms(notices: &mut [perjury_runner::Notice]) {
    for notice in notices {
        if let perjury_runner::Notice::View { view, .. } = notice {
            view.leader = view.leader.map(|(node, _)| (node, 0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_only_taken_for_a_step_if_it_begins_with_a_time() {
        let line = "3.210 s  n2: became leader (term 4)";
        assert_eq!(parse_step(line).expect("a step").to_string(), line);
        for other in [
            "Process 8 (0.98 s  on)",
            "NaN s  n1",
            "-1 s  n1",
            "1e300 s  n1",
            "",
        ] {
            assert_eq!(parse_step(other), None, "{other}");
        }
    }
}
