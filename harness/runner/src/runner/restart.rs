//! The course of a resumed run. Each step follows the previous one at once.
//!
//! ```text
//! heal ─▶ recover ─▶ first reads ─▶ main: writes, maintenance, writes, kill ─▶ heal ─▶ recover ─▶ final ─▶ done
//! ```
//!
//! The first reads work like final reads, but listeners see them as a part of the recovery. If a replica stays behind, they
//! become the final reads, so that no write can hide what they showed.

use std::collections::{BTreeSet, VecDeque};

use perjury_nemesis::{Crash, Fault, Node, Target};

use super::Runner;
use super::resume::Resume;
use crate::availability::has_written;
use crate::options::MS;
use crate::step::{Action, Phase};
use crate::timers::Timer;

/// The writes of a batch. It also has the reads that the workload generates between them.
const BATCH_WRITES: usize = 12;

/// The most calls that are generated for a batch, since a workload may hardly ever write.
const BATCH_CALLS: usize = 200;
/// The length of a batch of steps.
const BATCH_STEPS: usize = 40;

/// The longest pause after a batch in which no write succeeded.
const BATCH_PAUSE_NS: u64 = 250 * MS;

/// The state of a resumed run.
pub(crate) struct Restart {
    pub(crate) start_ns: u64,
    /// The history up to the crash, until the run starts.
    notices: Vec<Action>,
    /// What remains to be done before the last recovery.
    steps: VecDeque<Step>,
}

enum Step {
    FirstReads,
    Batch(Batch),
    Inject(Fault),
    /// Heals the fault with this id once it is injected.
    Heal(u32),
    AwaitHeal,
}

#[derive(Default)]
struct Batch {
    /// The number of operations before it.
    first: Option<usize>,
    calls: usize,
    writes: usize,
    due_ns: u64,
}

enum Progress {
    Waiting(Step),
    Next(Step),
    Done,
}

impl Restart {
    /// `reads_once` is for a user's workload, whose checker may assume that nothing follows a final call. The seed then
    /// chooses between reading at once and writing first.
    pub(crate) fn new(
        start_ns: u64,
        notices: Vec<Action>,
        resume: Resume,
        nodes: BTreeSet<Node>,
        reads_once: bool,
    ) -> Self {
        let mut steps = VecDeque::from_iter((!reads_once).then_some(Step::FirstReads));
        if !reads_once || !resume.seed.is_multiple_of(2) {
            if !resume.maintenance.is_empty() {
                steps.push_back(Step::Batch(Batch::default()));
                steps.extend(resume.maintenance.into_iter().map(Step::Inject));
            }
            steps.push_back(Step::Batch(Batch::default()));
            steps.push_back(Step::Inject(Fault::Kill {
                target: Target::Nodes(nodes),
                crash: Crash::Kill,
            }));
        }
        Restart {
            start_ns,
            notices,
            steps,
        }
    }

    pub(crate) fn take_notices(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.notices)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.steps.is_empty()
    }
}

impl Runner {
    /// The pause before a retry. In a resumed run it starts short, and grows with the time that the phase has taken.
    pub(crate) fn backoff_ns(&self, usual_ns: u64) -> u64 {
        match self.restart {
            Some(_) => ((self.now_ns - self.clock.began_ns) / 8).max(MS).min(usual_ns),
            None => usual_ns,
        }
    }

    /// The next step, as long as the main phase has yet to begin.
    fn step_before_main(&self) -> Option<&Step> {
        let step = self.restart.as_ref()?.steps.front();
        step.filter(|_| self.seen.phases.iter().all(|(phase, _)| *phase != Phase::Main))
    }

    /// Enters the phase that follows a recovery, and returns whether it reads everything.
    pub(crate) fn leave_recovery(&mut self, out: &mut Vec<Action>) -> bool {
        match self.step_before_main() {
            Some(Step::FirstReads) => self.set_phase(Phase::Final),
            Some(_) => self.begin_use(out),
            None => self.enter_phase(Phase::Final, out),
        }
        self.phase == Phase::Final
    }

    /// Called when everything was read. Returns whether the main phase follows.
    pub(crate) fn continue_after_reads(&mut self, out: &mut Vec<Action>) -> bool {
        if self.step_before_main().is_none() {
            return false;
        }
        let mut failing = self.seen.requests.failing_reads.values();
        if !self.final_reads.has_converged() || failing.any(|reads| !reads.is_empty()) {
            self.enter_phase(Phase::Final, out);
            return false;
        }
        self.steps().pop_front();
        self.begin_use(out);
        true
    }

