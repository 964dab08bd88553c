//! Reduces a response to its form: its status, its fields, and the values of its flags and codes.
//!
//! A value is data if the operation's expression returns it, or if it keeps changing.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{LazyLock, Mutex, PoisonError};

use perjury_system_file::Expression;
use perjury_verdict::responses::{DATA, Form, MASK, Meaning, VARIES, is_default, is_message, is_unset};
use regex::Regex;
use serde_json::{Map, Value as Json};

use super::{Decision, Outcome, Purpose, Rules, conventions, normalize};
use crate::message::PRECONDITION;
use crate::protocol::secrets::{REDACTED, Secrets, is_secret_name};
use crate::protocol::text::recognize;
use crate::protocol::{Exchange, Format, Reply, abbreviate};

/// The limits of one form. Of a list, it has only the first element.
const MAX_FIELDS: usize = 32;
const MAX_DEPTH: usize = 4;
const MAX_CHARS: usize = 80;

/// The number of forms in a run. A fifth of them may be errors.
const MAX_FORMS: usize = 500;

/// A field with more values than this keeps only those that make up a fifth of its responses.
const MAX_NUMBERS: usize = 3;
const MAX_STRINGS: usize = 8;

/// It keeps this many messages in any case.
const MAX_MESSAGES: usize = 24;

/// A word in capitals up to this length is a code, even if it has digits.
const MAX_CODE_CHARS: usize = 16;

/// How much of a string is searched for credentials, one of which may begin in the part that is kept.
const MAX_REDACTED_BYTES: usize = 4096;

/// The forms that the clients have seen.
#[derive(Debug, Default)]
pub struct Forms(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    numbers: HashMap<Form, u16>,
    errors: usize,
    /// By operation and meaning, and then by field.
    fields: HashMap<(String, Meaning), HashMap<String, Values>>,
}

/// The first values of a field, each with its count.
#[derive(Debug, Default)]
struct Values {
    known: Vec<(Json, u64)>,
    total: u64,
    has_more: bool,
}

impl Values {
    fn keep(&mut self, value: Json, limit: usize) -> Json {
        self.total += 1;
        if self.known.len() < limit && self.known.iter().all(|(known, _)| *known != value) {
            self.known.push((value.clone(), 0));
        }
        let Some((_, count)) = self.known.iter_mut().find(|(known, _)| *known == value) else {
            self.has_more = true;
            return VARIES.into();
        };
        *count += 1;
        if self.has_more && limit != MAX_MESSAGES && *count * 5 < self.total {
            VARIES.into()
        } else {
            value
        }
    }
}

/// One response to an operation.
pub(crate) struct Sample<'a> {
    pub rules: Rules<'a>,
    pub variant: usize,
    pub pattern: Option<&'a Regex>,
    pub reply: &'a Reply,
    pub decision: &'a Decision,
    /// From [`Forms::outline_step`].
    pub steps: &'a [Json],
}

impl Forms {
    /// What the successful response to an earlier step adds to the form of its operation. It may be an undeclared rejection too.
    pub(crate) fn outline_step(&self, sample: &Sample<'_>, secrets: &Secrets) -> Option<Json> {
        let rules = sample.rules;
        if rules.ok.is_some_and(|ok| ok.uses("json") || ok.uses("text")) {
            return None;
        }
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let step = format!("{} {}", rules.f, sample.steps.len());
        let mut outliner = Outliner {
            values: table.fields.entry((step, Meaning::Done)).or_default(),
            data: rules.result.iter().flat_map(|kept| kept.json_paths()).collect(),
            codes: Vec::new(),
            has_result: true,
            key: rules.key,
            secrets,
            fields: 0,
        };
        let location = outliner
            .location(sample)
            .map(|path| format!("a redirect to {path}").into());
        location.or_else(|| Some(outliner.body(sample.reply)).filter(|body| *body != DATA))
    }

