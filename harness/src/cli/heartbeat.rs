//! Prints a line whenever standard error has been silent for too long, so that no command seems to hang.

use std::io::{IsTerminal, stderr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, WeakProgressBar};
use perjury_engine::repeat::duration_arg;

/// The manual guarantees ten seconds, also on a busy machine.
const MAX_SILENCE: Duration = Duration::from_secs(9);

/// How often a command with a progress line of its own prints it to a log.
pub const PROGRESS_INTERVAL: Duration = Duration::from_secs(8);

struct State {
    last_output: Option<Instant>,
    activity: &'static str,
    bar: Option<WeakProgressBar>,
}

fn state() -> MutexGuard<'static, State> {
    static STATE: Mutex<State> = Mutex::new(State {
        last_output: None,
        activity: "running",
        bar: None,
    });
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Records that something was written to standard error.
pub fn note_output() {
    state().last_output = Some(Instant::now());
}

/// Sets the words that follow "still".
pub fn set_activity(activity: &'static str) {
    state().activity = activity;
}

/// Makes the lines appear above this bar, for as long as it exists.
pub fn print_above(bar: &ProgressBar) {
    state().bar = Some(bar.downgrade());
}

/// Starts the thread, which lasts as long as the process.
pub fn start() {
    let began = Instant::now();
    let beat = move || {
        loop {
            let silence = state().last_output.unwrap_or(began).elapsed();
            if let Some(left) = MAX_SILENCE.checked_sub(silence) {
                std::thread::sleep(left);
                continue;
            }
            let activity = state().activity;
            let age = duration_arg(Duration::from_secs(began.elapsed().as_secs()));
            let print = || say!("still {activity}, {age} after the start");
            let bar = state().bar.as_ref().and_then(WeakProgressBar::upgrade);
            match bar {
                Some(bar) => bar.suspend(print),
                None => {
                    clear_live_line();
                    print();
                }
            }
        }
    };
    // Without memory for a thread, the command goes on in silence.
    let _ = std::thread::Builder::new().spawn(beat);
}

/// Replaces the live line of a terminal. The cursor returns to its beginning, so that all of it is erased even if a resized
/// terminal has wrapped it.
pub fn draw_live_line(line: &str) {
    let _ = std::io::Write::write_all(&mut stderr(), format!("\r\x1b[J{line}\r").as_bytes());
    note_output();
}

/// Removes the live line, before anything else is printed.
pub fn clear_live_line() {
    if stderr().is_terminal() {
        draw_live_line("");
    }
}
