//! How long a store takes to respond.

use std::time::Duration;

use perjury_runtime::thread;

use crate::conformance::os;
use crate::conformance::random::{Random, Stream};

/// Longer than the clients' timeout.
const STALL_MS: u64 = 1_300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Speed {
    Instant,
    /// Operations overlap.
    Jittery,
    /// The clients cannot reach their rate.
    Slow,
    /// Some requests time out, before or after their effect.
    Stalls,
}

impl Speed {
    pub const ALL: [Self; 4] = [Self::Instant, Self::Jittery, Self::Slow, Self::Stalls];

    pub fn generate(seed: u64) -> Self {
        use Speed::*;
        Random::new(seed, Stream::Speed)
            .pick(&[Instant, Instant, Jittery, Jittery, Jittery, Slow, Stalls, Stalls])
    }

    /// Runs an operation at some time while it is being served.
    pub fn serve<T>(self, operation: impl FnOnce() -> T) -> T {
        self.wait();
        let result = operation();
        self.wait();
        result
    }

    fn wait(self) {
        let time_ms = match self {
            Speed::Instant => return,
            Speed::Stalls if os::random().is_multiple_of(100) => STALL_MS,
            Speed::Jittery | Speed::Stalls => os::random() % 25,
            Speed::Slow => 20 + os::random() % 80,
        };
        thread::sleep(Duration::from_millis(time_ms));
    }
}
