//! Evidence from inside the nodes: a violation that no client's operation proves, and the steps that led to it.

use std::fmt;

use perjury_checker::{Finding, Verdict, Witness};
use serde::{Deserialize, Serialize};

/// The name that the invariants of a protocol have among the properties.
pub const INVARIANTS: &str = "protocol invariants";

/// A violation that was seen inside the nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BreachRecord {
    /// The property of its finding.
    pub property: String,
    /// When it was seen, in nanoseconds since the start.
    pub at: u64,
    /// The steps that prove it, in order.
    pub steps: Vec<TracedStep>,
}

/// A step that a node recorded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TracedStep {
    /// Nanoseconds since the start.
    pub at: u64,
    /// The node and what it did.
    pub text: String,
}

impl fmt::Display for TracedStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.3} s  {}", self.at as f64 / 1e9, self.text)
    }
}

impl BreachRecord {
    /// The finding that tells it. Its story has a line for each step, and then the violation.
    pub fn to_finding(&self, violation: &dyn fmt::Display, method: impl Into<String>) -> Finding {
        let sentence = format!("At {:.3} s: {violation}.", self.at as f64 / 1e9);
        let story = self
            .steps
            .iter()
            .map(TracedStep::to_string)
            .chain([sentence.clone()]);
        let witnesses = vec![Witness::from_story(story.collect())];
        Finding::new(&self.property, Verdict::Invalid, sentence, method).with_evidence(0, witnesses)
    }
}
