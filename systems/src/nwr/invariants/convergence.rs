//! Q-I5: once requests stop, the replicas of a key converge and all hints are delivered.
//!
//! Convergence requires anti-entropy. Without it, replicas may differ forever, except for the writes that are held as hints.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::super::types::{Trace, is_removed, newest_tag};
use super::super::{Nwr, Settings};
use super::siblings::Siblings;
use crate::api::Tag;
use crate::invariants::InvariantViolation;
use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

const NAME: (&str, &str) = ("Q-I5", "convergence");

/// A generous bound on convergence: this many anti-entropy rounds, plus `AT_LEAST`.
const COMPARISONS: u32 = 100;
const AT_LEAST: Duration = Duration::from_secs(20);

/// A hint that is kept for another replica.
#[derive(Clone, Debug, PartialEq, Eq)]
struct OwedHint {
    replica: NodeId,
    key: Arc<str>,
    tag: Tag,
    /// The log position of its record, or `None` once that is durable.
    at: Option<Lsn>,
}

/// The conditions of convergence.
#[derive(Clone, Debug)]
pub(super) struct Convergence {
    settings: Settings,
    /// The undelivered hints at each node.
    hints: VecMap<NodeId, Vec<OwedHint>>,
    /// The newest purged tombstone, by node and key.
    forgotten: BTreeMap<(NodeId, Arc<str>), Tag>,
}

impl Convergence {
    pub(super) fn new(settings: Settings) -> Self {
        Convergence {
            settings,
            hints: VecMap::new(),
            forgotten: BTreeMap::new(),
        }
    }

    fn compares(&self) -> bool {
        !self.settings.anti_entropy.is_zero()
    }

    pub(super) fn within(&self) -> Option<Duration> {
        let promises = self.compares() || self.settings.handoff;
        promises.then(|| AT_LEAST + COMPARISONS * self.settings.anti_entropy)
    }

    pub(super) fn on_durable(&mut self, node: NodeId, durable: Lsn) {
        for kept in self.hints.get_mut(&node).into_iter().flatten() {
            kept.at = kept.at.filter(|at| *at > durable);
        }
    }

    /// Drops the node's unsynced hints, which a crash may lose.
    pub(super) fn on_stopped(&mut self, node: NodeId) {
        if let Some(kept) = self.hints.get_mut(&node) {
            kept.retain(|kept| kept.at.is_none());
        }
    }

    pub(super) fn on_wiped(&mut self, node: NodeId) {
        self.hints.remove(&node);
        self.forgotten.retain(|(at, _), _| *at != node);
    }

    pub(super) fn record_trace(&mut self, node: NodeId, trace: &Trace) {
        match trace {
            Trace::Hinted {
                at,
                key,
                replica,
                tag: Some(tag),
            } => self.hints.entry(node).or_default().push(OwedHint {
                replica: *replica,
                key: Arc::clone(key),
                tag: *tag,
                at: Some(*at),
            }),
            Trace::HandedOver {
                key,
                replica,
                tag: Some(tag),
            } => {
                let done = |kept: &OwedHint| kept.replica == *replica && kept.key == *key && kept.tag == *tag;
                if let Some(kept) = self.hints.get_mut(&node) {
                    kept.retain(|kept| !done(kept));
                }
            }
            Trace::Forgot { key, tag } => {
                let known = self.forgotten.entry((node, Arc::clone(key))).or_insert(*tag);
                *known = (*known).max(*tag);
            }
            _ => {}
        }
    }

    pub(super) fn check(
        &self,
        nodes: &VecMap<NodeId, &Nwr>,
        siblings: &Siblings,
    ) -> Result<(), InvariantViolation> {
        // Ignore nodes with an outdated view: one that left keeps stale data, but gets no requests.
        let newest_epoch = nodes.values().map(|node| node.view().epoch).max();
        let current = |node: &&&Nwr| Some(node.view().epoch) == newest_epoch;
        if self.compares() {
            for (node, replica) in nodes.iter().filter(|(_, replica)| current(replica)) {
                for (key, cell) in replica.cells() {
                    let replicas = replica.replicas(key);
                    if !replicas.contains(node) {
                        continue;
                    }
                    for other in replicas.iter().filter(|other| *other != node) {
                        let Some(held) = nodes
                            .get(other)
                            .filter(current)
                            .map(|other| other.stored_cell(key))
                        else {
                            continue;
                        };
                        // Replicas purge a tombstone at different times.
                        if held != *cell && !(is_removed(&held) && is_removed(cell)) {
                            let (mine, theirs) = (
                                describe_version(newest_tag(cell)),
                                describe_version(newest_tag(&held)),
                            );
                            let what = format!("it has {mine} of {key}, but {other} has {theirs}");
                            return Err(InvariantViolation::new(NAME, *node, what));
                        }
                    }
                }
            }
        }
        for (keeper, kept) in self
            .hints
            .iter()
            .flat_map(|(keeper, all)| all.iter().map(move |one| (keeper, one)))
        {
            let Some(replica) = nodes.get(&kept.replica).filter(current) else {
                continue;
            };
            let forgotten = self.forgotten.get(&(kept.replica, Arc::clone(&kept.key)));
            let held = replica.stored_cell(&kept.key);
            let is_missing =
                forgotten < Some(&kept.tag) && siblings.lacks_version(&kept.key, &held, kept.tag);
            if replica.replicas(&kept.key).contains(&kept.replica) && is_missing {
                let what = format!(
                    "{keeper} kept {} of {} as a hint for it, but it has {}",
                    kept.tag,
                    kept.key,
                    describe_version(newest_tag(&held))
                );
                return Err(InvariantViolation::new(NAME, kept.replica, what));
            }
        }
        Ok(())
    }
}

fn describe_version(tag: Option<Tag>) -> String {
    tag.map_or("nothing".to_owned(), |tag| tag.to_string())
}
