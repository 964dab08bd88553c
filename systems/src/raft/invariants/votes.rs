//! R-I7: a node's term never decreases, even across restarts, and it votes at most once per term (paper §5.1, §5.2,
//! figure 2).
//!
//! A node may forget state that was not durable when it stopped, because no other node can have observed it. A vote is
//! observed once a candidate counts it.

use super::NodeStep;
use crate::node_map::NodeMap;
use crate::raft::types::{Term, Trace};
use crate::replica::NodeId;
use crate::vec_map::VecMap;

pub(super) const NAME: (&str, &str) = ("R-I7", "terms and votes");

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Votes {
    /// The term and vote that are known to be durable.
    durable: NodeMap<(Term, Option<NodeId>)>,
    /// The latest term of this incarnation.
    terms: NodeMap<Term>,
    /// Every vote that a node cast in this incarnation or before: a later one in the same term replaces it only
    /// if it was lost with a crash.
    cast: VecMap<(NodeId, Term), NodeId>,
    counted: VecMap<(NodeId, Term), NodeId>,
    incarnation: VecMap<(NodeId, Term), NodeId>,
}

impl Votes {
    pub(super) fn on_stopped(&mut self, node: NodeId) {
        self.terms.remove(node);
        self.incarnation.retain(|(voter, _), _| *voter != node);
    }

    pub(super) fn on_wiped(&mut self, node: NodeId) {
        self.durable.remove(node);
    }

    pub(super) fn check(&mut self, step: &NodeStep<'_>) -> Result<(), String> {
        self.check_own(step)?;
        self.check_counted(step)
    }

    /// The checks that need only the node's own past.
    pub(super) fn check_own(&mut self, step: &NodeStep<'_>) -> Result<(), String> {
        let (node, term, vote) = (step.node, step.raft.term(), step.raft.vote());
        for trace in step.traces {
            match trace {
                Trace::Recovered { term, .. } => self.check_recovered(node, *term, vote)?,
                Trace::Voted { term, candidate } => self.check_voted(node, *term, *candidate)?,
                _ => {}
            }
        }
        let earlier = self.terms.get_or_insert_with(node, || term);
        if term < *earlier {
            return Err(format!("its term decreased from {earlier} to {term}"));
        }
        *earlier = term;
        if step.durable >= step.raft.hard_state_at() {
            self.durable.insert(node, (term, vote));
        }
        Ok(())
    }

    /// Whether the votes that are counted were cast.
    pub(super) fn check_counted(&mut self, step: &NodeStep<'_>) -> Result<(), String> {
        for trace in step.traces {
            match trace {
                Trace::Voted { term, candidate } => {
                    self.cast.insert((step.node, *term), *candidate);
                }
                Trace::VoteCounted { term, voter } => self.was_counted(*voter, *term, step.node)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Drops a node's votes from earlier terms. Voting in one again would be detected as a decreasing term.
    pub(super) fn forget_before(&mut self, node: NodeId, term: Term) {
        self.incarnation
            .retain(|(voter, voted), _| *voter != node || *voted >= term);
    }

    /// A node's durable term and vote, and its votes in this incarnation.
    pub(super) fn of(&self, node: NodeId) -> impl std::fmt::Debug {
        let votes: Vec<_> = self
            .incarnation
            .iter()
            .filter(|((voter, _), _)| *voter == node)
            .collect();
        format!("{:?} {votes:?}", self.durable.get(node))
    }

    fn check_recovered(&self, node: NodeId, term: Term, vote: Option<NodeId>) -> Result<(), String> {
        let Some((earlier, voted_for)) = self.durable.get(node) else {
            return Ok(());
        };
        if term < *earlier {
            return Err(format!(
                "it restarted in term {term} after term {earlier} was durable"
            ));
        }
        match voted_for {
            Some(candidate) if term == *earlier && vote != Some(*candidate) => {
                Err(format!("it forgot its vote for {candidate} in term {term}"))
            }
            _ => Ok(()),
        }
    }

    fn check_voted(&mut self, node: NodeId, term: Term, candidate: NodeId) -> Result<(), String> {
        match self.incarnation.insert((node, term), candidate) {
            Some(earlier) if earlier != candidate => Err(format!(
                "in term {term} it voted for {earlier} and for {candidate}"
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn was_counted(&mut self, voter: NodeId, term: Term, candidate: NodeId) -> Result<(), String> {
        match self.counted.insert((voter, term), candidate) {
            Some(earlier) if earlier != candidate => {
                return Err(format!(
                    "{voter}'s vote in term {term} counted for {earlier} and for {candidate}"
                ));
            }
            _ => {}
        }
        match self.cast.get(&(voter, term)) {
            Some(cast) if *cast == candidate => Ok(()),
            _ => Err(format!(
                "{candidate} counted a vote of {voter} that was not cast for it in term {term}"
            )),
        }
    }
}
