//! Compares how an external system serves after the faults with how it served before them.
//!
//! One success shows nothing about other nodes or requests, so each gets a series. The reads come first, and are in the history.
//! The writes follow the last write, and are not.

use std::collections::BTreeSet;

use perjury_checker::history::PRECONDITION_FAILED;
use perjury_checker::{Function, Outcome, Value};
use perjury_nemesis::Node;
use perjury_verdict::Failure;
use perjury_verdict::requests::{Ending, Exchange, Stage};
use perjury_workloads::Call;

use super::exchanges::function_of;
use super::recovery::WriteCheck;
use crate::clients::{OpenOperation, Purpose};
use crate::options::MS;
use crate::record::OperationResult;
use crate::runner::Runner;
use crate::step::Action;
use crate::timers::Timer;

/// The writes that do not depend on earlier ones. Of any other workload, only the last write is repeated.
const INDEPENDENT: [&str; 6] = ["write", "cas", "add", "append", "increment", "txn"];

/// A series has to reach this part of the earlier share of successes.
const TOLERANCE: f64 = 0.75;

/// A series without a failure ends after this many requests, or after `SLOW_NS`. A search of crash states uses fewer.
const REQUESTS: u64 = 8;
const REQUESTS_IN_RESTART: u64 = 2;
const SLOW_NS: u64 = 1_000 * MS;

/// After a failure, it has to get this far ahead. A node that serves half of its former share practically never does.
const LEAD: f64 = 24.0;

/// The pause between requests after a failure, so that they do not exceed a rate limit.
const PAUSE_NS: u64 = 25 * MS;

/// How many of the workload's calls are generated to find one with a given function.
const CANDIDATES: usize = 64;

/// The series that have not ended.
#[derive(Debug)]
pub(super) struct Comparison {
    pub began_ns: u64,
    series: Vec<Series>,
}

/// The requests of one function.
#[derive(Debug)]
struct Series {
    f: String,
    node: Node,
    /// Whether one node is enough, so that it moves on after a failure.
    follows_leader: bool,
    earlier_share: f64,
    served: u64,
    requests: u64,
    /// The successes beyond those that the failures call for, since the worst point.
    lead: f64,
    error: String,
    /// When the next request is due; `None` while one is in flight.
    due_ns: Option<u64>,
}

impl Series {
    fn required_share(&self) -> f64 {
        TOLERANCE * self.earlier_share
    }

    fn count(&mut self, is_served: bool) {
        let share = self.required_share();
        let change = if is_served { 1.0 } else { -share / (1.0 - share) };
        self.lead = (self.lead + change).max(0.0);
        (self.served, self.requests) = (self.served + u64::from(is_served), self.requests + 1);
    }

    fn is_flawless(&self) -> bool {
        self.served == self.requests
    }
}

impl Runner {
    /// Called when the final reads have succeeded. A replica that may lag has no further reads, since nothing waits for it.
    pub(super) fn compare_reads(&mut self, out: &mut Vec<Action>) {
        let is_consistent = self
            .options
            .external
            .as_ref()
            .is_some_and(|one| !one.reads_may_lag && !one.has_own_operations);
        let read = self.baseline.served_read.as_ref().filter(|_| is_consistent);
        let (functions, node) = match read {
            Some((node, read)) => (BTreeSet::from([function_of(read).to_owned()]), *node),
            None => (BTreeSet::new(), Node(1)),
        };
        self.begin_comparison(functions, node, out);
    }

    /// Called when the cluster has accepted the last write.
    pub(super) fn compare_writes(&mut self, out: &mut Vec<Action>) {
        // A write that waits at a follower would keep its client.
        self.end_all("unanswered", out);
        let requests = &self.seen.requests;
        let accepted = requests.successes(Stage::LastWrite).max_by_key(|one| one.last_at);
        let Some((accepted, external)) = accepted.zip(self.options.external.as_ref()) else {
            return self.finish_test(out);
        };
        let is_repeatable = |one: &&Exchange| {
            one.f == accepted.f
                || !external.has_own_operations && INDEPENDENT.contains(&one.f.as_deref().unwrap_or_default())
        };
        let earlier = requests.earlier_successes().filter(is_repeatable);
        let mut functions = BTreeSet::from_iter(earlier.filter_map(|one| one.f.clone()));
        // If the file does not recognize a mismatch, that looks like an error.
        functions.retain(|f| {
            f != "cas"
                || requests
                    .exchanges
                    .iter()
                    .any(|one| one.ending == Ending::Mismatch)
        });
        self.begin_comparison(functions, accepted.node, out);
    }

