//! Drives the clients: sends attempts, handles responses, and records completions.

use std::sync::Arc;

use perjury_core::Outcome;
use perjury_nemesis::Node;
use perjury_verdict::requests::Stage;
use perjury_workloads::Call;

use crate::availability::has_written;
use crate::clients::{NextAction, Purpose};
use crate::final_reads::{LAG_PAUSE_NS, RETRY_PAUSE_NS};
use crate::options::{MS, RETRIED_TIMEOUTS};
use crate::probes::OpenProbe;
use crate::record::OperationResult;
use crate::runner::Runner;
use crate::step::{Action, Answer, Attempt, Phase};
use crate::timers::Timer;

/// How often a paused client checks whether it may resume.
const PAUSE_POLL_NS: u64 = 20 * MS;

/// The index of an operation that is not in the history.
pub(super) const UNRECORDED: usize = usize::MAX;

impl Runner {
    /// Begins an operation.
    pub(crate) fn invoke(&mut self, client: usize, call: Call, out: &mut Vec<Action>) {
        let call = match &mut self.fresh_keys {
            Some(keys) => keys.redirect(call, self.now_ns),
            None => call,
        };
        let node = self.clients[client].choose(self.now_ns, &call.f);
        self.invoke_at(client, call, node, Purpose::Workload, out);
    }

    /// Begins an operation with a request to this node.
    pub(crate) fn invoke_at(
        &mut self,
        client: usize,
        call: Call,
        node: Node,
        purpose: Purpose,
        out: &mut Vec<Action>,
    ) {
        let usual_ms =
            self.options.request_timeout_ms * if self.clients.retries { RETRIED_TIMEOUTS } else { 1 };
        let patience_ms = self.extend_timeout(usual_ms) + self.workload.blocks_ms(&call);
        let is_recorded = match purpose {
            Purpose::WriteCheck => self.has_closing(),
            Purpose::Comparison => self.has_closing() || self.records_comparison(&call),
            _ => true,
        };
        let state = &mut self.clients[client];
        // A guarantee per session does not cover a client that moves to another node.
        let has_sessions = self.options.external.as_ref().is_some_and(|one| one.pins_clients);
        if has_sessions && matches!(purpose, Purpose::FinalRead | Purpose::Comparison) {
            state.retire_client(self.options.concurrency);
        }
        let deadline_ns = self.now_ns.saturating_add(patience_ms.saturating_mul(MS));
        let operation = match is_recorded {
            true => self.recorder.invoke(self.now_ns, state.process, node, &call, out),
            false => UNRECORDED,
        };
        state.begin_operation(operation, call, node, self.now_ns..deadline_ns, purpose);
        if state.open.as_ref().is_some_and(|open| open.writes) {
            self.stall.on_write_sent(self.now_ns);
        }
        self.send(client, out);
    }

    /// Sends the open operation of a client to the node that it has chosen.
    fn send(&mut self, client: usize, out: &mut Vec<Action>) {
        let id = self.clients.next_attempt_id(client);
        let timeout_ms = self.extend_timeout(self.options.request_timeout_ms);
        let Some(open) = self.clients[client].open.as_mut() else {
            return;
        };
        let timeout_ms = timeout_ms + self.workload.blocks_ms(&open.call);
        open.attempt = Some(id);
        self.counter
            .on_sent(|| self.faults.has_majority(open.node, self.options.nodes));
        let left_ms = open.deadline_ns.saturating_sub(self.now_ns).div_ceil(MS);
        let timeout_ms = left_ms.clamp(1, timeout_ms);
        open.window_ns = self.now_ns..self.now_ns + timeout_ms * MS;
        out.push(Action::Send(Attempt {
            id,
            client,
            node: open.node,
            call: open.call.clone(),
            session: open.session,
            timeout_ms,
        }));
    }

    /// Handles the response to a client's attempt.
    pub(crate) fn on_client_answer(&mut self, client: usize, answer: Answer, out: &mut Vec<Action>) {
        let answer = self.drop_unreachable_hint(client, answer);
        let retries = self.clients.retries;
        match self.clients[client].decide_next(self.now_ns, answer, retries) {
            None => {}
            Some(NextAction::End(end)) => self.end_operation(client, end, out),
            Some(NextAction::Retry(at_ns)) if at_ns <= self.now_ns => self.send(client, out),
            Some(NextAction::Retry(at_ns)) => {
                if let Some(open) = &self.clients[client].open {
                    self.timers.set(
                        at_ns,
                        Timer::Retry {
                            client,
                            operation: open.operation,
                        },
                    );
                }
            }
        }
    }

