//! Records how each request to an external system ended, and probes its nodes for comparison.

use std::ops::Range;

use perjury_core::Value;
use perjury_core::history::PRECONDITION_FAILED;
use perjury_nemesis::Node;
use perjury_verdict::requests::{Contact, Ending, Exchange, Stage};
use perjury_verdict::{Circumstance, Incident};
use perjury_workloads::Call;
use perjury_workloads::scan::SCAN;

use crate::clients::{OpenOperation, Purpose};
use crate::options::MS;
use crate::probes::{OpenProbe, PROBE_KEY};
use crate::runner::Runner;
use crate::step::{Action, Answer, FaultRecord, Phase, Receipt};

/// For how long into the main phase a cluster without faults is taken to be healthy.
const HEALTHY_NS: u64 = 1_000 * MS;

/// Once one node is available, how long the others get to follow.
const FOLLOWER_GRACE_NS: u64 = 1_000 * MS;

/// The same if their errors may be timeouts.
const SLOW_FOLLOWER_GRACE_NS: u64 = 10_000 * MS;

/// How often the probes at the start are repeated, to rule out that a moving leader has served each of them.
const MAX_REPROBES: u32 = 2;

/// The time between two rounds of probes, during the main phase and during final reads that fail.
const ROUND_INTERVAL_NS: u64 = 250 * MS;

/// How many rounds of probes follow the first empty read of a written key, and the time between them.
const ABSENCE_ROUNDS: u32 = 20;
const ABSENCE_INTERVAL_NS: u64 = 50 * MS;

/// How long after a node's next response it may still execute a dequeue that timed out. The checker of queues assumes the same.
const LATE_DEQUEUE_NS: u64 = 2_000 * MS;

/// For how long after a heal a fault may still garble responses.
const AFTERMATH_NS: u64 = 2_000 * MS;

/// The function under which transactions without a write are recorded.
pub(super) const READ_ONLY_TXN: &str = "read-only txn";

/// The function under which a call is recorded.
pub(super) fn function_of(call: &Call) -> &str {
    match call.f.name() {
        // Followers may serve these and no others.
        "txn" if !call.writes() => READ_ONLY_TXN,
        name => name,
    }
}

/// Whether a recorded function returns data and changes nothing, not even a consumer's position.
pub(super) fn is_read(f: &str) -> bool {
    matches!(f, "read" | READ_ONLY_TXN | SCAN)
}

/// Whether a request was a read that found no value.
fn found_nothing(f: &str, result: &Value) -> bool {
    match (f, result) {
        ("read", Value::Nil) => true,
        ("read" | SCAN, Value::List(items)) => items.is_empty(),
        (READ_ONLY_TXN, Value::List(steps)) => steps.iter().all(|step| {
            matches!(step, Value::List(step) if step.last().is_some_and(|read| found_nothing("read", read)))
        }),
        _ => false,
    }
}

impl Runner {
    /// The record of a request that has just ended, as that of a probe.
    pub(crate) fn exchange(
        &self,
        stage: Stage,
        node: Node,
        window_ns: &Range<u64>,
        answer: &Answer,
        receipt: Receipt,
    ) -> Exchange {
        let (ending, error) = match answer {
            Answer::Ok { .. } => (Ending::Ok, ""),
            Answer::Failed { error, .. } if &**error == PRECONDITION_FAILED => (Ending::Mismatch, &**error),
            Answer::Failed { error, .. } | Answer::Unavailable { error, .. } => (Ending::Fail, &**error),
            Answer::Unknown { error } if receipt.is_unreadable => (Ending::Unreadable, &**error),
            Answer::Unknown { error } => (Ending::Info, &**error),
        };
        Exchange {
            stage,
            node,
            responder: receipt.responder.filter(|other| *other != node),
            f: None,
            variant: receipt.variant,
            is_known_size: false,
            is_refused: receipt.is_refused,
            is_declined: receipt.is_declined,
            lacks_status: receipt.lacks_status,
            ending,
            contact: match receipt.contact {
                _ if !matches!(ending, Ending::Fail | Ending::Info) => Contact::Responded,
                Contact::NotStated if self.now_ns >= window_ns.end => Contact::NoResponse,
                stated => stated,
            },
            error: error.to_owned(),
            count: 1,
            first_at: self.now_ns,
            last_at: self.now_ns,
            fastest_ns: self.now_ns - window_ns.start,
        }
    }

    /// The stage of a request of the main phase. After the first moments, a node may have broken even without a fault.
    fn main_stage(&self) -> Stage {
        let is_early = self.phase == Phase::Main && self.now_ns < self.clock.began_ns + HEALTHY_NS;
        match (is_early || self.is_opening()) && self.faults.records().is_empty() {
            true => Stage::Healthy,
            false => Stage::Main,
        }
    }

