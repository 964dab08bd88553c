//! Raft's options, as `name=value`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::replica::ConfigError;
use crate::skeleton::settings::{setting, settings, shared};

/// How linearizable reads are confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// A round of heartbeats for every batch of reads (thesis §6.4).
    ReadIndex,
    /// By a lease, which is safe while clocks stay within the declared drift (thesis §6.4.1).
    Lease,
}

/// How the voters change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipMode {
    /// Always through a joint configuration (paper §6).
    Joint,
    /// One node at a time in one step (thesis §4.1); more than one through a joint configuration.
    Single,
}

settings! { "raft":
    heartbeat: Duration = shared::HEARTBEAT;
    election_timeout: Duration = setting!("election-timeout-ms", 300,
        parse_milliseconds(2, 600_000, "at least twice heartbeat-ms"),
        "The minimum election timeout. Each timeout is chosen at random between this and twice this.");
    prevote: bool = setting!("prevote", "on", words("on" = true, "off" = false),
        "Run a PreVote round before each election, and reject candidates while the leader is alive.");
    check_quorum: bool = setting!("check-quorum", "on", words("on" = true, "off" = false),
        "A leader steps down when no majority responds.");
    reads: ReadMode = setting!("reads", "readindex",
        words("readindex" = ReadMode::ReadIndex, "lease" = ReadMode::Lease),
        "How reads are confirmed: by a round of heartbeats, or by a lease, which assumes bounded clock drift.");
    lease_drift_ppm: u32 = shared::LEASE_DRIFT_PPM;
    max_entries_per_append: usize = setting!("max-entries-per-append", 64, parse_number(1, 100_000),
        "The maximum number of entries in one append.");
    max_inflight: usize = setting!("max-inflight", 8, parse_number(1, 1024),
        "The maximum number of unacknowledged appends per follower.");
    snapshot_every: u64 = setting!("snapshot-every", 10_000, parse_number(0, 1_000_000_000),
        "The number of applied entries between snapshots; 0 for no snapshots.");
    snapshot_keep: u64 = setting!("snapshot-keep", 1000, parse_number(0, 1_000_000_000),
        "The number of entries before a snapshot that are kept for slightly lagging followers.");
    chunk_bytes: usize = setting!("chunk-bytes", 65_536, parse_number(1, 16_777_216),
        "The size of a snapshot chunk, in bytes.");
    membership: MembershipMode = setting!("membership", "joint",
        words("joint" = MembershipMode::Joint, "single" = MembershipMode::Single),
        "How the voters change: by joint consensus, or by single-server changes.");
    catch_up_lag: u64 = setting!("catch-up-lag", 16, parse_number(0, 1_000_000),
        "The number of entries by which a learner may lag when it is promoted to voter.");
    catch_up_timeout: Duration = shared::CATCH_UP_TIMEOUT;
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    session_capacity: usize = shared::SESSION_CAPACITY;
    apply_delay: Duration = setting!("apply-delay-us", 0, parse_microseconds(0, 10_000_000),
        "The delay before each batch of committed entries is applied, to model a slow state machine.");
    register_disks: bool = shared::IDENTITY;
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
                "election-timeout-ms={} is less than twice heartbeat-ms={}, so followers would campaign against a live \
                 leader; raise the timeout or shorten the heartbeat interval",
                settings.election_timeout.as_millis(),
                settings.heartbeat.as_millis()
            )));
        }
        if settings.reads == ReadMode::Lease && !settings.prevote {
            return Err(ConfigError(
                "reads=lease needs prevote=on: a lease is safe only if voters reject candidates while the leader is alive"
                    .into(),
            ));
        }
        Ok(settings)
    }
}

/// The maximum clock drift under these settings, in parts per million. Only leases depend on clocks.
pub fn drift_limit_ppm(settings: &BTreeMap<String, String>) -> Option<u32> {
    let settings = Settings::parse(settings).ok()?;
    (settings.reads == ReadMode::Lease).then_some(settings.lease_drift_ppm)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_rejected_with_a_hint() {
        let cases = [
            ("hartbeat-ms=5", "heartbeat-ms"),
            ("heartbeat-ms=0", "1 to 60000"),
            ("prevote=yes", "on, off"),
            ("heartbeat-ms=200", "twice heartbeat-ms"),
            ("reads=lease,prevote=off", "prevote=on"),
        ];
        crate::skeleton::settings::assert_refused(Settings::parse, &cases);
    }
}