    /// For a pinned client, drops a leader hint that points across a partition. The probe of an outage follows none.
    fn drop_unreachable_hint(&self, client: usize, answer: Answer) -> Answer {
        let home = self.clients[client].home();
        let purpose = self.clients[client].open.as_ref().map(|open| open.purpose);
        match answer {
            Answer::Unavailable { error, .. } if purpose == Some(Purpose::OutageProbe) => {
                Answer::Unavailable { error, leader: None }
            }
            Answer::Unavailable { error, leader } if self.workload.pins_clients() => Answer::Unavailable {
                error,
                leader: leader.filter(|leader| !self.faults.separates(home, *leader)),
            },
            other => other,
        }
    }

    /// Sends the next attempt after a backoff.
    pub(crate) fn retry(&mut self, client: usize, operation: usize, out: &mut Vec<Action>) {
        let waits =
            |open: &crate::clients::OpenOperation| open.operation == operation && open.attempt.is_none();
        if self.clients[client].open.as_ref().is_some_and(waits) {
            self.send(client, out);
        }
    }

    /// Ends a client's open operation.
    pub(crate) fn end_operation(&mut self, client: usize, end: OperationResult, out: &mut Vec<Action>) {
        let state = &mut self.clients[client];
        let Some(open) = state.open.take() else { return };
        let outcome = end.outcome;
        if outcome == Outcome::Info {
            state.retire_client(self.options.concurrency);
        }
        if matches!(open.purpose, Purpose::WriteCheck | Purpose::Comparison) {
            if open.operation != UNRECORDED {
                let operation = self
                    .recorder
                    .complete(self.now_ns, open.operation, end.clone(), out);
                self.counter.on_completed(operation);
                if self.workload.rounds().is_some() {
                    self.workload.on_completed(operation);
                }
            }
            self.clients.idle.push_back(client);
            return match open.purpose {
                Purpose::WriteCheck => self.on_write_checked(&open, end),
                _ => self.on_compared(client, &open, end),
            };
        }
        let (error, is_final) = (end.error.clone(), open.purpose == Purpose::FinalRead);
        let operation = self.recorder.complete(self.now_ns, open.operation, end, out);
        self.counter.on_completed(operation);
        self.workload.on_completed(operation);
        if self.watch.is_some() {
            self.baseline.on_completed(operation);
            if has_written(operation, &self.clients[client].updates) {
                self.stall.on_written(self.now_ns);
                self.planned_load.on_written(open.node, self.clients.active);
            }
        }
        if let Some(keys) = &mut self.fresh_keys {
            keys.on_completed(operation);
            if is_final && outcome == Outcome::Ok {
                self.final_reads
                    .continue_with(keys.next_final_reads(open.node, operation));
            } else if is_final
                && keys.gives_up_reading(
                    operation,
                    open.first_node,
                    &self.seen.requests,
                    self.options.nodes,
                )
            {
                self.skip_final_read(&open, error.as_deref().unwrap_or_default());
                return self.clients.idle.push_back(client);
            }
        }
        if is_final && (outcome == Outcome::Ok || self.workload.accepts_final_failure(operation)) {
            if let Some(state) = self.workload.replica_state(operation) {
                self.final_reads.update_state(&open, state, self.now_ns);
            }
            let (lag, next) = (
                self.workload.lag_of(operation),
                self.workload.next_final_call(operation),
            );
            let lag = self.recorder.unexplained_lag(open.operation, lag);
            let pause_ns = self.backoff_ns(LAG_PAUSE_NS);
            self.final_reads
                .on_success(&open, lag, self.now_ns, pause_ns, &mut self.timers);
            self.final_reads.continue_with(next.map(|call| (open.node, call)));
            self.end_final_read(&open, true);
        } else if is_final {
            // The leader may have changed.
            let moves = self.end_final_read(&open, false) || self.seen.damaged.contains(&open.node);
            let node = if moves {
                Node(open.node.0 % self.options.nodes + 1)
            } else {
                open.node
            };
            let at_ns = self.now_ns + self.backoff_ns(RETRY_PAUSE_NS);
            self.final_reads
                .retry_later((node, open.call), error.as_deref(), at_ns, &mut self.timers);
        } else if let Some((call, after_ms)) = self.workload.follow_up(operation) {
            self.clients[client].follow_up = Some((open.node, call));
            return self
                .timers
                .set(self.now_ns + after_ms * MS, Timer::FollowUp { client });
        }
        self.clients.idle.push_back(client);
    }

