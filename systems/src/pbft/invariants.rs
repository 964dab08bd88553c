//! The invariants that correct replicas keep whatever the Byzantine nodes do (Castro and Liskov 2002, §4.3 to §4.5).
//! They need only traces, so they are also checked for real processes.
//!
//! - B-I1: At most one batch is prepared per sequence number and view.
//! - B-I2: All replicas execute the same batch at a sequence number.
//! - B-I3: They reach the same state.
//! - B-I4: A request takes effect at most once.
//! - B-I5: A committed batch survives view changes.
//! - B-I6: A batch is executed only after a quorum has prepared it.
//! - B-I7: A checkpoint is stable only if a quorum has it.

use std::collections::BTreeMap;

use super::Pbft;
use super::crypto::Digest;
use super::types::{Seq, Timestamp, Trace, Vote};
use crate::invariants::{CheckTrace, InvariantViolation, Invariants};
use crate::node_map::NodeMap;
use crate::replica::{Cluster, Lsn, NodeId};
use crate::vec_map::VecMap;

type Name = (&'static str, &'static str);

const ONE_BATCH: Name = ("B-I1", "one prepared batch per sequence number and view");
const AGREEMENT: Name = ("B-I2", "agreement");
const SAME_STATE: Name = ("B-I3", "equal states");
const ONCE: Name = ("B-I4", "executed once");
const SURVIVES: Name = ("B-I5", "committed batches survive view changes");
const COMMITTED: Name = ("B-I6", "only committed batches are executed");
const STABLE: Name = ("B-I7", "a quorum holds a stable checkpoint");

/// The steps of correct replicas at one sequence number.
#[derive(Clone, Debug, Default)]
struct SequenceHistory {
    prepared: Vec<(Vote, NodeMap<()>)>,
    executed: Option<(NodeId, Digest)>,
    state: Option<(NodeId, u64)>,
    holders: NodeMap<()>,
    stable_at: Option<NodeId>,
}

impl SequenceHistory {
    /// The votes for the executed batch that enough correct replicas prepared.
    fn certificates(&self, needed: usize) -> impl Iterator<Item = &Vote> {
        let executed = self.executed.map(|(_, digest)| digest);
        self.prepared
            .iter()
            .filter(move |(vote, nodes)| Some(vote.digest) == executed && nodes.len() >= needed)
            .map(|(vote, _)| vote)
    }
}

/// Checks a cluster's invariants from its traces.
#[derive(Clone, Debug, Default)]
pub struct TraceChecker {
    traitors: Vec<NodeId>,
    /// The minimum number of correct replicas in a quorum.
    min_correct: usize,
    facts: BTreeMap<Seq, SequenceHistory>,
    applied: BTreeMap<(NodeId, Timestamp), Seq>,
    /// The requests that each node has applied of the batch that it is executing.
    in_batch: VecMap<NodeId, Vec<(NodeId, Timestamp)>>,
    /// Sequence numbers whose quorums are still to be counted; that needs the traces of all nodes up to then.
    uncounted: Vec<Seq>,
}

impl TraceChecker {
    /// Creates the checker for a cluster that has not started.
    pub fn new(cluster: &Cluster) -> Self {
        // Derived independently of the protocol's formula: the smallest size at which any two sets share more than f
        // nodes.
        let nodes = cluster.nodes.len();
        let quorum = (1..nodes)
            .find(|size| 2 * size > nodes + (nodes - 1) / 3)
            .unwrap_or(nodes);
        TraceChecker {
            traitors: cluster.traitors.keys().copied().collect(),
            min_correct: quorum.saturating_sub(cluster.traitors.len()),
            ..TraceChecker::default()
        }
    }

    fn history_mut(&mut self, seq: Seq) -> &mut SequenceHistory {
        self.facts.entry(seq).or_default()
    }

    fn check_state(&mut self, node: NodeId, seq: Seq, hash: u64) -> Result<(), (Name, String)> {
        match *self.history_mut(seq).state.get_or_insert((node, hash)) {
            (_, known) if known == hash => Ok(()),
            (other, _) => Err((
                SAME_STATE,
                format!("its state after seq {seq} differs from that of {other}"),
            )),
        }
    }

