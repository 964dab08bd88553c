//! Finds a node that kept failing one function while it led. The exam cannot see that once another node leads.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::Node;
use perjury_verdict::requests::{Exchange, Requests};

/// Fewer failures may be those of a leader that is stepping down.
const MIN_FAILURES: i32 = 4;

/// The failures count if the share of the function's successes makes so many in a row less likely than this.
const MAX_PROBABILITY: f64 = 0.001;

#[derive(Debug, Default)]
pub(crate) struct FormerLeaders {
    /// The last node that served what only a leader may serve.
    leader: Option<Node>,
    /// The functions that a node has redirected to another.
    redirected: BTreeSet<String>,
    /// The leader's failures since its last such success, by function. It may have stepped down before them.
    unconfirmed: BTreeMap<String, (i32, String)>,
    /// The failures between two such successes of a node since it last served their function, and the last error.
    failures: BTreeMap<(Node, String), (i32, String)>,
}

impl FormerLeaders {
    /// Takes a request that was served. `needs_leader` is false if followers may serve such requests.
    pub fn on_served(&mut self, exchange: &Exchange, f: &str, needs_leader: bool) {
        let node = exchange.responder.unwrap_or(exchange.node);
        self.redirected.extend(exchange.responder.map(|_| f.to_owned()));
        if needs_leader || self.redirected.contains(f) {
            let unconfirmed = std::mem::take(&mut self.unconfirmed);
            if self.leader.replace(node) == Some(node) {
                for (f, (count, error)) in unconfirmed {
                    let known = self.failures.entry((node, f)).or_default();
                    *known = (known.0.saturating_add(count), error);
                }
            }
        }
        self.unconfirmed.retain(|other, _| other != f);
        self.failures
            .retain(|(other, failed), _| (*other, &**failed) != (node, f));
    }

    /// Takes a request that failed while no fault was active.
    pub fn on_failed(&mut self, exchange: &Exchange, f: &str) {
        if self.leader == exchange.responder.or(Some(exchange.node)) {
            let (count, error) = self.unconfirmed.entry(f.to_owned()).or_default();
            *count = count.saturating_add(1);
            error.clone_from(&exchange.error);
        }
    }

    /// Records the nodes that never served such a function again, although another one leads now.
    pub fn report(self, requests: &mut Requests) {
        for ((node, f), (count, error)) in self.failures {
            let probability = (1.0 - requests.earlier_share(&f)).powi(count);
            if self.leader != Some(node) && count >= MIN_FAILURES && probability < MAX_PROBABILITY {
                requests.stopped_serving.entry(node).or_insert((f, error));
            }
        }
    }
}