    /// Records the response to a client's attempt at `asked`.
    pub(crate) fn record_attempt(&mut self, client: usize, asked: Node, answer: &Answer, receipt: Receipt) {
        let Some(open) = self.clients[client]
            .open
            .as_ref()
            .filter(|_| self.watch.is_some())
        else {
            return;
        };
        let stage = match open.purpose {
            // Even in the first moments, this is not how a healthy node responds.
            Purpose::Workload
                if !matches!(answer, Answer::Ok { .. })
                    && !self.followers_reject()
                    && self.baseline.must_read(asked, &open.call, self.options.nodes) =>
            {
                Stage::Main
            }
            Purpose::Workload | Purpose::OutageProbe => self.main_stage(),
            Purpose::Probe => Stage::Recovery,
            Purpose::FinalRead => Stage::FinalRead,
            Purpose::WriteCheck => Stage::LastWrite,
            Purpose::Comparison => Stage::Comparison,
        };
        let f = function_of(&open.call);
        let exchange = Exchange {
            f: Some(f.to_owned()),
            is_known_size: stage == Stage::FinalRead && self.baseline.is_known_size(&open.call),
            ..self.exchange(stage, asked, &open.window_ns, answer, receipt)
        };
        if let Some(watch) = self.watch.as_mut().filter(|_| self.phase == Phase::Main) {
            watch.on_answer(&exchange, open, answer);
            self.load_fit.count(&exchange, open.window_ns.start, open.writes);
            for stop in self.faults.stops_of(open.node, open.window_ns.start) {
                self.counter.on_request_at_stopped_node(&stop, &exchange);
            }
        }
        if self.phase == Phase::Main && self.faults.records().is_empty() {
            self.seen.requests.count_early(&exchange);
        }
        let is_over = |fault: &FaultRecord| {
            fault
                .healed_at
                .is_some_and(|at| at + AFTERMATH_NS < open.began_ns)
        };
        if receipt.is_unreadable && self.faults.records().iter().all(is_over) {
            self.seen
                .requests
                .unreadable_without_fault
                .insert(open.call.f.name().to_owned());
        }
        let may_be_refusal =
            exchange.ending == Ending::Fail && self.has_own_operations() && !self.followers_reject();
        if exchange.is_served() {
            let is_update = self.is_update(&open.call);
            if is_update && exchange.ending == Ending::Ok {
                self.baseline.writers.insert(exchange.responder.unwrap_or(asked));
            }
            self.former_leaders
                .on_served(&exchange, f, is_update || self.followers_reject());
        } else if self.met_no_fault(&exchange)
            && !may_be_refusal
            && (exchange.has_response() || self.workload.blocks_ms(&open.call) == 0)
        {
            self.former_leaders
                .on_failed(&exchange, f, &self.seen.requests, self.is_leader_idle());
        }
        if !exchange.is_served() {
            let failed = self.baseline.failed_calls.entry(f.to_owned()).or_default();
            failed.insert(asked, open.call.clone());
        } else if let (Phase::Main, Some(failed)) = (self.phase, self.baseline.failed_calls.get_mut(f)) {
            failed.remove(&asked);
        }
        if stage == Stage::Healthy {
            self.baseline.on_early_answer(asked, &open.call, exchange.ending);
        }
        let is_like_probe = self.probes_with_writes() && open.call.value != Value::Nil;
        // A follower may know that a key is absent, and reject all other reads.
        if matches!(answer, Answer::Ok { value, .. } if found_nothing(f, value)) {
            let is_first = self.probes.absence_rounds.is_none();
            if is_first && receipt.form.is_some() && self.baseline.was_written(&open.call.key) {
                self.probes.absence_rounds = Some(ABSENCE_ROUNDS);
            }
            return self.seen.requests.record(exchange);
        }
        if let (Stage::FinalRead, Answer::Ok { value, .. }) = (stage, answer)
            && is_read(f)
        {
            self.baseline.on_final_read(f, asked, &open.call, value);
        }
        if matches!(f, "read" | READ_ONLY_TXN)
            && exchange.ending == Ending::Ok
            && exchange.responder.is_none()
            && self.is_undisturbed()
        {
            self.baseline.readers.insert(asked);
        }
        self.record_exchange(exchange, is_like_probe);
    }

