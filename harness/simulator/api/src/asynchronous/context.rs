//! An async node's access to the network and the disk.

use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};
use std::time::Duration;

use perjury_systems::{Cluster, NodeId};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::oneshot;

use super::AsyncProtocol;
use crate::operation::{RequestId, Response};
use crate::protocol::context::check_receiver;
use crate::watchdog::{self, lock};

/// A task's output, queued for the simulator.
pub(super) enum Output<P: AsyncProtocol> {
    Persist(P::Record),
    Sync(oneshot::Sender<()>),
    Send(NodeId, P::Message, Option<oneshot::Sender<P::Reply>>),
    Reply(NodeId, u64, P::Reply),
    Respond(RequestId, Response),
    Trace(P::Trace),
    /// Any of these from another thread, which runs in real time.
    FromOtherThread,
}

/// Everything outside an async node. Clone it into the library's storage and network.
///
/// Records are durable only after [`sync`](Self::sync), and a crash keeps a prefix of the others. Messages and replies leave at once,
/// and can be lost, reordered and duplicated.
pub struct AsyncContext<P: AsyncProtocol>(Arc<Shared<P>>);

struct Shared<P: AsyncProtocol> {
    me: NodeId,
    cluster: Cluster,
    thread: ThreadId,
    rng: Mutex<ChaCha8Rng>,
    outputs: Mutex<Vec<Output<P>>>,
}

impl<P: AsyncProtocol> Clone for AsyncContext<P> {
    fn clone(&self) -> Self {
        AsyncContext(Arc::clone(&self.0))
    }
}

impl<P: AsyncProtocol> std::fmt::Debug for AsyncContext<P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("AsyncContext").field(&self.me()).finish()
    }
}

impl<P: AsyncProtocol> AsyncContext<P> {
    pub(super) fn new(me: NodeId, cluster: Cluster, seed: u64) -> Self {
        let (thread, rng) = (
            thread::current().id(),
            Mutex::new(ChaCha8Rng::seed_from_u64(seed)),
        );
        AsyncContext(Arc::new(Shared {
            me,
            cluster,
            thread,
            rng,
            outputs: Mutex::default(),
        }))
    }

    pub(super) fn push(&self, output: Output<P>) {
        watchdog::count_output(self.me());
        let is_simulated = thread::current().id() == self.0.thread;
        lock(&self.0.outputs).push(if is_simulated {
            output
        } else {
            Output::FromOtherThread
        });
    }

    pub(super) fn take_outputs(&self) -> Vec<Output<P>> {
        let outputs = std::mem::take(&mut *lock(&self.0.outputs));
        watchdog::uncount_outputs(outputs.len());
        outputs
    }

    /// This node.
    pub fn me(&self) -> NodeId {
        self.0.me
    }

    /// All nodes, this one included, numbered from 1. All are members at the start.
    pub fn nodes(&self) -> &[NodeId] {
        &self.0.cluster.nodes
    }

    /// A value from [`Simulation::set`](crate::Simulation::set) or [`Simulation::vary`](crate::Simulation::vary).
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.0.cluster.settings.get(name).map(String::as_str)
    }

    /// A random number that follows from the seed.
    ///
    /// # Panics
    /// If the range is empty.
    pub fn random(&self, range: Range<u64>) -> u64 {
        lock(&self.0.rng).random_range(range)
    }

    /// Appends a record to the log.
    pub fn persist(&self, record: P::Record) {
        self.push(Output::Persist(record));
    }

    /// Makes all earlier records durable.
    pub async fn sync(&self) {
        let (sender, done) = oneshot::channel();
        self.push(Output::Sync(sender));
        if done.await.is_err() {
            // The node has crashed.
            std::future::pending().await
        }
    }

    /// Sends a message to another node, and ignores its reply.
    ///
    /// # Panics
    /// If `to` is this node or does not exist.
    #[track_caller]
    pub fn send(&self, to: NodeId, message: P::Message) {
        check_receiver(self.me(), self.nodes(), to);
        self.push(Output::Send(to, message, None));
    }

    /// Sends a message to another node, and returns the first reply to it.
    ///
    /// # Errors
    /// If no reply arrives in time. The message may have been handled, or may still be.
    ///
    /// # Panics
    /// If `to` is this node or does not exist.
    pub async fn call(&self, to: NodeId, message: P::Message, timeout: Duration) -> io::Result<P::Reply> {
        check_receiver(self.me(), self.nodes(), to);
        let (sender, reply) = oneshot::channel();
        self.push(Output::Send(to, message, Some(sender)));
        tokio::time::timeout(timeout, reply)
            .await?
            .map_err(io::Error::other)
    }

    /// Records an event for counterexamples. Faults are also aimed at the variants of an enum.
    pub fn trace(&self, event: P::Trace) {
        self.push(Output::Trace(event));
    }
}
