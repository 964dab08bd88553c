//! Client requests. The write whose value is chosen succeeds, and a read runs a ballot.

use std::time::Duration;

use rand::Rng;

use super::types::{Key, Offer, Proposal, Trace};
use super::{BasicPaxos, Cx};
use crate::api::{Command, Failure, Reply, Request, Response, Session, Value};
use crate::replica::RequestId;

/// The maximum number of pending requests at a node. Further ones are rejected.
const MAX_WAITING: usize = 20_000;

/// The version of a register that is written: it changes once.
const WRITTEN_VERSION: u64 = 1;

/// A client's request for a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RegisterRequest {
    /// Writes this value if the register is unwritten.
    Propose(Offer),
    /// Reads the value.
    Read,
    /// A compare-and-set that expects this non-nil value. It always fails, because registers are write-once.
    Compare(Value),
}

/// A client that waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WaitingClient {
    pub(crate) id: RequestId,
    pub(crate) request: RegisterRequest,
    pub(crate) deadline: Duration,
    /// Whether it arrived before the current ballot started.
    pub(crate) joined: bool,
    /// Its proposal was sent to acceptors.
    pub(crate) sent: bool,
}

impl BasicPaxos {
    pub(super) fn request(&mut self, id: RequestId, request: Request, cx: &mut Cx) {
        let (key, want) = match self.parse_request(request, cx) {
            Ok(wanted) => wanted,
            Err(reason) => {
                self.answer_client(id, Err(invalid(reason)), cx);
                return;
            }
        };
        if let RegisterRequest::Propose(offer) = &want {
            cx.trace(Trace::Requested {
                key: key.clone(),
                value: offer.digest(),
            });
        }
        if self.waiting >= MAX_WAITING {
            self.answer_client(id, Err(unavailable("too many requests are waiting")), cx);
            return;
        }
        let deadline = cx.now + self.settings.request_timeout;
        let instance = self.instances.entry(key.clone()).or_default();
        instance.waiting.push(WaitingClient {
            id,
            request: want,
            deadline,
            joined: false,
            sent: false,
        });
        self.waiting += 1;
        self.busy.insert(key.clone());
        let free = instance.attempt.is_none() && instance.resume_at <= cx.now;
        if instance.chosen.is_some() {
            self.answer_waiting(&key, cx);
        } else if free {
            self.begin_ballot(&key, cx);
        }
        self.arm_retry(cx);
    }

