//! Event-driven transactions. An order is a local transaction at the owner of its first row. Its effects on other rows
//! form an event, which a broker delivers.
//!
//! **Outbox**, or local message table (Pritchett, BASE: An ACM Alternative, Queue 6, 2008): the event is written in the
//! same local transaction, and a relay publishes events in order until the broker acknowledges them.
//!
//! **Transactional messages** (RocketMQ): the broker first stores the event as a half message, hidden from consumers.
//! The local transaction then decides its fate, and the broker checks back if it receives no decision.
//!
//! Delivery is at least once. Consumers deduplicate by recording each event's ID atomically with its effect.

use std::time::Duration;

use rand::RngExt;

use super::requests::unavailable;
use super::settings::Scheme;
use super::types::{BranchStage, DecisionReason, Event, Message, Record, Steps, Trace, Tx};
use super::work::evaluate_parts;
use super::{Commit, Cx};
use crate::api::{Failure, MicroOp, Reply, Value};
use crate::replica::RequestId;

/// A local transaction under way.
#[derive(Clone, Debug)]
pub(super) struct LocalTransaction {
    client: RequestId,
    /// Its local micro-operations.
    own: Vec<MicroOp>,
    /// The micro-operations of its event, by consumer.
    steps: Steps,
    /// Its row number in the outbox, assigned when it begins.
    row: u64,
    parts: usize,
    /// When it commits or, while its half message is unacknowledged, when to resend that.
    pub(super) due: Duration,
    /// How often the half message was sent; none once the broker has it.
    halves: Option<u64>,
}

impl Commit {
    /// Begins a local transaction.
    pub(super) fn begin_order(&mut self, client: RequestId, parts: &[MicroOp], cx: &mut Cx) {
        let mut steps = self.steps_by_participant(parts);
        let (_, own) = steps.remove(0);
        let spends = |part: &MicroOp| matches!(part, MicroOp::Add { amount: ..0, .. } | MicroOp::Read { .. });
        if steps.iter().flat_map(|(_, parts)| parts).any(spends) {
            let reason =
                "an event cannot be refused: only the first row's owner can be asked for money".to_owned();
            return self.answer_now(client, Err(Failure::Invalid { reason }), cx);
        }
        if self.closed.is_some() {
            return self.answer_now(client, Err(unavailable(None, "the books are closed")), cx);
        }
        self.number += 1;
        let tx = Tx {
            life: self.state.life,
            number: self.number,
            node: self.me.0,
        };
        let halves = (self.settings.scheme == Scheme::Mq && !steps.is_empty()).then_some(0);
        let order = LocalTransaction {
            client,
            own,
            steps,
            row: self.number,
            parts: parts.len(),
            due: cx.now,
            halves,
        };
        cx.trace(Trace::Ordered { tx });
        if halves.is_none() && self.rules.publishes_early() {
            let steps = order.steps.clone();
            cx.send_now(self.coordinator, Message::Publish { tx, steps });
        }
        self.orders.insert(tx, order);
        if halves.is_some() {
            self.send_half(tx, cx);
        } else {
            self.work_on(tx, cx);
        }
    }

    /// Gives a local transaction a random duration, so that transactions can commit out of order.
    fn work_on(&mut self, tx: Tx, cx: &mut Cx) {
        let longest = self.settings.work.as_micros() as u64;
        let takes = Duration::from_micros(cx.rng.random_range(0..=longest));
        if let Some(order) = self.orders.get_mut(&tx) {
            order.halves = None;
            order.due = cx.now + takes;
        }
    }

    fn send_half(&mut self, tx: Tx, cx: &mut Cx) {
        if let Some(order) = self.orders.get_mut(&tx) {
            order.due = cx.now + self.settings.vote_timeout;
            order.halves = order.halves.map(|sent| sent + 1);
            let steps = order.steps.clone();
            cx.send(self.coordinator, Message::Half { tx, steps });
        }
    }

    /// The broker has the half message.
    pub(super) fn on_kept(&mut self, tx: Tx, cx: &mut Cx) {
        if self.orders.get(&tx).is_some_and(|order| order.halves.is_some()) {
            self.work_on(tx, cx);
        }
    }

    /// Commits the local transactions that are due, and resends unacknowledged half messages.
    pub(super) fn advance_orders(&mut self, cx: &mut Cx) {
        let due = |(tx, order): (&Tx, &LocalTransaction)| (order.due <= cx.now).then_some(*tx);
        let due: Vec<Tx> = self.orders.iter().filter_map(due).collect();
        for tx in due {
            if self.waits_for_its_turn(tx, cx) {
                continue;
            }
            let sent = self.orders.get(&tx).and_then(|order| order.halves);
            match sent {
                None => self.commit_order(tx, cx),
                Some(sent) if sent < self.settings.attempts => self.send_half(tx, cx),
                Some(_) => {
                    let failure = unavailable(None, "the broker did not answer in time");
                    self.give_up_order(tx, failure, DecisionReason::Silence, cx);
                }
            }
        }
    }

