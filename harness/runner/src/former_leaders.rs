//! Finds a node that kept failing one function while it led. The exam cannot see that once another node leads.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::Node;
use perjury_verdict::requests::{Exchange, Requests};

/// Fewer failures may be those of a leader that is stepping down.
const MIN_FAILURES: u32 = 4;

/// A node has recovered after this many successes in a row.
const SUCCESSES_TO_RECOVER: u32 = 3;

/// A success makes up for this many failures.
const SUCCESS_WEIGHT: u32 = 2;

/// The remaining failures count if the function's usual share of successes makes them less likely than this.
const MAX_PROBABILITY: f64 = 0.001;

/// The failures of one function at a leader.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// Those since the leader's last success. It may have stepped down before them.
    unconfirmed: u32,
    successes_in_a_row: u32,
    last_error: String,
    /// The last error that counts.
    error: String,
}

#[derive(Debug, Default)]
pub(crate) struct FormerLeaders {
    /// The last node that served what only a leader may serve.
    leader: Option<Node>,
    /// The functions that a node has redirected to another.
    redirected: BTreeSet<String>,
    failures: BTreeMap<Node, BTreeMap<String, Failures>>,
}

impl FormerLeaders {
    /// Takes a request that was served. `needs_leader` is false if followers may serve such requests.
    pub fn on_served(&mut self, exchange: &Exchange, f: &str, needs_leader: bool) {
        let node = exchange.responder.unwrap_or(exchange.node);
        self.redirected.extend(exchange.responder.map(|_| f.to_owned()));
        if needs_leader || self.redirected.contains(f) {
            let last = self.leader.replace(node);
            let functions = last.and_then(|last| self.failures.get_mut(&last));
            for failures in functions.into_iter().flat_map(BTreeMap::values_mut) {
                let count = std::mem::take(&mut failures.unconfirmed);
                if count > 0 && last == Some(node) {
                    failures.count += count;
                    failures.error.clone_from(&failures.last_error);
                }
            }
        }
        if let Some(failures) = self.failures.get_mut(&node).and_then(|all| all.get_mut(f)) {
            failures.successes_in_a_row += 1;
            failures.count = match failures.successes_in_a_row {
                SUCCESSES_TO_RECOVER.. => 0,
                _ => failures.count.saturating_sub(SUCCESS_WEIGHT),
            };
        }
    }

    /// Takes a request that failed while no fault was active.
    pub fn on_failed(&mut self, exchange: &Exchange, f: &str) {
        let node = exchange.responder.unwrap_or(exchange.node);
        if self.leader == Some(node) {
            let failures = self
                .failures
                .entry(node)
                .or_default()
                .entry(f.to_owned())
                .or_default();
            (failures.unconfirmed, failures.successes_in_a_row) = (failures.unconfirmed + 1, 0);
            failures.last_error.clone_from(&exchange.error);
        }
    }

    /// Records the nodes that have not recovered, except the one that leads now.
    pub fn report(mut self, requests: &mut Requests) {
        self.failures.retain(|node, _| self.leader != Some(*node));
        for (node, functions) in self.failures {
            for (f, Failures { count, error, .. }) in functions {
                let probability = (1.0 - requests.earlier_share(&f)).powf(count.into());
                if count >= MIN_FAILURES && probability < MAX_PROBABILITY {
                    requests.stopped_serving.entry(node).or_insert((f, error));
                }
            }
        }
    }
}
