//! Q-I6: an acknowledged version leaves a replica only when a version that causally follows it replaces it.
//!
//! Causality is derived from the versions that coordinators report having read, not from version vectors, because a
//! wrong vector can claim to include versions that were never read.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::super::Settings;
use super::super::settings::Versioning;
use super::super::types::{OperationKind, Trace, Version};
use super::recorded::keep_own;
use crate::api::Tag;
use crate::replica::NodeId;
use crate::vec_map::VecMap;

pub(super) const NAME: (&str, &str) = ("Q-I6", "acknowledged versions are not lost");

/// The siblings of each key, and their ancestry.
#[derive(Clone, Debug)]
pub(super) struct Siblings {
    checked: bool,
    settings: Settings,
    /// The direct predecessors of each version.
    replaces: FxHashMap<(Arc<str>, Tag), Vec<Tag>>,
    acknowledged: FxHashSet<(Arc<str>, Tag)>,
    held: VecMap<NodeId, FxHashMap<Arc<str>, Vec<Tag>>>,
    /// The hints at each node. A fallback node counts for its hint, regardless of its own copy of the key.
    hinted: FxHashSet<(NodeId, Arc<str>, Tag)>,
    /// Each node's epoch, provided that its current disk has all the writes that it acknowledged in that epoch.
    epochs: VecMap<NodeId, u64>,
    /// The epoch in which each node lost its disk. Its earlier acknowledgements still count, because it serves no reads
    /// until a later view has restored its data.
    lost: VecMap<NodeId, u64>,
}

impl Siblings {
    pub(super) fn new(settings: &Settings) -> Self {
        Siblings {
            checked: settings.versions == Versioning::Vector,
            settings: settings.clone(),
            replaces: FxHashMap::default(),
            acknowledged: FxHashSet::default(),
            held: VecMap::new(),
            hinted: FxHashSet::default(),
            epochs: VecMap::new(),
            lost: VecMap::new(),
        }
    }

    pub(super) fn on_stopped(&mut self, node: NodeId) {
        self.held.remove(&node);
    }

    pub(super) fn on_wiped(&mut self, node: NodeId) {
        self.on_stopped(node);
        self.hinted.retain(|(keeper, ..)| *keeper != node);
        if let Some(epoch) = self.epochs.remove(&node) {
            self.lost.insert(node, epoch);
        }
    }

