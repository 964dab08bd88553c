//! Finds a node that kept failing one function while it led. The exam cannot see that once another node leads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use perjury_nemesis::Node;
use perjury_verdict::requests::{Ending, Exchange, Requests};

use crate::options::MS;
use crate::probes::PROBE_KEY;

/// Fewer failures may be those of a leader that is stepping down.
const MIN_FAILURES: u32 = 4;

/// Without `leader`, a node needs this many times as many new errors as all others. In an election, each may give them.
const MIN_EXCESS: u32 = 8;

/// A node has recovered after this many successes in a row.
const SUCCESSES_TO_RECOVER: u32 = 3;

/// A success makes up for this many failures.
const SUCCESS_WEIGHT: u32 = 2;

/// The remaining failures count if the function's other results make them less likely than this.
const MAX_PROBABILITY: f64 = 0.001;

/// For how long a node may still be reported as the leader after it has stepped down.
const REPORT_DELAY_NS: u64 = 300 * MS;

/// Numbers of failures by their status code, and by whether they are rejections: some protocols have no such code.
type Statuses = BTreeMap<(Option<u16>, bool), u32>;

/// The failures of one function at a node.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// Those since any leader's last success, and how many of them no follower would give.
    unconfirmed: (u32, u32),
    /// When those were sent that count if the node was reported as the leader then.
    sent_ns: Vec<u64>,
    /// All since the node last recovered.
    statuses: Statuses,
    successes_in_a_row: u32,
    /// The error of the first unconfirmed one, and one that counts.
    first_error: String,
    error: String,
}

/// The requests of one function.
#[derive(Debug, Default)]
struct Totals {
    served: u32,
    /// Those that may have failed at a leader.
    failed: Statuses,
    last_server: Option<Node>,
}

impl Failures {
    /// How likely they are by chance. Frequent failures with one status, such as 404, do not explain those with another.
    fn probability(&self, totals: &Totals) -> f64 {
        let others = totals.failed.values().sum::<u32>().saturating_sub(self.count);
        let chance = |similar: u32, times: u32| {
            (f64::from(similar + 2) / f64::from(totals.served + others + 2)).powf(times.into())
        };
        let by_status = self.statuses.iter().map(|(status, own)| {
            let counted = self.count.min(*own);
            chance(totals.failed[status] - counted, counted)
        });
        by_status.fold(chance(others, self.count), f64::min)
    }
}

#[derive(Debug, Default)]
pub(crate) struct FormerLeaders {
    /// The last node that served what only a leader may serve.
    leader: Option<Node>,
    /// The leaders that `leader` has reported, and when.
    terms: Vec<(Node, Range<u64>)>,
    /// The nodes that failed what others kept redirecting to them while no leader served, and when.
    redirect_terms: Vec<(Node, Range<u64>)>,
    leader_served_ns: u64,
    /// The reported leader that a fault may have deposed, and until when the nodes may name it anyway.
    doubted: Option<Node>,
    doubt_ends_ns: u64,
    /// The functions that a node has redirected to another.
    redirected: BTreeSet<String>,
    totals: BTreeMap<String, Totals>,
    failures: BTreeMap<Node, BTreeMap<String, Failures>>,
}

impl FormerLeaders {
    pub fn on_reported(&mut self, leader: Option<Node>, now_ns: u64) {
        if let Some((last, term)) = self.terms.last_mut().filter(|(_, term)| term.end == u64::MAX) {
            if leader == Some(*last) {
                return;
            }
            term.end = now_ns.saturating_sub(REPORT_DELAY_NS);
        }
        self.doubted
            .take_if(|node| leader.is_some_and(|leader| leader != *node));
        self.terms.extend(leader.map(|node| (node, now_ns..u64::MAX)));
    }

    pub fn on_injected(&mut self) {
        self.doubted = self.terms.last().map(|(node, _)| *node);
    }

    /// At `noticed_ns`, the nodes have noticed if the fault has deposed their leader.
    pub fn on_healed(&mut self, noticed_ns: u64) {
        self.doubt_ends_ns = noticed_ns;
    }

