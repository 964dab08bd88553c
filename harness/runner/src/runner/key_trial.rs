//! Runs the trial of fresh keys, between the first probes and the main phase, and records what it saw.

use perjury_core::{Function, Outcome, Value};
use perjury_verdict::requests::{Exchange, Stage};
use perjury_verdict::{Doubt, DoubtKind, HarnessErrorKind};
use perjury_workloads::{Call, GapKind};

use crate::fresh_keys::trial::{Conclusion, Trial, TrialOperation};
use crate::options::MS;
use crate::record::OperationResult;
use crate::runner::Runner;
use crate::step::{Action, Answer, Attempt, Phase, Receipt};
use crate::timers::Timer;

const REMEDY: &str = "If the store holds only a limited set of keys, add `fixed_keys = true` under [node], or pass --fresh-keys off";

impl Runner {
    /// Begins or continues the trial, if the test needs one. Begins the main phase after it.
    pub(crate) fn try_fresh_keys(&mut self, out: &mut Vec<Action>) {
        if self.fresh_keys.is_none()
            || self
                .options
                .external
                .as_ref()
                .is_some_and(|one| one.skips_key_trial)
        {
            return self.begin_main(out);
        }
        let mut trial = self
            .key_trial
            .take()
            .unwrap_or_else(|| Trial::new(self.options.nodes, self.options.start_limit_ms));
        if let Some(error) = self.seen.harness_errors.first() {
            match error.kind {
                // The trial's reads prove nothing then.
                HarnessErrorKind::OldData => trial.operations.clear(),
                // A driver may be as unprepared for other keys as its store.
                HarnessErrorKind::DriverFailed if !trial.is_eventful => {
                    trial.conclusion = Some(Conclusion::FixedKeys(error.message.clone()));
                }
                _ => {}
            }
        }
        if self.stopping || trial.conclusion.is_some() && trial.attempt.is_none() && !self.is_start_held {
            return self.end_trial(trial, out);
        }
        if self.is_start_held || trial.attempt.is_some() {
            // Wait for the environment.
        } else if self.now_ns < trial.due_ns {
            self.timers.set(trial.due_ns, Timer::Final);
        } else if let Some(call) = trial.next_call(self.now_ns, || self.ordinary_write()) {
            let (id, timeout_ms) = (self.clients.next_attempt_id(0), self.options.request_timeout_ms);
            trial.attempt = Some((id, self.now_ns..self.now_ns + timeout_ms * MS));
            out.push(Action::Send(Attempt {
                id,
                client: 0,
                node: trial.node,
                call,
                session: None,
                timeout_ms,
            }));
        }
        self.key_trial = Some(trial);
    }

    /// One of the workload's plain writes. A workload that hardly has any lends its key.
    fn ordinary_write(&mut self) -> Call {
        let write = self.find_call(0, |call| call.f == Function::Write);
        write.unwrap_or_else(|| Call {
            f: Function::Write,
            value: Value::Int(crate::TRIAL_VALUES.start),
            ..self.generate(0)
        })
    }

    /// Handles a response, and returns whether it was to the trial.
    pub(crate) fn on_trial_answer(&mut self, attempt: u64, answer: &Answer, receipt: Receipt) -> bool {
        let Some(trial) = &self.key_trial else {
            return false;
        };
        let Some((_, window_ns)) = trial.attempt.as_ref().filter(|(id, _)| *id == attempt) else {
            return false;
        };
        let exchange = Exchange {
            f: trial.call().map(|call| call.f.name().to_owned()),
            ..self.exchange(Stage::Trial, trial.node, window_ns, answer, receipt)
        };
        if let Some(trial) = &mut self.key_trial {
            trial.on_answer(self.now_ns, answer.clone(), exchange.contact);
            if let Some(operation) = trial.operations.last_mut() {
                operation.receipt = receipt;
            }
        }
        self.seen.requests.record(exchange);
        true
    }

    fn end_trial(&mut self, mut trial: Trial, out: &mut Vec<Action>) {
        let external = self.options.external.clone().unwrap_or_default();
        let may_fall_back = !external.requires_fresh_keys && !self.seen.interrupted;
        let mut is_over = self.stopping
            || !trial.crashes.is_empty() && !external.restarts_crashed
            || !self.faults.dead_nodes().is_empty();
        match trial.conclusion.take() {
            Some(Conclusion::FixedKeys(problem)) if may_fall_back => {
                // Listeners get no notices, because the test continues on another cluster.
                self.record_trial(trial, &mut Vec::new());
                (self.fixed_keys, self.phase) = (Some(problem), Phase::Done);
                return out.push(Action::Finish);
            }
            Some(Conclusion::SharedSlots(problem)) if may_fall_back => {
                let message = format!(
                    "{problem} (if the store is meant for a few keys only, add `fixed_keys = true` under [node])"
                );
                self.seen.doubts.push(Doubt::new(DoubtKind::SharedSlots, message));
                is_over = true;
            }
            Some(Conclusion::FixedKeys(problem)) => {
                self.fail_trial(&format!("{problem}. {REMEDY}"));
                is_over = true;
            }
            Some(Conclusion::Failing(problem)) => self.fail_trial(&format!("{problem}. {REMEDY}")),
            Some(Conclusion::Unavailable(problem)) => self.fail_trial(&problem),
            Some(Conclusion::TakesKeys | Conclusion::SharedSlots(_)) | None => {}
        }
        if trial.is_eventful {
            self.record_trial(trial, out);
        }
        match is_over {
            true => self.finish_test(out),
            false => self.begin_main(out),
        }
    }

    fn fail_trial(&mut self, problem: &str) {
        let message = format!("the store failed the trial of fresh keys: {problem}");
        self.add_gap(GapKind::FailedKeyTrial, message);
    }

    /// Makes the trial a part of the run, to be checked like the rest. Its keys get final reads, but do not count as coverage.
    fn record_trial(&mut self, trial: Trial, out: &mut Vec<Action>) {
        for TrialOperation {
            call,
            node,
            window_ns,
            answer,
            receipt,
        } in trial.operations
        {
            let (outcome, value, error) = match answer {
                Answer::Ok { value, .. } => (Outcome::Ok, value, None),
                Answer::Failed { error, .. } | Answer::Unavailable { error, .. } => {
                    (Outcome::Fail, Value::Nil, Some(error))
                }
                Answer::Unknown { error } => (Outcome::Info, Value::Nil, Some(error)),
            };
            let id = self
                .recorder
                .invoke(window_ns.start, self.clients[0].process, node, &call, out);
            self.seen.responses.record(id, receipt.form, receipt.ambiguity);
            let end = OperationResult {
                outcome,
                value: if call.f == Function::Read {
                    value
                } else {
                    call.value.clone()
                },
                error,
                observed: None,
                version: None,
                quorum: None,
                node: Some(node),
            };
            let operation = self.recorder.complete(window_ns.end, id, end, out);
            self.workload.on_completed(operation);
            if let Some(keys) = &mut self.fresh_keys {
                keys.restore(&call);
                keys.on_completed(operation);
                keys.forget_newest();
            }
            if outcome == Outcome::Info {
                self.clients[0].retire_client(self.options.concurrency);
            }
        }
        for (node, at_ns, reason) in trial.crashes {
            self.record_crash(at_ns, node, reason, out);
        }
    }

    pub(super) fn begin_main(&mut self, out: &mut Vec<Action>) {
        self.enter_phase(Phase::Main, out);
        self.pace.start_at(self.now_ns);
        if self.workload.steps().is_none() {
            self.load_fit.start_at(self.now_ns);
        }
    }
}
