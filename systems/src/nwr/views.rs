//! Membership views and view changes.

use std::collections::BTreeSet;

use super::identity::Registration;
use super::marks::Place;
use super::types::{Disk, Epoch, Message, Record, RingView, Ticket, Trace};
use super::{Cx, Nwr};
use crate::api::{Failure, Reconfigure, Reply, Response};
use crate::replica::{NodeId, RequestId};
use crate::vec_map::VecMap;

/// The state of ring changes, both on the steward (the node that orders them) and on nodes that request them.
#[derive(Clone, Debug, Default)]
pub(super) struct Steward {
    /// The nodes that have fetched their data or, once the view is settled, that have acknowledged it.
    synced: BTreeSet<NodeId>,
    /// Who asked for the change under way: node and ticket.
    requester: BTreeSet<(NodeId, Ticket)>,
    /// Clients of this node that wait for a change.
    waiting: VecMap<Ticket, (RequestId, Reconfigure, std::time::Duration)>,
}

/// Keys whose placement is traced with every view.
const SAMPLE: [&str; 24] = [
    "k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7", "k8", "k9", "k10", "k11", "k12", "k13", "k14", "k15",
    "a", "b", "c", "d", "e", "f", "g", "h",
];

pub(super) fn sample_keys() -> &'static [&'static str] {
    &SAMPLE
}

impl Nwr {
    /// The node that orders changes.
    fn steward(&self) -> NodeId {
        self.nodes.first().copied().unwrap_or(self.me)
    }

    fn is_steward(&self) -> bool {
        self.steward() == self.me
    }

    /// Whether the current view restores this node's lost data.
    pub(super) fn is_renewed(&self) -> bool {
        self.is_to_renew(&self.view)
    }

    pub(super) fn is_to_renew(&self, view: &RingView) -> bool {
        let named = view.renewed.contains(&self.me);
        self.rules.is_renewed(named, self.identity.ready)
    }

    /// Whether something is under way that needs the change timer.
    pub(super) fn has_change(&self) -> bool {
        self.is_registering()
            || self.view.before.is_some()
            || self.pulls.is_some()
            || !self.steward.waiting.is_empty()
    }

    pub(super) fn reconfigure(&mut self, id: RequestId, change: Reconfigure, cx: &mut Cx) {
        if let Err(reason) = self.members_after(change) {
            return self.refuse_request(id, &reason, cx);
        }
        let ticket = self.next_ticket();
        let deadline = cx.now + CHANGE_LIMIT;
        self.steward.waiting.insert(ticket, (id, change, deadline));
        let steward = self.steward();
        self.send_now(steward, Message::Change { ticket, change }, cx);
    }

    /// The members after a change of its view.
    fn members_after(&self, change: Reconfigure) -> Result<Vec<NodeId>, String> {
        let mut members: BTreeSet<NodeId> = self.view.members.iter().copied().collect();
        match change {
            Reconfigure::Join(node) => drop(members.insert(node)),
            Reconfigure::Leave(node) => drop(members.remove(&node)),
            Reconfigure::Replace { leaves, joins } => {
                members.remove(&leaves);
                members.insert(joins);
            }
            Reconfigure::Learn(_) => return Err("nodes hold keys, or they do not".to_owned()),
        }
        if let Some(stranger) = members.iter().find(|member| !self.nodes.contains(member)) {
            return Err(format!("there is no node {stranger}"));
        }
        let n = self.settings.n;
        if members.len() < n {
            return Err(format!("{n} replicas of each key need as many nodes"));
        }
        Ok(members.into_iter().collect())
    }

    pub(super) fn on_change(&mut self, from: NodeId, ticket: Ticket, change: Reconfigure, cx: &mut Cx) {
        if !self.is_steward() || !self.knows_the_view() {
            return;
        }
        let members = match self.members_after(change) {
            Ok(members) => members,
            Err(reason) => {
                let refused = Some(reason);
                return self.send_now(from, Message::Changed { ticket, refused }, cx);
            }
        };
        let same = members == self.view.members;
        match self.view.before {
            None if same => self.send(
                from,
                Message::Changed {
                    ticket,
                    refused: None,
                },
                cx,
            ),
            None => {
                self.steward.requester.insert((from, ticket));
                self.start_change(members, Vec::new(), cx);
            }
            Some(_) if same => drop(self.steward.requester.insert((from, ticket))),
            // The requester will retry.
            Some(_) => self.rules.reach(Place::ChangeWaits as u8),
        }
    }

    pub(super) fn on_changed(&mut self, ticket: Ticket, refused: Option<String>, cx: &mut Cx) {
        let Some((id, ..)) = self.steward.waiting.remove(&ticket) else {
            return;
        };
        match refused {
            Some(reason) => self.refuse_request(id, &reason, cx),
            None => cx.reply(
                id,
                Response {
                    node: self.me,
                    term: 0,
                    position: 0,
                    result: Ok(Reply::default()),
                    quorum: None,
                },
            ),
        }
    }

    /// Starts a ring change that restores a member's lost data.
    pub(super) fn on_renew(&mut self, from: NodeId, _: Disk, cx: &mut Cx) {
        let member = self.view.members.contains(&from);
        if self.is_steward() && self.knows_the_view() && self.view.before.is_none() && member {
            let members = self.view.members.clone();
            self.start_change(members, vec![from], cx);
        }
    }

    fn start_change(&mut self, members: Vec<NodeId>, renewed: Vec<NodeId>, cx: &mut Cx) {
        // If the steward lost its disk, skip the epochs of its earlier views, which may still be in flight.
        let forgotten = if renewed.contains(&self.me) {
            EPOCHS_UNDER_WAY
        } else {
            0
        };
        let view = RingView {
            epoch: self.view.epoch + forgotten + 1,
            before: Some(self.view.members.clone()),
            settled: false,
            members,
            renewed,
        };
        self.on_view(view, cx);
        self.finish_change(cx);
        self.spread_view(cx);
    }