    /// Half messages get their IDs before commit, and the broker delivers by ID, so their transactions must commit in
    /// ID order.
    fn waits_for_its_turn(&mut self, tx: Tx, cx: &mut Cx) -> bool {
        let first = self.orders.keys().next().copied();
        let waits = self.settings.scheme == Scheme::Mq && first != Some(tx);
        if waits && let Some(order) = self.orders.get_mut(&tx).filter(|order| order.halves.is_none()) {
            order.due = cx.now + self.settings.retry;
            return true;
        }
        false
    }

    fn give_up_order(&mut self, tx: Tx, failure: Failure, because: DecisionReason, cx: &mut Cx) {
        let Some(order) = self.orders.remove(&tx) else {
            return;
        };
        cx.trace(Trace::Decided {
            tx,
            commit: false,
            because,
        });
        if self.settings.scheme == Scheme::Mq && !order.steps.is_empty() {
            // Wait until this incarnation is durable, or the next may reuse the ID for an order that commits.
            cx.send(
                self.coordinator,
                Message::Abort {
                    tx,
                    parts: Vec::new(),
                },
            );
        }
        self.answer_now(order.client, Err(failure), cx);
    }

    /// Commits the local changes and the event in one log record.
    fn commit_order(&mut self, tx: Tx, cx: &mut Cx) {
        let Some(order) = self.orders.get(&tx).cloned() else {
            return;
        };
        if let Err(why) = evaluate_parts(&order.own, |key| self.state.read_row(key)) {
            let because = DecisionReason::Refused(self.me, why);
            let failure = super::coordinator::refusal(because);
            let failure = failure.unwrap_or_else(|| unavailable(None, "a row is in use"));
            return self.give_up_order(tx, failure, because, cx);
        }
        self.orders.remove(&tx);
        let is_outbox = self.settings.scheme == Scheme::Outbox;
        let published = is_outbox && self.rules.publishes_early();
        let has_event = !order.steps.is_empty() && !published;
        // Outbox events are numbered in commit order; half messages already have IDs.
        let tx = if is_outbox && has_event {
            Tx {
                number: self.state.events + 1,
                life: 0,
                node: self.me.0,
            }
        } else {
            tx
        };
        let event = has_event.then_some(Event {
            tx,
            row: order.row,
            steps: order.steps,
        });
        let parts = order.own;
        if self.rules.event_is_written() {
            self.write(Record::Local { parts, event }, cx);
        } else {
            self.state.apply(&Record::Local {
                parts: parts.clone(),
                event,
            });
            cx.append(Record::Local { parts, event: None });
        }
        cx.trace(Trace::Committed { tx });
        let nothing = vec![Value::Nil; order.parts];
        let reply = Reply {
            value: nothing.into(),
            version: 0,
        };
        self.answer_client(order.client, Ok(reply), cx);
        self.relay_next_event(false, cx);
    }

    /// Publishes the oldest unacknowledged event, or commits its half message. With `again`, does so even if it is
    /// already in flight.
    pub(super) fn relay_next_event(&mut self, again: bool, cx: &mut Cx) {
        if self.republish_at.is_some() && !again {
            return;
        }
        self.republish_at = None;
        if let Some(event) = self.next_event().cloned() {
            let (tx, steps) = (event.tx, event.steps);
            self.last_published = self.last_published.max(event.row);
            self.republish_at = Some(cx.now + self.settings.retry);
            let message = match self.settings.scheme {
                Scheme::Mq => Message::Commit { tx },
                _ => Message::Publish { tx, steps },
            };
            cx.send(self.coordinator, message);
            if !self.rules.awaits_broker() {
                self.on_published(tx, cx);
            }
        }
    }

    /// The first event that the broker does not have, as the relay sees it.
    pub(super) fn next_event(&self) -> Option<&Event> {
        let polled = |event: &&Event| self.rules.polls(event.row < self.last_published);
        self.state.outbox.values().find(polled)
    }

    /// Handles the broker's acknowledgement of an event.
    pub(super) fn on_published(&mut self, tx: Tx, cx: &mut Cx) {
        if self.state.outbox.contains_key(&tx) {
            self.write(Record::Relayed(tx), cx);
            self.republish_at = None;
            self.relay_next_event(false, cx);
        }
    }

    /// Handles the broker's check-back on a half message. Commits are reported one at a time, in order. An unknown
    /// transaction was rolled back, or lost together with its client's connection.
    pub(super) fn producer_is_asked(&self, tx: Tx, cx: &mut Cx) {
        let published = self.state.outbox.keys().next() == Some(&tx);
        let message = if published {
            Message::Commit { tx }
        } else if self.orders.contains_key(&tx) || self.state.outbox.contains_key(&tx) {
            let stage = BranchStage::Prepared;
            Message::Uncertain { tx, stage }
        } else {
            Message::Abort {
                tx,
                parts: Vec::new(),
            }
        };
        cx.send(self.coordinator, message);
    }
}
