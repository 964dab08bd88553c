//! PBFT's options, as `name=value`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::types::Seq;
use crate::replica::ConfigError;
use crate::skeleton::settings::{setting, settings, shared};

/// Checkpoint intervals between the water marks.
pub(super) const WINDOW_CHECKPOINTS: u64 = 3;

settings! { "pbft":
    heartbeat: Duration = setting!("heartbeat-ms", 50, parse_milliseconds(1, 60_000),
        "The interval at which nodes report their progress and retransmit lost messages.");
    view_timeout: Duration = setting!("view-timeout-ms", 500,
        parse_milliseconds(4, 600_000, "at least four times heartbeat-ms"),
        "How long a request may wait before the primary is replaced. Doubles after every f + 1 consecutive view changes.");
    max_batch: usize = setting!("max-batch", 64, parse_number(1, 10_000), "The maximum number of requests in a batch.");
    pipeline: Seq = setting!("max-inflight", 4, parse_number(1, 1024),
        "The maximum number of batches in flight. Requests that arrive meanwhile share the next one.");
    resend_batches: usize = setting!("resend-batches", 16, parse_number(1, 1024),
        "The maximum number of batches whose messages are retransmitted per heartbeat.");
    checkpoint_every: Seq = setting!("snapshot-every", 32, parse_number(1, 1_000_000),
        "The number of batches between checkpoints. The log is discarded once a quorum has the same checkpoint.");
    chunk_bytes: usize = setting!("chunk-bytes", 65_536, parse_number(1, 16_777_216),
        "The size of a state transfer chunk, in bytes.");
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    session_capacity: usize = shared::SESSION_CAPACITY;
}

impl Settings {
    /// Parses the given settings, with defaults for the others.
    ///
    /// # Errors
    /// If a setting is unknown, a value is out of range, or settings conflict. The error says what is expected.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let settings = Settings::read(given)?;
        if settings.view_timeout < 4 * settings.heartbeat {
            return Err(ConfigError(format!(
                "view-timeout-ms={} is less than four times heartbeat-ms={}, so a primary would be replaced before a lost \
                 message is retransmitted; raise the timeout or shorten the heartbeat interval",
                settings.view_timeout.as_millis(),
                settings.heartbeat.as_millis()
            )));
        }
        Ok(settings)
    }

    /// The distance between the low and the high water mark (L in the paper).
    pub(super) fn window(&self) -> Seq {
        WINDOW_CHECKPOINTS * self.checkpoint_every
    }

    /// The view time-out in heartbeats.
    pub(super) fn view_timeout_ticks(&self) -> u64 {
        self.view_timeout.as_millis().div_ceil(self.heartbeat.as_millis()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_setting_is_rejected_with_the_valid_values() {
        let cases = [
            ("hartbeat-ms=5", "heartbeat-ms"),
            ("snapshot-every=0", "1 to 1000000"),
            ("heartbeat-ms=200", "four times heartbeat-ms"),
        ];
        crate::skeleton::settings::assert_refused(Settings::parse, &cases);
    }
}
