//! How errors are worded, and the cases in which it matters whether an error was a response.

use std::fmt;

use serde_json::{Value, json};

use crate::conformance::case::{Bug, Case, Ending, Fault, Workload};
use crate::conformance::habit::Habit;
use crate::conformance::random::{Random, Stream};

/// A driver's texts for a timeout, a refused connection, a broken connection and a rejection. `{}` is the node's message.
#[rustfmt::skip]
const WORDINGS: &[[&str; 4]] = &[
    ["timeout", "connection refused", "bad response", "{}"],
    ["timed out", "ECONNREFUSED", "connection reset", "server error: {}"],
    ["deadline exceeded", "no route to the node", "unexpected EOF", "{}"],
    ["rpc error: code = DeadlineExceeded", "rpc error: code = Unavailable", "rpc error: code = Internal", "rpc error: code = Aborted desc = {}"],
    ["gave up after 375 ms", "errno 111", "errno 104", "{} (retry within the timeout)"],
    ["Zeitüberschreitung", "Verbindung abgelehnt", "Verbindung getrennt", "abgewiesen"],
];

/// With these texts, only `responded` distinguishes a rejection from a timeout.
const AMBIGUOUS_WORDINGS: &[[&str; 4]] = &[["request failed"; 4], ["timeout"; 4]];

const NOT_LEADER: &[&str] = &[
    "not the leader; try {name}",
    "{name} is the leader",
    "MOVED {address}",
    "{name} at {address} leads since the election timeout",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeouts {
    /// The driver waits for as long as the node does.
    Unreported,
    Indeterminate,
    /// A read has no effect, so its timeout is a definite failure.
    FailReads,
}

#[derive(Clone, Copy, Debug)]
pub struct Dialect {
    pub has_responded_field: bool,
    pub timeouts: Timeouts,
    /// The message of a follower that knows its elected leader.
    pub not_leader: &'static str,
    timeout: &'static str,
    refusal: &'static str,
    breakage: &'static str,
    rejection: &'static str,
}

impl Dialect {
    pub fn generate(seed: u64) -> Self {
        let mut random = Random::new(seed, Stream::Dialect);
        let has_responded_field = random.percent(50);
        let ambiguous = if has_responded_field {
            AMBIGUOUS_WORDINGS
        } else {
            &[]
        };
        let [timeout, refusal, breakage, rejection] = random.pick(&[WORDINGS, ambiguous].concat());
        Dialect {
            has_responded_field,
            timeouts: random.pick(&[Timeouts::Unreported, Timeouts::Indeterminate, Timeouts::FailReads]),
            not_leader: random.pick(NOT_LEADER),
            timeout,
            refusal,
            breakage,
            rejection,
        }
    }

    /// A driver's response with the outcome `fail` or `info`.
    pub fn error(&self, outcome: &str, text: &str, responded: bool) -> Value {
        match self.has_responded_field {
            true => json!({outcome: text, "responded": responded}),
            false => json!({outcome: text}),
        }
    }

    pub fn timed_out(&self, is_read: bool) -> Value {
        let fails = is_read && self.timeouts == Timeouts::FailReads;
        self.error(if fails { "fail" } else { "info" }, self.timeout, false)
    }

    pub fn refused(&self) -> Value {
        self.error("fail", self.refusal, false)
    }

    pub fn broken_connection(&self) -> Value {
        self.error("info", self.breakage, false)
    }

    pub fn rejected(&self, outcome: &str, message: &str) -> Value {
        self.error(outcome, &self.rejection.replace("{}", message), true)
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let field = if self.has_responded_field {
            "with"
        } else {
            "without"
        };
        write!(f, "{:?}, {:?}, {field} responded", self.timeout, self.timeouts)
    }
}

/// Replaces a case if its seed belongs to a hung follower, or to a correct queue whose dequeues time out.
pub fn replace(case: &Case) -> Option<Case> {
    let round = case.seed as usize / 50;
    let mut base = Case {
        uses_driver: true,
        ending: Ending::TimeLimit,
        time_limit_ms: 2_000,
        ..case.clone()
    };
    if base.dialect.timeouts == Timeouts::Unreported {
        base.dialect.timeouts = Timeouts::FailReads;
    }
    let followers = match (case.seed % 50, round % 2) {
        (32, _) => Habit::RejectingFollowers,
        (33, 1) => Habit::UnavailableFollowers,
        (33, _) => {
            return Some(Case {
                workload: Workload::Queue,
                habits: [Habit::BlockingDequeues].into(),
                bug: None,
                fault: Fault::None,
                ..base
            });
        }
        _ => return None,
    };
    let workloads = Bug::HungFollower.workloads();
    base.habits = [followers].into();
    base.habits
        .extend((round % 3 == 1).then_some(Habit::NoReadyCheck));
    Some(Case {
        workload: workloads[round % workloads.len()],
        bug: Some(Bug::HungFollower),
        fault: Fault::Kill,
        target: case.target.max(2),
        fault_at_ms: 600,
        heal_at_ms: 1_400,
        ..base
    })
}
