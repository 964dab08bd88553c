//! Membership changes and leadership transfers, requested through the cluster's own API.
//!
//! A node that left rejoins when its fault is healed. Sometimes it replaces another node, which then joins after it, so
//! that two voters change at once. Some requests go to a stale leader, whose new entries will be truncated later.

use std::collections::BTreeMap;

use perjury_nemesis::{Node, ResolvedFault};
use perjury_runner::{FaultEffect, Phase};
use perjury_systems::api::{Command, Failure, Reconfigure, Request, Response};
use perjury_systems::replica::{NodeId, Replica};

use super::faults::plural;
use super::{ADMIN_TICKETS, Alarm, Environment};
use crate::world::{MILLISECOND, draw_below, draw_exponential};

/// The timeout of a membership change, including its retries.
const CHANGE_TIMEOUT: u64 = 5_000 * MILLISECOND;

const RETRY_PAUSE: u64 = 100 * MILLISECOND;

/// The interval between checks for missing members after the heal.
const REPAIR_INTERVAL: u64 = 500 * MILLISECOND;

/// The time after which an unanswered attempt is retried.
const ATTEMPT_TIMEOUT: u64 = 2_500 * MILLISECOND;

/// The percentage of joins that replace another node.
const REPLACE_PERCENT: u64 = 35;

/// The percentage of removed nodes that become learners.
const LEARN_PERCENT: u64 = 40;

/// The percentage of requests that go to any claimed leader.
const ANY_CLAIMANT_PERCENT: u64 = 30;

/// The addition or removal of one node.
#[derive(Clone, Copy, Debug)]
struct MembershipChange {
    fault: u32,
    node: Node,
    joins: bool,
    /// The voter that the joining node replaces.
    replaces: Option<Node>,
}

/// The changes under way.
#[derive(Debug, Default)]
pub(super) struct PendingChanges {
    next: u64,
    changes: BTreeMap<u64, MembershipChange>,
    /// The round-robin target while there is no leader.
    next_to_ask: u16,
}

impl<R: Replica> Environment<R> {
    pub(super) fn begin_leave(&mut self, fault: u32) {
        self.begin_change(fault, false);
    }

    pub(super) fn begin_join(&mut self, fault: u32) {
        self.begin_change(fault, true);
    }

    /// Adds or removes the fault's nodes, one at a time.
    fn begin_change(&mut self, fault: u32, joins: bool) {
        self.admins.changes.retain(|_, change| change.fault != fault);
        if joins
            && let Some(active) = self.active.get_mut(&fault)
            && let ResolvedFault::Leave { nodes } = &active.fault
        {
            // A removal that timed out may still have taken effect, so every node rejoins.
            let missing: Vec<Node> = nodes
                .iter()
                .filter(|node| !active.outside.contains(node))
                .copied()
                .collect();
            active.outside.extend(missing);
        }
        let at = self.world.now() + self.network_profile.scale_time(CHANGE_TIMEOUT);
        self.world.set_alarm(
            at,
            Alarm::GiveUp {
                fault,
                healing: joins,
            },
        );
        self.next_change(fault, joins);
    }

    fn next_change(&mut self, fault: u32, joins: bool) {
        let Some(active) = self.active.get(&fault) else {
            return;
        };
        let change = if joins {
            active
                .outside
                .front()
                .copied()
                .map(|node| (node, self.whom_to_replace(fault, node)))
        } else {
            let ResolvedFault::Leave { nodes } = &active.fault else {
                return;
            };
            nodes.difference(&active.left).next().map(|node| (*node, None))
        };
        let Some(active) = self.active.get_mut(&fault) else {
            return;
        };
        match change {
            Some((node, replaces)) => {
                let change = MembershipChange {
                    fault,
                    node,
                    joins,
                    replaces,
                };
                self.admins.next += 1;
                let ticket = ADMIN_TICKETS + self.admins.next;
                self.admins.changes.insert(ticket, change);
                self.attempt_change(ticket);
            }
            None if joins => {
                let left = active.left.len();
                self.active.remove(&fault);
                let evidence = format!("{} removed from the cluster", plural(left as u64, "node"));
                self.report_healed(
                    fault,
                    Ok(FaultEffect {
                        took_effect: left > 0,
                        points: Vec::new(),
                        links: Vec::new(),
                        evidence,
                    }),
                );
            }
            None => {
                let left = active.left.len();
                active.reported = true;
                self.make_learners(fault);
                let evidence = format!("{} left the cluster", plural(left as u64, "node"));
                self.report_injected(
                    fault,
                    Ok(FaultEffect {
                        took_effect: left > 0,
                        points: Vec::new(),
                        links: Vec::new(),
                        evidence,
                    }),
                );
            }
        }
    }

