//! Sagas (Garcia-Molina and Salem, SIGMOD 1987): steps run in sequence and take effect immediately. If one is rejected,
//! the earlier ones are compensated in reverse order.
//!
//! The last step that can be rejected is the pivot. After it the saga can only move forward, so the client gets its
//! response then. Compensation goes to every participant, including those that were never called or did not respond.
//! These undo nothing, but reject the step if it arrives later.

use std::time::Duration;

use super::announcement::back_off;
use super::coordinator::{TransactionRequest, describe_transient_failure, refusal};
use super::requests::unavailable;
use super::types::{DecisionReason, Message, Record, Refusal, Saga, Steps, Trace, Tx};
use super::{Commit, Cx};
use crate::api::{Failure, MicroOp, Reply, Value};
use crate::replica::{NodeId, RequestId};

/// A saga under way.
#[derive(Clone, Debug)]
pub(super) struct RunningSaga {
    /// The client that waits for an answer; none once answered.
    client: Option<RequestId>,
    parts: usize,
    /// When to resend the current step.
    pub(super) due: Duration,
    /// The number of timeouts of the current step.
    tries: u64,
}

impl RunningSaga {
    pub(super) fn after_restart(now: Duration) -> Self {
        RunningSaga {
            client: None,
            parts: 0,
            due: now,
            tries: 0,
        }
    }
}

/// The number of steps up to and including the last one that can be rejected.
fn pivot(steps: &Steps) -> usize {
    let refusable = |(_, parts): &(NodeId, Vec<MicroOp>)| {
        parts
            .iter()
            .any(|part| matches!(part, MicroOp::Add { amount: ..0, .. }))
    };
    steps.iter().rposition(refusable).map_or(0, |place| place + 1)
}

/// Whether a step deposits money. Others may spend it immediately, so the step cannot be compensated.
fn is_deposit((_, parts): &(NodeId, Vec<MicroOp>)) -> bool {
    parts
        .iter()
        .any(|part| matches!(part, MicroOp::Add { amount: 1.., .. }))
}

impl Commit {
    pub(super) fn begin_saga(&mut self, tx: Tx, asked: TransactionRequest, mut steps: Steps, cx: &mut Cx) {
        // A value read might be rolled back before the client sees it, and an overwrite cannot be compensated.
        let unsupported = |part: &MicroOp| matches!(part, MicroOp::Read { .. } | MicroOp::Write { .. });
        if asked.parts.iter().any(unsupported) {
            let reason = "a saga appends and adds; one that reads does nothing else".to_owned();
            return self.answer_now(asked.id, Err(Failure::Invalid { reason }), cx);
        }
        steps.sort_by_key(is_deposit);
        let run = RunningSaga {
            client: Some(asked.id),
            parts: asked.parts.len(),
            due: cx.now,
            tries: 0,
        };
        self.runs.insert(tx, run);
        let saga = Saga {
            steps,
            at: 0,
            back: false,
        };
        self.advance_saga(tx, saga, cx);
    }

    /// Logs a saga's progress and requests its next step.
    fn advance_saga(&mut self, tx: Tx, saga: Saga, cx: &mut Cx) {
        let is_over = saga.is_over();
        let past_pivot = !saga.back && saga.at >= pivot(&saga.steps);
        let record = Record::Saga { tx, saga };
        if self.rules.saga_is_written() {
            self.write(record, cx);
        } else {
            self.state.apply(&record);
        }
        if past_pivot
            && let Some(run) = self.runs.get_mut(&tx)
            && let Some(id) = run.client.take()
        {
            let nothing = vec![Value::Nil; run.parts];
            let reply = Reply {
                value: nothing.into(),
                version: 0,
            };
            self.answer_client(id, Ok(reply), cx);
        }
        if is_over {
            return self.finish(tx, cx);
        }
        if let Some(run) = self.runs.get_mut(&tx) {
            run.tries = 0;
        }
        self.ask_for_step(tx, cx);
    }

    fn finish(&mut self, tx: Tx, cx: &mut Cx) {
        self.runs.remove(&tx);
        self.write(Record::Over(tx), cx);
        cx.trace(Trace::Forgotten { tx });
        if self.has_broker() {
            self.deliver(cx);
        }
    }

    /// The next step to execute or, during rollback, to compensate.
    fn current_step(&self, tx: Tx) -> Option<&(NodeId, Vec<MicroOp>)> {
        let saga = self.state.sagas.get(&tx)?;
        let place = if saga.back {
            self.rules.next_to_compensate(saga.at, saga.steps.len())
        } else {
            saga.at
        };
        saga.steps.get(place)
    }

