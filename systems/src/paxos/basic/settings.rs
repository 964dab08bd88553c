//! Basic Paxos' options, as `name=value`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::replica::ConfigError;
use crate::skeleton::settings::{setting, settings, shared};

settings! { "basic-paxos":
    ballot_timeout: Duration = setting!("ballot-timeout-ms", 100, parse_milliseconds(1, 60_000),
        "How long a ballot may take before its proposer tries another.");
    backoff: Duration = setting!("backoff-ms", 10, parse_milliseconds(1, 60_000),
        "The minimum backoff before another ballot; the maximum doubles with each failed ballot.");
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    snapshot_every: u64 = setting!("snapshot-every", 20_000, parse_number(0, 1_000_000_000),
        "The number of log records between snapshots; 0 for no snapshots.");
    register_disks: bool = shared::IDENTITY;
}

impl Settings {
    /// Parses the given settings, with defaults for the others.
    ///
    /// # Errors
    /// If a setting is unknown or a value is out of range. The error says what is expected.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Settings::read(given)
    }
}
