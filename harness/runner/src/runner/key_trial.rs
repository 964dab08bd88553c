//! Runs the trial of fresh keys, between the first probes and the main phase.

use perjury_verdict::HarnessErrorKind;

use crate::fresh_keys::trial::Trial;
use crate::runner::Runner;
use crate::step::{Action, Attempt, Phase};
use crate::timers::Timer;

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
            .unwrap_or_else(|| Trial::new(self.options.nodes, self.now_ns));
        if let Some(error) = self.harness_errors.first() {
            if error.kind == HarnessErrorKind::OldData {
                return self.finish_test(out);
            }
            trial.problem = Some(error.message.clone());
        }
        match trial.call() {
            _ if self.interrupted => return self.finish_test(out),
            // There is no notice of the end, because the run continues on another cluster.
            _ if trial.problem.is_some() => {
                self.phase = Phase::Done;
                out.push(Action::Finish);
            }
            _ if self.is_start_held => {}
            None => return self.begin_main(out),
            Some(_) if trial.attempt.is_some() => {}
            Some(_) if self.now_ns < trial.due_ns => self.timers.set(trial.due_ns, Timer::Final),
            Some(call) => out.push(Action::Send(Attempt {
                id: *trial.attempt.insert(self.next_attempt_id(0)),
                client: 0,
                node: trial.node,
                call,
                session: None,
                timeout_ms: self.options.request_timeout_ms,
            })),
        }
        self.key_trial = Some(trial);
    }

    fn begin_main(&mut self, out: &mut Vec<Action>) {
        self.enter_phase(Phase::Main, out);
        self.pace.start_at(self.now_ns);
    }
}
