//! Throttles a state machine according to `apply-delay-us`.

/// The smallest batch: small, so that applying lags behind committing.
const MIN_BATCH: usize = 2;

/// A batch is at least the backlog divided by this.
const BACKLOG_SHARE: usize = 32;

/// The number of entries to apply next, out of `backlog` committed but unapplied ones.
///
/// With batches of one size, replaying a log would take as long as writing it did, and a correct node would miss any limit
/// on recovery.
pub(crate) fn batch_size(backlog: usize) -> usize {
    MIN_BATCH.max(backlog / BACKLOG_SHARE)
}
