//! Heartbeats and retransmission: each replica reports its progress, and the others send what it has missed (Castro and
//! Liskov 2002, §5.2).

use std::sync::Arc;

use super::client::RESEND_TICKS;
use super::crypto::{Digest, Digested};
use super::types::{Checkpoint, Message, NewView, Progress, Seq, Timer, View, ViewChange};
use super::{Cx, Pbft};
use crate::node_map::NodeMap;
use crate::replica::NodeId;

/// Ticks of silence after which a node is out of reach.
const SILENT_TICKS: u64 = 4;

/// Ticks after which a request is dropped if its client has stopped resending it. The primary may never have received
/// it.
const ABANDONED_TICKS: u64 = 2 * RESEND_TICKS;

/// The latest messages from a node. Their number is bounded, however many a Byzantine node sends.
#[derive(Clone, Debug, Default)]
pub(super) struct Peer {
    pub(super) heard_at: Option<u64>,
    progress: Progress,
    /// The highest view that it has named.
    pub(super) view: View,
    pub(super) view_change: Option<Digested<ViewChange>>,
    /// Its message for this replica's view, if it has sent a later one since.
    pub(super) earlier_view_change: Option<Digested<ViewChange>>,
    /// The view-change message that it has from each node.
    pub(super) acks: NodeMap<Digest>,
    pub(super) new_view: Option<Arc<NewView>>,
    /// Its latest checkpoints, in order.
    pub(super) checkpoints: Vec<Checkpoint>,
    /// Ticks for which its client has waited in this view without being served.
    pub(super) waited_ticks: u64,
}

impl Peer {
    pub(super) fn view_change_for(&self, view: View) -> Option<&Digested<ViewChange>> {
        self.view_change
            .iter()
            .chain(&self.earlier_view_change)
            .find(|change| change.view == view)
    }
}

impl Pbft {
    pub(super) fn tick(&mut self, cx: &mut Cx) {
        cx.arm(Timer::Tick, self.settings.heartbeat);
        self.ticks += 1;
        self.resend_requests(cx);
        self.pending.retain(|pending| {
            self.ticks <= pending.heard_at + ABANDONED_TICKS
                && !self.replies.covers(&pending.request.operation)
        });
        self.send_status(cx);
        self.check_view_timeout(cx);
        if self.executed == self.executed_at_tick {
            self.fetch_batches(cx);
            self.fetch_state(cx);
        }
        self.executed_at_tick = self.executed;
    }

    pub(super) fn hears_quorum(&self) -> bool {
        let heard = self.peers.values().filter_map(|peer| peer.heard_at);
        heard.filter(|at| self.ticks <= at + SILENT_TICKS).count() + 1 >= self.quorum
    }

    pub(super) fn send_status(&self, cx: &mut Cx) {
        let progress = Progress {
            view: self.view,
            active: self.active,
            stable: self.stable,
            executed: self.executed,
        };
        self.broadcast(&Message::Status(progress), cx);
    }

    fn fetch_batches(&self, cx: &mut Cx) {
        for (&seq, slot) in self
            .slots
            .range(self.executed + 1..)
            .take(self.settings.resend_batches)
        {
            if let Some(digest) = slot.missing_digest() {
                self.broadcast(&Message::FetchBatch { seq, digest }, cx);
            }
        }
    }

    pub(super) fn on_status(&mut self, from: NodeId, progress: Progress, cx: &mut Cx) {
        let before = std::mem::replace(&mut self.peer(from).progress, progress);
        self.note_view(from, progress.view, cx);
        let next = progress.executed.saturating_add(1);
        if progress.view == self.view && !progress.active {
            self.resend_view_change(from, cx);
        } else if progress.view == self.view && progress == before {
            self.resend_votes(from, next, cx);
        }
        if progress.stable == before.stable {
            for (_, image) in self.images.range(progress.stable.saturating_add(1)..) {
                cx.send(from, Message::Checkpoint(image.checkpoint));
            }
        }
        // The commits for what was executed since the last tick may still be on their way.
        if progress.executed < self.executed_at_tick {
            let decided: Vec<_> = self
                .slots
                .range(next..)
                .filter_map(|(seq, slot)| Some((*seq, slot.committed?)))
                .collect();
            if !decided.is_empty() {
                cx.send_now(from, Message::Decided(decided));
            }
        }
    }

    fn resend_view_change(&mut self, to: NodeId, cx: &mut Cx) {
        if let Some(change) = self.peer(self.me).view_change.clone() {
            cx.send(to, Message::ViewChange(change));
            self.send_acks(to, cx);
        }
        if let Some(new_view) = self.new_view.clone().filter(|_| self.active) {
            cx.send(to, Message::NewView(new_view));
        }
    }

    fn resend_votes(&self, to: NodeId, first: Seq, cx: &mut Cx) {
        let view = self.view;
        for (&seq, slot) in self.slots.range(first..).take(self.settings.resend_batches) {
            let Some(vote) = slot.proposal(view).filter(|_| slot.accepted_at < self.ticks) else {
                continue;
            };
            let proposed = self.is_primary() && seq > self.decision.end();
            match slot.batch(vote.digest).filter(|_| proposed).cloned() {
                Some(batch) => cx.send(to, Message::PrePrepare { view, seq, batch }),
                None => cx.send(to, Message::Prepare(vote)),
            }
            if slot.prepared == Some(vote) {
                cx.send(to, Message::Commit(vote));
            }
        }
    }
}
