//! The progress of a hunt: one live line on a terminal, and a line now and then in a log.

use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use perjury_checker::words::sanitize;
use perjury_search::hunt::{RunningTest, Totals};

use crate::cli::heartbeat::{PROGRESS_INTERVAL, draw_live_line};
use crate::cli::repeat::duration_arg;

const DRAW_EVERY: Duration = Duration::from_millis(500);

/// For a terminal that does not report its size.
const DEFAULT_WIDTH: usize = 80;

pub struct Progress {
    every: Duration,
    shown: Option<Instant>,
}

impl Progress {
    /// A log gets the first line, and then one every few seconds.
    pub fn new() -> Self {
        Progress {
            every: if stderr().is_terminal() {
                DRAW_EVERY
            } else {
                PROGRESS_INTERVAL
            },
            shown: None,
        }
    }

    /// Shows the line if one is due. A narrow terminal gets only its beginning.
    pub fn show(&mut self, line: impl FnOnce() -> String) {
        if self.shown.is_some_and(|shown| shown.elapsed() < self.every) {
            return;
        }
        self.shown = Some(Instant::now());
        if stderr().is_terminal() {
            let size = terminal_size::terminal_size_of(stderr());
            draw_live_line(&fit(
                &line(),
                size.map_or(DEFAULT_WIDTH, |(width, _)| width.0.into()),
            ));
        } else {
            say!("{}", line());
        }
    }
}

/// Shortens a line so that it does not wrap. Characters outside ASCII may take two columns.
fn fit(line: &str, width: usize) -> String {
    let (mut fitted, mut columns) = (String::new(), 0);
    for character in sanitize(line, usize::MAX).chars() {
        columns += if character.is_ascii() { 1 } else { 2 };
        if columns >= width {
            fitted.pop();
            return fitted + "…";
        }
        fitted.push(character);
    }
    fitted
}

/// The time left and the totals. `max_runs` is `u64::MAX` if only time limits the hunt.
pub fn describe(totals: &Totals, max_runs: u64, left: Option<Duration>) -> String {
    let time = match left.map(|left| left.as_secs_f64().round() as u64) {
        None => String::new(),
        Some(0) => "finishing, ".to_owned(),
        Some(seconds) => format!("{} left, ", duration_arg(Duration::from_secs(seconds))),
    };
    match max_runs {
        u64::MAX => format!("{time}{} done, {} failed", totals.runs, totals.failed),
        _ => format!(
            "{time}{} of {max_runs} done, {} failed",
            totals.runs, totals.failed
        ),
    }
}

/// What a running test adds to that line.
pub fn describe_run(run: &RunningTest) -> String {
    let faults = match &*run.spec.nemesis {
        "none" => String::new(),
        names => format!(" under {names}"),
    };
    format!(
        " | {}{}{faults}, {}s",
        run.spec.crash_states.map_or("", |_| "crash states of "),
        run.spec.workload.as_deref().unwrap_or_default(),
        run.began.elapsed().as_secs()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_live_line_never_reaches_the_last_column() {
        assert_eq!(fit("1m left", 8), "1m left");
        assert_eq!(fit("1m left", 7), "1m le…");
        assert_eq!(fit("日本語日本語", 7), "日本…");
        assert!(!fit("a\nb\x1b[2J", 80).contains(char::is_control));
    }
}
