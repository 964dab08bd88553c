//! Allows for recorders of events that report an absent key as an error or as `""`.

use super::Interpretation;
use crate::anomaly::Classified;
use crate::formats::{FileFormat, reports_absent_key};
use crate::history::access::{elements_of, is_ok};
use crate::history::{Function, Operation, Outcome, Value};
use crate::models::{ModelName, NilRead};
use crate::recorded::mark_unknown;
use crate::verdict::Verdict;
use crate::words::sanitize;

fn is_empty_string(value: &Value) -> bool {
    matches!(value, Value::Text(text) if text.is_empty())
}

impl Interpretation<'_> {
    /// Qualifies a finding that depends on such reads, unless the file says how it records an absent key.
    pub(super) fn allow_for_absent_keys(&self, finding: Classified) -> Classified {
        let other = match finding.verdict {
            _ if self.reading.nil_read.is_some() => None,
            Verdict::Valid => self.check_failed_reads(),
            Verdict::Invalid => self.excuse_empty_strings(&finding),
            Verdict::Unknown => None,
        };
        other.unwrap_or(finding)
    }

    /// Checks the history in which these reads found nothing.
    fn check_as_absent(&self, is_miss: impl Fn(&Operation) -> bool, nil_read: NilRead) -> Classified {
        let has_deletes = self.has_deletes();
        let initial = self.model_options(nil_read).initial.filter(|_| !has_deletes);
        let mut history = self.history.clone();
        for read in history.operations.iter_mut().filter(|one| is_miss(one)) {
            read.completion.outcome = Outcome::Ok;
            read.completion.value = initial.clone().unwrap_or_default();
        }
        let history = &history;
        Interpretation { history, ..*self }.check_by_model(nil_read)
    }

    fn has_deletes(&self) -> bool {
        self.history
            .operations
            .iter()
            .any(|one| one.f == Function::Delete)
    }

    fn check_failed_reads(&self) -> Option<Classified> {
        let is_miss = |one: &Operation| {
            one.f == Function::Read
                && !is_ok(one)
                && one.completion.at.is_some()
                && one.completion.error.as_deref().is_some_and(reports_absent_key)
        };
        if self.question.nil_read == Some(NilRead::Unknown) {
            return None;
        }
        let first = self.history.operations.iter().find(|one| is_miss(one))?;
        let strict = self.check_as_absent(is_miss, NilRead::Absent);
        let consequence = match strict.verdict {
            Verdict::Valid => return None,
            _ if self.question.nil_read.is_some() => return Some(strict),
            Verdict::Invalid => "this is a violation",
            Verdict::Unknown => "it is undecided",
        };
        let reason = format!(
            "the history is valid without the reads that have an error such as {:?}. Pass --nil-read absent or \
             --nil-read unknown. If their keys were absent, {consequence}: {}",
            sanitize(first.completion.error.as_deref()?, 60),
            strict
                .sentence
                .trim_start_matches("Verdict unknown: ")
                .trim_end_matches('.')
        );
        Some(mark_unknown(strict.finding, &reason).into())
    }

    fn excuse_empty_strings(&self, finding: &Classified) -> Option<Classified> {
        use ModelName::{CasRegister, KeyValue, Register, VersionedRegister};
        let is_read = |one: &Operation| one.f == Function::Read && is_ok(one);
        let is_miss = |one: &Operation| is_read(one) && is_empty_string(&one.completion.value);
        let shows_other_meaning = |one: &Operation| match one.f {
            Function::Write => is_empty_string(&one.argument),
            Function::Cas => elements_of(&one.argument).last().is_some_and(is_empty_string),
            _ => is_read(one) && one.completion.value == Value::Nil,
        };
        let operations = &self.history.operations;
        let applies = matches!(self.model, CasRegister | KeyValue | Register | VersionedRegister)
            && self
                .reading
                .format
                .is_some_and(|format| format != FileFormat::Operations)
            && self.model_options(NilRead::Absent).initial.is_none()
            && operations.iter().any(is_miss)
            && !operations.iter().any(shows_other_meaning);
        if !applies || self.check_as_absent(is_miss, NilRead::Absent).verdict == Verdict::Invalid {
            return None;
        }
        let advice = if self.has_deletes() {
            "record it as null"
        } else {
            "pass --initial '\"\"'"
        };
        let reason = format!(
            "reads return \"\", which was never written. If that stands for an absent key, {advice}. If not, pass \
             --initial null for this violation: {}",
            finding.sentence.trim_end_matches('.')
        );
        Some(mark_unknown(finding.finding.clone(), &reason).into())
    }
}
