//! R-I5, state-machine safety: "if a server has applied a log entry at a given index to its state machine, no other
//! server will ever apply a different log entry for the same index" (paper §5.4.3, figure 3).
//!
//! The oracle is a single committed log, which is extended when a leader commits by counting replicas. Every commit,
//! applied entry and acknowledgement must agree with it.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::NodeStep;
use crate::digest::hash_unordered;
use crate::invariants::InvariantViolation;
use crate::raft::Raft;
use crate::raft::config::Config;
use crate::raft::types::{Index, Position, Term, Trace};
use crate::replica::{NodeId, RequestId};
use crate::vec_map::VecMap;

pub(super) const NAME: (&str, &str) = ("R-I5", "state-machine safety");

/// An entry that is committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommittedEntry {
    /// The term of the entry.
    pub term: Term,
    /// A hash of its payload.
    pub digest: u64,
    /// The term of the leader that committed it first.
    pub commit_term: Term,
    /// The configuration under which it was committed.
    pub config: Arc<Config>,
}

/// The one committed log.
#[derive(Clone, Debug, Default)]
pub struct CommittedLog {
    /// Entries from index 1 on; `None` if one was compacted before it was observed.
    entries: Vec<Option<CommittedEntry>>,
    proposed: FxHashMap<(NodeId, RequestId), Position>,
}

impl Hash for CommittedLog {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.entries.hash(state);
        hash_unordered(self.proposed.iter(), state);
    }
}

impl CommittedLog {
    /// The committed entry at an index.
    pub fn get(&self, index: Index) -> Option<&CommittedEntry> {
        let offset = usize::try_from(index.checked_sub(1)?).ok()?;
        self.entries.get(offset)?.as_ref()
    }

    /// The last committed index.
    pub fn last(&self) -> Index {
        self.entries.len() as u64
    }

    /// The committed entries after an index.
    pub fn committed_after(&self, index: Index) -> impl Iterator<Item = (Index, &CommittedEntry)> {
        let offset =
            usize::try_from(index).map_or(self.entries.len(), |offset| offset.min(self.entries.len()));
        let places = (index + 1..).zip(&self.entries[offset..]);
        places.filter_map(|(index, committed)| Some((index, committed.as_ref()?)))
    }

    fn put(&mut self, index: Index, committed: CommittedEntry) {
        let Some(offset) = index
            .checked_sub(1)
            .and_then(|offset| usize::try_from(offset).ok())
        else {
            return;
        };
        if self.entries.len() <= offset {
            self.entries.resize(offset + 1, None);
        }
        self.entries[offset] = Some(committed);
    }

    /// Reuses the last entry's allocation if the configuration is unchanged, as it usually is.
    fn share_config(&self, config: &Config) -> Arc<Config> {
        match self.entries.last() {
            Some(Some(last)) if *last.config == *config => Arc::clone(&last.config),
            _ => Arc::new(config.clone()),
        }
    }

    /// Records new commits and checks the step against them. Returns the index that it committed by counting replicas.
    pub(super) fn check(&mut self, step: &NodeStep<'_>) -> Result<Option<Index>, String> {
        let mut counted_to = None;
        for (position, trace) in step.traces.iter().enumerate() {
            match trace {
                Trace::Committed {
                    index, term, counted, ..
                } => {
                    if *counted {
                        counted_to = Some(*index);
                    }
                    let config = config_in_force(step, position);
                    self.check_committed(step, *index, *term, counted.then_some(config))?;
                }
                Trace::Applied { at, digest, .. } => {
                    self.require_committed("it applied", *at, Some(*digest))?
                }
                // The other invariants treat entries that a snapshot covers as present, so its last entry must be
                // committed.
                Trace::SnapshotTaken { last, .. } | Trace::SnapshotInstalled { last, .. } => {
                    self.require_committed("its snapshot ends with", *last, None)?;
                }
                Trace::Proposed { id, at } => {
                    self.proposed.insert((step.node, *id), *at);
                }
                Trace::Acked { id, .. } => {
                    if let Some(at) = self.proposed.remove(&(step.node, *id)) {
                        self.require_committed("it acknowledged", at, None)?;
                    }
                }
                _ => {}
            }
        }
        Ok(counted_to)
    }

    /// `config` is the configuration in which the leader counted replicas, or `None` for a follower's commit.
    fn check_committed(
        &mut self,
        step: &NodeStep<'_>,
        index: Index,
        term: Term,
        config: Option<&Config>,
    ) -> Result<(), String> {
        let log = step.raft.log();
        let running = step.before.filter(|before| before.running);
        let from = running.map_or(log.base().index, |before| before.commit) + 1;
        for place in from..=index {
            // A leader may have compacted the entry in this step. A follower's entries are checked when applied.
            let compacted = || running.filter(|_| config.is_some())?.log.entry(place);
            let there = log.entry(place).map(|entry| (entry.at, entry.digest()));
            let Some((at, digest)) = there.or_else(compacted) else {
                continue;
            };
            if let (Some(config), None) = (config, self.get(place)) {
                let committed = CommittedEntry {
                    term: at.term,
                    digest,
                    commit_term: term,
                    config: self.share_config(config),
                };
                self.put(place, committed);
            } else {
                self.require_committed("it committed", at, Some(digest))?;
            }
        }
        Ok(())
    }

    fn require_committed(&self, what: &str, at: Position, digest: Option<u64>) -> Result<(), String> {
        let Position { term, index } = at;
        match self.get(index) {
            None => Err(format!(
                "{what} the entry at {index} of term {term}, which is not committed"
            )),
            Some(known) if known.term != term => Err(format!(
                "{what} the entry at {index} of term {term}, but the committed entry has term {}",
                known.term
            )),
            Some(known) if digest.is_some_and(|digest| digest != known.digest) => Err(format!(
                "{what} a payload at {index} that differs from the committed one of term {term}"
            )),
            Some(_) => Ok(()),
        }
    }

    /// Compares every node's committed entries with the committed log.
    pub(super) fn check_everything(&self, nodes: &VecMap<NodeId, &Raft>) -> Result<(), InvariantViolation> {
        for (node, raft) in nodes {
            for index in raft.log().base().index + 1..=raft.commit() {
                if let Some(entry) = raft.log().entry(index) {
                    self.require_committed("it holds", entry.at, Some(entry.digest()))
                        .map_err(|what| InvariantViolation::new(NAME, *node, what))?;
                }
            }
        }
        Ok(())
    }
}

/// The configuration that was active at a trace, ignoring any appended later in the same step.
fn config_in_force<'a>(step: &NodeStep<'a>, position: usize) -> &'a Config {
    let later = step.traces[position..].iter().find_map(|trace| match trace {
        Trace::ConfigAppended { index, .. } => Some(*index),
        _ => None,
    });
    let configs = step.raft.configs();
    later.map_or(configs.latest(), |index| configs.as_of(index - 1))
}
