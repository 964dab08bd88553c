//! Decides whether the cluster has recovered after all faults were healed.
//!
//! A node has recovered when it is ready and has responded as a healthy node does. The cluster has recovered when it has
//! accepted a write. A missed deadline is a failure of the system only if the harness cannot have caused it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use perjury_checker::history::PRECONDITION_FAILED;
use perjury_checker::{Function, Outcome, Value};
use perjury_nemesis::{Node, list_nodes};
use perjury_workloads::{Call, GapKind};

use crate::clients::Purpose;
use crate::final_reads::FinalReads;
use crate::options::MS;
use crate::probes::{PROBE_KEY, suggests_silence};
use crate::record::OperationResult;
use crate::runner::Runner;
use crate::step::{Action, DRIVER_TIMEOUT, Notice, Phase};
use crate::summary::{Failure, Recovery, RecoveryEvidence};
use crate::timers::Timer;

/// How long a damaged node gets to recover. After that, the final reads go to the others.
const DAMAGED_GRACE_MS: u64 = 5_000;

const WRITE_INTERVAL_NS: u64 = 50 * MS;

/// How many of the workload's calls are generated to find a write.
const WRITE_CANDIDATES: usize = 64;

const DRIVER_HINT: &str =
    "the driver did not respond, so it may be the one that hangs. Let it report its own timeouts with `info`";

