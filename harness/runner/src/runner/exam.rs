//! The exam that ends a test: whether an external system serves as it did before the faults.
//!
//! One success shows nothing about other nodes or requests, so each gets a series. The reads come first, and are in the history
//! unless they may lag. The writes follow the last write, and are not. Neither is the part that reads back the effect of each
//! kind of update. Reads and writes each end with the nodes that seem to have stopped serving them. Only a model's checker knows
//! its effects, so it gets all these requests, and a [closing](super::rounds::Closing).

use std::collections::{BTreeSet, VecDeque};

use perjury_core::history::PRECONDITION_FAILED;
use perjury_core::{Function, Key, Outcome, Value};
use perjury_nemesis::Node;
use perjury_verdict::requests::{Contact, Ending, Exchange, Stage};
use perjury_verdict::{Circumstance, Failure, Incident};
use perjury_workloads::kafka::{COMPACTED, POLL, WATCH};
use perjury_workloads::lock::{ACQUIRE, RELEASE};
use perjury_workloads::scan::{DELETE_RANGE, SCAN};
use perjury_workloads::{Call, GapKind};

use super::exchanges::{function_of, is_read};
use super::recovery::WriteCheck;
use crate::clients::{OpenOperation, Purpose};
use crate::effects::{EffectCheck, Progress, Step, last_write, source_of};
use crate::fresh_keys::{FreshKeys, is_fresh};
use crate::options::MS;
use crate::record::OperationResult;
use crate::runner::Runner;
use crate::series::{Series, Target};
use crate::step::Action;
use crate::timers::Timer;

/// The writes that can be repeated at will. Of the others, the last write is sent until one succeeds.
const REPEATABLE: [&str; 6] = ["write", "cas", "add", "append", "increment", "txn"];

/// A series without a failure ends after this many requests, or after `SLOW_NS`. A search of crash states uses fewer.
const REQUESTS: u64 = 8;
const REQUESTS_IN_RESTART: u64 = 2;
const SLOW_NS: u64 = 1_000 * MS;

/// The least pause within a series that had a failure.
const PAUSE_NS: u64 = 25 * MS;

/// The pause before a read that has not shown an effect is repeated, and the unit of the pause after a preparation.
const LAG_PAUSE_NS: u64 = 100 * MS;

/// The series that have not ended.
#[derive(Debug)]
pub(super) struct Comparison {
    pub began_ns: u64,
    /// When the next request of any series is due.
    next_ns: u64,
    series: Vec<Series>,
    /// Those that follow one at a time, each with its own deadline.
    checks: VecDeque<Series>,
    /// Whether the suspects have yet to follow.
    awaits_suspects: bool,
}

impl Runner {
    /// Called when the final reads have succeeded.
    pub(super) fn compare_reads(&mut self, out: &mut Vec<Action>) {
        let reads = self
            .baseline
            .served_reads
            .iter()
            .filter(|_| !self.has_own_operations());
        let series = reads.flat_map(|(f, (node, _))| self.plan_series(f, *node, false));
        self.begin_comparison(series.collect(), VecDeque::new(), out);
    }

