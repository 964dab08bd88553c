//! Purging tombstones safely.
//!
//! A delete is stored as a tombstone, which wins over older values. The tombstone may be purged once every replica of
//! the key has it or a newer version. From then on no replica has an older value, and none may accept one again. There
//! are three hazards:
//!
//! - **A new version below the tombstone.** Each node durably keeps a *floor*: the greatest counter of any tombstone
//!   that it purged. It reports the floor when it has no value, and a writer chooses a greater counter. Every replica
//!   of the key has either the tombstone or such a floor, so a response from any of them is enough. A node that fetches
//!   keys for a new view inherits the floor.
//! - **An old message or hint.** A node without a value does not accept a pushed version at or below its floor. It asks
//!   the other replicas for their *current* versions and accepts those, which cannot be older than a tombstone that it
//!   has already purged. If none has a value, the hint is obsolete. A key's new replica treats versions chosen under an
//!   earlier view in the same way, until it has fetched its keys.
//! - **An old response.** A reader may get an old version from one replica and later, from another, no value and a
//!   floor at least as great. It then queries all replicas again, until none of those has purged anything since the
//!   query.
//!
//! Tombstones are never purged with version vectors, with wall-clock versions, or with sloppy quorums (where a fallback
//! node may hold an older version).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::marks::Place;
use super::operations::CountedReplica;
use super::replicas::StoredCell;
use super::types::{
    Cell, Epoch, ForgottenRemovals, Message, Record, Ticket, Trace, Version, is_removed, newest_tag,
};
use super::{Cx, Nwr};
use crate::api::Tag;
use crate::replica::NodeId;

/// A received version that may be older than a purged tombstone.
#[derive(Clone, Debug, Default)]
pub(super) struct UntrustedVersion {
    /// The newest such version of the key.
    newest_reported: Option<Tag>,
    /// The replicas that reported having neither it nor a newer version.
    denied: BTreeSet<NodeId>,
}

impl Nwr {
    pub(super) fn on_removed(&mut self, key: &str, tag: Tag) {
        let may = self.settings.forgets_removals();
        if let Some(held) = self.cells.get_mut(key).filter(|_| may)
            && newest_tag(&held.cell) == Some(tag)
        {
            held.known_to_all = true;
        }
    }

    /// Purges the tombstones that all replicas have and whose grace period is over.
    pub(super) fn collect_garbage(&mut self, cx: &mut Cx) {
        // Do not purge during a ring change: the nodes that store a key may differ from those that serve it.
        if !self.settings.forgets_removals() || self.view.before.is_some() || !self.identity.ready {
            return;
        }
        let (now, grace) = (cx.now, self.settings.gc_grace);
        let forgets = |held: &StoredCell| {
            let age = now.saturating_sub(held.since);
            is_removed(&held.cell) && !self.rules.keeps_tombstone(held.known_to_all, age, grace)
        };
        let old: Vec<(Arc<str>, Tag)> = self
            .cells
            .iter()
            .filter(|(_, held)| forgets(held))
            .filter_map(|(key, held)| Some((Arc::clone(key), newest_tag(&held.cell)?)))
            .collect();
        for (key, tag) in old {
            self.rules.reach(Place::Forgotten as u8);
            self.forgets = self.forgets.wrapping_add(1);
            self.raise_purge_floor(tag.counter, cx);
            self.cells.remove(&key);
            self.doubts.remove(&key);
            cx.trace(Trace::Forgot {
                key: Arc::clone(&key),
                tag,
            });
            let cell = Vec::new();
            self.append(Record::Cell { key, cell }, cx);
        }
    }

    /// Whether the key has a tombstone that all replicas have, or have since purged.
    pub(super) fn is_known_to_all(&self, key: &str) -> bool {
        self.cells.get(key).is_some_and(|held| held.known_to_all)
    }

    /// Records the tombstone information in a replica's response.
    pub(super) fn record_tombstone_info(
        &mut self,
        from: NodeId,
        ticket: Ticket,
        known_to_all: Option<Tag>,
        forgotten: ForgottenRemovals,
    ) {
        if let Some(operation) = self.operations.get_mut(&ticket) {
            operation.known_to_all = operation.known_to_all.max(known_to_all);
            operation.forgotten.insert(from, forgotten);
        }
    }

