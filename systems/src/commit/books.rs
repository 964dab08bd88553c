//! Closing the books: before the broker reads all rows, producers stop accepting orders and publish their pending
//! events. The read therefore sees no event in flight.

use std::collections::BTreeSet;
use std::time::Duration;

use super::types::{Message, Record};
use super::{Commit, Cx};
use crate::replica::NodeId;

/// The broker's state for one round of closing the books.
#[derive(Clone, Debug)]
pub(super) struct Books {
    round: u64,
    /// The producers that have not closed yet.
    open: BTreeSet<NodeId>,
    /// When to resend the request.
    pub(super) at: Duration,
    /// When producers may have reopened on a timeout, so that a new round is needed.
    until: Duration,
}

/// A producer's books are closed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClosedBooks {
    round: u64,
    /// When they reopen automatically, so that a failed broker cannot block orders.
    pub(super) until: Duration,
    /// Whether `Closed` was sent.
    broker_informed: bool,
}

impl Commit {
    /// Whether all producers have closed their books. Starts a round if none is running.
    pub(super) fn are_books_closed(&mut self, cx: &mut Cx) -> bool {
        if self.open.is_empty() && !self.books_hold(cx.now) {
            self.open_books(cx);
        }
        if self.books.is_none() {
            self.number += 1;
            // Round numbers increase across restarts of the broker.
            let round = (self.state.life << 32) + self.number;
            self.books = Some(Books {
                round,
                open: self.participants.iter().copied().collect(),
                at: cx.now,
                // Shorter than the producers' timeout, since their clocks may run faster.
                until: cx.now + self.close_duration() * 3 / 4,
            });
            self.ask_to_close(cx);
        }
        self.books.as_ref().is_some_and(|books| books.open.is_empty())
    }

    /// Whether no producer can have opened its books again since all were asked to close them.
    pub(super) fn books_hold(&self, now: Duration) -> bool {
        self.books.as_ref().is_none_or(|books| books.until > now)
    }

    /// How long books stay closed.
    fn close_duration(&self) -> Duration {
        self.settings.request_timeout.max(self.settings.vote_timeout * 4)
    }

    pub(super) fn ask_to_close(&mut self, cx: &mut Cx) {
        if let Some(books) = self.books.as_mut().filter(|books| books.at <= cx.now) {
            books.at = cx.now + self.settings.retry;
            for node in &books.open {
                cx.send(*node, Message::Close { round: books.round });
            }
        }
    }

    /// Ends the round and lets the producers accept orders again.
    pub(super) fn open_books(&mut self, cx: &mut Cx) {
        if let Some(books) = self.books.take() {
            for node in self.participants.iter() {
                cx.send_now(*node, Message::Open { round: books.round });
            }
        }
    }

    pub(super) fn on_closed(&mut self, from: NodeId, round: u64) {
        if let Some(books) = self.books.as_mut().filter(|books| books.round == round) {
            books.open.remove(&from);
        }
    }

    /// Stops accepting orders. A producer never closes twice in one round, even across a restart, because it may have
    /// accepted orders in between.
    pub(super) fn on_close(&mut self, round: u64, cx: &mut Cx) {
        if round > self.state.last_closed {
            self.write(Record::Closed(round), cx);
            let until = cx.now + self.close_duration();
            self.closed = Some(ClosedBooks {
                round,
                until,
                broker_informed: false,
            });
        } else if let Some(closed) = self.closed.as_mut().filter(|closed| closed.round == round) {
            closed.broker_informed = false;
        }
    }

    /// Notifies the broker once no orders or events are pending, and reopens the books on a timeout.
    pub(super) fn keep_books(&mut self, cx: &mut Cx) {
        self.closed = self.closed.filter(|closed| closed.until > cx.now);
        if let Some(closed) = self.closed.filter(|closed| !closed.broker_informed)
            && self.orders.is_empty()
            && self.next_event().is_none()
        {
            self.closed = Some(ClosedBooks {
                broker_informed: true,
                ..closed
            });
            cx.send(self.coordinator, Message::Closed { round: closed.round });
        }
    }

    pub(super) fn on_open(&mut self, round: u64) {
        if self.closed.is_some_and(|closed| closed.round == round) {
            self.closed = None;
        }
    }
}
