//! The channels of [`std::sync::mpsc`], on which a simulated task can wait too.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

pub use std::sync::mpsc::{RecvError, RecvTimeoutError, SendError, TryRecvError, TrySendError};

use crate::scheduler::{TaskId, installed};

/// The task that waits for a channel, or 0. Dropping it wakes that task, since the last sender may be gone.
#[derive(Clone, Debug, Default)]
struct Waiter(Arc<AtomicU64>);

impl Waiter {
    fn wake(&self) {
        if let Some(task) = TaskId::new(self.0.load(Ordering::Relaxed))
            && let Some(scheduler) = installed()
        {
            scheduler.unpark(task);
        }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.wake();
    }
}

/// See [`mpsc::Sender`].
pub struct Sender<T>(mpsc::Sender<T>, Waiter);

/// See [`mpsc::SyncSender`]. It never waits.
#[derive(Debug)]
pub struct SyncSender<T>(mpsc::SyncSender<T>, Waiter);

/// See [`mpsc::Receiver`].
#[derive(Debug)]
pub struct Receiver<T>(mpsc::Receiver<T>, Waiter);

/// An unbounded channel.
pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let ((sender, receiver), waiter) = (mpsc::channel(), Waiter::default());
    (Sender(sender, waiter.clone()), Receiver(receiver, waiter))
}

/// A channel that holds at most `bound` messages.
pub fn sync_channel<T>(bound: usize) -> (SyncSender<T>, Receiver<T>) {
    let ((sender, receiver), waiter) = (mpsc::sync_channel(bound), Waiter::default());
    (SyncSender(sender, waiter.clone()), Receiver(receiver, waiter))
}

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender(self.0.clone(), self.1.clone())
    }
}

impl<T> Sender<T> {
    /// Queues a message.
    ///
    /// # Errors
    /// If the receiver is gone.
    pub fn send(&self, message: T) -> Result<(), SendError<T>> {
        self.0.send(message).inspect(|()| self.1.wake())
    }
}

impl<T> SyncSender<T> {
    /// Queues a message.
    ///
    /// # Errors
    /// If the channel is full, or the receiver is gone.
    pub fn try_send(&self, message: T) -> Result<(), TrySendError<T>> {
        self.0.try_send(message).inspect(|()| self.1.wake())
    }
}

impl<T> Receiver<T> {
    /// Waits for a message.
    ///
    /// # Errors
    /// If all senders are gone.
    pub fn recv(&self) -> Result<T, RecvError> {
        self.recv_timeout(Duration::MAX).map_err(|_| RecvError)
    }

    /// Waits for a message for at most this long.
    ///
    /// # Errors
    /// If none arrives, or all senders are gone.
    pub fn recv_timeout(&self, limit: Duration) -> Result<T, RecvTimeoutError> {
        let Some(scheduler) = installed() else {
            return self.0.recv_timeout(limit);
        };
        let deadline = scheduler.now().checked_add(limit);
        loop {
            match self.0.try_recv() {
                Ok(message) => return Ok(message),
                Err(TryRecvError::Disconnected) => return Err(RecvTimeoutError::Disconnected),
                Err(TryRecvError::Empty) if deadline.is_some_and(|at| at <= scheduler.now()) => {
                    return Err(RecvTimeoutError::Timeout);
                }
                Err(TryRecvError::Empty) => {}
            }
            self.1.0.store(scheduler.current().get(), Ordering::Relaxed);
            scheduler.park(deadline);
            self.1.0.store(0, Ordering::Relaxed);
        }
    }

    /// Takes a message that has arrived.
    ///
    /// # Errors
    /// If there is none.
    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        self.0.try_recv()
    }
}

/// Waits for each message, until all senders are gone.
impl<T> Iterator for Receiver<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.recv().ok()
    }
}
