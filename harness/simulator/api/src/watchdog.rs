//! Runs the user's code under limits, so that a handler that blocks or floods the network cannot hang a hunt.
//!
//! Each run has a new thread, which is abandoned if it blocks. That also resets thread-local state, such as the seeds of `HashMap`.

use std::cell::{Cell, OnceCell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use perjury_systems::NodeId;

/// The limit on messages, records, syncs and trace events per run.
const MAX_OUTPUTS: u64 = 5_000_000;
/// The limit on memory growth during a run, and the extra allowance per concurrent run.
const MAX_GROWTH_MIB: (u64, u64) = (2_048, 256);
const POLL: Duration = Duration::from_millis(50);
/// As for a main thread. Unoptimized futures are large.
const STACK_BYTES: usize = 8 << 20;

/// The limits of a run.
#[derive(Clone, Copy)]
pub(crate) struct Watchdog {
    pub(crate) handler_timeout: Duration,
    pub(crate) deadline: Option<Instant>,
    pub(crate) jobs: usize,
}

/// Why a run has no result.
pub(crate) struct Stopped {
    pub(crate) reason: String,
    /// Whether a handler did not return, so that its thread remains.
    pub(crate) is_blocked: bool,
}

impl Stopped {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Stopped {
            reason: reason.into(),
            is_blocked: false,
        }
    }
}

/// What a run's thread shares with the one that waits for it.
#[derive(Default)]
struct State {
    /// The call into the user's code that is in progress.
    handler: Option<(NodeId, &'static str)>,
    /// The thread's folder under `/proc`.
    task: Option<PathBuf>,
    calls: u64,
    outputs: u64,
    /// Why the run was stopped.
    stopped: Option<String>,
}

thread_local! {
    static STATE: OnceCell<Arc<Mutex<State>>> = const { OnceCell::new() };
    static IN_USER_CODE: Cell<bool> = const { Cell::new(false) };
    /// The message and location of each panic in the current handler, also of those that were caught.
    static PANICS: RefCell<Vec<(String, String)>> = const { RefCell::new(Vec::new()) };
}

/// Locks a mutex whose data stays valid if its holder panics.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn with_state<T>(access: impl FnOnce(&mut State) -> T) -> T {
    STATE.with(|state| access(&mut lock(state.get_or_init(Arc::default))))
}

impl Watchdog {
    /// Returns the result of `run`, or the limit that it exceeded.
    pub(crate) fn watch<T: Send + 'static>(
        &self,
        seed: u64,
        run: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Stopped> {
        let state = Arc::new(Mutex::new(State::default()));
        let (shared, (sender, result)) = (Arc::clone(&state), mpsc::channel());
        let max_growth = MAX_GROWTH_MIB.0 + MAX_GROWTH_MIB.1 * self.jobs.saturating_sub(1) as u64;
        let max_resident = resident_mib().map(|before| before + max_growth);
        // A stack overflow aborts the process, and prints only the thread's name.
        let spawned = thread::Builder::new()
            .name(format!("seed {seed}"))
            .stack_size(STACK_BYTES)
            .spawn(move || {
                let task = std::fs::read_link("/proc/thread-self").ok();
                lock(&shared).task = task;
                STATE.with(|state| drop(state.set(shared)));
                drop(sender.send(panic::catch_unwind(AssertUnwindSafe(run))));
            });
        spawned.map_err(|error| Stopped::new(format!("cannot start a thread: {error}")))?;
        let (mut calls, mut waited, mut cpu) = (0, Duration::ZERO, Duration::ZERO);
        let mut is_blocked = false;
        loop {
            let result = result.recv_timeout(POLL);
            let mut state = lock(&state);
            if let Some(reason) = state.stopped.clone() {
                return Err(Stopped { reason, is_blocked });
            }
            match result {
                Ok(result) => {
                    return result.map_err(|payload| {
                        Stopped::new(format!("panicked outside a handler: {}", message_of(&*payload)))
                    });
                }
                Err(RecvTimeoutError::Disconnected) => return Err(Stopped::new("the run's thread ended")),
                Err(RecvTimeoutError::Timeout) => {}
            }
            // Polls are counted instead of time, so that a suspended process does not look blocked. Nor does a thread that waits for
            // a processor.
            let (is_runnable, used) = state.task.as_deref().and_then(task_status).unwrap_or_default();
            let spent = used.saturating_sub(std::mem::replace(&mut cpu, used));
            waited = if state.calls == calls {
                waited + if is_runnable { spent } else { POLL }
            } else {
                Duration::ZERO
            };
            calls = state.calls;
            is_blocked = state.handler.is_some() && waited >= self.handler_timeout.max(POLL);
            state.stopped = match state.handler {
                Some((node, handler)) if is_blocked => Some(format!(
                    "{node} has been blocked in {handler} for {waited:?}\n\
                     hint: look for an endless loop, a deadlock or a blocking call, also in any task of an async node, \
                     or raise Simulation::handler_timeout"
                )),
                _ if resident_mib() > max_resident => Some(format!(
                    "the process grew by more than {max_growth} MiB of memory during the run"
                )),
                _ if self.deadline.is_some_and(|deadline| Instant::now() >= deadline) => {
                    Some("the time limit was reached".to_owned())
                }
                _ => None,
            };
        }
    }
}