    /// `leader` has just served such a request.
    fn begin_comparison(&mut self, functions: BTreeSet<String>, leader: Node, out: &mut Vec<Action>) {
        let requests = &self.seen.requests;
        let has_roles = self
            .options
            .external
            .as_ref()
            .is_some_and(|one| !one.roles.is_empty());
        let mut series = Vec::new();
        for f in functions {
            let earlier_share = requests.earlier_share(&f);
            let is_everywhere = !requests.followers_reject
                && earlier_share >= 0.5
                && requests.served_everywhere.iter().any(|(other, _)| *other == f);
            // With roles, some nodes only pass their share of the requests on.
            let has_clients = |node: &Node| {
                let mut served = requests.earlier_successes();
                !has_roles || served.any(|one| one.node == *node && one.responder.is_none())
            };
            let mut nodes = self.live_nodes();
            nodes.retain(|node| is_everywhere && !self.damaged.contains(node) && has_clients(node));
            let follows_leader = nodes.is_empty();
            nodes.extend(follows_leader.then_some(leader));
            series.extend(nodes.into_iter().map(|node| Series {
                f: f.clone(),
                node,
                follows_leader,
                earlier_share,
                served: 0,
                requests: 0,
                lead: 0.0,
                error: String::new(),
                due_ns: Some(self.now_ns),
            }));
        }
        let began_ns = self.now_ns;
        self.comparison = Some(Comparison { began_ns, series });
        self.stalled_ns = 0;
        self.compare(out);
    }

    /// Sends the requests that are due, until all series have ended or the time is up.
    pub(super) fn compare(&mut self, out: &mut Vec<Action>) {
        let is_due = self.is_due();
        let Some(mut comparison) = self.comparison.take() else {
            return;
        };
        if is_due {
            self.report_degraded(&comparison);
            return self.end_comparison(out);
        }
        // The one that has waited longest goes first, since there may be fewer clients than series.
        comparison.series.sort_by_key(|series| series.due_ns);
        let mut sent = Vec::new();
        comparison.series.retain_mut(|series| {
            let is_ready = series.due_ns.is_some_and(|due_ns| due_ns <= self.now_ns);
            let Some(&client) = self.idle.front().filter(|_| is_ready) else {
                return true;
            };
            let Some(call) = self.choose_call(client, &series.f) else {
                return false;
            };
            self.idle.pop_front();
            series.due_ns = None;
            sent.push((client, call, series.node));
            true
        });
        if comparison.series.is_empty() {
            return self.end_comparison(out);
        }
        self.comparison = Some(comparison);
        for (client, call, node) in sent {
            self.invoke_at(client, call, node, Purpose::Comparison, out);
        }
    }

    fn choose_call(&mut self, client: usize, f: &str) -> Option<Call> {
        if self.write_check.is_none() {
            return Some(self.baseline.served_read.clone()?.1);
        }
        let mut calls = std::iter::repeat_with(|| self.generate(client)).take(CANDIDATES);
        let call = calls.find(|call| function_of(call) == f)?;
        // The workload does not learn the results, so it drifts towards requests that the store may never have served.
        let mut call = self.with_writable_key(call);
        if let Some(key) = self
            .baseline
            .written_key(f, self.next_attempt)
            .filter(|_| INDEPENDENT.contains(&f))
        {
            call.key = key;
        }
        if let (Function::Cas, Value::List(pair)) = (&call.f, &call.value)
            && let [Value::Nil, new] = &pair[..]
        {
            call.value = vec![new.clone(), new.clone()].into();
        }
        Some(call)
    }

    fn end_comparison(&mut self, out: &mut Vec<Action>) {
        self.end_all("unanswered", out);
        if self.write_check.is_some() || self.has_lasting_failure() {
            return self.finish_test(out);
        }
        self.write_check = Some(WriteCheck::new(self.now_ns));
        self.check_writes(out);
    }

    pub(super) fn on_compared(&mut self, request: &OpenOperation, end: OperationResult) {
        let enough = if self.restart.is_some() {
            REQUESTS_IN_RESTART
        } else {
            REQUESTS
        };
        let external = self.options.external.as_ref();
        let may_refuse = external.is_some_and(|one| one.has_own_operations) && end.outcome == Outcome::Fail;
        let Some(Comparison {
            began_ns,
            series: all,
        }) = &mut self.comparison
        else {
            return;
        };
        let is_own = |one: &Series| one.f == function_of(&request.call) && one.node == request.first_node;
        let Some(position) = all.iter().position(is_own) else {
            return;
        };
        let series = &mut all[position];
        let error = end
            .error
            .filter(|error| &**error != PRECONDITION_FAILED && !may_refuse);
        series.count(error.is_none());
        if let Some(error) = error {
            series.error = error.to_string();
            if series.follows_leader {
                series.node = Node(series.node.0 % self.options.nodes + 1);
            }
        }
        let due_ns = self.now_ns + if series.is_flawless() { 0 } else { PAUSE_NS };
        series.due_ns = Some(due_ns);
        self.timers.set(due_ns, Timer::Final);
        let has_passed = match series.is_flawless() {
            true => series.requests >= enough || self.now_ns >= *began_ns + SLOW_NS,
            false => series.lead >= LEAD * series.earlier_share,
        };
        if has_passed {
            all.remove(position);
        }
    }

    fn report_degraded(&mut self, comparison: &Comparison) {
        let is_worse =
            |one: &&Series| (one.served as f64) < one.required_share() * one.requests.max(1) as f64;
        let failures = comparison
            .series
            .iter()
            .filter(is_worse)
            .map(|series| Failure::Degraded {
                node: (!series.follows_leader).then_some(series.node),
                f: series.f.clone(),
                served: series.served,
                requests: series.requests,
                earlier_percent: (100.0 * series.earlier_share) as u64,
                limit_ms: self.options.recovery_limit_ms,
                error: match &*series.error {
                    "" => self.options.silence().to_owned(),
                    error => error.to_owned(),
                },
            });
        self.failures.extend(failures);
    }
}
