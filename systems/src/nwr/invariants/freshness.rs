//! Q-I4 in real time: an operation sees the effects of every operation that completed before it began.
//!
//! With W + R > N, a read returns nothing older than the newest write that completed before it began, and a write gets
//! a newer version than that. With atomic reads, the same holds for the versions that earlier reads returned.
//!
//! The required quorum sizes are taken from the cluster's settings, not from what the nodes report. They are known only
//! in runs where the clients are observed too.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::super::Settings;
use super::super::settings::{ReadMode, Versioning};
use super::super::types::{OperationKind, Trace};
use crate::api::Tag;
use crate::replica::{NodeId, RequestId};

/// The versions whose operations have completed.
#[derive(Clone, Debug)]
pub(super) struct Freshness {
    checked: bool,
    atomic: bool,
    /// The configured (W, R).
    requested_quorums: (usize, usize),
    /// The newest version of each key among completed operations.
    done: FxHashMap<Arc<str>, Tag>,
    /// The newest purged tombstone of each key. An empty read counts as having returned it.
    forgotten: FxHashMap<Arc<str>, Tag>,
    /// For each open operation, its key's version in `done` when it began.
    floor: FxHashMap<(NodeId, RequestId), Option<Tag>>,
}

impl Freshness {
    pub(super) fn new(settings: &Settings) -> Self {
        Freshness {
            checked: settings.is_strict() && settings.versions == Versioning::Counter,
            atomic: settings.reads == ReadMode::Abd,
            requested_quorums: (settings.w, settings.r),
            done: FxHashMap::default(),
            forgotten: FxHashMap::default(),
            floor: FxHashMap::default(),
        }
    }

    pub(super) fn on_stopped(&mut self, node: NodeId) {
        self.floor.retain(|(at, _), _| *at != node);
    }

    pub(super) fn check(&mut self, node: NodeId, trace: &Trace) -> Result<(), String> {
        if let Trace::Done { key, kind, need, .. } = trace {
            let (w, r) = self.requested_quorums;
            let asked = if *kind == OperationKind::Read { r } else { w };
            if usize::from(*need) < asked {
                return Err(format!(
                    "an operation on {key} required only {need} replicas instead of {asked}"
                ));
            }
        }
        if !self.checked {
            return Ok(());
        }
        match trace {
            Trace::Began { id, key, .. } => {
                self.floor.insert((node, *id), self.done.get(key).copied());
                Ok(())
            }
            Trace::GaveUp { id, .. } => {
                self.floor.remove(&(node, *id));
                Ok(())
            }
            Trace::Forgot { key, tag } => {
                let known = self.forgotten.entry(Arc::clone(key)).or_insert(*tag);
                *known = (*known).max(*tag);
                Ok(())
            }
            Trace::Done {
                id, key, kind, tag, ..
            } => {
                let floor = self.floor.remove(&(node, *id)).flatten();
                let nothing = self.forgotten.get(key).filter(|_| *kind == OperationKind::Read);
                let tag = tag.or(nothing.copied());
                let behind = match (kind, floor, tag) {
                    (_, None, _) => false,
                    (_, Some(_), None) => true,
                    (OperationKind::Read, Some(floor), Some(tag)) => tag < floor,
                    (_, Some(floor), Some(tag)) => tag <= floor,
                };
                if let (true, Some(floor)) = (behind, floor) {
                    let did = if *kind == OperationKind::Read {
                        "returned"
                    } else {
                        "was given"
                    };
                    return Err(format!(
                        "an operation on {key} {did} {}, although {} completed before it began",
                        tag.map_or("nothing".to_owned(), |tag| tag.to_string()),
                        floor
                    ));
                }
                if let Some(tag) = tag
                    && (*kind != OperationKind::Read || self.atomic)
                {
                    let known = self.done.entry(Arc::clone(key)).or_insert(tag);
                    *known = (*known).max(tag);
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
