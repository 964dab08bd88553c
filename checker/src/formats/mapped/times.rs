//! Finds when an operation began and ended.

use super::doubt::Doubt;
use super::names;
use super::outcome::Record;
use super::paths::datum_at;
use super::rows::Translation;
use super::source::entries;
use crate::formats::FormatError;
use crate::formats::fields::Role;
use crate::formats::marks::{Signal, is_zero};
use crate::formats::scan::Datum;
use crate::formats::values::{spelling, whole_number};

impl<'r> Record<'r> {
    pub fn first(&self, role: Role) -> Datum<'r> {
        let mut data = self.plan.paths_of(role).map(|path| datum_at(self.cells, path));
        time(data.find(|datum| !datum.is_nil()).unwrap_or(Datum::Nil))
    }

    /// The end of an operation that has a duration.
    pub fn computed_end(&self) -> Option<String> {
        end_after(self.first(Role::Start), self.first(Role::Duration))
    }

    /// The end, unless it stands for an operation that never returned.
    pub fn end(&self) -> Datum<'r> {
        real_end(self.first(Role::Start), self.first(Role::End))
    }

    /// # Errors
    /// If the fields are named like `start_ms` and `end_ns`.
    pub fn require_one_unit(&self) -> Result<(), FormatError> {
        let unit = |role| names::unit(&self.paths.all[self.plan.paths_of(role).next()?].name);
        let units = Vec::from_iter(
            [Role::Start, Role::End, Role::Duration]
                .into_iter()
                .filter_map(unit),
        );
        match units.iter().all(|unit| *unit == units[0]) {
            true => Ok(()),
            false => Err(FormatError::new(
                self.line,
                "the names of the times have different units",
                "record them in one unit",
            )),
        }
    }
}

pub(super) fn end_after(start: Datum, duration: Datum) -> Option<String> {
    let duration = Some(duration).filter(|duration| !duration.is_nil())?;
    let parts = [start, duration];
    Some(
        match (
            parts.map(whole_number),
            parts.map(|part| spelling(part).parse::<f64>()),
        ) {
            ([Some(start), Some(duration)], _) => start.saturating_add(duration).to_string(),
            (_, [Ok(start), Ok(duration)]) => (start + duration).to_string(),
            // The reader reports this as a malformed time.
            _ => parts.map(spelling).join(" + "),
        },
    )
}

pub(super) fn real_end<'r>(start: Datum<'r>, end: Datum<'r>) -> Datum<'r> {
    let is_huge = |time| whole_number(time).is_some_and(|time| time >= i128::from(i64::MAX / 2));
    match end {
        Datum::Int(0) if !is_zero(start) => Datum::Nil,
        Datum::Int(-1) | Datum::Text(b"" | b"0001-01-01T00:00:00Z") | Datum::Symbol(b"Infinity") => {
            Datum::Nil
        }
        end if is_huge(end) && !is_huge(start) => Datum::Nil,
        end => end,
    }
}

/// An operation from 0 to 0 either never returned, or was faster than the clock. Then others are that fast too.
#[derive(Default)]
pub(super) struct ZeroEnds {
    doubt: Option<Doubt>,
    has_coarse_clock: bool,
}

impl ZeroEnds {
    pub fn add(&mut self, record: &Record, result: &Translation) {
        let end = result.row.get(Role::End);
        if end.is_nil() || end != result.row.get(Role::Start) {
            return;
        }
        self.has_coarse_clock |= end != Datum::Int(0);
        let has_response = result.evidence.reports_success() || record.class.reads() && !result.is_empty_read;
        if self.doubt.is_none() && !has_response && !matches!(result.signal, Signal::Fail | Signal::Info) {
            let path = record
                .plan
                .paths_of(Role::End)
                .next()
                .filter(|path| !result.evidence.marked.contains(path));
            self.doubt = path.map(|path| record.doubt(path, "which may mean that it never returned"));
        }
    }

    pub fn doubt(self) -> Option<Doubt> {
        self.doubt.filter(|_| !self.has_coarse_clock)
    }
}

/// A time, which may be an object with seconds and nanoseconds, as serde writes it.
pub(super) fn time(datum: Datum) -> Datum {
    let parts = entries(datum);
    let part = |prefix| whole_number(parts.iter().find(|(name, _)| name.starts_with(prefix))?.1);
    let total = || {
        i64::try_from(
            part("secs")?
                .checked_mul(1_000_000_000)?
                .checked_add(part("nanos")?)?,
        )
        .ok()
    };
    total().map_or(datum, Datum::Int)
}
