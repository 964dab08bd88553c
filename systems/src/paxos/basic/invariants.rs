//! The invariants: agreement, validity, one value per ballot, acceptors keep their promises, only safe values are
//! proposed, and only chosen values are learned.
//!
//! [`Invariants`] observes a cluster from outside, across restarts. A promise or vote counts once it is durable.
//! [`TraceChecker`] checks the invariants that need only traces, so it also works for real processes.

use std::collections::{BTreeMap, BTreeSet};

use super::BasicPaxos;
use super::types::{Key, Trace};
use crate::invariants::{self, CheckTrace, InvariantViolation};
use crate::paxos::Ballot;
use crate::paxos::ledger::{ACCEPTORS, AGREEMENT, Broken, LEARNED, Ledger, ONE_VALUE, VALIDITY, is_majority};
use crate::replica::{Lsn, NodeId};
use crate::skeleton::Unsynced;
use crate::vec_map::VecMap;

/// An acceptor's promise and vote for a register.
#[derive(Clone, Copy, Debug, Default)]
struct Commitments {
    promised: Ballot,
    voted: Ballot,
}

/// An acceptor's statement, which counts once it is durable: a promise, or a vote for a value.
type Statement = (Key, Ballot, Option<u64>);

/// Checks a cluster's invariants.
#[derive(Clone, Debug)]
pub struct Invariants {
    acceptors: BTreeSet<NodeId>,
    ledger: Ledger<Key>,
    requested: BTreeMap<Key, BTreeSet<u64>>,
    /// Each acceptor's durable commitments, by register.
    durable: BTreeMap<Key, VecMap<NodeId, Commitments>>,
    /// Each acceptor's commitments in its current incarnation, including unsynced ones.
    current: VecMap<NodeId, BTreeMap<Key, Commitments>>,
    pending: Unsynced<Statement>,
    /// The promises on wiped disks. They still hold, because those nodes no longer respond.
    lost: BTreeMap<Key, VecMap<NodeId, Ballot>>,
}

impl invariants::Invariants<BasicPaxos> for Invariants {
    fn observe(
        &mut self,
        node: NodeId,
        paxos: &BasicPaxos,
        traces: &[Trace],
        durable: Lsn,
    ) -> Result<(), InvariantViolation> {
        let invariant_violation = |(name, what): Broken| InvariantViolation::new(name, node, what);
        self.promote_durable(node, durable).map_err(invariant_violation)?;
        traces
            .iter()
            .try_for_each(|trace| self.check_trace(node, paxos, trace))
            .map_err(invariant_violation)
    }

    fn on_stopped(&mut self, node: NodeId) {
        self.current.remove(&node);
    }

    fn on_wiped(&mut self, node: NodeId) {
        for (key, states) in &mut self.durable {
            if let Some(state) = states.remove(&node) {
                let lost = self.lost.entry(key.clone()).or_default().entry(node).or_default();
                *lost = (*lost).max(state.promised);
            }
        }
    }

    fn check_all(&mut self, nodes: &VecMap<NodeId, &BasicPaxos>) -> Result<(), InvariantViolation> {
        for (node, paxos) in nodes {
            for (key, instance) in paxos.instances() {
                if let Some((_, offer)) = instance.chosen() {
                    self.ledger
                        .check_learned(key, offer.digest())
                        .map_err(|(name, what)| InvariantViolation::new(name, *node, what))?;
                }
            }
        }
        Ok(())
    }
}

impl Invariants {
    /// Creates the checker for a cluster of `acceptors` that has not started.
    pub fn new(acceptors: &[NodeId]) -> Self {
        Invariants {
            acceptors: acceptors.iter().copied().collect(),
            ledger: Ledger::default(),
            requested: BTreeMap::new(),
            durable: BTreeMap::new(),
            current: VecMap::new(),
            pending: Unsynced::default(),
            lost: BTreeMap::new(),
        }
    }

    /// Counts the statements that have become durable.
    fn promote_durable(&mut self, node: NodeId, durable: Lsn) -> Result<(), Broken> {
        while let Some((key, ballot, vote)) = self.pending.pop_durable(node, durable) {
            let state = self
                .durable
                .entry(key.clone())
                .or_default()
                .entry(node)
                .or_default();
            state.promised = state.promised.max(ballot);
            if let Some(value) = vote {
                state.voted = state.voted.max(ballot);
                let acceptors = &self.acceptors;
                self.ledger
                    .check_voted((node, &key), (ballot, value), |some| is_majority(some, acceptors))?;
            }
        }
        Ok(())
    }

