//! The forms of the responses to a run's operations, and whether a violation holds however they are read.
//!
//! A system may report a rejection in a way that its system file does not describe, such as `"success": false` with the status
//! 200. No name or word is interpreted here.

mod groups;
mod readings;
mod suggestion;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use perjury_core::anomaly::Classified;
use perjury_core::{Finding, History, Operation, Outcome, Verdict};
use perjury_workloads::{Gap, GapKind};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::checked::Checked;
use readings::{Groups, Readings};

/// In a form, stands for the operation's result.
pub const DATA: &str = "…";

/// Stands for the value of a field that keeps changing.
pub const VARIES: &str = "*";

/// Stands for a number, an ID or a key in a string.
pub const MASK: &str = "#";

/// A counterexample quotes at most this many responses.
const MAX_QUOTES: usize = 4;

/// How many forms are tried one by one, to find one that a violation depends on.
const MAX_EXAMPLES: usize = 8;

const CONFIRM: &str = "this is a violation; to confirm that, add under [client]:\ncompare_responses = false";

/// Whether a value is a flag, or commonly stands for "none". It is always a part of its form.
pub fn is_default(value: &Json) -> bool {
    value.is_null()
        || value.is_boolean()
        || matches!(value.as_i64(), Some(0 | -1))
        || matches!(value.as_str(), Some("" | "0" | "-1"))
}

/// Whether a value is that of a field which reports nothing.
pub fn is_unset(value: &Json) -> bool {
    value.is_null() || *value == false || *value == ""
}

/// Whether a value is a message, which stays a part of its form however many others there are.
pub fn is_message(is_whole_body: bool, value: &Json) -> bool {
    value
        .as_str()
        .is_some_and(|text| is_whole_body || text.contains(' '))
}

/// What a response was taken to mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Meaning {
    /// The operation took effect.
    Done,
    /// It returned something.
    Value,
    /// It found nothing.
    Nothing,
    /// Its condition did not hold.
    Refused,
    /// It failed, or its outcome is not known.
    #[default]
    #[serde(other)]
    Error,
}

impl Meaning {
    /// The same for a sentence.
    pub fn words(self) -> &'static str {
        match self {
            Meaning::Done => "a success",
            Meaning::Value => "a result",
            Meaning::Nothing => "an empty result",
            Meaning::Refused => "a failed condition",
            Meaning::Error => "an error",
        }
    }
}

/// Why the result of one operation is no evidence, whatever its form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ambiguity {
    /// It found nothing, and no other read has shown that its client was still logged in.
    EndedLogin,
    /// It found nothing under a name that an earlier step had returned.
    LaterStep,
    /// Its response links to a next page.
    NextPage,
    /// Two of its steps had the request's ID in the same header.
    SharedRequestId,
    /// It contained a cookie or another credential, which was replaced.
    Redacted,
}

impl Ambiguity {
    fn describe(self, f: &str) -> String {
        let (problem, remedy) = match self {
            Ambiguity::EndedLogin => (
                "found nothing while its login may have ended",
                "if a client without a login gets an error instead",
            ),
            Ambiguity::LaterStep => (
                "found nothing under a name from an earlier step, which may have been replaced meanwhile",
                "let that step's `fail` match the response. If it means that the key is absent",
            ),
            Ambiguity::NextPage => (
                "returned a page with a link to the next one",
                "request a larger page. If the list is complete",
            ),
            Ambiguity::SharedRequestId => (
                "sent {{ request_id }} in the same header of two steps, so the service may have skipped the second",
                "give each step's ID a suffix. If they have to be equal",
            ),
            Ambiguity::Redacted => {
                return format!(
                    "`{f}` returned a cookie or a credential, which was redacted\nhint: leave it out of the result"
                );
            }
        };
        format!("`{f}` {problem}\nhint: {remedy}, {CONFIRM}")
    }
}

/// What similar responses to one request have in common. It has no credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Form {
    /// The operation's key in the system file.
    pub f: String,
    /// The index among its equivalent requests.
    pub variant: usize,
    /// The status, or the protocol's code.
    pub status: Json,
    /// Whether that is an error of the protocol.
    pub is_error: bool,
    /// The JSON or the text, with placeholders for all but its flags and codes.
    pub body: Json,
    /// The same for the path that a redirect leads to, unless `ok` checks the headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// The same for the earlier steps of the operation, except those whose body `ok` checks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Json>,
    /// What it was taken to mean.
    pub meaning: Meaning,
    /// The rule that decided that.
    pub rule: String,
    /// Whether the protocol or the system file says so of this body.
    pub is_declared: bool,
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |value: &Json| match value {
            Json::Null => String::new(),
            Json::String(text) => text.clone(),
            other => other
                .to_string()
                .replace(&format!("\"{DATA}\""), DATA)
                .replace(&format!("\"{VARIES}\""), VARIES),
        };
        let steps = String::from_iter(self.steps.iter().map(|step| text(step) + ", then "));
        let location = String::from_iter(self.location.iter().map(|path| format!(" to {path}")));
        let line = format!("{steps}{}{location} {}", text(&self.status), text(&self.body));
        f.write_str(&perjury_core::words::sanitize(line.trim(), 400))
    }
}

