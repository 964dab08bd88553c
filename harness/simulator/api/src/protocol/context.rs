//! A node's access to the network, the disk, timers, time and randomness.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use perjury_systems::{Cluster, Lsn, NodeId};
use rand::RngExt;

use crate::operation::{RequestId, Response};
use crate::protocol::{Adapter, Protocol};
use crate::watchdog::count_output;

/// Everything outside the node.
///
/// A crash keeps a prefix of the records that were not durable. Without [`Protocol::EXPLICIT_SYNC`], messages and responses wait
/// until all earlier records are durable, as if the node called `fsync` before each, and a crash drops those that still wait.
pub struct Context<'a, P: Protocol> {
    pub(crate) inner: &'a mut perjury_systems::Context<Adapter<P>>,
    pub(crate) cluster: &'a Cluster,
    pub(crate) me: NodeId,
    pub(crate) syncs: &'a mut Syncs,
}

/// The syncs that a node waits for.
pub(crate) struct Syncs {
    pub(crate) durable: Lsn,
    pending: VecDeque<(Lsn, u64)>,
}

impl Syncs {
    pub(crate) fn new(durable: Lsn) -> Self {
        Syncs {
            durable,
            pending: VecDeque::new(),
        }
    }

    pub(crate) fn requested(&self) -> Lsn {
        self.pending.back().map_or(self.durable, |(lsn, _)| *lsn)
    }

    pub(crate) fn pop_completed(&mut self) -> Option<u64> {
        self.pending.front().filter(|(lsn, _)| *lsn <= self.durable)?;
        self.pending.pop_front().map(|(_, token)| token)
    }
}

#[track_caller]
pub(crate) fn check_receiver(me: NodeId, nodes: &[NodeId], to: NodeId) {
    assert!(
        to != me && nodes.contains(&to),
        "cannot send to {to}: it is not another node of the cluster"
    );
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

    /// A value from [`Simulation::set`](crate::Simulation::set) or [`Simulation::vary`](crate::Simulation::vary).
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.cluster.settings.get(name).map(String::as_str)
    }

    /// Appends a record to the log.
    pub fn persist(&mut self, record: P::Record) {
        count_output(self.me);
        self.inner.append(record);
    }

    /// Starts to make all earlier records durable. When they are, [`Protocol::on_sync`] receives `token`. Syncs complete in order.
    pub fn sync(&mut self, token: u64) {
        count_output(self.me);
        self.syncs.pending.push_back((self.inner.written(), token));
    }

    /// Sends a message to another node.
    ///
    /// # Panics
    /// If `to` is this node or does not exist.
    #[track_caller]
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        if P::EXPLICIT_SYNC {
            return self.send_unsynced(to, message);
        }
        self.check_send(to);
        self.inner.send(to, message);
    }

    /// Like [`send`](Self::send), without waiting for earlier records to be durable.
    #[track_caller]
    pub fn send_unsynced(&mut self, to: NodeId, message: P::Message) {
        self.check_send(to);
        self.inner.send_now(to, message);
    }

    #[track_caller]
    fn check_send(&self, to: NodeId) {
        check_receiver(self.me, self.nodes(), to);
        count_output(self.me);
    }

    /// Responds to a client. It has no effect unless this node received the request since its last start and has not responded
    /// yet, so every replica may call it when it applies a command.
    pub fn reply(&mut self, id: RequestId, response: Response) {
        if id.node() != self.me {
            return;
        }
        count_output(self.me);
        match P::EXPLICIT_SYNC {
            true => self.inner.reply_now(id.local(), response.sent_by(self.me)),
            false => self.inner.reply(id.local(), response.sent_by(self.me)),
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

    /// The node's monotonic clock. It drifts, and after a restart it may show any time, also an earlier one.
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
        count_output(self.me);
        self.inner.trace(event);
    }
}