    fn check_trace(&mut self, node: NodeId, paxos: &BasicPaxos, trace: &Trace) -> Result<(), Broken> {
        match trace {
            Trace::Recovered { .. } => self.check_recovered(node, paxos),
            Trace::Requested { key, value } => {
                self.requested.entry(key.clone()).or_default().insert(*value);
                Ok(())
            }
            Trace::Promised { key, ballot, at } => self.check_commitment(node, key, (*ballot, None), *at),
            Trace::Accepted {
                key,
                ballot,
                value,
                at,
            } => {
                self.check_commitment(node, key, (*ballot, Some(*value)), *at)?;
                let acceptor = paxos.instances().get(key).map(|instance| instance.acceptor());
                if let Some(acceptor) = acceptor
                    && acceptor.promised < *ballot
                {
                    let promised = acceptor.promised;
                    let what =
                        format!("it accepted in {ballot} for {key}, but its promise is still {promised}");
                    return Err((ACCEPTORS, what));
                }
                Ok(())
            }
            Trace::Proposed { key, ballot, value } => {
                if !self.requested.get(key).is_some_and(|some| some.contains(value)) {
                    return Err((
                        VALIDITY,
                        format!("it proposes a value for {key} that no client requested"),
                    ));
                }
                self.ledger.check_proposed(key, *ballot, *value)?;
                let states = self.durable.get(key).into_iter().flatten();
                let states = states.map(|(node, state)| (*node, state.promised));
                let lost = self.lost.get(key).into_iter().flatten();
                let lost = lost.map(|(node, ballot)| (*node, *ballot));
                // Promises on wiped disks take precedence, because those nodes have made none since.
                let promises = states.chain(lost).collect();
                let acceptors = &self.acceptors;
                self.ledger.shows_safe(key, (*ballot, *value), &promises, |some| {
                    is_majority(some, acceptors)
                })
            }
            Trace::Learned { key, value } => self.ledger.check_learned(key, *value),
            _ => Ok(()),
        }
    }

    /// Checks and records a promise or vote.
    fn check_commitment(
        &mut self,
        node: NodeId,
        key: &Key,
        (ballot, vote): (Ballot, Option<u64>),
        at: Lsn,
    ) -> Result<(), Broken> {
        let state = self
            .current
            .entry(node)
            .or_default()
            .entry(key.clone())
            .or_default();
        let (verb, bound) = match vote {
            None => ("promises", state.promised),
            Some(_) => ("accepts in", state.promised.max(state.voted)),
        };
        if ballot < bound {
            return Err((
                ACCEPTORS,
                format!("it {verb} {ballot} for {key} after promising {bound}"),
            ));
        }
        state.promised = state.promised.max(ballot);
        if vote.is_some() {
            state.voted = ballot;
        }
        self.pending.push(node, at, (key.clone(), ballot, vote));
        Ok(())
    }

    /// Checks that a restarted node still has its durable promises and votes.
    fn check_recovered(&mut self, node: NodeId, paxos: &BasicPaxos) -> Result<(), Broken> {
        // Unsynced promises and votes are lost, but were never sent.
        self.pending.forget(node);
        let current = self.current.entry(node).or_default();
        current.clear();
        for (key, states) in &self.durable {
            let Some(state) = states.get(&node) else {
                continue;
            };
            current.insert(key.clone(), *state);
            let instance = paxos.instances().get(key);
            if instance.is_some_and(|instance| instance.chosen().is_some()) {
                continue;
            }
            let known = instance
                .map(|instance| instance.acceptor().clone())
                .unwrap_or_default();
            let voted = known
                .accepted
                .as_ref()
                .map_or(Ballot::NONE, |(ballot, _)| *ballot);
            if known.promised < state.promised || voted < state.voted {
                let what = format!(
                    "it had promised {} for {key} and voted in {}, but restarted with {} and {voted}",
                    state.promised, state.voted, known.promised
                );
                return Err((ACCEPTORS, what));
            }
        }
        Ok(())
    }
}

/// Checks the invariants that need only traces.
#[derive(Clone, Debug, Default)]
pub struct TraceChecker {
    requested: BTreeSet<(Key, u64)>,
    proposed: BTreeMap<(Key, Ballot), u64>,
    learned: BTreeMap<Key, (NodeId, u64)>,
    voters: BTreeMap<(Key, u64), VecMap<Ballot, BTreeSet<NodeId>>>,
    nodes: BTreeSet<NodeId>,
}

impl CheckTrace<Trace> for TraceChecker {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        self.nodes.insert(node);
        match trace {
            Trace::Requested { key, value } => {
                self.requested.insert((key.clone(), *value));
            }
            Trace::Proposed { key, ballot, value }
            | Trace::VoteCounted {
                key, ballot, value, ..
            } => {
                let known = *self.proposed.entry((key.clone(), *ballot)).or_insert(*value);
                if known != *value {
                    let what = format!("ballot {ballot} of {key} has two values");
                    return Err(InvariantViolation::new(ONE_VALUE, node, what));
                }
                if let Trace::VoteCounted { acceptor, .. } = trace {
                    let ballots = self.voters.entry((key.clone(), *value)).or_default();
                    ballots.entry(*ballot).or_default().insert(*acceptor);
                }
            }
            Trace::Learned { key, value } => {
                let (earlier, known) = *self.learned.entry(key.clone()).or_insert((node, *value));
                if known != *value {
                    let what = format!("it learned a different value for {key} than {earlier}");
                    return Err(InvariantViolation::new(AGREEMENT, node, what));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), InvariantViolation> {
        for (key, (node, value)) in &self.learned {
            if !self.requested.contains(&(key.clone(), *value)) {
                let what = format!("it learned a value for {key} that no client requested");
                return Err(InvariantViolation::new(VALIDITY, *node, what));
            }
            let ballots = self.voters.get(&(key.clone(), *value));
            let most = ballots
                .into_iter()
                .flatten()
                .map(|(_, voters)| voters.len())
                .max();
            if most.unwrap_or(0) <= self.nodes.len() / 2 {
                let what = format!("it learned a value for {key} without a majority's votes in one ballot");
                return Err(InvariantViolation::new(LEARNED, *node, what));
            }
        }
        Ok(())
    }
}
