//! The coordinator, which collects votes and decides.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;

use super::requests::unavailable;
use super::settings::Scheme;
use super::types::{DecisionReason, Message, Record, Refusal, Steps, Trace, Tx};
use super::{Commit, Cx};
use crate::api::{Failure, MicroOp, Reply, Value};
use crate::replica::{NodeId, RequestId};
use crate::skeleton::rules::Gate;
use crate::vec_map::VecMap;

/// A transaction that a client requests.
#[derive(Clone, Debug)]
pub(super) struct TransactionRequest {
    pub(super) id: RequestId,
    pub(super) parts: Arc<[MicroOp]>,
    /// The number of this attempt, from 1.
    pub(super) attempt: u64,
}

/// A transaction that is not decided.
#[derive(Clone, Debug)]
pub(super) struct OpenTransaction {
    pub(super) request: TransactionRequest,
    /// Each participant, with its vote if it has voted.
    votes: VecMap<NodeId, Option<Vote>>,
    /// The participants, each with the micro-operations that an abort must repeat.
    pub(super) branches: Steps,
    /// The deadline for votes. In 3PC, `None` once all have voted yes.
    pub(super) due: Option<Duration>,
    /// The number of vote timeouts so far.
    late: u32,
}

/// A participant's vote.
#[derive(Clone, Debug)]
enum Vote {
    Yes(Vec<Value>),
    No(Refusal),
}

impl Commit {
    /// The owner of a row, chosen by the numeric suffix of its key. Keys without one belong to the first participant.
    pub(super) fn owner_of(&self, key: &str) -> NodeId {
        let name = key.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let number: usize = key[name.len()..].parse().unwrap_or(0);
        self.participants[number % self.participants.len()]
    }

    /// Groups micro-operations by participant, in order of first occurrence.
    pub(super) fn steps_by_participant(&self, parts: &[MicroOp]) -> Steps {
        let mut steps: Steps = Vec::new();
        for part in parts {
            let owner = self.owner_of(part.key());
            match steps.iter_mut().find(|(node, _)| *node == owner) {
                Some((_, parts)) => parts.push(part.clone()),
                None => steps.push((owner, vec![part.clone()])),
            }
        }
        steps
    }

    /// Begins a transaction, in a saga with its first step, otherwise by asking all participants to vote. `last` is the
    /// attempt before, if there was one.
    pub(super) fn begin_transaction(&mut self, asked: TransactionRequest, last: Option<Tx>, cx: &mut Cx) {
        self.number += 1;
        let fresh = Tx {
            life: self.state.life,
            number: self.number,
            node: 0,
        };
        let tx = last.map_or(fresh, |last| self.rules.name_of_retry(last, fresh));
        let steps = self.steps_by_participant(&asked.parts);
        let participants: Vec<NodeId> = steps.iter().map(|(node, _)| *node).collect();
        cx.trace(Trace::Began {
            tx,
            participants: participants.clone(),
        });
        if self.settings.scheme == Scheme::Saga && !asked.only_reads() {
            return self.begin_saga(tx, asked, steps, cx);
        }
        // A TCC cancel repeats the operations, because the service may never have received the try.
        let remind = self.settings.scheme == Scheme::Tcc;
        let reminder = |(node, parts): &(NodeId, Vec<MicroOp>)| {
            let parts = if remind { parts.clone() } else { Vec::new() };
            (*node, parts)
        };
        let branches: Steps = steps.iter().map(reminder).collect();
        if !self.settings.presumes_abort() {
            let branches = branches.clone();
            self.write(Record::Begun { tx, branches }, cx);
        }
        let open = OpenTransaction {
            request: asked,
            votes: participants.iter().map(|node| (*node, None)).collect(),
            branches,
            due: Some(cx.now + self.settings.vote_timeout),
            late: 0,
        };
        self.open.insert(tx, open);
        for (node, parts) in steps {
            self.ask_for_vote(node, tx, parts, &participants, cx);
        }
    }

