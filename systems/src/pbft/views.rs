//! View changes (Castro and Liskov 2002, §4.5).
//!
//! Without signatures, a backup cannot verify a view-change message that the primary forwards. Replicas therefore
//! acknowledge the view-change messages that they receive, and the primary uses only those that a quorum has. For each
//! of these, f + 1 correct replicas can then vouch to a backup that received a different message or none.

use std::sync::Arc;

use super::crypto::{Digest, Digested};
use super::decision::{Decision, decide};
use super::marks::Place as Mark;
use super::status::Peer;
use super::types::{Checkpoint, Message, NULL_BATCH, NewView, Record, Trace, View, ViewChange, Vote};
use super::{Cx, Pbft};
use crate::replica::NodeId;

/// The maximum number of times that the timeout doubles.
const MAX_DOUBLINGS: u32 = 16;

impl Pbft {
    /// The timeout in ticks. It doubles only every f + 1 failed views, since f consecutive primaries may be Byzantine.
    pub(super) fn timeout_ticks(&self) -> u64 {
        let doublings = self.failed_views / (self.faulty as u32 + 1);
        self.settings.view_timeout_ticks() << doublings.min(MAX_DOUBLINGS)
    }

    /// Counts a tick against the primary, and leaves the view if a client or the view change has waited too long.
    pub(super) fn check_view_timeout(&mut self, cx: &mut Cx) {
        // No other primary could do better, and a replica that leaves alone cannot vote until the others follow.
        if !self.hears_quorum() {
            return;
        }
        let mut waited = 0;
        if self.active {
            for client in self.nodes.clone().iter() {
                if self
                    .pending
                    .iter()
                    .any(|pending| pending.request.operation.client == *client)
                {
                    let peer = self.peer(*client);
                    peer.waited_ticks += 1;
                    waited = waited.max(peer.waited_ticks);
                }
            }
        } else if self.peers.values().filter(|peer| peer.view >= self.view).count() >= self.quorum {
            self.view_change_ticks += 1;
            waited = self.view_change_ticks;
        }
        if waited > self.timeout_ticks() {
            self.start_view_change(self.view + 1, cx);
        }
    }

    /// Notes that a node has reached a view, and moves to the latest view that f + 1 nodes have reached.
    pub(super) fn note_view(&mut self, node: NodeId, view: View, cx: &mut Cx) {
        let peer = self.peer(node);
        if view <= peer.view {
            return;
        }
        peer.view = view;
        let views = || self.peers.values().map(|peer| peer.view);
        let reached = views()
            .filter(|view| views().filter(|other| other >= view).count() > self.faulty)
            .max();
        if let Some(view) = reached.filter(|view| *view > self.view) {
            self.rules.reach(Mark::Joined as u8);
            self.start_view_change(view, cx);
        }
    }

    fn start_view_change(&mut self, view: View, cx: &mut Cx) {
        let initial = (self.stable == 0).then(Checkpoint::default);
        let held = self.images.values().map(|image| image.checkpoint);
        let prepared = self.slots.values().filter_map(|slot| slot.prepared);
        let change = Digested::new(ViewChange {
            view,
            stable: self.stable,
            checkpoints: initial.into_iter().chain(held).collect(),
            prepared: prepared
                .filter(|vote| self.rules.reports_prepared(vote.view, view))
                .collect(),
            pre_prepared: self
                .slots
                .values()
                .flat_map(|slot| &slot.pre_prepared)
                .copied()
                .collect(),
        });
        cx.append(Record::ViewChange(change.clone()));
        cx.trace(Trace::LeftView { for_view: view });
        self.broadcast(&Message::ViewChange(change.clone()), cx);
        self.set_view_change(change);
        self.failed_views += 1;
        self.send_acks(self.primary(), cx);
        self.try_enter_view(cx);
    }

    pub(super) fn set_view_change(&mut self, change: Digested<ViewChange>) {
        (self.view, self.active, self.view_change_ticks) = (change.view, false, 0);
        let own = self.peer(self.me);
        own.view = change.view;
        own.view_change = Some(change);
    }

    pub(super) fn on_view_change(&mut self, from: NodeId, change: Digested<ViewChange>, cx: &mut Cx) {
        let view = change.view;
        let known = &mut self.peer(from).view_change;
        if known.as_ref().is_some_and(|known| known.view >= view) {
            return;
        }
        // Keep the message for this view: this replica may have to vouch for it, even if a Byzantine sender supersedes
        // it.
        let earlier = known.replace(change);
        if let Some(earlier) = earlier.filter(|earlier| earlier.view == self.view) {
            self.peer(from).earlier_view_change = Some(earlier);
        }
        if view == self.view && !self.active {
            self.send_acks(self.primary(), cx);
            self.try_enter_view(cx);
        }
        self.note_view(from, view, cx);
    }

    /// The view-change messages for this view that came straight from their senders.
    fn view_changes(&self) -> impl Iterator<Item = (NodeId, &Digested<ViewChange>)> {
        self.peers
            .iter()
            .filter_map(|(node, peer)| Some((node, peer.view_change_for(self.view)?)))
    }

    pub(super) fn send_acks(&self, to: NodeId, cx: &mut Cx) {
        if to != self.me {
            let acks = self.view_changes().map(|(node, change)| (node, change.digest()));
            cx.send(to, Message::ViewChangeAck(acks.collect()));
        }
    }

