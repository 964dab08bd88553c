//! The driver, which connects a replica to its environment.
//!
//! A [`Driver`] owns a replica and its context, and is the only interface that an environment uses. It does no I/O: it
//! turns events into [`Output`]s that can be executed immediately.

mod liar;

use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use crate::api::{Failure, Response};
use crate::replica::{Cluster, Context, Durable, Event, Lsn, NodeId, Output, Replica};
use crate::traitor::FalseMessage;
use liar::Liar;

/// The current readings of a node's monotonic clock and wall clock.
pub type Clocks = (Duration, Duration);

/// Drives one incarnation of one node.
#[derive(Clone, Debug)]
pub struct Driver<R: Replica> {
    replica: R,
    context: Context<R>,
    /// Rewrites the outgoing messages of a Byzantine node.
    liar: Option<Box<Liar<R>>>,
}

impl<R: Replica> Driver<R> {
    /// Starts a node from its durable state, and appends its immediate outputs to `out`.
    pub fn recover(
        cluster: &Cluster,
        me: NodeId,
        durable: Durable<R::Record>,
        rng: ChaCha8Rng,
        clocks: Clocks,
        out: &mut Vec<Output<R>>,
    ) -> Self {
        let lie = cluster.traitors.get(&me);
        let correct = cluster
            .nodes
            .iter()
            .copied()
            .filter(|node| !cluster.traitors.contains_key(node));
        let mut liar = lie.map(|lie| Box::new(Liar::new(*lie, correct.collect(), &rng)));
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

    /// Replaces the replica's random number generator.
    pub fn reseed(&mut self, rng: ChaCha8Rng) {
        self.context.rng = rng;
    }

    /// The replica, for status pages, invariants and reports.
    pub fn replica(&self) -> &R {
        &self.replica
    }

    /// The reason why the node is unavailable, if known.
    pub fn obstacle(&self) -> Option<String> {
        match &self.context.halted {
            Some(reason) => Some(format!("it did not start: {reason}")),
            None => self.replica.obstacle(),
        }
    }

    /// Removes and returns the oldest of a Byzantine node's recent falsified messages.
    pub fn take_lie(&mut self) -> Option<FalseMessage<R::Message>> {
        self.liar.as_mut()?.log.pop_front()
    }

    /// The last position known to be durable.
    pub fn durable_until(&self) -> Lsn {
        self.context.durable()
    }

    /// The number of messages and responses that are waiting for an fsync.
    pub fn count_gated(&self) -> usize {
        self.context.gated().len()
    }

    /// The outputs that are waiting for an fsync, in order, each with the position that it waits for.
    pub fn gated_outputs(&self) -> impl Iterator<Item = &(Lsn, Output<R>)> {
        self.context.gated().iter()
    }

    /// The running timers, in no particular order.
    pub fn armed_timers(&self) -> impl Iterator<Item = R::Timer> {
        self.context.timers().iter().map(|(timer, _)| *timer)
    }

    /// Passes a message or a request to the replica, and appends its immediate outputs to `out`.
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
        if let (Some(liar), Event::Message { from, message }) = (&mut self.liar, &event) {
            liar.usurp(*from, message, out);
        }
        self.with_context(clocks, out, |replica, context| replica.step(event, context));
    }

    /// Notifies the replica that its connection to `peer` broke and was replaced.
    pub fn on_disconnected(&mut self, peer: NodeId, clocks: Clocks, out: &mut Vec<Output<R>>) {
        self.with_context(clocks, out, |replica, context| {
            replica.on_disconnected(peer, context)
        });
    }

    /// Reports that the log is durable up to `lsn`. Releases the outputs that waited for this, then notifies the replica.
    pub fn on_durable(&mut self, lsn: Lsn, clocks: Clocks, out: &mut Vec<Output<R>>) {
        self.with_context(clocks, out, |replica, context| {
            if context.on_synced(lsn) {
                replica.step(Event::Durable(lsn), context);
            }
        });
    }

    /// When the next timer is due, on the node's monotonic clock.
    pub fn next_timer(&self) -> Option<Duration> {
        self.context.timers().iter().map(|(_, due)| *due).min()
    }

    /// The timer that is due first.
    pub fn earliest_timer(&self) -> Option<R::Timer> {
        let timers = self.context.timers().iter();
        timers
            .map(|(timer, due)| (due, *timer))
            .min()
            .map(|(_, timer)| timer)
    }

    /// The earliest deadline among the timers that were armed since the last call.
    pub fn newly_armed(&mut self) -> Option<Duration> {
        self.context.newly_armed()
    }

    /// Fires all timers that are due, earliest first.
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

    /// Fires one running timer regardless of its deadline. Used by the explorer, which does not model time.
    pub fn fire_one(&mut self, timer: R::Timer, clocks: Clocks, out: &mut Vec<Output<R>>) {
        if self.armed_timers().any(|armed| armed == timer) {
            self.context.disarm(timer);
            self.step(Event::Timer(timer), clocks, out);
        }
    }

    /// Runs a handler on the replica. `out` is swapped into the context, so outputs are appended without a copy.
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
