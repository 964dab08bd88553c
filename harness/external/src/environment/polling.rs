//! The pauses between polls.

use std::time::Duration;

use perjury_runtime::Instant;

pub(super) const SHORTEST_PAUSE: Duration = Duration::from_millis(1);

/// A quarter of the time waited so far, so that polling neither delays a fast program nor slows down a slow one.
pub(super) fn growing_pause(since: Instant, longest: Duration) -> Duration {
    (since.elapsed() / 4).clamp(SHORTEST_PAUSE, longest)
}
