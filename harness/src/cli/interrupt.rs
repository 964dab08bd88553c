//! Ctrl-C handling: the first stops the run cleanly, and the second exits immediately.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};

use perjury_runner::exit;

use super::CommandError;

type Interrupt = Arc<dyn Fn() + Send + Sync>;

/// The handlers of the living guards. Ctrl-C calls the newest.
static HANDLERS: Mutex<Vec<Interrupt>> = Mutex::new(Vec::new());
static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// While it lives, Ctrl-C calls what it was made with. A second one ends this process at once, and the guard takes
/// the nodes away. One may live within another, or replace it.
pub struct InterruptGuard {
    handler: Interrupt,
}

impl InterruptGuard {
    /// Lets Ctrl-C call `interrupt`, from a thread of its own.
    pub fn new(interrupt: impl Fn() + Send + Sync + 'static) -> Result<Self, CommandError> {
        static INSTALLED: Once = Once::new();
        let mut installed = Ok(());
        INSTALLED.call_once(|| installed = ctrlc::set_handler(on_interrupt));
        installed
            .map_err(|error| CommandError::Harness(format!("cannot install the Ctrl-C handler: {error}")))?;
        let handler: Interrupt = Arc::new(interrupt);
        handlers().push(Arc::clone(&handler));
        Ok(InterruptGuard { handler })
    }
}

impl Drop for InterruptGuard {
    fn drop(&mut self) {
        let mut handlers = handlers();
        let is_other = |handler: &Interrupt| !Arc::ptr_eq(handler, &self.handler);
        // The work of a guard that is replaced may have ended before Ctrl-C reached it.
        if let Some(successor) = handlers.last().filter(|last| is_other(last) && is_interrupted()) {
            successor();
        }
        handlers.retain(is_other);
    }
}

/// Whether Ctrl-C was pressed.
pub fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::SeqCst)
}

fn handlers() -> MutexGuard<'static, Vec<Interrupt>> {
    HANDLERS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn on_interrupt() {
    let first = !INTERRUPTED.swap(true, Ordering::SeqCst);
    match handlers().last() {
        Some(interrupt) if first => interrupt(),
        _ => std::process::exit(i32::from(exit::INTERRUPTED)),
    }
}

/// Calls `interrupt` once a time has passed, if one is given.
pub fn after(limit: Option<std::time::Duration>, interrupt: impl FnOnce() + Send + 'static) {
    if let Some(limit) = limit {
        std::thread::spawn(move || {
            std::thread::sleep(limit);
            interrupt();
        });
    }
}