    fn parse_request(&self, request: Request, cx: &mut Cx) -> Result<(Key, RegisterRequest), &'static str> {
        let by = request.session.unwrap_or_else(|| Session {
            client: cx.rng.next_u64(),
            sequence: 0,
        });
        let propose = |value: Value| match value {
            Value::Nil => Err("nil is what an unwritten register holds"),
            value => Ok(RegisterRequest::Propose(std::sync::Arc::new(
                Proposal { by, value }.into(),
            ))),
        };
        match request.command {
            Command::Read { key } => Ok((key, RegisterRequest::Read)),
            Command::Write { key, value } => Ok((key, propose(value)?)),
            Command::Cas {
                key,
                expected: Value::Nil,
                new,
            } => Ok((key, propose(new)?)),
            Command::Cas { key, expected, .. } => Ok((key, RegisterRequest::Compare(expected))),
            Command::Delete { .. } => Err("a register is written once"),
            Command::Txn(_) => Err("a register is decided alone"),
            Command::Reconfigure(_) | Command::Transfer { .. } => {
                Err("the acceptors are those from the start, and nobody leads")
            }
        }
    }

    /// Responds to all pending requests once the chosen value is known.
    pub(super) fn answer_waiting(&mut self, key: &Key, cx: &mut Cx) {
        let Some(instance) = self.instances.get_mut(key) else {
            return;
        };
        let Some((_, chosen)) = instance.chosen.clone() else {
            return;
        };
        let waiting = std::mem::take(&mut instance.waiting);
        self.busy.remove(key);
        self.waiting -= waiting.len();
        for WaitingClient {
            id, request: want, ..
        } in waiting
        {
            let result = self.outcome(id, key, &want, Some(&chosen), cx);
            self.answer_client(id, result, cx);
        }
    }

    /// A quorum promised without reporting a vote, so no value was chosen when the ballot started. Responds to the
    /// non-writing requests that arrived before then.
    pub(super) fn answer_unwritten(&mut self, key: &Key, cx: &mut Cx) {
        self.answer_readers(key, None, cx);
    }

    /// Responds with `found` to the non-writing requests that arrived before the current ballot.
    pub(super) fn answer_readers(&mut self, key: &Key, found: Option<&Offer>, cx: &mut Cx) {
        let Some(instance) = self.instances.get_mut(key) else {
            return;
        };
        let is_reader = |waiting: &WaitingClient| {
            waiting.joined && !matches!(waiting.request, RegisterRequest::Propose(_))
        };
        let (done, left) = std::mem::take(&mut instance.waiting)
            .into_iter()
            .partition(is_reader);
        instance.waiting = left;
        let done: Vec<WaitingClient> = done;
        self.waiting -= done.len();
        for WaitingClient {
            id, request: want, ..
        } in done
        {
            let result = self.outcome(id, key, &want, found, cx);
            self.answer_client(id, result, cx);
        }
    }

    fn outcome(
        &self,
        id: RequestId,
        key: &Key,
        want: &RegisterRequest,
        chosen: Option<&Offer>,
        cx: &mut Cx,
    ) -> Result<Reply, Failure> {
        let (observed, version) = match chosen {
            Some(offer) => (offer.value.clone(), WRITTEN_VERSION),
            None => (Value::Nil, 0),
        };
        match want {
            RegisterRequest::Propose(mine) if chosen.is_some_and(|chosen| chosen.by == mine.by) => {
                cx.trace(Trace::Acked { id, key: key.clone() });
                let value = Value::Nil;
                Ok(Reply { value, version })
            }
            RegisterRequest::Read => {
                cx.trace(Trace::ReadServed {
                    id,
                    key: key.clone(),
                    value: chosen.map(|offer| offer.digest()),
                });
                let value = observed;
                Ok(Reply { value, version })
            }
            RegisterRequest::Compare(expected) if *expected == observed => {
                Err(invalid("a register is written once"))
            }
            RegisterRequest::Propose(_) | RegisterRequest::Compare(_) => {
                Err(Failure::Precondition { observed, version })
            }
        }
    }

    /// Gives up on clients that wait too long.
    pub(super) fn expire_requests(&mut self, key: &Key, cx: &mut Cx) {
        let Some(instance) = self.instances.get_mut(key) else {
            return;
        };
        let late = |waiting: &WaitingClient| waiting.deadline <= cx.now;
        let (late, left) = std::mem::take(&mut instance.waiting).into_iter().partition(late);
        instance.waiting = left;
        let late: Vec<WaitingClient> = late;
        self.waiting -= late.len();
        for waiting in late {
            let proposes = matches!(waiting.request, RegisterRequest::Propose(_));
            let failure = if proposes && self.rules.may_be_chosen(waiting.sent) {
                Failure::unknown("no ballot of it was decided in time")
            } else {
                unavailable("no ballot of it succeeded in time")
            };
            self.answer_client(waiting.id, Err(failure), cx);
        }
    }

    /// Responds without waiting for an fsync: results depend only on state that is durable on a quorum.
    pub(super) fn answer_client(&self, id: RequestId, result: Result<Reply, Failure>, cx: &mut Cx) {
        let response = Response {
            node: self.me,
            term: 0,
            position: 0,
            result,
            quorum: None,
        };
        cx.reply_now(id, response);
    }
}

fn invalid(reason: &str) -> Failure {
    Failure::Invalid {
        reason: reason.to_owned(),
    }
}

pub(super) fn unavailable(reason: &str) -> Failure {
    Failure::Unavailable {
        leader: None,
        reason: reason.to_owned(),
    }
}
