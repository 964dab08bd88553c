//! The same invariants, split for model checking into those that depend only on one node's history and those that need
//! the whole cluster. The explorer stores the first part with each node's state, so it is checked once per state of
//! that node, and stores the second part once for the cluster.

use std::fmt;

use super::{
    Config, InvariantViolation, LogMirror, NodeStep, ObservedNode, ObservedNodes, append_only,
    check_no_holes, committed_log, completeness, configuration, durable_majority, effects, election_safety,
    log_matching, monotone, own_term, reads, state_hash, terms, votes,
};
use crate::node_map::NodeMap;
use crate::raft::Raft;
use crate::raft::types::Trace;
use crate::replica::{Lsn, NodeId};

/// The part of one node's history that its invariants need.
#[derive(Clone, Debug, Default)]
pub struct NodeHistory {
    views: NodeMap<ObservedNode>,
    votes: votes::Votes,
    monotone: monotone::Monotone,
}

/// The part of the cluster's history that the invariants need.
#[derive(Clone, Debug, Default, Hash)]
pub struct ClusterHistory {
    oracle: committed_log::CommittedLog,
    election_safety: election_safety::ElectionSafety,
    log_matching: log_matching::LogMatching,
    votes: votes::Votes,
    terms: terms::Terms,
    configuration: configuration::Configuration,
    reads: reads::Reads,
    state_hash: state_hash::StateHash,
    effects: effects::Effects,
}

/// One step of one node, as input to the invariants.
#[derive(Clone, Copy, Debug)]
pub struct ObservedStep<'a> {
    /// The node.
    pub node: NodeId,
    /// The replica after the step.
    pub raft: &'a Raft,
    /// The traces of the step.
    pub traces: &'a [Trace],
    /// The durable end of its write-ahead log.
    pub durable: Lsn,
}

impl<'a> ObservedStep<'a> {
    fn step(self, views: ObservedNodes<'a>, lost: &'a NodeMap<LogMirror>) -> NodeStep<'a> {
        NodeStep {
            node: self.node,
            raft: self.raft,
            traces: self.traces,
            durable: self.durable,
            before: views.get(self.node),
            views,
            lost,
        }
    }
}

fn build_violation(
    node: NodeId,
    name: (&'static str, &'static str),
) -> impl Fn(String) -> InvariantViolation {
    move |what| InvariantViolation::new(name, node, what)
}

impl NodeHistory {
    /// Records that a node stopped and lost its unsynced writes.
    pub fn on_stopped(&mut self, node: NodeId) {
        if let Some(view) = self.views.get_mut(node) {
            view.running = false;
        }
        self.votes.on_stopped(node);
        self.monotone.on_stopped(node);
    }

    /// Checks a step against the node's own history.
    ///
    /// # Errors
    /// The first invariant violation found.
    pub fn observe(&mut self, observed: ObservedStep<'_>) -> Result<(), InvariantViolation> {
        let (node, lost) = (observed.node, NodeMap::default());
        let step = observed.step(ObservedNodes::Kept(&self.views), &lost);
        check_no_holes(&step).map_err(build_violation(node, log_matching::NAME))?;
        self.votes
            .check_own(&step)
            .map_err(build_violation(node, votes::NAME))?;
        append_only::check(&step).map_err(build_violation(node, append_only::NAME))?;
        own_term::check(step.traces).map_err(build_violation(node, own_term::NAME))?;
        self.monotone
            .check(&step)
            .map_err(build_violation(node, monotone::NAME))?;
        self.votes.forget_before(node, observed.raft.term());
        self.views
            .insert(node, ObservedNode::of(observed.raft, observed.durable));
        Ok(())
    }

    /// Writes the part of the history that is not in the node's own state.
    ///
    /// # Errors
    /// Only if writing to `out` fails.
    pub fn write_state(&self, out: &mut dyn fmt::Write) -> fmt::Result {
        self.views
            .iter()
            .try_for_each(|(node, _)| write!(out, "{:?}", self.votes.of(node)))
    }

    /// Writes the part that checks of other nodes' steps use: the durable log.
    ///
    /// # Errors
    /// Only if writing to `out` fails.
    pub fn write_seen(&self, out: &mut dyn fmt::Write) -> fmt::Result {
        self.views
            .iter()
            .try_for_each(|(node, view)| write!(out, "{node} {}", view.log.durable_terms()))
    }
}

impl ClusterHistory {
    /// Creates the checker for a cluster that has not started, with the `initial` members.
    pub fn new(initial: &[NodeId]) -> Self {
        ClusterHistory {
            configuration: configuration::Configuration::new(Config::initial(initial)),
            ..ClusterHistory::default()
        }
    }

    /// Records that a node stopped and lost its unsynced writes.
    pub fn on_stopped(&mut self, node: NodeId) {
        self.reads.on_stopped(node);
    }

    /// Checks a step against the cluster's history. `nodes` has each node's history, including the stepping node's.
    ///
    /// # Errors
    /// The first invariant violation found.
    pub fn observe<'a>(
        &mut self,
        observed: ObservedStep<'_>,
        nodes: impl Iterator<Item = &'a NodeHistory>,
    ) -> Result<(), InvariantViolation> {
        let (node, lost) = (observed.node, NodeMap::default());
        let views = ObservedNodes::Gathered(nodes.flat_map(|own| own.views.iter()).collect());
        let step = observed.step(views, &lost);
        self.election_safety
            .check(&step)
            .map_err(build_violation(node, election_safety::NAME))?;
        self.votes
            .check_counted(&step)
            .map_err(build_violation(node, votes::NAME))?;
        self.terms
            .check(step.traces)
            .map_err(build_violation(node, terms::NAME))?;
        self.log_matching
            .check(&step)
            .map_err(build_violation(node, log_matching::NAME))?;
        completeness::check(&step, &self.oracle).map_err(build_violation(node, completeness::NAME))?;
        let committed = self
            .oracle
            .check(&step)
            .map_err(build_violation(node, committed_log::NAME))?;
        durable_majority::check(&step, &self.oracle, committed)
            .map_err(build_violation(node, durable_majority::NAME))?;
        self.configuration
            .check(&step, &self.oracle)
            .map_err(build_violation(node, configuration::NAME))?;
        self.reads
            .check(&step)
            .map_err(build_violation(node, reads::NAME))?;
        self.state_hash
            .check(step.traces)
            .map_err(build_violation(node, state_hash::NAME))?;
        self.effects
            .check(step.traces)
            .map_err(build_violation(node, effects::NAME))
    }

    /// Whether checking a step with these traces needs the durable logs of other nodes.
    pub fn looks_around(traces: &[Trace]) -> bool {
        traces.iter().any(|trace| {
            matches!(
                trace,
                Trace::Committed { counted: true, .. }
                    | Trace::Truncated { .. }
                    | Trace::SnapshotInstalled { .. }
                    | Trace::Recovered { .. }
            )
        })
    }
}