    /// Called when the cluster has accepted the last write.
    pub(super) fn compare_writes(&mut self, out: &mut Vec<Action>) {
        // A write that waits at a follower would keep its client.
        self.end_all("unanswered", out);
        let requests = &self.seen.requests;
        let accepted = requests.successes(Stage::LastWrite).max_by_key(|one| one.last_at);
        let Some((Some(last), leader)) = accepted.map(|one| (one.f.as_deref(), one.node)) else {
            return self.finish_test(out);
        };
        let (mut series, mut checks, mut retries) = (Vec::new(), VecDeque::new(), Vec::new());
        for f in BTreeSet::from_iter(requests.earlier_successes().filter_map(|one| one.f.as_deref())) {
            let is_repeatable = self.is_repeatable(f);
            // If the file does not recognize a mismatch, that looks like an error.
            let is_readable = f != "cas"
                || requests
                    .exchanges
                    .iter()
                    .any(|one| one.ending == Ending::Mismatch);
            if is_readable && (is_repeatable || f == last) {
                series.extend(self.plan_series(f, leader, !is_repeatable));
            }
            checks.extend(self.plan_effect_checks(f, leader));
            if is_readable && is_repeatable && self.restart.is_none() {
                retries.extend(self.baseline.failed_keys(f).map(|key| {
                    let mut retry = Series::new(f, leader, Target::Leader, 0.0, false);
                    retry.failed_key = Some(key.clone());
                    retry
                }));
            }
        }
        let new_key = self.fresh_keys.as_ref().and_then(FreshKeys::unused_key);
        if new_key.is_some() && self.restart.is_none() {
            let mut creation = Series::new("write", leader, Target::Leader, 0.0, true);
            creation.new_key = new_key;
            checks.push_back(creation);
        }
        checks.extend(retries);
        let has_leader = series
            .iter()
            .any(|one| one.f == last && one.target == Target::Leader);
        let followers = self
            .serving_nodes()
            .into_iter()
            .filter(|node| has_leader && *node != leader);
        series.extend(followers.map(|node| Series::new(last, node, Target::Follower, 0.0, true)));
        series.retain(|one| one.f != last || one.target != Target::Leader || !one.needs_one);
        for one in series.iter_mut().chain(&mut checks) {
            let failed = self.baseline.failed_calls.get(&one.f);
            one.follows_failure =
                one.target != Target::Follower && failed.is_some_and(|nodes| nodes.contains_key(&one.node));
        }
        self.begin_comparison(series, checks, out);
    }

    /// Series that read back the effect of `f`. Only deletes need more than one success, since no other series has them.
    fn plan_effect_checks(&self, f: &str, leader: Node) -> Vec<Series> {
        if self.has_own_operations() || self.restart.is_some() || source_of(f, self.has_reads()).is_none() {
            return Vec::new();
        }
        let mut all = self.plan_series(f, leader, !matches!(f, "delete" | DELETE_RANGE));
        for series in &mut all {
            series.effects = Some(EffectCheck::default());
        }
        all
    }

    fn has_reads(&self) -> bool {
        self.counter.has_succeeded(&Function::Read)
    }

    fn reads_may_lag(&self) -> bool {
        self.options.external.as_ref().is_none_or(|one| one.reads_may_lag)
    }

    /// Series for the requests that a node has failed since it last passed one. With fewer than two other nodes, the one that serves
    /// them may be the leader.
    fn plan_suspects(&self) -> Vec<Series> {
        let (requests, nodes) = (&self.seen.requests, self.serving_nodes());
        // A chance error at the start looks like a follower's rejection.
        let served = requests.of(Stage::Comparison).filter(|one| one.is_served());
        let has_only_leader = requests.followers_reject
            && requests.served_everywhere.is_empty()
            && BTreeSet::from_iter(served.map(|one| one.responder.unwrap_or(one.node))).len() < 2;
        if has_only_leader || nodes.len() < 3 || self.restart.is_some() {
            return Vec::new();
        }
        let mut series = Vec::new();
        for (f, failed) in &self.baseline.failed_calls {
            for (node, call) in failed.iter().filter(|(node, _)| nodes.contains(node)) {
                let share = requests.expected_share_at(f, *node, &nodes);
                let is_repeatable =
                    self.is_repeatable(f) || !self.is_update(call) && self.workload.blocks_ms(call) == 0;
                let mut suspect = Series::new(f, *node, Target::Suspect, share, !is_repeatable);
                suspect.follows_failure = true;
                // It may have been broken from the start.
                suspect.min_share = suspect.min_share.max(requests.earlier_share(f) / 2.0);
                series.extend((share > 0.0).then_some(suspect));
            }
        }
        series
    }

    fn is_repeatable(&self, f: &str) -> bool {
        !self.has_own_operations() && REPEATABLE.contains(&f)
    }

    pub(super) fn is_update(&self, call: &Call) -> bool {
        self.workload.updates().includes(&call.f, &call.value)
    }

