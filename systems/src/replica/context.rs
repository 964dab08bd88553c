//! The context of a step: its inputs, its collected outputs, and timers.
//!
//! The context holds back each message and response until the writes that it depends on are durable. Every environment
//! uses this type, so that rule is implemented only once.

use std::collections::VecDeque;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use crate::api::Response;
use crate::replica::{Lsn, NodeId, Replica, RequestId};

/// An output of a step. Outputs must be executed in order.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Output<R: Replica> {
    /// Append this to the log, and call [`crate::driver::Driver::on_durable`] once it is fsynced.
    Write {
        lsn: Lsn,
        /// A record or a snapshot.
        what: LogWrite<R>,
    },
    /// Records below this position may be deleted.
    Release(Lsn),
    /// Send this now.
    Send { to: NodeId, message: R::Message },
    /// Send this response now.
    Reply { id: RequestId, response: Response },
    /// Record this trace.
    Trace(R::Trace),
}

/// A write to the log.
#[derive(Clone, Debug)]
pub enum LogWrite<R: Replica> {
    /// A record.
    Record(R::Record),
    /// A snapshot in the replica's encoding.
    Snapshot(Vec<u8>),
}

/// The context of a step, with its inputs and its collected outputs. Every environment uses this same type.
#[derive(Clone, Debug)]
pub struct Context<R: Replica> {
    /// This node's monotonic clock, read once per step. Its zero is arbitrary and changes with a restart.
    pub now: Duration,
    /// This node's wall clock as time since the Unix epoch, read once per step. It can jump in either direction.
    pub wall: Duration,
    /// This node's random number generator.
    pub rng: ChaCha8Rng,
    /// The outputs that are ready to execute, in order. The driver takes them after every step.
    pub(crate) out: Vec<Output<R>>,
    written: Lsn,
    durable: Lsn,
    /// The outputs that wait for an fsync, sorted by log position, then by order of emission.
    gated: VecDeque<(Lsn, Output<R>)>,
    /// The running timers and their deadlines. There are few, so they are unsorted.
    timers: Vec<(R::Timer, Duration)>,
    /// The earliest deadline armed since the last call to `newly_armed`.
    newly_armed: Option<Duration>,
    /// Why the node refuses to run.
    pub(crate) halted: Option<Box<str>>,
}

impl<R: Replica> Context<R> {
    /// A context whose log ends at `end`, all of it durable.
    pub(crate) fn new(rng: ChaCha8Rng, end: Lsn) -> Self {
        Context {
            now: Duration::ZERO,
            wall: Duration::ZERO,
            rng,
            out: Vec::new(),
            written: end,
            durable: end,
            gated: VecDeque::new(),
            timers: Vec::new(),
            newly_armed: None,
            halted: None,
        }
    }

    /// The position of the last write, durable or not.
    pub fn written(&self) -> Lsn {
        self.written
    }

    /// Writes a record at the end of the log and returns its position.
    pub fn append(&mut self, record: R::Record) -> Lsn {
        self.write(LogWrite::Record(record))
    }

    /// Writes a snapshot in the replica's own encoding and returns its position. Once durable, it replaces the previous
    /// snapshot.
    pub fn snapshot(&mut self, bytes: Vec<u8>) -> Lsn {
        self.write(LogWrite::Snapshot(bytes))
    }

    fn write(&mut self, what: LogWrite<R>) -> Lsn {
        self.written.0 += 1;
        let lsn = self.written;
        self.out.push(Output::Write { lsn, what });
        lsn
    }

    /// Allows the records below `before` to be deleted once `after` is durable.
    pub fn release(&mut self, before: Lsn, after: Lsn) {
        self.emit_when_durable(after, Output::Release(before));
    }

    /// Sends a message once all earlier writes are durable.
    pub fn send(&mut self, to: NodeId, message: R::Message) {
        self.emit_when_durable(self.written, Output::Send { to, message });
    }

    /// Sends a message immediately. It must not depend on any unsynced write.
    pub fn send_now(&mut self, to: NodeId, message: R::Message) {
        self.out.push(Output::Send { to, message });
    }

    /// Responds to a client once all earlier writes are durable.
    pub fn reply(&mut self, id: RequestId, response: Response) {
        self.emit_when_durable(self.written, Output::Reply { id, response });
    }

    /// Responds to a client immediately. The response must not depend on any unsynced write.
    pub fn reply_now(&mut self, id: RequestId, response: Response) {
        self.out.push(Output::Reply { id, response });
    }

    /// Starts or restarts a timer on this node's monotonic clock.
    pub fn arm(&mut self, timer: R::Timer, after: Duration) {
        // A zero-length timer could fire forever without time passing.
        let due = self.now + after.max(Duration::from_nanos(1));
        self.newly_armed = Some(self.newly_armed.map_or(due, |first| first.min(due)));
        match self.timers.iter_mut().find(|(armed, _)| *armed == timer) {
            Some((_, known)) => *known = due,
            None => self.timers.push((timer, due)),
        }
    }

    /// Starts a timer unless it is already running. Useful when one timer serves many deadlines.
    pub fn ensure_armed(&mut self, timer: R::Timer, after: Duration) {
        if self.timers.iter().all(|(armed, _)| *armed != timer) {
            self.arm(timer, after);
        }
    }

    /// Halts the replica. It receives no further events, and client requests fail with `reason`.
    pub fn halt(&mut self, reason: &str) {
        self.halted = Some(reason.into());
    }

    /// Stops a timer.
    pub fn disarm(&mut self, timer: R::Timer) {
        if let Some(place) = self.timers.iter().position(|(armed, _)| *armed == timer) {
            self.timers.swap_remove(place);
        }
    }

    /// Records a step for logs, triggers, marks and invariants. The protocol itself must not depend on it.
    pub fn trace(&mut self, trace: R::Trace) {
        self.out.push(Output::Trace(trace));
    }

    /// Emits an output once `after` is durable.
    fn emit_when_durable(&mut self, after: Lsn, output: Output<R>) {
        if after <= self.durable {
            self.out.push(output);
        } else {
            // Kept in order, so that the front is always the next.
            let place = self.gated.partition_point(|(waits, _)| *waits <= after);
            self.gated.insert(place, (after, output));
        }
    }

    /// Releases the outputs that waited for `lsn`. Returns whether the durable position advanced.
    pub(crate) fn on_synced(&mut self, lsn: Lsn) -> bool {
        if lsn <= self.durable {
            return false;
        }
        self.durable = lsn;
        // A later output may wait for a lower position than an earlier one. Gated messages still keep their order,
        // because each waits for the end of the log at the time of sending, which never decreases.
        while self.gated.front().is_some_and(|(after, _)| *after <= lsn) {
            self.out.extend(self.gated.pop_front().map(|(_, output)| output));
        }
        true
    }

    /// The last position known to be durable.
    pub(crate) fn durable(&self) -> Lsn {
        self.durable
    }

    /// The outputs that wait for the disk, each with its position, in order.
    pub(crate) fn gated(&self) -> &VecDeque<(Lsn, Output<R>)> {
        &self.gated
    }

    /// The running timers and their deadlines, in no particular order.
    pub(crate) fn timers(&self) -> &[(R::Timer, Duration)] {
        &self.timers
    }

    /// The earliest deadline among the timers armed since the last call.
    pub(crate) fn newly_armed(&mut self) -> Option<Duration> {
        self.newly_armed.take()
    }
}
