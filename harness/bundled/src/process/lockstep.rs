//! Replays a simulated run on real processes in lockstep. One process at a time takes one step, with the clock readings from
//! the simulation, so the result does not depend on this machine's speed. After each turn, the process's behaviour is compared
//! with the simulated node's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use mio::Events;
use perjury_nemesis::{Link, Node};
use perjury_runner::{Action, Answer, Attempt, Input, Notice};
use perjury_simulator::lockstep::{Lockstep, LockstepEvent, Turn as Simulated, TurnKind};
use perjury_systems::replica::NodeId;

use super::link::{Arrivals, HoldSchedule};
use super::nodes::NodeNews;
use super::{ProcessEnvironment, Tag};
use crate::environment::{LockstepResult, Summary};
use crate::http::client::{OutgoingRequest, RequestEnd};
use crate::http::{answer, request};
use crate::node::{ClockReadings, NextTurn, NodeAction};
use perjury_engine::event_loop::Step;

/// How long a turn may take.
const TURN_LIMIT: Duration = Duration::from_secs(20);

/// How often to check whether a node's frames have reached the links.
const POLL_INTERVAL: Duration = Duration::from_micros(50);

/// A simulated run to replay, and the replay's start time.
#[derive(Debug)]
pub(super) struct LockstepRun {
    lockstep: Arc<Lockstep>,
    pub holding: Arc<HoldSchedule>,
    /// The names of the system's messages, indexed by their wire tag.
    kinds: &'static [&'static str],
    pub begin: Instant,
    /// `begin` as time since the Unix epoch.
    pub began: Duration,
}

impl LockstepRun {
    pub fn new(lockstep: Arc<Lockstep>, kinds: &'static [&'static str]) -> Self {
        let begin = Instant::now();
        let mut arrivals: BTreeMap<Link, Arrivals> = BTreeMap::new();
        for (at, event) in &lockstep.log.events {
            if let LockstepEvent::Turn(Simulated {
                node,
                what: TurnKind::Message { from, name, nth },
                ..
            }) = event
                && let Some(kind) = kinds.iter().position(|kind| kind == name)
            {
                let link = Link {
                    from: *from,
                    to: *node,
                };
                let times = arrivals.entry(link).or_default().entry((kind, *nth)).or_default();
                times.push(begin + Duration::from_nanos(*at));
            }
        }
        LockstepRun {
            lockstep,
            holding: HoldSchedule::new(arrivals, begin),
            kinds,
            begin,
            began: SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default(),
        }
    }
}

#[derive(Debug, Default)]
struct NodeOutputs {
    sent: IncarnationCount,
    answered: IncarnationCount,
}

/// A count, split between earlier incarnations and the current one.
#[derive(Debug, Default)]
struct IncarnationCount {
    before: u64,
    now: u64,
}

impl IncarnationCount {
    fn total(&self) -> u64 {
        self.before + self.now
    }

    fn ends(&mut self) {
        self.before += std::mem::take(&mut self.now);
    }
}

/// The reason why the replay stopped.
type Stopped = String;

struct LockstepReplay<'a> {
    environment: ProcessEnvironment,
    lockstep_run: LockstepRun,
    step: Step<'a>,
    listener: &'a mut dyn FnMut(&Notice),
    actions: Vec<Action>,
    /// The runner's attempts that have not been sent yet.
    attempts: BTreeMap<u64, Attempt>,
    /// Responses that have not been passed to the runner yet.
    answers: BTreeMap<u64, Answer>,
    /// By client: the latest position in the system's order that it has seen.
    seen: BTreeMap<usize, u64>,
    /// How many requests were sent: each has a connection of its own, since many are never answered.
    requests_sent: u64,
    outputs: BTreeMap<Node, NodeOutputs>,
    /// How many answers have arrived.
    responses: u64,
    /// The node and effect hash of the last reported turn.
    last_turn: Option<(Node, u64)>,
    exited: Option<(Node, String)>,
    /// The exit reasons of nodes that crashed by themselves.
    died: BTreeMap<Node, String>,
    finished: bool,
    result: LockstepResult,
}

impl ProcessEnvironment {
    /// [`ProcessEnvironment::run`] in lockstep mode.
    pub(super) fn run_in_lockstep(
        self,
        lockstep_run: LockstepRun,
        step: Step<'_>,
        listener: &mut dyn FnMut(&Notice),
    ) -> Summary {
        let begin = lockstep_run.begin;
        let lockstep = Arc::clone(&lockstep_run.lockstep);
        let mut replay = LockstepReplay {
            environment: self,
            lockstep_run,
            step,
            listener,
            actions: Vec::new(),
            attempts: BTreeMap::new(),
            answers: BTreeMap::new(),
            seen: BTreeMap::new(),
            requests_sent: 0,
            outputs: BTreeMap::new(),
            responses: 0,
            last_turn: None,
            exited: None,
            died: BTreeMap::new(),
            finished: false,
            result: LockstepResult::default(),
        };
        for (number, (at, event)) in lockstep.log.events.iter().enumerate() {
            if replay.finished {
                break;
            }
            if replay.environment.interrupter.take() {
                // The runner records the interrupt; there is nothing to heal.
                let _ = replay.feed_runner(*at, &Input::Interrupt, false);
                break;
            }
            if let Err(why) = replay.replay_event(number, *at, event) {
                let seconds = *at as f64 / 1e9;
                replay.result.stopped = Some(format!("at {seconds:.6} s {why}"));
                break;
            }
        }
        let LockstepReplay {
            environment,
            result: led,
            ..
        } = replay;
        Summary {
            led: Some(led),
            ..environment.stop_since(begin)
        }
    }
}