    pub(super) fn check(&mut self, node: NodeId, trace: &Trace) -> Result<(), String> {
        if !self.checked {
            return Ok(());
        }
        match trace {
            Trace::Tagged {
                key, tag, replaces, ..
            } => drop(self.replaces.insert((Arc::clone(key), *tag), replaces.clone())),
            Trace::Done {
                key,
                kind,
                tag: Some(tag),
                answers,
                epoch,
                ..
            } if *kind != OperationKind::Read => {
                self.acknowledged.insert((Arc::clone(key), *tag));
                // Skip replicas in another view: they may have dropped the key and be fetching it again.
                let here = |replica: &NodeId| {
                    self.epochs.get(replica) == Some(epoch)
                        && !self.hinted.contains(&(*replica, Arc::clone(key), *tag))
                };
                for (replica, _) in answers.iter().filter(|(replica, _)| here(replica)) {
                    let held = self.held.get(replica).and_then(|keys| keys.get(key));
                    if held.is_some_and(|held| !self.descends_from(key, held, *tag)) {
                        return Err(format!(
                            "{} of {key} completed, but {replica}, which was counted for it, has neither it nor a successor",
                            tag
                        ));
                    }
                }
            }
            Trace::Hinted {
                key, tag: Some(tag), ..
            } => drop(self.hinted.insert((node, Arc::clone(key), *tag))),
            // Other nodes keep the keys that it drops, and it may later fetch them back piecemeal.
            Trace::Adopted { view, .. } => {
                self.epochs.remove(&node);
                if self.lost.get(&node).is_none_or(|lost| view.epoch > *lost) {
                    self.epochs.insert(node, view.epoch);
                }
                if let Some(held) = self.held.get_mut(&node).filter(|_| !view.settled) {
                    keep_own(held, node, view, &self.settings);
                }
            }
            Trace::Wrote { key, versions, .. } => {
                let now: Vec<Tag> = versions.iter().map(|(tag, _)| *tag).collect();
                let before = self
                    .held
                    .entry(node)
                    .or_default()
                    .insert(Arc::clone(key), now.clone())
                    .unwrap_or_default();
                let mut gone = before.into_iter().filter(|tag| !now.contains(tag));
                let lost = gone.find(|tag| {
                    self.acknowledged.contains(&(Arc::clone(key), *tag))
                        && !self.descends_from(key, &now, *tag)
                });
                if let Some(lost) = lost {
                    let what = format!(
                        "{} of {key} was acknowledged, then dropped without a successor",
                        lost
                    );
                    return Err(what);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether a replica has neither `wanted` nor a successor: a greater version or, with vectors, a descendant.
    /// Unacknowledged siblings may be lost.
    pub(super) fn lacks_version(&self, key: &Arc<str>, held: &[Version], wanted: Tag) -> bool {
        let mut tags = held.iter().map(|version| version.tag);
        if !self.checked {
            return tags.all(|tag| tag < wanted);
        }
        self.acknowledged.contains(&(Arc::clone(key), wanted))
            && !self.descends_from(key, &Vec::from_iter(tags), wanted)
    }

    /// Whether one of `versions` is `wanted` or a descendant of it.
    fn descends_from(&self, key: &Arc<str>, versions: &[Tag], wanted: Tag) -> bool {
        let (mut seen, mut todo): (BTreeSet<Tag>, Vec<Tag>) = (BTreeSet::new(), versions.to_vec());
        while let Some(tag) = todo.pop() {
            if tag == wanted {
                return true;
            }
            if seen.insert(tag) {
                todo.extend(self.replaces.get(&(Arc::clone(key), tag)).into_iter().flatten());
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::types::RingView;
    use super::*;
    use crate::replica::{Lsn, RequestId};

    const KEY: &str = "x";
    const OLD: Tag = tag(2, 4);
    const NEW: Tag = tag(3, 3);

    const fn tag(counter: u64, node: u16) -> Tag {
        Tag {
            counter,
            node: NodeId(node),
            life: 1,
        }
    }

    fn adopted(epoch: u64) -> Trace {
        Trace::Adopted {
            view: RingView {
                epoch,
                members: (1..=3).map(NodeId).collect(),
                before: None,
                settled: false,
                renewed: Vec::new(),
            },
            sample: Vec::new(),
        }
    }

    fn wrote(tag: Tag) -> Trace {
        Trace::Wrote {
            at: Lsn(1),
            key: KEY.into(),
            versions: vec![(tag, tag.counter)],
        }
    }

    /// The completion of a write of `NEW`, acknowledged by n1 and n3.
    fn done(epoch: u64) -> Trace {
        Trace::Done {
            id: RequestId(1),
            key: KEY.into(),
            kind: OperationKind::Add,
            epoch,
            of: (1..=3).map(NodeId).collect(),
            before: Vec::new(),
            need: 2,
            answers: [1, 3].map(|node| (NodeId(node), Some(NEW))).to_vec(),
            tag: Some(NEW),
            stored: Vec::new(),
        }
    }

    fn assert_no_violation(siblings: &mut Siblings, traces: &[(u16, Trace)]) {
        for (node, trace) in traces {
            assert_eq!(siblings.check(NodeId(*node), trace), Ok(()), "{trace:?}");
        }
    }

    /// A state in which n1 and n3 have stored `NEW` in epoch 3.
    fn stored() -> Siblings {
        let settings = [("versions", "vector")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let settings = Settings::parse(&settings.into()).expect("valid settings");
        let mut siblings = Siblings::new(&settings);
        for node in [1, 3] {
            assert_no_violation(&mut siblings, &[(node, adopted(3)), (node, wrote(NEW))]);
        }
        siblings
    }

    /// n1 acknowledges a write, loses its disk and receives an older hint, all before the write completes in the same
    /// epoch. This is safe because n1 serves no reads until its data is restored.
    #[test]
    fn ack_before_a_wipe_still_counts_in_the_same_epoch() {
        let mut siblings = stored();
        siblings.on_wiped(NodeId(1));
        let after = [(1, adopted(0)), (1, wrote(OLD)), (1, adopted(3)), (3, done(3))];
        assert_no_violation(&mut siblings, &after);
    }

    #[test]
    fn wiped_replica_must_hold_writes_acked_in_a_later_epoch() {
        let mut siblings = stored();
        siblings.on_wiped(NodeId(1));
        let renewed = [(1, adopted(0)), (1, adopted(6)), (3, adopted(6)), (1, wrote(OLD))];
        assert_no_violation(&mut siblings, &renewed);
        assert!(siblings.check(NodeId(3), &done(6)).is_err());
    }

    /// In a sloppy quorum, n1 stores a hint for the unresponsive n2, while its own copy is older.
    #[test]
    fn fallback_node_counts_only_if_it_stored_the_hint() {
        let kept = Trace::Hinted {
            at: Lsn(2),
            key: KEY.into(),
            replica: NodeId(2),
            tag: Some(NEW),
        };
        for keeps in [true, false] {
            let mut siblings = stored();
            siblings.held.clear();
            assert_no_violation(&mut siblings, &[(1, wrote(OLD)), (3, wrote(NEW))]);
            if keeps {
                assert_no_violation(&mut siblings, &[(1, kept.clone())]);
            }
            assert_eq!(siblings.check(NodeId(3), &done(3)).is_ok(), keeps);
        }
    }

    #[test]
    fn losing_an_acked_write_in_a_crash_is_a_violation() {
        let mut siblings = stored();
        siblings.on_stopped(NodeId(1));
        assert_no_violation(&mut siblings, &[(1, adopted(3)), (1, wrote(OLD))]);
        assert!(siblings.check(NodeId(3), &done(3)).is_err());
    }
}
