//! The phases of a test, and the transitions between them. With `stop_on_violation`, a violation ends the main phase early.
//!
//! ```text
//! start ──available──▶ main ──time is up──▶ heal ──all healed──▶ recover ──available──▶ final ──all read, a write──▶ done
//!   │                   │ interrupt, crash,  │ interrupt,         │ timeout: a system      │ timeout: a system
//!   │                   ▼ harness error      ▼ harness error      ▼ failure                ▼ failure
//!   ▼ timeout          heal                 done                 final, or done           done
//! done
//! ```

use perjury_core::EventKind;
use perjury_core::history::final_phase::Mark;
use perjury_nemesis::Node;
use perjury_verdict::requests::Stage;
use perjury_verdict::{Failure, HarnessError, HarnessErrorKind};
use perjury_workloads::GapKind;

use crate::clients::Purpose;
use crate::fresh_keys::NEAR_FAULT_MS;
use crate::options::MS;
use crate::runner::Runner;
use crate::step::{Action, Answer, Notice, Phase};
use crate::timers::Timer;

/// The pause before an unavailable node is probed again, in thousandths of the request timeout (taken as at least a
/// second).
const START_PAUSE: u64 = 10;
const RECOVER_PAUSE: u64 = 20;
const EXTERNAL_PAUSE: u64 = 100;

/// Errors that only a running but unavailable node returns.
const OWN_WORDS: [&str; 3] = ["no-leader", "not-leader", "gave-up"];

/// How long after an attempt's timeout the environment may take to report it.
const GRACE_MS: u64 = 2_000;

impl Runner {
    /// All nodes were started.
    pub(crate) fn on_started(&mut self, out: &mut Vec<Action>) {
        if self.started {
            return;
        }
        self.started = true;
        self.enter_phase(Phase::Start, out);
        if let Some(restart) = &mut self.restart {
            out.extend(restart.take_notices());
            self.enter_phase(Phase::Heal, out);
        } else if self.script.is_none() {
            self.probe_all(out);
        }
    }

    pub(crate) fn enter_phase(&mut self, phase: Phase, out: &mut Vec<Action>) {
        self.set_phase(phase);
        self.seen.phases.push((phase, self.now_ns));
        out.push(Action::Notice(Notice::Phase {
            phase,
            at: self.now_ns,
        }));
    }

    /// Starts the clock of a phase, without a notice.
    pub(crate) fn set_phase(&mut self, phase: Phase) {
        self.phase = phase;
        self.clock.restart(self.now_ns);
    }

    /// The phase's deadline; `u64::MAX` if it has none.
    pub(crate) fn phase_ends_ns(&self) -> u64 {
        self.planned_end_ns().saturating_add(self.clock.stalled_ns)
    }

    fn planned_end_ns(&self) -> u64 {
        let options = &self.options;
        let last_step = (self.closing.as_ref().map(|closing| closing.progress_ns))
            .or(self.comparison.as_ref().map(|comparison| comparison.began_ns))
            .or(self.write_check.as_ref().map(|check| check.began_ns));
        if let Some(began_ns) = last_step.filter(|_| self.phase == Phase::Final) {
            return began_ns.saturating_add(options.recovery_limit_ms * MS);
        }
        let lasts_ms = match self.phase {
            // These have limits of their own.
            Phase::Start if self.key_trial.is_some() || self.is_opening() => return u64::MAX,
            Phase::Start => options.start_limit_ms,
            Phase::Main if self.restart.is_some() => self.step_limit_ms(),
            Phase::Main => options.time_limit_ms.saturating_add(self.pacing.extension_ms()),
            Phase::Heal => self.heal_limit_ms(),
            // An external system fails only if its final reads stop succeeding.
            Phase::Final if options.external.is_some() => {
                let since_ns = self.clock.began_ns.max(self.final_reads.last_success_ns());
                return since_ns
                    .saturating_add(options.recovery_limit_ms.saturating_add(self.workload.rests_ms()) * MS);
            }
            Phase::Final => options.recovery_limit_ms.saturating_add(self.workload.rests_ms()),
            // After probing, wait for the clients' remaining operations.
            Phase::Recover if self.has_recovered() => self.straggler_ms(),
            Phase::Recover => options.recovery_limit_ms,
            Phase::Done => return u64::MAX,
        };
        self.clock.began_ns.saturating_add(lasts_ms.saturating_mul(MS))
    }

