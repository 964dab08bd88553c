//! What the traces of bundled nodes show: elections, and violations of protocol invariants.

use std::fmt;

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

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

/// A node became leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    /// Nanoseconds since the start.
    pub at: u64,
    /// The node, and its term.
    pub leader: (Node, u64),
}

/// How often a mutant was exercised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutantSeen {
    /// How often the mutated code was reached.
    pub reached: u64,
    /// How often it behaved differently from the correct code.
    pub differed: u64,
}
