//! Checks and descriptions of the steps that nodes record, and the type of an invariant violation.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ids::NodeId;

/// An invariant violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvariantViolation {
    /// The invariant's id: `R-I1`.
    pub invariant: String,
    /// Its name: `election safety`.
    pub name: String,
    /// The node at which it was detected.
    pub node: NodeId,
    /// A description of the violation.
    pub what: String,
    /// The affected transaction, as [`Narration::subject`] names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
}

/// The description of a protocol step in a counterexample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Narration {
    /// The transaction that the step belongs to. `None` if it affects all open transactions at the node, as a restart does.
    pub subject: Option<String>,
    /// The sentence without its subject, the node: `votes yes on transaction 1.4`.
    pub predicate: String,
}

impl InvariantViolation {
    /// A violation of the invariant with this ID and name.
    pub(crate) fn new((invariant, name): (&str, &str), node: NodeId, what: String) -> Self {
        InvariantViolation {
            invariant: invariant.to_owned(),
            name: name.to_owned(),
            node,
            what,
            subject: None,
        }
    }

    /// Names the transaction whose steps form the counterexample.
    pub(crate) fn about(self, subject: impl fmt::Display) -> Self {
        let subject = Some(subject.to_string());
        InvariantViolation { subject, ..self }
    }
}

/// Checks invariants from traces alone, for nodes whose state cannot be inspected. Each node's traces must be in order;
/// the interleaving of nodes does not matter.
pub trait CheckTrace<Trace> {
    /// Checks the next trace of a node.
    ///
    /// # Errors
    /// The first invariant violation found.
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation>;

    /// Called after the last trace.
    ///
    /// # Errors
    /// A violation that only the complete traces show.
    fn finish(&mut self) -> Result<(), InvariantViolation>;

    /// A sentence that reports measurements, which are not violations.
    fn describe_measurements(&self) -> Option<String> {
        None
    }
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} ({}) at {}: {}",
            self.invariant, self.name, self.node, self.what
        )
    }
}

impl std::error::Error for InvariantViolation {}