    fn check(&mut self, node: NodeId, trace: &Trace) -> Result<(), (Name, String)> {
        let needed = self.min_correct;
        if matches!(trace, Trace::Executed { .. } | Trace::Recovered { .. }) {
            self.in_batch.entry(node).or_default().clear();
        }
        match *trace {
            Trace::Recovered { seq, hash } | Trace::StateInstalled { seq, hash } => {
                self.check_state(node, seq, hash)?
            }
            Trace::PrePrepared(Vote { view, seq, digest }) => {
                if let Some(old) = self
                    .history_mut(seq)
                    .certificates(needed)
                    .find(|old| old.view < view && old.digest != digest)
                {
                    let what = format!(
                        "it accepted digest {digest:?} for seq {seq} in view {view}, but digest {:?} was committed in view {}",
                        old.digest, old.view
                    );
                    return Err((SURVIVES, what));
                }
            }
            Trace::Prepared(vote @ Vote { view, seq, digest }) => {
                let prepared = &mut self.history_mut(seq).prepared;
                match prepared.iter_mut().find(|(known, _)| known.view == view) {
                    None => prepared.push((vote, [(node, ())].into_iter().collect())),
                    Some((known, nodes)) if *known == vote => {
                        nodes.insert(node, ());
                    }
                    Some((Vote { digest: other, .. }, _)) => {
                        let what = format!(
                            "digest {digest:?} and digest {other:?} are both prepared for seq {seq} in view {view}"
                        );
                        return Err((ONE_BATCH, what));
                    }
                }
            }
            Trace::Executed { seq, digest, hash } => {
                let (first, known) = *self.history_mut(seq).executed.get_or_insert((node, digest));
                if known != digest {
                    let what = format!(
                        "it executed digest {digest:?} at seq {seq}, but {first} executed digest {known:?}"
                    );
                    return Err((AGREEMENT, what));
                }
                self.uncounted.extend((first == node).then_some(seq));
                self.check_state(node, seq, hash)?;
            }
            Trace::Applied {
                seq,
                client,
                timestamp,
            } => {
                let in_batch = self.in_batch.entry(node).or_default();
                if in_batch.contains(&(client, timestamp)) {
                    return Err((
                        ONCE,
                        format!("a request of {client} took effect twice at seq {seq}"),
                    ));
                }
                in_batch.push((client, timestamp));
                let first = *self.applied.entry((client, timestamp)).or_insert(seq);
                if first != seq {
                    return Err((
                        ONCE,
                        format!("a request of {client} took effect at seq {first} and at seq {seq}"),
                    ));
                }
            }
            Trace::Checkpointed { seq } => {
                self.history_mut(seq).holders.insert(node, ());
            }
            Trace::Stable { seq } => {
                self.history_mut(seq).stable_at = Some(node);
                self.uncounted.push(seq);
            }
            Trace::LeftView { .. } | Trace::EnteredView { .. } => {}
        }
        Ok(())
    }
}

impl CheckTrace<Trace> for TraceChecker {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        if self.traitors.contains(&node) {
            return Ok(());
        }
        self.check(node, trace)
            .map_err(|(name, what)| InvariantViolation::new(name, node, what))
    }

    fn finish(&mut self) -> Result<(), InvariantViolation> {
        let needed = self.min_correct;
        while let Some(seq) = self.uncounted.pop() {
            let facts = self.history_mut(seq);
            if let Some((node, digest)) = facts.executed
                && needed > 0
                && facts.certificates(needed).next().is_none()
            {
                let what = format!(
                    "it executed digest {digest:?} at seq {seq}, which fewer than {needed} correct replicas had prepared"
                );
                return Err(InvariantViolation::new(COMMITTED, node, what));
            }
            if let Some(node) = facts.stable_at.filter(|_| facts.holders.len() < needed) {
                let what = format!(
                    "it discarded its log up to seq {seq}, though fewer than {needed} correct replicas held that checkpoint"
                );
                return Err(InvariantViolation::new(STABLE, node, what));
            }
        }
        Ok(())
    }
}

impl Invariants<Pbft> for TraceChecker {
    fn observe(
        &mut self,
        node: NodeId,
        _: &Pbft,
        traces: &[Trace],
        _: Lsn,
    ) -> Result<(), InvariantViolation> {
        for trace in traces {
            CheckTrace::observe(self, node, trace)?;
        }
        // The simulator reports steps in causal order, so quorums can be checked immediately.
        self.finish()
    }
}