    /// Returns the number of a response's form, and the form if it is new. Returns nothing if there are too many.
    pub(crate) fn record(&self, sample: &Sample<'_>, secrets: &Secrets) -> Option<(u16, Option<Form>)> {
        let (rules, reply, meaning) = (sample.rules, sample.reply, sample.meaning(sample.decision));
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // An `acquire` may return a fencing token.
        let has_token = rules.purpose == Purpose::Acquire
            && matches!(&sample.decision.outcome, Outcome::Ok(result) if integer(result) > Some(0));
        let is_data = has_token || rules.purpose.returns_data() && meaning != Meaning::Error;
        let mut outliner = Outliner {
            values: table.fields.entry((rules.f.to_owned(), meaning)).or_default(),
            data: match rules.result {
                _ if !is_data => Vec::new(),
                // The other numbers in the response depend on the state too.
                Some(result) if result.uses("json") && !rules.is_modelled => result.json_paths().collect(),
                _ => vec![&[]],
            },
            codes: rules
                .refused
                .iter()
                .flat_map(|rule| rule.json_paths())
                .filter(|path| !path.is_empty())
                .collect(),
            has_result: meaning != Meaning::Nothing,
            key: rules.key,
            secrets,
            fields: 0,
        };
        let (body, location) = (outliner.body(reply), outliner.location(sample));
        let status = if reply.status == 0 {
            reply.code.clone()
        } else {
            reply.status.into()
        };
        let mut form = Form {
            f: rules.f.to_owned(),
            variant: sample.variant,
            status,
            is_error: reply.error.is_some(),
            body,
            location,
            steps: if meaning == Meaning::Error {
                Vec::new()
            } else {
                sample.steps.to_vec()
            },
            meaning,
            rule: sample.decision.rule.to_owned(),
            ..Form::default()
        };
        if let Some(number) = table.numbers.get(&form) {
            return Some((*number, None));
        }
        table.errors += usize::from(meaning == Meaning::Error);
        if table.numbers.len() >= MAX_FORMS || meaning == Meaning::Error && table.errors > MAX_FORMS / 5 {
            return None;
        }
        let number = table.numbers.len() as u16;
        table.numbers.insert(form.clone(), number);
        drop(table);
        form.is_declared = form.steps.is_empty()
            && (reply.format == Format::Value && form.body == DATA || sample.is_declared(meaning));
        Some((number, Some(form)))
    }
}

impl Sample<'_> {
    fn meaning(&self, decision: &Decision) -> Meaning {
        match &decision.outcome {
            Outcome::Ok(_) if !self.rules.purpose.returns_data() => Meaning::Done,
            Outcome::Ok(result) if is_nothing(result) && self.rules.purpose != Purpose::Call => {
                Meaning::Nothing
            }
            Outcome::Ok(_) => Meaning::Value,
            Outcome::Failed(why) if why == PRECONDITION => Meaning::Refused,
            _ => Meaning::Error,
        }
    }

    /// The file's rules that say whether it has this meaning. The expression of a `cas` says that it did not succeed, but not why.
    fn conditions(&self, meaning: Meaning) -> impl Iterator<Item = &Expression> {
        let Rules { ok, fail, result, .. } = self.rules;
        [ok, fail, result.filter(|_| meaning == Meaning::Done)]
            .into_iter()
            .flatten()
    }

    /// Whether the protocol or the file gives the body this meaning: a rule would decide otherwise if a part of it were different.
    fn is_declared(&self, meaning: Meaning) -> bool {
        let (rules, reply) = (self.rules, self.reply);
        let reworded = |text: String| Reply {
            text,
            ..reply.clone()
        };
        if reply.format == Format::Text {
            let longer = recognize(
                self.pattern,
                Exchange::Answered(reworded(format!("{} unforeseen", reply.text))),
            );
            if meaning == Meaning::Value || self.meaning(&rules.interpret(&longer)) != meaning {
                return true;
            }
        }
        let differs = |other: &Reply| {
            let depends = |rule: &Expression| rules.accepts(rule, reply) != rules.accepts(rule, other);
            self.conditions(meaning).any(depends)
        };
        let mut changed = changes(&reply.json, 0).into_iter().take(4 * MAX_FIELDS);
        reply.format == Format::Value && reply.error.is_some()
            || self.decision.rule == "precondition"
            || differs(&reworded("?".to_owned()))
            || changed.any(|json| {
                differs(&Reply {
                    json,
                    ..reply.clone()
                })
            })
    }
}

pub(crate) fn is_nothing(result: &Json) -> bool {
    match result {
        Json::Array(values) => values.iter().all(is_nothing),
        other => normalize(other.clone()).is_null(),
    }
}

