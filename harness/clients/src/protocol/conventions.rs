//! The words by which responses commonly report an error: `success: false` in a typed message, or `ERR` in a line of text.
//!
//! Released system files rely on them, so they stay, but they get no more words. They never make a response a definite failure.

use serde_json::Value as Json;

use crate::protocol::abbreviate;

/// All names are in lower case and without underscores.
const SUCCESS: [&str; 11] = [
    "success",
    "issuccess",
    "successful",
    "succeeded",
    "succeed",
    "ok",
    "isok",
    "accepted",
    "committed",
    "applied",
    "ack",
];
const FAILURE: [&str; 7] = [
    "wrongleader",
    "notleader",
    "redirect",
    "isredirect",
    "failed",
    "timeout",
    "timedout",
];
const STATUS: [&str; 7] = [
    "status",
    "rc",
    "statuscode",
    "code",
    "ret",
    "retcode",
    "resultcode",
];
const FOUND: [&str; 5] = ["found", "isfound", "keyfound", "exists", "exist"];

const WORDS_OF_ERRORS: [&str; 7] = [
    "leader",
    "redirect",
    "err",
    "fail",
    "timeout",
    "timedout",
    "unavailable",
];

/// How much of a string is searched for them.
const MAX_SEARCHED_CHARS: usize = 160;

/// What one field says about the outcome.
#[derive(PartialEq)]
enum Signal {
    Success,
    Failure,
    /// A failure, unless another field reports success: some services name their leader in every response.
    Suspicion,
}

fn simplify(name: &str) -> String {
    name.to_lowercase().replace(['_', ' '], "")
}

/// Whether a field of this name is known to report the outcome.
pub(crate) fn is_conventional(name: &str) -> bool {
    let name = simplify(name);
    SUCCESS.contains(&&*name) || STATUS.contains(&&*name) || name.starts_with("err")
}

fn signal(name: &str, value: &Json) -> Option<Signal> {
    let name = &*simplify(name);
    let outcome = |is_success| {
        Some(if is_success {
            Signal::Success
        } else {
            Signal::Failure
        })
    };
    let text = value.as_str().unwrap_or_default().to_lowercase();
    // The values of an enum often have a prefix: STATUS_OK.
    let words: Vec<&str> = text.split('_').collect();
    let says_ok = !words.iter().any(|word| matches!(*word, "not" | "no"))
        && words.last().is_some_and(|word| SUCCESS.contains(word));
    let is_unset = value.is_null()
        || *value == 0
        || *value == false
        || *value == ""
        || value.as_array().is_some_and(Vec::is_empty);
    match value {
        Json::Bool(flag) if SUCCESS.contains(&name) || matches!(name, "status" | "result") => outcome(*flag),
        Json::Bool(flag) if FAILURE.contains(&name) => flag.then_some(Signal::Failure),
        Json::Object(_) if FAILURE.contains(&name) => outcome(false),
        Json::Bool(true) if FOUND.contains(&name) => outcome(true),
        Json::Bool(flag) if name == "isleader" => (!flag).then_some(Signal::Suspicion),
        _ if name.starts_with("err") => (!is_unset).then(|| outcome(says_ok)).flatten(),
        // Whether 0 or 1 means success is unknown.
        Json::String(_) | Json::Number(_) if is_conventional(name) => outcome(says_ok),
        _ if name.contains("leader") || name.contains("redirect") => (!is_unset).then_some(Signal::Suspicion),
        // A response may repeat the key and the value of its request.
        _ if name.contains("key") || name.contains("val") => None,
        _ => WORDS_OF_ERRORS
            .iter()
            .any(|word| simplify(&text).contains(word))
            .then_some(Signal::Suspicion),
    }
}

fn fields(message: &Json) -> impl Iterator<Item = (&String, &Json)> {
    message.as_object().into_iter().flatten()
}

fn nested_fields(message: &Json) -> Vec<(&String, &Json)> {
    fields(message)
        .flat_map(|field| [field].into_iter().chain(nested_fields(field.1)))
        .collect()
}

/// Gives a string or an enum a value that no rule can have foreseen, and returns its previous one.
pub(crate) fn make_unforeseen(message: &mut Json, field: &str) -> Option<String> {
    message
        .as_object_mut()?
        .iter_mut()
        .find_map(|(name, value)| match value {
            Json::String(text) if name == field => Some(std::mem::replace(text, "?".to_owned())),
            inner => make_unforeseen(inner, field),
        })
}

/// Whether the value of an enum means success.
pub(crate) fn is_success(value: &str) -> bool {
    signal("status", &value.into()) == Some(Signal::Success)
}

/// The field that suggests that the request was rejected, if any.
pub fn rejection<'a>(response: &'a Json, is_interpreted: &dyn Fn(&str) -> bool) -> Option<&'a str> {
    let signals: Vec<_> = nested_fields(response)
        .into_iter()
        .filter_map(|(name, value)| Some((name.as_str(), signal(name, value)?)))
        .collect();
    let has_success = signals.iter().any(|(_, signal)| *signal == Signal::Success);
    let rejects = |signal: &Signal| *signal == Signal::Failure || !has_success;
    signals
        .iter()
        .find(|(name, signal)| rejects(signal) && !is_interpreted(name))
        .map(|(name, _)| *name)
}

/// Whether an accepted response to a read says that its key does not exist.
pub(crate) fn is_missing(response: &Json) -> bool {
    fields(response).any(|(name, value)| {
        *value == false && FOUND.contains(&&*simplify(name))
            || signal(name, value) == Some(Signal::Failure) && !value.is_number()
    })
}

/// Whether text that no pattern matches is an error, and not a damaged result.
pub(crate) fn is_error_text(text: &str) -> bool {
    let text = simplify(&abbreviate(text, MAX_SEARCHED_CHARS));
    WORDS_OF_ERRORS
        .iter()
        .chain(&["busy", "moved"])
        .any(|word| text.contains(word))
}
