//! The normal case: pre-prepare, prepare and commit (Castro and Liskov 2002, §4.3). Reads are ordered like writes.

use super::crypto::{Digest, mac};
use super::marks::Place as Mark;
use super::slot::Slot;
use super::types::{Authenticated, Batch, Message, Record, Seq, Trace, View, Vote};
use super::{Cx, Pbft};
use crate::replica::{Lsn, NodeId};

/// A request that a replica has not executed yet.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub(super) request: Authenticated,
    /// The tick at which it first arrived.
    pub(super) arrived_at: u64,
    /// The tick at which its client sent it last.
    pub(super) heard_at: u64,
    /// Whether this replica has proposed it in this view.
    pub(super) proposed: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum VoteKind {
    Prepare,
    Commit,
}

impl Pbft {
    /// The slot of a sequence number between the water marks.
    pub(super) fn slot(&mut self, seq: Seq) -> Option<&mut Slot> {
        let in_window = seq > self.stable && seq - self.stable <= self.settings.window();
        in_window.then(|| self.slots.entry(seq).or_default())
    }

    /// Accepts a request only from its client. A Byzantine relay could corrupt the backups' MACs but not the primary's,
    /// and so get a correct primary replaced.
    pub(super) fn on_request(&mut self, from: NodeId, request: Authenticated, cx: &mut Cx) {
        if request.operation.client != from {
            return;
        }
        if self.replies.covers(&request.operation) {
            return self.send_reply(&request.operation, cx);
        }
        match self.find_pending(&request) {
            Some(index) => self.pending[index].heard_at = self.ticks,
            None => self.pending.push(PendingRequest {
                request,
                arrived_at: self.ticks,
                heard_at: self.ticks,
                proposed: false,
            }),
        }
        self.propose(cx);
    }

    pub(super) fn find_pending(&self, request: &Authenticated) -> Option<usize> {
        let digest = request.operation.digest();
        self.pending
            .iter()
            .position(|pending| pending.request.operation.digest() == digest)
    }

    /// Whether a request in a proposal is its client's: the client sent it here too, or its MAC is right.
    fn is_authentic(&self, request: &Authenticated) -> bool {
        let Authenticated { operation, macs } = request;
        let mut macs = self.nodes.iter().zip(macs.iter());
        self.find_pending(request).is_some()
            || macs.any(|(node, given)| {
                *node == self.me && *given == mac(operation.client, self.me, operation.digest())
            })
    }

    /// Proposes pending requests, if this replica is the primary.
    pub(super) fn propose(&mut self, cx: &mut Cx) {
        if !self.is_primary() {
            return;
        }
        // The last interval of the window is left free for backups whose checkpoint becomes stable a moment later.
        let high = self.stable + self.settings.window() - self.settings.checkpoint_every;
        self.assigned = self.assigned.max(self.executed);
        while self.assigned < high.min(self.executed + self.settings.pipeline) {
            let mut requests = Vec::new();
            for pending in self
                .pending
                .iter_mut()
                .filter(|pending| !pending.proposed)
                .take(self.settings.max_batch)
            {
                pending.proposed = true;
                requests.push(pending.request.clone());
            }
            if requests.is_empty() {
                return;
            }
            self.assigned += 1;
            let (view, seq, batch) = (self.view, self.assigned, Batch::new(requests));
            let digest = batch.digest();
            self.accept(Vote { view, seq, digest }, Some(batch.clone()), cx);
            self.broadcast(&Message::PrePrepare { view, seq, batch }, cx);
        }
    }

    pub(super) fn on_pre_prepare(&mut self, from: NodeId, view: View, seq: Seq, batch: Batch, cx: &mut Cx) {
        let primary = self.primary();
        if !self.active
            || view != self.view
            || !self.rules.may_propose(from == primary)
            || seq <= self.decision.end()
        {
            return;
        }
        let digest = batch.digest();
        let vote = Vote { view, seq, digest };
        let Some(slot) = self.slot(seq) else { return };
        let known = slot.proposal(view);
        if known != Some(vote) {
            if !self.rules.accepts_proposal(known.is_some()) {
                return self.rules.reach(Mark::SecondRefused as u8);
            }
            if !self
                .rules
                .accepts_requests(batch.iter().all(|request| self.is_authentic(request)))
            {
                return self.rules.reach(Mark::ForgedRequestRefused as u8);
            }
            self.accept(vote, Some(batch), cx);
            self.broadcast(&Message::Prepare(vote), cx);
            // The commits may have overtaken the batch.
            self.execute(cx);
        }
        self.on_prepare(primary, vote, cx);
    }

