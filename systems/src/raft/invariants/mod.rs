//! The invariants, one per file, checked after every step of every node.
//!
//! [`Invariants`] observes a whole cluster from outside, across restarts. It receives each step of each node, with the
//! step's traces and the durable end of the node's log. The protocol itself does not use this module.
//!
//! Volatile state (commit index, applied index, a leader's bookkeeping) is compared only within one incarnation, and
//! durable state across incarnations. [`TraceChecker`] checks the invariants that need only each node's traces in order,
//! so it also works for real processes.

use super::Raft;
use super::config::Config;
use super::types::{Index, Term, Trace};
use crate::invariants::{self, InvariantViolation};
use crate::node_map::NodeMap;
use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

mod append_only;
mod committed_log;
mod completeness;
mod configuration;
mod durable_majority;
mod effects;
mod election_safety;
mod log_matching;
mod mirror;
mod monotone;
mod own_term;
mod parts;
mod reads;
mod recorded;
mod state_hash;
mod terms;
mod votes;

pub use committed_log::{CommittedEntry, CommittedLog};
pub use parts::{ClusterHistory, NodeHistory, ObservedStep};
pub use recorded::TraceChecker;

use mirror::LogMirror;

pub(crate) struct NodeStep<'a> {
    pub(crate) node: NodeId,
    pub(crate) raft: &'a Raft,
    pub(crate) traces: &'a [Trace],
    /// How far the node's write-ahead log is durable.
    pub(crate) durable: Lsn,
    /// The node before the step.
    pub(crate) before: Option<&'a ObservedNode>,
    /// All nodes before the step, including this one.
    pub(crate) views: ObservedNodes<'a>,
    /// The logs of wiped disks.
    pub(crate) lost: &'a NodeMap<LogMirror>,
}

/// The last observed state of each node.
pub(crate) enum ObservedNodes<'a> {
    /// Stored in one map.
    Kept(&'a NodeMap<ObservedNode>),
    /// Borrowed from the nodes' separate histories.
    Gathered(NodeMap<&'a ObservedNode>),
}

impl<'a> ObservedNodes<'a> {
    pub(crate) fn get(&self, node: NodeId) -> Option<&'a ObservedNode> {
        match self {
            ObservedNodes::Kept(views) => views.get(node),
            ObservedNodes::Gathered(views) => views.get(node).copied(),
        }
    }

    /// The nodes that were seen, in order.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        match self {
            ObservedNodes::Kept(views) => views.iter().map(|(node, _)| node).collect(),
            ObservedNodes::Gathered(views) => views.iter().map(|(node, _)| node).collect(),
        }
    }
}

/// A node's last observed state, which is kept while it is down.
#[derive(Clone, Debug)]
pub(crate) struct ObservedNode {
    pub(crate) log: LogMirror,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    pub(crate) term: Term,
    pub(crate) vote: Option<NodeId>,
    /// Whether the term and vote are known to be durable.
    pub(crate) promised: bool,
    /// The term that it leads.
    pub(crate) leads: Option<Term>,
    /// False if the node has stopped since it was observed.
    pub(crate) running: bool,
}

impl ObservedNode {
    /// Captures a running node.
    fn of(raft: &Raft, durable: Lsn) -> Self {
        ObservedNode {
            log: LogMirror::of(raft.log()),
            commit: raft.commit(),
            applied: raft.machine().applied(),
            term: raft.term(),
            vote: raft.vote(),
            promised: durable >= raft.hard_state_at(),
            leads: raft.is_leader().then(|| raft.term()),
            running: true,
        }
    }

    /// Whether all state that is checked in a step without traces is unchanged, apart from follower progress.
    fn is_unchanged(&self, raft: &Raft, durable: Lsn) -> bool {
        self.running
            && self.term == raft.term()
            && self.vote == raft.vote()
            && self.promised == (durable >= raft.hard_state_at())
            && self.leads == raft.is_leader().then(|| raft.term())
            && self.commit == raft.commit()
            && self.applied == raft.machine().applied()
            && self.log.durable() == raft.log().durable()
            && self.log.last() == raft.log().last()
    }
}

