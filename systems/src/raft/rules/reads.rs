//! When a read may be answered.

use std::time::Duration;

use super::super::types::Index;

/// Whether a node may serve a read from local state without confirmation. It may not, because it may lag or have been
/// deposed (paper §8).
pub fn may_read_locally(leader: bool) -> bool {
    let _ = leader;
    false
}

/// Whether a leader may skip the heartbeat round after many reads without a write. It may not, because the writes may be
/// going to its successor (paper §8).
pub fn skips_confirmation(reads_since_write: u64) -> bool {
    let _ = reads_since_write;
    false
}

/// Whether a leader may use its commit index as a read index: once an entry of its own term is committed. Until then it
/// does not know which entries are (paper §8, thesis §6.4).
pub fn may_take_read_index(own_term_committed: bool) -> bool {
    own_term_committed
}

/// The round that a heartbeat response confirms: the one that it responds to, not a later one. The leader must hear
/// from a majority *after* the read arrived (thesis §6.4).
pub fn confirmed_round(answered: u64, latest: u64) -> u64 {
    let _ = latest;
    answered
}

/// Whether a read may be served: once its read index is applied (thesis §6.4).
pub fn may_answer_read(applied: Index, read_index: Index) -> bool {
    applied >= read_index
}

/// Whether a lease confirms a read. `holds` is `None` if leases are off, and then no bound on the drift helps (thesis §6.4.1).
pub fn uses_lease(holds: Option<bool>, drift_ppm: u32) -> bool {
    let _ = drift_ppm;
    holds == Some(true)
}

/// The length of the lease from a confirmed round: the minimum election timeout minus the possible drift between two
/// clocks (thesis §6.4.1). A voter whose clock is fast by `drift_ppm` waits too briefly, and a leader whose clock is
/// equally slow underestimates the elapsed time.
pub fn lease_length(election_timeout: Duration, drift_ppm: u32) -> Duration {
    const MILLION: u128 = 1_000_000;
    let drift = u128::from(drift_ppm).min(MILLION);
    let nanos = election_timeout.as_nanos() * (MILLION - drift) / (MILLION + drift);
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

/// The start of a lease: the time at which the round's heartbeats were *sent* (thesis §6.4.1).
pub fn lease_start(sent: Duration, answered: Duration) -> Duration {
    let _ = answered;
    sent
}

/// The elapsed part of a lease: by the clock, which keeps running while the process is paused.
pub fn lease_elapsed(by_clock: Duration, by_ticks: Duration) -> Duration {
    let _ = by_ticks;
    by_clock
}

/// Whether a leader may use its lease after starting a leadership transfer. It may not, because that election does not
/// wait for the lease to expire (thesis §6.4.1).
pub fn lease_holds(handed_over: bool) -> bool {
    !handed_over
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_on_slowest_clock_expires_before_election_timeout_on_fastest() {
        let timeout = Duration::from_millis(300);
        for drift_ppm in [0, 1, 500, 40_000, 100_000, 500_000, 900_000] {
            let lease = lease_length(timeout, drift_ppm).as_secs_f64();
            let drift = f64::from(drift_ppm) / 1e6;
            let leader_waits = lease / (1.0 - drift);
            let voter_waits = timeout.as_secs_f64() / (1.0 + drift);
            assert!(leader_waits <= voter_waits + 1e-9, "{drift_ppm} ppm");
        }
        assert_eq!(lease_length(timeout, 1_000_000), Duration::ZERO);
    }
}
