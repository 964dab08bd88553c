//! SWIM (Das, Gupta and Motivala, DSN 2002). A member that responds to neither direct nor indirect probes is suspected.
//! It is declared dead unless it refutes the suspicion in time with a higher incarnation.
//!
//! No majority is needed, so both sides of a partition declare each other dead. Unlike in the paper, dead members are
//! still probed and may refute, which lets the sides merge again.

use rand::Rng as _;

use super::marks::Place;
use super::types::{Message, Record, Timer, Trace, Update};
use super::{Cx, Gossip, choose_unvisited};
use crate::observation::Health;
use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

/// The maximum number of recent updates per message.
const MAX_PIGGYBACKED: usize = 64;

/// An update is sent this many times the logarithm of the cluster's size.
const RETRANSMISSIONS: u32 = 3;

/// The state of the SWIM detector.
#[derive(Clone, Debug, Default)]
pub(super) struct Swim {
    /// This node's incarnation.
    pub(super) incarnation: u32,
    /// Its record in the log, until that is durable.
    pub(super) unsynced: Option<Lsn>,
    /// The newest known incarnation of each member that has raised its own.
    incarnations: VecMap<NodeId, u32>,
    /// Members that this pass has not probed yet.
    pub(super) unprobed: Vec<NodeId>,
    /// This period's probe, until it is answered: the nonce, and the suspicion that follows otherwise.
    open: Option<(u64, Update)>,
    /// Members with an update to spread, and the number of times that it was sent.
    news: VecMap<NodeId, u32>,
}

impl Gossip {
    fn belief(&self, node: NodeId) -> Update {
        let incarnation = match node == self.me {
            true => self.swim.incarnation,
            false => self.swim.incarnations.get(&node).copied().unwrap_or(0),
        };
        Update {
            node,
            incarnation,
            health: self.health_of(node),
        }
    }

    pub(super) fn set_incarnation(&mut self, incarnation: u32, cx: &mut Cx) {
        self.records += 1;
        self.swim.incarnation = incarnation;
        self.swim.unsynced = Some(cx.append(Record::Incarnation(incarnation)));
        cx.trace(Trace::Incarnated { incarnation });
    }

    pub(super) fn probe_next(&mut self, cx: &mut Cx) {
        if let Some((_, suspicion)) = self.swim.open.take() {
            self.take_update(suspicion, cx);
        }
        let unrefuted = self.doubts.iter().filter(|(_, doubt)| {
            doubt.health == Health::Suspected && self.period - doubt.since >= self.timeout
        });
        for node in unrefuted.map(|(node, _)| *node).collect::<Vec<_>>() {
            self.take_update(
                Update {
                    health: Health::Failed,
                    ..self.belief(node)
                },
                cx,
            );
        }
        for node in self.next_doubted() {
            self.send_probe(node, 0, None, cx);
        }
        if let Some(node) = choose_unvisited(&mut self.swim.unprobed, &self.others, cx) {
            let nonce = cx.rng.next_u64();
            self.swim.open = Some((
                nonce,
                Update {
                    health: Health::Suspected,
                    ..self.belief(node)
                },
            ));
            self.send_probe(node, nonce, None, cx);
            cx.arm(Timer::Indirect, self.settings.ping / 3);
        }
    }

    pub(super) fn probe_indirectly(&mut self, cx: &mut Cx) {
        let Some((nonce, Update { node: target, .. })) = self.swim.open else {
            return;
        };
        let count = self.settings.indirect_probes;
        for helper in self
            .sample_peers(count + 1, cx)
            .into_iter()
            .filter(|node| *node != target)
            .take(count)
        {
            cx.send_now(helper, Message::ProbeFor { nonce, target });
        }
    }

    pub(super) fn send_probe(&mut self, to: NodeId, nonce: u64, origin: Option<NodeId>, cx: &mut Cx) {
        let (roster, updates) = (self.roster_hash, self.piggyback(to, cx));
        self.send_updates(
            to,
            Message::Probe {
                nonce,
                origin,
                roster,
                updates,
            },
            cx,
        );
    }

    pub(super) fn send_ack(&mut self, to: NodeId, nonce: u64, origin: Option<NodeId>, cx: &mut Cx) {
        let updates = self.piggyback(to, cx);
        self.send_updates(
            to,
            Message::Ack {
                nonce,
                origin,
                updates,
            },
            cx,
        );
    }

    /// Waits for an fsync only while a new incarnation is unsynced, since peers must not learn one that a crash could
    /// undo.
    fn send_updates(&self, to: NodeId, message: Message, cx: &mut Cx) {
        match self.swim.unsynced {
            Some(_) => cx.send(to, message),
            None => cx.send_now(to, message),
        }
    }

    pub(super) fn on_ack(&mut self, nonce: u64, origin: Option<NodeId>, cx: &mut Cx) {
        if let Some(origin) = origin {
            self.rules.reach(Place::Relayed as u8);
            self.send_ack(origin, nonce, None, cx);
        } else if self.swim.open.take_if(|(open, _)| *open == nonce).is_some() {
            cx.disarm(Timer::Indirect);
        }
    }

    /// The updates for one message: about sender and receiver, the least-sent recent updates, and random members in
    /// case an update was lost.
    fn piggyback(&mut self, to: NodeId, cx: &mut Cx) -> Vec<Update> {
        let mut nodes = vec![self.me, to];
        // Do not spend retransmissions on a member that is probably dead.
        if self.health_of(to) == Health::Alive {
            let mut news: Vec<_> = self.swim.news.iter_mut().collect();
            news.sort_by_key(|(_, sent)| **sent);
            for (node, sent) in news.into_iter().take(MAX_PIGGYBACKED) {
                *sent += 1;
                nodes.push(*node);
            }
            let limit = RETRANSMISSIONS * ((self.others.len() + 1).ilog2() + 1);
            self.swim.news.retain(|_, sent| *sent < limit);
            nodes.extend(self.sample_peers(self.settings.section, cx));
        }
        let beliefs = nodes.into_iter().map(|node| self.belief(node));
        beliefs
            .filter(|one| (one.incarnation, one.health) != (0, Health::Alive))
            .collect()
    }

    pub(super) fn take_update(&mut self, update: Update, cx: &mut Cx) {
        let Update {
            node,
            incarnation,
            health,
        } = update;
        let known = self.belief(node);
        // At equal incarnations, dead beats suspected beats alive.
        if (incarnation, health) <= (known.incarnation, known.health) {
            return;
        }
        if node == self.me && self.rules.refutes(incarnation, known.incarnation) {
            self.rules.reach(Place::Refuted as u8);
            self.set_incarnation(incarnation + 1, cx);
        } else if self.is_peer(node) {
            if incarnation > known.incarnation {
                self.swim.incarnations.insert(node, incarnation);
                cx.trace(Trace::Learned {
                    peer: node,
                    incarnation,
                });
                // A new incarnation restarts the suspicion timeout.
                self.doubts
                    .entry(node)
                    .and_modify(|doubt| doubt.since = self.period);
            }
            self.set_health(node, health, cx);
            self.swim.news.insert(node, 0);
        }
    }
}
