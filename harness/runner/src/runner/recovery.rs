//! Waits for the cluster to recover after all faults were healed.
//!
//! A node has recovered when it is ready and has responded as a healthy node does. The cluster has recovered when it has
//! accepted a write. Every missed deadline is recorded; the verdict decides whether the system caused it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use perjury_core::history::PRECONDITION_FAILED;
use perjury_core::{Function, Outcome, Value};
use perjury_nemesis::Node;
use perjury_verdict::requests::{Ending, Stage};
use perjury_verdict::{Circumstance, Failure, Incident, Recovery, RecoveryEvidence};
use perjury_workloads::{Call, GapKind};

use super::exchanges::READ_ONLY_TXN;
use crate::availability::WRITE_INTERVAL_NS;
use crate::clients::{OpenOperation, Purpose};
use crate::final_reads::FinalReads;
use crate::fresh_keys::FreshKeys;
use crate::options::MS;
use crate::probes::PROBE_KEY;
use crate::record::OperationResult;
use crate::runner::Runner;
use crate::step::{Action, Answer, DRIVER_TIMEOUT, Notice, Receipt};
use crate::timers::Timer;

/// How long a damaged node gets to recover. After that, the final reads go to the others.
const DAMAGED_GRACE_MS: u64 = 5_000;

/// How many of the workload's calls are generated to find a write.
pub(super) const WRITE_CANDIDATES: usize = 64;

/// The attempts to get one write accepted. They follow the final reads, so they can neither overwrite a lost value nor repair a
/// replica before it is read. They are in the history only if the test has a closing.
#[derive(Debug, Default)]
pub(crate) struct WriteCheck {
    pub(crate) began_ns: u64,
    next_ns: u64,
    attempts: usize,
    /// The last result at each node.
    failures: BTreeMap<Node, Arc<str>>,
    /// When the last write ended that the driver reported as unsuccessful.
    failed_ns: Option<u64>,
    /// Whether a write was accepted or the time is up.
    is_over: bool,
}

impl WriteCheck {
    pub(crate) fn new(began_ns: u64) -> Self {
        WriteCheck {
            began_ns,
            ..WriteCheck::default()
        }
    }

    /// The time in which its writes did not succeed.
    pub(crate) fn failing(&self) -> Option<Range<u64>> {
        self.failed_ns.map(|until_ns| self.began_ns..until_ns)
    }
}

impl Runner {
    pub(crate) fn probes_with_writes(&self) -> bool {
        self.options
            .external
            .as_ref()
            .is_some_and(|one| one.probes_with_writes)
    }

    /// The evidence that a node has recovered, if any.
    fn evidence_of(&self, node: Node) -> Option<RecoveryEvidence> {
        if self.unready.contains_key(&node) {
            return None;
        }
        let has_ready_check = self
            .options
            .external
            .as_ref()
            .is_some_and(|one| one.has_ready_check);
        let is_follower = || self.seen.requests.is_healthy_follower(node, has_ready_check);
        self.probes
            .served(node)
            .or_else(|| is_follower().then_some(RecoveryEvidence::Rejected))
    }

    /// Whether a node has damaged data, and its grace period for recovery is over.
    fn is_given_up(&self, node: Node) -> bool {
        self.seen.damaged.contains(&node)
            && self.now_ns >= self.clock.began_ns + DAMAGED_GRACE_MS.min(self.options.recovery_limit_ms) * MS
            && self.evidence_of(node).is_none()
    }

