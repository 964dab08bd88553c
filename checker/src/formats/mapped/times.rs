//! Finds when an operation began and ended.

use rustc_hash::FxHashMap;

use super::doubt::Doubt;
use super::outcome::Record;
use super::paths::{Cell, Paths, datum_at};
use super::plan::{Plan, Use};
use super::rows::Translation;
use super::source::entries;
use crate::formats::FormatError;
use crate::formats::clock::parse_date;
use crate::formats::fields::{Role, split_words};
use crate::formats::marks::{Signal, is_zero};
use crate::formats::scan::Datum;
use crate::formats::values::{argument, quote, spelling, whole_number};

impl<'r> Record<'r> {
    pub fn first(&self, role: Role) -> Datum<'r> {
        let mut data = self.plan.paths_of(role).map(|path| datum_at(self.cells, path));
        time(data.find(|datum| !datum.is_nil()).unwrap_or(Datum::Nil))
    }

    /// The end of an operation that has a duration.
    pub fn computed_end(&self) -> Option<String> {
        self.plan.paths_of(Role::Duration).next()?;
        let roles = [Role::Start, Role::Duration];
        end_after(
            roles.map(|role| self.first(role)),
            roles.map(|role| self.unit(role)),
        )
    }

    fn unit(&self, role: Role) -> Option<f64> {
        self.paths.all[self.plan.paths_of(role).next()?].unit
    }

    /// The end, unless it stands for an operation that never returned.
    pub fn end(&self) -> Datum<'r> {
        real_end(self.first(Role::Start), self.first(Role::End))
    }

    /// # Errors
    /// If the fields are named like `start_ms` and `end_ns`.
    pub fn require_one_unit(&self) -> Result<(), FormatError> {
        match self
            .unit(Role::Start)
            .zip(self.unit(Role::End))
            .is_none_or(|(start, end)| start == end)
        {
            true => Ok(()),
            false => Err(FormatError::new(
                self.line,
                "the names of the times have different units",
                "record them in one unit",
            )),
        }
    }
}

/// The end, if the start shows that it has another unit than the duration.
fn end_across_units(start: &str, start_ns: Option<f64>, duration: &str, unit_ns: f64) -> Option<String> {
    const SECONDS_SINCE_1970: std::ops::Range<f64> = 1.4e9..2.2e9;
    // Both may have been rounded down, and an end that is too early could cause a false positive.
    let precision = |text: &str| {
        let fraction = text.split_once('.').unwrap_or_default().1;
        0.1f64.powi(fraction.bytes().take_while(u8::is_ascii_digit).count() as i32)
    };
    let duration_ns =
        (duration.parse::<f64>().ok().filter(|one| *one >= 0.0)? + precision(duration)) * unit_ns;
    let Ok(number) = start.parse::<f64>() else {
        return Some(
            parse_date(start)?
                .checked_add((duration_ns + precision(start) * 1e9) as u64)?
                .to_string(),
        );
    };
    let since_1970 = [1e9, 1e6, 1e3, 1.0]
        .into_iter()
        .find(|unit| SECONDS_SINCE_1970.contains(&(number * unit / 1e9)));
    // A monotonic clock in the unit of the duration reaches the smaller of these numbers too.
    let is_clear = |unit: &f64| *unit < unit_ns || unit_ns == 1e6 && start.contains('.');
    let start_ns = start_ns.or(since_1970.filter(is_clear))?;
    let length = duration_ns / start_ns + precision(start);
    (start_ns != unit_ns).then(|| match start.parse::<u64>() {
        Ok(start) => start.saturating_add(length.ceil() as u64).to_string(),
        Err(_) => (number + length).to_string(),
    })
}

