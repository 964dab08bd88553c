//! The random choices of a seed.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Each subject has its own stream, so that a new choice leaves the others as they are. Add streams at the end.
pub enum Stream {
    Case,
    Dialect,
    Failover,
    Crashes,
    Sweep,
    Responses,
    Rejections,
    Simulation,
    Speed,
    Breakage,
    Outage,
    Purchases,
    Web,
}

pub struct Random(ChaCha8Rng);

impl Random {
    pub fn new(seed: u64, stream: Stream) -> Self {
        let mut generator = ChaCha8Rng::seed_from_u64(seed);
        generator.set_stream(stream as u64);
        Random(generator)
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    pub fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }
}
