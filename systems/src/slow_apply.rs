//! Throttles a state machine according to `apply-delay-us`.

/// The smallest batch: small, so that applying lags behind committing.
const MIN_BATCH: usize = 2;

/// A batch takes at least one in this many of the entries that wait.
const BACKLOG_SHARE: usize = 32;

/// The number of entries to apply next, of `backlog` that are committed and wait.
///
/// With batches of one size, replaying a log would take as long as writing it did, and a correct node would miss any limit
/// on recovery.
pub(crate) fn batch_size(backlog: usize) -> usize {
    MIN_BATCH.max(backlog / BACKLOG_SHARE)
}