    pub(super) fn has_own_operations(&self) -> bool {
        self.options
            .external
            .as_ref()
            .is_some_and(|one| one.has_own_operations)
    }

    /// Whether a request of a series is in the history. Nothing would wait for a replica that has fallen behind again.
    pub(super) fn records_comparison(&self, call: &Call) -> bool {
        !call.writes() && self.write_check.is_none() && !self.reads_may_lag()
    }

    /// The undamaged nodes, except those that pass their share of the requests on to another role.
    pub(super) fn serving_nodes(&self) -> Vec<Node> {
        let has_roles = self
            .options
            .external
            .as_ref()
            .is_some_and(|one| !one.roles.is_empty());
        let has_clients = |node: &Node| {
            let mut all = self.seen.requests.exchanges.iter();
            !has_roles || all.any(|one| one.node == *node && one.has_response() && one.responder.is_none())
        };
        let mut nodes = self.live_nodes();
        nodes.retain(|node| !self.seen.damaged.contains(node) && has_clients(node));
        nodes
    }

    /// `leader` has just served such a request.
    fn plan_series(&self, f: &str, leader: Node, needs_one: bool) -> Vec<Series> {
        let requests = &self.seen.requests;
        let share = requests.earlier_share(f);
        let series = |node, target| Series::new(f, node, target, share, needs_one);
        match requests.needs_no_leader(f) && share >= 0.5 {
            true => Vec::from_iter(
                self.serving_nodes()
                    .into_iter()
                    .map(|node| series(node, Target::Node)),
            ),
            false => vec![series(leader, Target::Leader)],
        }
    }

    fn begin_comparison(&mut self, series: Vec<Series>, checks: VecDeque<Series>, out: &mut Vec<Action>) {
        self.comparison = Some(Comparison {
            awaits_suspects: self.write_check.is_some() || !self.has_own_operations(),
            began_ns: self.now_ns,
            next_ns: self.now_ns,
            series,
            checks,
        });
        self.clock.stalled_ns = 0;
        self.compare(out);
    }

    /// Sends the requests that are due, until all series have ended or the time is up.
    pub(super) fn compare(&mut self, out: &mut Vec<Action>) {
        let is_due = self.is_due();
        let Some(mut comparison) = self.comparison.take() else {
            return;
        };
        if is_due && !comparison.series.is_empty() {
            if self.report_degraded(&comparison) {
                return self.end_comparison(out);
            }
            comparison
                .series
                .drain(..)
                .for_each(|series| self.clear_suspicion(&series));
            self.end_all("unanswered", out);
        }
        // The one that has waited longest goes first, since there may be fewer clients than series.
        comparison.series.sort_by_cached_key(|series| series.due_ns);
        let mut sent = Vec::new();
        comparison.series.retain_mut(|series| {
            let is_ready = series
                .due_ns
                .is_some_and(|due_ns| due_ns.max(comparison.next_ns) <= self.now_ns);
            // A lock may belong to a connection.
            let is_under_way = series
                .effects
                .as_ref()
                .is_some_and(|check| check.next().is_some());
            let is_free = |client: &&usize| is_ready && (!is_under_way || **client == series.client);
            let Some(&client) = self.clients.idle.iter().find(is_free) else {
                return true;
            };
            let Some(call) = self.choose_call(client, series) else {
                return false;
            };
            self.clients.idle.retain(|idle| *idle != client);
            (series.due_ns, series.client) = (None, client);
            comparison.next_ns = self.now_ns + self.pause_after(series);
            self.timers.set(comparison.next_ns, Timer::Final);
            let node = series.choose_node(&call.key);
            sent.push((client, call, node));
            true
        });
        if comparison.series.is_empty() {
            (comparison.series, comparison.began_ns) = if let Some(next) = comparison.checks.pop_front() {
                let external = self.options.external.as_ref().filter(|_| self.reads_may_lag());
                let lag_ns = external.map_or(0, |one| one.convergence_ms.saturating_mul(MS));
                (vec![next], self.now_ns.saturating_add(lag_ns))
            } else if std::mem::take(&mut comparison.awaits_suspects) {
                (self.plan_suspects(), self.now_ns)
            } else {
                return self.end_comparison(out);
            };
            self.comparison = Some(comparison);
            return self.compare(out);
        }
        self.comparison = Some(comparison);
        for (client, call, node) in sent {
            self.invoke_at(client, call, node, Purpose::Comparison, out);
        }
    }

