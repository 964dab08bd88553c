//! Removes credentials from what checks read, in ways that leave their verdicts unchanged.

use std::cell::Cell;
use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use perjury_core::Value;
use perjury_runner::Answer;
use perjury_system_file::{LogPattern, SystemFile};
use perjury_workloads::Call;
use regex::{Captures, Regex};

use super::{LONG, REDACTED, Secrets, Source, is_plain, replace_each};
use crate::protocol::without_colours;

/// A shorter word may be a state, such as `approved`, which forms have to tell apart.
const MIN_PLAIN_TOKEN_BYTES: usize = 16;

/// Precedes the number in the placeholder of a credential that is known by its position.
const BY_POSITION: &str = "p";

fn hash_of(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// The patterns of `fail_on_log`, which apply to lines as they were logged.
#[derive(Debug, Default)]
pub(super) struct LogPatterns {
    patterns: Vec<LogPattern>,
    /// The hashes of the patterns and redacted lines for which redaction has reversed the result.
    reversed: Mutex<HashSet<u64>>,
}

impl LogPatterns {
    pub fn new(system_file: &SystemFile) -> Self {
        let patterns = system_file
            .groups
            .iter()
            .flat_map(|group| group.fail_on_log.clone());
        LogPatterns {
            patterns: patterns.collect(),
            reversed: Mutex::default(),
        }
    }

    fn reversed(&self) -> MutexGuard<'_, HashSet<u64>> {
        self.reversed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Secrets {
    /// Replaces each credential in a result by its own placeholder, such as `<REDACTED-2>`. Equal results stay equal, and different
    /// ones different. Numbers, and strings that the request also has, are kept.
    ///
    /// Returns whether one is a credential only by its position. A cookie may equal a result that a model computes, so no violation
    /// can rest on that operation.
    pub fn mask_answer(&self, call: &Call, answer: &mut Answer) -> bool {
        let is_doubtful = Cell::new(false);
        if let Answer::Ok { value, .. } = answer
            && (!self.is_empty() || self.count_received() > 0)
        {
            *value = map_strings(value, &|text| {
                // Short numbers are the values of workloads, which some systems return as strings.
                let is_number = text.len() < 8 && text.parse::<i64>().is_ok();
                match is_number || *text == *call.key || contains(&call.value, text) {
                    true => text.to_owned(),
                    false => self.mask(text, &is_doubtful),
                }
            });
        }
        is_doubtful.get()
    }

    fn mask(&self, text: &str, is_doubtful: &Cell<bool>) -> String {
        let recognized = self.occurrences(text).into_iter();
        let mut spans = Vec::from_iter(recognized.map(|(span, index)| (span, "", index + 1)));
        let others = self.values.find(text).into_iter();
        spans.extend(others.map(|found| (found.span, BY_POSITION, found.number)));
        spans.sort_by_key(|(span, kind, number)| (span.start, usize::MAX - span.end, *kind, *number));
        let (mut masked, mut done) = (String::new(), 0);
        // An overlapping credential is skipped, so that the text can be restored.
        for (span, kind, number) in spans {
            if span.start >= done {
                masked += &format!("{}<{REDACTED}-{kind}{number}>", &text[done..span.start]);
                is_doubtful.set(is_doubtful.get() || kind == BY_POSITION);
                done = span.end;
            }
        }
        masked + &text[done..]
    }

    /// The result as the system returned it. Credentials that only another process knows stay masked.
    pub fn unmask(&self, value: &Value) -> Value {
        static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(&format!("<{REDACTED}-({BY_POSITION})?([0-9]+)>")).expect("a valid pattern")
        });
        let original = |parts: &Captures<'_>| {
            let number: usize = parts[2].parse().ok()?;
            match parts.get(1) {
                Some(_) => self.values.by_number(number),
                None => self.recognized().nth(number.checked_sub(1)?).cloned(),
            }
        };
        let restore = |parts: &Captures<'_>| original(parts).unwrap_or_else(|| parts[0].to_owned());
        map_strings(value, &|text| match text.contains(REDACTED) {
            true => PLACEHOLDER.replace_all(text, &restore).into_owned(),
            false => text.to_owned(),
        })
    }

    /// Notes that a line of a log was redacted, for [`Self::matched_unredacted`].
    pub fn note_redacted_line(&self, before: &str, after: &str) {
        for pattern in self.log_patterns.patterns.iter().filter(|_| before != after) {
            let [before, after] = [before, after].map(|line| without_colours(line.trim_end()));
            if self.matched_unredacted(pattern, &before) != pattern.regex.is_match(&after) {
                self.log_patterns
                    .reversed()
                    .insert(hash_of((&pattern.source, &*after)));
            }
        }
    }

    /// Whether a pattern matched a line of a log before the line was redacted.
    pub fn matched_unredacted(&self, pattern: &LogPattern, line: &str) -> bool {
        let reversed = self.log_patterns.reversed();
        pattern.regex.is_match(line)
            != (!reversed.is_empty() && reversed.contains(&hash_of((&pattern.source, line))))
    }

    /// A string for the form of a response, which has `mask` for any word with a digit. Forms that differed stay different.
    pub(crate) fn redact_form(&self, text: &str, mask: &str) -> String {
        let recognized = self.recognized_spans(text).into_iter();
        let mut spans = Vec::from_iter(recognized.map(|span| (span, REDACTED.to_owned())));
        for found in self.values.find(text) {
            let value = &text[found.span.clone()];
            let replacement = match found.source {
                Source::Session if value.len() >= LONG => REDACTED.to_owned(),
                Source::File | Source::Session if value.contains(char::is_numeric) => mask.to_owned(),
                source if source == Source::File || source == Source::Session && found.is_certain => {
                    let letters = found.number.to_string().into_bytes().into_iter();
                    format!(
                        "{REDACTED}_{}",
                        String::from_iter(letters.map(|digit| char::from(digit - b'0' + b'A')))
                    )
                }
                _ if found.is_certain && (!is_plain(value) || value.len() >= MIN_PLAIN_TOKEN_BYTES) => {
                    mask.to_owned()
                }
                _ => continue,
            };
            spans.push((found.span, replacement));
        }
        replace_each(text, spans)
    }

    /// Whether a string has a credential of the file or its settings by position.
    pub(crate) fn is_from_file(&self, text: &str) -> bool {
        self.values
            .find(text)
            .iter()
            .any(|found| found.source == Source::File)
    }
}

