//! When a read may be answered.

use std::time::Duration;

/// Whether any replica may serve reads from its local state. It may not, because it can lag.
pub fn may_read_anywhere() -> bool {
    false
}

/// Whether a leader may serve reads: once every value that an earlier leader may have got chosen is chosen again in its
/// ballot and executed (Paxos Made Live §5.2: the master must have "caught up").
pub fn may_read(recovered: bool) -> bool {
    recovered
}

/// The length of a lease: the time for which the acceptors honour it, minus the possible drift between two clocks
/// (Paxos Made Live §5.2: "the master has a shorter timeout for the lease than the replicas").
pub fn lease_length(timeout: Duration, drift_ppm: u32) -> Duration {
    const MILLION: u128 = 1_000_000;
    let drift = u128::from(drift_ppm).min(MILLION);
    let nanos = timeout.as_nanos() * (MILLION - drift) / (MILLION + drift);
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