    pub(super) fn on_view_change_ack(&mut self, from: NodeId, acks: Vec<(NodeId, Digest)>, cx: &mut Cx) {
        let mut changed = false;
        for (node, digest) in acks {
            changed |=
                self.nodes.contains(&node) && self.peer(from).acks.insert(node, digest) != Some(digest);
        }
        if changed {
            self.try_enter_view(cx);
        }
    }

    pub(super) fn on_new_view(&mut self, from: NodeId, new_view: Arc<NewView>, cx: &mut Cx) {
        let view = new_view.view;
        if view >= self.view {
            self.peer(from).new_view = Some(new_view);
            self.note_view(from, view, cx);
            self.try_enter_view(cx);
        }
    }

    /// The number of other nodes that say that `sender` sent this view-change message.
    fn count_vouchers(&self, sender: NodeId, change: &Digested<ViewChange>) -> usize {
        let vouches = |peer: &&Peer| {
            let mut certified = peer.new_view.iter().flat_map(|new_view| &new_view.changes);
            peer.acks.get(sender) == Some(&change.digest())
                || certified.any(|(node, other)| *node == sender && other == change)
        };
        self.peers.values().filter(vouches).count()
    }

    fn try_enter_view(&mut self, cx: &mut Cx) {
        if self.active {
            return;
        }
        let leads = self.primary() == self.me;
        let certificate = if leads {
            self.assemble_certificate()
        } else {
            self.verified_certificate()
        };
        let Some(new_view) = certificate else { return };
        if !self.set_new_view(&new_view) {
            return self.rules.reach(Mark::ViewUndecided as u8);
        }
        cx.append(Record::NewView(new_view.clone()));
        cx.trace(Trace::EnteredView {
            view: self.view,
            primary: self.primary(),
        });
        if leads {
            self.broadcast(&Message::NewView(new_view), cx);
        }
        self.pending
            .iter_mut()
            .for_each(|pending| pending.proposed = false);
        self.peers.values_mut().for_each(|peer| peer.waited_ticks = 0);
        self.accept_decision(cx);
        self.propose(cx);
    }

    fn assemble_certificate(&self) -> Option<Arc<NewView>> {
        let changes: Vec<_> = self
            .view_changes()
            .filter(|(node, change)| self.count_vouchers(*node, change) + 1 >= self.quorum)
            .map(|(node, change)| (node, change.clone()))
            .collect();
        let view = self.view;
        (changes.len() >= self.quorum).then(|| Arc::new(NewView { view, changes }))
    }

    /// A certificate with which f + 1 nodes have entered this view, or the primary's if all its messages are authentic.
    fn verified_certificate(&self) -> Option<Arc<NewView>> {
        let offers = || {
            self.peers
                .values()
                .filter_map(|peer| peer.new_view.as_ref())
                .filter(|offer| offer.view == self.view)
        };
        if let Some(offer) =
            offers().find(|offer| offers().filter(|other| other == offer).count() > self.faulty)
        {
            return Some(offer.clone());
        }
        let offer = self
            .peers
            .get(self.primary())?
            .new_view
            .as_ref()
            .filter(|offer| offer.view == self.view)?;
        let distinct = offer.changes.is_sorted_by(|(one, _), (next, _)| one < next);
        let authentic = offer.changes.iter().all(|(node, change)| {
            let received = self
                .peers
                .get(*node)
                .and_then(|peer| peer.view_change_for(self.view));
            change.view == self.view
                && (received == Some(change) || self.count_vouchers(*node, change) > self.faulty)
        });
        if self.rules.accepts_certificate(distinct && authentic) {
            return Some(offer.clone());
        }
        self.rules.reach(Mark::ViewUnproven as u8);
        None
    }

    /// Makes a view the active one. False if its certificate allows no decision.
    pub(super) fn set_new_view(&mut self, new_view: &Arc<NewView>) -> bool {
        let changes: Vec<&ViewChange> = new_view.changes.iter().map(|(_, change)| &**change).collect();
        let Some(decision) = decide(&changes, self.quorum, self.faulty, self.settings.window()) else {
            return false;
        };
        (self.view, self.active, self.assigned) = (new_view.view, true, decision.end());
        (self.new_view, self.decision) = (Some(new_view.clone()), decision);
        true
    }

    /// Pre-prepares the batches that the view begins with, as far as they lie between the water marks. The rest follows when
    /// those move, or after a crash that cut this short.
    pub(super) fn accept_decision(&mut self, cx: &mut Cx) {
        if !self.active || self.decision.end() <= self.stable {
            return;
        }
        let (view, Decision { checkpoint, digests }) = (self.view, self.decision.clone());
        for (seq, digest) in (checkpoint.seq + 1..).zip(digests) {
            if self.slot(seq).is_some_and(|slot| slot.proposal(view).is_none()) {
                let is_null = digest == NULL_BATCH.digest();
                self.rules.reach(if is_null {
                    Mark::GapFilled
                } else {
                    Mark::CarriedOver
                } as u8);
                let vote = Vote { view, seq, digest };
                self.accept(vote, None, cx);
                self.broadcast(&Message::Prepare(vote), cx);
            }
        }
    }
}
