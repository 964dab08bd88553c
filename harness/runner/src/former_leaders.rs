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

/// The failures of one function at a node.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// Those since any leader's last success, and how many of them no follower would give.
    unconfirmed: (u32, u32),
    successes_in_a_row: u32,
    /// The error of the first unconfirmed one, and one that counts.
    first_error: String,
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
            let has_stayed = self.leader.replace(node) == Some(node);
            // In an election, every node may give server errors.
            let has_new = |all: &&BTreeMap<_, Failures>| all.values().any(|one| one.unconfirmed.1 > 0);
            let is_alone = self.failures.values().filter(has_new).count() == 1;
            for (failed, functions) in &mut self.failures {
                for failures in functions.values_mut() {
                    let count = match std::mem::take(&mut failures.unconfirmed) {
                        (all, _) if has_stayed && *failed == node => all,
                        // No other node served meanwhile, so it may have led. Its first success must not make up for them.
                        (_, new @ MIN_FAILURES..) if is_alone => SUCCESS_WEIGHT * new,
                        _ => 0,
                    };
                    if count > 0 {
                        failures.count += count;
                        failures.error = std::mem::take(&mut failures.first_error);
                    }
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
    pub fn on_failed(&mut self, exchange: &Exchange, f: &str, requests: &Requests) {
        let node = exchange.responder.unwrap_or(exchange.node);
        // A follower would redirect it, or give another error.
        let is_new =
            requests.is_leaders_error(exchange) || self.redirected.contains(f) && exchange.is_server_error();
        if is_new || self.leader == Some(node) {
            let failures = self
                .failures
                .entry(node)
                .or_default()
                .entry(f.to_owned())
                .or_default();
            let (all, new) = failures.unconfirmed;
            if all == 0 {
                failures.first_error.clone_from(&exchange.error);
            }
            (failures.unconfirmed, failures.successes_in_a_row) = ((all + 1, new + u32::from(is_new)), 0);
        }
    }

    /// Records the nodes that have not recovered. The exam covers the current leader, and functions that all nodes serve.
    pub fn report(mut self, requests: &mut Requests) {
        self.failures.retain(|node, _| self.leader != Some(*node));
        for (node, functions) in self.failures {
            for (f, Failures { count, error, .. }) in functions {
                let probability = (1.0 - requests.earlier_share(&f)).powf(count.into());
                let is_examined = requests.needs_no_leader(&f) && !self.redirected.contains(&f);
                if count >= MIN_FAILURES && probability < MAX_PROBABILITY && !is_examined {
                    requests.stopped_serving.entry(node).or_insert((f, error));
                }
            }
        }
    }
}
