//! Client requests: which node responds, when, and how an unknown outcome is reported.

use std::collections::BTreeMap;
use std::time::Duration;

use super::reads::LocalRead;
use super::rules::replication::{CommandStage, Loss};
use super::types::{Index, Payload, Term, Trace};
use super::{Cx, Leader, Raft, State};
use crate::api::{Command, Failure, Reply, Request, Response};
use crate::replica::{NodeId, RequestId};

/// The maximum number of pending proposals. Further ones are rejected.
const MAX_PROPOSALS: usize = 20_000;

/// An appended command whose client is waiting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Proposal {
    pub(crate) id: RequestId,
    pub(crate) deadline: Duration,
}

/// The requests that wait at a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    /// By the index and term of their entries.
    pub(crate) proposals: BTreeMap<(Index, Term), Proposal>,
    /// By ticket.
    pub(crate) reads: BTreeMap<u64, LocalRead>,
    /// A read may be ready to be answered.
    pub(crate) reads_ready: bool,
    /// Whether all writes are rejected. Only a mutant sets this.
    read_only: bool,
    tickets: u64,
}

impl Requests {
    /// Starts tickets at `nonce`, so that responses to an earlier incarnation's requests do not match.
    pub(crate) fn new(nonce: u64) -> Self {
        Requests {
            tickets: nonce,
            ..Requests::default()
        }
    }

    /// The last ticket issued, or the nonce if there is none.
    pub(crate) fn tickets(&self) -> u64 {
        self.tickets
    }

    pub(crate) fn next_ticket(&mut self) -> u64 {
        self.tickets = self.tickets.wrapping_add(1);
        self.tickets
    }
}

impl Raft {
    pub(super) fn request(&mut self, id: RequestId, request: Request, cx: &mut Cx) {
        if let super::State::Leader(leader) = &mut self.state {
            leader.idle_ticks = 0;
            leader.reads_since_write = if request.command.reads_only() {
                leader.reads_since_write + 1
            } else {
                0
            };
        }
        match request.command {
            Command::Reconfigure(change) => self.reconfigure(id, change, cx),
            Command::Transfer { to } => self.transfer(id, to, cx),
            command if command.reads_only() => self.read(id, command, cx),
            command => self.propose(id, Payload::Command(Request::new(request.session, command)), cx),
        }
    }

    fn propose(&mut self, id: RequestId, payload: Payload, cx: &mut Cx) {
        if self.leader.is_none() {
            if self.rules.writes_alone() {
                return self.answer_client(id, Ok(Reply::default()), cx);
            }
            self.requests.read_only = self.rules.stays_read_only();
        }
        if self.requests.read_only {
            let reason = "this node is read-only".to_owned();
            return self.answer_client(id, Err(Failure::Unavailable { leader: None, reason }), cx);
        }
        if let Some(refusal) = self.refusal() {
            self.answer_client(id, Err(refusal), cx);
            return;
        }
        let at = self.append_entry(payload, cx);
        cx.trace(Trace::Proposed { id, at });
        if self.rules.may_answer(CommandStage::Appended) {
            if let Some(entry) = self.log.entry(at.index) {
                let outcome = self.machine.preview(at.index, entry.request());
                self.answer_write(id, at.index, outcome, cx);
            }
            return;
        }
        let key = self.rules.proposal_key(at.index, at.term);
        let deadline = cx.now + self.settings.request_timeout;
        if let Some(earlier) = self.requests.proposals.insert(key, Proposal { id, deadline }) {
            self.answer_client(earlier.id, Err(Failure::unknown("its entry was replaced")), cx);
        }
        self.arm_sweep(cx);
    }

    /// The reason, if any, why this node currently rejects proposals.
    pub(super) fn refusal(&self) -> Option<Failure> {
        match &self.state {
            State::Leader(leader) if leader.transfer.is_some() => {
                Some(self.unavailable("the leader is handing over"))
            }
            State::Leader(_) if self.requests.proposals.len() >= MAX_PROPOSALS => {
                Some(self.unavailable("too many requests are waiting"))
            }
            State::Leader(_) => None,
            _ if self.leader.is_some() => Some(self.unavailable("this node does not lead")),
            _ => Some(self.unavailable("no leader is known")),
        }
    }