    /// The store may limit its rate, so the series keep that of the test, and half of it after a failure.
    fn pause_after(&self, series: &Series) -> u64 {
        match (self.options.rate > 0.0, series.is_flawless()) {
            (true, true) if self.restart.is_none() => (1e9 / self.options.rate) as u64,
            (true, false) => (2e9 / self.options.rate) as u64,
            _ => 0,
        }
        .min(self.options.recovery_limit_ms * MS / 50)
    }

    fn choose_call(&mut self, client: usize, series: &mut Series) -> Option<Call> {
        let served = self.baseline.served_reads.get(&series.f).map(|(_, call)| call);
        let failed = self.baseline.failed_calls.get(&series.f);
        let failed = failed.and_then(|failed| failed.get(&series.node));
        if self.write_check.is_none() {
            // The final reads may have found no data.
            return served.or(failed.filter(|_| is_read(&series.f))).cloned();
        }
        if series.effects.is_some() {
            return self.choose_step(client, series);
        }
        if series.f == DELETE_RANGE && !self.has_own_operations() {
            // The workload chooses it too rarely.
            let scan = self.baseline.served_reads.get(SCAN)?.1.clone();
            return Some(Call {
                f: DELETE_RANGE.into(),
                ..scan
            });
        }
        if let Some(failed) = failed
            && series.target == Target::Suspect
            && (!self.is_update(failed) || series.f == RELEASE)
        {
            // Unlike an update, it can be sent again.
            return Some(served.unwrap_or(failed).clone());
        }
        let mut call = self.generate_like(client, |call| function_of(call) == series.f)?;
        let searched = series.search.as_ref().map(|(key, _)| key.clone());
        call = self.with_known_key(
            call,
            searched.or(series.new_key.clone()).or(series.failed_key.clone()),
        );
        if let (Function::Cas, Value::List(pair)) = (&call.f, &call.value)
            && let [Value::Nil, new] = &pair[..]
        {
            call.value = vec![new.clone(), new.clone()].into();
        }
        Some(call)
    }

    /// One of the workload's calls. Some clients only watch or consume.
    fn generate_like(&mut self, client: usize, is_wanted: impl Fn(&Call) -> bool) -> Option<Call> {
        let mut generators = [client].into_iter().chain(0..self.clients.active);
        generators.find_map(|client| self.find_call(client, &is_wanted))
    }

    /// The workload does not learn the results, so it drifts towards keys that the store may never have served.
    fn with_known_key(&self, call: Call, chosen: Option<Key>) -> Call {
        let mut call = self.with_writable_key(call);
        let f = if call.f == Function::Delete {
            "write"
        } else {
            call.f.name()
        };
        let known = self
            .baseline
            .written_key(f, self.clients.attempts)
            .filter(|_| self.is_repeatable(f));
        call.key = chosen.or(known).unwrap_or(call.key);
        call
    }

    /// The next call of a series that reads its effects back. Any node may prepare or read.
    fn choose_step(&mut self, client: usize, series: &mut Series) -> Option<Call> {
        let (f, check) = (&*series.f, series.effects.as_mut()?);
        if check.next().is_none() {
            let source = source_of(f, self.has_reads())?;
            let is_source =
                |call: &Call| call.f.name() == source && (f != "txn" || last_write(&call.value).is_some());
            let (mut update, spare) = (
                self.generate_like(client, is_source)?,
                self.generate_like(client, is_source)?,
            );
            // A range needs one of its own keys.
            if f != DELETE_RANGE {
                update = self.with_known_key(update, check.key.clone());
            }
            check.begin(f, update, spare.value, self.has_reads());
        }
        let (step, call) = check.next()?;
        let detour = Node((series.node.0 - 1 + check.detours % self.options.nodes) % self.options.nodes + 1);
        series.peer = Some(detour).filter(|_| *step != Step::Call);
        Some(call.clone())
    }

