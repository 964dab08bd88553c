//! A series of requests after the faults, and when it shows that a node serves as well as it did.

use std::collections::BTreeMap;

use perjury_core::Key;
use perjury_nemesis::Node;
use perjury_workloads::lock::RELEASE;

use crate::effects::EffectCheck;

/// A series has to reach this part of the earlier share of successes.
const TOLERANCE: f64 = 0.75;

/// After a failure, it has to get this far ahead. A node that serves half of its former share practically never does.
const LEAD: f64 = 24.0;

/// The share that is expected even of a store that did worse before, unless its requests may conflict or it only limits them.
const MIN_SHARE: f64 = 0.5;

/// After failures, a series that would end at its first success needs this many in a row. One may be an undeclared rejection.
const MAX_STREAK: u64 = 3;

/// A series passes once this many of its failures have also occurred at a peer, and two more for each that has not.
const MIN_SHARED_FAILURES: u64 = 3;

/// Where the requests of a series go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// A node that has to serve them.
    Node,
    /// The leader of the key. A request has failed once every node has failed it, or if its leader has changed.
    Leader,
    /// A node that may reject them, but not with a new server error.
    Follower,
    /// A node that failed its last one. A request has failed unless another node then fails one in the same way.
    Suspect,
}

/// The requests of one function.
#[derive(Debug)]
pub(crate) struct Series {
    pub f: String,
    pub node: Node,
    pub target: Target,
    pub earlier_share: f64,
    /// The share that is expected in any case once it `has_errors`.
    pub min_share: f64,
    /// Whether it ends at its first success, because more could fill the store or empty it.
    pub needs_one: bool,
    /// Whether its node failed the last such request before the series.
    pub follows_failure: bool,
    /// Whether it has had an error that is neither declared nor temporary.
    pub has_errors: bool,
    /// The successes since the last failure.
    streak: u64,
    pub served: u64,
    pub requests: u64,
    /// The successes beyond those that the failures call for, since the worst point.
    lead: f64,
    /// While it looks for the leader or asks peers: the key, and the number of nodes that have failed it.
    pub search: Option<(Key, u16)>,
    /// The node that last served each key.
    leaders: BTreeMap<Key, Node>,
    /// After a failure: the node that gets the next request, to show whether it would fail too.
    pub peer: Option<Node>,
    /// How often the peers have explained a failure.
    shared_failures: u64,
    /// Set if each request is prepared, and its effect is read back.
    pub effects: Option<EffectCheck>,
    /// Set if it writes this key, which does not exist yet.
    pub new_key: Option<Key>,
    /// Set if it repeats an update of this key, which failed. It ends at a success, or once all nodes have only rejected it.
    pub failed_key: Option<Key>,
    pub error: String,
    /// When the next request is due; `None` while one is in flight.
    pub due_ns: Option<u64>,
    /// The client of its last request.
    pub client: usize,
}

impl Series {
    pub fn new(f: &str, node: Node, target: Target, earlier_share: f64, needs_one: bool) -> Self {
        Series {
            f: f.to_owned(),
            node,
            target,
            earlier_share,
            min_share: match f {
                "read" | "write" | "add" | "append" | "increment" => MIN_SHARE,
                _ => 0.0,
            },
            needs_one,
            follows_failure: false,
            has_errors: false,
            streak: 0,
            served: 0,
            requests: 0,
            lead: 0.0,
            search: None,
            leaders: BTreeMap::new(),
            peer: None,
            shared_failures: 0,
            effects: None,
            new_key: None,
            failed_key: None,
            error: String::new(),
            due_ns: Some(0),
            client: 0,
        }
    }

    /// The node for its next request.
    pub fn choose_node(&mut self, key: &Key) -> Node {
        if let Some(leader) = self
            .leaders
            .get(key)
            .filter(|_| self.search.is_none() && self.effects.is_none())
        {
            self.node = *leader;
        }
        self.peer.unwrap_or(self.node)
    }

