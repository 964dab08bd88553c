//! The invariants, checked after every step of every node. The store itself does not use this module.
//!
//! | id | invariant |
//! |---|---|
//! | Q-I1 | a replica's version of a key never decreases, even across restarts, unless the key is purged or lost |
//! | Q-I2 | a version has the same value on every replica |
//! | Q-I3 | a write that is counted as stored is, or was, durable at that replica |
//! | Q-I4 | a successful operation had a quorum, returns its newest version, and sees earlier completed operations |
//! | Q-I5 | once requests stop, replicas converge and receive their hints |
//! | Q-I6 | an acknowledged version is replaced only by a version that causally follows it |
//! | H-I1 | the same members give a key the same placement on every node, whatever the order of changes |
//! | H-I5 | a key has the required number of distinct replicas |
//! | H-I8 | a replica serves only requests of its own view |
//!
//! [`RecordedSteps`] checks the invariants that need only traces, so it also works for real processes.
//!
//! Mutants also cite four properties of the ring, whose violations are detected indirectly:
//!
//! - H-I2: a membership change moves only the keys of the node that joins or leaves.
//! - H-I4: load is balanced.
//! - H-I6: a hash that equals a token belongs to that token.
//! - H-I7: acknowledged writes survive a membership change.

use std::time::Duration;

use super::types::Trace;
use super::{Nwr, Settings};
use crate::invariants::{self, InvariantViolation};
use crate::replica::{Cluster, Lsn, NodeId};
use crate::vec_map::VecMap;

mod convergence;
mod durability;
mod freshness;
mod placement;
mod recorded;
mod restarts;
mod siblings;

pub use recorded::{RecordedSteps, TraceChecker};

/// Checks a cluster's invariants.
#[derive(Clone, Debug)]
pub struct Invariants {
    facts: RecordedSteps,
    durability: durability::Durability,
    freshness: freshness::Freshness,
    siblings: siblings::Siblings,
    convergence: convergence::Convergence,
    restarts: restarts::Restarts,
}

impl invariants::Invariants<Nwr> for Invariants {
    fn observe(
        &mut self,
        node: NodeId,
        nwr: &Nwr,
        traces: &[Trace],
        durable: Lsn,
    ) -> Result<(), InvariantViolation> {
        let invariant_violation = |name: (&'static str, &'static str)| {
            move |what: String| InvariantViolation::new(name, node, what)
        };
        self.durability.on_durable(node, durable);
        self.convergence.on_durable(node, durable);
        self.restarts.on_durable(node, durable);
        for trace in traces {
            self.facts.observe(node, trace)?;
            self.restarts
                .check(node, nwr, trace, &self.siblings)
                .map_err(invariant_violation(recorded::MONOTONE))?;
            self.durability
                .check(node, trace)
                .map_err(invariant_violation(durability::NAME))?;
            self.freshness
                .check(node, trace)
                .map_err(invariant_violation(recorded::QUORUM))?;
            self.siblings
                .check(node, trace)
                .map_err(invariant_violation(siblings::NAME))?;
            self.convergence.record_trace(node, trace);
        }
        Ok(())
    }

    fn on_stopped(&mut self, node: NodeId) {
        self.facts.on_stopped(node);
        self.freshness.on_stopped(node);
        self.siblings.on_stopped(node);
        self.convergence.on_stopped(node);
    }

    fn on_wiped(&mut self, node: NodeId) {
        self.facts.on_wiped(node);
        self.durability.on_wiped(node);
        self.siblings.on_wiped(node);
        self.convergence.on_wiped(node);
        self.restarts.on_wiped(node);
    }

    // The full comparison of replicas runs only once the cluster is idle.
    fn rests_within(&self) -> Option<Duration> {
        self.convergence.within()
    }

    fn check_at_rest(&mut self, nodes: &VecMap<NodeId, &Nwr>) -> Result<(), InvariantViolation> {
        self.convergence.check(nodes, &self.siblings)
    }
}

impl Invariants {
    /// Creates the checker for a cluster that has not started.
    pub fn new(cluster: &Cluster) -> Self {
        let settings = Settings::parse(&cluster.settings).unwrap_or_default();
        Invariants {
            facts: RecordedSteps::new(settings.clone()),
            durability: durability::Durability::default(),
            freshness: freshness::Freshness::new(&settings),
            siblings: siblings::Siblings::new(&settings),
            restarts: restarts::Restarts::new(&settings),
            convergence: convergence::Convergence::new(settings),
        }
    }
}