    /// Counts every replica as holding this tombstone.
    pub(super) fn all_know(&self, key: &str, cell: &Cell) -> Vec<CountedReplica> {
        let counted = |replica| CountedReplica::answer(replica, self.view.epoch, cell.clone());
        self.read_replicas(key).into_iter().map(counted).collect()
    }

    /// Raises the purge floor, which the counters of new versions must exceed.
    pub(super) fn raise_purge_floor(&mut self, forgotten: u64, cx: &mut Cx) {
        if forgotten > self.forgotten {
            self.forgotten = forgotten;
            self.append(Record::Forgotten(forgotten), cx);
        }
    }

    /// Whether a received version may be older than a tombstone purged here, or by a node from which this one is
    /// fetching the key. A version chosen in the current view is newer than those nodes' tombstones.
    pub(super) fn is_doubtful(&self, key: &str, cell: &[Version], chosen: Epoch) -> bool {
        if !self.settings.forgets_removals() {
            return false;
        }
        let (told, held) = (newest_tag(cell), self.cells.get(key));
        let fetches = self.view.before.is_some() && !self.view.settled && self.synced < self.view.epoch;
        let had_it = || !self.is_renewed() && self.write_replicas(key).1.contains(&self.me);
        let old = told.is_some_and(|tag| !self.rules.may_take(tag.counter, self.forgotten))
            || (chosen < self.view.epoch && fetches && !had_it());
        old && held.is_none_or(|held| is_removed(&held.cell) && newest_tag(&held.cell) < told)
    }

    /// Asks the other replicas whether they have this version or a newer one.
    pub(super) fn verify_with_replicas(&mut self, key: &Arc<str>, cell: &[Version], cx: &mut Cx) {
        self.rules.reach(Place::Doubted as u8);
        let doubt = self.doubts.entry(Arc::clone(key)).or_default();
        if doubt.newest_reported < newest_tag(cell) {
            *doubt = UntrustedVersion {
                newest_reported: newest_tag(cell),
                denied: BTreeSet::new(),
            };
        }
        let (epoch, forgets) = (self.view.epoch, self.forgets);
        for node in self.other_replicas(key) {
            let key = Arc::clone(key);
            self.send_now(node, Message::Doubt { epoch, key, forgets }, cx);
        }
    }

    fn other_replicas(&self, key: &str) -> Vec<NodeId> {
        let (mut others, before) = self.write_replicas(key);
        others.extend(before);
        others.sort_unstable();
        others.dedup();
        others.retain(|node| *node != self.me);
        others
    }

    /// Whether, since this version first arrived, every other replica has reported having neither it nor a newer one.
    pub(super) fn all_deny(&self, key: &str, cell: &[Version]) -> bool {
        let doubt = self
            .doubts
            .get(key)
            .filter(|doubt| doubt.newest_reported >= newest_tag(cell));
        let denies = |doubt: &UntrustedVersion| {
            self.other_replicas(key)
                .iter()
                .all(|node| doubt.denied.contains(node))
        };
        doubt.is_some_and(denies)
    }

    pub(super) fn on_doubt(&mut self, from: NodeId, epoch: Epoch, key: Arc<str>, forgets: u64, cx: &mut Cx) {
        if epoch != self.view.epoch || !self.identity.ready {
            return;
        }
        let known = self.is_known_to_all(&key);
        let cell = if known { Vec::new() } else { self.stored_cell(&key) };
        let sure = Message::Sure {
            epoch,
            key,
            forgets,
            cell,
        };
        self.send(from, sure, cx);
    }

    pub(super) fn on_sure(
        &mut self,
        from: NodeId,
        (epoch, forgets): (Epoch, u64),
        key: &Arc<str>,
        cell: Cell,
        cx: &mut Cx,
    ) {
        if epoch != self.view.epoch || forgets != self.forgets {
            return;
        }
        let Some(doubt) = self.doubts.get_mut(key) else {
            return;
        };
        if newest_tag(&cell) < doubt.newest_reported {
            doubt.denied.insert(from);
        } else {
            self.doubts.remove(key);
        }
        self.apply(key, cell, cx);
    }
}