/// The attempts to get one write accepted. They follow the final reads and are not part of the history, so they can neither
/// overwrite a lost value nor repair a replica before it is read.
#[derive(Debug, Default)]
pub(crate) struct WriteCheck {
    pub(crate) began_ns: u64,
    next_ns: u64,
    attempts: usize,
    /// The last result at each node.
    failures: BTreeMap<Node, (Outcome, Arc<str>)>,
    /// When the last write ended that the driver reported as unsuccessful.
    failed_ns: Option<u64>,
    pub(crate) is_accepted: bool,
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
    /// Whether the followers of this system reject requests, as far as the run has shown.
    pub(crate) fn followers_reject(&self) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.followers_reject)
    }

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
        let is_follower =
            || self.followers_reject() && self.probes.rejects_as_follower(node, has_ready_check);
        self.probes
            .served(node)
            .or_else(|| is_follower().then_some(RecoveryEvidence::Rejected))
    }

    /// Whether a node has damaged data, and its grace period for recovery is over.
    fn is_given_up(&self, node: Node) -> bool {
        self.damaged.contains(&node)
            && self.now_ns
                >= self.phase_began_ns() + DAMAGED_GRACE_MS.min(self.options.recovery_limit_ms) * MS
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
                && self.recovery.iter().all(|known| known.node != node)
            {
                let after = self.now_ns - self.phase_began_ns();
                self.recovery.push(Recovery {
                    node,
                    after: Some(after),
                    evidence: Some(evidence),
                });
                out.push(Action::Notice(Notice::Recovered { node, after }));
            }
        }
        if self.interrupted || !self.harness_errors.is_empty() {
            return self.finish_test(out);
        }
        let recovered = self.has_recovered();
        if !(recovered && !self.is_busy() || self.is_due()) {
            return;
        }
        if !recovered {
            self.did_not_recover();
        }
        // Final reads must begin after the last acknowledgement.
        self.end_all("unanswered", out);
        let followers = if self.followers_reject() {
            self.probes.rejecting()
        } else {
            BTreeSet::new()
        };
        let mut nodes = self.live_nodes();
        // A damaged node's responses must be correct, even if it is not ready.
        nodes.retain(|node| {
            self.probes.served(*node).is_some() || !followers.contains(node) && !self.is_given_up(*node)
        });
        if nodes.is_empty() {
            self.add_gap(
                GapKind::RecoveryNotShown,
                "no node with undamaged data is left for the final reads",
            );
            return self.finish_test(out);
        }
        self.enter_phase(Phase::Final, out);
        self.begin_final_reads(out);
        self.final_reads = FinalReads::plan(&mut *self.workload, &nodes, self.options.external.as_ref());
        let rests_ms = self.workload.rests_ms();
        if rests_ms > 0 {
            let until_ns = self.now_ns.saturating_add(rests_ms.saturating_mul(MS));
            self.final_reads.pause_until(until_ns, &mut self.timers);
        }
    }

    fn did_not_recover(&mut self) {
        let unrecovered: Vec<Node> = self.unrecovered().collect();
        self.recovery.retain(|known| !unrecovered.contains(&known.node));
        // One silent node is enough to explain the errors of the others: it may be the leader.
        let is_driver_silent = unrecovered
            .iter()
            .any(|node| self.probes.last_error(*node) == DRIVER_TIMEOUT);
        let followers = if self.followers_reject() {
            self.probes.rejecting()
        } else {
            BTreeSet::new()
        };
        let (mut failed, mut silent) = (Vec::new(), BTreeSet::new());
        for node in unrecovered {
            let error = self.probes.last_error(node).to_owned();
            match self.unready.get(&node) {
                Some(why) => failed.push((node, why.clone())),
                None if is_driver_silent => drop(silent.insert(node)),
                None if followers.contains(&node) => self.add_gap(
                    GapKind::RecoveryNotShown,
                    format!(
                        "{node} rejects requests in a way that no healthy follower did: {error}. If that is normal, add `ready` \
                         under [node] or `fail` under [client]"
                    ),
                ),
                None => failed.push((node, error)),
            }
        }
        if !silent.is_empty() {
            let message = format!(
                "the recovery of {} was not observed: {DRIVER_HINT}",
                list_nodes(&silent)
            );
            self.add_gap(GapKind::DriverTimeout, message);
        }
        if failed.is_empty() {
            return;
        }
        if self.unconfirmed_heal.is_none() {
            let nodes = failed.iter().map(|(node, _)| Recovery {
                node: *node,
                after: None,
                evidence: None,
            });
            self.recovery.extend(nodes);
        }
        let limit_ms = self.options.recovery_limit_ms;
        self.report_unavailable(
            Failure::DidNotRecover {
                nodes: failed,
                limit_ms,
            },
            None,
        );
    }

    /// Records a missed deadline: as a failure of the system, or as a gap if the harness may be the cause.
    pub(crate) fn report_unavailable(&mut self, failure: Failure, last_error: Option<&str>) {
        if last_error == Some(DRIVER_TIMEOUT) {
            self.add_gap(GapKind::DriverTimeout, format!("{failure}; {DRIVER_HINT}"));
        } else if self.probes_with_writes()
            && matches!(failure, Failure::FinalReadsFailed { .. })
            && last_error.is_some_and(suggests_silence)
        {
            let hint = "if a dequeue waits for a message, shorten that wait or raise --request-timeout";
            self.add_gap(GapKind::RecoveryNotShown, format!("{failure}; {hint}"));
        } else if let Some(problem) = &self.unconfirmed_heal {
            self.add_gap(
                GapKind::FaultNotUndone,
                format!("a fault may still be active ({problem}), and {failure}"),
            );
        } else {
            self.failures.push(failure);
        }
    }

    /// One of the workload's writes, of a function that has succeeded before. If there is a choice, `plain` says whether it is
    /// a plain write, or one that can complete without a change, such as a compare-and-set or a dequeue.
    pub(crate) fn choose_write(&mut self, client: usize, plain: bool) -> Option<Call> {
        let mut fallback = None;
        for _ in 0..WRITE_CANDIDATES {
            let call = self.workload.next(client, &mut self.clients[client].workload_rng);
            if !call.writes() || !self.counter.has_succeeded(&call.f) {
                continue;
            }
            if plain == (call.f != Function::Cas && call.value != Value::Nil) {
                return Some(call);
            }
            fallback.get_or_insert(call);
        }
        fallback
    }

    /// Tries writes at all nodes in turn, and ends the test when one is accepted or the time is up. They overlap, because
    /// followers may let a write wait.
    pub(crate) fn check_writes(&mut self, out: &mut Vec<Action>) {
        let Some(check) = &self.write_check else { return };
        if check.is_accepted {
            return self.finish_test(out);
        }
        if self.is_due() {
            self.report_no_write();
            return self.finish_test(out);
        }
        let (attempts, nodes) = (check.attempts, self.live_nodes());
        let has_room = self.now_ns >= check.next_ns && self.clients.len() - self.idle.len() < nodes.len();
        let Some(&client) = self.idle.front().filter(|_| has_room) else {
            return;
        };
        let write = self.choose_write(client, true);
        if write.is_none() && attempts == 0 {
            // The workload only reads, or its coverage has a gap because no write ever succeeded.
            return self.finish_test(out);
        }
        if let Some(check) = &mut self.write_check {
            check.attempts += 1;
            check.next_ns = self.now_ns + WRITE_INTERVAL_NS;
            self.timers.set(check.next_ns, Timer::Final);
        }
        let Some(mut call) = write else { return };
        if call.f.name() == "acquire" {
            // An indeterminate acquire may hold one of the workload's locks forever.
            call.key = format!("{PROBE_KEY}{attempts}").into();
        }
        self.idle.pop_front();
        self.invoke_at(
            client,
            call,
            nodes[attempts % nodes.len()],
            Purpose::WriteCheck,
            out,
        );
    }

    pub(crate) fn on_write_checked(&mut self, node: Node, end: OperationResult) {
        let Some(check) = &mut self.write_check else {
            return;
        };
        if end.outcome == Outcome::Ok {
            check.is_accepted = true;
        } else if let Some(error) = end.error.filter(|_| !check.is_accepted) {
            if ![DRIVER_TIMEOUT, PRECONDITION_FAILED].contains(&&*error) {
                check.failed_ns = Some(self.now_ns);
            }
            check.failures.insert(node, (end.outcome, error));
        }
    }

    fn report_no_write(&mut self) {
        let Some(check) = &self.write_check else { return };
        let untried = self
            .live_nodes()
            .into_iter()
            .find(|node| !check.failures.contains_key(node));
        // Any node may be the leader, so an ambiguous error at one of them is enough.
        let is_doubtful = |error: &str| [DRIVER_TIMEOUT, PRECONDITION_FAILED].contains(&error);
        let results = check.failures.values();
        let result = results.max_by_key(|(outcome, error)| (is_doubtful(error), *outcome == Outcome::Fail));
        let (outcome, error) = result
            .cloned()
            .unwrap_or_else(|| (Outcome::Info, self.options.silence().into()));
        let failure = Failure::NoWriteAccepted {
            limit_ms: self.options.recovery_limit_ms,
            error: error.to_string(),
        };
        let has_own_operations = self
            .options
            .external
            .as_ref()
            .is_some_and(|one| one.has_own_operations);
        if let Some(node) = untried.filter(|_| &*error != DRIVER_TIMEOUT) {
            self.add_gap(
                GapKind::RecoveryNotShown,
                format!("{failure}; the time was too short for an attempt at {node}"),
            );
        } else if !self.damaged.is_empty() {
            let nodes = list_nodes(&self.damaged);
            self.add_gap(
                GapKind::RecoveryNotShown,
                format!("{failure}; the damaged data of {nodes} may explain that"),
            );
        } else if has_own_operations && outcome == Outcome::Fail || &*error == PRECONDITION_FAILED {
            self.add_gap(
                GapKind::RecoveryNotShown,
                format!("{failure}; that may be a legal response"),
            );
        } else {
            self.report_unavailable(failure, Some(&error));
        }
    }
}