    /// Takes a request that was served. `needs_leader` is false if followers may serve such requests.
    pub fn on_served(&mut self, exchange: &Exchange, f: &str, needs_leader: bool) {
        let node = exchange.responder.unwrap_or(exchange.node);
        let totals = self.totals.entry(f.to_owned()).or_default();
        (totals.served, totals.last_server) = (totals.served + 1, Some(node));
        self.redirected.extend(exchange.responder.map(|_| f.to_owned()));
        if needs_leader || self.redirected.contains(f) {
            self.leader_served_ns = exchange.last_at;
            let has_stayed = self.leader.replace(node) == Some(node);
            let count_new = |all: &BTreeMap<_, Failures>| all.values().map(|one| one.unconfirmed.1).sum();
            let all_new: u32 = self.failures.values().map(count_new).sum();
            for (failed, functions) in &mut self.failures {
                let own: u32 = count_new(functions);
                let is_alone = own >= MIN_EXCESS * (all_new - own);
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
            if weight == u32::MAX {
                failures.statuses.clear();
            }
        }
    }

    /// Takes a request that failed while no fault was active. `is_leader_idle` is true if a leader elsewhere would get no requests.
    pub fn on_failed(&mut self, exchange: &Exchange, f: &str, requests: &Requests, is_leader_idle: bool) {
        let node = exchange.responder.unwrap_or(exchange.node);
        let mut rejections = requests.rejections_of_followers();
        let is_unusual =
            exchange.ending != Ending::Fail && !rejections.clone().any(|one| exchange.repeats(one));
        // Replicas may reject only updates.
        let mut early = requests
            .early_rejections
            .iter()
            .filter(|one| one.f == exchange.f)
            .peekable();
        let has_followers = requests.followers_reject
            || self.redirected.contains(f)
            || early.peek().is_some() && !early.any(|one| exchange.has_code_of(one));
        // A follower would redirect it, or give another code. A single error at the start may have been the leader's.
        let is_new = is_unusual
            && exchange.is_unexplained_error()
            && exchange.has_response()
            && has_followers
            && !rejections.any(|one| one.count > 1 && exchange.has_code_of(one));
        let may_lead = !is_leader_idle && (is_new || self.leader == Some(node) && f != PROBE_KEY);
        if !is_unusual && !may_lead {
            return;
        }
        // A redirect names the leader as a report does.
        let sent_ns = exchange.sent_at();
        if exchange.responder.is_some() && sent_ns >= self.doubt_ends_ns {
            match self.redirect_terms.last_mut() {
                Some((last, term)) if *last == node && term.start >= self.leader_served_ns => {
                    term.end = sent_ns.saturating_sub(REPORT_DELAY_NS);
                }
                _ => self.redirect_terms.push((node, sent_ns..sent_ns)),
            }
        }
        let status = exchange.status().filter(|_| exchange.has_response());
        let status = (status, exchange.has_rejection_status());
        let totals = self.totals.entry(f.to_owned()).or_default();
        *totals.failed.entry(status).or_default() += 1;
        let failures = self
            .failures
            .entry(node)
            .or_default()
            .entry(f.to_owned())
            .or_default();
        failures.successes_in_a_row = 0;
        *failures.statuses.entry(status).or_default() += 1;
        if is_unusual && (self.doubted != Some(node) || sent_ns >= self.doubt_ends_ns) {
            failures.sent_ns.push(sent_ns);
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

    /// Records the nodes that have not recovered. The exam covers functions that all nodes serve, and the current leader unless
    /// another node served the function last.
    pub fn report(self, requests: &mut Requests) {
        for (node, mut functions) in self.failures {
            functions.retain(|f, _| !requests.needs_no_leader(f) || self.redirected.contains(f));
            let has_moved = |f: &String| self.totals[f].last_server.is_some_and(|last| last != node);
            functions.retain(|f, _| self.leader != Some(node) || has_moved(f));
            let terms = self.terms.iter().chain(&self.redirect_terms);
            let terms = terms.filter(|(leader, _)| *leader == node);
            let has_led = |at_ns: &&u64| terms.clone().any(|(_, term)| term.contains(at_ns));
            let (mut total, mut probability) = (0, 1.0);
            for (f, failures) in &mut functions {
                let reported = failures.sent_ns.iter().filter(has_led).count();
                failures.count = failures.count.max(reported as u32);
                total += failures.count;
                probability *= failures.probability(&self.totals[f]);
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

#[cfg(test)]
mod tests {
    use perjury_verdict::requests::{Contact, Stage};

    use super::*;

    fn write(node: u16, error: &str, at_ms: u64) -> Exchange {
        Exchange {
            stage: Stage::Main,
            node: Node(node),
            responder: None,
            f: Some("write".to_owned()),
            variant: 0,
            is_known_size: false,
            is_refused: false,
            is_declined: error.starts_with("NOT_FOUND"),
            lacks_status: true,
            ending: if error.is_empty() {
                Ending::Ok
            } else {
                Ending::Info
            },
            contact: Contact::Responded,
            error: error.to_owned(),
            count: 1,
            first_at: at_ms * MS,
            last_at: at_ms * MS,
            fastest_ns: 0,
        }
    }

    #[test]
    fn frequent_rejections_do_not_explain_other_errors() {
        for (error, has_stopped) in [("INTERNAL shard 404", true), ("NOT_FOUND lease 512", false)] {
            let (mut leaders, mut requests) = (FormerLeaders::default(), Requests::default());
            leaders.on_reported(Some(Node(1)), 0);
            for at_ms in 0..404 {
                match (at_ms, at_ms % 4) {
                    (400.., _) => leaders.on_failed(&write(1, error, at_ms), "write", &requests, false),
                    (_, 0) => leaders.on_failed(&write(1, "NOT_FOUND", at_ms), "write", &requests, false),
                    _ => leaders.on_served(&write(1, "", at_ms), "write", true),
                }
            }
            leaders.on_reported(Some(Node(2)), 1_000 * MS);
            leaders.on_served(&write(2, "", 1_000), "write", true);
            leaders.report(&mut requests);
            assert_eq!(
                requests.stopped_serving.contains_key(&Node(1)),
                has_stopped,
                "{error}"
            );
        }
    }
}
