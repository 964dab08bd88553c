//! Violations of protocol invariants. They are detected in the nodes' traces rather than in the client history.

use std::fmt;

use perjury_checker::{Finding, Verdict, Witness};
use serde::{Deserialize, Serialize};

use crate::times::TimeFormat;

/// The property name under which protocol invariants are reported.
pub const INVARIANTS: &str = "protocol invariants";

/// An invariant violation, with the trace that led to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViolationRecord {
    /// The property of the corresponding finding.
    pub property: String,
    /// When the violation was detected, in nanoseconds since the start of the run.
    pub at: u64,
    /// The steps that led to the violation, in order.
    pub steps: Vec<TracedStep>,
}

/// One step in a node's trace.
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

impl ViolationRecord {
    /// Converts the record to a finding. Its counterexample has one line per step, followed by the violation.
    pub fn to_finding(&self, violation: &dyn fmt::Display, method: impl Into<String>) -> Finding {
        let sentence = format!("At {:.3} s: {violation}.", self.at as f64 / 1e9);
        let times = TimeFormat::for_times(self.steps.iter().map(|step| step.at));
        let story = self
            .steps
            .iter()
            .map(|step| format!("{}  {}", times.time(step.at), step.text))
            .chain([sentence.clone()]);
        let witnesses = vec![Witness::from_story(story.collect())];
        Finding::new(&self.property, Verdict::Invalid, sentence, method).with_evidence(0, witnesses)
    }
}
