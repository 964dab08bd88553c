//! Ctrl-C handling: the first stops the run cleanly, and the second exits immediately.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};

use perjury_runner::exit;

use super::CommandError;

type Interrupt = Box<dyn Fn() + Send>;

/// What Ctrl-C interrupts at the moment.
static RUNNING: Mutex<Option<Interrupt>> = Mutex::new(None);
static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// While it lives, Ctrl-C calls what it was made with. A second one ends this process at once, and the guard takes
/// the nodes away. One may live within another.
pub struct InterruptGuard {
    outer: Option<Interrupt>,
}

impl InterruptGuard {
    /// Lets Ctrl-C call `interrupt`, from a thread of its own.
    pub fn new(interrupt: impl Fn() + Send + 'static) -> Result<Self, CommandError> {
        static INSTALLED: Once = Once::new();
        let mut installed = Ok(());
        INSTALLED.call_once(|| installed = ctrlc::set_handler(on_interrupt));
        installed
            .map_err(|error| CommandError::Harness(format!("cannot install the Ctrl-C handler: {error}")))?;
        let outer = current_handler().replace(Box::new(interrupt));
        Ok(InterruptGuard { outer })
    }
}

impl Drop for InterruptGuard {
    fn drop(&mut self) {
        *current_handler() = self.outer.take();
    }
}

/// Whether Ctrl-C was pressed.
pub fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::SeqCst)
}

fn current_handler() -> MutexGuard<'static, Option<Interrupt>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn on_interrupt() {
    let first = !INTERRUPTED.swap(true, Ordering::SeqCst);
    match &*current_handler() {
        Some(interrupt) if first => interrupt(),
        _ => std::process::exit(i32::from(exit::INTERRUPTED)),
    }
}
