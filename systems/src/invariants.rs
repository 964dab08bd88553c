//! The traits for checking protocol invariants, and the type of a violation.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::replica::{Lsn, NodeId, Replica};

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
    /// An invariant by its id and its name, broken at a node.
    pub(crate) fn new((invariant, name): (&str, &str), node: NodeId, what: String) -> Self {
        InvariantViolation {
            invariant: invariant.to_owned(),
            name: name.to_owned(),
            node,
            what,
            subject: None,
        }
    }

    /// Names the transaction whose steps tell the story of this breach.
    pub(crate) fn about(self, subject: impl fmt::Display) -> Self {
        let subject = Some(subject.to_string());
        InvariantViolation { subject, ..self }
    }
}

/// Checks a cluster's invariants from outside, across restarts.
pub trait Invariants<R: Replica>: fmt::Debug {
    /// Called after each step of a node, including its first, and before the step's outputs are executed. `traces` are
    /// the step's traces, and `durable` is the durable end of the node's log.
    ///
    /// # Errors
    /// The first invariant violation found.
    fn observe(
        &mut self,
        node: NodeId,
        replica: &R,
        traces: &[R::Trace],
        durable: Lsn,
    ) -> Result<(), InvariantViolation>;

    /// Called when a node's process ends and loses its unsynced writes.
    fn on_stopped(&mut self, _node: NodeId) {}

    /// Called when a stopped node's disk is wiped.
    fn on_wiped(&mut self, _node: NodeId) {}

    /// Runs a full, slow comparison of the running `nodes`, for use at checkpoints.
    ///
    /// # Errors
    /// The first invariant violation found.
    fn check_all(&mut self, _nodes: &BTreeMap<NodeId, &R>) -> Result<(), InvariantViolation> {
        Ok(())
    }

    /// The time within which [`Self::check_at_rest`] must hold for a healed, idle cluster. `None` if there is no such
    /// guarantee.
    fn rests_within(&self) -> Option<Duration> {
        None
    }

    /// A sentence that reports measurements, which are not violations.
    fn describe_measurements(&self) -> Option<String> {
        None
    }

    /// Checks the properties that must eventually hold in an idle cluster. All `nodes` are running.
    ///
    /// # Errors
    /// The first property that does not hold yet.
    fn check_at_rest(&mut self, _nodes: &BTreeMap<NodeId, &R>) -> Result<(), InvariantViolation> {
        Ok(())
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