impl LockstepReplay<'_> {
    fn replay_event(&mut self, number: usize, at: u64, event: &LockstepEvent) -> Result<(), Stopped> {
        let since = Duration::from_nanos(at);
        self.lockstep_run.holding.set_now(self.lockstep_run.begin + since);
        match event {
            LockstepEvent::Turn(simulated) => self.take_turn(number, since, simulated),
            LockstepEvent::Kill { node, keeps } => self.kill(number, since, *node, *keeps),
            LockstepEvent::Wipe { node } => self
                .environment
                .nodes
                .wipe(*node)
                .map_err(|error| format!("cannot clear the disk of {node}: {error}")),
            LockstepEvent::Input { input, replied } => self.feed_runner(at, input, *replied),
        }
    }

    fn turn(
        &self,
        number: usize,
        since: Duration,
        what: NodeAction,
        simulated: Option<&Simulated>,
    ) -> NextTurn {
        let (monotonic, wall) = simulated.map_or_else(Default::default, |simulated| simulated.clocks);
        NextTurn {
            // The event number breaks ties when the nodes' traces are merged by time.
            at: self.lockstep_run.began + since + Duration::from_nanos(number as u64),
            clocks: ClockReadings { monotonic, wall },
            what,
            done: simulated.and_then(|simulated| simulated.done),
        }
    }

    fn take_turn(&mut self, number: usize, since: Duration, simulated: &Simulated) -> Result<(), Stopped> {
        let node = simulated.node;
        let what = match &simulated.what {
            TurnKind::Boot => NodeAction::Start,
            TurnKind::Timers => NodeAction::Timers,
            TurnKind::Durable { lsn } => NodeAction::Durable { lsn: *lsn },
            TurnKind::Disconnected { peer } => NodeAction::Disconnected { peer: *peer },
            TurnKind::Message { from, name, nth } => {
                let kind = self.lockstep_run.kinds.iter().position(|kind| kind == name);
                let kind = kind.ok_or_else(|| format!("unknown message {name}"))?;
                let link = Link {
                    from: *from,
                    to: node,
                };
                self.environment.links.let_through(link, (kind, *nth));
                NodeAction::Message { from: NodeId(from.0) }
            }
            TurnKind::Request { ticket, request } => {
                let attempt = self.attempts.remove(ticket);
                let (bytes, tag) = match attempt {
                    Some(Attempt {
                        id,
                        client,
                        call,
                        session,
                        ..
                    }) => {
                        let seen = self.seen.get(&client).copied().unwrap_or(0);
                        (
                            request::encode_call(&call, session, seen),
                            Tag::Attempt { id, client, call },
                        )
                    }
                    None => (Ok(request::encode_request(request)), Tag::Operator),
                };
                let bytes = bytes.map_err(|why| format!("cannot send a request to {node}: {why}"))?;
                self.send_request(node, bytes, tag)?;
                NodeAction::Request
            }
        };
        let turn = self.turn(number, since, what, Some(simulated));
        if what == NodeAction::Start {
            self.environment.nodes.starts_in_lockstep(node, turn);
            self.environment
                .start_node(node)
                .map_err(|error| format!("cannot start {node}: {error}"))?;
        } else {
            self.environment.nodes.take_turn(node, turn);
        }
        if simulated.dies {
            let how = self.await_exit(node)?;
            self.died.insert(node, how);
            return Ok(());
        }
        let effect = self.await_turn(node, &format!("{what:?}"))?;
        self.result.turns += 1;
        if effect != simulated.effect && self.result.difference.is_none() {
            self.result.difference = Some(format!(
                "turn {} ({node}, {:.6} s: {what:?}) differs from the simulation",
                self.result.turns,
                since.as_secs_f64()
            ));
        }
        Ok(())
    }

    fn kill(&mut self, number: usize, since: Duration, node: Node, keeps: u64) -> Result<(), Stopped> {
        if self.environment.nodes.http_address(node).is_none() {
            return Ok(());
        }
        if keeps > 0 {
            let turn = self.turn(number, since, NodeAction::Keep { writes: keeps }, None);
            self.environment.nodes.take_turn(node, turn);
            self.await_turn(node, "Keep")?;
        }
        self.environment.nodes.kill(node);
        self.await_exit(node)?;
        Ok(())
    }

    fn feed_runner(&mut self, at: u64, input: &Input, replied: bool) -> Result<(), Stopped> {
        let mut input = input.clone();
        match &mut input {
            Input::Answer { attempt, answer } if replied => *answer = self.await_answer(*attempt)?,
            Input::NodeDied { node, reason } => {
                if let Some(how) = self.died.remove(node) {
                    *reason = how;
                }
            }
            _ => {}
        }
        (self.step)(at, input, &mut self.actions);
        for action in self.actions.drain(..) {
            match action {
                Action::Send(attempt) => drop(self.attempts.insert(attempt.id, attempt)),
                Action::Notice(notice) => (self.listener)(&notice),
                Action::Finish => self.finished = true,
                // The recording already contains the effects of faults and the runner's wake-ups.
                Action::Inject { .. } | Action::Heal { .. } | Action::Wake(_) => {}
            }
        }
        Ok(())
    }

    fn send_request(&mut self, node: Node, bytes: Vec<u8>, tag: Tag) -> Result<(), Stopped> {
        let address = self.environment.nodes.http_address(node);
        let address = address.ok_or_else(|| format!("{node} is not serving clients"))?;
        self.requests_sent += 1;
        self.environment.connections.send(OutgoingRequest {
            lane: self.requests_sent,
            place: node.0,
            address,
            bytes,
            deadline: Instant::now() + Duration::from_secs(24 * 60 * 60),
            tag,
        });
        Ok(())
    }

    /// Waits for a node's turn and returns its effect hash. Also waits until its messages and responses have been
    /// transmitted, because it may be killed next.
    fn await_turn(&mut self, node: Node, what: &str) -> Result<u64, Stopped> {
        let deadline = Instant::now() + TURN_LIMIT;
        self.last_turn = None;
        let effect = loop {
            if let Some((_, effect)) = self.last_turn.filter(|(turned, _)| *turned == node) {
                break effect;
            }
            if let Some((_, how)) = self.exited.take_if(|(exited, _)| *exited == node) {
                return Err(format!("during its turn ({what}), {node} {how}"));
            }
            self.listen(deadline, || {
                format!(
                    "{node} was to take a turn ({what}) and did not within {} s",
                    TURN_LIMIT.as_secs()
                )
            })?;
        };
        let sent = self.outputs.get(&node).map_or(0, |counts| counts.sent.total());
        while self.environment.links.arrived_from(node) < sent {
            if Instant::now() > deadline {
                return Err(format!("a message from {node} was never transmitted"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        while self.responses < self.outputs.values().map(|counts| counts.answered.total()).sum() {
            self.listen(deadline, || {
                format!("a response from {node} was never transmitted")
            })?;
        }
        Ok(effect)
    }

    /// Waits for a node to exit, and returns the reason.
    fn await_exit(&mut self, node: Node) -> Result<String, Stopped> {
        let deadline = Instant::now() + TURN_LIMIT;
        loop {
            if let Some((_, how)) = self.exited.take_if(|(exited, _)| *exited == node) {
                let counts = self.outputs.entry(node).or_default();
                counts.sent.ends();
                counts.answered.ends();
                return Ok(how);
            }
            self.listen(deadline, || format!("{node} did not crash as scheduled"))?;
        }
    }

    fn await_answer(&mut self, attempt: u64) -> Result<Answer, Stopped> {
        let deadline = Instant::now() + TURN_LIMIT;
        loop {
            if let Some(answer) = self.answers.remove(&attempt) {
                return Ok(answer);
            }
            self.listen(deadline, || {
                "a client did not receive its expected response".to_owned()
            })?;
        }
    }

    /// Waits for node reports or responses, and processes them.
    fn listen(&mut self, deadline: Instant, too_late: impl FnOnce() -> String) -> Result<(), Stopped> {
        let Some(left) = deadline.checked_duration_since(Instant::now()) else {
            return Err(too_late());
        };
        let mut events = Events::with_capacity(64);
        self.environment
            .wait(&mut events, Some(left))
            .map_err(|error| format!("cannot wait for events: {error}"))?;
        for event in &events {
            if event.token().0 >= super::FIRST_CONNECTION {
                self.environment.connections.on_ready(event);
                continue;
            }
            for (node, news) in self.environment.read_node_output(event.token()) {
                match news {
                    NodeNews::Ready | NodeNews::Slowed | NodeNews::Crashing { .. } => {}
                    NodeNews::Turned {
                        effect,
                        sent,
                        answered,
                    } => {
                        self.last_turn = Some((node, effect));
                        let counts = self.outputs.entry(node).or_default();
                        counts.sent.now = sent;
                        counts.answered.now = answered;
                    }
                    NodeNews::Exited { reason, .. } => self.exited = Some((node, reason)),
                }
            }
        }
        for ended in self.environment.connections.take_finished() {
            self.responses += u64::from(matches!(ended.end, RequestEnd::Response { .. }));
            if let Tag::Attempt { id, client, call } = ended.tag {
                let (answer, position) = answer::interpret_response(&call, &ended.end);
                if let Some(position) = position {
                    let seen = self.seen.entry(client).or_default();
                    *seen = position.max(*seen);
                }
                self.answers.insert(id, answer);
            }
        }
        Ok(())
    }
}
