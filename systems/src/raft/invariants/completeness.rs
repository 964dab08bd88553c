//! R-I4, leader completeness: "if a log entry is committed in a given term, then that entry will be present in the logs
//! of the leaders for all higher-numbered terms" (paper §5.4, figure 3).
//!
//! "Committed in a term" refers to the term of the leader that committed the entry, not to the entry's term or to real
//! time. A candidate of an older term may win late and lack entries that a newer leader has committed meanwhile, but it
//! cannot commit anything.

use super::{CommittedLog, NodeStep};
use crate::raft::types::Trace;

pub(super) const NAME: (&str, &str) = ("R-I4", "leader completeness");

pub(super) fn check(step: &NodeStep<'_>, oracle: &CommittedLog) -> Result<(), String> {
    for trace in step.traces {
        let Trace::BecameLeader { term } = trace else {
            continue;
        };
        let log = step.raft.log();
        for (index, committed) in oracle.committed_after(log.base().index) {
            if committed.commit_term < *term && log.term_at(index) != Some(committed.term) {
                return Err(format!(
                    "it leads term {term} without the entry at {index} of term {}, committed in term {}",
                    committed.term, committed.commit_term
                ));
            }
        }
    }
    Ok(())
}
