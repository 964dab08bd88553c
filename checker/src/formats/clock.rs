//! Converts recorded timestamps to nanoseconds.

use jiff::tz::Offset;
use jiff::{Timestamp, civil};

use super::FormatError;
use super::scan::Datum;
use super::values::{quote, spelling};
use crate::history::History;

/// Nanoseconds in a second, a millisecond and a microsecond.
const UNITS_NS: [u64; 3] = [1_000_000_000, 1_000_000, 1_000];

/// The unit of a file's times: nanoseconds, unless one of them has a fraction. Then they are seconds, or the largest smaller
/// unit in which that time fits: milliseconds since 1970 are too many to be seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TimeUnit {
    unit_ns: Option<u64>,
}

impl TimeUnit {
    /// Parses a time into nanoseconds. Returns `None` for null and for -1, which Jepsen writes for a missing time.
    ///
    /// # Errors
    /// Fails if the time is malformed, because ignoring it could reorder events.
    #[inline]
    pub(super) fn read(&mut self, datum: Datum, line: u64) -> Result<Option<u64>, FormatError> {
        let time = match datum {
            Datum::Nil | Datum::Int(-1) => return Ok(None),
            Datum::Int(number) => u64::try_from(number)
                .ok()
                .and_then(|whole| self.to_nanoseconds(whole)),
            other => self.parse(spelling(other).trim()),
        };
        time.map(Some)
            .ok_or_else(|| unreadable_time(&spelling(datum), line))
    }

    /// A whole number of this clock's units in nanoseconds; none if that is too large.
    pub(super) fn to_nanoseconds(self, whole: u64) -> Option<u64> {
        whole.checked_mul(self.unit_ns.unwrap_or(1))
    }

    fn parse(&mut self, text: &str) -> Option<u64> {
        if let Ok(whole) = text.parse() {
            return self.to_nanoseconds(whole);
        }
        let Ok(number) = text.parse::<f64>() else {
            return parse_date(text);
        };
        if !(0.0..u64::MAX as f64).contains(&number) {
            return None;
        }
        if number.fract() == 0.0 {
            return self.to_nanoseconds(number as u64);
        }
        let fits = |unit: &u64| number * (*unit as f64) < i64::MAX as f64;
        let unit = *self
            .unit_ns
            .get_or_insert_with(|| UNITS_NS.into_iter().find(fits).unwrap_or(1));
        self.to_nanoseconds(number as u64)?
            .checked_add((number.fract() * unit as f64).round() as u64)
    }
}

/// If the clock started long before the history (at boot or in 1970), subtracts the second of the first operation from
/// all times and returns it. Charts start at 0, and would squeeze such a history into one line.
pub(super) fn shift_origin(history: &mut History) -> Option<u64> {
    const LONG_BEFORE_S: u64 = 1_000;
    let first = history.operations.iter().map(|one| one.invoked.time).min()?;
    let origin_s = Some(first / UNITS_NS[0]).filter(|origin| *origin >= LONG_BEFORE_S)?;
    let shift = |time: &mut u64| *time = time.saturating_sub(origin_s * UNITS_NS[0]);
    for operation in &mut history.operations {
        shift(&mut operation.invoked.time);
        if let Some(end) = &mut operation.completion.at {
            shift(&mut end.time);
        }
    }
    history.faults.iter_mut().for_each(|fault| shift(&mut fault.time));
    Some(origin_s)
}

/// Nanoseconds since 1970 of a time in ISO 8601; one without an offset is in UTC.
fn parse_date(text: &str) -> Option<u64> {
    let in_utc = || {
        Offset::UTC
            .to_timestamp(text.parse::<civil::DateTime>().ok()?)
            .ok()
    };
    let timestamp = text.parse::<Timestamp>().ok().or_else(in_utc)?;
    u64::try_from(timestamp.as_nanosecond()).ok()
}

fn unreadable_time(text: &str, line: u64) -> FormatError {
    FormatError::new(
        line,
        format!("the time {} is malformed or out of range", quote(text)),
        "use non-negative nanoseconds without separators, seconds such as 12.5, or \
         2026-01-31T12:00:00.125Z",
    )
}