    /// Makes a client's follow-up call. While its node is paused, so is the client, as if they shared a machine.
    pub(crate) fn follow_up(&mut self, client: usize, out: &mut Vec<Action>) {
        match self.clients[client]
            .follow_up
            .take_if(|(node, _)| !self.faults.is_paused(*node))
        {
            Some((node, call)) => self.invoke_at(client, call, node, Purpose::Workload, out),
            None => self
                .timers
                .set(self.now_ns + PAUSE_POLL_NS, Timer::FollowUp { client }),
        }
    }

    /// Gives up on every open operation.
    pub(crate) fn end_all(&mut self, error: &str, out: &mut Vec<Action>) {
        let error: Arc<str> = error.into();
        for client in 0..self.clients.len() {
            if let Some(open) = &self.clients[client].open {
                let end = open.given_up(error.clone());
                self.end_operation(client, end, out);
            }
        }
        self.clients.park();
    }

    /// Sends a probe to the node with this index.
    pub(crate) fn send_probe(&mut self, place: usize, out: &mut Vec<Action>) {
        let is_probing = matches!(self.phase, Phase::Start | Phase::Recover)
            && self.key_trial.is_none()
            && !self.is_opening();
        if !is_probing || !self.probes.needs_probe(place) {
            return;
        }
        let node = Node(place as u16 + 1);
        if self.faults.dead_nodes().contains(&node) {
            return;
        }
        if self.probes_with_writes()
            && self.phase == Phase::Recover
            && self.probe_with_write(place, node, out)
        {
            return;
        }
        if self.probes.open.contains_key(&node) {
            // A connection has one request in flight.
            return self.timers.set(
                self.now_ns + self.backoff_ns(PAUSE_POLL_NS),
                Timer::Probe { node: place },
            );
        }
        let stage = if self.phase == Phase::Start {
            Stage::Start
        } else {
            Stage::Recovery
        };
        let id = self.send_read_probe(node, stage, out);
        self.probes.mark_sent(place, id);
    }

    /// Sends a read of the probe's key, and returns the id of the attempt.
    pub(crate) fn send_read_probe(&mut self, node: Node, stage: Stage, out: &mut Vec<Action>) -> u64 {
        let client = self.clients.len() + usize::from(node.0 - 1);
        // A slow store gets the full timeout before its time is up.
        let is_late = self.watch.is_some() && self.extend_timeout(0) > 0;
        let timeout_ms =
            self.extend_timeout(
                self.options
                    .request_timeout_ms
                    .min(if is_late { u64::MAX } else { 1_000 }),
            );
        let id = self.clients.next_attempt_id(client);
        if self.watch.is_some() {
            let window_ns = self.now_ns..self.now_ns + timeout_ms * MS;
            self.probes.open.insert(
                node,
                OpenProbe {
                    attempt: id,
                    stage,
                    window_ns,
                },
            );
        }
        out.push(Action::Send(Attempt {
            id,
            client,
            node,
            call: self.probes.call(),
            session: None,
            timeout_ms,
        }));
        id
    }

    /// Probes a node with a recorded write, as soon as a client is idle. Returns false if the workload has none.
    fn probe_with_write(&mut self, place: usize, node: Node, out: &mut Vec<Action>) -> bool {
        let Some(&client) = self.clients.idle.front().filter(|_| !self.has_recovered()) else {
            self.timers.set(
                self.now_ns + self.backoff_ns(PAUSE_POLL_NS),
                Timer::Probe { node: place },
            );
            return true;
        };
        // An enqueue that times out hides no loss, unlike a dequeue. But a full queue or a replica may accept none.
        let plain = !self.probes.is_turn_of_other_call(node);
        let Some(call) = self.choose_write(client, plain) else {
            return false;
        };
        self.clients.idle.pop_front();
        self.invoke_at(client, call, node, Purpose::Probe, out);
        if let Some(open) = &self.clients[client].open
            && let Some(attempt) = open.attempt
        {
            self.probes.mark_sent(place, attempt);
        }
        true
    }
}
