//! The progress display of a running test: live lines on a terminal, plain lines without one. Everything goes to
//! standard error; standard output is for data.

mod estimate;
mod statistics;

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use perjury_results::TestRecord;
use perjury_runner::{Notice, Phase};

use super::heartbeat;
use estimate::Estimate;
pub use statistics::LiveStatistics;

/// How often live lines are drawn.
const DRAW_EVERY: Duration = Duration::from_millis(200);

/// How often a plain line is printed.
const PRINT_EVERY: Duration = Duration::from_secs(5);

/// Listens to a test and tells a person.
#[derive(Debug)]
pub struct ProgressDisplay {
    tally: LiveStatistics,
    show: Show,
    drawn_at: Instant,
    estimate: Estimate,
}

#[derive(Debug)]
enum Show {
    /// Lines that are drawn over.
    Live(ProgressBar),
    /// A line now and then.
    Plain,
    /// Nothing, for machines.
    Quiet,
}

impl ProgressDisplay {
    /// `quiet` shows nothing.
    pub fn new(record: &TestRecord, quiet: bool) -> Self {
        let show = if quiet {
            Show::Quiet
        } else if std::io::stderr().is_terminal() {
            let target = ProgressDrawTarget::stderr_with_hz(10);
            let bar = ProgressBar::with_draw_target(Some(record.time_limit_ms), target);
            let style = ProgressStyle::with_template("{wide_bar:.cyan/dim} {prefix}\n{msg}")
                .expect("the template is well-formed")
                .progress_chars("━╸─");
            bar.set_style(style);
            heartbeat::print_above(&bar);
            Show::Live(bar)
        } else {
            Show::Plain
        };
        ProgressDisplay {
            tally: LiveStatistics::default(),
            show,
            drawn_at: Instant::now(),
            estimate: Estimate::of(record),
        }
    }

    /// Takes the next notice.
    pub fn on_notice(&mut self, notice: &Notice) {
        let told = self.tally.count_notice(notice);
        let into = self.tally.time_in_main(self.estimate.limit);
        if let Notice::Fault(fault) = notice {
            self.estimate.on_fault(fault.id, into);
        }
        match &self.show {
            Show::Quiet => return,
            Show::Live(bar) => {
                if let Some(line) = told {
                    bar.suspend(|| say!("{line}"));
                }
                if self.drawn_at.elapsed() < DRAW_EVERY {
                    return;
                }
                let total = self.estimate.total(into);
                bar.set_length(total.as_millis() as u64);
                bar.set_position(into.as_millis() as u64);
                bar.set_prefix(format!(
                    "{} {}/{} s",
                    self.tally.phase(),
                    into.as_secs(),
                    total.as_secs()
                ));
                bar.set_message(self.tally.lines().join("\n"));
                heartbeat::note_output();
                self.drawn_at = Instant::now();
                self.tally.begin_window();
            }
            Show::Plain => {
                if let Some(line) = told {
                    say!("{line}");
                }
                if self.drawn_at.elapsed() < PRINT_EVERY {
                    return;
                }
                say!("{}", self.tally.lines().join("; "));
                self.drawn_at = Instant::now();
                self.tally.begin_window();
            }
        }
        if matches!(
            notice,
            Notice::Phase {
                phase: Phase::Done,
                ..
            }
        ) {
            self.finish();
        }
    }

    /// Prints a line above the live ones.
    pub fn print(&self, line: &str) {
        match &self.show {
            Show::Live(bar) => bar.suspend(|| say!("{line}")),
            _ => say!("{line}"),
        }
    }

    /// Takes the live lines away.
    pub fn finish(&self) {
        if let Show::Live(bar) = &self.show {
            bar.finish_and_clear();
        }
    }
}
