//! Q-I6: an acknowledged version leaves a replica only when a version that causally follows it replaces it.
//!
//! Causality is derived from the versions that coordinators report having read, not from version vectors, because a
//! wrong vector can claim to include versions that were never read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::super::Settings;
use super::super::settings::Versioning;
use super::super::types::{OperationKind, Trace, Version};
use super::recorded::keep_own;
use crate::api::Tag;
use crate::replica::NodeId;

pub(super) const NAME: (&str, &str) = ("Q-I6", "acknowledged versions are not lost");

/// The siblings of each key, and their ancestry.
#[derive(Clone, Debug)]
pub(super) struct Siblings {
    checked: bool,
    settings: Settings,
    /// What each version took the place of.
    replaces: FxHashMap<(Arc<str>, Tag), Vec<Tag>>,
    acknowledged: FxHashSet<(Arc<str>, Tag)>,
    held: BTreeMap<NodeId, FxHashMap<Arc<str>, Vec<Tag>>>,
    /// What each node kept for others: a stand-in counts for that, whatever it holds of the key itself.
    hinted: FxHashSet<(NodeId, Arc<str>, Tag)>,
    /// The view of each node, if all that it acknowledged under it is on the disk that it has.
    epochs: BTreeMap<NodeId, u64>,
    /// The last view of each node that lost its disk, at that time. What it acknowledged until then counts for what it held;
    /// it answers for nothing before a later view has brought it what it lost.
    lost: BTreeMap<NodeId, u64>,
}

impl Siblings {
    pub(super) fn new(settings: &Settings) -> Self {
        Siblings {
            checked: settings.versions == Versioning::Vector,
            settings: settings.clone(),
            replaces: FxHashMap::default(),
            acknowledged: FxHashSet::default(),
            held: BTreeMap::new(),
            hinted: FxHashSet::default(),
            epochs: BTreeMap::new(),
            lost: BTreeMap::new(),
        }
    }

    pub(super) fn on_stopped(&mut self, node: NodeId) {
        self.held.remove(&node);
    }

    /// A node lost its disk.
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
                // One that has gone on to another view may have let go of it, and be fetching it again.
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
            // What it lets go of is kept by others, from whom it may have it again, part by part.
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

    /// Whether a replica holds neither a version nor one that takes its place: a greater one, or a sibling that knew of it.
    /// Of a sibling that was never acknowledged nothing is promised.
    pub(super) fn lacks_version(&self, key: &Arc<str>, held: &[Version], wanted: Tag) -> bool {
        let mut tags = held.iter().map(|version| version.tag);
        if !self.checked {
            return tags.all(|tag| tag < wanted);
        }
        self.acknowledged.contains(&(Arc::clone(key), wanted))
            && !self.descends_from(key, &Vec::from_iter(tags), wanted)
    }

    /// Whether one of these versions is this one, or took its place by way of others.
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

    /// A write of the new version that counts n1 and n3.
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

    fn all_hold(siblings: &mut Siblings, traces: &[(u16, Trace)]) {
        for (node, trace) in traces {
            assert_eq!(siblings.check(NodeId(*node), trace), Ok(()), "{trace:?}");
        }
    }

    /// n1 and n3 have stored the new version, under the third view.
    fn stored() -> Siblings {
        let settings = [("versions", "vector")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let settings = Settings::parse(&settings.into()).expect("settings that can be");
        let mut siblings = Siblings::new(&settings);
        for node in [1, 3] {
            all_hold(&mut siblings, &[(node, adopted(3)), (node, wrote(NEW))]);
        }
        siblings
    }

    /// n1 is counted for a write, loses its disk, and is handed something older that was kept for it, all before the write is
    /// done under the same view. It does not answer reads until it has fetched what it lost.
    #[test]
    fn a_disk_that_was_lost_counts_for_what_it_held() {
        let mut siblings = stored();
        siblings.on_wiped(NodeId(1));
        let after = [(1, adopted(0)), (1, wrote(OLD)), (1, adopted(3)), (3, done(3))];
        all_hold(&mut siblings, &after);
    }

    #[test]
    fn a_new_disk_counts_only_for_what_it_holds() {
        let mut siblings = stored();
        siblings.on_wiped(NodeId(1));
        let renewed = [(1, adopted(0)), (1, adopted(6)), (3, adopted(6)), (1, wrote(OLD))];
        all_hold(&mut siblings, &renewed);
        assert!(siblings.check(NodeId(3), &done(6)).is_err());
    }

    /// In a sloppy quorum n1 stands in for n2, which is silent, and holds something else itself.
    #[test]
    fn a_stand_in_counts_for_what_it_keeps() {
        let kept = Trace::Hinted {
            at: Lsn(2),
            key: KEY.into(),
            replica: NodeId(2),
            tag: Some(NEW),
        };
        for keeps in [true, false] {
            let mut siblings = stored();
            siblings.held.clear();
            all_hold(&mut siblings, &[(1, wrote(OLD)), (3, wrote(NEW))]);
            if keeps {
                all_hold(&mut siblings, &[(1, kept.clone())]);
            }
            assert_eq!(siblings.check(NodeId(3), &done(3)).is_ok(), keeps);
        }
    }

    #[test]
    fn a_node_that_was_killed_still_holds_what_it_counts_for() {
        let mut siblings = stored();
        siblings.on_stopped(NodeId(1));
        all_hold(&mut siblings, &[(1, adopted(3)), (1, wrote(OLD))]);
        assert!(siblings.check(NodeId(3), &done(3)).is_err());
    }
}