    pub(super) fn ask_for_vote(
        &self,
        node: NodeId,
        tx: Tx,
        parts: Vec<MicroOp>,
        participants: &[NodeId],
        cx: &mut Cx,
    ) {
        let message = Message::Prepare {
            tx,
            floor: if self.has_broker() {
                // Producers assign their own event IDs, so the broker knows no floor.
                Tx::default()
            } else {
                self.first_unfinished()
            },
            parts,
            participants: participants.to_vec(),
        };
        cx.send(node, message);
    }

    /// The floor: all earlier transactions have finished.
    fn first_unfinished(&self) -> Tx {
        let firsts = [
            self.open.keys().next(),
            self.announcements.keys().next(),
            self.state.log.keys().next(),
            self.state.sagas.keys().next(),
        ];
        firsts.into_iter().flatten().min().copied().unwrap_or_default()
    }

    pub(super) fn on_yes(&mut self, from: NodeId, tx: Tx, read: Vec<Value>, cx: &mut Cx) {
        if self.runs.contains_key(&tx) {
            return self.step_done(from, tx, cx);
        }
        if self.vote(from, tx, Vote::Yes(read)) {
            cx.trace(Trace::VoteCounted {
                tx,
                participant: from,
            });
            self.count_votes(tx, cx);
        }
    }

    pub(super) fn on_no(&mut self, from: NodeId, tx: Tx, why: Refusal, cx: &mut Cx) {
        if self.runs.contains_key(&tx) {
            return self.step_refused(from, tx, why, cx);
        }
        if self.vote(from, tx, Vote::No(why)) {
            self.count_votes(tx, cx);
        }
    }

    /// Records a vote. Returns whether it is the participant's first.
    fn vote(&mut self, from: NodeId, tx: Tx, vote: Vote) -> bool {
        let open = self.open.get_mut(&tx);
        match open.and_then(|open| open.votes.get_mut(&from)) {
            Some(place @ None) => {
                *place = Some(vote);
                true
            }
            _ => false,
        }
    }

    /// Decides the transaction if the votes so far determine the outcome.
    fn count_votes(&mut self, tx: Tx, cx: &mut Cx) {
        let Some(open) = self.open.get_mut(&tx).filter(|open| open.due.is_some()) else {
            return;
        };
        let refused = open.votes.iter().find_map(|(node, vote)| match vote {
            Some(Vote::No(why)) => Some(DecisionReason::Refused(*node, *why)),
            _ => None,
        });
        let count = |yes: bool| {
            let votes = open.votes.values().flatten();
            votes.filter(|vote| matches!(vote, Vote::Yes(_)) == yes).count()
        };
        match self.rules.verdict(count(true), count(false), open.votes.len()) {
            Some(true) if self.settings.scheme == Scheme::ThreePhase => {
                open.due = None;
                self.pre_commit(tx, cx);
            }
            // The read is a consistent snapshot only if no producer accepted orders meanwhile.
            Some(true) if self.has_broker() && !self.books_hold(cx.now) => {
                self.decide(tx, false, DecisionReason::Silence, cx);
            }
            Some(true) => self.decide(tx, true, DecisionReason::AllAgreed, cx),
            Some(false) => self.decide(tx, false, refused.unwrap_or(DecisionReason::Silence), cx),
            None => {}
        }
    }

    /// Handles the transactions whose votes have timed out.
    pub(super) fn handle_vote_timeouts(&mut self, cx: &mut Cx) {
        let late =
            |(tx, open): (&Tx, &OpenTransaction)| open.due.is_some_and(|due| due <= cx.now).then_some(*tx);
        let late: Vec<Tx> = self.open.iter().filter_map(late).collect();
        for tx in late {
            let timeout = self.settings.vote_timeout;
            let Some(open) = self.open.get_mut(&tx) else {
                continue;
            };
            open.late += 1;
            open.due = Some(cx.now + timeout);
            if self.rules.silence_agrees() {
                self.decide(tx, true, DecisionReason::Silence, cx);
            } else if self.rules.timeout_decides(open.late) {
                self.decide(tx, false, DecisionReason::Silence, cx);
            } else {
                let branches = open.branches.clone();
                self.send_decision(tx, false, &branches, Gate::Open, cx);
            }
        }
    }

