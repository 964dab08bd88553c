//! The learner: learns chosen values, executes them in order, and catches up (Paxos Made Simple §2.3, §3).

use std::time::Duration;

use super::config::Config;
use super::marks::Place;
use super::rules::Rules;
use super::types::{Decree, Message, Slot, Timer, Trace, Value};
use super::{Cx, Paxos, State};
use crate::api::Request;
use crate::atomicity::Atomicity;
use crate::machine::Conduct;
use crate::paxos::Ballot;
use crate::replica::NodeId;
use crate::snapshot_transfer::{Chunk, ChunkResult, IncomingSnapshot};

/// The maximum number of slots processed for one commit notice.
const MAX_NOTICED: Slot = 1_000;

/// The number of unanswered fetches after which another peer is tried. This one may lack the slots or be down.
const MAX_TRIES: u32 = 3;

/// An open request for missing decrees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PendingFetch {
    from: NodeId,
    /// When to retry.
    due: Duration,
    /// The number of unanswered attempts.
    tries: u32,
}

struct ApplyContext<'a>(&'a Rules);

impl Conduct for ApplyContext<'_> {
    fn was_applied(&self, last: Option<u64>, sequence: u64) -> bool {
        self.0.was_applied(last, sequence)
    }

    fn atomicity(&self) -> Atomicity {
        self.0.atomicity()
    }

    fn answers_duplicate(&self) {
        self.0.reach(Place::DuplicateAnswered as u8);
    }
}

fn request(value: &Value) -> Option<&Request> {
    match &***value {
        Decree::Command { request, .. } => Some(request),
        Decree::Noop | Decree::Config { .. } => None,
    }
}

impl Paxos {
    /// Records a chosen value.
    pub(super) fn learn(&mut self, slot: Slot, value: Value, cx: &mut Cx) {
        if slot <= self.executed() || self.chosen.contains_key(&slot) {
            return;
        }
        cx.trace(Trace::Learned {
            slot,
            value: value.digest(),
        });
        self.chosen.insert(slot, value);
    }

    /// Handles a notice that all slots up to `commit` are chosen. Values accepted in the notice's ballot are the chosen
    /// ones; the others must be fetched.
    pub(super) fn on_notice(&mut self, from: NodeId, ballot: Ballot, commit: Slot, cx: &mut Cx) {
        let executed = self.executed();
        if commit <= executed {
            return;
        }
        let mut known = Vec::new();
        let mut missing = false;
        let slots = executed + 1..=commit.min(executed + MAX_NOTICED);
        // Both maps hold most of these slots, so iterating is faster than a lookup per slot.
        let mut chosen = self.chosen.range(slots.clone()).map(|(slot, _)| *slot).peekable();
        let mut accepted = self.accepted.range(slots.clone()).peekable();
        for slot in slots {
            let vote = accepted.next_if(|(at, _)| **at == slot);
            if chosen.next_if_eq(&slot).is_some() {
                continue;
            }
            match vote.map(|(_, vote)| vote) {
                Some(vote) if self.rules.own_vote_is_chosen(vote.ballot, ballot) => {
                    self.rules.reach(Place::NoticeTrusted as u8);
                    known.push((slot, vote.value.clone()));
                }
                Some(_) => {
                    self.rules.reach(Place::NoticeDistrusted as u8);
                    missing = true;
                }
                None => missing = true,
            }
        }
        for (slot, value) in known {
            self.learn(slot, value, cx);
        }
        self.known_chosen = self.known_chosen.max(commit);
        if missing {
            self.fetch_from(from, cx);
        }
    }

    /// Executes what is chosen, in order.
    pub(super) fn execute(&mut self, cx: &mut Cx) {
        while let Some((slot, value)) = self.chosen.range(self.executed() + 1..).next() {
            let (slot, value) = (*slot, value.clone());
            if !self.rules.may_execute(slot, self.executed()) {
                self.rules.reach(Place::ExecutionWaits as u8);
                break;
            }
            let conduct = ApplyContext(&self.rules);
            let capacity = self.settings.session_capacity;
            let done = self
                .machine
                .apply(slot, request(&value), capacity, cx.wall, &conduct);
            cx.trace(Trace::Executed {
                slot,
                value: value.digest(),
                hash: self.machine.hash(),
                effect: done.effect,
            });
            if let Decree::Config { config, follows } = &**value
                && *follows == self.configs.latest().0
            {
                let effective = self.rules.effective_at(slot, self.settings.alpha);
                cx.trace(Trace::ConfigExecuted {
                    slot,
                    effective,
                    voters: config.voters.clone(),
                });
                self.forget_promises_of_other_disks(config);
                self.configs.push(effective, config.clone());
                self.confirm_anew();
            }
            self.close(slot, &value, cx);
            self.answer_proposal(slot, &value, done.outcome, cx);
            self.reads_ready = true;
        }
        self.snapshot_when_due(cx);
        self.configs.trim(self.executed());
    }

    /// Closes an executed slot. If a higher ballot chose a different value, the leader steps down: otherwise its next
    /// commit notice would make acceptors of its own proposal learn the wrong value.
    fn close(&mut self, slot: Slot, value: &Value, cx: &mut Cx) {
        if let State::Leader(leader) = &mut self.state
            && let Some(open) = leader.open.remove(&slot)
            && open.value != *value
        {
            self.step_down(cx);
        }
    }

