//! Client requests: transactions go to the coordinator, and single-row reads to the row's owner.

use std::time::Duration;

use super::coordinator::TransactionRequest;
use super::types::Key;
use super::{Commit, Cx};
use crate::api::{Command, Failure, MicroOp, Reply, Request, Response, Value};
use crate::replica::{NodeId, RequestId};

/// The maximum number of waiting requests per node; more are rejected.
const MAX_WAITING: usize = 20_000;

/// A read that waits for a row lock.
#[derive(Clone, Debug)]
pub(super) struct BlockedRead {
    id: RequestId,
    key: Key,
    pub(super) deadline: Duration,
}

impl Commit {
    pub(super) fn request(&mut self, id: RequestId, request: Request, cx: &mut Cx) {
        let parts = match request.command {
            Command::Read { key } => return self.read_row(id, key, cx),
            Command::Txn(parts) => parts,
            Command::Write { key, value } => vec![MicroOp::Write { key, value }],
            Command::Delete { key } => {
                let value = Value::Nil;
                vec![MicroOp::Write { key, value }]
            }
            Command::Cas { .. } => return self.refuse(id, "a transaction cannot compare", cx),
            Command::Reconfigure(_) | Command::Transfer { .. } => {
                return self.refuse(id, "the first node coordinates, and the others own the rows", cx);
            }
        };
        if parts.is_empty() {
            return self.refuse(id, "a transaction has at least one part", cx);
        }
        let reads = parts.iter().all(|part| matches!(part, MicroOp::Read { .. }));
        if self.has_broker() && !reads {
            let producer = self.owner_of(parts[0].key());
            if producer == self.me {
                return self.begin_order(id, &parts, cx);
            }
            let failure = unavailable(Some(producer), "another node owns the first row");
            return self.answer_now(id, Err(failure), cx);
        }
        if self.me != self.coordinator {
            let failure = unavailable(Some(self.coordinator), "another node coordinates transactions");
            return self.answer_now(id, Err(failure), cx);
        }
        if self.open.len() + self.runs.len() + self.later.len() + self.queue.len() >= MAX_WAITING {
            return self.answer_now(id, Err(unavailable(None, "too many transactions are open")), cx);
        }
        let asked = TransactionRequest {
            id,
            parts: parts.into(),
            attempt: 1,
        };
        self.enqueue_request(asked, cx);
    }

    fn refuse(&self, id: RequestId, reason: &str, cx: &mut Cx) {
        let reason = reason.to_owned();
        self.answer_now(id, Err(Failure::Invalid { reason }), cx);
    }

    fn read_row(&mut self, id: RequestId, key: Key, cx: &mut Cx) {
        let owner = self.owner_of(&key);
        if owner != self.me {
            let failure = unavailable(Some(owner), "another node owns that row");
            return self.answer_now(id, Err(failure), cx);
        }
        if self.readers.len() >= MAX_WAITING {
            return self.answer_now(id, Err(unavailable(None, "too many requests are waiting")), cx);
        }
        let deadline = cx.now + self.settings.request_timeout;
        self.readers.push(BlockedRead { id, key, deadline });
        self.answer_readers(cx);
    }

    /// Serves the reads whose rows are unlocked. Until a prepared write's outcome is known, neither the old nor the new
    /// value may be read.
    pub(super) fn answer_readers(&mut self, cx: &mut Cx) {
        for reader in std::mem::take(&mut self.readers) {
            if self
                .rules
                .is_held(self.state.lock_holder(&reader.key, false).is_some())
            {
                self.readers.push(reader);
                continue;
            }
            let value = self.state.read_row(&reader.key);
            self.answer_client(reader.id, Ok(Reply { value, version: 0 }), cx);
        }
    }

    /// Fails the blocked reads that have timed out.
    pub(super) fn expire_readers(&mut self, cx: &mut Cx) {
        for reader in std::mem::take(&mut self.readers) {
            if reader.deadline > cx.now {
                self.readers.push(reader);
                continue;
            }
            let reason = match self.state.lock_holder(&reader.key, false) {
                Some(tx) => format!(
                    "transaction {tx} holds {}, and its outcome is not known here",
                    reader.key
                ),
                None => "the row was in use for too long".to_owned(),
            };
            self.answer_now(reader.id, Err(unavailable(None, &reason)), cx);
        }
    }

    /// Answers once everything written so far is durable.
    pub(super) fn answer_client(&self, id: RequestId, result: Result<Reply, Failure>, cx: &mut Cx) {
        cx.reply(id, self.build_response(result));
    }

    /// Responds immediately. The response must not depend on any unsynced write.
    pub(super) fn answer_now(&self, id: RequestId, result: Result<Reply, Failure>, cx: &mut Cx) {
        cx.reply_now(id, self.build_response(result));
    }

    fn build_response(&self, result: Result<Reply, Failure>) -> Response {
        Response {
            node: self.me,
            term: u64::from(self.me == self.coordinator),
            position: 0,
            result,
            quorum: None,
        }
    }
}

pub(super) fn unavailable(leader: Option<NodeId>, reason: &str) -> Failure {
    Failure::Unavailable {
        leader,
        reason: reason.to_owned(),
    }
}