    /// Sends an attempt with a fresh ticket, so that late responses to earlier attempts are ignored.
    pub(super) fn attempt_change(&mut self, ticket: u64) {
        let Some(change) = self.admins.changes.remove(&ticket) else {
            return;
        };
        self.admins.next += 1;
        let ticket = ADMIN_TICKETS + self.admins.next;
        self.admins.changes.insert(ticket, change);
        let nodes = self.world.nodes().count() as u16;
        let claimants = self.world.claimants();
        let any = !claimants.is_empty() && draw_below(&mut self.rng, 100) < ANY_CLAIMANT_PERCENT;
        let node = if any {
            claimants[draw_below(&mut self.rng, claimants.len() as u64) as usize]
        } else {
            self.world.leader().map_or_else(
                || {
                    self.admins.next_to_ask = self.admins.next_to_ask % nodes + 1;
                    Node(self.admins.next_to_ask)
                },
                |(leader, _)| leader,
            )
        };
        let member = NodeId(change.node.0);
        let reconfigure = match (change.joins, change.replaces) {
            (true, None) => Reconfigure::Join(member),
            (true, Some(other)) => Reconfigure::Replace {
                leaves: NodeId(other.0),
                joins: member,
            },
            (false, _) => Reconfigure::Leave(member),
        };
        let request = Request::new(None, Command::Reconfigure(reconfigure));
        let at = self.world.now() + self.client_latency();
        self.ask_as_operator(at, node, ticket, request);
        self.world.set_alarm(
            at + self.network_profile.scale_time(ATTEMPT_TIMEOUT),
            Alarm::Admin { ticket },
        );
    }

    /// Turns a random subset of the removed nodes into learners.
    fn make_learners(&mut self, fault: u32) {
        let left = self
            .active
            .get(&fault)
            .map(|active| active.left.clone())
            .unwrap_or_default();
        let Some((leader, _)) = self.world.leader() else {
            return;
        };
        for node in left {
            if draw_below(&mut self.rng, 100) < LEARN_PERCENT {
                let request = Request::new(None, Command::Reconfigure(Reconfigure::Learn(NodeId(node.0))));
                let at = self.world.now() + self.client_latency();
                // The response is ignored.
                self.ask_as_operator(at, leader, ADMIN_TICKETS, request);
            }
        }
    }

    /// Occasionally chooses a voter for a rejoining node to replace.
    fn whom_to_replace(&mut self, fault: u32, node: Node) -> Option<Node> {
        let replaced_before = self.active.get(&fault).is_none_or(|active| active.replaced);
        if replaced_before || draw_below(&mut self.rng, 100) >= REPLACE_PERCENT {
            return None;
        }
        let (leader, _) = self.world.leader()?;
        let voters = self.world.replica(leader)?.status().voters;
        let others: Vec<Node> = voters
            .into_iter()
            .map(|voter| Node(voter.0))
            .filter(|voter| *voter != node)
            .collect();
        if others.len() < 3 {
            return None;
        }
        let other = others[draw_below(&mut self.rng, others.len() as u64) as usize];
        if let Some(active) = self.active.get_mut(&fault) {
            active.replaced = true;
            // It rejoins regardless of the response, since an unacknowledged change may still take effect.
            active.outside.push_back(other);
        }
        Some(other)
    }

