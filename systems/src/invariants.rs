//! The traits for checking protocol invariants, and the type of a violation.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::replica::{Lsn, NodeId, Replica};

/// The breach of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Breach {
    /// The invariant's id: `R-I1`.
    pub invariant: String,
    /// Its name: `election safety`.
    pub name: String,
    /// The node at which it was seen.
    pub node: NodeId,
    /// The observation.
    pub what: String,
    /// The transaction that it is about, as [`Narration::subject`] names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
}

/// A step of a protocol as a story tells it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Narration {
    /// The transaction that the step belongs to; none if it concerns all that are under way at the node, as a restart does.
    pub subject: Option<String>,
    /// The sentence, without the node that it begins with: `votes yes on transaction 1.4`.
    pub predicate: String,
}

impl Breach {
    /// An invariant by its id and its name, broken at a node.
    pub(crate) fn new((invariant, name): (&str, &str), node: NodeId, what: String) -> Self {
        Breach {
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
        Breach { subject, ..self }
    }
}

/// Watches a cluster from outside, across restarts.
pub trait Invariants<R: Replica>: fmt::Debug {
    /// A node made a step, its first one included; `traces` is what it recorded in it, `durable` how far its log is
    /// durable. Called before anything that the step wants done is done.
    ///
    /// # Errors
    /// The first invariant found broken.
    fn observe(&mut self, node: NodeId, replica: &R, traces: &[R::Trace], durable: Lsn)
    -> Result<(), Breach>;

    /// A node's process ended, losing what was not durable.
    fn on_stopped(&mut self, _node: NodeId) {}

    /// A node's disk was emptied while it was down.
    fn on_wiped(&mut self, _node: NodeId) {}

    /// Compares everything with everything: slow, for checkpoints. `nodes` are those that run.
    ///
    /// # Errors
    /// The first invariant found broken.
    fn check_all(&mut self, _nodes: &BTreeMap<NodeId, &R>) -> Result<(), Breach> {
        Ok(())
    }

    /// Within which time [`Self::check_at_rest`] holds of a cluster that is whole again and of which nothing is asked; none if
    /// nothing is promised of it.
    fn rests_within(&self) -> Option<Duration> {
        None
    }

    /// A sentence about measurements that break nothing.
    fn describe_measurements(&self) -> Option<String> {
        None
    }

    /// What holds in the end of a cluster of which nothing is asked any more. `nodes` are those that run: all.
    ///
    /// # Errors
    /// What does not hold yet.
    fn check_at_rest(&mut self, _nodes: &BTreeMap<NodeId, &R>) -> Result<(), Breach> {
        Ok(())
    }
}

/// Judges what nodes recorded of themselves, where they cannot be looked into. Traces come in the order of each node; how
/// nodes interleave does not matter.
pub trait Judge<Trace> {
    /// Takes in what a node recorded.
    ///
    /// # Errors
    /// The first invariant found broken.
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), Breach>;

    /// Everything was recorded.
    ///
    /// # Errors
    /// An invariant that only the whole shows to be broken.
    fn finish(&mut self) -> Result<(), Breach>;

    /// A sentence about measurements that break nothing.
    fn describe_measurements(&self) -> Option<String> {
        None
    }
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} ({}) at {}: {}",
            self.invariant, self.name, self.node, self.what
        )
    }
}

impl std::error::Error for Breach {}