/// Copies of a value that differ from it in one place. An unset field stays: it rules out one error, and confirms nothing.
fn changes(value: &Json, depth: usize) -> Vec<Json> {
    let replace = |part: &Json, set: &dyn Fn(&mut Json, Json)| {
        let copies = changes(part, depth + 1).into_iter().map(|part| {
            let mut copy = value.clone();
            set(&mut copy, part);
            copy
        });
        Vec::from_iter(copies)
    };
    match value {
        _ if depth > MAX_DEPTH || depth > 0 && is_unset(value) => Vec::new(),
        Json::Bool(flag) => vec![(!flag).into(), "?".into()],
        Json::Number(_) => vec![0.into(), i32::MAX.into()],
        Json::Object(fields) if !fields.is_empty() => {
            let fields = fields.iter().take(MAX_FIELDS);
            fields
                .flat_map(|(name, part)| replace(part, &|copy, part| copy[name] = part))
                .collect()
        }
        Json::Array(parts) if !parts.is_empty() => replace(&parts[0], &|copy, part| copy[0] = part),
        _ => vec!["?".into()],
    }
}

struct Outliner<'a> {
    values: &'a mut HashMap<String, Values>,
    /// The fields that the result is computed from.
    data: Vec<&'a [&'static str]>,
    /// The fields that `refused` reads, which are no data.
    codes: Vec<&'a [&'static str]>,
    /// Whether that result is not empty.
    has_result: bool,
    key: &'a str,
    secrets: &'a Secrets,
    fields: usize,
}

fn integer(value: &Json) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

/// The credentials in a response, by the names of its fields.
pub(crate) fn credentials_in(value: &Json) -> Vec<&str> {
    let fields = value.as_object().into_iter().flatten();
    Vec::from_iter(fields.flat_map(|(name, value)| match value.as_str() {
        Some(text) => Vec::from_iter(is_login(name, text).then_some(text)),
        None => credentials_in(value),
    }))
}

/// Whether a field has a credential. A session's state, such as `expired`, is none.
fn is_login(name: &str, text: &str) -> bool {
    let is_state = text.len() < 16 && text.chars().all(|one| one.is_alphabetic() || "_- ".contains(one));
    !text.is_empty() && is_secret_name(name) || !is_state && name.to_ascii_lowercase().contains("session")
}

/// Whether a string is a word in capitals.
fn is_code(text: &str) -> bool {
    text.starts_with(char::is_uppercase)
        && text
            .bytes()
            .all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
}

/// Whether a string in the place of a value looks like a message or a redirect, and not like a damaged value or an ID.
fn may_be_rejection(text: &str) -> bool {
    let is_printable = || {
        text.bytes()
            .all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace())
    };
    let is_word = || !text.contains(char::is_numeric) && (is_code(text) || conventions::is_error_text(text));
    text.starts_with(char::is_alphabetic) && is_printable() && (text.contains(' ') || is_word())
        || text.parse::<SocketAddr>().is_ok()
}