    /// Responds to the client of an applied entry, if it is waiting at this node.
    pub(super) fn answer_proposal(
        &mut self,
        index: Index,
        term: Term,
        outcome: Result<Reply, Failure>,
        cx: &mut Cx,
    ) {
        let key = self.rules.proposal_key(index, term);
        if let Some(proposal) = self.requests.proposals.remove(&key)
            && self.rules.may_answer(CommandStage::Applied)
        {
            self.answer_write(proposal.id, index, outcome, cx);
        }
    }

    fn answer_write(&mut self, id: RequestId, index: Index, outcome: Result<Reply, Failure>, cx: &mut Cx) {
        if outcome.is_ok() {
            cx.trace(Trace::Acked { id, index });
        }
        self.answer_client(id, outcome, cx);
    }

    /// Ends pending requests on stepping down. Proposals are indeterminate, because a later leader may commit them.
    pub(super) fn give_up_leading(&mut self, leader: Leader, cx: &mut Cx) {
        let loss = self.rules.answer_on_step_down();
        let term = self.term;
        let mine = |key: &(Index, Term)| key.1 <= term;
        let keys: Vec<_> = self.requests.proposals.keys().copied().filter(mine).collect();
        for key in keys {
            if let Some(proposal) = self.requests.proposals.remove(&key) {
                let failure = match loss {
                    Loss::Unknown => Failure::unknown("the leader stepped down"),
                    Loss::Refused => self.unavailable("the leader stepped down"),
                };
                self.answer_client(proposal.id, Err(failure), cx);
            }
        }
        if let Some(change) = leader.change {
            self.answer_change(change.id, Err(Failure::unknown("the leader stepped down")), cx);
        }
        if let Some(transfer) = leader.transfer {
            let done = transfer.sent.then(Reply::default);
            let refused = self.unavailable("the leader stepped down before it could hand over");
            self.answer_client(transfer.id, done.ok_or(refused), cx);
        }
    }

    /// Times out requests. Writes are indeterminate, and reads definitely fail.
    pub(super) fn expire_requests(&mut self, cx: &mut Cx) {
        let now = cx.now;
        let late = self
            .requests
            .proposals
            .iter()
            .filter(|(_, waits)| waits.deadline <= now);
        let late: Vec<_> = late.map(|(key, proposal)| (*key, proposal.id)).collect();
        for (key, id) in late {
            self.requests.proposals.remove(&key);
            self.answer_client(id, Err(Failure::unknown("it was not committed in time")), cx);
        }
        let late = self
            .requests
            .reads
            .iter()
            .filter(|(_, waits)| waits.deadline <= now);
        let late: Vec<_> = late.map(|(ticket, read)| (*ticket, read.id)).collect();
        for (ticket, id) in late {
            self.requests.reads.remove(&ticket);
            self.answer_client(
                id,
                Err(self.unavailable("the read was not confirmed in time")),
                cx,
            );
        }
        self.ask_overdue(cx);
        self.expire_change(cx);
        if !self.requests.proposals.is_empty() || !self.requests.reads.is_empty() || self.has_change() {
            self.arm_sweep(cx);
        }
    }

    /// Responds without waiting for an fsync: results depend only on committed entries, which are already durable.
    pub(super) fn answer_client(&self, id: RequestId, result: Result<Reply, Failure>, cx: &mut Cx) {
        let response = Response {
            node: self.me,
            term: self.term,
            position: 0,
            result,
            quorum: None,
        };
        cx.reply_now(id, response);
    }

    /// A definite failure: the request was not applied.
    pub(super) fn unavailable(&self, reason: &str) -> Failure {
        Failure::Unavailable {
            leader: self.leader.filter(|leader: &NodeId| *leader != self.me),
            reason: reason.into(),
        }
    }
}