    /// Takes the result of such a call. Returns the pause before the next.
    fn on_step(&self, series: &mut Series, request: &OpenOperation, end: &OperationResult) -> u64 {
        let Some(check) = &mut series.effects else {
            return 0;
        };
        let (step, key) = (check.next().map(|(step, _)| *step), &request.call.key);
        // A lease may have ended.
        let error = end
            .error
            .as_deref()
            .filter(|error| request.call.f.name() != RELEASE || *error != PRECONDITION_FAILED);
        if let Some(error) = error {
            // A lock is read back by acquiring it, which cannot be repeated.
            let is_lock = step == Some(Step::Read) && series.f == RELEASE;
            if step != Some(Step::Read) || is_lock {
                check.abandon();
            }
            if is_lock && error == PRECONDITION_FAILED {
                check.settling += 1;
                "the lock was still held".clone_into(&mut series.error);
                series.has_errors = true;
                series.add(false);
            } else if step == Some(Step::Call) {
                check.on_rejection();
                series.count(key, Some(error), self.options.nodes);
            } else {
                // The release would follow the lock to another node.
                let stays = series.f == RELEASE
                    && series.target == Target::Node
                    && self.seen.requests.needs_no_leader(ACQUIRE);
                check.detours = check.detours.wrapping_add(u16::from(!is_lock && !stays));
                error.clone_into(&mut series.error);
            }
            return PAUSE_NS;
        }
        // A lock may belong to the node that granted it.
        if let Some(leader) = series
            .peer
            .filter(|_| step == Some(Step::Prepare) && series.f == RELEASE)
        {
            series.node = leader;
        }
        check.detours = 0;
        match check.on_success(&end.value) {
            Progress::Continues if step == Some(Step::Prepare) || series.f == RELEASE => {
                return LAG_PAUSE_NS * check.settling;
            }
            Progress::Continues => {}
            Progress::Passed => series.count(key, None, self.options.nodes),
            Progress::Missed => {
                // Another replica may have it already.
                check.detours = check.misses as u16;
                return LAG_PAUSE_NS;
            }
        }
        0
    }

    fn end_comparison(&mut self, out: &mut Vec<Action>) {
        self.end_all("unanswered", out);
        if self.has_lasting_failure() || self.write_check.is_some() && !self.has_closing() {
            return self.finish_test(out);
        } else if self.write_check.is_some() {
            return self.begin_closing(out);
        }
        self.write_check = Some(WriteCheck::new(self.now_ns));
        self.check_writes(out);
    }

