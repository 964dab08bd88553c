//! Splits the output of a failed integrity check into its problems, so that a known one cannot hide another.
//!
//! This only names the anomalies. A failed check has at least one, whatever it printed.

use std::collections::BTreeMap;

use perjury_workloads::signature_of_report;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::quote;

/// A line with only these words is a heading or a total, such as `3 errors found` or `"ok": false`.
const SUMMARY_WORDS: &str = "check clean count database detected error errors fail failed false found healthy in intact \
    integrity issue issues main ok passed problem problems result status success total valid were";

const FLAG_WORDS: [&str; 6] = ["clean", "consistent", "healthy", "intact", "ok", "valid"];

/// How many letters of a long problem identify it in an output that was cut.
const IDENTIFYING_LETTERS: usize = 50;

/// What an integrity check returned, uncut.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckOutput {
    /// The protocol's error, or the standard error of a command that failed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// The body, the standard output, or the first value of an SQL result.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The rows of an SQL result that did not pass.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rows: Vec<String>,
}

pub(super) struct Problem {
    pub text: String,
    pub signature: Option<String>,
    pub former_signature: Option<String>,
}

/// A line of text, or a value in a JSON document.
#[derive(Default)]
struct Entry {
    /// The names of the fields that contain it, each followed by a colon.
    path: String,
    value: String,
}

impl Entry {
    fn text(&self) -> String {
        format!("{}{}", self.path, self.value)
    }

    fn signature(&self) -> String {
        signature_of_report(&[&self.text()])
    }

    /// Signatures have no numbers, but `0 bad pages` differs from `3 bad pages`.
    fn zeros(&self) -> usize {
        let words = self
            .value
            .split(|letter: char| letter.is_whitespace() || ",:=(){}".contains(letter));
        words.filter(|word| word.trim_end_matches('.') == "0").count()
    }

    fn is_summary(&self) -> bool {
        let is_general = |word: &str| {
            SUMMARY_WORDS
                .split(' ')
                .any(|general| word.eq_ignore_ascii_case(general))
        };
        let signature = self.signature();
        // Without words it is a ruler, unless it names something such as a key.
        match signature.is_empty() {
            true => !self.value.contains(char::is_alphanumeric),
            false => signature.split(' ').all(is_general),
        }
    }

    /// Whether it is a part of the start of an output.
    fn occurs_in(&self, start: &str) -> bool {
        let letters =
            |text: &str, limit| String::from_iter(text.chars().filter(|c| c.is_alphanumeric()).take(limit));
        let occurs = |text: &str| letters(start, usize::MAX).contains(&letters(text, IDENTIFYING_LETTERS));
        // Parsing has reordered the fields of an object.
        let is_present = match self.value.starts_with('{') {
            true => self.value.split(",\"").all(occurs),
            false => occurs(&self.value),
        };
        is_present && self.path.split(':').all(occurs)
    }
}

fn split_text(path: &str, text: &str, entries: &mut Vec<Entry>) {
    if let Ok(json @ (Json::Array(_) | Json::Object(_) | Json::String(_))) = serde_json::from_str(text) {
        return split_json(path, &json, entries);
    }
    let lines = text.lines().flat_map(|line| line.split("; ")).map(str::trim);
    entries.extend(lines.filter(|line| !line.is_empty()).map(|line| Entry {
        path: path.to_owned(),
        value: line.to_owned(),
    }));
}

fn split_json(path: &str, json: &Json, entries: &mut Vec<Entry>) {
    let whole = |json: &Json| Entry {
        path: path.to_owned(),
        value: json.to_string(),
    };
    let is_nested = |json: &Json| json.is_array() || json.is_object();
    match json {
        Json::Null => {}
        Json::Bool(_) | Json::Number(_) => entries.push(whole(json)),
        Json::String(text) => split_text(path, text, entries),
        Json::Object(fields) => {
            for (name, value) in fields {
                split_json(&format!("{path}{name}: "), value, entries);
            }
        }
        Json::Array(items) => {
            for item in items {
                match item {
                    Json::Object(fields) if !fields.values().any(is_nested) => entries.push(whole(item)),
                    _ => split_json(path, item, entries),
                }
            }
        }
    }
}

/// What the check prints about intact data, such as a banner: each signature, with its number of zeros.
pub(super) struct HealthyOutput(BTreeMap<String, usize>);

impl HealthyOutput {
    pub fn of<'a>(outputs: impl Iterator<Item = &'a CheckOutput>) -> Self {
        let entries = outputs.flat_map(CheckOutput::entries);
        HealthyOutput(entries.map(|entry| (entry.signature(), entry.zeros())).collect())
    }

    fn contains(&self, entry: &Entry) -> bool {
        let signature = entry.signature();
        // A count or a duration may fall to zero, but not a flag such as `index_ok`.
        let is_flag = signature.split(' ').any(|word| FLAG_WORDS.contains(&word));
        self.0
            .get(&signature)
            .is_some_and(|zeros| entry.zeros() == *zeros || entry.zeros() > *zeros && !is_flag)
    }
}

impl CheckOutput {
    /// Its start, on one line.
    pub fn summary(&self) -> String {
        quote(&self.parts().join(" "))
    }

    fn parts(&self) -> Vec<&str> {
        match &self.rows[..] {
            [] if self.error == self.text => vec![&self.text],
            [] => vec![&self.error, &self.text],
            rows => rows.iter().map(String::as_str).collect(),
        }
    }

    fn entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for part in self.parts() {
            split_text("", part, &mut entries);
        }
        entries
    }

    pub(super) fn problems(&self, healthy: &HealthyOutput) -> Vec<Problem> {
        let mut entries = self.entries();
        discard_unless_all(&mut entries, |entry| healthy.contains(entry));
        discard_unless_all(&mut entries, Entry::is_summary);
        if entries.is_empty() {
            entries.push(Entry {
                value: self.summary(),
                ..Entry::default()
            });
        }
        // Earlier versions gave the whole output one signature, from its start.
        let start = quote(&format!("{} {}", self.error, self.text));
        let former = signature_of_report(&[&start]);
        let problem = |entry: Entry| {
            let signature = entry.signature();
            let is_renamed = !former.is_empty() && former != signature && entry.occurs_in(&start);
            Problem {
                text: entry.text(),
                signature: (!signature.is_empty()).then_some(signature),
                former_signature: is_renamed.then(|| former.clone()),
            }
        };
        entries.into_iter().map(problem).collect()
    }
}

fn discard_unless_all(entries: &mut Vec<Entry>, is_noise: impl Fn(&Entry) -> bool) {
    if !entries.iter().all(&is_noise) {
        entries.retain(|entry| !is_noise(entry));
    }
}