/// Checks a cluster's invariants.
#[derive(Clone, Debug, Default)]
pub struct Invariants {
    views: NodeMap<ObservedNode>,
    lost: NodeMap<LogMirror>,
    oracle: CommittedLog,
    election_safety: election_safety::ElectionSafety,
    log_matching: log_matching::LogMatching,
    votes: votes::Votes,
    terms: terms::Terms,
    monotone: monotone::Monotone,
    configuration: configuration::Configuration,
    reads: reads::Reads,
    state_hash: state_hash::StateHash,
    effects: effects::Effects,
}

impl invariants::Invariants<Raft> for Invariants {
    fn observe(
        &mut self,
        node: NodeId,
        raft: &Raft,
        traces: &[Trace],
        durable: Lsn,
    ) -> Result<(), InvariantViolation> {
        let step = NodeStep {
            node,
            raft,
            traces,
            durable,
            before: self.views.get(node),
            views: ObservedNodes::Kept(&self.views),
            lost: &self.lost,
        };
        let invariant_violation = |name: (&'static str, &'static str)| {
            move |what: String| InvariantViolation::new(name, node, what)
        };
        if traces.is_empty() {
            // Fast path: most steps have no traces, so they need few checks, and usually change nothing.
            if step
                .before
                .is_some_and(|before| before.is_unchanged(raft, durable))
            {
                return self
                    .monotone
                    .check(&step)
                    .map_err(invariant_violation(monotone::NAME));
            }
            self.votes
                .check(&step)
                .map_err(invariant_violation(votes::NAME))?;
            append_only::check(&step).map_err(invariant_violation(append_only::NAME))?;
            durable_majority::check(&step, &self.oracle, None)
                .map_err(invariant_violation(durable_majority::NAME))?;
            self.monotone
                .check(&step)
                .map_err(invariant_violation(monotone::NAME))?;
            self.check_node(node, raft, traces, durable);
            return Ok(());
        }
        let kinds = trace_kinds(traces);
        let any = |of: u8| kinds & of != 0;
        if any(RARE) {
            check_no_holes(&step).map_err(invariant_violation(log_matching::NAME))?;
            self.election_safety
                .check(&step)
                .map_err(invariant_violation(election_safety::NAME))?;
            self.votes
                .check_counted(&step)
                .map_err(invariant_violation(votes::NAME))?;
            self.terms
                .check(step.traces)
                .map_err(invariant_violation(terms::NAME))?;
            completeness::check(&step, &self.oracle).map_err(invariant_violation(completeness::NAME))?;
        }
        self.votes
            .check_own(&step)
            .map_err(invariant_violation(votes::NAME))?;
        append_only::check(&step).map_err(invariant_violation(append_only::NAME))?;
        if any(APPENDED) {
            self.log_matching
                .check(&step)
                .map_err(invariant_violation(log_matching::NAME))?;
        }
        let mut committed = None;
        if any(COMMITTED | APPLIED | CLIENT) {
            own_term::check(step.traces).map_err(invariant_violation(own_term::NAME))?;
            committed = self
                .oracle
                .check(&step)
                .map_err(invariant_violation(committed_log::NAME))?;
        }
        let lost_nothing = !any(RARE)
            && step
                .before
                .is_some_and(|before| before.log.durable() <= raft.log().durable());
        if committed.is_some() || !lost_nothing {
            durable_majority::check(&step, &self.oracle, committed)
                .map_err(invariant_violation(durable_majority::NAME))?;
        }
        self.monotone
            .check(&step)
            .map_err(invariant_violation(monotone::NAME))?;
        self.configuration
            .check(&step, &self.oracle)
            .map_err(invariant_violation(configuration::NAME))?;
        if any(CLIENT) {
            self.reads
                .check(&step)
                .map_err(invariant_violation(reads::NAME))?;
        }
        if any(APPLIED) {
            self.state_hash
                .check(step.traces)
                .map_err(invariant_violation(state_hash::NAME))?;
            self.effects
                .check(step.traces)
                .map_err(invariant_violation(effects::NAME))?;
        }
        self.check_node(node, raft, traces, durable);
        Ok(())
    }

