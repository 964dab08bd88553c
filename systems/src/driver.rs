//! The driver, which connects a replica to its environment.
//!
//! A [`Driver`] owns a replica and its context, and is the only interface that an environment uses. It does no I/O: it
//! turns events into [`Output`]s that can be executed immediately.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use crate::api::{Failure, Response};
use crate::context::{Context, Output};
use crate::replica::{Cluster, Durable, Event, Lsn, NodeId, Replica};
use crate::traitor::{FalseMessage, Liar};

/// A node's monotonic and its wall clock, as they are now.
pub type Clocks = (Duration, Duration);

/// Drives one incarnation of one node.
#[derive(Clone, Debug)]
pub struct Driver<R: Replica> {
    replica: R,
    context: Context<R>,
    /// Rewrites what the node says, if it is a traitor.
    liar: Option<Box<Liar<R>>>,
}

impl<R: Replica> Driver<R> {
    /// Starts a node from what was durable, by its own clocks; what it wants done at once is added to `out`.
    pub fn recover(
        cluster: &Cluster,
        me: NodeId,
        durable: Durable<R::Record>,
        rng: ChaCha8Rng,
        clocks: Clocks,
        out: &mut Vec<Output<R>>,
    ) -> Self {
        let lie = cluster.traitors.get(&me);
        let mut liar = lie.map(|lie| Box::new(Liar::new(*lie, &rng)));
        let mut context = Context::new(rng, durable.end);
        (context.now, context.wall) = clocks;
        let before = out.len();
        std::mem::swap(&mut context.out, out);
        let replica = R::recover(cluster, me, durable, &mut context);
        std::mem::swap(&mut context.out, out);
        if let Some(liar) = &mut liar {
            liar.rewrite_outputs(out, before);
        }
        Driver {
            replica,
            context,
            liar,
        }
    }

    /// From now on the replica draws from another stream.
    pub fn reseed(&mut self, rng: ChaCha8Rng) {
        self.context.rng = rng;
    }

    /// The replica, for status pages, invariants and reports.
    pub fn replica(&self) -> &R {
        &self.replica
    }

    /// The obstacle that keeps a node from serving, as far as it is known.
    pub fn obstacle(&self) -> Option<String> {
        match &self.context.halted {
            Some(reason) => Some(format!("it did not start: {reason}")),
            None => self.replica.obstacle(),
        }
    }

    /// Takes the oldest of a traitor's recent lies.
    pub fn take_lie(&mut self) -> Option<FalseMessage<R::Message>> {
        self.liar.as_mut()?.log.pop_front()
    }

    /// The last position known to be durable.
    pub fn durable_until(&self) -> Lsn {
        self.context.durable()
    }

    /// How many sends and replies wait for the disk.
    pub fn count_gated(&self) -> usize {
        self.context.gated().len()
    }

    /// The outputs that wait for the disk, each with its position, in order.
    pub fn gated_outputs(&self) -> impl Iterator<Item = &(Lsn, Output<R>)> {
        self.context.gated().iter()
    }

    /// The timers that run, in no particular order.
    pub fn armed_timers(&self) -> impl Iterator<Item = R::Timer> {
        self.context.timers().iter().map(|(timer, _)| *timer)
    }

    /// Hands the replica a message or a request; what it wants done at once is added to `out`.
    pub fn step(&mut self, event: Event<R>, clocks: Clocks, out: &mut Vec<Output<R>>) {
        if let (Some(reason), Event::Request { id, .. }) = (&self.context.halted, &event) {
            let (status, reason) = (
                self.replica.status(),
                format!("this node refuses to run: {reason}"),
            );
            let response = Response {
                node: status.node,
                term: status.term,
                position: 0,
                result: Err(Failure::Unavailable { leader: None, reason }),
                quorum: None,
            };
            out.push(Output::Reply { id: *id, response });
        }
        self.with_context(clocks, out, |replica, context| replica.step(event, context));
    }

    /// Tells the replica that its connection with another node broke, and that there is a new one.
    pub fn on_disconnected(&mut self, peer: NodeId, clocks: Clocks, out: &mut Vec<Output<R>>) {
        self.with_context(clocks, out, |replica, context| {
            replica.on_disconnected(peer, context)
        });
    }

    /// Everything up to `lsn` is on disk: what waited for it leaves, then the replica is told.
    pub fn on_durable(&mut self, lsn: Lsn, clocks: Clocks, out: &mut Vec<Output<R>>) {
        self.with_context(clocks, out, |replica, context| {
            if context.on_synced(lsn) {
                replica.step(Event::Durable(lsn), context);
            }
        });
    }

    /// When the next timer runs out, on the node's own monotonic clock.
    pub fn next_timer(&self) -> Option<Duration> {
        self.context.timers().iter().map(|(_, due)| *due).min()
    }

    /// When the first one runs out of the timers that were armed since this was last asked.
    pub fn newly_armed(&mut self) -> Option<Duration> {
        self.context.newly_armed()
    }

    /// Lets every timer that has run out by `now` go off, earliest first.
    pub fn fire_due_timers(&mut self, clocks: Clocks, out: &mut Vec<Output<R>>) {
        while let Some((_, timer)) = self
            .context
            .timers()
            .iter()
            .filter(|(_, due)| *due <= clocks.0)
            .map(|(timer, due)| (*due, *timer))
            .min()
        {
            self.context.disarm(timer);
            self.step(Event::Timer(timer), clocks, out);
        }
    }

    /// Lets one timer go off, if it runs, whenever it is due: for an explorer, in whose world time stands still.
    pub fn fire_one(&mut self, timer: R::Timer, clocks: Clocks, out: &mut Vec<Output<R>>) {
        if self.armed_timers().any(|armed| armed == timer) {
            self.context.disarm(timer);
            self.step(Event::Timer(timer), clocks, out);
        }
    }

    /// Lets the replica do something, which collects what it wants done right where it is to be added.
    fn with_context(
        &mut self,
        clocks: Clocks,
        out: &mut Vec<Output<R>>,
        what: impl FnOnce(&mut R, &mut Context<R>),
    ) {
        if self.context.halted.is_some() {
            return;
        }
        (self.context.now, self.context.wall) = clocks;
        let before = out.len();
        std::mem::swap(&mut self.context.out, out);
        what(&mut self.replica, &mut self.context);
        std::mem::swap(&mut self.context.out, out);
        if let Some(liar) = &mut self.liar {
            liar.rewrite_outputs(out, before);
        }
    }
}
