//! The clients' side of the simulated network: their open requests, and what their sessions have seen.

use perjury_runner::{Answer, Attempt, Input};
use perjury_systems::api::{Failure, Response};
use perjury_systems::replica::{Promise, Replica};
use perjury_workloads::Call;
use rustc_hash::FxHashMap;

use super::patience::Patience;
use super::way::Way;
use super::{ADMIN_TICKETS, Alarm, Environment};
use crate::calls;
use crate::setup::Setup;
use crate::world::MILLISECOND;

/// A request that was not answered yet.
#[derive(Debug)]
struct PendingRequest {
    call: Call,
    way: Way,
}

/// The state of all clients. The probes, one for each node, are numbered after them.
#[derive(Debug)]
pub(super) struct Clients {
    first_probe: usize,
    /// How many requests each one made.
    attempts: Vec<u64>,
    /// How far in the system's order each one has seen it.
    seen: Vec<u64>,
    /// Whether a client reads what it changes before it is told that it is changed: a system that reads its own state has
    /// to keep the order of a session.
    pipelines: bool,
    /// How many replicas are to store and to answer, if requests say so.
    quorums: Option<(u16, u16)>,
    open: FxHashMap<u64, PendingRequest>,
    patience: Patience,
}

impl Clients {
    pub(super) fn new(setup: &Setup, promise: Promise) -> Self {
        let count = setup.options.concurrency + usize::from(setup.options.nodes);
        Clients {
            first_probe: setup.options.concurrency,
            attempts: vec![0; count],
            seen: vec![0; count],
            pipelines: promise == Promise::Sequential,
            quorums: setup.quorums,
            open: FxHashMap::default(),
            patience: Patience::default(),
        }
    }

    /// Ends an attempt. Returns whether its client still waited for it.
    pub(super) fn close_attempt(&mut self, attempt: u64) -> bool {
        self.open.remove(&attempt).is_some()
    }
}

impl<R: Replica> Environment<R> {
    pub(super) fn send(&mut self, attempt: Attempt) {
        let Attempt {
            id,
            client,
            node,
            call,
            session,
            timeout_ms,
            ..
        } = attempt;
        let now = self.world.now();
        let way = Way {
            client: client as u64,
            number: self.clients.attempts[client],
            back: false,
        };
        self.clients.attempts[client] += 1;
        let arrives = now + self.takes(way);
        if let Some(at) = self.clients.patience.wait(now + timeout_ms * MILLISECOND, id) {
            self.world.alarm(at, Alarm::TimeOut);
        }
        match calls::request(&call, session, self.clients.seen[client]) {
            Err(reason) => {
                let answer = calls::conclude_failure(&Failure::Invalid { reason });
                self.world.alarm(arrives, Alarm::Answer(Box::new((id, answer))));
            }
            Ok(mut request) => {
                if let Some((w, r)) = self.clients.quorums {
                    (request.wish.w, request.wish.r) = (Some(w), Some(r));
                }
                if let Some(asked) = &mut self.asked
                    && client >= self.clients.first_probe
                {
                    // A probe; in a scripted run nobody probes.
                    asked.push((arrives, node, request.command.clone()));
                }
                if !self.loses(way) {
                    let next = (self.clients.pipelines && request.session.is_some())
                        .then(|| calls::pipelined(&request, &call.key, self.clients.seen[client]));
                    self.world.ask(arrives, node, id, request);
                    if let Some(next) = next {
                        self.world.ask(arrives + 1, node, ADMIN_TICKETS, next);
                    }
                }
            }
        }
        self.clients.open.insert(id, PendingRequest { call, way });
    }

    pub(super) fn forward_response(&mut self, ticket: u64, response: Response) {
        let Some(open) = self.clients.open.get(&ticket) else {
            return;
        };
        if response.result.is_ok() {
            let seen = &mut self.clients.seen[open.way.client as usize];
            *seen = (*seen).max(response.position);
        }
        if let Some(turn_log) = &mut self.world.taps.turn_log {
            turn_log.replied(ticket);
        }
        let answer = calls::conclude(&open.call, response);
        self.answer_later(ticket, answer);
    }

    pub(super) fn answer_later(&mut self, attempt: u64, answer: Answer) {
        let Some(open) = self.clients.open.get(&attempt) else {
            return;
        };
        let way = Way {
            back: true,
            ..open.way
        };
        if self.loses(way) {
            return;
        }
        let at = self.world.now() + self.takes(way);
        self.world.alarm(at, Alarm::Answer(Box::new((attempt, answer))));
    }

    pub(super) fn time_out(&mut self) {
        let now = self.world.now();
        loop {
            let open = &self.clients.open;
            match self
                .clients
                .patience
                .came(now, |attempt| open.contains_key(&attempt))
            {
                Ok(attempt) => {
                    self.clients.open.remove(&attempt);
                    if let Some(turn_log) = &mut self.world.taps.turn_log {
                        turn_log.given_up(attempt);
                    }
                    let error = "timeout".into();
                    let answer = Answer::Unknown { error };
                    self.inputs.push_back(Input::Answer { attempt, answer });
                }
                Err(next) => {
                    if let Some(at) = next {
                        self.world.alarm(at, Alarm::TimeOut);
                    }
                    return;
                }
            }
        }
    }
}
