//! Constructors for responses.

use perjury_core::Value;
use perjury_runner::Answer;

pub fn ok(value: Value) -> Answer {
    Answer::Ok {
        value,
        version: None,
        term: 0,
        quorum: None,
    }
}

pub fn success() -> Answer {
    ok(Value::Nil)
}

/// Gives a success a term, because term 0 means that the system has no leader.
pub fn from_leader(mut answer: Answer) -> Answer {
    if let Answer::Ok { term, .. } = &mut answer {
        *term = 1;
    }
    answer
}

pub fn failed(error: &str) -> Answer {
    Answer::Failed {
        error: error.into(),
        observed: None,
        version: None,
    }
}

pub fn unavailable(error: &str) -> Answer {
    Answer::Unavailable {
        error: error.into(),
        leader: None,
    }
}

pub fn rejected() -> Answer {
    unavailable("rejected")
}

pub fn unknown(error: &str) -> Answer {
    Answer::Unknown { error: error.into() }
}