    /// Records the response to a probe that is not in the history.
    pub(crate) fn record_probe(&mut self, node: Node, attempt: u64, answer: &Answer, receipt: Receipt) {
        if self
            .probes
            .open
            .get(&node)
            .is_some_and(|probe| probe.attempt == attempt)
            && let Some(OpenProbe { stage, window_ns, .. }) = self.probes.open.remove(&node)
        {
            let stage = if stage == Stage::Main {
                self.main_stage()
            } else {
                stage
            };
            // A response that follows the deadline is no evidence about it.
            if stage != Stage::Recovery || self.phase == Phase::Recover {
                let exchange = self.exchange(stage, node, &window_ns, answer, receipt);
                if exchange.is_served() {
                    let needs_leader = self.followers_reject();
                    self.former_leaders.on_served(&exchange, PROBE_KEY, needs_leader);
                } else if self.met_no_fault(&exchange) {
                    self.former_leaders.on_failed(
                        &exchange,
                        PROBE_KEY,
                        &self.seen.requests,
                        self.is_leader_idle(),
                    );
                }
                self.record_exchange(exchange, true);
            }
        }
    }

    fn record_exchange(&mut self, exchange: Exchange, is_like_probe: bool) {
        if self.is_undisturbed() && self.baseline.completes_rounds(&exchange, self.options.nodes) {
            let request = exchange.f.clone().map(|f| (f, exchange.variant));
            self.seen.requests.served_everywhere.extend(request);
            if is_like_probe && self.followers_reject() {
                self.set_followers_reject(false);
                // The rejections came from nodes that were still starting. After a fault, old leaders may be serving instead.
                let all = self.seen.requests.exchanges.iter_mut();
                for early in all.filter(|one| one.stage == Stage::Healthy && one.ending != Ending::Ok) {
                    if self.faults.records().is_empty() {
                        early.stage = Stage::Start;
                    }
                }
            }
        }
        if self.phase == Phase::Main && self.faults.records().is_empty() {
            self.seen.requests.note_early(&exchange);
            // The remaining rounds should precede the first fault.
            if exchange.f.is_none() && self.baseline.has_ended_round(&exchange) {
                self.probes.next_round_ns = self.now_ns;
            }
        }
        self.seen.requests.record(exchange);
    }

    fn is_undisturbed(&self) -> bool {
        self.phase == Phase::Main && self.watch.as_ref().is_some_and(|watch| watch.is_quiet())
    }

    /// Whether no fault was active during a request.
    fn met_no_fault(&self, exchange: &Exchange) -> bool {
        // In these phases, a fault without an end was never injected.
        let is_over = |fault: &FaultRecord| fault.healed_at.is_none_or(|at| at <= exchange.sent_at());
        (matches!(self.phase, Phase::Recover | Phase::Final) || self.is_undisturbed())
            && self.faults.records().iter().all(is_over)
    }

    /// A node that has recovered gets no more probes.
    fn is_leader_idle(&self) -> bool {
        self.phase == Phase::Recover && self.probes.first_served_ns().is_some()
    }

    /// Whether the followers of this system reject requests, as far as the run has shown.
    pub(crate) fn followers_reject(&self) -> bool {
        self.seen.requests.followers_reject
    }

    pub(crate) fn set_followers_reject(&mut self, reject: bool) {
        self.seen.requests.followers_reject = reject;
        self.watch
            .iter_mut()
            .for_each(|watch| watch.followers_reject = reject);
    }

    /// Until when a probe from the start may still take effect, if that is in the future. It may be a dequeue that ignores its key,
    /// and the history would not explain where the message went.
    pub(crate) fn late_probes_end_ns(&self) -> Option<u64> {
        let probes = self
            .seen
            .requests
            .of(Stage::Start)
            .filter(|_| self.probes_with_writes());
        let unanswered = probes
            .clone()
            .filter(|one| one.ending == Ending::Info && !one.has_response());
        let next_responses = unanswered.filter_map(|lost| {
            let served = probes
                .clone()
                .find(|one| one.node == lost.node && one.ending == Ending::Ok)?;
            [served.first_at, served.last_at]
                .into_iter()
                .find(|at_ns| *at_ns > lost.last_at)
        });
        Some(next_responses.max()? + LATE_DEQUEUE_NS).filter(|end_ns| self.now_ns < *end_ns)
    }

