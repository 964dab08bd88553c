//! The settings, as `name=value`. Each scheme has a subset of them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::replica::ConfigError;
use crate::skeleton::settings::{Setting, refuse_unknown, setting, settings, shared};

/// The commit protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Two-phase commit.
    TwoPhase,
    /// Three-phase commit.
    ThreePhase,
    /// Try, confirm, cancel.
    Tcc,
    /// Steps and compensations.
    Saga,
    /// Events are written to a table in the same transaction as their cause.
    Outbox,
    /// Messages become visible once their transaction has committed.
    Mq,
}

/// The termination protocol: which nodes an in-doubt participant asks for the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// The coordinator and the other participants, one of which may know.
    Cooperative,
    /// The coordinator.
    Coordinator,
    /// None: it waits for the decision.
    Wait,
}

/// The setting that selects the scheme. It is derived from the system's name, not set by users.
pub const SCHEME: &str = "scheme";

settings! { "2pc":
    scheme: Scheme = setting!("scheme", "2pc",
        words("2pc" = Scheme::TwoPhase, "3pc" = Scheme::ThreePhase, "tcc" = Scheme::Tcc, "saga" = Scheme::Saga,
            "outbox" = Scheme::Outbox, "mq" = Scheme::Mq),
        "The commit protocol.");
    presume_abort: bool = setting!("presume", "abort", words("abort" = true, "nothing" = false),
        "What the coordinator presumes about a transaction that it has no record of: abort, so that it logs only commits; \
         or nothing, so that it logs every transaction and also resends aborts.");
    termination: Termination = setting!("termination", "cooperative",
        words("cooperative" = Termination::Cooperative, "coordinator" = Termination::Coordinator,
            "wait" = Termination::Wait),
        "Which nodes an in-doubt participant asks for the outcome: all, only the coordinator, or none. With none, the \
         coordinator must presume nothing and resends its decision.");
    doubt_timeout: Duration = setting!("doubt-timeout-ms", 100, parse_milliseconds(1, 60_000),
        "How long a participant that voted yes waits for the outcome before it asks.");
    vote_timeout: Duration = setting!("vote-timeout-ms", 200, parse_milliseconds(1, 60_000),
        "How long the coordinator waits for participants to respond.");
    retry: Duration = setting!("retry-ms", 40, parse_milliseconds(1, 60_000),
        "The interval between retries of a message.");
    attempts: u64 = setting!("attempts", 3, parse_number(1, 100),
        "The maximum number of attempts in case of lock conflicts or timeouts.");
    silence_percent: u64 = setting!("silence-percent", 0, parse_number(0, 90),
        "The percentage of requests that participants ignore, as if overloaded.");
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    snapshot_every: u64 = setting!("snapshot-every", 20_000, parse_number(0, 1_000_000_000),
        "The number of log records between snapshots; 0 for no snapshots.");
    work: Duration = setting!("work-ms", 5, parse_milliseconds(0, 60_000),
        "The maximum duration of a local transaction.");
    quorum: bool = setting!("quorum", "on", words("on" = true, "off" = false),
        "On: committing needs a majority of pre-committed participants, which is safe under partitions. Off: as in the \
         textbook, the participants that respond decide, and the others are presumed crashed.");
}

/// The settings that all schemes share.
const COMMON: &[Setting] = SETTINGS.split_at(4).1.split_at(6).0;

const THREE_PHASE: [Setting; 8] = {
    let [
        _,
        _,
        _,
        doubt,
        votes,
        retry,
        attempts,
        silence,
        request,
        snapshots,
        _,
        quorum,
    ] = *SETTINGS
    else {
        panic!("the options are in this order");
    };
    [doubt, votes, retry, attempts, silence, request, snapshots, quorum]
};

impl Scheme {
    /// All of them.
    pub const ALL: [Scheme; 6] = [
        Scheme::TwoPhase,
        Scheme::ThreePhase,
        Scheme::Tcc,
        Scheme::Saga,
        Scheme::Outbox,
        Scheme::Mq,
    ];

    /// The name of the system.
    pub const fn name(self) -> &'static str {
        match self {
            Scheme::TwoPhase => "2pc",
            Scheme::ThreePhase => "3pc",
            Scheme::Tcc => "tcc",
            Scheme::Saga => "saga",
            Scheme::Outbox => "outbox",
            Scheme::Mq => "mq",
        }
    }

    /// Its settings.
    pub const fn settings(self) -> &'static [Setting] {
        match self {
            Scheme::TwoPhase => SETTINGS.split_at(1).1.split_at(9).0,
            Scheme::ThreePhase => &THREE_PHASE,
            Scheme::Outbox | Scheme::Mq => SETTINGS.split_at(4).1.split_at(7).0,
            Scheme::Tcc | Scheme::Saga => COMMON,
        }
    }
}

impl Settings {
    /// Parses the given settings, with defaults for the others.
    ///
    /// # Errors
    /// If a setting is unknown, a value is out of range, or settings conflict. The error says what is expected.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let named = given.get(SCHEME).map_or("2pc", String::as_str);
        let mut own = given.clone();
        own.remove(SCHEME);
        if let Some(scheme) = Scheme::ALL.iter().find(|scheme| scheme.name() == named) {
            refuse_unknown(named, scheme.settings(), &own)?;
        }
        let settings =
            Settings::read(given).map_err(|error| ConfigError(error.0.replacen("2pc", named, 1)))?;
        if settings.termination == Termination::Wait && settings.presume_abort {
            return Err(ConfigError(
                "2pc: with termination=wait, participants would never learn of a presumed abort; add presume=nothing"
                    .to_owned(),
            ));
        }
        Ok(settings)
    }

    /// Whether a transaction unknown to the coordinator counts as aborted.
    pub(super) fn presumes_abort(&self) -> bool {
        self.scheme == Scheme::TwoPhase && self.presume_abort
    }

    /// Whether transactions are isolated, so that no client sees partial effects.
    pub fn isolates(&self) -> bool {
        matches!(self.scheme, Scheme::TwoPhase | Scheme::ThreePhase)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_or_conflicting_settings_are_rejected() {
        crate::skeleton::settings::assert_refused(
            Settings::parse,
            &[
                ("termination=wait", "presume=nothing"),
                ("presume=commit", "abort, nothing"),
                ("silence-percent=100", "0 to 90"),
                ("scheme=saga,presume=nothing", "unknown saga setting `presume`"),
                ("quorum=off", "unknown 2pc setting `quorum`"),
            ],
        );
    }

    #[test]
    fn every_scheme_has_the_common_settings() {
        for scheme in Scheme::ALL {
            let names: Vec<&str> = scheme.settings().iter().map(|setting| setting.name).collect();
            assert!(names.contains(&"vote-timeout-ms") && names.contains(&"snapshot-every"));
            assert!(!names.contains(&SCHEME));
        }
        assert_eq!(COMMON.len(), 6);
    }
}