    fn on_stopped(&mut self, node: NodeId) {
        if let Some(view) = self.views.get_mut(node) {
            view.running = false;
        }
        self.votes.on_stopped(node);
        self.monotone.on_stopped(node);
        self.reads.on_stopped(node);
    }

    fn on_wiped(&mut self, node: NodeId) {
        if let Some(view) = self.views.remove(node) {
            self.lost.insert(node, view.log);
        }
        self.votes.on_wiped(node);
    }

    fn check_all(&mut self, nodes: &VecMap<NodeId, &Raft>) -> Result<(), InvariantViolation> {
        log_matching::check_everything(nodes)?;
        self.oracle.check_everything(nodes)
    }
}

impl Invariants {
    /// Creates the checker for a cluster that has not started, with the `initial` members.
    pub fn new(initial: &[NodeId]) -> Self {
        Invariants {
            configuration: configuration::Configuration::new(Config::initial(initial)),
            ..Invariants::default()
        }
    }

    /// The committed log.
    pub fn oracle(&self) -> &CommittedLog {
        &self.oracle
    }

    fn check_node(&mut self, node: NodeId, raft: &Raft, traces: &[Trace], durable: Lsn) {
        let leads = raft.is_leader().then(|| raft.term());
        let changed = |view: &ObservedNode| view.log.durable() != raft.log().durable() || !traces.is_empty();
        match self.views.get_mut(node) {
            Some(view) => {
                if changed(view) {
                    view.log.follow_log(raft.log(), traces);
                }
                view.commit = raft.commit();
                view.applied = raft.machine().applied();
                view.term = raft.term();
                view.vote = raft.vote();
                view.promised = durable >= raft.hard_state_at();
                view.leads = leads;
                view.running = true;
            }
            None => {
                self.views.insert(node, ObservedNode::of(raft, durable));
            }
        }
    }
}

/// Entries were appended.
const APPENDED: u8 = 1;
/// The commit index rose.
const COMMITTED: u8 = 2;
/// Entries were applied.
const APPLIED: u8 = 4;
/// A client request or response.
const CLIENT: u8 = 8;
/// Anything else: elections, terms, membership, snapshots, recovery. It triggers every check.
const RARE: u8 = 16;

/// The kinds of a step's traces as a bit set, used to skip unaffected invariants. Most steps have one or two kinds.
fn trace_kinds(traces: &[Trace]) -> u8 {
    let kind = |trace: &Trace| match trace {
        Trace::Appended { .. } => APPENDED,
        Trace::Committed { .. } => COMMITTED,
        Trace::Applied { .. } => APPLIED,
        Trace::Proposed { .. }
        | Trace::Acked { .. }
        | Trace::ReadInvoked { .. }
        | Trace::ReadServed { .. } => CLIENT,
        _ => RARE | APPENDED | COMMITTED | APPLIED | CLIENT,
    };
    traces.iter().fold(0, |kinds, trace| kinds | kind(trace))
}

/// Reports a node that halted during recovery, as it does if its log has a hole.
fn check_no_holes(step: &NodeStep<'_>) -> Result<(), String> {
    let halted = step.traces.iter().find_map(|trace| match trace {
        Trace::Halted { reason } => Some(reason),
        _ => None,
    });
    halted.map_or(Ok(()), |reason| {
        Err(format!("the node cannot start from its disk: {reason}"))
    })
}
