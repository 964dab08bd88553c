//! Lockstep mode: the node takes one step at a time, when the control node says so and with the clock readings it supplies.
//! Messages, responses and disk writes are real; only the timing is controlled.

use std::collections::VecDeque;

use perjury_simulator::lockstep::effect_hash;
use perjury_systems::api::{Request, Response};
use perjury_systems::driver::{self, Driver};
use perjury_systems::replica::{Event, Lsn, NodeId, Output, Replica, RequestId};
use perjury_systems::vec_map::VecMap;
use rustc_hash::FxHashMap;
use tokio::sync::{mpsc, oneshot};

use super::config::{ClockReadings, NextTurn, NodeAction, NodeCommand, NodeReport};
use super::disk::{DiskEvent, DiskHandle};
use super::peers::Peers;
use super::protocol::{ProtocolInput, status_page};
use super::server::ServerQuery;
use super::trace::TraceFile;
use super::{EXIT_DISK, log};

/// Why a node ends: its exit code and the reason.
type Exit = (u8, String);

/// A node in lockstep, with the inputs and outputs that wait for their turn.
pub(super) struct LockstepNode<R: Replica> {
    pub driver: Driver<R>,
    /// The outputs.
    pub out: Vec<Output<R>>,
    pub peers: Peers,
    pub disk: DiskHandle,
    pub trace: Option<TraceFile>,
    pub incarnation: u64,
    messages: VecMap<NodeId, VecDeque<R::Message>>,
    requests: VecDeque<(Request, oneshot::Sender<Response>)>,
    waiting: FxHashMap<u64, oneshot::Sender<Response>>,
    next_request: u64,
    /// Buffered writes and log releases, in order.
    unsynced: VecDeque<Output<R>>,
    /// Messages and responses sent in this incarnation.
    sent: u64,
    answered: u64,
}

impl<R: Replica> LockstepNode<R> {
    /// A node that has just started, with its initial outputs in `out`.
    pub fn new(
        driver: Driver<R>,
        out: Vec<Output<R>>,
        (peers, disk, trace): (Peers, DiskHandle, Option<TraceFile>),
        incarnation: u64,
    ) -> Self {
        LockstepNode {
            driver,
            out,
            peers,
            disk,
            trace,
            incarnation,
            messages: VecMap::new(),
            requests: VecDeque::new(),
            waiting: FxHashMap::default(),
            next_request: 0,
            unsynced: VecDeque::new(),
            sent: 0,
            answered: 0,
        }
    }

    /// Completes the start turn `starts`, then takes turns until [`NodeCommand::Stop`].
    pub async fn run(
        &mut self,
        starts: NextTurn,
        mut inbox: mpsc::UnboundedReceiver<ProtocolInput<R>>,
    ) -> Result<(), Exit> {
        self.end_turn(starts)?;
        let mut next = None;
        while let Some(input) = inbox.recv().await {
            match input {
                ProtocolInput::Command(NodeCommand::Turn(turn)) => next = Some(turn),
                ProtocolInput::Command(NodeCommand::Stop) => break,
                ProtocolInput::Command(_) => log("a node in lockstep mode accepts only turns"),
                other => {
                    self.queue_input(other)?;
                }
            }
            if let Some(turn) = next.take_if(|turn| self.can_take(turn.what)) {
                self.take_turn(turn, &mut inbox).await?;
            }
        }
        Ok(())
    }

    /// Queues an input for its turn. Returns the durable position if the input reports that the disk is idle.
    fn queue_input(&mut self, input: ProtocolInput<R>) -> Result<Option<Lsn>, Exit> {
        match input {
            ProtocolInput::Frame(frame) => {
                let from = self.messages.entry(frame.from).or_default();
                from.extend(frame.message);
            }
            ProtocolInput::Ask(ServerQuery::Request { request, answer }) => {
                self.requests.push_back((request, answer))
            }
            ProtocolInput::Ask(ServerQuery::Status { answer }) => {
                drop(answer.send(status_page(&self.driver, self.incarnation, 0)));
            }
            ProtocolInput::Disk(DiskEvent::Failed(error)) => {
                return Err((EXIT_DISK, format!("the disk failed, so this node stops: {error}")));
            }
            ProtocolInput::Disk(DiskEvent::Durable { lsn, idle }) => {
                if idle {
                    self.disk.on_idle();
                }
                return Ok(idle.then_some(lsn));
            }
            ProtocolInput::Command(_) => {}
        }
        Ok(None)
    }

