//! Failure detection as in Redis Cluster. A member that does not respond in time is *suspected* (PFAIL), and is
//! *failed* (FAIL) once a majority of all members suspects it. The minority side of a partition therefore never
//! declares the majority dead.
//!
//! Redis collects the reports by having every node ping every other node twice per timeout (`ping-all=on`). To keep
//! traffic constant, a node here pings the members that others suspect, and sends its own suspicions to the
//! lowest-numbered member that it trusts.

use std::time::Duration;

use super::detect::Suspicion;
use super::types::{Message, Trace};
use super::{Cx, Gossip};
use crate::observation::Health;
use crate::replica::NodeId;

/// The size of the random sample from which the member with the oldest pong is pinged.
const SAMPLE: usize = 5;

/// How long a failure report is valid, in node timeouts.
const VALID_FOR: u32 = 2;

/// How long a failed member stays failed even if it responds, in node timeouts.
const UNDO_AFTER: u64 = 2;

impl Gossip {
    fn is_silent(&self, doubt: &Suspicion) -> bool {
        doubt
            .oldest_ping
            .is_some_and(|asked| self.period - asked >= self.timeout)
    }

    fn suspects(&self) -> impl Iterator<Item = NodeId> {
        self.doubts
            .iter()
            .filter(|(_, doubt)| self.is_silent(doubt))
            .map(|(node, _)| *node)
    }

    pub(super) fn send_heartbeats(&mut self, cx: &mut Cx) {
        let doubted: Vec<NodeId> = self.doubts.keys().copied().collect();
        let silent = self.suspects().count();
        for node in doubted {
            if self.health_of(node) == Health::Alive && self.is_silent(&self.doubts[&node]) {
                self.set_health(node, Health::Suspected, cx);
            }
            self.count_reports(node, silent, cx);
        }
        let last_pong = |node: &NodeId| self.last_pongs[usize::from(node.0)];
        let trusted = |node: &NodeId| self.health_of(*node) == Health::Alive;
        // A silent member always has the oldest pong, and would keep the others from being pinged.
        let sample = self
            .sample_peers(SAMPLE, cx)
            .into_iter()
            .filter(|node| !self.doubts.contains_key(node));
        let mut targets = Vec::from_iter(sample.min_by_key(last_pong));
        if self.settings.ping_all {
            targets.extend(
                self.others
                    .iter()
                    .filter(|node| self.period - last_pong(node) >= self.timeout / 2),
            );
        }
        if self
            .doubts
            .values()
            .any(|doubt| doubt.health == Health::Suspected)
        {
            targets.extend(
                self.others
                    .iter()
                    .copied()
                    .find(trusted)
                    .filter(|lowest| *lowest < self.me),
            );
        }
        targets.sort_unstable();
        targets.dedup();
        for node in self.next_doubted() {
            if !targets.contains(&node) {
                self.send_ping(node, Vec::new(), cx);
            }
        }
        for node in targets {
            let about = self.gossip_section(cx);
            self.send_ping(node, about, cx);
        }
    }

    fn send_ping(&mut self, node: NodeId, about: Vec<(NodeId, Health)>, cx: &mut Cx) {
        self.doubts
            .entry(node)
            .or_default()
            .oldest_ping
            .get_or_insert(self.period);
        cx.send_now(
            node,
            Message::Ping {
                roster: self.roster_hash,
                about,
            },
        );
    }

    /// Some random members and all suspects. A failed member that answers again is reported as alive.
    fn gossip_section(&self, cx: &mut Cx) -> Vec<(NodeId, Health)> {
        let tenth = if self.settings.ping_all {
            self.others.len() / 10
        } else {
            0
        };
        let mut nodes = self.sample_peers(self.settings.section.max(tenth), cx);
        let suspects = self.suspects().count() as u64;
        if suspects > 0 && self.rules.names_suspects() {
            nodes.extend(self.suspects());
            nodes.sort_unstable();
            nodes.dedup();
        }
        let seen = |node| match self.doubts.get(&node) {
            Some(doubt) if self.is_silent(doubt) => (node, doubt.health),
            _ => (node, Health::Alive),
        };
        let about: Vec<_> = nodes.into_iter().map(seen).collect();
        if suspects > 0 {
            let named = about
                .iter()
                .filter(|(_, health)| *health != Health::Alive)
                .count() as u64;
            cx.trace(Trace::Reported { suspects, named });
        }
        about
    }