    fn spread_view(&mut self, cx: &mut Cx) {
        for node in self.others() {
            let view = self.view.clone();
            self.send(node, Message::View(view), cx);
        }
    }

    pub(super) fn on_synced(&mut self, from: NodeId, epoch: Epoch, cx: &mut Cx) {
        if self.is_steward() && epoch == self.view.epoch && self.view.before.is_some() {
            self.steward.synced.insert(from);
            self.finish_change(cx);
        }
    }

    /// Advances a change. Reads move to the new ring once every member has its data. The old ring is dropped once its
    /// members that are unaware of this are too few for a read quorum.
    fn finish_change(&mut self, cx: &mut Cx) {
        let Some(before) = &self.view.before else {
            return;
        };
        let knows = |node: &NodeId| self.steward.synced.contains(node);
        let settled = self.view.settled;
        let may = if settled {
            before.iter().filter(|node| !knows(node)).count() < self.settings.r
        } else {
            self.rules.may_finish_change(self.view.members.iter().all(knows))
        };
        if !may {
            return;
        }
        let view = RingView {
            epoch: self.view.epoch + 1,
            members: self.view.members.clone(),
            before: (!settled).then(|| before.clone()),
            settled: !settled,
            renewed: Vec::new(),
        };
        self.on_view(view, cx);
        self.spread_view(cx);
        if !settled {
            return;
        }
        for (node, ticket) in std::mem::take(&mut self.steward.requester) {
            self.send(
                node,
                Message::Changed {
                    ticket,
                    refused: None,
                },
                cx,
            );
        }
    }

    /// Adopts a view if it is newer.
    pub(super) fn on_view(&mut self, view: RingView, cx: &mut Cx) {
        if view.epoch <= self.view.epoch {
            return;
        }
        self.append(Record::View(view.clone()), cx);
        let joins = view
            .before
            .as_ref()
            .is_some_and(|before| !before.contains(&self.me));
        self.old_ring = view.before.is_some().then(|| self.ring.clone());
        if let (Some(old), Some(before)) = (&mut self.old_ring, &view.before) {
            old.become_of(before, &self.rules);
        }
        self.ring.become_of(&view.members, &self.rules);
        self.view = view;
        match (&self.view.before, self.view.settled) {
            (Some(_), false) => self.rules.reach(Place::ChangeBegun as u8),
            (Some(_), true) => {}
            (None, _) => self.rules.reach(Place::ChangeEnded as u8),
        }
        self.steward.synced.clear();
        self.pulls = None;
        self.doubts.clear();
        self.place_keys();
        self.trace_view(cx);
        if !self.view.settled {
            self.keep_own();
        }
        let changes = self.view.before.is_some();
        if changes && (self.view.settled || self.view.members.contains(&self.me)) {
            self.begin_pulling(joins, cx);
        }
        self.restart_operations(cx);
    }

    pub(super) fn trace_view(&self, cx: &mut Cx) {
        cx.trace(Trace::Adopted {
            view: self.view.clone(),
            sample: SAMPLE.iter().map(|key| self.replicas(key)).collect(),
        });
    }

    /// Retries registration and ring changes.
    pub(super) fn on_change_timer(&mut self, cx: &mut Cx) {
        if self.is_registering() {
            self.request_registration(cx);
        }
        let amnesiac = self.registration.amnesiac;
        if amnesiac && self.view.before.is_none() {
            let (steward, disk) = (self.steward(), self.identity.disk);
            if self.view.members.contains(&self.me) {
                self.send(steward, Message::Renew { disk }, cx);
            }
        }
        if self.is_steward() && self.view.before.is_some() {
            self.spread_view(cx);
        } else if self.view.before.is_some() {
            // The view that ends the change may have been lost.
            let (steward, mine) = (self.steward(), self.view.clone());
            self.send(steward, Message::View(mine), cx);
        }
        self.continue_pulling(cx);
        let steward = self.steward();
        let waiting = self.steward.waiting.clone();
        for (ticket, (id, change, deadline)) in waiting {
            if deadline <= cx.now {
                self.steward.waiting.remove(&ticket);
                let reason = "the change was not carried out in time".to_owned();
                self.fail(id, Failure::Indefinite { reason }, cx);
            } else {
                self.send_now(steward, Message::Change { ticket, change }, cx);
            }
        }
    }

    /// Records that this node has fetched all its data for the view.
    pub(super) fn caught_up(&mut self, cx: &mut Cx) {
        let epoch = self.view.epoch;
        if self.synced < epoch {
            self.synced = epoch;
            self.append(Record::Synced(epoch), cx);
            cx.trace(Trace::CaughtUp { epoch });
        }
        if !self.identity.ready && self.is_renewed() {
            self.become_ready(cx);
            self.registration = Registration::default();
        }
        self.acknowledge_view(cx);
    }

    /// Acknowledges the current view to the steward.
    pub(super) fn acknowledge_view(&mut self, cx: &mut Cx) {
        if !self.is_known() {
            return;
        }
        let (steward, epoch) = (self.steward(), self.view.epoch);
        self.send(steward, Message::Synced { epoch }, cx);
    }
}

/// The timeout of a change request. The change may still take effect afterwards.
const CHANGE_LIMIT: std::time::Duration = std::time::Duration::from_secs(10);

/// An upper bound on the number of epochs that the steward can have created but not yet delivered.
const EPOCHS_UNDER_WAY: Epoch = 1_000;
