//! Finds a node that kept failing one function while it led. The exam cannot see that once another node leads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use perjury_nemesis::Node;
use perjury_verdict::requests::{Exchange, Requests};

use crate::options::MS;
use crate::probes::PROBE_KEY;

/// Fewer failures may be those of a leader that is stepping down.
const MIN_FAILURES: u32 = 4;

/// A node has recovered after this many successes in a row.
const SUCCESSES_TO_RECOVER: u32 = 3;

/// A success makes up for this many failures.
const SUCCESS_WEIGHT: u32 = 2;

/// The remaining failures count if the function's usual share of successes makes them less likely than this.
const MAX_PROBABILITY: f64 = 0.001;

/// For how long a node may still be reported as the leader after it has stepped down.
const REPORT_DELAY_NS: u64 = 300 * MS;

/// The failures of one function at a node.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// Those since any leader's last success, and how many of them no follower would give.
    unconfirmed: (u32, u32),
    /// When those were sent that count if the node was reported as the leader then.
    sent_ns: Vec<u64>,
    successes_in_a_row: u32,
    /// The error of the first unconfirmed one, and one that counts.
    first_error: String,
    error: String,
}

#[derive(Debug, Default)]
pub(crate) struct FormerLeaders {
    /// The last node that served what only a leader may serve.
    leader: Option<Node>,
    /// The leaders that `leader` has reported, and when.
    terms: Vec<(Node, Range<u64>)>,
    /// The functions that a node has redirected to another.
    redirected: BTreeSet<String>,
    /// By function: the requests that were served, and those that may have failed at a leader.
    totals: BTreeMap<String, (u32, u32)>,
    failures: BTreeMap<Node, BTreeMap<String, Failures>>,
}

impl FormerLeaders {
    /// Takes a change of the reported leader. A fault counts as `None`, since it may depose the leader long before that is reported.
    pub fn on_reported(&mut self, leader: Option<Node>, now_ns: u64) {
        let last = self.terms.last_mut();
        // After a fault, the nodes may still name it.
        let is_new = |node: &Node| last.as_ref().is_none_or(|(last, _)| last != node);
        let next = leader.filter(is_new).map(|node| (node, now_ns..u64::MAX));
        if let Some((_, term)) = last.filter(|(last, _)| leader != Some(*last)) {
            term.end = term.end.min(now_ns.saturating_sub(REPORT_DELAY_NS));
        }
        self.terms.extend(next);
    }

    /// Takes a request that was served. `needs_leader` is false if followers may serve such requests.
    pub fn on_served(&mut self, exchange: &Exchange, f: &str, needs_leader: bool) {
        let node = exchange.responder.unwrap_or(exchange.node);
        self.totals.entry(f.to_owned()).or_default().0 += 1;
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
            let weight = match failures.successes_in_a_row {
                SUCCESSES_TO_RECOVER.. => u32::MAX,
                // No more may follow.
                _ if f == PROBE_KEY => u32::MAX,
                _ => SUCCESS_WEIGHT,
            };
            failures.count = failures.count.saturating_sub(weight);
            let remaining = failures.sent_ns.len().saturating_sub(weight as usize);
            failures.sent_ns.truncate(remaining);
        }
    }

    /// Takes a request that failed while no fault was active. `is_leader_idle` is true if a leader elsewhere would get no requests.
    pub fn on_failed(&mut self, exchange: &Exchange, f: &str, requests: &Requests, is_leader_idle: bool) {
        let node = exchange.responder.unwrap_or(exchange.node);
        let is_unusual = !requests.may_be_followers(exchange);
        // A follower would redirect it, or give another error.
        let is_new = is_unusual
            && exchange.is_unexplained_error()
            && exchange.has_response()
            && (requests.followers_reject || self.redirected.contains(f));
        let may_lead = !is_leader_idle && (is_new || self.leader == Some(node) && f != PROBE_KEY);
        if !is_unusual && !may_lead {
            return;
        }
        self.totals.entry(f.to_owned()).or_default().1 += 1;
        let failures = self
            .failures
            .entry(node)
            .or_default()
            .entry(f.to_owned())
            .or_default();
        failures.successes_in_a_row = 0;
        if is_unusual {
            failures.sent_ns.push(exchange.sent_at());
            failures.error.clone_from(&exchange.error);
        }
        if may_lead {
            let (all, new) = failures.unconfirmed;
            if all == 0 {
                failures.first_error.clone_from(&exchange.error);
            }
            failures.unconfirmed = (all + 1, new + u32::from(is_new));
        }
    }

    /// Records the nodes that have not recovered. The exam covers the current leader, and functions that all nodes serve.
    pub fn report(mut self, requests: &mut Requests) {
        self.failures.retain(|node, _| self.leader != Some(*node));
        for (node, mut functions) in self.failures {
            functions.retain(|f, _| !requests.needs_no_leader(f) || self.redirected.contains(f));
            let terms = self.terms.iter().filter(|(leader, _)| *leader == node);
            let has_led = |at_ns: &&u64| terms.clone().any(|(_, term)| term.contains(at_ns));
            let (mut total, mut probability) = (0, 1.0);
            for (f, failures) in &mut functions {
                let reported = failures.sent_ns.iter().filter(has_led).count();
                failures.count = failures.count.max(reported as u32);
                let (served, failed) = self.totals[f];
                let share = f64::from(served) / f64::from(served + failed.saturating_sub(failures.count) + 2);
                total += failures.count;
                probability *= (1.0 - share).powf(failures.count.into());
            }
            let worst = functions.into_iter().max_by_key(|(_, failures)| failures.count);
            if let Some((f, failures)) =
                worst.filter(|_| total >= MIN_FAILURES && probability < MAX_PROBABILITY)
            {
                requests
                    .stopped_serving
                    .entry(node)
                    .or_insert((f, failures.error));
            }
        }
    }
}