    /// Logs a proposal of this view as pre-prepared.
    pub(super) fn accept(&mut self, vote: Vote, batch: Option<Batch>, cx: &mut Cx) {
        let lsn = cx.append(Record::PrePrepared(vote, batch.clone()));
        self.unsynced.push_back((lsn, VoteKind::Prepare, vote));
        cx.trace(Trace::PrePrepared(vote));
        let slot = self.slots.entry(vote.seq).or_default();
        slot.accept(vote, batch);
        slot.accepted_at = self.ticks;
    }

    /// Counts this replica's own votes once they are durable.
    pub(super) fn count_own_votes(&mut self, durable: Lsn, cx: &mut Cx) {
        while let Some(&(lsn, phase, vote)) = self.unsynced.front()
            && lsn <= durable
        {
            self.unsynced.pop_front();
            match phase {
                VoteKind::Prepare => self.on_prepare(self.me, vote, cx),
                VoteKind::Commit => {
                    cx.trace(Trace::Prepared(vote));
                    self.on_commit(self.me, vote, cx);
                }
            }
        }
    }

    pub(super) fn on_prepare(&mut self, from: NodeId, vote: Vote, cx: &mut Cx) {
        let (view, needed) = (self.view, self.rules.prepare_quorum(self.quorum));
        let Some(slot) = self.slot(vote.seq).filter(|slot| slot.prepared != Some(vote)) else {
            return;
        };
        slot.prepares.add(from, vote);
        if slot.proposal(view) == Some(vote) && slot.prepares.count(vote) >= needed {
            slot.prepared = Some(vote);
            let lsn = cx.append(Record::Prepared(vote));
            self.unsynced.push_back((lsn, VoteKind::Commit, vote));
            self.broadcast(&Message::Commit(vote), cx);
        }
    }

    /// A quorum of commits proves its batch in any view, so a replica that has left the view alone still keeps up.
    pub(super) fn on_commit(&mut self, from: NodeId, vote: Vote, cx: &mut Cx) {
        let needed = self.rules.commit_quorum(self.quorum);
        let Some(slot) = self.slot(vote.seq).filter(|slot| slot.committed.is_none()) else {
            return;
        };
        slot.commits.add(from, vote);
        if slot.count_commits(vote) >= needed {
            self.commit(from, vote.seq, vote.digest, cx);
        }
    }

    pub(super) fn on_decided(&mut self, from: NodeId, decided: Vec<(Seq, Digest)>, cx: &mut Cx) {
        let needed = self.rules.weak_quorum(self.faulty);
        for entries in decided.chunk_by(|one, next| one == next) {
            let ((seq, digest), own) = (entries[0], self.rules.claims_of(entries.len()));
            let Some(slot) = self.slot(seq).filter(|slot| slot.committed.is_none()) else {
                continue;
            };
            slot.claims.insert(from, digest);
            if slot.claims.values().filter(|claim| **claim == digest).count() - 1 + own >= needed {
                self.rules.reach(Mark::LearnedFromOthers as u8);
                self.commit(from, seq, digest, cx);
            }
        }
    }

    /// Marks a batch as committed. If it is missing, `witness` is asked first; the next tick asks everybody.
    fn commit(&mut self, witness: NodeId, seq: Seq, digest: Digest, cx: &mut Cx) {
        let slot = self.slots.entry(seq).or_default();
        slot.committed = Some(digest);
        if slot.missing_digest().is_some() && witness != self.me {
            cx.send_now(witness, Message::FetchBatch { seq, digest });
        }
        self.execute(cx);
    }

    pub(super) fn on_fetch_batch(&self, from: NodeId, seq: Seq, digest: Digest, cx: &mut Cx) {
        if let Some(batch) = self.slots.get(&seq).and_then(|slot| slot.batch(digest)).cloned() {
            cx.send_now(from, Message::Batch { seq, batch });
        }
    }

    pub(super) fn on_batch(&mut self, seq: Seq, batch: Batch, cx: &mut Cx) {
        if let Some(slot) = self.slots.get_mut(&seq)
            && slot.missing_digest() == Some(batch.digest())
        {
            slot.store(batch);
            self.rules.reach(Mark::BatchFetched as u8);
            self.execute(cx);
        }
    }
}