/// A form, and how often it was seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SeenForm {
    /// The form.
    #[serde(flatten)]
    pub form: Form,
    /// The number of responses.
    pub count: u64,
    /// How many of them were to probes, whose key nobody writes.
    pub probes: u64,
}

/// The responses that the built-in clients got.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Responses {
    /// Their forms.
    pub forms: Vec<SeenForm>,
    /// The form of each operation's last response.
    operations: FormNumbers,
    /// The operations whose results are no evidence.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    ambiguous: BTreeMap<usize, Ambiguity>,
    /// How many of the first operations were made one at a time, and had the outcomes that a model expected.
    pub confirmed: usize,
    /// The system file's `ok`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ok: Option<String>,
    /// Whether the file says that all forms are normal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skips_comparison: bool,
}

/// By operation: 1 more than the index of a form, or 0. It is stored as one string, and not with a line for each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
struct FormNumbers(Vec<u32>);

impl From<String> for FormNumbers {
    fn from(text: String) -> Self {
        FormNumbers(
            text.split_whitespace()
                .map(|number| number.parse().unwrap_or(0))
                .collect(),
        )
    }
}

impl From<FormNumbers> for String {
    fn from(numbers: FormNumbers) -> Self {
        Vec::from_iter(numbers.0.iter().map(u32::to_string)).join(" ")
    }
}

fn is_invalid(findings: &[Classified]) -> bool {
    findings.iter().any(|finding| finding.verdict == Verdict::Invalid)
}