    pub(crate) fn heal_limit_ms(&self) -> u64 {
        let healing_ms = self
            .options
            .external
            .as_ref()
            .map_or(0, |external| external.healing_ms);
        self.options.recovery_limit_ms.max(healing_ms)
    }

    /// The timeout of a probe or a final read: the default at first, and at least a fifth of the remaining time once a
    /// third of the phase's limit has passed. Otherwise a slow cluster would be reported as unavailable, and abandoned
    /// requests would keep it slow.
    pub(crate) fn extend_timeout(&self, usual_ms: u64) -> u64 {
        let limit_ms = match self.phase {
            Phase::Start if self.is_opening() => return usual_ms,
            Phase::Start => self.options.start_limit_ms,
            Phase::Recover | Phase::Final => self.options.recovery_limit_ms,
            Phase::Main | Phase::Heal | Phase::Done => return usual_ms,
        };
        let left_ms = self.phase_ends_ns().saturating_sub(self.now_ns) / MS;
        if left_ms > limit_ms - limit_ms / 3 {
            usual_ms
        } else {
            usual_ms.max(left_ms / 5)
        }
    }

    /// How long operations may outlast the main phase, if the environment honours their timeouts.
    fn straggler_ms(&self) -> u64 {
        let patience_ms = self
            .options
            .request_timeout_ms
            .saturating_mul(crate::options::RETRIED_TIMEOUTS + 1);
        self.options
            .recovery_limit_ms
            .max(patience_ms.saturating_add(GRACE_MS))
    }

    /// Runs the timers that are due, and advances through as many phases as possible.
    pub(crate) fn advance(&mut self, out: &mut Vec<Action>) {
        while let Some(timer) = self.timers.pop_due(self.now_ns) {
            match timer {
                Timer::Retry { client, operation } => self.retry(client, operation, out),
                Timer::FollowUp { client } => self.follow_up(client, out),
                Timer::Probe { node } => self.send_probe(node, out),
                Timer::Heal { id } => self.with_faults(out, |faults, out| faults.heal(id, out)),
                Timer::Final => {}
            }
        }
        loop {
            let before = self.phase;
            match before {
                Phase::Done => {}
                // A search runs many restarts, and one failure decides each.
                _ if self.restart.is_some() && !self.seen.failures.is_empty() => self.finish_test(out),
                Phase::Start => self.start(out),
                Phase::Main if self.restart.is_some() => self.take_steps(out),
                Phase::Main => self.main(out),
                Phase::Heal => self.heal(out),
                Phase::Recover => self.recover(out),
                Phase::Final => self.read_finally(out),
            }
            if self.phase == before {
                return;
            }
        }
    }

    pub(crate) fn is_due(&self) -> bool {
        self.now_ns >= self.phase_ends_ns()
    }

    fn start(&mut self, out: &mut Vec<Action>) {
        if self.key_trial.is_some() {
            self.try_fresh_keys(out);
        } else if self.stopping {
            self.finish_test(out);
        } else if !self.started || self.is_start_held {
            // Wait for the environment.
        } else if let Some(until_ns) = self.late_probes_end_ns().filter(|_| !self.is_due()) {
            self.timers.set(until_ns, Timer::Final);
        } else if self.script.is_some() || self.is_opening() || self.is_available(out) {
            match self.workload.rounds() {
                Some(_) => self.continue_opening(out),
                None => self.try_fresh_keys(out),
            }
        } else if self.is_due() {
            let waiting = self.probes.not_serving(self.faults.dead_nodes());
            let waiting: Vec<_> = waiting
                .map(|node| (node, self.probes.last_error(node).to_owned()))
                .collect();
            let limit_ms = self.options.start_limit_ms;
            // A node that does not respond may not have started; one that reports "no leader" has.
            let is_own_error = |(_, error): &(Node, String)| OWN_WORDS.contains(&&**error);
            if self.options.external.is_none() && !waiting.is_empty() && waiting.iter().all(is_own_error) {
                self.seen.failures.push(Failure::NeverServed {
                    nodes: waiting,
                    limit_ms,
                });
                self.finish_test(out);
                return;
            }
            let waiting: Vec<String> = waiting
                .iter()
                .map(|(node, error)| format!("{node} ({error})"))
                .collect();
            let problem = format!(
                "the cluster could not be set up: not serving after {} ms: {}",
                limit_ms,
                waiting.join(", ")
            );
            self.report_harness_error(HarnessError::new(HarnessErrorKind::StartTimeout, problem), out);
            self.finish_test(out);
        }
    }

