//! Limits the rate of operations.

use perjury_nemesis::stream;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::options::{MS, Options};

/// How late an operation may come and still be made up for; a tenth of the request time-out if that is more.
const LATENESS_MS: u64 = 100;

/// The times at which operations are due.
pub(crate) struct RateLimiter {
    /// The mean time between two operations; none for as many as there can be.
    interval_ns: Option<u64>,
    lateness_ns: u64,
    due_ns: u64,
    jitter: ChaCha8Rng,
}

impl RateLimiter {
    pub(crate) fn new(options: &Options) -> Self {
        RateLimiter {
            interval_ns: (options.rate > 0.0).then(|| (1e9 / options.rate) as u64),
            lateness_ns: LATENESS_MS
                .max(options.request_timeout_ms / 10)
                .saturating_mul(MS),
            due_ns: 0,
            jitter: stream(options.seed, "pace"),
        }
    }

    pub(crate) fn start_at(&mut self, now_ns: u64) {
        self.due_ns = now_ns;
    }

    /// When the next operation is due, if a rate is kept.
    pub(crate) fn due_ns(&self) -> Option<u64> {
        self.interval_ns.map(|_| self.due_ns)
    }

    /// Takes the turn of an operation, if one is due.
    pub(crate) fn take_turn(&mut self, now_ns: u64) -> bool {
        let Some(interval_ns @ 1..) = self.interval_ns else {
            return true;
        };
        if self.due_ns > now_ns {
            return false;
        }
        let jittered_ns = interval_ns * self.jitter.random_range(50..=150) / 100;
        self.due_ns = self.due_ns.max(now_ns.saturating_sub(self.lateness_ns)) + jittered_ns.max(1);
        true
    }
}