impl Responses {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.forms.is_empty()
    }

    /// Records the form of an operation's response. Its number counts from the end of `forms`, to which it is added later.
    pub fn record(&mut self, operation: usize, form: Option<u16>, ambiguity: Option<Ambiguity>) {
        self.ambiguous.remove(&operation);
        self.ambiguous.extend(ambiguity.map(|one| (operation, one)));
        let numbers = &mut self.operations.0;
        if form.is_some() && numbers.len() <= operation {
            numbers.resize(operation + 1, 0);
        }
        if let Some(number) = numbers.get_mut(operation) {
            *number = form.map_or(0, |form| self.forms.len() as u32 + u32::from(form) + 1);
        }
    }

    /// How many responses only the file's `ok` has kept from being checked, and the most frequent one.
    pub(crate) fn rejected_by_ok(&self) -> Option<(u64, String)> {
        let is_rejected = |form: &Form| form.rule == "ok" && form.meaning == Meaning::Error && !form.is_error;
        let rejected = self
            .forms
            .iter()
            .filter(|seen| is_rejected(&seen.form) && seen.count > seen.probes);
        let example = rejected.clone().max_by_key(|seen| seen.count)?;
        Some((
            rejected.map(|seen| seen.count - seen.probes).sum(),
            example.form.to_string(),
        ))
    }

    /// The same for a history that ends after this many operations.
    #[must_use]
    pub fn truncated(&self, operations: usize) -> Self {
        let mut responses = self.clone();
        responses.operations.0.truncate(operations);
        responses.ambiguous.retain(|id, _| *id < operations);
        responses
    }

    /// The index of the form of an operation's response, unless its outcome is indeterminate.
    fn index_of(&self, operation: &Operation) -> Option<usize> {
        let index = (*self.operations.0.get(operation.id)? as usize).checked_sub(1)?;
        let is_known = self.forms.get(index)?.form.meaning != Meaning::Error;
        (is_known && operation.completion.outcome != Outcome::Info).then_some(index)
    }

    /// Checks a history with `check`, and quotes the responses in its counterexamples.
    ///
    /// After a violation, it checks the readings of the responses. If all have one, it returns that of the first. Otherwise it records
    /// that the violation is in doubt.
    pub fn check(&self, history: &History, check: &dyn Fn(&History) -> Vec<Classified>) -> Checked {
        let mut findings = check(history);
        let mut doubt = None;
        if is_invalid(&findings) {
            match self.check_readings(history, &findings, check) {
                Ok(proven) => findings = proven.unwrap_or(findings),
                Err(message) => doubt = Some(message),
            }
        }
        let mut checked = Checked::from(findings);
        for finding in checked
            .findings
            .iter_mut()
            .filter(|one| one.verdict == Verdict::Invalid)
        {
            self.quote(history, finding);
            checked
                .unusual_responses
                .extend(doubt.is_some().then(|| finding.property.clone()));
        }
        checked
            .gaps
            .extend(doubt.map(|message| Gap::new(GapKind::UnreadableResponses, message)));
        checked
    }

    /// The findings under the first reading, unless that doubts nothing; or why one reading has no violation.
    fn check_readings(
        &self,
        history: &History,
        findings: &[Classified],
        check: &dyn Fn(&History) -> Vec<Classified>,
    ) -> Result<Option<Vec<Classified>>, String> {
        let witnesses = findings.iter().flat_map(|finding| &finding.witnesses);
        let shown = BTreeSet::from_iter(
            witnesses
                .flat_map(|witness| &witness.operations)
                .map(|one| one.id),
        );
        let unambiguous = self.without_ambiguous(history);
        let base = unambiguous.as_ref().map(check);
        if base.as_ref().is_some_and(|findings| !is_invalid(findings)) {
            return Err(self.describe_ambiguity(history, &shown));
        }
        if self.skips_comparison {
            return Ok(base);
        }
        let (history, readings) = (
            unambiguous.as_ref().unwrap_or(history),
            Readings::new(self, history),
        );
        let mut proven = None;
        let mut holds = |doubted: &Groups| {
            let findings = (!doubted.is_empty())
                .then(|| check(&without_outcomes(history, readings.operations(doubted))));
            let holds = findings.as_deref().is_none_or(is_invalid);
            proven = proven.take().or(findings.filter(|_| holds));
            holds
        };
        let Some(trusted) = readings.find_legal(&mut holds) else {
            return Ok(proven.or(base));
        };
        let doubted = readings.doubted(&trusted);
        let mut examples = Vec::from_iter(doubted.iter().copied());
        examples.sort_by_key(|index| {
            !readings.groups[*index]
                .operations
                .iter()
                .any(|id| shown.contains(id))
        });
        let needed = examples
            .iter()
            .take(MAX_EXAMPLES)
            .find(|index| holds(&(&doubted - &[**index].into())));
        let pair = needed.or(examples.first()).and_then(|index| {
            let group = &readings.groups[*index];
            Some((
                group,
                readings
                    .rival(group, &trusted)
                    .or(readings.contrast(group, &trusted))?,
            ))
        });
        Err(match pair {
            Some((group, other)) => suggestion::describe(&readings.groups, group, other, self.ok.as_deref()),
            None => format!("the responses have several forms\nhint: if all are normal, {CONFIRM}"),
        })
    }

    fn ambiguous(&self, history: &History) -> impl Iterator<Item = (usize, Ambiguity)> {
        let all = self
            .ambiguous
            .range(..history.operations.len())
            .map(|(id, one)| (*id, *one));
        all.filter(|(_, one)| !self.skips_comparison || *one == Ambiguity::Redacted)
    }

    /// The history in which the operations with an [`Ambiguity`] are indeterminate, if there are any.
    pub fn without_ambiguous(&self, history: &History) -> Option<History> {
        self.ambiguous(history).next()?;
        Some(without_outcomes(
            history,
            self.ambiguous(history).map(|(id, _)| id),
        ))
    }

    /// Why those are no evidence. `shown` are the operations of a counterexample.
    pub fn describe_ambiguity(&self, history: &History, shown: &BTreeSet<usize>) -> String {
        let example = self.ambiguous(history).max_by_key(|(id, _)| shown.contains(id));
        example.map_or(String::new(), |(id, one)| {
            one.describe(history.operations[id].f.name())
        })
    }

    /// The history in which the operations that any reading doubts are indeterminate, if there are any.
    pub fn without_doubted(&self, history: &History) -> Option<History> {
        let readings = Readings::new(self, history);
        let doubted = readings.doubted(&readings.certain());
        let by_form = readings.operations(&doubted).filter(|_| !self.skips_comparison);
        let all = BTreeSet::from_iter(by_form.chain(self.ambiguous(history).map(|(id, _)| id)));
        (!all.is_empty()).then(|| without_outcomes(history, all.into_iter()))
    }

    fn quote(&self, history: &History, finding: &mut Finding) {
        for witness in &mut finding.witnesses {
            // A check may have built operations of its own.
            let is_recorded = |one: &&Operation| {
                history
                    .operations
                    .get(one.id)
                    .is_some_and(|own| own.invoked == one.invoked)
            };
            let mut seen = BTreeSet::new();
            let quotes = witness
                .operations
                .iter()
                .filter(is_recorded)
                .filter_map(|operation| {
                    let form = &self.forms[self.index_of(operation)?].form;
                    let is_new =
                        (form.is_error || form.body != DATA) && seen.insert((&form.f, form.to_string()));
                    is_new.then(|| {
                        format!(
                            "The response to the {} of process {} was: {form}",
                            operation.f.name(),
                            operation.process
                        )
                    })
                });
            witness.story.extend(quotes.take(MAX_QUOTES));
        }
    }
}

fn without_outcomes(history: &History, operations: impl Iterator<Item = usize>) -> History {
    let mut history = history.clone();
    let unused = history
        .operations
        .iter()
        .map(|one| one.process + 1)
        .max()
        .unwrap_or(0);
    for (process, id) in (unused..).zip(operations) {
        let operation = &mut history.operations[id];
        // It may take effect after its client's later operations.
        operation.process = process;
        let completion = &mut operation.completion;
        (completion.outcome, completion.value) = (Outcome::Info, operation.argument.clone());
        (completion.error, completion.version) = (Some("ambiguous response".into()), None);
    }
    history
}