    /// Ends a plan with waits at its first recovery after this time in the main phase, because an anomaly was seen.
    pub fn end_early(&mut self, after_ms: u64) {
        self.pacing.early_end_ms = Some(after_ms);
    }

    fn main(&mut self, out: &mut Vec<Action>) {
        self.stopping |= self.recorder.proves_a_violation();
        if self
            .load_fit
            .advance(self.now_ns, !self.faults.records().is_empty())
        {
            (self.clients.active, self.options.rate) = (self.load_fit.clients(), self.load_fit.rate());
            self.clients.park();
            self.pace.set_rate(self.options.rate);
        }
        let has_stalled = self.has_stalled_without_fault();
        let plan_is_over = !self.stopping && (has_stalled || self.follow_plan(out));
        if has_stalled {
            let message = "the test ended before its first fault, because writes had stopped succeeding";
            self.add_gap(GapKind::FaultNotPlanned, message);
        } else if plan_is_over && self.pacing.has_waits() {
            // The verdict may still excuse the anomaly.
            self.add_gap(
                GapKind::FaultNotPlanned,
                "the test ended early after an anomaly; with --time-limit it goes on",
            );
        }
        if self.stopping || plan_is_over || self.is_due() {
            self.gaps
                .extend(self.pacing.missing_leader(self.options.external.as_ref()));
            self.enter_phase(Phase::Heal, out);
        } else {
            self.note_near_fault();
            self.start_due_operations(out);
        }
    }

    fn note_near_fault(&mut self) {
        let began_ns = self.clock.began_ns;
        let Some(keys) = &mut self.fresh_keys else { return };
        let soon_ms = (self.now_ns - began_ns) / MS + NEAR_FAULT_MS;
        let next_ms = self.pacing.next_ms(self.faults.next_ms());
        if !self.faults.is_quiet() || next_ms.is_some_and(|at_ms| at_ms <= soon_ms) {
            keys.note_fault(self.now_ns);
        }
    }

    fn heal(&mut self, out: &mut Vec<Action>) {
        let is_closed = self.close_steps(out);
        let mut healed = self.with_faults(out, |faults, out| faults.heal_all(out));
        if !healed && self.is_due() {
            let (unmended, outside) = self.with_faults(out, |faults, out| faults.give_up(out));
            let limit_ms = self.heal_limit_ms();
            for problem in unmended {
                self.report_harness_error(problem, out);
            }
            if self.options.external.is_some() {
                // The system file's own commands may be at fault.
                for node in outside {
                    self.excuse(node);
                    self.faults.see_death(node);
                    let message = format!("{node} did not rejoin the cluster within {limit_ms} ms");
                    self.add_gap(GapKind::RecoveryNotShown, message);
                }
            } else if !outside.is_empty() {
                self.seen.failures.push(Failure::DidNotRejoin {
                    nodes: outside,
                    limit_ms,
                });
            }
            healed = true;
        }
        if !healed || !is_closed && !self.is_due() {
            return;
        }
        let dead = self.faults.dead_nodes().len();
        let majority_left = usize::from(self.options.nodes) - dead > usize::from(self.options.nodes / 2);
        if !majority_left && !self.has_lasting_failure() {
            let message = "faults left no majority of the nodes for the final reads";
            self.add_gap(GapKind::RecoveryNotShown, message);
        }
        if self.seen.interrupted
            || !self.seen.harness_errors.is_empty()
            || !majority_left
            || self.is_heal_incomplete
        {
            self.finish_test(out);
            return;
        }
        self.enter_phase(Phase::Recover, out);
        self.probes.reset();
        self.probe_all(out);
    }

