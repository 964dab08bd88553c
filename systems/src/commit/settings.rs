//! The settings, as `name=value`. Each scheme has a subset of them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::replica::ConfigError;
use crate::skeleton::settings::{Setting, refuse_unknown, setting, settings, shared};

/// How a transaction comes to one outcome.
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
    /// Events in a table of the transaction that they tell of.
    Outbox,
    /// Messages that count once their transaction has committed.
    Mq,
}

/// The termination protocol of a participant that voted yes and has heard no more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// The coordinator and the other participants, one of which may know.
    Cooperative,
    /// The coordinator.
    Coordinator,
    /// Nobody: it waits until it is told.
    Wait,
}

/// The option that says which scheme it is. Nobody gives it: the system's name does.
pub const SCHEME: &str = "scheme";

settings! { "2pc":
    scheme: Scheme = setting!("scheme", "2pc",
        words("2pc" = Scheme::TwoPhase, "3pc" = Scheme::ThreePhase, "tcc" = Scheme::Tcc, "saga" = Scheme::Saga,
            "outbox" = Scheme::Outbox, "mq" = Scheme::Mq),
        "How a transaction comes to one outcome.");
    presume_abort: bool = setting!("presume", "abort", words("abort" = true, "nothing" = false),
        "What it means that the coordinator knows nothing of a transaction: that it was aborted, so that it writes down \
         only what it commits; or nothing, so that it writes down everything and repeats also that it aborts.");
    termination: Termination = setting!("termination", "cooperative",
        words("cooperative" = Termination::Cooperative, "coordinator" = Termination::Coordinator,
            "wait" = Termination::Wait),
        "Whom a participant asks that voted yes and has heard no more: everybody, the coordinator, or nobody, where the \
         coordinator presumes nothing and repeats what it decided.");
    doubt_timeout: Duration = setting!("doubt-timeout-ms", 100, parse_milliseconds(1, 60_000),
        "How long a participant that voted yes waits to be told the outcome before it asks.");
    vote_timeout: Duration = setting!("vote-timeout-ms", 200, parse_milliseconds(1, 60_000),
        "How long the coordinator waits for participants to answer.");
    retry: Duration = setting!("retry-ms", 40, parse_milliseconds(1, 60_000),
        "Between two attempts to tell somebody, or to ask.");
    attempts: u64 = setting!("attempts", 3, parse_number(1, 100),
        "How often something is tried that others were in the way of, or to which somebody did not answer.");
    silence_percent: u64 = setting!("silence-percent", 0, parse_number(0, 90),
        "How many of a hundred requests participants leave unanswered, as if they were overloaded.");
    request_timeout: Duration = shared::REQUEST_TIMEOUT;
    snapshot_every: u64 = setting!("snapshot-every", 20_000, parse_number(0, 1_000_000_000),
        "The whole state is written anew after so many records; 0 for never.");
    work: Duration = setting!("work-ms", 5, parse_milliseconds(0, 60_000),
        "How long a local transaction takes at most.");
    quorum: bool = setting!("quorum", "on", words("on" = true, "off" = false),
        "Whether a majority of the participants has to be ready to commit, so that partitions cannot contradict each \
         other; or, as in the textbook, all that answer, the others being taken for crashed.");
}

/// Those that all schemes have.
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

    /// Its options.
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
    /// Reads the options that were given; those that were not have their defaults.
    ///
    /// # Errors
    /// An unknown option or a value out of range, with what would be right; or options that do not go together.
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
                "2pc: with termination=wait participants would never hear of an abort that is presumed: add presume=nothing"
                    .to_owned(),
            ));
        }
        Ok(settings)
    }

    /// Whether what the coordinator does not know was aborted.
    pub(super) fn presumes_abort(&self) -> bool {
        self.scheme == Scheme::TwoPhase && self.presume_abort
    }

    /// Whether nobody sees a transaction half done.
    pub fn isolates(&self) -> bool {
        matches!(self.scheme, Scheme::TwoPhase | Scheme::ThreePhase)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_do_not_go_together_are_refused() {
        crate::skeleton::settings::assert_refused(
            Settings::parse,
            &[
                ("termination=wait", "presume=nothing"),
                ("presume=commit", "abort, nothing"),
                ("silence-percent=100", "0 to 90"),
                ("scheme=saga,presume=nothing", "saga has no setting `presume`"),
                ("quorum=off", "2pc has no setting `quorum`"),
            ],
        );
    }

    #[test]
    fn every_scheme_has_what_all_have() {
        for scheme in Scheme::ALL {
            let names: Vec<&str> = scheme.settings().iter().map(|setting| setting.name).collect();
            assert!(names.contains(&"vote-timeout-ms") && names.contains(&"snapshot-every"));
            assert!(!names.contains(&SCHEME));
        }
        assert_eq!(COMMON.len(), 6);
    }
}