    /// A node that comes back with another disk has not promised anything yet.
    pub(super) fn forget_promises_of_other_disks(&mut self, next: &Config) {
        let known = &self.configs.latest().1.disks;
        let changed = next
            .disks
            .iter()
            .filter(|(node, disk)| known.get(node) != Some(disk));
        // Keep the leader's own promise, which is on its current disk and would never be requested again.
        let mine = (self.me, self.identity.disk);
        let changed: Vec<NodeId> = changed
            .filter(|(node, disk)| (**node, **disk) != mine)
            .map(|(node, _)| *node)
            .collect();
        if let State::Leader(leader) = &mut self.state {
            for node in changed {
                leader.reports.from.remove(&node);
            }
        }
    }

    /// Requests missing decrees, unless a recent request is pending.
    pub(super) fn fetch_from(&mut self, from: NodeId, cx: &mut Cx) {
        if self.fetching.is_none_or(|fetching| fetching.due <= cx.now) {
            self.request_decrees(from, 0, cx);
        }
    }

    fn request_decrees(&mut self, from: NodeId, tries: u32, cx: &mut Cx) {
        if from == self.me {
            return;
        }
        self.fetching = Some(PendingFetch {
            from,
            due: cx.now + self.settings.heartbeat,
            tries,
        });
        let snapshot = self
            .incoming
            .as_ref()
            .map(|incoming| (*incoming.label(), incoming.next_offset()));
        let message = Message::Fetch {
            from: self.executed() + 1,
            snapshot,
        };
        cx.send_now(from, message);
        cx.arm(Timer::Fetch, self.settings.heartbeat);
    }

    /// Retries a fetch with the leader if that is another node. Otherwise tries the peers in turn, since few may have
    /// the trimmed slots.
    pub(super) fn fetch_again(&mut self, cx: &mut Cx) {
        let Some(PendingFetch { from, tries, .. }) = self.fetching.take() else {
            return;
        };
        if self.known_chosen <= self.executed() {
            return;
        }
        match self.leader.filter(|leader| *leader != self.me) {
            Some(leader) => self.request_decrees(leader, 0, cx),
            None if tries + 1 < MAX_TRIES => self.request_decrees(from, tries + 1, cx),
            None => self.request_decrees(self.next_peer(from), 0, cx),
        }
    }

    /// The next peer after `node` in round-robin order.
    fn next_peer(&self, node: NodeId) -> NodeId {
        let count = self.nodes.len();
        let index = self.nodes.iter().position(|one| *one == node).unwrap_or(0);
        let following = (1..=count).map(|step| self.nodes[(index + step) % count]);
        following.into_iter().find(|one| *one != self.me).unwrap_or(node)
    }

    pub(super) fn on_fetch(&mut self, from: NodeId, first: Slot, snapshot: Option<(Slot, u64)>, cx: &mut Cx) {
        if first > self.executed() {
            return;
        }
        if first > self.trimmed {
            let known = self
                .chosen
                .range(first..=self.executed())
                .take(self.settings.max_batch);
            let values: Vec<Value> = known.map(|(_, value)| value.clone()).collect();
            cx.send_now(from, Message::Decided { first, values });
            return;
        }
        let Some(image) = &self.image else {
            return;
        };
        let wanted = snapshot
            .filter(|(last, _)| *last == image.last)
            .map_or(0, |(_, offset)| offset);
        let Chunk { offset, data, done } = Chunk::of(&image.bytes, wanted, self.settings.chunk_bytes);
        let message = Message::Snapshot {
            last: image.last,
            offset,
            data,
            done,
        };
        cx.send_now(from, message);
    }

    pub(super) fn on_decided(&mut self, from: NodeId, first: Slot, values: Vec<Value>, cx: &mut Cx) {
        let before = self.executed();
        for (slot, value) in (first..).zip(values) {
            self.learn(slot, value, cx);
        }
        self.execute(cx);
        // Fetch more only after progress; otherwise every duplicate response would start another chain of requests.
        if self.executed() > before {
            self.fetching = None;
            if self.known_chosen > self.executed() {
                self.request_decrees(from, 0, cx);
            }
        }
    }

    pub(super) fn on_snapshot(&mut self, from: NodeId, last: Slot, chunk: &Chunk, cx: &mut Cx) {
        if last <= self.executed() {
            self.incoming = None;
            return;
        }
        let wanted = |incoming: &Option<IncomingSnapshot<Slot>>| {
            incoming.as_ref().map_or(0, IncomingSnapshot::next_offset)
        };
        let before = wanted(&self.incoming);
        match IncomingSnapshot::add_chunk(&mut self.incoming, from, last, chunk) {
            ChunkResult::Whole(bytes) => {
                self.install_snapshot(last, bytes, cx);
                self.fetching = None;
                if self.known_chosen > self.executed() {
                    self.request_decrees(from, 0, cx);
                }
            }
            // As in `on_decided`, fetch more only after progress.
            ChunkResult::Wanted(wanted) if wanted > before => self.request_decrees(from, 0, cx),
            ChunkResult::Wanted(_) => {}
        }
    }
}