    /// Counts the result of a request for `key`, in a cluster of this size.
    pub fn count(&mut self, key: &Key, error: Option<&str>, nodes: u16) {
        let failed = self.search.take().map_or(0, |(_, failed)| failed) + 1;
        if let Some(error) = error {
            // The other nodes may only say that they do not lead.
            if failed == 1 {
                error.clone_into(&mut self.error);
            }
            if self.target == Target::Leader {
                self.node = Node(self.node.0 % nodes + 1);
                if failed < nodes {
                    self.search = Some((key.clone(), failed));
                    return;
                }
            }
        }
        // A leader rarely moves. Otherwise a store that mostly fails would get a try at each node.
        let has_moved = failed > 1 && self.leaders.contains_key(key);
        if error.is_none() {
            self.leaders.insert(key.clone(), self.node);
        }
        self.add(error.is_none() && !has_moved);
    }

    fn expected_share(&self) -> f64 {
        let has_minimum = self.has_errors && !self.needs_one;
        self.earlier_share
            .max(if has_minimum { self.min_share } else { 0.0 })
    }

    /// Counts a request without looking for another leader.
    pub fn add(&mut self, is_served: bool) {
        let share = TOLERANCE * self.expected_share();
        self.streak = if is_served { self.streak + 1 } else { 0 };
        self.lead = (self.lead + if is_served { 1.0 } else { -share / (1.0 - share) }).max(0.0);
        (self.served, self.requests) = (self.served + u64::from(is_served), self.requests + 1);
    }

    /// Counts a result at its node, or at one of the other `nodes`. They get a request for the key that failed, and the failure counts
    /// if one of them serves it. A suspect may be a follower, so its failure counts only if all do.
    pub fn count_with_peers(&mut self, key: &Key, error: Option<&str>, nodes: &[Node]) {
        let asked = self.peer.take();
        match (asked, error) {
            (None, None) => return self.add(true),
            (None, Some(error)) => error.clone_into(&mut self.error),
            _ => {}
        }
        let is_settled = asked.is_some() && error.is_some() == (self.target == Target::Suspect);
        let mut peers = nodes.iter().copied().filter(|node| *node != self.node);
        self.peer = peers.find(|node| Some(*node) > asked).filter(|_| !is_settled);
        self.search = self.peer.map(|_| (key.clone(), 0));
        match (self.peer, error) {
            (Some(_), _) => {}
            (None, Some(_)) => self.shared_failures += 1,
            (None, None) => self.add(false),
        }
    }

    fn failures(&self) -> u64 {
        self.requests - self.served
    }

    pub fn is_flawless(&self) -> bool {
        self.failures() == 0
    }

    /// An effect that was read back needs no confirmation, except that a lease may have ended by itself. More enqueues could
    /// fill the queue, and the check of their effect follows. A store that limits its rate may never serve two in a row. None of
    /// this applies to a suspect, whose peers serve.
    fn needs_streak(&self) -> bool {
        let is_limited = !self.is_flawless() && !self.has_errors;
        self.target == Target::Suspect
            || !is_limited && (self.f == RELEASE || self.effects.is_none() && self.f != "enqueue")
    }

    /// Whether it can end. Without a failure, that takes `enough` requests.
    pub fn has_passed(&self, enough: u64) -> bool {
        match self.is_flawless() {
            // Its last failure is not counted yet.
            _ if self.search.is_some() => false,
            _ if self.failed_key.is_some() => self.served > 0 || !self.has_errors,
            // Only a leader may serve the request, or the store's state may forbid it.
            _ if self.shared_failures >= MIN_SHARED_FAILURES + 2 * self.failures() => true,
            _ if self.needs_one && !self.needs_streak() => self.served > 0,
            _ if self.needs_one && self.follows_failure => self.streak >= MAX_STREAK,
            _ if self.needs_one => self.streak > (self.failures() / 2).min(MAX_STREAK - 1),
            true => self.served >= enough,
            false => self.lead >= LEAD * self.expected_share(),
        }
    }

    /// Whether it has only lacked the time to confirm its last success.
    pub fn is_recovering(&self) -> bool {
        self.needs_one && (self.streak > 1 || self.streak == 1 && self.failures() <= 2 * MAX_STREAK)
    }

    /// Whether it has failed, if its time is up.
    pub fn is_worse(&self) -> bool {
        let is_open = (self.target == Target::Suspect || self.shared_failures > 0)
            && self.failures() <= self.shared_failures.max(1);
        !is_open && (self.served as f64) < TOLERANCE * self.expected_share() * self.requests.max(1) as f64
    }
}
