//! Parses JSON without rounding integers.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value as Json;

/// Every integer with fewer digits is exact as a float.
const FEWEST_INEXACT_DIGITS: usize = 16;

/// Parses a document. An integer beyond 64 bits becomes a string of its digits, since a float would round it.
///
/// # Errors
/// If it is not JSON.
pub fn parse(text: &str) -> serde_json::Result<Json> {
    serde_json::from_str(&protect_integers(text.trim_start_matches('\u{feff}')))
}

/// Whether `text` is the beginning of an object, a list or a string, without its end.
pub fn is_truncated(text: &str) -> bool {
    let mut documents = serde_json::Deserializer::from_str(text).into_iter::<serde::de::IgnoredAny>();
    text.trim_start().starts_with(['{', '[', '"'])
        && documents
            .next()
            .is_some_and(|first| first.is_err_and(|error| error.is_eof()))
}

/// A value as text: a string without its quotes, and nothing for null.
pub fn text_of(value: &Json) -> String {
    match value {
        Json::Null => String::new(),
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn protect_integers(text: &str) -> Cow<'_, str> {
    // Strings, fractions and exponents are matched too, so that the digits in them are skipped.
    static TOKEN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#""(?:[^"\\]|\\.)*"|-?[0-9][0-9.eE+-]*"#).expect("a valid pattern"));
    let mut digit_runs = text.as_bytes().split(|byte| !byte.is_ascii_digit());
    if digit_runs.all(|run| run.len() < FEWEST_INEXACT_DIGITS) {
        return text.into();
    }
    TOKEN.replace_all(text, |token: &Captures<'_>| {
        let token = &token[0];
        let (whole, fraction) = token.split_once('.').unwrap_or((token, "0"));
        let digits = whole.trim_start_matches('-');
        let is_large_integer = digits.len() >= FEWEST_INEXACT_DIGITS
            && digits.bytes().all(|byte| byte.is_ascii_digit())
            && fraction.bytes().all(|byte| byte == b'0');
        if !is_large_integer {
            token.to_owned()
        } else if whole.parse::<i64>().is_ok() || whole.parse::<u64>().is_ok() {
            whole.to_owned()
        } else {
            format!("\"{whole}\"")
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn integers_keep_all_their_digits_wherever_they_are() {
        let text = r#"{"a":[18446744073709551616,-9223372036854775809,18446744073709551615,9007199254740993.0],
            "b":"x\" 18446744073709551616","c":0.50000000000000000000,"d":5.0}"#;
        let expected = json!({
            "a": ["18446744073709551616", "-9223372036854775809", u64::MAX, 9_007_199_254_740_993_i64],
            "b": "x\" 18446744073709551616",
            "c": 0.5,
            "d": 5.0,
        });
        assert_eq!(parse(text).ok(), Some(expected));
    }
}
