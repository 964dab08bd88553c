//! The invariants that need only traces, for runs whose node state cannot be inspected: R-I1, R-I5, R-I7, R-I9, R-I12,
//! R-I13. Each node's traces must be in order; the interleaving of nodes does not matter.

use std::collections::BTreeMap;

use super::{committed_log, effects, election_safety, own_term, state_hash, votes};
use crate::invariants::{CheckTrace, InvariantViolation};
use crate::raft::types::{Index, Term, Trace};
use crate::replica::{NodeId, Status};
use crate::vec_map::VecMap;

/// Checks the invariants that need only traces.
#[derive(Clone, Debug, Default)]
pub struct TraceChecker {
    election_safety: election_safety::ElectionSafety,
    applied: BTreeMap<Index, (Term, u64)>,
    counted: VecMap<(NodeId, Term), NodeId>,
    cast: CastVotes,
    terms: VecMap<NodeId, Term>,
    /// The last term voted in by each node that restarted empty. It may have lost its disk, which is not a violation.
    lost_terms: VecMap<NodeId, Term>,
    state_hash: state_hash::StateHash,
    effects: effects::Effects,
}

impl CheckTrace<Trace> for TraceChecker {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        let invariant_violation = |name: (&'static str, &'static str)| {
            move |what: String| InvariantViolation::new(name, node, what)
        };
        match trace {
            Trace::BecameLeader { term } => {
                self.election_safety
                    .check_elected(node, *term)
                    .map_err(invariant_violation(election_safety::NAME))?;
            }
            Trace::Voted { term, candidate } => {
                self.cast.note_vote(node, *term, *candidate);
                self.note_vote_seen(node, *term)
                    .map_err(invariant_violation(votes::NAME))?;
            }
            Trace::VoteCounted { term, voter } => {
                self.check_counted(*voter, *term, node)
                    .map_err(invariant_violation(votes::NAME))?;
                self.note_vote_seen(*voter, *term)
                    .map_err(invariant_violation(votes::NAME))?;
            }
            Trace::Applied { at, digest, .. } => {
                let known = self.applied.entry(at.index).or_insert((at.term, *digest));
                if *known != (at.term, *digest) {
                    let what = format!("two different entries were applied at {}", at.index);
                    return Err(invariant_violation(committed_log::NAME)(what));
                }
            }
            Trace::Recovered { term, last, .. } => {
                self.terms.remove(&node);
                let lost = self.lost_terms.entry(node).or_default();
                if (*term, last.index) == (0, 0) {
                    *lost = self.cast.last_term(node);
                }
                for term in self.cast.find_forgotten_vote(node, (*term).max(*lost)) {
                    self.note_vote_seen(node, term)
                        .map_err(invariant_violation(votes::NAME))?;
                }
            }
            _ => {}
        }
        let traces = std::slice::from_ref(trace);
        own_term::check(traces).map_err(invariant_violation(own_term::NAME))?;
        self.state_hash
            .check(traces)
            .map_err(invariant_violation(state_hash::NAME))?;
        self.effects
            .check(traces)
            .map_err(invariant_violation(effects::NAME))
    }

    // A vote that was counted must have been cast.
    fn finish(&mut self) -> Result<(), InvariantViolation> {
        let never_cast = |(&(voter, term), &candidate): (&(NodeId, Term), &NodeId)| {
            (!self.cast.ever_voted(voter, term, candidate)).then(|| {
                let what = format!("it counted a vote of {voter} in term {term}, which {voter} never cast");
                InvariantViolation::new(votes::NAME, candidate, what)
            })
        };
        self.counted.iter().find_map(never_cast).map_or(Ok(()), Err)
    }
}

impl TraceChecker {
    /// Checks a node's next status. The traces between two statuses are not needed.
    ///
    /// # Errors
    /// R-I7 if the node's term decreased without a restart, or R-I8 if its applied index exceeds its commit index.
    pub fn status(&mut self, status: &Status) -> Result<(), InvariantViolation> {
        let node = status.node;
        let earlier = self.terms.insert(node, status.term).unwrap_or(0);
        if status.term < earlier {
            let what = format!("its term decreased from {earlier} to {}", status.term);
            return Err(InvariantViolation::new(votes::NAME, node, what));
        }
        if status.applied > status.committed {
            let what = format!(
                "it applied {}, but its commit index is {}",
                status.applied, status.committed
            );
            return Err(InvariantViolation::new(super::monotone::NAME, node, what));
        }
        Ok(())
    }

    /// A counted vote was sent, so it was durable. Checks that the voter neither changed it nor lost it in a restart.
    fn note_vote_seen(&self, voter: NodeId, term: Term) -> Result<(), String> {
        let Some(&candidate) = self.counted.get(&(voter, term)) else {
            return Ok(());
        };
        match self.cast.after(voter, term, candidate) {
            None => Ok(()),
            Some(None) => Err(format!(
                "{voter} forgot its vote for {candidate} in term {term}, which had been counted"
            )),
            Some(Some(other)) => Err(format!(
                "{voter} voted for {other} in term {term} after its vote for {candidate} had been counted"
            )),
        }
    }

    fn check_counted(&mut self, voter: NodeId, term: Term, candidate: NodeId) -> Result<(), String> {
        match self.counted.insert((voter, term), candidate) {
            Some(earlier) if earlier != candidate => Err(format!(
                "{voter}'s vote in term {term} counted for {earlier} and for {candidate}"
            )),
            _ => Ok(()),
        }
    }
}

/// Each node's votes, in its own order. None marks a restart in an earlier term.
#[derive(Clone, Debug, Default)]
struct CastVotes(VecMap<NodeId, VecMap<Term, Vec<Option<NodeId>>>>);

impl CastVotes {
    fn note_vote(&mut self, voter: NodeId, term: Term, candidate: NodeId) {
        self.0
            .entry(voter)
            .or_default()
            .entry(term)
            .or_default()
            .push(Some(candidate));
    }

    fn last_term(&self, voter: NodeId) -> Term {
        let last = self.0.get(&voter).and_then(VecMap::last_key_value);
        last.map_or(0, |(term, _)| *term)
    }

    /// Marks the votes in terms after `recovered` as lost, and returns those terms.
    fn find_forgotten_vote(&mut self, voter: NodeId, recovered: Term) -> Vec<Term> {
        let Some(terms) = self.0.get_mut(&voter) else {
            return Vec::new();
        };
        let later = terms.range_mut(recovered + 1..);
        later
            .map(|(term, votes)| {
                votes.push(None);
                *term
            })
            .collect()
    }

    fn ever_voted(&self, voter: NodeId, term: Term, candidate: NodeId) -> bool {
        self.votes(voter, term).contains(&Some(candidate))
    }

    /// What superseded a vote for `candidate`, if anything: another vote, or `Some(None)` for a restart that lost it.
    fn after(&self, voter: NodeId, term: Term, candidate: NodeId) -> Option<Option<NodeId>> {
        let votes = self.votes(voter, term);
        let last = *votes.last()?;
        (last != Some(candidate) && votes.contains(&Some(candidate))).then_some(last)
    }

    fn votes(&self, voter: NodeId, term: Term) -> &[Option<NodeId>] {
        self.0
            .get(&voter)
            .and_then(|terms| terms.get(&term))
            .map_or(&[], Vec::as_slice)
    }
}
