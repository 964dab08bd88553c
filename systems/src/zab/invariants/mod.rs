//! The invariants, grouped by subject, checked after every step of every node.
//!
//! [`Invariants`] observes a whole cluster from outside, across restarts. It receives each step of each node, with the
//! step's traces and the durable end of the node's log. The protocol itself does not use this module.
//!
//! "One leader" means one per established epoch, not one at a time. Volatile state is compared only within one
//! incarnation. A state restored from a fuzzy snapshot is compared once enough of the log has been replayed to make it
//! consistent. [`TraceChecker`] checks the invariants that need only traces, so it also works for real processes.

use std::collections::VecDeque;

use super::types::{Epochs, Trace};
use super::{Zab, Zxid};
use crate::invariants::{self, InvariantViolation};
use crate::node_map::NodeMap;
use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

mod committed_log;
mod durable;
mod election;
mod epochs;
mod mirror;
mod recorded;
mod sessions;
mod states;

pub use recorded::TraceChecker;

use mirror::LogMirror;

pub(crate) struct NodeStep<'a> {
    pub(crate) node: NodeId,
    pub(crate) zab: &'a Zab,
    pub(crate) traces: &'a [Trace],
    /// All nodes before the step, including this one.
    pub(crate) views: &'a NodeMap<ObservedNode>,
}

impl NodeStep<'_> {
    pub(crate) fn before(&self) -> Option<&ObservedNode> {
        self.views.get(self.node)
    }

    /// The node before the step, unless it has restarted since.
    pub(crate) fn earlier(&self) -> Option<&ObservedNode> {
        self.before().filter(|before| before.running)
    }
}

/// A node's last observed state, which is kept while it is down.
#[derive(Clone, Debug)]
pub(crate) struct ObservedNode {
    pub(crate) log: LogMirror,
    pub(crate) committed: Zxid,
    pub(crate) epochs: Epochs,
    /// The epochs known to be durable. `written_epochs` holds those that await an fsync.
    pub(crate) durable_epochs: Epochs,
    written_epochs: VecDeque<(Lsn, Epochs)>,
    /// False if the node has stopped since it was observed.
    pub(crate) running: bool,
}

/// Checks a cluster's invariants.
#[derive(Clone, Debug, Default)]
pub struct Invariants {
    views: NodeMap<ObservedNode>,
    oracle: committed_log::CommittedLog,
    epochs: epochs::EpochLeaders,
    elections: election::Elections,
    states: states::States,
    sessions: sessions::SessionOrder,
    reads: sessions::Barriers,
}

impl invariants::Invariants<Zab> for Invariants {
    fn observe(
        &mut self,
        node: NodeId,
        zab: &Zab,
        traces: &[Trace],
        durable: Lsn,
    ) -> Result<(), InvariantViolation> {
        let step = NodeStep {
            node,
            zab,
            traces,
            views: &self.views,
        };
        let invariant_violation = |name: (&'static str, &'static str)| {
            move |what: String| InvariantViolation::new(name, node, what)
        };
        epochs::check(&step).map_err(invariant_violation(epochs::NAME))?;
        if traces.is_empty() {
            self.check_node(node, zab, traces, durable)
                .map_err(invariant_violation(mirror::NAME))?;
            return Ok(());
        }
        for trace in traces {
            self.epochs.check(node, trace)?;
            self.elections.check(node, zab.voters(), trace)?;
            self.sessions.check(node, trace)?;
        }
        self.epochs
            .check_adoptions(&step)
            .map_err(invariant_violation(epochs::ADOPTION))?;
        self.oracle
            .note_proposals(&step)
            .map_err(invariant_violation(committed_log::PRIMARY_ORDER))?;
        self.oracle
            .check_established(&step)
            .map_err(invariant_violation(committed_log::COMPLETENESS))?;
        let known = self.oracle.len();
        self.oracle
            .check_commits(&step)
            .map_err(invariant_violation(committed_log::NAME))?;
        durable::check(&step, &self.oracle, known).map_err(invariant_violation(durable::NAME))?;
        self.states
            .check(node, traces, &self.oracle)
            .map_err(invariant_violation(states::NAME))?;
        self.reads
            .check(node, traces, self.oracle.last())
            .map_err(invariant_violation(sessions::BARRIER))?;
        self.check_node(node, zab, traces, durable)
            .map_err(invariant_violation(mirror::NAME))
    }

    fn on_stopped(&mut self, node: NodeId) {
        if let Some(view) = self.views.get_mut(node) {
            view.running = false;
            view.written_epochs.clear();
        }
        self.sessions.on_stopped(node);
        self.reads.on_stopped(node);
        self.states.on_stopped(node);
    }

    fn on_wiped(&mut self, node: NodeId) {
        self.views.remove(node);
    }

    fn check_all(&mut self, nodes: &VecMap<NodeId, &Zab>) -> Result<(), InvariantViolation> {
        for (node, zab) in nodes {
            self.oracle
                .check_everything(zab)
                .map_err(|what| InvariantViolation::new(committed_log::NAME, *node, what))?;
        }
        Ok(())
    }
}

impl Invariants {
    fn check_node(&mut self, node: NodeId, zab: &Zab, traces: &[Trace], durable: Lsn) -> Result<(), String> {
        let view = self.views.get_or_insert_with(node, || ObservedNode {
            log: LogMirror::default(),
            committed: zab.committed(),
            epochs: zab.epochs(),
            durable_epochs: Epochs::default(),
            written_epochs: VecDeque::new(),
            running: true,
        });
        view.log.follow_log(zab, traces, durable)?;
        view.committed = zab.committed();
        view.epochs = zab.epochs();
        let written = (zab.epochs_at(), zab.epochs());
        if view.written_epochs.back() != Some(&written) {
            view.written_epochs.push_back(written);
        }
        while let Some((at, epochs)) = view.written_epochs.front()
            && *at <= durable
        {
            view.durable_epochs = *epochs;
            view.written_epochs.pop_front();
        }
        view.running = true;
        Ok(())
    }
}