    fn begin_use(&mut self, out: &mut Vec<Action>) {
        self.forget_recovery();
        self.enter_phase(Phase::Main, out);
    }

    fn steps(&mut self) -> &mut VecDeque<Step> {
        &mut self.restart.as_mut().expect("the run was resumed").steps
    }

    /// The time limit of the current step. If writes keep failing, the kill is left out, because it might cure that. The
    /// write after the final reads then decides.
    pub(crate) fn step_limit_ms(&self) -> u64 {
        match self.restart.as_ref().and_then(|restart| restart.steps.front()) {
            Some(Step::Batch(_)) => self.options.recovery_limit_ms,
            _ => self.heal_limit_ms(),
        }
    }

    /// The main phase of a resumed run.
    pub(crate) fn take_steps(&mut self, out: &mut Vec<Action>) {
        while !self.stopping
            && let Some(step) = self.steps().pop_front()
        {
            match self.try_step(step, out) {
                Progress::Waiting(step) => {
                    self.steps().push_front(step);
                    if self.is_due() {
                        break;
                    }
                    return;
                }
                Progress::Next(step) => self.steps().push_front(step),
                Progress::Done => {}
            }
            // Each step has a deadline and a backoff of its own.
            self.set_phase(Phase::Main);
        }
        self.enter_phase(Phase::Heal, out);
    }

    fn try_step(&mut self, step: Step, out: &mut Vec<Action>) -> Progress {
        match step {
            Step::Batch(batch) => self.run_batch(batch, out),
            Step::Inject(fault) => {
                let leader = self.watch.as_ref().and_then(|watch| watch.presumed_leader());
                let id = self.with_faults(out, |faults, out| faults.inject_unplanned(&fault, leader, out));
                Progress::Next(Step::Heal(id))
            }
            Step::Heal(id) if self.faults.is_injecting(id) => Progress::Waiting(step),
            // The next phase heals the kill.
            Step::Heal(_) if self.steps().is_empty() => Progress::Done,
            Step::Heal(id) => {
                self.with_faults(out, |faults, out| faults.heal(id, out));
                Progress::Next(Step::AwaitHeal)
            }
            Step::AwaitHeal if !self.faults.is_quiet() => Progress::Waiting(step),
            Step::AwaitHeal | Step::FirstReads => Progress::Done,
        }
    }

    /// Sends batches until a write succeeds.
    fn run_batch(&mut self, mut batch: Batch, out: &mut Vec<Action>) -> Progress {
        if self.now_ns < batch.due_ns {
            return Progress::Waiting(Step::Batch(batch));
        }
        let first = *batch.first.get_or_insert(self.recorder.operations());
        if let Some(keys) = &mut self.fresh_keys {
            keys.note_fault(self.now_ns);
        }
        if self.workload.steps().is_some() {
            batch.writes = 1;
            batch.calls += usize::from(batch.calls < BATCH_STEPS && self.take_next_step(out));
            if batch.calls < BATCH_STEPS || !self.close_steps(out) {
                return Progress::Waiting(Step::Batch(batch));
            }
        }
        while self.workload.steps().is_none()
            && batch.writes < BATCH_WRITES
            && batch.calls < BATCH_CALLS
            && let Some(client) = self.clients.idle.pop_front()
        {
            let call = self.generate(client);
            batch.calls += 1;
            if self.workload.blocks_ms(&call) > 0 {
                self.clients.idle.push_back(client);
            } else {
                batch.writes += usize::from(self.workload.updates().includes(&call.f, &call.value));
                self.invoke(client, call, out);
            }
        }
        if self.clients.busy() > 0 {
            return Progress::Waiting(Step::Batch(batch));
        }
        if batch.writes == 0
            || self.recorder.history().operations[first..]
                .iter()
                .any(|one| has_written(one, &self.workload.updates()))
        {
            return Progress::Done;
        }
        let due_ns = self.now_ns + self.backoff_ns(BATCH_PAUSE_NS);
        self.timers.set(due_ns, Timer::Final);
        Progress::Waiting(Step::Batch(Batch {
            due_ns,
            ..Batch::default()
        }))
    }
}