    pub(super) fn ask_for_step(&mut self, tx: Tx, cx: &mut Cx) {
        // A recovered saga may already be complete.
        let is_over = self.state.sagas.get(&tx).is_none_or(Saga::is_over);
        let Some((node, parts)) = self.current_step(tx).filter(|_| !is_over).cloned() else {
            return self.finish(tx, cx);
        };
        let has_broker = self.has_broker();
        if let Some(run) = self.runs.get_mut(&tx) {
            let settings = &self.settings;
            let timeout = if has_broker {
                // All later events of the producer wait behind this one, so a lost delivery is repeated soon.
                (settings.retry * (1 + run.tries as u32 / 4)).min(settings.vote_timeout)
            } else {
                // Back off, because sagas pile up behind a participant that is down.
                let overdue = run.tries.saturating_sub(settings.attempts) as u32;
                back_off(settings.vote_timeout * overdue, settings).max(settings.vote_timeout)
            };
            run.due = cx.now + timeout;
        }
        if self.state.sagas.get(&tx).is_some_and(|saga| saga.back) {
            cx.send(node, Message::Abort { tx, parts });
        } else {
            self.ask_for_vote(node, tx, parts, &[node], cx);
        }
    }

    /// Whether the saga is waiting for this participant, in this direction.
    fn is_waiting_for(&self, from: NodeId, tx: Tx, back: bool) -> bool {
        let saga = self.state.sagas.get(&tx);
        saga.is_some_and(|saga| saga.back == back)
            && self.current_step(tx).is_some_and(|(node, _)| *node == from)
    }

    pub(super) fn step_done(&mut self, from: NodeId, tx: Tx, cx: &mut Cx) {
        if self.is_waiting_for(from, tx, false)
            && let Some(mut saga) = self.state.sagas.get(&tx).cloned()
        {
            saga.at += 1;
            self.advance_saga(tx, saga, cx);
        }
    }

    pub(super) fn step_compensated(&mut self, from: NodeId, tx: Tx, cx: &mut Cx) {
        if self.is_waiting_for(from, tx, true)
            && let Some(mut saga) = self.state.sagas.get(&tx).cloned()
        {
            saga.at -= 1;
            self.advance_saga(tx, saga, cx);
        }
    }

    pub(super) fn step_refused(&mut self, from: NodeId, tx: Tx, why: Refusal, cx: &mut Cx) {
        if self.has_broker() {
            // A committed event cannot be rolled back, even if a consumer rejects it.
            self.step_done(from, tx, cx);
        } else if self.is_waiting_for(from, tx, false) {
            self.start_compensation(tx, DecisionReason::Refused(from, why), cx);
        }
    }

    /// Starts compensating the steps in reverse order.
    fn start_compensation(&mut self, tx: Tx, because: DecisionReason, cx: &mut Cx) {
        let Some(mut saga) = self.state.sagas.get(&tx).cloned() else {
            return;
        };
        cx.trace(Trace::Decided {
            tx,
            commit: false,
            because,
        });
        saga.back = true;
        saga.at = saga.steps.len();
        let client = self.runs.get_mut(&tx).and_then(|run| run.client.take());
        self.advance_saga(tx, saga, cx);
        if let Some(id) = client {
            let failure =
                refusal(because).unwrap_or_else(|| unavailable(None, describe_transient_failure(because)));
            self.answer_client(id, Err(failure), cx);
        }
    }

    /// Resends steps that timed out. Rolls back when the attempts are exhausted, unless the saga is past its pivot.
    pub(super) fn retry_sagas(&mut self, cx: &mut Cx) {
        let late = |(tx, run): (&Tx, &RunningSaga)| (run.due <= cx.now).then_some(*tx);
        let late: Vec<Tx> = self.runs.iter().filter_map(late).collect();
        for tx in late {
            let (Some(run), Some(saga)) = (self.runs.get_mut(&tx), self.state.sagas.get(&tx)) else {
                self.runs.remove(&tx);
                continue;
            };
            run.tries += 1;
            let attempts_exhausted = run.tries >= self.settings.attempts;
            // A participant that is silent may have done its step.
            let past_pivot = saga.at >= pivot(&saga.steps) || saga.steps.get(saga.at).is_some_and(is_deposit);
            if saga.back && !saga.is_over() {
                if self.rules.tells_again() {
                    self.ask_for_step(tx, cx);
                } else {
                    let mut saga = saga.clone();
                    saga.at -= 1;
                    self.advance_saga(tx, saga, cx);
                }
            } else if saga.is_over() {
                self.finish(tx, cx);
            } else if attempts_exhausted && self.rules.may_turn_back(past_pivot) {
                self.start_compensation(tx, DecisionReason::Silence, cx);
            } else {
                self.ask_for_step(tx, cx);
            }
        }
    }
}
