//! A node's access to the network, the disk, timers, time and randomness.

use std::ops::Range;
use std::time::Duration;

use perjury_systems::{Cluster, NodeId};
use rand::RngExt;

use crate::operation::{RequestId, Response};
use crate::protocol::{Adapter, Protocol};

/// Everything outside the node.
///
/// Messages and responses wait until all earlier records are durable, as if the node called `fsync` before each. A crash drops
/// those that still wait, and keeps a prefix of the records that were not durable.
pub struct Context<'a, P: Protocol> {
    pub(crate) inner: &'a mut perjury_systems::Context<Adapter<P>>,
    pub(crate) cluster: &'a Cluster,
    pub(crate) me: NodeId,
}

impl<P: Protocol> Context<'_, P> {
    /// This node.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// All nodes, this one included, numbered from 1. All are members at the start.
    pub fn nodes(&self) -> &[NodeId] {
        &self.cluster.nodes
    }

    /// A value from [`Simulation::set`](crate::Simulation::set).
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.cluster.settings.get(name).map(String::as_str)
    }

    /// Appends a record to the log.
    pub fn persist(&mut self, record: P::Record) {
        self.inner.append(record);
    }

    /// Sends a message to another node.
    ///
    /// # Panics
    /// If `to` is this node or does not exist.
    #[track_caller]
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        self.check_receiver(to);
        self.inner.send(to, message);
    }

    /// Like [`send`](Self::send), without waiting for earlier records to be durable.
    #[track_caller]
    pub fn send_unsynced(&mut self, to: NodeId, message: P::Message) {
        self.check_receiver(to);
        self.inner.send_now(to, message);
    }

    #[track_caller]
    fn check_receiver(&self, to: NodeId) {
        assert!(
            to != self.me && self.nodes().contains(&to),
            "cannot send to {to}: it is not another node of the cluster"
        );
    }

    /// Responds to a client. It has no effect unless this node received the request since its last start and has not responded
    /// yet, so every replica may call it when it applies a command.
    pub fn reply(&mut self, id: RequestId, response: Response) {
        if id.node() == self.me {
            self.inner.reply(id.local(), response.sent_by(self.me));
        }
    }

    /// Starts or restarts a timer. A restart of the node cancels it.
    pub fn set_timer(&mut self, timer: P::Timer, after: Duration) {
        self.inner.arm(timer, after);
    }

    /// Cancels a timer.
    pub fn cancel_timer(&mut self, timer: P::Timer) {
        self.inner.disarm(timer);
    }

    /// The node's monotonic clock. It drifts, and its zero changes with each restart.
    pub fn now(&self) -> Duration {
        self.inner.now
    }

    /// The node's wall clock, as time since the Unix epoch. It can jump in either direction.
    pub fn wall_clock(&self) -> Duration {
        self.inner.wall
    }

    /// A random number that follows from the seed.
    ///
    /// # Panics
    /// If the range is empty.
    pub fn random(&mut self, range: Range<u64>) -> u64 {
        self.inner.rng.random_range(range)
    }

    /// Records an event for counterexamples. Faults are also aimed at the variants of an enum.
    pub fn trace(&mut self, event: P::Trace) {
        self.inner.trace(event);
    }
}
