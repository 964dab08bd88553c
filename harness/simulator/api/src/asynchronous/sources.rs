//! The time and entropy that replace the operating system's on a run's thread.

#![allow(dead_code, reason = "only some platforms can interpose them")]

use std::cell::{Cell, RefCell};

use perjury_systems::driver::Clocks;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

const LENGTHS: usize = 67;

// These have no destructors, so that they can be read while a thread starts or ends.
thread_local! {
    static CLOCKS: Cell<Option<Clocks>> = const { Cell::new(None) };
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    /// Requests are counted by length, so that a library that seeds itself once per process does not shift the others.
    static REQUESTS: RefCell<[u64; LENGTHS]> = const { RefCell::new([0; LENGTHS]) };
}

/// Seeds this thread's entropy, unless it is already seeded.
pub(super) fn seed_thread(seed: u64) {
    SEED.set(SEED.get().or(Some(seed)));
}

/// The next random bytes, if this thread is seeded.
pub(super) fn entropy(length: usize) -> Option<impl Iterator<Item = u8>> {
    let mut rng = ChaCha8Rng::seed_from_u64(SEED.get()? ^ length as u64);
    REQUESTS.with_borrow_mut(|requests| {
        requests[length % LENGTHS] += 1;
        rng.set_stream(requests[length % LENGTHS]);
    });
    Some((0..length).map(move |_| rng.next_u32() as u8))
}

/// The clocks of the node that is running on this thread.
pub(super) fn clocks() -> Option<Clocks> {
    CLOCKS.get()
}

pub(super) fn with_clocks<T>(clocks: Clocks, code: impl FnOnce() -> T) -> T {
    struct Restore(Option<Clocks>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CLOCKS.set(self.0);
        }
    }
    let _restore = Restore(CLOCKS.replace(Some(clocks)));
    code()
}
