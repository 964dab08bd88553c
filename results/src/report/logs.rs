//! The ends of the nodes' logs, merged into one table, and the lines of the first panic.

use perjury_nemesis::{ClockFault, ResolvedFault};
use perjury_verdict::Notice;

use crate::evidence::Evidence;
use crate::logs::{decode, read_at};
use crate::words;

/// The most lines on the page, over all nodes.
const MAX_LINES: usize = 2_000;
/// The maximum length of a line.
const MAX_LINE_CHARS: usize = 600;
/// How much of a log is shown from its first panic on.
const PANIC_LINES: usize = 40;
const PANIC_BYTES: u64 = 16 << 10;
/// A day in nanoseconds. Timestamps without a date wrap around after it.
const DAY: i128 = 86_400_000_000_000;

/// The tails of the nodes' logs, truncated to fit the page.
#[derive(Debug, Default)]
pub(crate) struct Logs {
    /// The lines in time order; those without a time come last.
    pub rows: Vec<LogRow>,
    /// Notes for the reader, such as what was omitted; one sentence each.
    pub notes: Vec<String>,
    /// What the order of the lines is based on.
    pub order: &'static str,
}

/// A line.
#[derive(Debug)]
pub(crate) struct LogRow {
    /// Microseconds since the start; `None` if neither this line nor a neighbour has a timestamp.
    pub at: Option<u64>,
    pub when: String,
    pub node: String,
    /// The node's injected clock skew at that time; empty if there was none.
    pub skew: String,
    pub line: String,
}

impl Logs {
    pub(crate) fn of(evidence: &Evidence) -> Self {
        let started = evidence.test.started_at.as_nanosecond();
        let each = MAX_LINES
            / evidence
                .logs
                .iter()
                .filter(|log| !log.lines.is_empty())
                .count()
                .max(1);
        let has_arrivals = evidence.logs.iter().any(|log| !log.arrivals.is_empty());
        let mut rows = Vec::new();
        let mut logs = Logs::default();
        for log in &evidence.logs {
            let node = words::sanitize(&log.node, 40);
            let skipped = log.lines.len().saturating_sub(each);
            let died = evidence.notices.iter().any(
                |notice| matches!(notice, Notice::NodeDied { node, .. } if node.to_string() == log.node),
            );
            if died {
                logs.notes.push(format!("{node} crashed unexpectedly."));
            }
            match (log.bytes_before, skipped) {
                (0, 0) => {}
                (0, lines) => logs.notes.push(format!(
                    "The log file of {node} has {}, not shown here.",
                    words::plural(lines as u64, "earlier line")
                )),
                (bytes, _) => logs.notes.push(format!(
                    "The log file of {node} has at least {} KiB of earlier lines, not shown here.",
                    words::count(bytes / 1024)
                )),
            }
            let lines = &log.lines[skipped..];
            let times: Vec<Option<i64>> = match has_arrivals {
                true => (skipped..log.lines.len())
                    .map(|index| log.arrivals.get(index).copied())
                    .collect(),
                false => line_times(lines, started)
                    .into_iter()
                    .map(|at| at?.try_into().ok())
                    .collect(),
            };
            for (line, time) in lines.iter().zip(times) {
                let at = time.map(|time| u64::try_from(time).unwrap_or(0));
                let row = LogRow {
                    at: at.map(|at| at / 1_000),
                    when: format_arrival(time),
                    node: node.clone(),
                    skew: at.map(|at| skew_at(evidence, &log.node, at)).unwrap_or_default(),
                    line: printable(line),
                };
                rows.push((time, row));
            }
        }
        // Stable: the lines of one node keep their order.
        rows.sort_by_cached_key(|(time, _)| (time.is_none(), *time));
        logs.order = match rows.first() {
            _ if has_arrivals => "merged by time of arrival, on the history's clock",
            Some((Some(_), _)) => "merged by their own timestamps, which may differ from the history's clock",
            _ => "one node after another, because the run has no times for them",
        };
        logs.rows = rows.into_iter().map(|(_, row)| row).collect();
        logs
    }

    /// Whether any node's clock was off when it wrote a line.
    pub(crate) fn is_skewed(&self) -> bool {
        self.rows.iter().any(|row| !row.skew.is_empty())
    }

    /// The index of a node's log line about leadership that is nearest to `at` (nanoseconds since the start), within a
    /// second.
    pub(crate) fn find_election_line(&self, node: &str, at: u64) -> Option<usize> {
        let at = at / 1_000;
        let near = |row: &LogRow| row.at.filter(|_| row.node == node).map(|then| then.abs_diff(at));
        let lines = self.rows.iter().enumerate();
        lines
            .filter_map(|(place, row)| Some((near(row)?, place, row)))
            .filter(|(apart, _, row)| *apart <= 1_000_000 && row.line.to_lowercase().contains("lead"))
            .min_by_key(|(apart, place, _)| (*apart, *place))
            .map(|(_, place, _)| place)
    }

    /// The index of a node's last log line up to `at` (nanoseconds since the start).
    pub(crate) fn last_words(&self, node: &str, at: u64) -> Option<usize> {
        let until = at / 1_000;
        let wrote = |row: &LogRow| row.node == node && row.at.is_some_and(|then| then <= until);
        self.rows.iter().rposition(wrote)
    }
}

