//! Polls the nodes' status pages.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use perjury_nemesis::Node;
use perjury_runner::ClusterView;
use perjury_systems::replica::{MutantCounts, Role};

use super::Tag;
use super::nodes::Nodes;
use crate::http::client::{Connections, OutgoingRequest, RequestEnd};
use crate::http::request;
use crate::http::status::StatusPage;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The timeout of one poll.
const LIMIT: Duration = Duration::from_millis(250);

/// The lane for polls, which no client uses.
const LANE: u64 = u64::MAX;

/// The latest status pages.
#[derive(Debug)]
pub(super) struct StatusPoller {
    pages: BTreeMap<Node, NodeStatus>,
    leaderless: bool,
    next: Option<Instant>,
    counts: BTreeMap<(Node, u64), MutantCounts>,
}

/// The last known status of a node.
#[derive(Debug, Default)]
struct NodeStatus {
    poll_open: bool,
    /// `None` if the last poll failed.
    page: Option<StatusPage>,
    answered_at: Option<Instant>,
    /// The largest wall clock offset observed since [`StatusPoller::forget_clock`].
    wall_ahead_ms: i64,
}

impl StatusPoller {
    pub fn new(nodes: &[Node], leaderless: bool) -> Self {
        let pages = nodes.iter().map(|node| (*node, NodeStatus::default())).collect();
        StatusPoller {
            pages,
            leaderless,
            next: None,
            counts: BTreeMap::new(),
        }
    }

    /// When the next poll is due.
    pub fn next(&self) -> Option<Instant> {
        self.next
    }

    /// Polls if a poll is due.
    pub fn poll_if_due(&mut self, now: Instant, nodes: &Nodes, connections: &mut Connections<Tag>) {
        if self.next.is_none_or(|next| now >= next) {
            self.next = Some(now + POLL_INTERVAL);
            self.look_now(now, nodes, connections);
        }
    }

    /// Polls every running node that has no poll pending.
    pub fn look_now(&mut self, now: Instant, nodes: &Nodes, connections: &mut Connections<Tag>) {
        for (&node, seen) in self.pages.iter_mut().filter(|(_, seen)| !seen.poll_open) {
            let Some(address) = nodes.http_address(node) else {
                seen.page = None;
                continue;
            };
            seen.poll_open = true;
            connections.send(OutgoingRequest {
                lane: LANE,
                place: node.0,
                address,
                bytes: request::encode("GET", "/status", None, &[]),
                deadline: now + LIMIT,
                tag: Tag::Look { node },
            });
        }
    }

    /// Whether any poll is pending.
    pub fn is_looking(&self) -> bool {
        self.pages.values().any(|seen| seen.poll_open)
    }

    /// Handles the result of a poll.
    pub fn on_page(&mut self, node: Node, end: &RequestEnd, now: Instant) {
        let Some(seen) = self.pages.get_mut(&node) else {
            return;
        };
        seen.poll_open = false;
        seen.page = match end {
            RequestEnd::Response { status: 200, body } => serde_json::from_slice(body).ok(),
            _ => None,
        };
        if let Some(page) = &seen.page {
            seen.answered_at = Some(now);
            if page.wall_ahead_ms.abs() > seen.wall_ahead_ms.abs() {
                seen.wall_ahead_ms = page.wall_ahead_ms;
            }
            self.counts.insert((node, page.incarnation), page.mutant);
        }
    }

    /// A node's process is gone.
    pub fn on_gone(&mut self, node: Node) {
        if let Some(seen) = self.pages.get_mut(&node) {
            seen.page = None;
        }
    }

    /// The observed state of the cluster.
    pub fn view(&self, nodes: &Nodes) -> ClusterView {
        let leader = self
            .pages
            .iter()
            .filter_map(|(node, seen)| Some((*node, &seen.page.as_ref()?.status)))
            .filter(|(_, status)| status.role == Role::Leader)
            .map(|(node, status)| (node, status.term))
            .max_by_key(|(node, term)| (*term, *node));
        ClusterView {
            leader,
            up: nodes.running_nodes(),
        }
    }

    /// The node to send membership changes to: the leader or, in a leaderless system, the one with the newest
    /// configuration.
    pub fn reconfiguration_target(&self, nodes: &Nodes) -> Option<Node> {
        if !self.leaderless {
            return self.view(nodes).leader.map(|(leader, _)| leader);
        }
        let epochs = self
            .pages
            .iter()
            .filter_map(|(node, seen)| Some((seen.page.as_ref()?.status.term, *node)));
        epochs.max().map(|(_, node)| node)
    }

    /// Whether no node ever leads.
    pub fn is_leaderless(&self) -> bool {
        self.leaderless
    }

    /// The voters and learners as this node knew them at some time after `since`.
    pub fn members_known_to(&self, node: Node, since: Instant) -> Option<(Vec<Node>, Vec<Node>)> {
        let seen = self.pages.get(&node)?;
        // The page can be up to `LIMIT` older than its response.
        if seen.answered_at? < since + LIMIT {
            return None;
        }
        let status = &seen.page.as_ref()?.status;
        let nodes = |ids: &[perjury_systems::replica::NodeId]| ids.iter().map(|id| Node(id.0)).collect();
        Some((nodes(&status.voters), nodes(&status.learners)))
    }

    /// The time of a node's last response, if there was one.
    pub fn last_answer(&self, node: Node) -> Option<Instant> {
        self.pages.get(&node)?.answered_at
    }

    /// Forgets how far a node's clock was off.
    pub fn forget_clock(&mut self, node: Node) {
        if let Some(seen) = self.pages.get_mut(&node) {
            seen.wall_ahead_ms = 0;
        }
    }

    /// How far a node's wall clock was off at most, in milliseconds.
    pub fn wall_ahead_ms(&self, node: Node) -> i64 {
        self.pages.get(&node).map_or(0, |seen| seen.wall_ahead_ms)
    }

    /// The last mutant counters seen from each incarnation.
    pub fn mutant_counts(&self) -> impl Iterator<Item = MutantCounts> + '_ {
        self.counts.values().copied()
    }
}
