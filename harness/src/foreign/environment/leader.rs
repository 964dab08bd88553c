//! Finds the leader by asking the nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use minijinja::Value;
use perjury_nemesis::Node;
use perjury_runner::ClusterView;

use super::ForeignCluster;
use super::queries::{QueryPurpose, run_exchange};
use crate::foreign::description::{is_true, text_of};
use crate::foreign::driver::meaning::answer_context;
use crate::foreign::driver::message::Response;
use crate::foreign::protocol::Exchange;

/// How often each node is asked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The leader that each node named.
#[derive(Debug, Default)]
pub(super) struct Leaders {
    /// Who said of themselves, or of whom others said, that they lead.
    claims: BTreeSet<Node>,
    /// The last one to begin, and how many there were until then: nobody outside knows terms.
    current: Option<(Node, u64)>,
    begun: u64,
    next: Option<Instant>,
}

impl Leaders {
    fn claim(&mut self, node: Node) {
        if self.claims.insert(node) {
            self.begun += 1;
            self.current = Some((node, self.begun));
        }
    }

    fn renounce(&mut self, node: Node) {
        self.claims.remove(&node);
        if self.current.is_some_and(|(leader, _)| leader == node) {
            self.current = self.claims.first().map(|other| (*other, self.begun));
        }
    }

    /// All who are said to lead.
    pub fn claims(&self) -> Vec<Node> {
        self.claims.iter().copied().collect()
    }

    /// When the nodes are to be asked again.
    pub fn next(&self) -> Option<Instant> {
        self.next
    }
}

impl ForeignCluster {
    /// Asks all nodes who leads, if it is time.
    pub(super) fn ask_who_leads(&mut self, now: Instant) {
        if !self.description.reports_leader() || self.leaders.next.is_some_and(|next| next > now) {
            return;
        }
        self.leaders.next = Some(now + POLL_INTERVAL);
        let description = Arc::clone(&self.description);
        for (group, kind) in description.groups.iter().enumerate() {
            let Some(leader) = &kind.leader else { continue };
            for place in self.programs.indexes_of_group(group) {
                let purpose = QueryPurpose::Leader { place };
                if !self.programs.is_well(place) {
                    let node = self.programs.get(place).process.node;
                    self.leaders.renounce(node);
                } else if !self.open_queries.values().any(|asked| *asked == purpose) {
                    // What cannot be asked now was checked when the cluster came up.
                    let _ = self.ask_action(place, leader, POLL_INTERVAL * 5, purpose);
                }
            }
        }
    }

    /// Takes an answer to that question.
    pub(super) fn record_leader_answer(&mut self, place: usize, response: &Response) {
        let process = &self.programs.get(place).process;
        let (node, group) = (process.node, process.group);
        let Exchange::Answered(reply) = run_exchange(response) else {
            self.leaders.renounce(node);
            return;
        };
        let meaning = self.description.groups[group]
            .leader
            .as_ref()
            .and_then(|leader| leader.meaning.as_ref());
        let value = match meaning {
            Some(meaning) => meaning.evaluate(&answer_context(reply)).unwrap_or_default(),
            // A program says it by its end, or by a word.
            None if reply.error.is_some() => Value::from(false),
            None if reply.text.trim().is_empty() => Value::from(true),
            None => Value::from(reply.text.trim()),
        };
        match self.node_named(&text_of(&value)) {
            Some(other) if other != node => {
                self.leaders.renounce(node);
                self.leaders.claim(other);
            }
            Some(_) => self.leaders.claim(node),
            None if is_true(&value) && matches!(&*text_of(&value), "true" | "True" | "yes" | "1") => {
                self.leaders.claim(node);
            }
            None => self.leaders.renounce(node),
        }
    }

    /// The node that a name or an address means.
    fn node_named(&self, word: &str) -> Option<Node> {
        let means = |address: &crate::net::Address| {
            [address.listen, address.announced, address.direct]
                .iter()
                .any(|one| word == one.to_string() || word.ends_with(&format!("//{one}")))
        };
        self.layout
            .processes
            .iter()
            .find(|process| process.name == word || process.ports.values().any(means))
            .map(|process| process.node)
    }

    /// How the cluster looks from outside.
    pub(super) fn view(&self) -> ClusterView {
        ClusterView {
            leader: self.leaders.current,
            up: self.programs.running_nodes(),
        }
    }
}
