//! Closing the books: before the broker reads all rows, producers stop accepting orders and publish their pending
//! events. The read therefore sees no event in flight.

use std::collections::BTreeSet;
use std::time::Duration;

use super::types::{Message, Record};
use super::{Commit, Cx};
use crate::replica::NodeId;

/// The broker wants the books closed.
#[derive(Clone, Debug)]
pub(super) struct Books {
    round: u64,
    /// Whose are not.
    open: BTreeSet<NodeId>,
    /// When they are asked again.
    pub(super) at: Duration,
    /// When producers may have opened theirs by themselves, so that all have to be closed anew.
    until: Duration,
}

/// A producer's books are closed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClosedBooks {
    round: u64,
    /// Until then; they open by themselves, so that nobody waits for a broker that is gone.
    pub(super) until: Duration,
    /// The broker was told.
    broker_informed: bool,
}

impl Commit {
    /// Whether everybody's books are closed; asks for it if not.
    pub(super) fn are_books_closed(&mut self, cx: &mut Cx) -> bool {
        if self.open.is_empty() && !self.books_hold(cx.now) {
            self.open_books(cx);
        }
        if self.books.is_none() {
            self.number += 1;
            // Later lives of the broker have greater ones.
            let round = (self.state.life << 32) + self.number;
            self.books = Some(Books {
                round,
                open: self.participants.iter().copied().collect(),
                at: cx.now,
                // Somewhat less than the producers wait, whose clocks may run faster.
                until: cx.now + self.books_last() * 3 / 4,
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
    fn books_last(&self) -> Duration {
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

    /// Nobody waits for closed books any more.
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

    /// A producer takes no new orders. It never closes twice for one round, not after a restart either: it may have taken
    /// orders in between.
    pub(super) fn on_close(&mut self, round: u64, cx: &mut Cx) {
        if round > self.state.last_closed {
            self.write(Record::Closed(round), cx);
            let until = cx.now + self.books_last();
            self.closed = Some(ClosedBooks {
                round,
                until,
                broker_informed: false,
            });
        } else if let Some(closed) = self.closed.as_mut().filter(|closed| closed.round == round) {
            closed.broker_informed = false;
        }
    }

    /// Tells the broker once nothing is under way here, and opens the books when that has taken too long.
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
