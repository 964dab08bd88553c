//! R-I14: a term begins with a candidate (paper §5.2: "To begin an election, a follower increments its current term").
//!
//! Only candidates create terms. Any other node adopts a term from a node that already had it. In particular, a PreVote
//! request changes no term (thesis §9.6).

use std::collections::BTreeSet;

use crate::raft::types::{Term, Trace};

pub(super) const NAME: (&str, &str) = ("R-I14", "a term begins with a candidate");

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Terms {
    begun: BTreeSet<Term>,
}

impl Terms {
    pub(super) fn check(&mut self, traces: &[Trace]) -> Result<(), String> {
        let campaigns = traces.iter().filter_map(|trace| match trace {
            Trace::Campaigned { term } => Some(*term),
            _ => None,
        });
        self.begun.extend(campaigns);
        let without_candidate = traces.iter().find_map(|trace| match trace {
            Trace::TermChanged { term } if !self.begun.contains(term) => Some(*term),
            _ => None,
        });
        without_candidate.map_or(Ok(()), |term| {
            Err(format!("it adopted term {term}, in which no node has campaigned"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn term_without_a_candidate_is_a_violation() {
        let mut terms = Terms::default();
        let campaign = [Trace::TermChanged { term: 1 }, Trace::Campaigned { term: 1 }];
        assert_eq!(terms.check(&campaign), Ok(()));
        assert_eq!(terms.check(&[Trace::TermChanged { term: 1 }]), Ok(()));
        let ahead = terms.check(&[Trace::TermChanged { term: 2 }]);
        assert_eq!(
            ahead,
            Err("it adopted term 2, in which no node has campaigned".to_owned())
        );
    }
}