/// Whether a thread is runnable, and its CPU time. See proc_pid_stat(5).
fn task_status(task: &Path) -> Option<(bool, Duration)> {
    let stat = std::fs::read_to_string(Path::new("/proc").join(task).join("stat")).ok()?;
    let fields = Vec::from_iter(stat.rsplit_once(')')?.1.split_whitespace());
    let ticks = |index: usize| fields.get(index)?.parse::<u64>().ok();
    Some((
        *fields.first()? == "R",
        Duration::from_millis(10 * (ticks(11)? + ticks(12)?)),
    ))
}

/// `None` on systems other than Linux.
fn resident_mib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.split_once("VmRSS:")?.1.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? >> 10)
}

/// Ends the current run without a verdict.
pub(crate) fn stop(reason: impl Into<String>) {
    with_state(|state| {
        state.stopped.get_or_insert_with(|| reason.into());
    });
}

/// Counts an output of a node, and leaves its handler if the run was stopped.
pub(crate) fn count_output(node: NodeId) {
    let (outputs, is_stopped) = with_state(|state| {
        state.outputs += 1;
        (state.outputs, state.stopped.is_some())
    });
    if outputs == MAX_OUTPUTS {
        stop(format!(
            "the nodes produced {MAX_OUTPUTS} messages, records and other outputs in one run, the last at {node}\n\
             hint: look for an endless loop, or for messages that multiply when they are duplicated"
        ));
    }
    if is_stopped && !thread::panicking() {
        panic::resume_unwind(Box::new("the run was stopped"));
    }
}

/// Takes back the count of queued outputs, which are counted again when they are carried out.
#[cfg(feature = "tokio")]
pub(crate) fn uncount_outputs(count: usize) {
    with_state(|state| state.outputs = state.outputs.saturating_sub(count as u64));
}

fn message_of(payload: &(dyn std::any::Any + Send)) -> &str {
    let message = payload.downcast_ref::<String>().map(String::as_str);
    message
        .or_else(|| payload.downcast_ref::<&str>().copied())
        .unwrap_or("no message")
}

/// Runs the user's code, and returns a panic's message with its location. The panic is not printed, because shrinking repeats it
/// hundreds of times.
pub(crate) fn catch<T>(node: NodeId, handler: &'static str, code: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IN_USER_CODE.get() {
                return previous(info);
            }
            let location = info.location().map(|location| format!(" at {location}"));
            PANICS.with_borrow_mut(|panics| {
                panics.push((
                    message_of(info.payload()).to_owned(),
                    location.unwrap_or_default(),
                ))
            });
        }));
    });
    with_state(|state| (state.handler, state.calls) = (Some((node, handler)), state.calls + 1));
    IN_USER_CODE.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(code));
    IN_USER_CODE.set(false);
    with_state(|state| state.handler = None);
    let (_, location) = PANICS.take().pop().unwrap_or_default();
    result.map_err(|payload| format!("{}{location}", message_of(&*payload)))
}

/// Like [`catch`], but the panic goes on to the simulator, which ends the node.
pub(crate) fn guard<T>(node: NodeId, handler: &'static str, code: impl FnOnce() -> T) -> T {
    let result = with_state(|state| state.stopped.clone()).map_or_else(|| catch(node, handler, code), Err);
    result.unwrap_or_else(|message| panic::resume_unwind(Box::new(message)))
}

/// Resumes the first panic of the current handler, if it had one that was caught.
#[cfg(feature = "tokio")]
pub(crate) fn resume_caught_panic() {
    if let Some((message, location)) = PANICS.take().first() {
        panic::resume_unwind(Box::new(format!("{message}{location}")));
    }
}
