//! Disk identity: whether a node may vote with its current disk.
//!
//! A node that lost its disk has forgotten its votes and acknowledgements. If it votes again under the same ID, two
//! leaders can be elected or committed data lost. But an empty disk looks the same as a first boot. An initial member
//! therefore generates a random ID for its empty disk, persists it, and registers it with the other initial members. It
//! may vote once so many have stored the ID that any two such sets intersect.
//!
//! A peer that knows another disk for the node rejects the registration. The node is then an *amnesiac*, and has no
//! vote until it is removed and added again, if the system supports that. For a node that joins later, the
//! configuration itself records the disk ID.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::Rng;
use serde::{Deserialize, Serialize};

use crate::replica::{Context, NodeId, Replica};
use crate::vec_map::VecMap;

/// A disk's ID, chosen at random when an empty disk is first used.
pub type Disk = u64;

/// The durable identity of this node's disk, and the known disks of other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// This disk.
    pub disk: Disk,
    /// Whether it is registered as the only disk of an initial member.
    pub registered: bool,
    /// The disks that the other initial members have registered here.
    pub known: VecMap<NodeId, Disk>,
}

/// The progress of a disk's registration.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registration {
    accepted: BTreeSet<NodeId>,
    refused: bool,
}

/// The effect of a registration response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RegistrationResult {
    /// Nothing new.
    Waiting,
    /// The disk has just become registered; persist the identity.
    Now,
    /// A peer knows another disk for this node, so the node has lost state.
    Amnesiac,
}

/// How many of the `others` must know a disk, so that any two such sets have a node in common.
pub(crate) fn registration_quorum(others: usize) -> usize {
    if others == 0 { 0 } else { others / 2 + 1 }
}

impl Identity {
    /// Registers a peer's disk. Returns whether it is the peer's first disk, and whether the entry is new and must be
    /// persisted.
    fn register_peer(&mut self, node: NodeId, disk: Disk) -> (bool, bool) {
        match self.known.get(&node) {
            Some(known) => (*known == disk, false),
            None => {
                self.known.insert(node, disk);
                (true, true)
            }
        }
    }

    /// Counts a response from one of `others` peers. `first` is false if the peer knows another disk for this node.
    fn count_reply(
        &mut self,
        registration: &mut Registration,
        (from, disk, first): (NodeId, Disk, bool),
        others: usize,
    ) -> RegistrationResult {
        if disk != self.disk || self.registered {
            return RegistrationResult::Waiting;
        }
        if !first {
            return if std::mem::replace(&mut registration.refused, true) {
                RegistrationResult::Waiting
            } else {
                RegistrationResult::Amnesiac
            };
        }
        registration.accepted.insert(from);
        if registration.accepted.len() < registration_quorum(others) {
            return RegistrationResult::Waiting;
        }
        self.registered = true;
        RegistrationResult::Now
    }
}

/// The parts of a node that registering its disk needs.
pub(crate) struct RegistrationContext<'a> {
    /// The node's disk, and the disks that it knows.
    pub identity: &'a mut Identity,
    /// The progress of its registration.
    pub registration: &'a mut Registration,
    /// The node.
    pub me: NodeId,
    /// The initial members.
    pub members: &'a BTreeSet<NodeId>,
    /// Whether an empty disk must be registered, or is trusted.
    pub required: bool,
    /// The retry interval.
    pub retry: Duration,
}

impl RegistrationContext<'_> {
    fn others(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().copied().filter(|node| *node != self.me)
    }
}

/// A system whose initial members register their disks with each other.
pub(crate) trait Registers: Replica {
    /// The timer for resending the registration.
    const RETRY: Self::Timer;
    /// The trace to record when a peer knows another disk for this node.
    const AMNESIAC: Self::Trace;

    /// Borrows the node's registration state.
    fn registration_context(&mut self) -> RegistrationContext<'_>;
    /// Builds a registration request.
    fn register(disk: Disk) -> Self::Message;
    /// Builds the response. `first` is false if another disk is known for the node.
    fn register_reply(disk: Disk, first: bool) -> Self::Message;
    /// Persists the identity.
    fn write_identity(&mut self, cx: &mut Context<Self>);

    /// Loads the identity or generates an ID for an empty disk, then starts registration if needed.
    fn start_identity(&mut self, found: Option<Identity>, cx: &mut Context<Self>) {
        let own = self.registration_context();
        match found {
            Some(identity) => *own.identity = identity,
            None => {
                let alone = own.others().next().is_none();
                own.identity.disk = cx.rng.next_u64();
                own.identity.registered = !own.required || alone;
                self.write_identity(cx);
            }
        }
        self.ask_to_be_registered(cx);
    }

    /// Sends the registration to the peers that have not accepted it.
    fn ask_to_be_registered(&mut self, cx: &mut Context<Self>) {
        let own = self.registration_context();
        if own.identity.registered || !own.members.contains(&own.me) {
            return;
        }
        for node in own.others() {
            if !own.registration.accepted.contains(&node) {
                cx.send(node, Self::register(own.identity.disk));
            }
        }
        cx.arm(Self::RETRY, own.retry);
    }

    /// Handles a peer's registration request.
    fn on_register(&mut self, from: NodeId, disk: Disk, cx: &mut Context<Self>) {
        let own = self.registration_context();
        if !own.members.contains(&from) {
            return;
        }
        let (first, new) = own.identity.register_peer(from, disk);
        if new {
            self.write_identity(cx);
        }
        cx.send(from, Self::register_reply(disk, first));
    }

    /// Handles a peer's registration response.
    fn on_register_reply(&mut self, from: NodeId, disk: Disk, first: bool, cx: &mut Context<Self>) {
        let own = self.registration_context();
        if !own.members.contains(&from) {
            return;
        }
        let others = own.others().count();
        match own
            .identity
            .count_reply(own.registration, (from, disk, first), others)
        {
            RegistrationResult::Waiting => {}
            RegistrationResult::Amnesiac => cx.trace(Self::AMNESIAC),
            RegistrationResult::Now => {
                self.write_identity(cx);
                cx.disarm(Self::RETRY);
            }
        }
    }
}