fn map_strings(value: &Value, map: &dyn Fn(&str) -> String) -> Value {
    match value {
        Value::Text(text) => Value::Text(map(text).into()),
        Value::List(values) => Value::List(values.iter().map(|value| map_strings(value, map)).collect()),
        other => other.clone(),
    }
}

fn contains(value: &Value, wanted: &str) -> bool {
    match value {
        Value::Text(text) => **text == *wanted,
        Value::List(values) => values.iter().any(|value| contains(value, wanted)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use perjury_core::Function;

    use super::*;

    fn secrets() -> Secrets {
        Secrets {
            known: ["first-secret", "first-secret-2", "append", "1234", "postgres"]
                .map(str::to_owned)
                .into(),
            ..Secrets::default()
        }
    }

    fn masked(result: &Value) -> Value {
        let call = Call {
            f: Function::Txn,
            key: "k1".into(),
            value: vec![Value::from("append")].into(),
        };
        let mut answer = Answer::Ok {
            value: result.clone(),
            version: None,
            term: 0,
            quorum: None,
        };
        secrets().mask_answer(&call, &mut answer);
        match answer {
            Answer::Ok { value, .. } => value,
            _ => Value::Nil,
        }
    }

    #[test]
    fn different_results_stay_different_and_can_be_restored() {
        let result: Value = vec![Value::from("id first-secret"), "id first-secret-2".into()].into();
        let expected: Value = vec![Value::from("id <REDACTED-1>"), "id <REDACTED-2>".into()].into();
        assert_eq!(masked(&result), expected);
        assert_eq!(secrets().unmask(&expected), result);
    }

    #[test]
    fn a_workloads_data_is_kept_even_if_it_equals_a_credential() {
        let result: Value = vec![Value::from("append"), "1234".into(), Value::Int(1234)].into();
        assert_eq!(masked(&result), result);
    }
}
