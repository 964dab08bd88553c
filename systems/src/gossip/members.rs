//! Membership: MEET admits a node, FORGET removes one, and gossip spreads both.
//!
//! Only a node itself raises its admission number, when it receives a MEET. FORGET blacklists the known admission
//! number, so stale gossip cannot bring the node back but a later MEET always can.

use std::time::Duration;

use rand::{Rng as _, RngExt as _};
use serde::{Deserialize, Serialize};

use super::marks::Place;
use super::types::{Message, Record, Trace};
use super::{Cx, Gossip, invalid};
use crate::api::{Failure, Reconfigure, Reply};
use crate::digest::digest;
use crate::observation::Health;
use crate::replica::{Cluster, NodeId, RequestId};

/// A node's entry in a roster. The greater one is newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Admission {
    /// The number of times that the node was admitted by MEET.
    pub number: u32,
    /// Whether it was forgotten since.
    pub forgotten: bool,
}

/// A claim to the cluster's one slot: an advisory ownership that moves when its holder fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlotClaim {
    /// The configuration epoch.
    pub epoch: u64,
    /// The owner.
    pub node: NodeId,
}

/// The nodes that a node knows of, and who owns the slot.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Roster {
    /// Indexed by node number; `None` for an unknown node.
    pub(super) admissions: Vec<Option<Admission>>,
    pub(super) owner: SlotClaim,
}

impl Roster {
    /// The roster at first boot. A node that is no member knows only itself.
    pub(super) fn initial(cluster: &Cluster, me: NodeId) -> Self {
        let last = cluster.nodes.iter().copied().fold(me, NodeId::max);
        let mut admissions = vec![None; usize::from(last.0) + 1];
        let forgotten = !cluster.members.contains(&me);
        let known = if forgotten { &[me][..] } else { &cluster.members };
        for node in known {
            admissions[usize::from(node.0)] = Some(Admission { number: 0, forgotten });
        }
        let node = cluster.members.first().copied().unwrap_or(me);
        Roster {
            admissions,
            owner: SlotClaim { epoch: 0, node },
        }
    }

    pub(super) fn get(&self, node: NodeId) -> Option<Admission> {
        *self.admissions.get(usize::from(node.0))?
    }

    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.get(node).is_some_and(|admission| !admission.forgotten)
    }

    pub(super) fn known(&self) -> impl Iterator<Item = (NodeId, Admission)> {
        let numbered = (0..=u16::MAX).zip(&self.admissions);
        numbered.filter_map(|(node, admission)| Some((NodeId(node), (*admission)?)))
    }

    pub(super) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.known()
            .filter(|(_, admission)| !admission.forgotten)
            .map(|(node, _)| node)
    }

    /// A number that grows with every change of the members.
    pub(super) fn version(&self) -> u64 {
        self.known()
            .map(|(_, one)| 2 * u64::from(one.number) + u64::from(one.forgotten))
            .sum()
    }
}

/// A MEET request that awaits its response.
#[derive(Clone, Debug)]
pub(super) struct PendingMeet {
    id: RequestId,
    node: NodeId,
    deadline: Duration,
}

impl Gossip {
    pub(super) fn reconfigure(&mut self, id: RequestId, change: Reconfigure, cx: &mut Cx) {
        let exists = |node: NodeId| (1..self.roster.admissions.len()).contains(&usize::from(node.0));
        let result = match change {
            Reconfigure::Join(node) | Reconfigure::Leave(node) if !exists(node) => {
                invalid(&format!("there is no node {node}"))
            }
            Reconfigure::Join(node) if node == self.me => {
                self.admit_self(cx);
                Ok(Reply::default())
            }
            Reconfigure::Join(node) => {
                let deadline = cx.now + self.settings.node_timeout;
                return self.meet(PendingMeet { id, node, deadline }, cx);
            }
            Reconfigure::Leave(node) => {
                if let Some(known) = self.roster.get(node).filter(|known| !known.forgotten) {
                    self.rules.reach(Place::MemberForgotten as u8);
                    self.add_to_roster(
                        node,
                        Admission {
                            forgotten: true,
                            ..known
                        },
                        cx,
                    );
                    self.store_roster(cx);
                }
                Ok(Reply::default())
            }
            Reconfigure::Learn(_) | Reconfigure::Replace { .. } => {
                invalid("gossip knows only join and leave")
            }
        };
        cx.reply(id, self.build_response(result));
    }

    fn meet(&mut self, meeting: PendingMeet, cx: &mut Cx) {
        let (nonce, roster) = (cx.rng.next_u64(), Box::new(self.roster.clone()));
        cx.send(meeting.node, Message::Meet { nonce, roster });
        self.meetings.insert(nonce, meeting);
    }

    fn admit_self(&mut self, cx: &mut Cx) {
        self.rules.reach(Place::Met as u8);
        let number = self
            .roster
            .get(self.me)
            .unwrap_or_default()
            .number
            .saturating_add(1);
        self.add_to_roster(
            self.me,
            Admission {
                number,
                forgotten: false,
            },
            cx,
        );
        self.store_roster(cx);
    }

