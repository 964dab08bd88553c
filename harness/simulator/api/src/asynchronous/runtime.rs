//! A Tokio runtime that the simulator runs step by step, and whose clock follows the node's.

#![allow(unexpected_cfgs, reason = "users set `tokio_unstable` in their own build")]

use std::sync::Arc;
use std::time::Duration;

use perjury_systems::driver::Clocks;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;

use super::sources;
use crate::watchdog;

pub(super) const NO_THREADS: &str = "a node uses another thread, which cannot run in simulated time\n\
    hint: replace spawn_blocking, tokio::fs and std::thread with tasks and AsyncContext::persist";

pub(super) struct PausedRuntime {
    runtime: Runtime,
    idle: Arc<Notify>,
    clocks: Clocks,
}

impl PausedRuntime {
    pub(super) fn new(seed: u64, clocks: Clocks) -> Self {
        sources::seed_thread(seed);
        let idle = Arc::new(Notify::new());
        let on_idle = Arc::clone(&idle);
        let mut builder = Builder::new_current_thread();
        builder
            .enable_time()
            .start_paused(true)
            .on_thread_park(move || on_idle.notify_waiters());
        // Tokio asks for the name in the task that calls `spawn_blocking`.
        builder.thread_name_fn(|| {
            watchdog::stop(NO_THREADS);
            "blocking".to_owned()
        });
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        let runtime = sources::with_clocks(clocks, || builder.build())
            .expect("a runtime without I/O needs no resources");
        PausedRuntime {
            runtime,
            idle,
            clocks,
        }
    }

    /// Moves the clock, calls `input`, and runs the tasks until all of them wait. Resumes a task's panic.
    pub(super) fn run(&mut self, clocks: Clocks, input: impl FnOnce()) {
        let elapsed = clocks.0 - std::mem::replace(&mut self.clocks, clocks).0;
        let idle = Arc::clone(&self.idle);
        let step = async {
            if elapsed > Duration::ZERO {
                tokio::time::advance(elapsed).await;
            }
            input();
            // A task that wakes just before the runtime parks keeps Tokio from jumping to its next timer.
            let _ = tokio::spawn(async move { idle.notified().await }).await;
        };
        sources::with_clocks(clocks, || self.runtime.block_on(step));
        // `UnhandledPanic::ShutdownRuntime` is no alternative: it aborts the process if dropped tasks wake others.
        watchdog::resume_caught_panic();
    }

    /// Calls `code` with this runtime and its clocks, and runs no task.
    pub(super) fn enter<T>(&self, code: impl FnOnce() -> T) -> T {
        let _entered = self.runtime.enter();
        sources::with_clocks(self.clocks, code)
    }
}
