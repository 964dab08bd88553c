//! Admission control for schemes without isolation. A read-only transaction waits until all others have finished, and
//! new ones wait for it, so a read of all accounts never sees a partial transfer.

use super::coordinator::TransactionRequest;
use super::requests::unavailable;
use super::{Commit, Cx};
use crate::api::MicroOp;

impl Commit {
    /// Starts a client's transaction, or queues it if the scheme has no isolation.
    pub(super) fn enqueue_request(&mut self, asked: TransactionRequest, cx: &mut Cx) {
        if self.settings.isolates() {
            return self.begin_transaction(asked, None, cx);
        }
        let timeout = if self.has_broker() {
            // All producers must close their books first, which takes longer.
            self.settings.request_timeout
        } else {
            self.settings.vote_timeout * 2
        };
        self.queue.push_back((cx.now + timeout, asked));
    }

    /// Starts the queued transactions that can be admitted, in order.
    pub(super) fn admit_waiting(&mut self, cx: &mut Cx) {
        if self.has_broker() && self.me == self.coordinator {
            self.deliver(cx);
        }
        while let Some((_, asked)) = self.queue.front() {
            let idle = self.open.is_empty() && self.runs.is_empty() && self.announcements.is_empty();
            let read_in_progress = self.open.values().any(|open| open.request.only_reads());
            let reads = asked.only_reads();
            let closed = !reads || !self.has_broker() || self.are_books_closed(cx);
            let may = if reads {
                idle && closed && self.state.log.is_empty() && self.has_nothing_to_deliver()
            } else {
                !read_in_progress
            };
            if !may {
                return;
            }
            if let Some((_, asked)) = self.queue.pop_front() {
                self.begin_transaction(asked, None, cx);
            }
        }
        if self.open.is_empty() && self.queue.is_empty() {
            self.open_books(cx);
        }
    }

    /// Fails queued requests that timed out, so that a stuck transaction cannot block others for long.
    pub(super) fn expire_queue(&mut self, cx: &mut Cx) {
        while let Some((until, _)) = self.queue.front()
            && *until <= cx.now
            && let Some((_, asked)) = self.queue.pop_front()
        {
            let failure = unavailable(None, "transactions before it are not over");
            self.answer_now(asked.id, Err(failure), cx);
        }
    }
}

impl TransactionRequest {
    pub(super) fn only_reads(&self) -> bool {
        self.parts.iter().all(|part| matches!(part, MicroOp::Read { .. }))
    }
}
