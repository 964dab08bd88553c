//! A replica's storage and its responses to coordinators.

use std::sync::Arc;
use std::time::Duration;

use super::marks::Place;
use super::rules::quorums::AckGate;
use super::rules::versions::CausalOrder;
use super::settings::Versioning;
use super::types::{
    Cell, Epoch, ForgottenRemovals, Message, Record, Ticket, Trace, Version, cell_digest, is_removed,
    newest_tag,
};
use super::{Cx, Nwr};
use crate::digest::digest;
use crate::replica::NodeId;

/// A node's stored state of a key.
#[derive(Clone, Debug)]
pub(super) struct StoredCell {
    pub(super) cell: Cell,
    /// A hash of it.
    pub(super) digest: u64,
    /// The key's replicas under the node's view.
    pub(super) replicas: Vec<NodeId>,
    /// When it was stored.
    pub(super) since: Duration,
    /// Whether all replicas are known to have it. Used only for tombstones.
    pub(super) known_to_all: bool,
}

impl Nwr {
    pub(super) fn on_ask(&mut self, from: NodeId, ticket: Ticket, epoch: Epoch, key: Arc<str>, cx: &mut Cx) {
        if !self.admit_epoch(from, ticket, epoch, cx) {
            return;
        }
        if !self.identity.ready {
            self.rules.reach(Place::NotReady as u8);
            let view = self.view.clone();
            return self.send(from, Message::Refused { ticket, view }, cx);
        }
        let cell = self.stored_cell(&key);
        let forgotten = ForgottenRemovals {
            greatest: if is_removed(&cell) { self.forgotten } else { 0 },
            times: self.forgets,
        };
        let answer = Message::Answer {
            ticket,
            epoch,
            cell,
            known_to_all: self.is_known_to_all(&key),
            forgotten,
        };
        // A reader may rely on it, so it must not be lost.
        self.send(from, answer, cx);
    }

    /// Whether to serve a request of this epoch. If not, sends a rejection with the current view.
    fn admit_epoch(&mut self, from: NodeId, ticket: Ticket, epoch: Epoch, cx: &mut Cx) -> bool {
        let serves = self.rules.accepts_epoch(epoch, self.view.epoch);
        if !serves {
            self.rules.reach(if epoch < self.view.epoch {
                Place::OldEpochRefused as u8
            } else {
                Place::NewEpochRefused as u8
            });
            let view = self.view.clone();
            self.send(from, Message::Refused { ticket, view }, cx);
        } else if epoch != self.view.epoch {
            let mine = self.view.epoch;
            cx.trace(Trace::ServedOther { epoch, mine });
        }
        serves
    }

    pub(super) fn stored_cell(&self, key: &str) -> Cell {
        self.cells
            .get(key)
            .map(|held| held.cell.clone())
            .unwrap_or_default()
    }

    pub(super) fn on_store(
        &mut self,
        from: NodeId,
        (ticket, epoch): (Ticket, Epoch),
        key: Arc<str>,
        (cell, chosen): (Cell, Epoch),
        hint_for: Option<NodeId>,
        cx: &mut Cx,
    ) {
        if !self.admit_epoch(from, ticket, epoch, cx) {
            return;
        }
        let tag = if let Some(node) = hint_for {
            let tag = newest_tag(&cell);
            self.keep_hint(node, key, cell, cx);
            tag
        } else if self.is_doubtful(&key, &cell, chosen) {
            return self.verify_with_replicas(&key, &cell, cx);
        } else {
            let written = cx.written();
            self.apply(&key, cell, cx);
            // Only repairs come without a ticket.
            if ticket == 0 && cx.written() > written {
                self.rules.reach(Place::RepairTaken as u8);
            }
            newest_tag(&self.stored_cell(&key))
        };
        if ticket == 0 {
            return;
        }
        if !self.is_known() {
            // Do not acknowledge yet: a wipe would look like a first boot, and the node would serve reads without this
            // write.
            self.rules.reach(Place::NotReady as u8);
            return;
        }
        let message = Message::Stored {
            ticket,
            epoch,
            tag,
            hint_for,
        };
        match self.rules.ack_gate() {
            AckGate::Durable => self.send(from, message, cx),
            AckGate::AtOnce => self.send_now(from, message, cx),
        }
    }