    fn read_finally(&mut self, out: &mut Vec<Action>) {
        if self.seen.interrupted || !self.seen.harness_errors.is_empty() {
            self.finish_test(out);
            return;
        }
        if self.closing.is_some() {
            self.continue_closing(out);
        } else if self.comparison.is_some() {
            self.compare(out);
        } else if self.write_check.is_some() {
            self.check_writes(out);
        } else if self.final_reads.is_empty() && self.clients.busy() == 0 {
            if self.continue_after_reads(out) {
                return;
            }
            self.seen.has_final_reads = true;
            if !self.options.checks_writes || self.has_lasting_failure() {
                return self.finish_test(out);
            }
            self.compare_reads(out);
        } else if self.is_due() {
            let open = self.clients.busy();
            let error = self
                .final_reads
                .last_error()
                .unwrap_or(self.options.silence())
                .to_owned();
            let failure = self.final_reads.to_failure(
                open,
                self.options.recovery_limit_ms,
                &(error + &self.name_failing_request(Stage::FinalRead)),
            );
            self.seen.failures.push(failure);
            self.finish_test(out);
        } else {
            for _ in 0..self.clients.idle.len() {
                let Some((node, call)) = self.final_reads.pop_due(self.now_ns) else {
                    return;
                };
                let Some(client) = self.clients.idle.pop_front() else {
                    return;
                };
                self.invoke_at(client, call, node, Purpose::FinalRead, out);
            }
        }
    }

    /// Called before the first final read.
    pub(crate) fn begin_final_reads(&mut self, out: &mut Vec<Action>) {
        self.record_mark(Mark::Begin, out);
    }

    /// Called when a test ends in any phase, before open operations are given up.
    pub(crate) fn end_final_reads(&mut self, out: &mut Vec<Action>) {
        let is_stopped = self.seen.interrupted || !self.seen.harness_errors.is_empty();
        // Reads that keep failing until the deadline do not devalue those of the other nodes.
        if self.seen.has_final_reads || self.phase == Phase::Final && !is_stopped {
            self.record_mark(Mark::End, out);
        } else if self.recorder.operations() > 0 {
            self.record_mark(Mark::CutShort, out);
        }
    }

    /// Only external systems have replicas to wait for. In a simulation, a mark would also change the trace hash.
    fn record_mark(&mut self, mark: Mark, out: &mut Vec<Action>) {
        if self.options.external.is_some() {
            self.recorder
                .record_nemesis(self.now_ns, EventKind::Info, mark.name(), "", None, out);
        }
    }

    pub(crate) fn finish_test(&mut self, out: &mut Vec<Action>) {
        self.end_final_reads(out);
        self.end_all("unanswered", out);
        self.enter_phase(Phase::Done, out);
        out.push(Action::Finish);
    }

    pub(crate) fn probe_all(&mut self, out: &mut Vec<Action>) {
        for place in 0..usize::from(self.options.nodes) {
            self.send_probe(place, out);
        }
    }

    /// Handles the response to a probe.
    pub(crate) fn on_probe_answer(
        &mut self,
        place: usize,
        attempt: u64,
        responder: Option<Node>,
        answer: Answer,
    ) {
        if self
            .probes
            .on_answered(self.now_ns, place, attempt, responder, answer)
            && self.probes.needs_probe(place)
        {
            let pause = if self.options.external.is_some() {
                EXTERNAL_PAUSE
            } else if self.phase == Phase::Start {
                START_PAUSE
            } else {
                RECOVER_PAUSE
            };
            let pause_ns = self
                .options
                .request_timeout_ms
                .max(1_000)
                .saturating_mul(pause * MS / 1_000);
            self.timers.set(
                self.now_ns + self.backoff_ns(pause_ns),
                Timer::Probe { node: place },
            );
        }
    }

    /// The nodes that are not known to have crashed.
    pub fn live_nodes(&self) -> Vec<Node> {
        (1..=self.options.nodes)
            .map(Node)
            .filter(|node| !self.faults.dead_nodes().contains(node))
            .collect()
    }
}
