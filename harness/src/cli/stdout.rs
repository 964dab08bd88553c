//! Standard output for all commands. A failed write does not end a command, so it cannot replace the verdict with another
//! exit code or leave a run half stored.

use std::io::{self, ErrorKind, StdoutLock, Write};
use std::sync::OnceLock;

use perjury_runner::exit;

/// The first write error. Later output is discarded.
static FAILURE: OnceLock<io::Error> = OnceLock::new();

/// Locked standard output, whose writes always succeed.
pub struct Stdout(StdoutLock<'static>);

/// Locks standard output.
pub fn lock() -> Stdout {
    Stdout(io::stdout().lock())
}

/// Whether output is being discarded.
pub fn has_failed() -> bool {
    FAILURE.get().is_some()
}

/// Runs a write to standard output and records its error.
pub fn attempt(write: impl FnOnce() -> io::Result<()>) {
    if !has_failed()
        && let Err(error) = write()
    {
        FAILURE.get_or_init(|| error);
    }
}

/// Flushes the output and returns the final exit code. A reader that went away changes nothing. Any other error, such as a
/// full disk, is a harness error, which only a violation outranks.
pub fn finish(code: u8) -> u8 {
    attempt(|| io::stdout().flush());
    match FAILURE.get() {
        Some(error) if error.kind() != ErrorKind::BrokenPipe => {
            say!("error: cannot write to standard output: {error}");
            exit::worst([code, exit::HARNESS])
        }
        _ => code,
    }
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        attempt(|| self.0.write_all(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        attempt(|| self.0.flush());
        Ok(())
    }
}
