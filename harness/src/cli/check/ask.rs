//! Decides when `check` asks about a file, and writes its mapping.

use perjury_checker::formats::{Matters, Notes, ReadContext, Reading};
use perjury_checker::history::{Function, PRECONDITION_FAILED};
use perjury_checker::mentions::annotate_operations;
use perjury_checker::{Operation, Outcome, Verdict};
use perjury_workloads::recorded::WorkloadModel;

use super::source::{CheckError, HistorySource};
use super::{CheckSettings, FileResult, mapping, printable, questionnaire, undecided};
use crate::cli::{CommandError, repeat};

/// Each comparison without an outcome that is tried both ways doubles the number of checks.
const MAX_COMPARISONS: usize = 3;

impl CheckSettings<'_> {
    /// Writes the mapping, if there are questions or the user wants it, and returns the advice to print.
    pub(super) fn ask(
        &self,
        source: &HistorySource,
        checked: &Result<FileResult, CheckError>,
        context: &ReadContext,
    ) -> Result<String, CommandError> {
        let problem = match checked {
            Ok(checked) => checked
                .findings
                .first()
                .filter(|one| {
                    checked.is_unchecked
                        || one.verdict == Verdict::Unknown && self.args.mapping.save_mapping.is_some()
                })
                .map(|one| &one.sentence),
            Err(CheckError::Format { error, .. }) => Some(&error.problem),
            Err(_) => return Ok(String::new()),
        };
        let survey = problem.and_then(|_| source.questions(&self.read_options, &self.memory));
        let scope = match survey {
            Some(_) => "all open questions",
            None => "only the first questions, since the input could not be read again",
        };
        let questions = problem.and_then(|problem| {
            let all = survey.unwrap_or_default();
            (!all.doubts.is_empty()
                || !context.choices.is_empty()
                || self.args.mapping.save_mapping.is_some())
            .then(|| questionnaire::render(problem, &all, context))
        });
        let text = self.mapping.to_toml(context, questions.as_deref());
        let mut advice = problem.map(|_| mapping::advice(context)).unwrap_or_default();
        let path = match &self.args.mapping.save_mapping {
            Some(file) => file.write(text.as_bytes()).map(|_| Ok(file.path().to_owned()))?,
            None if questions.is_some() => mapping::save_temporarily(&text),
            None => return Ok(advice),
        };
        advice += &match path.map(|path| printable(&path)) {
            Ok(path) if questions.is_none() => format!("\nmapping: {path}"),
            Ok(path) => format!(
                "\n\nmapping: {path}\nIt has {scope}. Answer them there, and add --mapping {}",
                repeat::shell_quote(&path)
            ),
            Err(error) => {
                format!("\n\nThe open questions were not written ({error}); add --save-mapping FILE")
            }
        };
        Ok(advice.trim_start().to_owned())
    }

    /// Asks instead of giving a verdict that an open question could change. The result then has no history, because a stored copy
    /// would lack the question.
    pub(super) fn settle_questions(
        &self,
        mut checked: FileResult,
        context: &mut ReadContext,
    ) -> Result<FileResult, CheckError> {
        // Each excuse adds to the earlier ones.
        let mut excused = None;
        for open in std::mem::take(&mut context.questions) {
            let matters = match open.matters {
                Matters::Always => true,
                Matters::IfValid => checked.findings.iter().all(|one| one.verdict == Verdict::Valid),
                Matters::IfInvalid => is_invalid(&checked),
                // The user's own models have neither sessions, versions nor compare-and-sets.
                Matters::IfExcusedBy(_) if self.own_model.is_some() || !is_invalid(&checked) => false,
                Matters::IfExcusedBy(change) => {
                    let other = excused.get_or_insert_with(|| checked.reading.clone());
                    other.history.operations.iter_mut().for_each(change);
                    !is_invalid(&self.check_reading(other.clone())?)
                        && !self.is_invalid_either_way(&checked, other)?
                }
            };
            if matters {
                context.choices = open.doubt.choices;
                return Ok(undecided(Default::default(), &open.doubt.problem));
            }
        }
        let [lines, in_order] = &context.lines;
        let lines = if self.args.in_order && !in_order.is_empty() {
            in_order
        } else {
            lines
        };
        for finding in checked
            .findings
            .iter_mut()
            .filter(|one| one.verdict == Verdict::Unknown)
        {
            let position = |id| Some(questionnaire::position(context, u32::into(*lines.get(id)?)));
            finding.sentence = annotate_operations(&finding.sentence, position);
        }
        Ok(checked)
    }

    /// Whether the violation remains however the comparisons in its counterexample went. `excused` has them as indeterminate, which
    /// would also allow one to match and have no effect.
    fn is_invalid_either_way(&self, checked: &FileResult, excused: &Reading) -> Result<bool, CheckError> {
        let witnesses = checked.findings.iter().flat_map(|one| one.witnesses.first());
        let shown = witnesses.flat_map(|witness| &witness.operations);
        let is_open = |one: &&Operation| {
            let weaker = excused.history.operations.get(one.id);
            one.f == Function::Cas
                && one.completion.outcome == Outcome::Ok
                && weaker.is_some_and(|weaker| weaker.completion.outcome == Outcome::Info)
        };
        let open = Vec::from_iter(shown.filter(is_open).take(MAX_COMPARISONS));
        for failed in 0..1 << open.len() {
            let mut other = excused.clone();
            for (bit, one) in open.iter().enumerate() {
                let completion = &mut other.history.operations[one.id].completion;
                (completion.outcome, completion.error) = match failed >> bit & 1 {
                    0 => (Outcome::Ok, None),
                    _ => (Outcome::Fail, Some(PRECONDITION_FAILED.into())),
                };
            }
            if open.is_empty() || !is_invalid(&self.check_reading(other)?) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn is_invalid(checked: &FileResult) -> bool {
    checked.findings.iter().any(|one| one.verdict == Verdict::Invalid)
}

/// A field that was not used may be a scan's limit or direction.
pub(super) fn doubt_unused_fields(checked: FileResult, notes: &Notes) -> FileResult {
    let is_accused =
        checked.read_as.model == Some(WorkloadModel::Scan.name()) && !checked.anomalies.is_empty();
    match notes.unused_fields.join(", ") {
        fields if is_accused && !fields.is_empty() => undecided(
            checked.reading,
            &format!(
                "the history is invalid unless an unused field ({fields}) limits its scans; pass --model scan if none does, or else add --field range.limit=NAME or --field range.descending=NAME"
            ),
        ),
        _ => checked,
    }
}
