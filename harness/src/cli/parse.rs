//! Parsers for option values.

use std::time::Duration;

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text)
        .map_err(|error| format!("{error}; expected a duration such as 500ms, 30s or 2m"))
}

/// A duration, or a bare number of seconds as Maelstrom takes it.
pub(super) fn seconds_or_duration(text: &str) -> Result<Duration, String> {
    let seconds = text
        .parse()
        .ok()
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds.map_or_else(|| duration(text), Ok)
}

/// Operations per second.
pub(super) fn rate(text: &str) -> Result<f64, &'static str> {
    let rate = text
        .parse()
        .ok()
        .filter(|rate| *rate == 0.0 || (0.001..=f64::from(u32::MAX)).contains(rate));
    rate.ok_or("expected 0 (unlimited) or at least 0.001 operations per second")
}

pub(super) fn setting(text: &str) -> Result<(String, String), String> {
    text.split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or_else(|| format!("expected NAME=VALUE, found {text:?}"))
}

/// A share, as thousandths.
pub fn permille(text: &str) -> Result<u64, String> {
    let number = text.strip_suffix('%').map(|percent| (percent, 10.0));
    let (number, scale) = number.unwrap_or((text, 1000.0));
    let share = number.trim().parse::<f64>().map(|share| share * scale);
    match share {
        Ok(share) if (0.0..=1000.0).contains(&share) => Ok(share.round() as u64),
        _ => Err("expected a fraction from 0 to 1, such as 0.05 or 5%".to_owned()),
    }
}