impl Outliner<'_> {
    fn body(&mut self, reply: &Reply) -> Json {
        let is_json = matches!(reply.format, Format::Document | Format::Message) && !reply.json.is_null();
        let text = reply.text.trim();
        let is_data = match &reply.json {
            value if reply.format == Format::Value && reply.error.is_none() => {
                !value.as_str().is_some_and(may_be_rejection)
            }
            // It keeps its quotes, as `text` has them.
            value @ Json::String(_) if is_json => !self.data.is_empty() && self.is_result(value),
            value if is_json => return self.outline(value, &mut Vec::new()),
            _ if self.data.is_empty() || may_be_rejection(text) && !is_nothing(&text.into()) => false,
            _ => !self.mask(text).contains(char::is_alphabetic) || is_nothing(&text.into()),
        };
        if is_data {
            return DATA.into();
        }
        let text = self.mask(text);
        self.keep(text.into(), &[])
    }

    /// The path that a redirect leads to. An accepted form and an ended session may differ in nothing else.
    fn location(&mut self, sample: &Sample<'_>) -> Option<String> {
        let is_checked = sample.rules.ok.is_some_and(|ok| ok.uses("headers"));
        let is_redirect = (300..400).contains(&sample.reply.status) && !is_checked;
        let target = sample.reply.headers.get("location").filter(|_| is_redirect)?;
        let url = reqwest::Url::parse("http://localhost/").ok()?.join(target).ok()?;
        let path = self.mask(url.path());
        Some(self.keep(path.into(), &["location header"]).as_str()?.to_owned())
    }

    /// Whether a value that the expression reads is its result, and not a flag or a code on which that depends.
    fn is_result(&self, value: &Json) -> bool {
        match value {
            Json::Bool(_) | Json::Object(_) => false,
            Json::String(text) if self.has_result => !may_be_rejection(text),
            _ => self.has_result || value.is_array() || is_default(value) || is_nothing(value),
        }
    }

    fn outline<'j>(&mut self, value: &'j Json, path: &mut Vec<&'j str>) -> Json {
        let is_read = self.data.iter().any(|data| path.starts_with(data))
            && !self.codes.iter().any(|code| path == code);
        match value {
            _ if is_read && self.is_result(value) || path.len() > MAX_DEPTH => DATA.into(),
            Json::Object(fields) => {
                let mut outline = Map::new();
                for (name, value) in fields {
                    self.fields += 1;
                    if self.fields > MAX_FIELDS {
                        break;
                    }
                    path.push(name);
                    let value = match value.as_str().is_some_and(|text| is_login(name, text)) {
                        true => REDACTED.into(),
                        false => self.outline(value, path),
                    };
                    path.pop();
                    // The keys of a map are data.
                    let is_name = name.starts_with(|letter: char| !letter.is_ascii_digit())
                        && name != self.key
                        && !(is_read && name.contains(char::is_numeric))
                        && name.len() <= MAX_CHARS;
                    outline.insert(
                        if is_name {
                            self.secrets.redact_form(name, MASK)
                        } else {
                            MASK.to_owned()
                        },
                        value,
                    );
                }
                match is_read && !path.is_empty() && outline.values().all(|value| *value == DATA) {
                    true => DATA.into(),
                    false => outline.into(),
                }
            }
            // A write may return the collection that it changed.
            Json::Array(values)
                if !values.is_empty() && values.iter().take(MAX_FIELDS).all(|one| integer(one).is_some()) =>
            {
                vec![VARIES].into()
            }
            Json::Array(values) => values
                .iter()
                .take(1)
                .map(|first| self.outline(first, path))
                .collect(),
            Json::String(text) if text.parse::<i64>().is_err() || self.secrets.occur_in(text) => {
                let text = self.mask(text);
                self.keep(text.into(), path)
            }
            other => match self.keep(other.clone(), path) {
                number if self.secrets.is_from_file(&number.to_string()) => REDACTED.into(),
                kept => kept,
            },
        }
    }

    /// The start of a string, without credentials, keys, numbers, IDs and padded values.
    fn mask(&self, text: &str) -> String {
        static NUMBERS: LazyLock<Regex> = LazyLock::new(|| {
            let number = r"(?:[0-9]+_[[:word:]]*|[[:alnum:]]*[0-9][[:alnum:]]*|#)";
            Regex::new(&format!(r#"{number}(?:[-.:,"' ]{{1,4}}{number})*"#)).expect("a valid pattern")
        });
        static BREAKS: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"\s{2,}|[^\S ]").expect("a valid pattern"));
        let end = (0..=MAX_REDACTED_BYTES.min(text.len())).rfind(|end| text.is_char_boundary(*end));
        let mut text = self.secrets.redact_form(&text[..end.unwrap_or(0)], MASK);
        if is_code(&text) && text.len() <= MAX_CODE_CHARS {
            return text;
        }
        if self.key.len() > 1 {
            text = text.replace(self.key, MASK);
        }
        // A suggested rule must not search for words across a line break.
        let text = BREAKS.replace_all(text.trim(), " … ");
        abbreviate(&NUMBERS.replace_all(&text, MASK), MAX_CHARS)
    }

    /// A flag or a code, unless its field keeps changing.
    fn keep(&mut self, value: Json, path: &[&str]) -> Json {
        let limit = match integer(&value) {
            _ if is_default(&value) => return value,
            Some(_) => MAX_NUMBERS,
            None if is_message(path.is_empty(), &value) => MAX_MESSAGES,
            None if value.is_string() => MAX_STRINGS,
            _ => return VARIES.into(),
        };
        let path = path.join(".");
        if self.values.len() >= MAX_FORMS && !self.values.contains_key(&path) {
            return VARIES.into();
        }
        self.values.entry(path).or_default().keep(value, limit)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_state_of_a_session_is_no_credential() {
        assert!(!super::is_login("session_state", "expired"));
        assert!(super::is_login("session", "a81f") && super::is_login("token", "abcd"));
    }
}
