//! The traits for checking protocol invariants, and the type of a violation.

use std::fmt;
use std::time::Duration;

use crate::replica::{Lsn, NodeId, Replica};
use crate::vec_map::VecMap;

pub use crate::traces::{CheckTrace, InvariantViolation, Narration};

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
    fn check_all(&mut self, _nodes: &VecMap<NodeId, &R>) -> Result<(), InvariantViolation> {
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
    fn check_at_rest(&mut self, _nodes: &VecMap<NodeId, &R>) -> Result<(), InvariantViolation> {
        Ok(())
    }
}
