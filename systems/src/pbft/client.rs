//! The protocol's client, which sends a request to all replicas and waits for f + 1 matching replies (Castro and Liskov
//! 2002, §4.2).
//!
//! It runs in the node that receives the request, so that PBFT has the same API as the other systems. It represents a
//! library in the user's process, and is therefore honest even in a Byzantine node.

use std::time::Duration;

use super::crypto::{Digested, mac};
use super::marks::Place as Mark;
use super::types::{Authenticated, Message, Operation, Timestamp};
use super::{Cx, Pbft};
use crate::api::{Command, Failure, Request, Response};
use crate::node_map::NodeMap;
use crate::replica::{NodeId, RequestId};
use crate::sessions::Outcome;

/// The maximum number of open requests per client; more are rejected.
const MAX_CALLS: usize = 1_000;

/// Ticks after which an unanswered request is sent again.
pub(super) const RESEND_TICKS: u64 = 2;

/// A request that waits for replies.
#[derive(Clone, Debug)]
pub(super) struct PendingCall {
    id: RequestId,
    request: Authenticated,
    sent_at: u64,
    deadline: Duration,
    replies: NodeMap<Outcome>,
}

impl Pbft {
    pub(super) fn call(&mut self, id: RequestId, request: Request, cx: &mut Cx) {
        if let Some(failure) = self.refusal(&request.command) {
            return self.answer(id, Err(failure), cx);
        }
        self.timestamp.1 += 1;
        let operation = Digested::new(Operation {
            client: self.me,
            timestamp: self.timestamp,
            oldest_open: self.calls.keys().next().copied().unwrap_or(self.timestamp),
            request,
        });
        let macs = self
            .nodes
            .iter()
            .map(|node| mac(self.me, *node, operation.digest()))
            .collect();
        let request = Authenticated { operation, macs };
        let call = PendingCall {
            id,
            request: request.clone(),
            sent_at: self.ticks,
            deadline: cx.now + self.settings.request_timeout,
            replies: NodeMap::default(),
        };
        self.calls.insert(self.timestamp, call);
        self.send_request(request, cx);
    }

    fn refusal(&self, command: &Command) -> Option<Failure> {
        let invalid = |reason: &str| Failure::Invalid {
            reason: reason.into(),
        };
        let unavailable = |reason: &str| Failure::Unavailable {
            leader: None,
            reason: reason.into(),
        };
        match command {
            Command::Reconfigure(_) => Some(invalid("the members of this cluster do not change")),
            Command::Transfer { .. } => Some(invalid("a primary is only replaced if it fails")),
            _ if !self.start_is_durable => Some(unavailable("the node is starting")),
            _ if !self.hears_quorum() => Some(unavailable("too few nodes are in reach")),
            _ if self.calls.len() >= MAX_CALLS => Some(unavailable("too many requests are waiting")),
            _ => None,
        }
    }

    fn send_request(&mut self, request: Authenticated, cx: &mut Cx) {
        for node in self.nodes.iter().filter(|node| **node != self.me) {
            cx.send_now(*node, Message::Request(request.clone()));
        }
        self.on_request(self.me, request, cx);
    }

    pub(super) fn on_reply(&mut self, from: NodeId, timestamp: Timestamp, outcome: Outcome, cx: &mut Cx) {
        let Some(call) = self.calls.get_mut(&timestamp) else {
            return;
        };
        call.replies.insert(from, outcome.clone());
        let equal = call.replies.values().filter(|reply| **reply == outcome).count();
        if equal < self.rules.replies_needed(self.faulty) {
            return;
        }
        if equal < call.replies.len() {
            self.rules.reach(Mark::LieOutvoted as u8);
        }
        let id = call.id;
        self.calls.remove(&timestamp);
        self.answer(id, outcome, cx);
    }

    /// Gives up on overdue requests, which may still be executed, and sends the others again.
    pub(super) fn resend_requests(&mut self, cx: &mut Cx) {
        while let Some(oldest) = self
            .calls
            .first_entry()
            .filter(|call| call.get().deadline <= cx.now)
        {
            let id = oldest.remove().id;
            self.answer(
                id,
                Err(Failure::unknown("too few equal replies came in time")),
                cx,
            );
        }
        let mut due = Vec::new();
        for call in self.calls.values_mut() {
            if call.sent_at + RESEND_TICKS <= self.ticks {
                call.sent_at = self.ticks;
                due.push(call.request.clone());
            }
        }
        for request in due {
            self.send_request(request, cx);
        }
    }

    fn answer(&self, id: RequestId, result: Outcome, cx: &mut Cx) {
        let response = Response {
            node: self.me,
            term: self.view,
            position: 0,
            result,
            quorum: None,
        };
        cx.reply_now(id, response);
    }
}
