//! Adds a duration to a start that may have another unit.

use std::ops::Range;

use super::doubt::Doubt;
use super::paths::{Cell, Path, Paths};
use crate::formats::clock::date_plus;
use crate::formats::fields::Role;
use crate::formats::scan::Datum;
use crate::formats::values::{quote, spelling, whole_number};

const SECONDS_SINCE_1970: Range<f64> = 1.4e9..2.2e9;

/// What the first records show about their starts and durations.
#[derive(Default)]
pub(super) struct Scales {
    /// By path.
    decimals: Vec<usize>,
    /// The first start that is a number, the paths of it and its duration, and its line.
    first: Option<(f64, [usize; 2], u64)>,
}

impl Scales {
    pub fn add(&mut self, paths: &Paths, cells: &[Cell], line: u64) {
        self.decimals.resize(paths.all.len(), 0);
        for &(path, datum) in cells.iter().filter(|cell| !cell.1.is_nested()) {
            self.decimals[path] = self.decimals[path].max(decimals(&spelling(datum)));
        }
        let find = |role| cells.iter().find(|cell| paths.all[cell.0].has_role(role));
        self.first = self.first.or_else(|| {
            let (start, duration) = (find(Role::Start)?, find(Role::Duration)?);
            Some((spelling(start.1).parse().ok()?, [start.0, duration.0], line))
        });
    }

    /// Returns a doubt if the starts are taken to have the unit of the durations, but may have a larger one.
    pub fn apply(self, paths: &mut Paths) -> Option<Doubt> {
        paths
            .all
            .iter_mut()
            .zip(self.decimals)
            .for_each(|(path, decimals)| path.decimals = decimals);
        let (number, pair, line) = self.first?;
        let [start, duration] = pair.map(|path| &paths.all[path]);
        let unit_ns = duration.unit?;
        (clear_unit(number, start, unit_ns).is_none() && unit_since_1970(number)? != unit_ns).then(|| {
            let [start, duration] = [start, duration].map(|path| quote(&path.text));
            Doubt::new(line, format!("the field {start} may have another unit than {duration}; put its unit in its name, as in start_s or start_ms"))
        })
    }
}

fn decimals(text: &str) -> usize {
    let fraction = text.split_once('.').unwrap_or_default().1;
    fraction.bytes().take_while(u8::is_ascii_digit).count()
}

fn unit_since_1970(time: f64) -> Option<f64> {
    [1e9, 1e6, 1e3, 1.0]
        .into_iter()
        .find(|unit| SECONDS_SINCE_1970.contains(&(time * unit / 1e9)))
}

/// The unit of a start, if its name or its size shows it. A monotonic clock in the unit of the duration reaches the smaller sizes too.
fn clear_unit(start: f64, path: &Path, duration_unit: f64) -> Option<f64> {
    let is_clear = |unit: &f64| *unit < duration_unit || duration_unit == 1e6 && path.decimals > 0;
    path.unit.or(unit_since_1970(start).filter(is_clear))
}

/// The end, if the start shows that it has another unit than the duration.
fn end_across_units(parts: [Datum; 2], paths: [Option<&Path>; 2]) -> Option<String> {
    let (start_path, duration_path) = (paths[0]?, paths[1]?);
    let unit_ns = duration_path.unit?;
    let [start, duration] = parts.map(spelling);
    // Both may have been rounded down, and an end that is too early could cause a false positive.
    let precision = |text, path: &Path| 0.1f64.powi(decimals(text).max(path.decimals) as i32);
    let duration_ns = (duration.parse::<f64>().ok().filter(|one| *one >= 0.0)?
        + precision(&duration, duration_path))
        * unit_ns;
    let Ok(number) = start.parse::<f64>() else {
        let seconds = match start.matches(':').count() {
            0 => return None,
            1 => 60.0,
            _ => precision(&start, start_path),
        };
        return Some(date_plus(&start, (duration_ns + seconds * 1e9) as u64));
    };
    let start_ns = clear_unit(number, start_path, unit_ns)?;
    let length = duration_ns / start_ns + precision(&start, start_path);
    (start_ns != unit_ns).then(|| match start.parse::<u64>() {
        Ok(start) if start_path.decimals == 0 => start.saturating_add(length.ceil() as u64).to_string(),
        _ => (number + length).to_string(),
    })
}

/// Adds a start and a duration.
pub(super) fn end_after(parts: [Datum; 2], paths: [Option<&Path>; 2]) -> Option<String> {
    if parts[1].is_nil() {
        return None;
    }
    end_across_units(parts, paths).or_else(|| {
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
    })
}
