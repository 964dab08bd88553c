//! The invariants, checked after every step of every node. Nothing here is used by the store.
//!
//! | id | what |
//! |---|---|
//! | Q-I1 | a replica's version of a key never falls, also while it is down, until it is forgotten or lost |
//! | Q-I2 | a version has one value, wherever it is |
//! | Q-I3 | what is counted as stored is, or was, durable there |
//! | Q-I4 | an operation that succeeds had its quorum, returns the newest version in it, and sees what was done before |
//! | Q-I5 | replicas of which nothing is asked any more hold the same in the end, and what was kept for them |
//! | Q-I6 | a version that was acknowledged goes only when one takes its place that knew of it |
//! | H-I1 | the same members place a key alike, on every node, whatever happened before |
//! | H-I5 | a key's replicas are as many distinct nodes as there should be |
//! | H-I8 | a replica serves requests of its own view only |
//!
//! What traces alone decide ([`RecordedSteps`]) also judges runs of real processes.

use std::collections::BTreeMap;
use std::time::Duration;

use super::types::Trace;
use super::{Nwr, Settings};
use crate::invariants::{self, Breach};
use crate::replica::{Cluster, Lsn, NodeId};

mod convergence;
mod durability;
mod freshness;
mod placement;
mod recorded;
mod restarts;
mod siblings;

pub use recorded::{RecordedSteps, TraceJudge};

/// Watches a cluster.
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
    fn observe(&mut self, node: NodeId, nwr: &Nwr, traces: &[Trace], durable: Lsn) -> Result<(), Breach> {
        let breach = |name: (&'static str, &'static str)| move |what: String| Breach::new(name, node, what);
        self.durability.on_durable(node, durable);
        self.convergence.on_durable(node, durable);
        self.restarts.on_durable(node, durable);
        for trace in traces {
            self.facts.observe(node, trace)?;
            self.restarts
                .check(node, nwr, trace, &self.siblings)
                .map_err(breach(recorded::MONOTONE))?;
            self.durability
                .check(node, trace)
                .map_err(breach(durability::NAME))?;
            self.freshness
                .check(node, trace)
                .map_err(breach(recorded::QUORUM))?;
            self.siblings.check(node, trace).map_err(breach(siblings::NAME))?;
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

    // What is compared with everything is compared when nothing happens any more.
    fn rests_within(&self) -> Option<Duration> {
        self.convergence.within()
    }

    fn check_at_rest(&mut self, nodes: &BTreeMap<NodeId, &Nwr>) -> Result<(), Breach> {
        self.convergence.check(nodes, &self.siblings)
    }
}

impl Invariants {
    /// A cluster that has not started.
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
