//! Q-I3: a write that a coordinator counts as stored is durable at that replica, or was before the replica lost its disk.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::super::types::Trace;
use crate::api::Tag;
use crate::replica::{Lsn, NodeId};
use crate::skeleton::Unsynced;
use crate::vec_map::VecMap;

pub(super) const NAME: (&str, &str) = ("Q-I3", "acknowledged writes are durable");

/// The durable versions of each node.
#[derive(Clone, Debug, Default)]
pub(super) struct Durability {
    /// The writes that are not known to be durable, in order.
    written: Unsynced<(Arc<str>, Tag)>,
    /// The newest version of each key that ever was durable.
    durable: VecMap<NodeId, FxHashMap<Arc<str>, Tag>>,
}

impl Durability {
    pub(super) fn on_wiped(&mut self, node: NodeId) {
        self.written.forget(node);
    }

    /// The node's log is durable up to here.
    pub(super) fn on_durable(&mut self, node: NodeId, durable: Lsn) {
        while let Some((key, tag)) = self.written.pop_durable(node, durable) {
            let known = self.durable.entry(node).or_default().entry(key).or_insert(tag);
            *known = (*known).max(tag);
        }
    }

    pub(super) fn check(&mut self, node: NodeId, trace: &Trace) -> Result<(), String> {
        let (key, tag, replica) = match trace {
            Trace::Wrote { at, key, versions } => {
                if let Some(tag) = versions.iter().map(|(tag, _)| *tag).max() {
                    self.written.push(node, *at, (Arc::clone(key), tag));
                }
                return Ok(());
            }
            // Unsynced writes that survived the crash are now durable; the rest are lost.
            Trace::Recovered { .. } => {
                self.written.forget(node);
                return Ok(());
            }
            Trace::Counted {
                key, tag, replica, ..
            } => (key, tag, replica),
            _ => return Ok(()),
        };
        let durable = self.durable.get(replica).and_then(|keys| keys.get(key));
        if durable.is_some_and(|durable| durable >= tag) {
            return Ok(());
        }
        Err(format!(
            "it counts {replica} for {} of {key}, where it is not durable",
            tag
        ))
    }
}