/// Adds a start and a duration, with the units in their names.
pub(super) fn end_after(parts: [Datum; 2], units: [Option<f64>; 2]) -> Option<String> {
    let [start, duration] = Some(parts).filter(|[_, duration]| !duration.is_nil())?;
    if let Some(end) =
        units[1].and_then(|unit| end_across_units(&spelling(start), units[0], &spelling(duration), unit))
    {
        return Some(end);
    }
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

/// `ret` may be the time or the value of a return. For each field without a role: whether it is never before the start.
#[derive(Default)]
pub(super) struct PossibleEnds(FxHashMap<usize, bool>);

impl PossibleEnds {
    pub fn add(&mut self, paths: &Paths, cells: &[Cell]) {
        let Some(&(_, start)) = cells.iter().find(|cell| paths.all[cell.0].has_role(Role::Start)) else {
            return;
        };
        let is_value = |datum| {
            cells
                .iter()
                .any(|cell| cell.1 == datum && paths.all[cell.0].has_role(Role::Value))
        };
        let number = |datum| spelling(time(datum)).parse::<f64>().ok();
        for &(path, datum) in cells.iter().filter(|cell| !real_end(start, cell.1).is_nil()) {
            *self.0.entry(path).or_insert(true) &= !is_value(datum)
                && number(start)
                    .zip(number(datum))
                    .is_some_and(|(start, end)| start <= end);
        }
    }

    /// Makes `ret` the end, if no other field can be.
    pub fn apply(mut self, paths: &mut Paths) {
        self.0
            .retain(|path, fits| *fits && paths.all[*path].given.or(paths.all[*path].role).is_none());
        let has_end = paths.options.maps(Role::End)
            || paths
                .all
                .iter()
                .any(|path| path.has_role(Role::End) || path.has_role(Role::Duration));
        if let ([path], false) = (&Vec::from_iter(self.0.into_keys())[..], has_end)
            && paths.all[*path].word == "ret"
        {
            paths.all[*path].role = Some(Role::End);
        }
    }
}

/// Unused fields such as `call_index` and `return_index`, which may order operations that a coarse clock does not.
pub(super) struct Counters {
    paths: [usize; 2],
    /// By time: the highest counter of a start, with its line, and the lowest of an end.
    starts: FxHashMap<String, (i128, u64)>,
    ends: FxHashMap<String, i128>,
}

impl Counters {
    pub fn find(paths: &Paths, plans: &[Plan]) -> Option<Self> {
        let find = |role| {
            (1..paths.all.len()).find(|path| {
                let is_named =
                    |word: &String| Role::named(if word == "ret" { "return" } else { word }) == Some(role);
                plans.iter().all(|plan| plan.uses[*path] == Use::Unused)
                    && split_words(&paths.all[*path].name).iter().any(is_named)
            })
        };
        Some(Counters {
            paths: [find(Role::Start)?, find(Role::End)?],
            starts: FxHashMap::default(),
            ends: FxHashMap::default(),
        })
    }

    pub fn add(&mut self, record: &Record) {
        let [first, last] = self.paths.map(|path| whole_number(datum_at(record.cells, path)));
        if let Some(first) = first {
            let highest = self
                .starts
                .entry(spelling(record.first(Role::Start)).into_owned())
                .or_default();
            *highest = (first, record.line).max(*highest);
        }
        if let Some(last) = last.filter(|_| !record.end().is_nil()) {
            let lowest = self
                .ends
                .entry(spelling(record.end()).into_owned())
                .or_insert(last);
            *lowest = last.min(*lowest);
        }
    }

    pub fn doubt(self, paths: &Paths) -> Option<Doubt> {
        let ties = self
            .starts
            .iter()
            .filter(|(time, (first, _))| self.ends.get(*time).is_some_and(|last| last < first));
        let [start, end] = self.paths.map(|path| &paths.all[path].text);
        let problem = format!(
            "this operation began at the time at which another ended, and the unused fields {} and {} may order them",
            quote(start),
            quote(end)
        );
        let fields = format!("--field start={} --field end={}", argument(start), argument(end));
        Some(
            Doubt::new(ties.map(|(_, (_, line))| *line).min()?, problem)
                .or("they count the events of all clients", fields)
                .or_ignore(start),
        )
    }
}

/// A time, which may be an object with seconds and nanoseconds, as serde writes it.
#[inline]
pub(super) fn time(datum: Datum) -> Datum {
    if datum.is_nested() {
        time_of_object(datum)
    } else {
        datum
    }
}

fn time_of_object(datum: Datum) -> Datum {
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
