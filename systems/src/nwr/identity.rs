//! Disk identity: whether a node may serve the data on its disk.
//!
//! A node that lost its disk has forgotten the writes that it acknowledged, so a read quorum that counts it could miss
//! them. But an empty disk looks the same as a first boot. A node therefore gives its empty disk an ID and registers it
//! with the other nodes. It responds to reads, and counts for writes, once so many have stored the ID that any two such
//! sets intersect.
//!
//! A peer that knows another disk for the node reports this, and the node becomes an *amnesiac*. It stores writes but
//! does not respond until a ring change has restored its data. The change starts a new epoch, so no operation that
//! counted the old disk can complete after it.

use std::collections::BTreeSet;

use super::marks::Place;
use super::types::{Disk, Message, Record, RingView, Trace};
use super::{Cx, Nwr};
use crate::replica::NodeId;
use crate::skeleton::identity::registration_quorum;

/// The progress of this disk's registration.
#[derive(Clone, Debug, Default)]
pub(super) struct Registration {
    /// The peers that know no other disk for this node.
    accepted: BTreeSet<NodeId>,
    /// All peers that have responded.
    heard: BTreeSet<NodeId>,
    /// Whether a peer knows another disk for this node.
    pub(super) amnesiac: bool,
}

impl Nwr {
    pub(super) fn is_registering(&self) -> bool {
        !self.identity.ready
    }

    /// Sends the registration to the peers that have not responded.
    pub(super) fn request_registration(&mut self, cx: &mut Cx) {
        let disk = self.identity.disk;
        for node in self.others() {
            if !self.registration.heard.contains(&node) {
                self.send(node, Message::Hello { disk, again: false }, cx);
            }
        }
        self.try_finish_registration(cx);
    }

    pub(super) fn on_hello(&mut self, from: NodeId, disk: Disk, again: bool, cx: &mut Cx) {
        let known = self.identity.known.get(&from).copied();
        let first = again || known.is_none_or(|known| known == disk);
        if known.is_none() || (again && known != Some(disk)) {
            self.identity.known.insert(from, disk);
            let identity = self.identity.clone();
            self.append(Record::Identity(identity), cx);
        }
        let view = self.view.clone();
        self.send(from, Message::Known { disk, first, view }, cx);
    }

    pub(super) fn on_known(&mut self, from: NodeId, disk: Disk, first: bool, view: RingView, cx: &mut Cx) {
        if disk != self.identity.disk {
            return;
        }
        self.on_view(view, cx);
        self.registration.heard.insert(from);
        if first {
            self.registration.accepted.insert(from);
        } else if !self.registration.amnesiac && !self.identity.ready {
            self.registration.amnesiac = true;
            self.rules.reach(Place::Amnesiac as u8);
            cx.trace(Trace::Amnesiac);
        }
        self.try_finish_registration(cx);
    }

    /// The number of peers that must know the disk, so that any two such sets intersect.
    fn required_witnesses(&self) -> usize {
        registration_quorum(self.others().count())
    }

    /// Whether enough peers know a disk of this node, current or lost, that a wipe would be detected. Only then may its
    /// acknowledgements count.
    pub(super) fn is_known(&self) -> bool {
        self.identity.ready || self.registration.heard.len() >= self.required_witnesses()
    }

    fn try_finish_registration(&mut self, cx: &mut Cx) {
        let accepted = self.registration.accepted.len();
        if !self.identity.ready && !self.registration.amnesiac && accepted >= self.required_witnesses() {
            self.become_ready(cx);
        }
    }

    /// Starts serving as a replica.
    pub(super) fn become_ready(&mut self, cx: &mut Cx) {
        self.identity.ready = true;
        let identity = self.identity.clone();
        self.append(Record::Identity(identity), cx);
        if self.registration.amnesiac {
            self.registration.amnesiac = false;
            let disk = self.identity.disk;
            for node in self.others() {
                self.send(node, Message::Hello { disk, again: true }, cx);
            }
        }
    }

    /// Whether the steward is sure to have the newest view. After losing its disk, it must first hear from every other
    /// node. False while it does not know whether it lost its disk.
    pub(super) fn knows_the_view(&self) -> bool {
        let heard_all = self.registration.heard.len() == self.others().count();
        self.identity.ready || (self.registration.amnesiac && heard_all)
    }
}
