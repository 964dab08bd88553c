//! ZAB's options, as `name=value`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::replica::ConfigError;
use crate::skeleton::settings::{setting, settings, shared};

/// The method of election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionMethod {
    /// Fast leader election.
    Fast,
    /// A random oracle, which may name any server at any time, or several at once. Safety must not depend on it (paper,
    /// phase 0).
    Oracle,
}

/// The consistency of a read, if the request does not say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// It is linearizable: a sync comes before it.
    Sync,
    /// It is sequentially consistent: the server reads its local state.
    Local,
}

settings! { "zab":
    tick: Duration = setting!("tick-ms", 50, parse_milliseconds(1, 60_000), "The interval between a leader's heartbeats.");
    sync_limit: Duration = setting!("sync-limit-ms", 300, parse_milliseconds(2, 600_000, "at least twice tick-ms"),
        "The timeout after which a leader without a quorum steps down, and a follower leaves a silent leader.");
    init_limit: Duration = setting!("init-limit-ms", 1000, parse_milliseconds(2, 600_000),
        "How long a new leader may take to get its history adopted by a quorum.");
    finalize_wait: Duration = setting!("finalize-wait-ms", 20, parse_milliseconds(1, 60_000),
        "How long a node waits for a better vote after a quorum agrees.");
    notify: Duration = setting!("notify-ms", 50, parse_milliseconds(1, 60_000),
        "How long a looking node waits before it resends its vote. Doubles each time.");
    notify_longest: Duration = setting!("notify-longest-ms", 800, parse_milliseconds(1, 600_000, "at least notify-ms"),
        "The maximum wait before a looking node resends its vote.");
    election: ElectionMethod = setting!("election", "fast", words("fast" = ElectionMethod::Fast, "oracle" = ElectionMethod::Oracle),
        "The election method: fast leader election, or a random oracle, on which safety must not depend.");
    observers: usize = setting!("observers", 0, parse_number(0, 1000, "fewer than the number of members"),
        "The number of members, counted from the last, that receive the log without voting. Non-members are observers too.");
    counter_limit: u32 = setting!("counter-limit", 4_294_967_295, parse_number(1, 4_294_967_295),
        "The highest transaction counter in an epoch; after it a new epoch is needed.");
    reads: ReadMode = setting!("reads", "sync", words("sync" = ReadMode::Sync, "local" = ReadMode::Local),
        "The consistency of reads: linearizable (after a sync that a quorum confirms) or sequential (from local state). A \
         request can override this.");
    read_only: bool = setting!("read-only", "off", words("on" = true, "off" = false),
        "With reads=local, a server that has lost its quorum keeps serving reads, as in ZooKeeper's read-only mode.");
    snapshot_every: usize = setting!("snapshot-every", 10_000, parse_number(0, 1_000_000_000),
        "The number of applied transactions between snapshots; 0 for no snapshots.");
    snapshot_keep: usize = setting!("snapshot-keep", 1000, parse_number(0, 1_000_000_000),
        "The number of transactions before a snapshot that are kept for slightly lagging learners.");
    piece: usize = setting!("piece-keys", 1000, parse_number(1, 1_000_000),
        "The number of keys in each chunk of a snapshot or state transfer.");
    snapshot_pause: Duration = setting!("snapshot-pause-us", 1000, parse_microseconds(1, 10_000_000),
        "The interval between the chunks of a snapshot, during which the state keeps changing.");
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    session_capacity: usize = shared::SESSION_CAPACITY;
    apply_delay: Duration = setting!("apply-delay-us", 0, parse_microseconds(0, 10_000_000),
        "The delay before each batch of committed transactions is applied, to model a slow state machine.");
}

impl Settings {
    /// Parses the given settings, with defaults for the others.
    ///
    /// # Errors
    /// If a setting is unknown, a value is out of range, or settings conflict. The error says what is expected.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let settings = Settings::read(given)?;
        if settings.sync_limit < 2 * settings.tick {
            return Err(ConfigError(format!(
                "sync-limit-ms={} is less than twice tick-ms={}, so a follower would leave a live leader; raise the limit \
                 or shorten the tick",
                settings.sync_limit.as_millis(),
                settings.tick.as_millis()
            )));
        }
        if settings.notify_longest < settings.notify {
            return Err(ConfigError(format!(
                "notify-longest-ms={} is less than notify-ms={}",
                settings.notify_longest.as_millis(),
                settings.notify.as_millis()
            )));
        }
        if settings.read_only && settings.reads != ReadMode::Local {
            return Err(ConfigError(
                "read-only=on needs reads=local: a sync needs a quorum".to_owned(),
            ));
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
            ("read-only=on", "reads=local"),
            ("tik-ms=5", "tick-ms"),
            ("reads=quorum", "sync, local"),
            ("tick-ms=200", "twice tick-ms"),
            ("notify-longest-ms=5", "notify-ms"),
        ];
        crate::skeleton::settings::assert_refused(Settings::parse, &cases);
    }
}
