//! Multi-Paxos' options, as `name=value`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::types::Slot;
use crate::replica::ConfigError;
use crate::skeleton::settings::{setting, settings, shared};

/// How linearizable reads are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// The leader asks a quorum whether it still leads.
    Quorum,
    /// A read takes a slot, as a write does.
    Slot,
    /// The leader reads locally while a quorum of acceptors prevents others from leading (Paxos Made Live §5.2).
    Lease,
    /// Every replica reads locally, and a write waits for all lease holders (as in Ceph's monitors).
    Replicas,
}

impl ReadMode {
    /// Whether it depends on clocks.
    pub fn has_leases(self) -> bool {
        matches!(self, ReadMode::Lease | ReadMode::Replicas)
    }
}

settings! { "paxos":
    heartbeat: Duration = shared::HEARTBEAT;
    election_timeout: Duration = setting!("election-timeout-ms", 300,
        parse_milliseconds(2, 600_000, "at least twice heartbeat-ms"),
        "The minimum election timeout, and the length of a lease. Each timeout is chosen at random between this and twice this.");
    reads: ReadMode = setting!("reads", "quorum",
        words("quorum" = ReadMode::Quorum, "slot" = ReadMode::Slot, "lease" = ReadMode::Lease,
            "replicas" = ReadMode::Replicas),
        "How reads are served: confirmed by a quorum, ordered in a slot, under the leader's lease, or under a lease of \
         each replica (writes then wait for all lease holders).");
    lease_drift_ppm: u32 = shared::LEASE_DRIFT_PPM;
    alpha: Slot = setting!("alpha", 64, parse_number(1, 10_000),
        "The maximum number of open slots, which is also the number of slots after which a configuration takes effect.");
    max_batch: usize = setting!("max-batch", 64, parse_number(1, 10_000), "The maximum number of decrees in one Accept.");
    snapshot_every: u64 = setting!("snapshot-every", 10_000, parse_number(0, 1_000_000_000),
        "The number of executed slots between snapshots; 0 for no snapshots.");
    snapshot_keep: u64 = setting!("snapshot-keep", 1000, parse_number(0, 1_000_000_000),
        "The number of slots before a snapshot that are kept for slightly lagging nodes.");
    chunk_bytes: usize = setting!("chunk-bytes", 65_536, parse_number(1, 16_777_216),
        "The size of a snapshot chunk, in bytes.");
    catch_up_lag: u64 = setting!("catch-up-lag", 16, parse_number(0, 1_000_000),
        "The number of slots by which a learner may lag when it becomes an acceptor.");
    catch_up_timeout: Duration = shared::CATCH_UP_TIMEOUT;
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    session_capacity: usize = shared::SESSION_CAPACITY;
    register_disks: bool = shared::IDENTITY;
}

/// The maximum clock drift that leases tolerate, if reads use leases.
pub fn drift_limit_ppm(given: &BTreeMap<String, String>) -> Option<u32> {
    let settings = Settings::parse(given).ok()?;
    settings.reads.has_leases().then_some(settings.lease_drift_ppm)
}

impl Settings {
    /// Parses the given settings, with defaults for the others.
    ///
    /// # Errors
    /// If a setting is unknown, a value is out of range, or settings conflict. The error says what is expected.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let settings = Settings::read(given)?;
        if settings.election_timeout < 2 * settings.heartbeat {
            return Err(ConfigError(format!(
                "election-timeout-ms={} is less than twice heartbeat-ms={}, so nodes would start ballots against a live \
                 leader; raise the timeout or shorten the heartbeat interval",
                settings.election_timeout.as_millis(),
                settings.heartbeat.as_millis()
            )));
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_rejected_with_a_hint() {
        let cases = [
            ("hartbeat-ms=5", "heartbeat-ms"),
            ("alpha=0", "1 to 10000"),
            ("reads=local", "quorum, slot, lease, replicas"),
            ("heartbeat-ms=200", "twice heartbeat-ms"),
        ];
        crate::skeleton::settings::assert_refused(Settings::parse, &cases);
    }
}
