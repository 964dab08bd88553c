//! Q-I1 across restarts and membership changes: every durable version, or a newer one, is still present.
//!
//! Keys that the node had dropped are not checked, because the record of dropping them may or may not have survived.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::super::types::{Trace, newest_tag};
use super::super::{Nwr, Settings};
use super::placement::ReferenceRing;
use super::siblings::Siblings;
use crate::api::Tag;
use crate::replica::{Lsn, NodeId};
use crate::skeleton::Unsynced;
use crate::vec_map::VecMap;

/// The versions of a key at a replica: one, or siblings.
type Tags = Vec<Tag>;

/// The versions that each node must recover after a restart.
#[derive(Clone, Debug)]
pub(super) struct Restarts {
    settings: Settings,
    /// The writes that are not known to be durable, in order.
    written: Unsynced<(Arc<str>, Tags)>,
    durable: VecMap<NodeId, FxHashMap<Arc<str>, Tags>>,
}

impl Restarts {
    pub(super) fn new(settings: &Settings) -> Self {
        Restarts {
            settings: settings.clone(),
            written: Unsynced::default(),
            durable: VecMap::new(),
        }
    }

    pub(super) fn on_wiped(&mut self, node: NodeId) {
        self.written.forget(node);
        self.durable.remove(&node);
    }

    /// The node's log is durable up to here.
    pub(super) fn on_durable(&mut self, node: NodeId, durable: Lsn) {
        while let Some((key, tags)) = self.written.pop_durable(node, durable) {
            self.durable.entry(node).or_default().insert(key, tags);
        }
    }

    /// Checks a node's state after the step that recorded `trace`.
    pub(super) fn check(
        &mut self,
        node: NodeId,
        nwr: &Nwr,
        trace: &Trace,
        siblings: &Siblings,
    ) -> Result<(), String> {
        match trace {
            Trace::Wrote { at, key, versions } if !versions.is_empty() => {
                let tags = versions.iter().map(|(tag, _)| *tag).collect();
                self.written.push(node, *at, (Arc::clone(key), tags));
            }
            Trace::Forgot { key, .. } => self.forget_keys(node, |other| other == key),
            // A node drops only keys that it no longer replicates, or all keys if it lost its disk.
            Trace::Adopted { view, .. } if !view.settled => {
                if view.renewed.contains(&node) && !nwr.is_ready() {
                    self.on_wiped(node);
                }
                let (n, places) = (
                    self.settings.n,
                    ReferenceRing::new(view.agreed_members(), self.settings.shape()),
                );
                self.forget_keys(node, |key| !places.replicas_of(key, n).contains(&node));
                // A node that serves requests must keep its data.
                if nwr.is_ready() {
                    self.check_holds_durable(node, nwr, siblings, "when the members changed")?;
                }
            }
            Trace::Recovered { .. } => {
                self.written.forget(node);
                self.check_holds_durable(node, nwr, siblings, "when it started")?;
            }
            _ => {}
        }
        Ok(())
    }

    fn check_holds_durable(
        &self,
        node: NodeId,
        nwr: &Nwr,
        siblings: &Siblings,
        when: &str,
    ) -> Result<(), String> {
        let durable = self.durable.get(&node).into_iter().flatten();
        for (key, tags) in durable.filter(|(key, _)| nwr.replicas(key).contains(&node)) {
            let held = nwr.stored_cell(key);
            if let Some(tag) = tags.iter().find(|tag| siblings.lacks_version(key, &held, **tag)) {
                return Err(format!(
                    "{when}, its version of {key} had decreased from {} to {}",
                    tag,
                    newest_tag(&held).map_or("nothing".to_owned(), |tag| tag.to_string())
                ));
            }
        }
        Ok(())
    }

    fn forget_keys(&mut self, node: NodeId, gone: impl Fn(&Arc<str>) -> bool) {
        if let Some(durable) = self.durable.get_mut(&node) {
            durable.retain(|key, _| !gone(key));
        }
        self.written.retain(node, |(key, _)| !gone(key));
    }
}