    pub(super) fn on_compared(&mut self, client: usize, request: &OpenOperation, end: OperationResult) {
        let Some(mut comparison) = self.comparison.take() else {
            return;
        };
        let f = function_of(&request.call);
        let is_own = |one: &Series| one.client == client && one.due_ns.is_none();
        if let Some(position) = comparison.series.iter().position(is_own) {
            let series = &mut comparison.series[position];
            let is_legal = |error: &str| match series.target {
                Target::Follower => self.accepts_follower(series),
                // A follower's rejection is the same at its peers.
                Target::Suspect if series.peer.is_some() => !self.is_shared_with_peer(series),
                Target::Suspect if self.has_declared_role(series, &request.call) => true,
                // The range may be empty by now, and a store may reject that.
                _ if f == DELETE_RANGE => self
                    .last_exchange(series)
                    .is_some_and(|one| one.has_response() && !one.may_be_server_error()),
                // Each request is for a new lock, which a peer may then take.
                _ if f == ACQUIRE && !self.has_own_operations() && series.peer.is_none() => false,
                // A node may keep less history than the others.
                _ => error == PRECONDITION_FAILED || f == WATCH && error == COMPACTED,
            };
            let error = end.error.as_deref().filter(|error| !is_legal(error));
            series.has_errors |= self
                .last_exchange(series)
                .is_some_and(|one| match &series.failed_key {
                    // A store may limit its keys.
                    Some(key) if is_fresh(key) && one.ending == Ending::Fail && one.may_be_rejection() => {
                        false
                    }
                    Some(_) => !one.is_refused && !one.has_rejection_status(),
                    None => one.is_unexplained_error(),
                });
            // A queue may be full.
            let is_refusal =
                series.needs_one && end.outcome == Outcome::Fail && f != "delete" && series.new_key.is_none();
            let nodes = self.serving_nodes();
            let has_peers = matches!(series.target, Target::Node | Target::Suspect) && nodes.len() > 1;
            let mut pause_ns = None;
            match error {
                _ if series.effects.is_some() => pause_ns = Some(self.on_step(series, request, &end)),
                Some(_) if is_refusal && series.peer.is_none() && !has_peers => {
                    series.count(&request.call.key, None, self.options.nodes);
                }
                _ if series.target == Target::Suspect
                    || series.peer.is_some()
                    || is_refusal && error.is_some() =>
                {
                    series.count_with_peers(&request.call.key, error, &nodes);
                }
                _ => series.count(&request.call.key, error, self.options.nodes),
            }
            let due_ns = self.now_ns + pause_ns.unwrap_or(if series.is_flawless() { 0 } else { PAUSE_NS });
            series.due_ns = Some(due_ns);
            self.timers.set(due_ns, Timer::Final);
            let enough = match self.restart {
                _ if self.now_ns >= comparison.began_ns + SLOW_NS && !series.has_errors => 1,
                Some(_) => REQUESTS_IN_RESTART,
                None => REQUESTS,
            };
            let is_stale = series.effects.as_ref().is_some_and(|check| check.misses > 0)
                && request.call.f == Function::Read
                && !self.reads_may_lag();
            if is_stale {
                // Repeating the read would hide that.
                self.add_gap(GapKind::LastingErrors, describe_miss(series));
                comparison.series.clear();
                comparison.checks.clear();
                comparison.awaits_suspects = false;
            } else if series.has_passed(enough) {
                let series = comparison.series.remove(position);
                if series.target != Target::Suspect && series.effects.is_none() {
                    self.note_server_error(&series);
                }
                self.clear_suspicion(&series);
            }
        }
        self.comparison = Some(comparison);
    }

    /// Called when a series has ended, so that its node does not get another.
    fn clear_suspicion(&mut self, series: &Series) {
        if let Some(failed) = self.baseline.failed_calls.get_mut(&series.f)
            && matches!(series.target, Target::Node | Target::Suspect)
        {
            failed.remove(&series.node);
        }
    }

    fn last_exchange(&self, series: &Series) -> Option<&Exchange> {
        self.last_exchange_at(series.node, &series.f)
    }

    fn last_exchange_at(&self, node: Node, f: &str) -> Option<&Exchange> {
        let all = self.seen.requests.of(Stage::Comparison);
        let own = all.filter(|one| one.node == node && one.f.as_deref() == Some(f));
        own.max_by_key(|one| one.last_at)
    }

    /// Whether a suspect's last response is a declared rejection of what it never served. A replica has served no update at all.
    fn has_declared_role(&self, series: &Series, call: &Call) -> bool {
        let is_writer = !self.has_own_operations()
            && self.is_update(call)
            && self.baseline.writers.contains(&series.node);
        !is_writer
            && self
                .last_exchange(series)
                .is_some_and(|one| self.seen.requests.is_declared_role(one))
    }

    /// Whether the peer that was asked has failed in the same way as the series' node. Only a known rejection may differ in its message.
    fn is_shared_with_peer(&self, series: &Series) -> bool {
        let other = series
            .peer
            .and_then(|peer| self.last_exchange_at(peer, &series.f));
        let both = self.last_exchange(series).zip(other);
        both.is_some_and(|(own, other)| {
            let may_be_error =
                own.is_server_error() || own.contact == Contact::NotStated && own.ending == Ending::Info;
            own.has_status_of(other) && (!may_be_error || own.repeats(other))
        })
    }