    /// Whether the test can begin: all nodes serve, or one of an external system does and the others keep rejecting.
    pub(crate) fn is_available(&mut self, out: &mut Vec<Action>) -> bool {
        let waiting = Vec::from_iter(self.probes.not_serving(self.faults.dead_nodes()));
        let Some(since_ns) = self.probes.first_served_ns().filter(|_| self.watch.is_some()) else {
            return waiting.is_empty();
        };
        if waiting.is_empty() {
            if self.probes.has_failures() && self.probes.reprobes == MAX_REPROBES {
                // The nodes have only served in turn, so the leader may still be moving.
                self.accept_rejections(|probe| {
                    probe.is_likely_rejection() && probe.last_at + FOLLOWER_GRACE_NS >= since_ns
                });
                return true;
            } else if !self.probes.has_failures() || self.is_due() {
                return true;
            }
            self.probes.reprobes += 1;
            self.probes.reset();
            self.probe_all(out);
            return false;
        }
        let rejection = |node| {
            let probe = self.seen.requests.last(Stage::Start, node)?;
            let grace_ns = if probe.is_likely_rejection() {
                FOLLOWER_GRACE_NS
            } else {
                SLOW_FOLLOWER_GRACE_NS
            };
            (probe.may_be_rejection() && self.now_ns >= since_ns + grace_ns).then(|| probe.clone())
        };
        let Some(rejections) = waiting.into_iter().map(rejection).collect::<Option<Vec<_>>>() else {
            return false;
        };
        self.accept_rejections(|probe| rejections.contains(probe));
        true
    }

    /// Takes some of the probes at the start for the rejections of healthy followers.
    fn accept_rejections(&mut self, is_healthy: impl Fn(&Exchange) -> bool) {
        let probes = self.seen.requests.exchanges.iter_mut();
        for probe in probes.filter(|probe| is_healthy(probe)) {
            probe.stage = Stage::Healthy;
        }
        let has_rejections = self.seen.requests.of(Stage::Healthy).next().is_some();
        self.set_followers_reject(has_rejections);
    }

    /// Probes all nodes at once, if that is due. In the main phase, this shows whether nodes that rejected the first probes were
    /// only starting. While final reads fail, it shows whether their nodes serve anything else. After an empty read, it shows how
    /// an absent key is reported if all empty results so far were rejections.
    pub(crate) fn probe_for_comparison(&mut self, out: &mut Vec<Action>) {
        let examines_reads = self.comparison.is_some() && self.write_check.is_none();
        let rounds = self
            .probes
            .absence_rounds
            .filter(|rounds| *rounds > 0 && (self.is_undisturbed() || examines_reads));
        let stage = match self.phase {
            Phase::Main if rounds.is_some() || self.followers_reject() && self.is_undisturbed() => {
                Stage::Main
            }
            Phase::Final if rounds.is_some() || self.watch.is_some() && self.final_reads.is_failing() => {
                Stage::Control
            }
            _ => return,
        };
        // The probe of a queue could take a message.
        if self.probes_with_writes() || self.now_ns < self.probes.next_round_ns {
            return;
        }
        self.probes.next_round_ns = self.now_ns + rounds.map_or(ROUND_INTERVAL_NS, |_| ABSENCE_INTERVAL_NS);
        if let Some(rounds) = rounds {
            self.probes.absence_rounds = Some(rounds - 1);
        }
        for node in self.live_nodes() {
            if !self.probes.open.contains_key(&node) {
                self.send_read_probe(node, stage, out);
            }
        }
    }

    /// Gives up the final read of a key that may be absent.
    pub(crate) fn skip_final_read(&mut self, open: &OpenOperation, error: &str) {
        self.final_reads.skip(self.now_ns);
        for failing in self.seen.requests.failing_reads.values_mut() {
            failing.remove(&*open.call.key);
        }
        let text = format!("the final read of a fresh key failed with {error}");
        self.seen
            .incidents
            .push(Incident::of_request(Circumstance::AbsentKey, text));
    }

    /// Records the end of a final read. Returns whether it failed, and goes to the next node.
    pub(crate) fn end_final_read(&mut self, open: &OpenOperation, has_succeeded: bool) -> bool {
        let (requests, node) = (&mut self.seen.requests, open.first_node);
        let Some(read) = requests.last(Stage::FinalRead, node) else {
            return false;
        };
        let has_recovered = self
            .seen
            .recovery
            .iter()
            .any(|one| one.node == node && one.after.is_some());
        let may_move = !has_succeeded
            && (requests.is_rejected_when_healthy(read) || requests.followers_reject && !has_recovered);
        // A transaction has no key.
        let name = match &*open.call.key {
            "" => open.call.value.to_string(),
            key => key.to_owned(),
        };
        let since_ns = requests
            .failing_reads
            .get_mut(&node)
            .and_then(|failing| failing.remove(&name));
        if has_succeeded || may_move {
            return may_move;
        }
        // After a redirect, it is retried at the node that responded.
        let failing = requests.failing_reads.entry(open.node).or_default();
        failing.entry(name).or_insert(since_ns.unwrap_or(self.now_ns));
        // The error may be a rejection that was not seen before. The other nodes get the rest of the time.
        let half_ns = self.options.recovery_limit_ms * MS / 2;
        requests.followers_reject && failing.values().any(|since_ns| self.now_ns >= since_ns + half_ns)
    }
}
