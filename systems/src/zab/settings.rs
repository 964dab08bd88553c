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
    /// Chance: any server at any time, also several at once. Safety must not depend on it (paper, phase 0).
    Oracle,
}

/// The consistency of a read, if the request does not say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// It is linearizable: a sync comes before it.
    Sync,
    /// It is sequentially consistent: the server answers from its own state.
    Local,
}

settings! { "zab":
    tick: Duration = setting!("tick-ms", 50, parse_milliseconds(1, 60_000), "Between two heartbeats of a leader.");
    sync_limit: Duration = setting!("sync-limit-ms", 300, parse_milliseconds(2, 600_000, "at least twice tick-ms"),
        "A leader without a quorum, and a follower without its leader, give up after so long.");
    init_limit: Duration = setting!("init-limit-ms", 1000, parse_milliseconds(2, 600_000),
        "How long a new leader may take until a quorum has adopted its history.");
    finalize_wait: Duration = setting!("finalize-wait-ms", 20, parse_milliseconds(1, 60_000),
        "How long a node waits for a better vote when a quorum agrees.");
    notify: Duration = setting!("notify-ms", 50, parse_milliseconds(1, 60_000),
        "How long a node that looks for a leader waits before it votes again; twice as long each time.");
    notify_longest: Duration = setting!("notify-longest-ms", 800, parse_milliseconds(1, 600_000, "at least notify-ms"),
        "The longest such wait.");
    election: ElectionMethod = setting!("election", "fast", words("fast" = ElectionMethod::Fast, "oracle" = ElectionMethod::Oracle),
        "Who says whom to elect: fast leader election, or chance, on which safety must not depend.");
    observers: usize = setting!("observers", 0, parse_number(0, 1000, "fewer than there are members"),
        "How many of the members, the last ones, receive the log without a vote. Nodes that are no members do, too.");
    counter_limit: u32 = setting!("counter-limit", 4_294_967_295, parse_number(1, 4_294_967_295),
        "The last transaction of an epoch: the next one needs another epoch.");
    reads: ReadMode = setting!("reads", "sync", words("sync" = ReadMode::Sync, "local" = ReadMode::Local),
        "What a read promises: linearizable, after a sync that a quorum confirms, or sequentially consistent, from \
         the server's own state. A request may ask for the one or the other.");
    read_only: bool = setting!("read-only", "off", words("on" = true, "off" = false),
        "With reads=local, a server that has lost its quorum goes on answering reads, as in ZooKeeper's read-only mode.");
    snapshot_every: usize = setting!("snapshot-every", 10_000, parse_number(0, 1_000_000_000),
        "A snapshot after so many applied transactions; 0 for never.");
    snapshot_keep: usize = setting!("snapshot-keep", 1000, parse_number(0, 1_000_000_000),
        "How many transactions before a snapshot stay in the log for learners that lag a little.");
    piece: usize = setting!("piece-keys", 1000, parse_number(1, 1_000_000),
        "How many keys at a time are written to a snapshot, or sent to a learner.");
    snapshot_pause: Duration = setting!("snapshot-pause-us", 1000, parse_microseconds(1, 10_000_000),
        "Between two pieces of a snapshot that is written, during which the state goes on changing.");
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    session_capacity: usize = shared::SESSION_CAPACITY;
    apply_delay: Duration = setting!("apply-delay-us", 0, parse_microseconds(0, 10_000_000),
        "How long every batch of committed transactions waits to be applied: a slow state machine.");
}

impl Settings {
    /// Reads the options; those that are not given have their defaults.
    ///
    /// # Errors
    /// An unknown name, a value out of range, or two that do not go together, with what would be right.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let settings = Settings::read(given)?;
        if settings.sync_limit < 2 * settings.tick {
            return Err(ConfigError(format!(
                "sync-limit-ms={} is less than twice tick-ms={}: a follower would leave a live leader; raise the one \
                 or lower the other",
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
    fn a_wrong_option_is_refused_with_what_would_be_right() {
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
