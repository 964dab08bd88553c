//! The limit on the size of a response, which all protocols and drivers share.
//!
//! No part of a longer response is used. Nor can the run go on, since a correct node whose responses are all too long would seem
//! to be down. The driver therefore ends once any of its clients has [`exceeded`] the limit.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The limit, unless values are padded.
const BASE_BYTES: usize = 64 << 20;

/// How many padded values a response has room for besides.
const PADDED_VALUES: usize = 64;

static MAX_BYTES: AtomicUsize = AtomicUsize::new(BASE_BYTES);
static WAS_EXCEEDED: AtomicBool = AtomicBool::new(false);

/// The size of the largest response.
pub fn max_bytes() -> usize {
    MAX_BYTES.load(Ordering::Relaxed)
}

/// Raises the limit of this process for values that are padded to this size.
pub fn allow_values(size: u32) {
    MAX_BYTES.fetch_max(BASE_BYTES + PADDED_VALUES * size as usize, Ordering::Relaxed);
}

/// The error, if a response to this process has been too long.
pub fn exceeded() -> Option<String> {
    WAS_EXCEEDED.load(Ordering::Relaxed).then(describe)
}

/// Fails if a response with this many bytes is too long.
pub(super) fn check(bytes: usize) -> io::Result<()> {
    if bytes <= max_bytes() {
        return Ok(());
    }
    WAS_EXCEEDED.store(true, Ordering::Relaxed);
    Err(io::Error::other(describe()))
}

fn describe() -> String {
    format!(
        "a response is longer than the limit of {} MiB. Check that the system ends its responses, or request less data",
        max_bytes() >> 20
    )
}
