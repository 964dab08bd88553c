//! The parts that both failure detectors share: the protocol period and the suspected members.
//!
//! Timeouts are counted in periods, not read from the clock, so that a node that was paused does not suspect the others.

use std::time::Duration;

use super::marks::Place;
use super::settings::Detector;
use super::types::{Timer, Trace};
use super::{Cx, Gossip};
use crate::api::Value;
use crate::observation::Health;
use crate::replica::NodeId;

/// The maximum number of members with a `Suspicion` that are pinged per period, round robin.
pub(super) const DOUBTED_PER_PERIOD: usize = 8;

/// The evidence against a member. Healthy members have no such record, so a period's work does not grow with the cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Suspicion {
    pub(super) health: Health,
    /// The period in which `health` was set.
    pub(super) since: u64,
    /// The period of the oldest unanswered ping.
    pub(super) oldest_ping: Option<u64>,
    /// Who else suspects the member, sorted, and when each last said so.
    pub(super) reports: Vec<(NodeId, Duration)>,
}

impl Gossip {
    pub(super) fn begin_period(&mut self, cx: &mut Cx) {
        cx.arm(Timer::Ping, self.settings.ping);
        self.period += 1;
        self.doubts.retain(|_, doubt| {
            doubt.health != Health::Alive || doubt.oldest_ping.is_some() || !doubt.reports.is_empty()
        });
        match self.settings.detector {
            Detector::Majority => self.send_heartbeats(cx),
            Detector::Swim => self.probe_next(cx),
        }
        self.maintain_roster(cx);
    }

    /// The next members with a `Suspicion` to ping.
    pub(super) fn next_doubted(&mut self) -> Vec<NodeId> {
        let turn = self
            .doubts
            .range(self.next_doubt..)
            .chain(self.doubts.range(..self.next_doubt));
        let mut turn = turn.map(|(node, _)| *node);
        let doubted = turn.by_ref().take(DOUBTED_PER_PERIOD).collect();
        self.next_doubt = turn.next().unwrap_or(self.me);
        doubted
    }

    /// This node's opinion of a member.
    pub fn health_of(&self, node: NodeId) -> Health {
        self.doubts.get(&node).map_or(Health::Alive, |doubt| doubt.health)
    }

    pub(super) fn set_health(&mut self, peer: NodeId, health: Health, cx: &mut Cx) {
        if self.health_of(peer) == health {
            return;
        }
        let doubt = self.doubts.entry(peer).or_default();
        (doubt.health, doubt.since) = (health, self.period);
        let (place, trace) = match health {
            Health::Alive => (Place::TakenBack, Trace::TakenBack { peer }),
            Health::Suspected => (Place::Suspected, Trace::Suspected { peer }),
            Health::Failed => (Place::Failed, Trace::Believed { peer }),
        };
        self.rules.reach(place as u8);
        cx.trace(trace);
    }

    /// The members' list as clients read it: `[["alive", 1, 2], ["suspected"], ["failed", 3]]`.
    pub(super) fn list_members(&self) -> Value {
        let mut groups = ["alive", "suspected", "failed"].map(|name| vec![Value::Text(name.into())]);
        for node in self.roster.members() {
            groups[self.health_of(node) as usize].push(Value::Int(node.0.into()));
        }
        Vec::from(groups.map(Value::from)).into()
    }
}