    /// After the heal, keeps re-adding missing members. A change that timed out may still take effect, and one that a
    /// deposed leader confirmed may be rolled back.
    pub(super) fn repair_members(&mut self) {
        if self.phase > Phase::Recover {
            return;
        }
        self.world.set_alarm(
            self.world.now() + self.network_profile.scale_time(REPAIR_INTERVAL),
            Alarm::Repair,
        );
        let Some((contact, voters)) = self.find_best_informed_node() else {
            return;
        };
        let missing = self.members.iter().find(|member| !voters.contains(member));
        if let Some(missing) = missing {
            let request = Request::new(None, Command::Reconfigure(Reconfigure::Join(*missing)));
            let at = self.world.now() + self.client_latency();
            // The response is ignored.
            self.ask_as_operator(at, contact, ADMIN_TICKETS, request);
        }
    }

    /// The leader and its voters. In a leaderless system, uses the node with the newest configuration.
    fn find_best_informed_node(&self) -> Option<(Node, Vec<NodeId>)> {
        let status = |node: Node| Some((node, self.world.replica(node)?.status()));
        let (node, status) = if R::LEADERLESS {
            self.world
                .nodes()
                .filter_map(status)
                .max_by_key(|(_, status)| status.term)
        } else {
            self.world.leader().and_then(|(leader, _)| status(leader))
        }?;
        Some((node, status.voters))
    }

    /// Requests a leadership transfer and schedules the next one.
    pub(super) fn transfer(&mut self) {
        let every = u64::from(self.network_profile.transfer_every_ms) * MILLISECOND;
        if every == 0 || self.phase > Phase::Main {
            return;
        }
        let at = self.world.now() + draw_exponential(&mut self.rng, every);
        self.world.set_alarm(at, Alarm::Transfer);
        let nodes = self.world.nodes().count() as u64;
        let to = draw_below(&mut self.rng, nodes + 1) as u16;
        let Some((leader, _)) = self.world.leader() else {
            return;
        };
        let request = Request::new(
            None,
            Command::Transfer {
                to: (to > 0).then_some(NodeId(to)),
            },
        );
        let at = self.world.now() + self.client_latency();
        // The response is ignored.
        self.ask_as_operator(at, leader, ADMIN_TICKETS, request);
    }

    pub(super) fn admin_answered(&mut self, ticket: u64, response: Option<Response>) {
        let Some(change) = self.admins.changes.get(&ticket).copied() else {
            return;
        };
        let leader = response.as_ref().map(|response| Node(response.node.0));
        let done = match response.map(|response| response.result) {
            Some(Ok(_)) => true,
            // An earlier attempt whose response was lost may have taken effect. A replaced node rejoins either way.
            Some(Err(Failure::Invalid { .. })) => leader.is_some_and(|leader| {
                self.world.replica(leader).is_some_and(|replica| {
                    replica.status().voters.contains(&NodeId(change.node.0)) == change.joins
                })
            }),
            _ => false,
        };
        if !done {
            let at = self.world.now() + self.network_profile.scale_time(RETRY_PAUSE);
            self.world.set_alarm(at, Alarm::Admin { ticket });
            return;
        }
        self.admins.changes.remove(&ticket);
        if let Some(active) = self.active.get_mut(&change.fault) {
            if change.joins {
                active.outside.retain(|node| *node != change.node);
            } else {
                active.left.insert(change.node);
            }
        }
        self.next_change(change.fault, change.joins);
    }

    pub(super) fn admin_gives_up(&mut self, fault: u32, healing: bool) {
        let Some(active) = self.active.get_mut(&fault) else {
            return;
        };
        let under_way = self
            .admins
            .changes
            .values()
            .any(|change| change.fault == fault && change.joins == healing);
        if !under_way {
            return;
        }
        self.admins.changes.retain(|_, change| change.fault != fault);
        if healing {
            self.report_healed(
                fault,
                Err("the cluster did not take the nodes back in time".to_owned()),
            );
        } else {
            active.reported = true;
            self.report_injected(
                fault,
                Err("the cluster did not let the nodes go in time".to_owned()),
            );
        }
    }
}