    fn last_server_error(&self, series: &Series) -> Option<&Exchange> {
        self.last_exchange(series).filter(|one| one.may_be_server_error())
    }

    /// Whether a follower's last response may be that of a healthy one.
    fn accepts_follower(&self, series: &Series) -> bool {
        let Some(error) = self.last_server_error(series) else {
            return true;
        };
        let requests = &self.seen.requests;
        let mut early = requests
            .early_rejections
            .iter()
            .filter(|one| one.f == error.f)
            .peekable();
        let served = requests
            .successes(Stage::Comparison)
            .filter(|one| one.f == error.f);
        // Without a healthy rejection to compare with, only other nodes that serve show that there is no leader.
        let may_have_leader = early.peek().is_none()
            && series.requests >= 2
            && BTreeSet::from_iter(served.map(|one| one.node)).len() < 2;
        may_have_leader
            || early
                .chain(requests.of(Stage::Healthy))
                .any(|one| error.has_code_of(one))
    }

    fn note_server_error(&mut self, series: &Series) {
        let is_noted = |one: &Incident| one.circumstance == Circumstance::Follower;
        if let Some(error) = self
            .last_server_error(series)
            .filter(|error| error.is_server_error() && !self.seen.incidents.iter().any(is_noted))
        {
            let text = format!(
                "{} rejects {} requests with {}",
                series.node, series.f, error.error
            );
            self.seen
                .incidents
                .push(Incident::of_request(Circumstance::Follower, text));
        }
    }

    /// Reports the series that have not passed in time. Returns whether that makes further checks pointless.
    fn report_degraded(&mut self, comparison: &Comparison) -> bool {
        let before = (self.seen.failures.len(), self.gaps.len());
        for series in comparison.series.iter().filter(|one| !one.is_recovering()) {
            if series.target == Target::Follower {
                let error = self.last_server_error(series).map(|one| one.error.clone());
                self.seen
                    .requests
                    .failing_writes
                    .extend(error.map(|error| (series.node, error)));
            } else if let Some(key) = &series.failed_key {
                let message = format!(
                    "after the faults, every {} of {key} failed: {}",
                    series.f, series.error
                );
                self.add_gap(GapKind::LastingErrors, message);
            } else if series.new_key.is_some() {
                let text = format!("the last writes of fresh keys failed with {}", series.error);
                self.seen
                    .incidents
                    .push(Incident::of_request(Circumstance::FullStore, text));
            } else if series.effects.as_ref().is_some_and(|check| check.misses > 0) {
                self.add_gap(GapKind::LastingErrors, describe_miss(series));
            } else if series.effects.is_some() && (series.needs_one || series.requests == 0) {
                let message = format!(
                    "{} kept failing after the faults, on objects that were prepared for it: {}",
                    series.f, series.error
                );
                self.add_gap(GapKind::LastingErrors, message);
            } else if series.target == Target::Suspect && series.is_worse() {
                let stopped = &mut self.seen.requests.stopped_serving;
                stopped.insert(series.node, (series.f.clone(), series.error.clone()));
            } else if series.is_worse() {
                self.seen.failures.push(Failure::Degraded {
                    node: (series.target == Target::Node).then_some(series.node),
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
            }
        }
        before != (self.seen.failures.len(), self.gaps.len())
    }
}

fn describe_miss(series: &Series) -> String {
    let what = match &*series.f {
        f @ (WATCH | POLL) => format!("{f} at {} did not return the write that preceded it", series.node),
        f => format!(
            "{} acknowledged a {f}, but a read did not show its effect",
            series.node
        ),
    };
    format!(
        "after the final reads, {what}\nhint: if its response was a rejection, let `ok` under [client] reject it. \
         Otherwise raise --time-limit, so that the history has such operations"
    )
}