/// A time in nanoseconds, which is negative during the startup.
pub(super) fn format_arrival(at: Option<i64>) -> String {
    at.map_or_else(|| "–".to_owned(), |at| format!("{:.3} s", at as f64 / 1e9))
}

pub(super) fn printable(line: &str) -> String {
    words::sanitize(&line.replace('\t', "    "), MAX_LINE_CHARS)
}

/// The position of the first panic, and the log from there on.
pub(super) fn panic_lines(evidence: &Evidence) -> Option<(String, String)> {
    let panic = evidence.verdict.as_ref()?.first_panic.as_ref()?;
    let log = evidence.logs.iter().find(|log| log.node == panic.program)?;
    let bytes = read_at(log.path.as_ref()?, panic.offset, PANIC_BYTES).ok()?;
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').take(PANIC_LINES);
    Some((
        panic.source(),
        Vec::from_iter(lines.map(|line| printable(&decode(line)))).join("\n"),
    ))
}

/// A node's injected clock skew at a time: `+1500 ms`, `+12.5 ms, 5.0 % fast`.
fn skew_at(evidence: &Evidence, node: &str, at: u64) -> String {
    let skews = evidence
        .faults_during(at, at)
        .filter_map(|fault| match &fault.fault {
            ResolvedFault::Clock { nodes, skew } if nodes.iter().any(|skewed| skewed.to_string() == node) => {
                Some((skew, at.saturating_sub(fault.injected_at?)))
            }
            _ => None,
        });
    let phrases: Vec<String> = skews
        .map(|(skew, since)| match skew {
            ClockFault::Jump { offset_ms } => format!("{offset_ms:+} ms"),
            ClockFault::Drift { rate_ppm } => {
                let gained_ms = since as f64 / 1e6 * *rate_ppm as f64 / 1e6;
                let percent = rate_ppm.unsigned_abs() as f64 / 1e4;
                let pace = if *rate_ppm < 0 { "slow" } else { "fast" };
                format!("{gained_ms:+.1} ms, {percent:.1} % {pace}")
            }
            ClockFault::Strobe { offset_ms, .. } => format!("0 or {offset_ms:+} ms"),
        })
        .collect();
    phrases.join("; ")
}

/// The time of each line, in nanoseconds since the start. A line without a timestamp takes that of the next line that
/// has one, or else of the last.
fn line_times(lines: &[String], started: i128) -> Vec<Option<u64>> {
    let mut latest = 0_i128;
    let mut times: Vec<Option<u64>> = lines
        .iter()
        .map(|line| {
            let mut at = read(line, started)?;
            // Only a jump back of over half a day means midnight: clocks differ, so a line may slightly predate the
            // start.
            while at < latest - DAY / 2 {
                at += DAY;
            }
            latest = latest.max(at);
            Some(u64::try_from(at).unwrap_or(0))
        })
        .collect();
    let mut next = None;
    for time in times.iter_mut().rev() {
        next = time.or(next);
        *time = next;
    }
    let mut last = None;
    for time in &mut times {
        last = time.or(last);
        *time = last;
    }
    times
}

/// Parses a leading `07:48:06.110722` or `2026-11-21T07:48:06.110Z` into nanoseconds since the start. Without a date,
/// the result may be a day too early.
fn read(line: &str, started: i128) -> Option<i128> {
    let word = line.split_whitespace().next()?.get(..)?;
    if word.len() > 40 {
        return None;
    }
    if let Ok(stamp) = word.parse::<jiff::Timestamp>() {
        return Some(stamp.as_nanosecond() - started);
    }
    let mut parts = word.split(':');
    let (hours, minutes, seconds) = (parts.next()?, parts.next()?, parts.next()?);
    if parts.next().is_some() || hours.len() != 2 || minutes.len() != 2 || seconds.len() < 2 {
        return None;
    }
    let (hours, minutes): (i128, i128) = (hours.parse().ok()?, minutes.parse().ok()?);
    let seconds: f64 = seconds.trim_end_matches('Z').parse().ok()?;
    if !(0..24).contains(&hours) || !(0..60).contains(&minutes) || !(0.0..61.0).contains(&seconds) {
        return None;
    }
    let of_day = (hours * 3_600 + minutes * 60) * 1_000_000_000 + (seconds * 1e9).round() as i128;
    Some(of_day - started.rem_euclid(DAY))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(lines: &[&str]) -> Vec<Option<u64>> {
        let lines: Vec<String> = lines.iter().map(|line| (*line).to_owned()).collect();
        let started: jiff::Timestamp = "2026-11-21T23:59:58Z".parse().expect("a time");
        line_times(&lines, started.as_nanosecond())
            .into_iter()
            .map(|at| Some(at? / 1_000_000))
            .collect()
    }

    #[test]
    fn a_line_without_a_time_takes_that_of_its_neighbour() {
        assert_eq!(
            at(&["---- start 1 ----", "23:59:58.500000 n1 starts", "  in detail"]),
            [Some(500), Some(500), Some(500)]
        );
        assert_eq!(at(&["nothing here", "nor 12:00:00 here"]), [None, None]);
        assert_eq!(at(&["99:99:99 no", "1:2:3 no", "é:ü:ö", ""]), [None; 4]);
    }

    #[test]
    fn times_continue_past_midnight() {
        assert_eq!(
            at(&["23:59:59.000000 a", "00:00:01.250000 b", "2026-11-22T00:00:02Z c"]),
            [Some(1_000), Some(3_250), Some(4_000)]
        );
    }
}
