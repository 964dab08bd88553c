//! Drives a workload with [`Rounds`](perjury_workloads::Rounds): its opening, its simultaneous calls, and its closing.

use std::collections::BTreeSet;

use perjury_core::history::access::is_served;
use perjury_nemesis::Node;
use perjury_verdict::requests::Stage;
use perjury_verdict::{Doubt, DoubtKind};
use perjury_workloads::{Call, GapKind, MAX_ROUND};

use super::Runner;
use crate::clients::Purpose;
use crate::options::MS;
use crate::step::Action;
use crate::timers::Timer;

/// After this time, an opening makes only the calls that it needs most.
const OPENING_NS: u64 = 3_000 * MS;
/// Its pause after an error. The cluster may still be starting.
const ERROR_PAUSE_NS: u64 = 100 * MS;

/// The part of the exam that a model gets: a closing for each node, which is repeated while a function fails.
#[derive(Debug)]
pub(super) struct Closing {
    /// The time of the last success while no function was failing.
    pub progress_ns: u64,
    /// The nodes that have not passed. The closing of the last one is under way.
    nodes: Vec<Node>,
    has_begun: bool,
    is_repeated: bool,
    /// The functions that have been served in it, and those that have yet to make up for a failure.
    served: BTreeSet<String>,
    failing: BTreeSet<String>,
}

impl Runner {
    /// Whether the start phase has got to the workload's opening.
    pub(crate) fn is_opening(&self) -> bool {
        self.phase == crate::Phase::Start && self.key_trial.is_none() && self.recorder.operations() > 0
    }

    /// The node for the next of the calls that are made one at a time, if that is due. They stay at a node that serves, since a
    /// difference between nodes is no fault of the model.
    fn node_of_next_call(&mut self) -> Option<Node> {
        let Some(last) = self.recorder.history().operations.last() else {
            return Some(Node(1));
        };
        let interval_ns = if self.options.rate > 0.0 {
            (1e9 / self.options.rate) as u64
        } else {
            0
        };
        let pause_ns = interval_ns.max(if is_served(last) { 0 } else { ERROR_PAUSE_NS });
        let due_ns = last.invoked.time.saturating_add(pause_ns);
        if self.clients.busy() > 0 {
            return None;
        } else if self.now_ns < due_ns {
            self.timers.set(due_ns, Timer::Final);
            return None;
        }
        let name = last.completion.node.as_ref();
        let node = name.and_then(|name| name.parse().ok()).unwrap_or(Node(1));
        Some(if is_served(last) {
            node
        } else {
            Node(node.0 % self.options.nodes + 1)
        })
    }

    fn call_alone(&mut self, call: Call, node: Node, purpose: Purpose, out: &mut Vec<Action>) {
        self.clients.idle.retain(|client| *client != 0);
        self.invoke_at(0, call, node, purpose, out);
    }

    pub(crate) fn continue_opening(&mut self, out: &mut Vec<Action>) {
        let Some(node) = self.node_of_next_call() else {
            return;
        };
        let first = self.recorder.history().operations.first();
        let is_late = first.is_some_and(|first| self.now_ns >= first.invoked.time + OPENING_NS);
        let rng = &mut self.clients[0].workload_rng;
        match self
            .workload
            .rounds()
            .map_or(Ok(None), |rounds| rounds.opening_call(is_late, rng))
        {
            Ok(Some(call)) => self.call_alone(call, node, Purpose::Workload, out),
            Ok(None) => {
                self.seen.responses.confirmed = self.recorder.operations();
                self.begin_main(out);
            }
            Err(why) => {
                self.seen.doubts.push(Doubt::new(DoubtKind::WrongModel, why));
                self.finish_test(out);
            }
        }
    }

    /// Whether the test ends with a closing. Its last writes are then in the history, since the closing may meet their objects.
    pub(super) fn has_closing(&mut self) -> bool {
        self.call_log.is_none() && self.restart.is_none() && self.workload.rounds().is_some()
    }

    pub(super) fn begin_closing(&mut self, out: &mut Vec<Action>) {
        self.closing = Some(Closing {
            progress_ns: self.now_ns,
            served: BTreeSet::new(),
            failing: BTreeSet::new(),
            nodes: self.serving_nodes(),
            has_begun: false,
            is_repeated: false,
        });
        self.clock.stalled_ns = 0;
        self.continue_closing(out);
    }