    pub(super) fn on_ping(&mut self, from: NodeId, about: Vec<(NodeId, Health)>, cx: &mut Cx) {
        // A ping without a gossip section is only a liveness check.
        let answer = if about.is_empty() {
            Vec::new()
        } else {
            self.gossip_section(cx)
        };
        self.take_reports(from, about, cx);
        cx.send_now(from, Message::Pong { about: answer });
    }

    pub(super) fn on_pong(&mut self, from: NodeId, about: Vec<(NodeId, Health)>, cx: &mut Cx) {
        if let Some(doubt) = self.doubts.get_mut(&from) {
            self.last_pongs[usize::from(from.0)] = self.period;
            doubt.oldest_ping = None;
            if doubt.health != Health::Failed || self.period - doubt.since >= UNDO_AFTER * self.timeout {
                self.set_health(from, Health::Alive, cx);
            }
        }
        self.take_reports(from, about, cx);
    }

    fn take_reports(&mut self, reporter: NodeId, about: Vec<(NodeId, Health)>, cx: &mut Cx) {
        for (node, health) in about {
            if !self.is_peer(node) || (health == Health::Alive && !self.doubts.contains_key(&node)) {
                continue;
            }
            let doubt = self.doubts.entry(node).or_default();
            match (
                health,
                doubt.reports.binary_search_by_key(&reporter, |report| report.0),
            ) {
                // A withdrawn report is as good as an expired one.
                (Health::Alive, Ok(at)) if !self.rules.is_valid(Duration::MAX, Duration::ZERO) => {
                    doubt.reports.remove(at);
                }
                (Health::Alive, _) => {}
                (_, Ok(at)) if !self.rules.counts_again(true) => doubt.reports[at].1 = cx.now,
                (_, Ok(at) | Err(at)) => doubt.reports.insert(at, (reporter, cx.now)),
            }
            // This node missed the broadcast.
            if health == Health::Failed && doubt.health == Health::Suspected {
                self.set_health(node, Health::Failed, cx);
            }
        }
    }

    /// Drops expired reports on a member, and declares it failed if a quorum remains. `silent` is the number of members
    /// that this node cannot reach.
    fn count_reports(&mut self, node: NodeId, silent: usize, cx: &mut Cx) {
        let window = VALID_FOR * self.settings.node_timeout.max(self.settings.ping);
        let (now, members) = (cx.now, self.others.len() + 1);
        let Some(doubt) = self.doubts.get_mut(&node) else {
            return;
        };
        doubt.reports.retain(|(by, at)| {
            self.roster.is_member(*by) && self.rules.is_valid(now.saturating_sub(*at), window)
        });
        let suspected = doubt.health == Health::Suspected;
        let reports = doubt.reports.len() + usize::from(suspected);
        let quorum = self.rules.quorum(members, members - silent);
        if doubt.health == Health::Failed || !self.rules.has_failed(suspected, reports, quorum) {
            return;
        }
        let recent = doubt
            .reports
            .iter()
            .filter(|(_, at)| now.saturating_sub(*at) <= window);
        let mut reporters: Vec<NodeId> = recent
            .map(|(by, _)| *by)
            .chain(suspected.then_some(self.me))
            .collect();
        reporters.dedup();
        let mut told = 0;
        if self.rules.broadcasts_failure() {
            for other in self.others.iter().filter(|other| **other != node) {
                cx.send_now(*other, Message::Failed { node });
                told += 1;
            }
        }
        cx.trace(Trace::Failed {
            peer: node,
            suspected,
            reporters,
            members: members as u64,
            told,
        });
        self.set_health(node, Health::Failed, cx);
    }
}