    /// The nodes that have to recover and have not.
    fn unrecovered(&self) -> impl Iterator<Item = Node> + '_ {
        let nodes = self.live_nodes().into_iter();
        nodes.filter(|node| self.evidence_of(*node).is_none() && !self.is_given_up(*node))
    }

    pub(crate) fn has_recovered(&self) -> bool {
        self.unrecovered().next().is_none()
    }

    pub(crate) fn recover(&mut self, out: &mut Vec<Action>) {
        for node in (1..=self.options.nodes).map(Node) {
            if let Some(evidence) = self.evidence_of(node)
                && self.seen.recovery.iter().all(|known| known.node != node)
            {
                let after = (self.now_ns - self.clock.began_ns).saturating_sub(self.clock.stalled_ns);
                self.seen.recovery.push(Recovery {
                    node,
                    after: Some(after),
                    evidence: Some(evidence),
                });
                out.push(Action::Notice(Notice::Recovered { node, after }));
            }
        }
        if self.seen.interrupted || !self.seen.harness_errors.is_empty() {
            return self.finish_test(out);
        }
        let recovered = self.has_recovered();
        if !(recovered && self.clients.busy() == 0 || self.is_due()) {
            return;
        }
        if !recovered {
            self.did_not_recover();
            if self.restart.is_some() {
                return self.finish_test(out);
            }
        }
        self.note_doubtful_followers();
        // Final reads must begin after the last acknowledgement.
        self.end_all("unanswered", out);
        let requests = &self.seen.requests;
        // Followers may reject the probe only because its key is absent.
        let all_read = requests
            .served_everywhere
            .iter()
            .any(|(f, _)| f == "read" || f == READ_ONLY_TXN);
        let has_led = |node| {
            requests
                .exchanges
                .iter()
                .any(|one| one.node == node && one.f.is_none() && one.ending == Ending::Ok)
        };
        let reads = |node| all_read || self.baseline.readers.contains(&node) && !has_led(node);
        let is_follower = |node| requests.may_be_follower(node) && !reads(node);
        let mut nodes = self.live_nodes();
        // A damaged node's responses must be correct, even if it is not ready.
        nodes.retain(|node| {
            self.probes.served(*node).is_some() || !is_follower(*node) && !self.is_given_up(*node)
        });
        if nodes.is_empty() {
            self.add_gap(
                GapKind::RecoveryNotShown,
                "no node with undamaged data is left for the final reads",
            );
            return self.finish_test(out);
        }
        if self.leave_recovery(out) {
            self.plan_final_reads(&nodes, out);
        }
    }

    fn plan_final_reads(&mut self, nodes: &[Node], out: &mut Vec<Action>) {
        self.begin_final_reads(out);
        self.fresh_keys.iter_mut().for_each(FreshKeys::begin_final_reads);
        let calls = self.final_calls();
        self.final_reads = FinalReads::plan(calls, &*self.workload, nodes, self.options.external.as_ref());
        let rests_ms = self.workload.rests_ms();
        if rests_ms > 0 {
            let until_ns = self.now_ns.saturating_add(rests_ms.saturating_mul(MS));
            self.final_reads.pause_until(until_ns, &mut self.timers);
        }
    }

    /// Records the followers that could as well be broken: their rejection is a server error, or has new words.
    fn note_doubtful_followers(&mut self) {
        let requests = &self.seen.requests;
        let followers = self
            .seen
            .recovery
            .iter()
            .filter(|one| one.evidence == Some(RecoveryEvidence::Rejected));
        let probes = followers.filter_map(|one| requests.last(Stage::Recovery, one.node));
        for probe in probes.filter(|probe| !probe.is_served()) {
            if probe.is_server_error() || !requests.of(Stage::Healthy).any(|healthy| probe.repeats(healthy)) {
                let text = format!("{} rejects requests with {}", probe.node, probe.error);
                self.seen
                    .incidents
                    .push(Incident::of_request(Circumstance::Follower, text));
            }
        }
    }

    fn did_not_recover(&mut self) {
        let unrecovered: Vec<Node> = self.unrecovered().collect();
        self.seen
            .recovery
            .retain(|known| !unrecovered.contains(&known.node));
        self.seen.unready = self.unready.keys().copied().collect();
        let mut nodes = Vec::new();
        for node in unrecovered {
            let why = self
                .unready
                .get(&node)
                .map_or(self.probes.last_error(node), String::as_str);
            nodes.push((node, why.to_owned()));
            self.seen.recovery.push(Recovery {
                node,
                after: None,
                evidence: None,
            });
        }
        let limit_ms = self.options.recovery_limit_ms;
        self.seen
            .failures
            .push(Failure::DidNotRecover { nodes, limit_ms });
    }

    /// Which of an operation's equivalent requests failed last, as the end of an error; empty if there is no choice.
    pub(crate) fn name_failing_request(&self, stage: Stage) -> String {
        let requests = &self.seen.requests;
        let failed = requests.of(stage).filter(|one| one.ending != Ending::Ok);
        let last = failed.max_by_key(|one| one.last_at);
        last.filter(|last| {
            requests
                .exchanges
                .iter()
                .any(|one| one.f == last.f && one.variant > 0)
        })
        .map(|last| format!(" (equivalent request {})", last.variant + 1))
        .unwrap_or_default()
    }

    /// A call that may serve as a write outside the history.
    fn next_candidate(&mut self, client: usize) -> Call {
        match self.workload.rounds() {
            Some(rounds) => rounds.fresh_update(&mut self.clients[client].workload_rng),
            None => self.generate(client),
        }
    }

    /// The first of the workload's next calls that is the wanted write.
    pub(super) fn find_call(&mut self, client: usize, is_wanted: impl Fn(&Call) -> bool) -> Option<Call> {
        let mut calls = std::iter::repeat_with(|| self.next_candidate(client)).take(WRITE_CANDIDATES);
        calls.find(is_wanted)
    }

    /// One of the workload's writes, of a function that has succeeded before. If there is a choice, `plain` says whether it is
    /// a plain write, or one that can complete without a change, such as a compare-and-set or a dequeue.
    pub(crate) fn choose_write(&mut self, client: usize, plain: bool) -> Option<Call> {
        let mut fallback = None;
        for _ in 0..WRITE_CANDIDATES {
            let call = self.next_candidate(client);
            let is_write = self.is_update(&call) && self.counter.has_succeeded(&call.f);
            let is_plain = call.f != Function::Cas && call.value != Value::Nil;
            if is_write && (self.workload.rounds().is_some() || plain == is_plain) {
                return Some(call);
            }
            self.workload.on_discarded();
            fallback = fallback.or(is_write.then_some(call));
        }
        fallback
    }

    /// Takes an idle client and a plain write of it. Some clients of an external system only watch or consume.
    pub(super) fn take_idle_writer(&mut self) -> Option<(usize, Call)> {
        for _ in 0..self.clients.idle.len() {
            if let Some(call) = self.choose_write(self.clients.idle[0], true) {
                return self.clients.idle.pop_front().zip(Some(call));
            }
            if self.options.external.is_none() {
                break;
            }
            self.clients.idle.rotate_left(1);
        }
        None
    }

    /// Tries writes at all nodes in turn, until one is accepted or the time is up. They overlap, because
    /// followers may let a write wait.
    pub(crate) fn check_writes(&mut self, out: &mut Vec<Action>) {
        let Some(check) = &self.write_check else { return };
        if check.is_over {
            return self.compare_writes(out);
        }
        if self.is_due() {
            self.report_no_write();
            return self.finish_test(out);
        }
        let (attempts, nodes) = (check.attempts, self.live_nodes());
        let has_room = self.now_ns >= check.next_ns && self.clients.busy() < nodes.len();
        if !has_room || self.clients.idle.is_empty() {
            return;
        }
        let write = self.take_idle_writer();
        if write.is_none() && attempts == 0 {
            // The workload only reads, or its coverage has a gap because no write ever succeeded.
            return self.finish_test(out);
        }
        let pause_ns = self.backoff_ns(WRITE_INTERVAL_NS);
        if let Some(check) = &mut self.write_check {
            check.attempts += 1;
            check.next_ns = self.now_ns + pause_ns;
            self.timers.set(check.next_ns, Timer::Final);
        }
        let Some((client, call)) = write else { return };
        let call = self.with_writable_key(call);
        self.seen.tried_write = true;
        self.invoke_at(
            client,
            call,
            nodes[attempts % nodes.len()],
            Purpose::WriteCheck,
            out,
        );
    }

    /// Gives a write that is not in the history a key that should accept it.
    pub(crate) fn with_writable_key(&self, mut call: Call) -> Call {
        if call.f.name() == "acquire" && matches!(call.value, Value::Int(_)) {
            // An indeterminate acquire may hold one of the workload's locks forever.
            call.key = format!("{PROBE_KEY}{}", self.clients.attempts).into();
        }
        if let Some(key) = self.fresh_keys.as_ref().and_then(FreshKeys::existing_key) {
            call.key = key;
        }
        call
    }

    pub(crate) fn on_write_checked(&mut self, write: &OpenOperation, end: OperationResult) {
        let Some(check) = self.write_check.as_mut().filter(|check| !check.is_over) else {
            return;
        };
        let Some(error) = end.error else {
            // Each equivalent request that worked before has to work again.
            let (requests, f) = (&self.seen.requests, Some(write.call.f.name()));
            check.is_over = requests
                .earlier_successes()
                .filter(|old| old.f.as_deref() == f)
                .all(|old| {
                    requests
                        .successes(Stage::LastWrite)
                        .any(|new| new.is_same_request(old))
                });
            self.seen.accepted_write = check.is_over;
            return;
        };
        if &*error == PRECONDITION_FAILED && self.workload.rounds().is_some_and(|rounds| rounds.can_run_out())
        {
            (check.is_over, self.seen.tried_write) = (true, false);
            return;
        }
        if ![DRIVER_TIMEOUT, PRECONDITION_FAILED].contains(&&*error)
            && self.seen.requests.successes(Stage::LastWrite).next().is_none()
        {
            check.failed_ns = Some(self.now_ns);
        }
        check.failures.insert(write.first_node, error.clone());
        // The attempts at an external system are already recorded.
        if self.watch.is_none() {
            let answer = match end.outcome {
                Outcome::Fail => Answer::Failed {
                    error,
                    observed: None,
                    version: None,
                },
                _ => Answer::Unknown { error },
            };
            let exchange = self.exchange(
                Stage::LastWrite,
                write.first_node,
                &write.window_ns,
                &answer,
                Receipt::default(),
            );
            self.seen.requests.record(exchange);
        }
    }

    fn report_no_write(&mut self) {
        let request = self.name_failing_request(Stage::LastWrite);
        let Some(check) = &mut self.write_check else {
            return;
        };
        check.is_over = true;
        // A follower's rejection must not hide the leader's error.
        let errors = BTreeSet::from_iter(check.failures.values().map(|error| &**error));
        let error = match errors.is_empty() {
            true => self.options.silence().to_owned(),
            false => Vec::from_iter(errors).join("; "),
        };
        self.seen.failures.push(Failure::NoWriteAccepted {
            limit_ms: self.options.recovery_limit_ms,
            error: error + &request,
        });
    }
}