    /// Makes a decision and announces it once it is durable. A presumed abort needs no log record.
    pub(super) fn decide(&mut self, tx: Tx, commit: bool, because: DecisionReason, cx: &mut Cx) {
        let open = self.open.remove(&tx);
        self.doubts.remove(&tx);
        let branches = match (&open, self.state.log.get(&tx)) {
            (Some(open), _) => open.branches.clone(),
            (None, Some(logged)) if logged.commit.is_none() => logged.branches.clone(),
            _ => return,
        };
        cx.trace(Trace::Decided { tx, commit, because });
        let gate = if commit || !self.settings.presumes_abort() {
            self.log_decision(tx, commit, &branches, cx);
            self.rules.decision_gate()
        } else {
            // No record is written, but the transaction's ID must be durable, or the next incarnation would reuse it.
            Gate::Durable
        };
        self.send_decision(tx, commit, &branches, gate, cx);
        if !commit {
            // A producer may have reopened its books, so a retry needs a new round.
            self.open_books(cx);
        }
        match open.map(|open| self.conclude_transaction(open, commit, because)) {
            Some(Ok((id, result))) if gate == Gate::Durable => self.answer_client(id, result, cx),
            Some(Ok((id, result))) => self.answer_now(id, result, cx),
            Some(Err(asked)) => self.schedule_retry(tx, asked, cx),
            None => {}
        }
    }

    /// The client's response, or `Err` with the request if it should be retried.
    fn conclude_transaction(
        &self,
        open: OpenTransaction,
        commit: bool,
        because: DecisionReason,
    ) -> Result<(RequestId, Result<Reply, Failure>), TransactionRequest> {
        let id = open.request.id;
        if commit {
            return Ok((id, Ok(self.read(open))));
        }
        match refusal(because) {
            Some(failure) => Ok((id, Err(failure))),
            None if open.request.attempt < self.settings.attempts => Err(open.request),
            None => Ok((id, Err(unavailable(None, describe_transient_failure(because))))),
        }
    }

    /// Assembles the read results from the votes, in the order of the micro-operations.
    fn read(&self, open: OpenTransaction) -> Reply {
        let mut read: VecMap<NodeId, _> = VecMap::new();
        for (node, vote) in open.votes {
            if let Some(Vote::Yes(values)) = vote {
                read.insert(node, values.into_iter());
            }
        }
        let parts = open.request.parts.iter().map(|part| {
            let values = read.get_mut(&self.owner_of(part.key()));
            values.and_then(Iterator::next).unwrap_or_default()
        });
        Reply {
            value: parts.collect::<Vec<Value>>().into(),
            version: 0,
        }
    }

    /// Schedules a retry after a random delay.
    fn schedule_retry(&mut self, tx: Tx, asked: TransactionRequest, cx: &mut Cx) {
        let longest = self.settings.retry.as_micros() as u64;
        let pause = Duration::from_micros(cx.rng.random_range(0..=longest));
        let attempt = asked.attempt + 1;
        self.later
            .push((cx.now + pause, tx, TransactionRequest { attempt, ..asked }));
    }

    /// Starts the retries that are due.
    pub(super) fn start_due_retries(&mut self, cx: &mut Cx) {
        let due = |(at, ..): &(Duration, Tx, TransactionRequest)| *at <= cx.now;
        let (due, later): (Vec<_>, Vec<_>) = std::mem::take(&mut self.later).into_iter().partition(due);
        self.later = later;
        for (_, last, asked) in due {
            if self.settings.isolates() {
                self.begin_transaction(asked, Some(last), cx);
            } else {
                self.enqueue_request(asked, cx);
            }
        }
    }
}

/// The failure to return if a retry cannot help.
pub(super) fn refusal(because: DecisionReason) -> Option<Failure> {
    match because {
        DecisionReason::Refused(_, Refusal::Overdrawn) => Some(Failure::Precondition {
            observed: Value::Nil,
            version: 0,
        }),
        DecisionReason::Refused(_, Refusal::Invalid) => Some(Failure::Invalid {
            reason: "a row cannot be changed like this".to_owned(),
        }),
        _ => None,
    }
}

/// Describes a transient cause of an abort.
pub(super) fn describe_transient_failure(because: DecisionReason) -> &'static str {
    match because {
        DecisionReason::Refused(..) => "another transaction has one of the rows in use",
        _ => "a participant did not answer in time",
    }
}
