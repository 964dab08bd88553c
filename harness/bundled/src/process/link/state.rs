//! A link's state, shared by the control node and the proxies' thread.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use mio::Waker;

use super::Nth;
use perjury_inject::net::faults::LinkFaults;

#[derive(Debug)]
pub(super) struct LinkState {
    /// Where the proxy listens.
    pub address: SocketAddr,
    pub arrived: AtomicU64,
    pub dropped: AtomicU64,
    pub faults: LinkFaults,
    target: Mutex<Option<SocketAddr>>,
    /// Counts changes of the target.
    target_version: AtomicU64,
    /// Held messages that were released but not yet forwarded.
    let_through: Mutex<Vec<Nth>>,
}

impl LinkState {
    pub fn new(address: SocketAddr) -> Self {
        LinkState {
            address,
            arrived: AtomicU64::new(0),
            dropped: AtomicU64::new(0),
            faults: LinkFaults::default(),
            target: Mutex::new(None),
            target_version: AtomicU64::new(0),
            let_through: Mutex::default(),
        }
    }

    pub fn let_through(&self, message: Nth) {
        let mut all = self.let_through.lock().unwrap_or_else(PoisonError::into_inner);
        all.push(message);
    }

    /// Takes the messages released since the last call.
    pub fn take_let_through(&self) -> Vec<Nth> {
        std::mem::take(&mut *self.let_through.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub fn set_target(&self, address: Option<SocketAddr>) {
        *self.target.lock().unwrap_or_else(PoisonError::into_inner) = address;
        self.target_version.fetch_add(1, Ordering::Release);
    }

    pub fn target(&self) -> Option<SocketAddr> {
        *self.target.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn target_generation(&self) -> u64 {
        self.target_version.load(Ordering::Acquire)
    }
}

/// Wakes or stops the proxy thread.
#[derive(Debug)]
pub(super) struct ProxyControl {
    waker: Waker,
    stop: AtomicBool,
}

impl ProxyControl {
    pub fn new(waker: Waker) -> Self {
        ProxyControl {
            waker,
            stop: AtomicBool::new(false),
        }
    }

    pub fn wake(&self) {
        // It fails only if the thread has ended.
        let _ = self.waker.wake();
    }

    pub fn stop(&self) {
        self.stop.store(true, Ordering::Release);
        self.wake();
    }

    pub fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }
}