    pub(super) fn on_meet(&mut self, from: NodeId, nonce: u64, theirs: &Roster, cx: &mut Cx) {
        // A late copy names an old admission, and must not undo a FORGET that came after it.
        let number = |roster: &Roster| roster.get(self.me).unwrap_or_default().number;
        let admitted = number(theirs) == number(&self.roster);
        self.merge_roster(theirs, true, cx);
        if admitted {
            self.admit_self(cx);
        }
        let roster = Box::new(self.roster.clone());
        cx.send(
            from,
            Message::Met {
                nonce,
                admitted,
                roster,
            },
        );
    }

    pub(super) fn on_met(&mut self, nonce: u64, admitted: bool, theirs: &Roster, cx: &mut Cx) {
        let Some(meeting) = self.meetings.remove(&nonce) else {
            return;
        };
        self.merge_roster(theirs, true, cx);
        if admitted {
            cx.reply(meeting.id, self.build_response(Ok(Reply::default())));
        } else {
            self.meet(meeting, cx);
        }
    }

    /// Starts an exchange of rosters if the hash in a heartbeat differs from this node's.
    pub(super) fn compare_roster(&self, peer: NodeId, hash: u64, cx: &mut Cx) {
        if hash != self.roster_hash {
            self.send_roster(peer, true, cx);
        }
    }

    fn send_roster(&self, peer: NodeId, pull: bool, cx: &mut Cx) {
        let roster = Box::new(self.roster.clone());
        cx.send(peer, Message::Members { roster, pull });
    }

    pub(super) fn on_members(&mut self, from: NodeId, theirs: &Roster, pull: bool, cx: &mut Cx) {
        self.merge_roster(theirs, false, cx);
        if pull && *theirs != self.roster {
            self.send_roster(from, false, cx);
        }
    }

    fn merge_roster(&mut self, theirs: &Roster, by_meet: bool, cx: &mut Cx) {
        let mut changed = false;
        for (node, admission) in theirs.known() {
            let mine = self.roster.get(node);
            if mine != Some(admission) && self.rules.takes_admission(admission, mine, by_meet) {
                self.add_to_roster(node, admission, cx);
                changed = true;
            }
        }
        if theirs.owner != self.roster.owner && self.rules.takes_claim(theirs.owner, self.roster.owner) {
            self.roster.owner = theirs.owner;
            changed = true;
        }
        if changed {
            self.store_roster(cx);
        }
    }

    fn add_to_roster(&mut self, peer: NodeId, admission: Admission, cx: &mut Cx) {
        if let Some(listed) = self.roster.admissions.get_mut(usize::from(peer.0)) {
            *listed = Some(admission);
            cx.trace(Trace::Listed { peer, admission });
        }
    }

    fn store_roster(&mut self, cx: &mut Cx) {
        self.records += 1;
        cx.append(Record::Roster(self.roster.clone()));
        self.apply_roster(cx);
    }

    /// Updates everything that is derived from the roster. A forgotten node has no peers.
    pub(super) fn apply_roster(&mut self, cx: &mut Cx) {
        self.roster_hash = digest(&self.roster);
        let others: Vec<NodeId> = self.roster.members().filter(|node| self.is_peer(*node)).collect();
        if others == self.others {
            return;
        }
        self.others = others;
        self.next_rumour_peers.clear();
        self.swim.unprobed.clear();
        let gone: Vec<NodeId> = self
            .doubts
            .keys()
            .copied()
            .filter(|node| !self.is_peer(*node))
            .collect();
        for node in gone {
            self.set_health(node, Health::Alive, cx);
            self.doubts.remove(&node);
        }
    }

    /// Whether this node and another one are both members.
    pub(super) fn is_peer(&self, node: NodeId) -> bool {
        node != self.me && self.roster.is_member(node) && self.roster.is_member(self.me)
    }

    /// Once a period: expires meetings, informs forgotten nodes, and takes over the slot of an owner that is gone.
    pub(super) fn maintain_roster(&mut self, cx: &mut Cx) {
        for (nonce, meeting) in std::mem::take(&mut self.meetings) {
            if meeting.deadline > cx.now {
                self.meetings.insert(nonce, meeting);
            } else {
                let failure = Failure::unknown(&format!("{} did not answer", meeting.node));
                cx.reply_now(meeting.id, self.build_response(Err(failure)));
            }
        }
        // Forgotten nodes get no heartbeats; without this, two nodes that forgot each other would never find out.
        let drawn = NodeId(cx.rng.random_range(1..self.roster.admissions.len()) as u16);
        if drawn != self.me && !self.is_peer(drawn) && self.roster.get(drawn).is_some() {
            self.send_roster(drawn, true, cx);
        }
        let owner = self.roster.owner;
        let vacant = !self.roster.is_member(owner.node) || self.health_of(owner.node) == Health::Failed;
        if vacant && self.roster.is_member(self.me) {
            let epoch = owner.epoch.saturating_add(1);
            self.roster.owner = SlotClaim { epoch, node: self.me };
            cx.trace(Trace::Claimed { epoch });
            self.store_roster(cx);
        }
    }
}
