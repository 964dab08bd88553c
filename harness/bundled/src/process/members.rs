//! Changes a cluster's membership through its API, as an operator would: retries the request on the leader, or on any node of a
//! leaderless system, until it succeeds.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use perjury_nemesis::Node;
use perjury_systems::api::Reconfigure;
use perjury_systems::replica::NodeId;
use serde::Deserialize;

use super::Tag;
use super::nodes::Nodes;
use super::status_poller::StatusPoller;
use crate::http::client::{Connections, OutgoingRequest, RequestEnd};
use crate::http::request;

/// How long a cluster may take to remove a node.
const LEAVE_LIMIT: Duration = Duration::from_secs(10);

/// How long a node may take to rejoin, which can include catching up from a snapshot.
const JOIN_LIMIT: Duration = Duration::from_secs(30);

/// The timeout of one request.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The first lane for membership requests, above those of all clients.
const FIRST_LANE: u64 = 1 << 48;
const REPAIR_LANE: u64 = FIRST_LANE - 1;

/// How often to check for missing members after all faults are healed.
const REPAIR_INTERVAL: Duration = Duration::from_millis(500);

/// Re-adds missing members after all faults are healed, because an indeterminate removal can take effect late.
#[derive(Debug)]
pub(super) struct MembershipRepair {
    since: Instant,
    next: Instant,
}

impl MembershipRepair {
    pub fn new(now: Instant) -> Self {
        MembershipRepair {
            since: now,
            next: now + REPAIR_INTERVAL,
        }
    }

    /// When the next step is due.
    pub fn next(&self) -> Instant {
        self.next
    }

    /// Asks a missing member to rejoin, if a check is due.
    pub fn go_on(
        &mut self,
        now: Instant,
        nodes: &Nodes,
        watch: &StatusPoller,
        connections: &mut Connections<Tag>,
    ) {
        if now < self.next {
            return;
        }
        self.next = now + REPAIR_INTERVAL;
        let contact = watch.reconfiguration_target(nodes);
        let Some((asked, (voters, _))) =
            contact.and_then(|node| Some((node, watch.members_known_to(node, self.since)?)))
        else {
            return;
        };
        let missing = nodes
            .members()
            .into_iter()
            .find(|member| !voters.contains(member));
        if let (Some(missing), Some(address)) = (missing, nodes.http_address(asked))
            && !connections.is_waiting(REPAIR_LANE, asked.0)
        {
            let join = OutgoingRequest {
                lane: REPAIR_LANE,
                place: asked.0,
                address,
                bytes: request::reconfigure(Reconfigure::Join(NodeId(missing.0))),
                deadline: now + ANSWER_LIMIT,
                tag: Tag::Operator,
            };
            connections.send(join);
        }
    }
}

/// The state of a membership change.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ChangeProgress {
    Waiting,
    /// Holds the evidence.
    Done(String),
    /// Holds the reason.
    Failed(String),
}

/// Nodes that leave, or join again, one after the other.
#[derive(Debug)]
pub(super) struct MembershipChange {
    fault: u32,
    leaving: bool,
    nodes: VecDeque<Node>,
    names: String,
    since: Instant,
    deadline: Instant,
    next: Instant,
    request_open: bool,
    /// Whether the last response rejected the change as invalid, which can mean that it was already applied.
    refused: bool,
    /// The leader hint of the last response.
    hint: Option<Node>,
    /// The last error, for the failure message.
    last: String,
}

#[derive(Deserialize)]
struct Refusal {
    error: String,
    #[serde(default)]
    message: String,
    leader: Option<Node>,
}

impl MembershipChange {
    pub fn new(fault: u32, nodes: &BTreeSet<Node>, leaving: bool, now: Instant) -> Self {
        MembershipChange {
            fault,
            leaving,
            nodes: nodes.iter().copied().collect(),
            names: perjury_nemesis::list_nodes(nodes),
            since: now,
            deadline: now + if leaving { LEAVE_LIMIT } else { JOIN_LIMIT },
            next: now,
            request_open: false,
            refused: false,
            hint: None,
            last: "no node was available for the request".to_owned(),
        }
    }

    /// When the next step is due.
    pub fn next(&self) -> Instant {
        if self.request_open {
            self.deadline
        } else {
            self.next.min(self.deadline)
        }
    }

    /// Handles a response.
    pub fn on_answered(&mut self, end: &RequestEnd, now: Instant) {
        self.request_open = false;
        self.refused = matches!(end, RequestEnd::Response { status: 400, .. });
        self.hint = None;
        self.next = now + RETRY_INTERVAL;
        match end {
            RequestEnd::Response { status: 200, .. } => {
                self.nodes.pop_front();
                self.next = now;
            }
            RequestEnd::Response { status, body } => {
                self.last = format!("status {status}");
                if let Ok(refusal) = serde_json::from_slice::<Refusal>(body) {
                    self.hint = refusal.leader;
                    self.last = format!("{}: {}", refusal.error, refusal.message);
                }
            }
            RequestEnd::NotSent(why) | RequestEnd::Lost(why) => self.last = (*why).to_owned(),
            RequestEnd::TimedOut => self.last = "no answer in time".to_owned(),
        }
    }

    /// Requests the next step if it is due.
    pub fn go_on(
        &mut self,
        now: Instant,
        nodes: &Nodes,
        watch: &StatusPoller,
        connections: &mut Connections<Tag>,
    ) -> ChangeProgress {
        let contact = watch.reconfiguration_target(nodes);
        let members = contact.and_then(|node| watch.members_known_to(node, self.since));
        while let (Some(node), Some((voters, learners))) = (self.nodes.front(), &members)
            && !self.request_open
        {
            let out = !voters.contains(node) && !learners.contains(node);
            // In a leaderless system, the contacted node may not know yet that this one left.
            let back = voters.contains(node) && (!watch.is_leaderless() || self.refused);
            if (self.leaving && out) || (!self.leaving && back) {
                self.nodes.pop_front();
            } else {
                break;
            }
        }
        let Some(&node) = self.nodes.front() else {
            let word = if self.leaving { "left" } else { "rejoined" };
            return ChangeProgress::Done(format!(
                "{} {word} after {:.1} s",
                self.names,
                (now - self.since).as_secs_f64()
            ));
        };
        if now >= self.deadline {
            let word = if self.leaving { "removed" } else { "added back" };
            let limit = (self.deadline - self.since).as_secs();
            return ChangeProgress::Failed(format!("{node} was not {word} within {limit} s: {}", self.last));
        }
        if self.request_open || now < self.next {
            return ChangeProgress::Waiting;
        }
        self.next = now + RETRY_INTERVAL;
        if let Some(asked) = self.hint.take().or(contact)
            && let Some(address) = nodes.http_address(asked)
        {
            let member = NodeId(node.0);
            let change = if self.leaving {
                Reconfigure::Leave(member)
            } else {
                Reconfigure::Join(member)
            };
            self.request_open = true;
            connections.send(OutgoingRequest {
                lane: FIRST_LANE + u64::from(self.fault),
                place: asked.0,
                address,
                bytes: request::reconfigure(change),
                deadline: now + ANSWER_LIMIT,
                tag: Tag::Member { fault: self.fault },
            });
        }
        ChangeProgress::Waiting
    }
}