    /// Merges versions into the key's stored cell.
    pub(super) fn apply(&mut self, key: &Arc<str>, cell: Cell, cx: &mut Cx) {
        let held = self.stored_cell(key);
        let mut next = held.clone();
        for version in cell {
            self.merge_version(&mut next, version);
        }
        if next != held {
            self.write_cell(key, next, cx);
        }
    }

    fn merge_version(&self, cell: &mut Cell, version: Version) {
        if self.settings.versions != Versioning::Vector {
            match cell.first().map(|held| held.tag) {
                None => cell.push(version),
                Some(held) if held == version.tag => {}
                Some(held) if self.rules.applies(version.tag, held) => *cell = vec![version],
                Some(_) => self.rules.reach(Place::OlderIgnored as u8),
            }
            return;
        }
        let (mut keeps, mut included) = (Vec::with_capacity(cell.len() + 1), false);
        for held in cell.drain(..) {
            match self.rules.order(&held.clock, &version.clock) {
                CausalOrder::Before => {}
                CausalOrder::Same | CausalOrder::After => {
                    included = true;
                    keeps.push(held);
                }
                CausalOrder::Concurrent => {
                    self.rules.reach(Place::SiblingKept as u8);
                    if self.rules.keeps_sibling(held.tag > version.tag) {
                        keeps.push(held);
                    }
                }
            }
        }
        if !included {
            keeps.push(version);
        }
        keeps.sort_by_key(|version| version.tag);
        *cell = keeps;
    }

    /// The versions in these cells that no other version supersedes.
    pub(super) fn merge_cells(&self, cells: &[Cell]) -> Cell {
        let mut merged = Cell::new();
        for version in cells.iter().flatten() {
            self.merge_version(&mut merged, version.clone());
        }
        merged
    }

    /// Logs and stores a cell.
    pub(super) fn write_cell(&mut self, key: &Arc<str>, cell: Cell, cx: &mut Cx) {
        let versions = cell
            .iter()
            .map(|version| (version.tag, digest(&(&version.value, &version.clock))))
            .collect();
        let record = Record::Cell {
            key: Arc::clone(key),
            cell: cell.clone(),
        };
        let at = self.append(record, cx);
        cx.trace(Trace::Wrote {
            at,
            key: Arc::clone(key),
            versions,
        });
        self.put_cell(key, cell, cx.now);
    }

    /// Stores a cell that is already in the log.
    pub(super) fn put_cell(&mut self, key: &Arc<str>, cell: Cell, now: Duration) {
        if cell.is_empty() {
            self.cells.remove(key);
            return;
        }
        let digest = cell_digest(key, &cell);
        let replicas = match self.cells.get(key) {
            Some(held) => held.replicas.clone(),
            None => self.replicas(key),
        };
        let held = StoredCell {
            cell,
            digest,
            replicas,
            since: now,
            known_to_all: false,
        };
        self.cells.insert(Arc::clone(key), held);
    }

    /// Recomputes each key's replicas after a ring change.
    pub(super) fn place_keys(&mut self) {
        let (ring, n, rules) = (&self.ring, self.settings.n, &self.rules);
        for (key, held) in &mut self.cells {
            held.replicas = ring.replicas(key, n, rules);
        }
    }

    /// Drops the keys that this node does not replicate in the serving ring, which is the previous ring at the start of
    /// a change. At that point, such keys are left over from changes whose end it missed.
    ///
    /// A node that lost its disk drops and refetches everything, because versions received since then may be older than
    /// tombstones that others have purged. This is safe: any node that relies on such a version queries enough other
    /// replicas to find it.
    pub(super) fn keep_own(&mut self) {
        let (me, n, rules) = (self.me, self.settings.n, &self.rules);
        let before = self.cells.len();
        match &self.old_ring {
            Some(_) if self.is_renewed() && self.settings.forgets_removals() => self.cells.clear(),
            Some(old) => self
                .cells
                .retain(|key, _| old.replicas(key, n, rules).contains(&me)),
            None => self.cells.retain(|_, held| held.replicas.contains(&me)),
        }
        if self.cells.len() < before {
            self.rules.reach(Place::HandedOn as u8);
        }
    }
}