    fn can_take(&self, what: NodeAction) -> bool {
        match what {
            NodeAction::Message { from } => self
                .messages
                .get(&from)
                .is_some_and(|waiting| !waiting.is_empty()),
            NodeAction::Request => !self.requests.is_empty(),
            _ => true,
        }
    }

    async fn take_turn(
        &mut self,
        turn: NextTurn,
        inbox: &mut mpsc::UnboundedReceiver<ProtocolInput<R>>,
    ) -> Result<(), Exit> {
        let ClockReadings { monotonic, wall } = turn.clocks;
        let clocks = (monotonic, wall);
        match turn.what {
            NodeAction::Start => {}
            NodeAction::Message { from } => {
                if let Some(message) = self.messages.get_mut(&from).and_then(VecDeque::pop_front) {
                    self.step(Event::Message { from, message }, clocks);
                }
            }
            NodeAction::Request => {
                if let Some((request, answer)) = self.requests.pop_front() {
                    let id = RequestId(self.next_request);
                    self.next_request += 1;
                    self.waiting.insert(id.0, answer);
                    self.step(Event::Request { id, request }, clocks);
                }
            }
            NodeAction::Timers => self.driver.fire_due_timers(clocks, &mut self.out),
            NodeAction::Disconnected { peer } => self.driver.on_disconnected(peer, clocks, &mut self.out),
            NodeAction::Durable { lsn } => {
                self.sync(lsn, inbox).await?;
                self.driver.on_durable(lsn, clocks, &mut self.out);
            }
            NodeAction::Keep { writes } => {
                let written = self.unsynced.iter().filter_map(|output| match output {
                    Output::Write { lsn, .. } => Some(*lsn),
                    _ => None,
                });
                if let Some(lsn) = written.take(writes as usize).last() {
                    self.sync(lsn, inbox).await?;
                }
            }
        }
        self.end_turn(turn)
    }

    fn step(&mut self, event: Event<R>, clocks: driver::Clocks) {
        self.driver.step(event, clocks, &mut self.out);
    }

    /// Syncs the buffered writes up to `until`.
    async fn sync(
        &mut self,
        until: Lsn,
        inbox: &mut mpsc::UnboundedReceiver<ProtocolInput<R>>,
    ) -> Result<(), Exit> {
        let mut any = false;
        let later = |output: &Output<R>| matches!(output, Output::Write { lsn, .. } if *lsn > until);
        while let Some(output) = self.unsynced.front()
            && !later(output)
            && let Some(output) = self.unsynced.pop_front()
        {
            any = true;
            match output {
                Output::Write { lsn, what } => self.disk.write::<R>(lsn, what),
                Output::Release(before) => self.disk.release(before),
                Output::Send { .. } | Output::Reply { .. } | Output::Trace(_) => {}
            }
        }
        self.disk.flush();
        while any && let Some(input) = inbox.recv().await {
            if self.queue_input(input)?.is_some() {
                break;
            }
        }
        Ok(())
    }

    /// Executes the turn's outputs, at most `turn.done` of them, and reports the turn.
    fn end_turn(&mut self, turn: NextTurn) -> Result<(), Exit> {
        let effect = effect_hash(&self.out, self.driver.replica());
        if let Some(trace) = &mut self.trace {
            for output in &self.out {
                if let Output::Trace(what) = output {
                    trace.record(turn.at, what);
                }
            }
            while let Some(lie) = self.driver.take_lie() {
                trace.record_lie(turn.at, &lie);
            }
            trace
                .flush()
                .map_err(|error| (EXIT_DISK, format!("cannot write the trace: {error}")))?;
        }
        let done = turn.done.map_or(usize::MAX, |done| done as usize);
        for output in self.out.drain(..).take(done) {
            match output {
                Output::Write { .. } | Output::Release(_) => self.unsynced.push_back(output),
                Output::Send { to, message } => {
                    self.sent += u64::from(self.peers.has_peer(to));
                    self.peers.send(to, &message, None);
                }
                Output::Reply { id, response } => {
                    if let Some(answer) = self.waiting.remove(&id.0) {
                        // The control node waits for every answer, however long it takes.
                        self.answered += u64::from(answer.send(response).is_ok());
                    }
                }
                Output::Trace(_) => {}
            }
        }
        self.peers.flush();
        NodeReport::Turned {
            effect,
            sent: self.sent,
            answered: self.answered,
        }
        .send_report();
        Ok(())
    }
}
