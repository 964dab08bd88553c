//! The words in which `kafka` and `watch` name their operations and anomalies.

use crate::anomaly::AnomalyKind::{self, *};
use crate::words::capitalize;

use super::{POLL, SEND, WATCH};

/// The operations of a log, and the words of its users.
#[derive(Debug)]
pub struct Terms {
    /// The function that appends.
    pub send: &'static str,
    /// The function that reads.
    pub poll: &'static str,
    pub(super) property: &'static str,
    pub(super) polled: &'static str,
    pub(super) log: &'static str,
    pub(super) message: &'static str,
    pub(super) offset: &'static str,
    /// The anomaly of a message that a poll passes over, and of one that no poll returns.
    pub(super) skipped: AnomalyKind,
    pub(super) lost: AnomalyKind,
}

/// Logs of messages.
pub const KAFKA: Terms = Terms {
    send: SEND,
    poll: POLL,
    property: "log",
    polled: "Polled",
    log: "log",
    message: "message",
    offset: "offset",
    skipped: SkippedMessage,
    lost: LostWrite,
};

/// The changes of keys.
pub const WATCHES: Terms = Terms {
    send: "write",
    poll: WATCH,
    property: "watch",
    polled: "Watched",
    log: "key",
    message: "value",
    offset: "revision",
    skipped: MissedEvent,
    lost: MissedEvent,
};

impl Terms {
    pub(super) fn title(&self, kind: AnomalyKind) -> String {
        match kind {
            PhantomValue => format!("Phantom {}", self.message),
            Duplicate => format!("Duplicate {}", self.message),
            InconsistentOffset => format!("Inconsistent {}", self.offset),
            DecreasingOffset => format!("Decreasing {}", self.offset),
            NonmonotonicSend => format!("Nonmonotonic {}", self.send),
            NonmonotonicPoll => format!("Nonmonotonic {}", self.poll),
            Divergence => "Lagging replica".to_owned(),
            _ => capitalize(kind.name().unwrap_or("violation")),
        }
    }
}

/// The name of an anomaly as a message begins with it, if `property` is that of a log or a watch.
pub fn anomaly_title(property: &str, kind: AnomalyKind) -> Option<String> {
    let terms = [&KAFKA, &WATCHES]
        .into_iter()
        .find(|terms| terms.property == property)?;
    Some(terms.title(kind))
}
