//! Handles Ctrl-C, SIGTERM and SIGHUP alike: the first stops the run cleanly, and the second exits immediately.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, Once, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use perjury_engine::{record, store_history};
use perjury_results::TestRecord;
use perjury_runner::exit;
use perjury_verdict::{Observations, decide};

use super::CommandError;

type Interrupt = Arc<dyn Fn() + Send + Sync>;

/// The handlers of the living guards. Ctrl-C calls the newest.
static HANDLERS: Mutex<Vec<Interrupt>> = Mutex::new(Vec::new());
static INTERRUPTED_AT: OnceLock<Instant> = OnceLock::new();

/// Signals within this time count as one. `timeout` signals both its child and its process group.
const SAME_SIGNAL: Duration = Duration::from_millis(500);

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

    /// For a phase that has no run to interrupt: Ctrl-C calls [`exit_with_empty_run`].
    pub fn without_run(store: &Path) -> Result<Self, CommandError> {
        let store = store.to_owned();
        Self::new(move || exit_with_empty_run(&store))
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
    INTERRUPTED_AT.get().is_some()
}

/// Stores an interrupted run without a history, so that a CI job finds a verdict and a JUnit file, and exits.
pub fn exit_with_empty_run(store: &Path) {
    let test = TestRecord {
        system: "unknown".to_owned(),
        ..record::of_history("interrupted".to_owned(), Some("none"))
    };
    let run = Observations {
        interrupted: true,
        ..Observations::default()
    };
    let verdict = decide(&run, Default::default()).to_record(&run, &test.id, Duration::ZERO);
    match store_history(store, &test, &verdict, None, None, &[]) {
        Ok((folder, _)) => say!(
            "interrupted: nothing was checked; see {}",
            folder.path().display()
        ),
        Err(error) => say!("interrupted; error: {error}"),
    }
    std::process::exit(exit::INTERRUPTED.into())
}

fn handlers() -> MutexGuard<'static, Vec<Interrupt>> {
    HANDLERS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn on_interrupt() {
    let first = !is_interrupted();
    let since = INTERRUPTED_AT.get_or_init(Instant::now);
    if !first && since.elapsed() < SAME_SIGNAL {
        return;
    }
    match handlers().last() {
        Some(interrupt) if first => interrupt(),
        _ => std::process::exit(i32::from(exit::INTERRUPTED)),
    }
}

/// Calls `interrupt` once a time has passed, if one is given.
pub fn after(limit: Option<Duration>, interrupt: impl FnOnce() + Send + 'static) {
    if let Some(limit) = limit {
        std::thread::spawn(move || {
            std::thread::sleep(limit);
            interrupt();
        });
    }
}
