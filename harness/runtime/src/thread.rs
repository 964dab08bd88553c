//! The threads of [`std::thread`], or simulated tasks.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use crate::mpsc::{self, Receiver};
use crate::scheduler::{self, installed};

/// See [`thread::JoinHandle`].
#[derive(Debug)]
pub struct JoinHandle<T>(Handle<T>);

#[derive(Debug)]
enum Handle<T> {
    Thread(thread::JoinHandle<T>),
    /// The task holds the other reference until it ends.
    Task(Receiver<T>, Arc<()>),
}

/// Starts a thread.
///
/// # Panics
/// If the system cannot create one.
pub fn spawn<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    try_spawn(run).expect("failed to spawn thread")
}

/// Starts a thread.
///
/// # Errors
/// If the system cannot create one.
pub fn try_spawn<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> io::Result<JoinHandle<T>> {
    let Some(scheduler) = installed() else {
        return Ok(JoinHandle(Handle::Thread(thread::Builder::new().spawn(run)?)));
    };
    let ((sender, result), running) = (mpsc::channel(), Arc::new(()));
    let handle = Handle::Task(result, Arc::clone(&running));
    scheduler.spawn(Box::new(move || drop((sender.send(run()), running))));
    Ok(JoinHandle(handle))
}

/// Waits for this long.
pub fn sleep(time: Duration) {
    match installed() {
        Some(scheduler) => scheduler::sleep(&*scheduler, time),
        None => thread::sleep(time),
    }
}

impl<T> JoinHandle<T> {
    /// Whether the thread has ended.
    pub fn is_finished(&self) -> bool {
        match &self.0 {
            Handle::Thread(thread) => thread.is_finished(),
            Handle::Task(_, running) => Arc::strong_count(running) == 1,
        }
    }

    /// Waits for the thread's result.
    ///
    /// # Errors
    /// If it panicked.
    pub fn join(self) -> thread::Result<T> {
        match self.0 {
            Handle::Thread(thread) => thread.join(),
            Handle::Task(result, _) => result.recv().map_err(|error| Box::new(error) as _),
        }
    }
}