    pub(super) fn continue_closing(&mut self, out: &mut Vec<Action>) {
        if self.is_due() {
            self.end_all("unanswered", out);
            self.report_failed_closing();
            return self.finish_test(out);
        }
        let Some(mut node) = self.node_of_next_call() else {
            return;
        };
        let Some(closing) = &mut self.closing else { return };
        let requests = &self.seen.requests;
        let last = requests.of(Stage::Comparison).max_by_key(|one| one.last_at);
        if let Some((last, f)) = last
            .filter(|_| closing.has_begun)
            .and_then(|one| Some((one, one.f.clone()?)))
        {
            if last.is_served() {
                closing.failing.remove(&f);
                closing.served.insert(f);
                if closing.failing.is_empty() && !closing.is_repeated {
                    closing.progress_ns = self.now_ns;
                }
            } else if !requests.was_rejected_before(last) {
                closing.failing.insert(f);
                if requests.was_served_everywhere(last) && !requests.followers_reject {
                    node = last.node;
                }
            } else if !closing.served.contains(&f) && requests.earlier_share(&f) > 0.0 {
                // The rejection may be legal, but it leaves nothing to read back.
                closing.failing.insert(f);
            }
        }
        let call = loop {
            let Some(&first) = closing.nodes.last() else {
                return self.finish_test(out);
            };
            let rng = &mut self.clients[0].workload_rng;
            if let Some(call) = self.workload.rounds().and_then(|rounds| rounds.closing_call(rng)) {
                node = if std::mem::replace(&mut closing.has_begun, true) {
                    node
                } else {
                    first
                };
                break call;
            }
            closing.has_begun = false;
            closing.served.clear();
            closing.is_repeated = !std::mem::take(&mut closing.failing).is_empty();
            if !closing.is_repeated {
                closing.nodes.pop();
                closing.progress_ns = self.now_ns;
            }
        };
        self.call_alone(call, node, Purpose::Comparison, out);
    }

    fn report_failed_closing(&mut self) {
        let failed = self
            .seen
            .requests
            .of(Stage::Comparison)
            .filter(|one| !one.is_served());
        let last = failed.max_by_key(|one| one.last_at);
        let kind = match last.is_some_and(|one| one.may_be_server_error()) {
            true => GapKind::LastingErrors,
            false => GapKind::RecoveryNotShown,
        };
        let cause = last.and_then(|one| {
            Some(format!(
                "{} failed at {} with {}",
                one.f.as_ref()?,
                one.node,
                one.error
            ))
        });
        let message = format!(
            "after the faults, the updates of the model could not all be made and read back: {}",
            cause.as_deref().unwrap_or("raise --recovery-limit")
        );
        self.add_gap(kind, message);
    }

    /// Starts as many rounds as are due.
    pub(crate) fn start_due_rounds(&mut self, out: &mut Vec<Action>) {
        let has_fault = !self.faults.is_quiet();
        // During a fault, most clients may be waiting for one node.
        let least = if has_fault {
            1
        } else {
            MAX_ROUND.min(self.clients.active)
        };
        let is_service = self
            .options
            .external
            .as_ref()
            .is_some_and(|one| one.has_stores && !one.reports_leader);
        while self.pace.is_due(self.now_ns) {
            let (idle, rng) = (self.available_clients(), &mut self.clients[0].workload_rng);
            let rounds = self.workload.rounds().filter(|_| idle >= least);
            let calls = rounds
                .map(|rounds| rounds.round(idle, self.now_ns, has_fault, rng))
                .unwrap_or_default();
            self.pace.count_round(calls.len(), self.now_ns);
            if calls.is_empty() {
                return;
            }
            for call in calls {
                let client = self
                    .clients
                    .idle
                    .pop_front()
                    .expect("a round has at most one call for each idle client");
                // A lock inside the process hides a race unless the calls reach several instances.
                let node = match is_service && !has_fault && !self.followers_reject() {
                    true => Node((self.clients.attempts % u64::from(self.options.nodes)) as u16 + 1),
                    false => self.clients[client].choose(self.now_ns, &call.f),
                };
                self.invoke_at(client, call, node, Purpose::Workload, out);
            }
        }
    }
}
