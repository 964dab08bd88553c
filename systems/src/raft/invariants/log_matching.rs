//! R-I3, log matching: "if two logs contain an entry with the same index and term, then the logs are identical in
//! all entries up through the given index" (paper §5.3, figure 3), on what is not compacted.
//!
//! By induction it is enough that index and term determine the payload and the term of the entry before it.

use std::hash::{Hash, Hasher};

use rustc_hash::FxHashMap;

use super::NodeStep;
use crate::digest::hash_unordered;
use crate::invariants::InvariantViolation;
use crate::raft::Raft;
use crate::raft::log::Log;
use crate::raft::types::{Index, Position, Term, Trace};
use crate::replica::NodeId;
use crate::vec_map::VecMap;

pub(super) const NAME: (&str, &str) = ("R-I3", "log matching");

#[derive(Clone, Debug, Default)]
pub(super) struct LogMatching {
    /// The payload's hash and the term of the entry before, unless that is compacted.
    entries: FxHashMap<Position, (u64, Option<Term>)>,
}

impl Hash for LogMatching {
    fn hash<H: Hasher>(&self, state: &mut H) {
        hash_unordered(self.entries.iter(), state);
    }
}

impl LogMatching {
    pub(super) fn check(&mut self, step: &NodeStep<'_>) -> Result<(), String> {
        let log = step.raft.log();
        for trace in step.traces {
            match trace {
                Trace::Appended { first, last, .. } => self.check_added(log, *first, *last)?,
                // Entries that were recovered, or kept after a snapshot, must also match their predecessors.
                Trace::Recovered { .. } | Trace::SnapshotInstalled { .. } => {
                    self.check_added(log, log.base().index + 1, log.last().index)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn check_added(&mut self, log: &Log, first: Index, last: Index) -> Result<(), String> {
        for index in first..=last {
            let Some(entry) = log.entry(index) else {
                // Compacted in the same step, or removed by a mutant.
                continue;
            };
            let digest = entry.digest();
            let before = log.term_at(index - 1);
            let at = entry.at;
            if at.index != index {
                return Err(format!("the entry at {index} claims index {}", at.index));
            }
            let (known, known_before) = self.entries.entry(at).or_insert((digest, before));
            if *known != digest {
                return Err(format!(
                    "the entry at {index} of term {} has two payloads",
                    at.term
                ));
            }
            if let (Some(one), Some(other)) = (*known_before, before)
                && one != other
            {
                return Err(format!(
                    "before the entry at {index} of term {}, one log has term {one} and another {other}",
                    at.term
                ));
            }
            *known_before = known_before.or(before);
        }
        Ok(())
    }
}

/// Compares every pair of logs.
pub(super) fn check_everything(nodes: &VecMap<NodeId, &Raft>) -> Result<(), InvariantViolation> {
    let logs: Vec<(NodeId, &Log)> = nodes.iter().map(|(node, raft)| (*node, raft.log())).collect();
    for (position, (node, one)) in logs.iter().enumerate() {
        for (other_node, other) in &logs[position + 1..] {
            let from = one.base().index.max(other.base().index) + 1;
            let until = one.last().index.min(other.last().index);
            let agree = |index: Index| one.term_at(index) == other.term_at(index);
            let Some(top) = (from..=until).rev().find(|index| agree(*index)) else {
                continue;
            };
            let differs = (from..=top).find(|index| one.entry(*index) != other.entry(*index));
            if let Some(index) = differs {
                let what = format!("its log and {other_node}'s agree at {top} and differ at {index}");
                return Err(InvariantViolation::new(NAME, *node, what));
            }
        }
    }
    Ok(())
}
