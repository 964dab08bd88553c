//! Shows on standard error that a long check is still running.

use std::io::{IsTerminal, stderr};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use super::memory::MemoryMonitor;
use crate::cli::heartbeat::{PROGRESS_INTERVAL, clear_live_line};
use crate::cli::hunt::progress::Progress;
use crate::cli::repeat::duration_arg;

/// How long a check stays silent on a terminal.
const SILENCE: Duration = Duration::from_secs(2);

/// Runs `check`, and meanwhile shows the time and memory that it has used.
pub fn show_during<T>(limit: Duration, memory: &MemoryMonitor, check: impl FnOnce() -> T) -> T {
    let (running, finished) = channel::<()>();
    let show = move || {
        let runs_after = |wait| finished.recv_timeout(wait) == Err(RecvTimeoutError::Timeout);
        let (began, mut progress) = (Instant::now(), Progress::new());
        if !runs_after(if stderr().is_terminal() {
            SILENCE
        } else {
            PROGRESS_INTERVAL
        }) {
            return;
        }
        while runs_after(Duration::from_millis(250)) {
            progress.show(|| {
                let (seconds, used) = (began.elapsed().as_secs(), memory.used_bytes() >> 20);
                format!(
                    "checking: {seconds}s, {used} MiB (limits: {} after reading, {} MiB)",
                    duration_arg(limit),
                    memory.limit >> 20
                )
            });
        }
        clear_live_line();
    };
    std::thread::scope(|scope| {
        // Dropping the sender ends the thread, also on a panic.
        let _running = running;
        // Without memory for a thread, the check goes on in silence.
        let _ = std::thread::Builder::new().spawn_scoped(scope, show);
        check()
    })
}
