//! The state machine's requests and replies.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::conformance::breakage::Symptom;
use crate::conformance::truth::Step;

/// The function of the command that a node logs when it starts again.
pub const RESTART: &str = "restart";

/// An operation, with its argument as the history records it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Request {
    pub f: String,
    pub key: String,
    pub argument: Value,
    pub aborts: bool,
    /// The same in all attempts of an idempotent operation.
    pub id: Option<String>,
    /// The bug needs a load option that did not affect this request.
    pub avoids_bug: bool,
    /// A deposed leader reads the data as it was this long ago.
    pub staleness_ms: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Command {
    pub request: Request,
    pub node: usize,
    pub at_ms: u64,
    /// Makes the random choices, so that every node makes the same.
    pub random: u64,
}

#[derive(Clone, PartialEq)]
pub enum Reply {
    Ok(Value),
    /// The key does not exist, or there is no message.
    Missing,
    PreconditionFailed,
    /// The request had no effect.
    Rejected,
    Compacted,
    /// There is no room for the key.
    NoSlot,
    Broken(Symptom),
    Crash,
}

/// What a response may say about its key besides the result.
#[derive(Clone, Copy)]
pub struct Versions {
    pub count: usize,
    pub was_absent: bool,
}

impl Request {
    pub fn is_read(&self) -> bool {
        matches!(
            &*self.f,
            "read" | "members" | "scan" | "poll" | "watch" | "list" | "stock"
        )
    }

    /// Probes are not in the history, so bugs leave them alone.
    pub fn is_probe(&self) -> bool {
        fn mentions_probe(value: &Value) -> bool {
            match value {
                Value::Array(elements) => elements.iter().any(mentions_probe),
                Value::Object(fields) => fields.values().any(mentions_probe),
                other => other.as_str().is_some_and(|text| text.contains("probe")),
            }
        }
        self.key.contains("probe") || mentions_probe(&self.argument)
    }

    /// Matches this very operation, with any outcome.
    pub fn invoked(&self) -> Step {
        Step {
            f: if self.f == "members" { "read" } else { &self.f }.to_owned(),
            key: self.key.clone(),
            argument: Some(self.argument.clone()),
            outcome: None,
            result: None,
            count: 1,
        }
    }

    pub fn ended(&self, outcome: &str) -> Step {
        Step {
            outcome: Some(outcome.to_owned()),
            ..self.invoked()
        }
    }

    /// Matches this many successful operations of the same function and key, with this result if there is one.
    pub fn returned(&self, result: Option<&Value>, count: usize) -> Step {
        Step {
            argument: None,
            result: result.cloned(),
            count,
            ..self.ended("ok")
        }
    }
}
