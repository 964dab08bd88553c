//! The runner's state machine: it receives inputs with their times, and returns actions.

mod exam;
mod exchanges;
mod finish;
mod key_trial;
mod operations;
mod phase;
mod planned_load;
mod recovery;
mod restart;
mod resume;
mod rounds;
mod stall;
mod steps;

use std::collections::BTreeMap;
use std::fmt;

use perjury_core::History;
use perjury_nemesis::{Node, Plan};
use perjury_verdict::requests::Contact;
use perjury_verdict::{Failure, HarnessError, HarnessErrorKind, Observations};
use perjury_workloads::{Gap, GapKind, Situation, Workload};

use crate::baseline::Baseline;
use crate::checkpoint::CallLog;
use crate::clients::{ClientPool, Purpose};
use crate::coverage::CoverageCounter;
use crate::failover::FailoverWatch;
use crate::faults::{FaultContext, FaultSchedule, HealResult};
use crate::final_reads::FinalReads;
use crate::former_leaders::FormerLeaders;
use crate::fresh_keys::FreshKeys;
use crate::fresh_keys::trial::Trial;
use crate::leadership::Leadership;
use crate::load_fit::LoadFit;
use crate::options::{MS, Options, OptionsError};
use crate::pacing::{Pacing, PlanContext};
use crate::phase_clock::PhaseClock;
use crate::probes::Probes;
use crate::rate_limiter::RateLimiter;
use crate::record::HistoryRecorder;
use crate::script::{Script, ScriptedOperation};
use crate::step::{Action, Answer, ClusterView, DRIVER_TIMEOUT, Input, Notice, Phase, Receipt};
use crate::timers::{Timer, Timers};
use exam::Comparison;
use planned_load::PlannedLoad;
use recovery::WriteCheck;
use restart::Restart;
pub use resume::Resume;
use rounds::Closing;
use stall::Stall;

/// Pause before a heal that failed is tried again.
const HEAL_PAUSE_NS: u64 = 250 * MS;

/// While an external system recovers, the runner wakes at least this often, so that it notices when it did not run.
const HEARTBEAT_NS: u64 = 250 * MS;

/// A test as a deterministic state machine: the same inputs at the same times give the same actions.
///
/// Pass [`Input::Started`] once all nodes have been started, and then every later input. Execute the actions in order until
/// [`Action::Finish`].
pub struct Runner {
    pub(crate) options: Options,
    pub(crate) workload: Box<dyn Workload>,
    pub(crate) now_ns: u64,
    pub(crate) phase: Phase,
    pub(crate) started: bool,
    clock: PhaseClock,
    /// Whether the main phase ends before its time.
    pub(crate) stopping: bool,
    /// How many of the failures are crashes after which the node was restarted.
    restarts: usize,
    /// Coverage gaps that cannot be derived from the counts.
    pub(crate) gaps: Vec<Gap>,
    pub(crate) clients: ClientPool,
    script: Option<Script>,
    pub(crate) probes: Probes,
    /// The nodes of an external system that are not ready, each with the reason.
    pub(crate) unready: BTreeMap<Node, String>,
    pub(crate) is_start_held: bool,
    /// What the run has observed so far.
    pub(crate) seen: Observations,
    pub(crate) baseline: Baseline,
    former_leaders: FormerLeaders,
    pub(crate) is_heal_incomplete: bool,
    pub(crate) write_check: Option<WriteCheck>,
    comparison: Option<Comparison>,
    closing: Option<Closing>,
    pub(crate) faults: FaultSchedule,
    pub(crate) recorder: HistoryRecorder,
    pub(crate) counter: CoverageCounter,
    pub(crate) timers: Timers,
    pub(crate) final_reads: FinalReads,
    pub(crate) fresh_keys: Option<FreshKeys>,
    pub(crate) key_trial: Option<Trial>,
    /// Why the test has to begin again without fresh keys.
    fixed_keys: Option<String>,
    pub(crate) pace: RateLimiter,
    load_fit: LoadFit,
    stall: Stall,
    planned_load: PlannedLoad,
    /// Whether clients can be sent to the nodes that a fault has spared. Steps and pinned clients cannot.
    probes_outages: bool,
    pub(crate) pacing: Pacing,
    /// Only for external systems.
    pub(crate) watch: Option<FailoverWatch>,
    /// Only if the run keeps checkpoints.
    call_log: Option<CallLog>,
    /// Only for a resumed run.
    restart: Option<Restart>,
    /// The fault of a restart that is a step of the workload.
    step_kill: Option<u32>,
    leadership: Leadership,
}

impl fmt::Debug for Runner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runner")
            .field("phase", &self.phase)
            .field("now_ns", &self.now_ns)
            .field("operations", &self.recorder.operations())
            .finish_non_exhaustive()
    }
}

impl Runner {
    /// Creates a test of this workload with this fault plan.
    ///
    /// # Errors
    /// If the options or the plan are invalid.
    pub fn new(options: Options, mut workload: Box<dyn Workload>, plan: Plan) -> Result<Self, OptionsError> {
        options.validate(&plan)?;
        let external = options.external.as_ref();
        let stays = workload.pins_clients() || external.is_some_and(|external| external.pins_clients);
        let watch = if options.stop_on_violation {
            workload.online_checker()
        } else {
            None
        };
        let has_prefix_durability = external.is_some_and(|one| one.has_prefix_durability);
        let recorder = HistoryRecorder::new(options.nodes, watch, has_prefix_durability);
        // A simulation has to keep its trace.
        let needs_contention = external.is_some()
            && workload
                .situations(&History::default())
                .iter()
                .any(Situation::is_contention);
        let probes_outages =
            external.is_some_and(|one| !one.keeps_checkpoints) && !stays && workload.steps().is_none();
        Ok(Runner {
            clients: ClientPool::new(
                &options,
                stays,
                workload.retries_unknown() && !options.once,
                &workload.updates(),
            ),
            workload,
            now_ns: 0,
            phase: Phase::Start,
            started: false,
            clock: PhaseClock::default(),
            stopping: false,
            restarts: 0,
            gaps: Vec::new(),
            script: None,
            probes: Probes::new(options.nodes, options.silence()),
            unready: BTreeMap::new(),
            is_start_held: false,
            seen: Observations::default(),
            baseline: Baseline::default(),
            former_leaders: FormerLeaders::default(),
            is_heal_incomplete: false,
            write_check: None,
            comparison: None,
            closing: None,
            pacing: Pacing::new(external, &plan),
            faults: FaultSchedule::new(plan, options.nodes, external),
            recorder,
            counter: CoverageCounter::default(),
            timers: Timers::default(),
            final_reads: FinalReads::default(),
            fresh_keys: external
                .filter(|one| one.fresh_keys)
                .map(|_| FreshKeys::new(options.seed, has_prefix_durability)),
            key_trial: None,
            fixed_keys: None,
            pace: RateLimiter::new(&options, needs_contention),
            load_fit: LoadFit::new(&options),
            stall: Stall::default(),
            planned_load: PlannedLoad::default(),
            probes_outages,
            watch: external.map(|external| FailoverWatch::new(options.nodes, external)),
            call_log: external.filter(|one| one.keeps_checkpoints).map(|_| CallLog {
                seed: options.seed,
                ..CallLog::default()
            }),
            restart: None,
            step_kill: None,
            leadership: Leadership::default(),
            options,
        })
    }

    /// Runs only these operations; the workload generates none, and only checks the history. The main phase begins
    /// immediately, without waiting for the cluster to become available.
    ///
    /// # Errors
    /// If an operation names a client or node that does not exist.
    pub fn with_operations(mut self, operations: &[ScriptedOperation]) -> Result<Self, OptionsError> {
        self.script = Some(Script::new(operations, &self.options)?);
        Ok(self)
    }

    /// The current phase.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// A message about a change of the load since the last call.
    pub fn take_load_note(&mut self) -> Option<String> {
        self.load_fit.note.take()
    }

    /// Whether the test has ended, that is, [`Action::Finish`] was returned.
    pub fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    /// Handles an input and appends the resulting actions to `out`. `now_ns` is the time since the start and must not
    /// decrease. Inputs after the end are ignored.
    pub fn step(&mut self, now_ns: u64, input: Input, out: &mut Vec<Action>) {
        if self.is_done() {
            return;
        }
        if self.awaits_external_recovery() {
            self.seen.extension_ns += self.clock.note_stall(self.now_ns, now_ns);
        }
        self.now_ns = self.now_ns.max(now_ns);
        self.handle_input(input, out);
        self.clients.park();
        self.advance(out);
        self.probe_for_comparison(out);
        self.plan_wake(out);
    }

    fn awaits_external_recovery(&self) -> bool {
        self.watch.is_some() && matches!(self.phase, Phase::Recover | Phase::Final)
    }

    fn handle_input(&mut self, input: Input, out: &mut Vec<Action>) {
        match input {
            Input::Started => self.on_started(out),
            Input::Answer { attempt, answer } => {
                let mut receipt = Receipt::default();
                if matches!(&answer, Answer::Unknown { error } if &**error == DRIVER_TIMEOUT) {
                    receipt.contact = Contact::DriverSilent;
                }
                self.handle_answer(attempt, receipt, answer, out);
            }
            Input::Reported {
                attempt,
                answer,
                mut receipt,
            } => {
                receipt
                    .responder
                    .take_if(|node| !(1..=self.options.nodes).contains(&node.0));
                self.handle_answer(attempt, receipt, answer, out);
            }
            Input::HoldStart(holds) => self.is_start_held = holds,
            Input::Woke => self.clock.on_woke(),
            Input::View(view) => {
                if self.phase == Phase::Main && self.leadership.is_failover(&view) {
                    self.pace.on_failover(self.now_ns);
                }
                self.update_view(view, out);
            }
            Input::Unready(nodes) => {
                let is_ready = nodes.keys().all(|node| self.seen.damaged.contains(node));
                self.watch.iter_mut().for_each(|watch| watch.ready = is_ready);
                self.unready = nodes;
            }
            Input::Injected { id, result } => {
                if let (Some(watch), Some(fault), Ok(_)) =
                    (&mut self.watch, self.faults.resolved(id), &result)
                {
                    watch.on_injected(self.now_ns, id, fault);
                    self.former_leaders.on_injected();
                }
                self.with_faults(out, |faults, out| faults.on_injected(id, result, out))
            }
            Input::Healed { id, result } => {
                if let Some(watch) = &mut self.watch {
                    watch.on_healed(self.now_ns, id);
                    self.former_leaders.on_healed(self.now_ns + watch.detection_ns());
                }
                match self.with_faults(out, |faults, out| faults.on_healed(id, result, out)) {
                    HealResult::Fine => {}
                    HealResult::Again => self.timers.set(self.now_ns + HEAL_PAUSE_NS, Timer::Heal { id }),
                    HealResult::Failed(problem) => self
                        .report_harness_error(HarnessError::new(HarnessErrorKind::HealFailed, problem), out),
                }
            }
            Input::NodeDied { node, reason } => self.on_died(node, reason, out),
            Input::NodeRestarted { node, reason } => {
                self.restarts += 1;
                if self.faults.losses.includes_kills {
                    self.with_faults(out, |faults, out| faults.permit_loss(out));
                }
                self.on_crash(node, reason, true, out);
            }
            Input::NodeDamaged(node) => self.excuse(node),
            Input::NodeRetired(node) => {
                self.excuse(node);
                self.faults.see_death(node);
            }
            Input::HealUnconfirmed(problem) => self.seen.unconfirmed_heals.push(problem),
            Input::HealIncomplete(problem) => {
                self.add_gap(
                    GapKind::FaultNotUndone,
                    format!("a fault was not undone: {problem}"),
                );
                self.seen.unconfirmed_heals.push(problem);
                (self.is_heal_incomplete, self.stopping) = (true, true);
            }
            Input::Gap(gap) => self.gaps.push(gap),
            Input::HarnessError(error) => self.report_harness_error(error, out),
            Input::Interrupt => {
                self.seen.interrupted = true;
                self.stopping = true;
            }
        }
    }

    pub(crate) fn add_gap(&mut self, kind: GapKind, message: impl Into<String>) {
        self.gaps.push(Gap::new(kind, message));
    }

    pub(crate) fn excuse(&mut self, node: Node) {
        self.seen.damaged.insert(node);
        self.watch.iter_mut().for_each(|watch| watch.excuse(node));
    }

    pub(crate) fn with_faults<T>(
        &mut self,
        actions: &mut Vec<Action>,
        act: impl FnOnce(&mut FaultSchedule, &mut FaultContext<'_>) -> T,
    ) -> T {
        let Runner {
            faults,
            recorder,
            counter,
            now_ns,
            ..
        } = self;
        act(
            faults,
            &mut FaultContext {
                now_ns: *now_ns,
                recorder,
                counter,
                actions,
            },
        )
    }

    fn update_view(&mut self, view: ClusterView, out: &mut Vec<Action>) {
        if !self.leadership.update(&view, &mut self.faults) {
            return;
        }
        self.counter.on_view(&view, self.phase == Phase::Main);
        if let Some(watch) = &mut self.watch {
            let leader = view.leader.map(|(node, _)| node);
            watch.on_leader(self.now_ns, leader, self.phase == Phase::Main);
            self.former_leaders.on_reported(leader, self.now_ns);
        }
        out.push(Action::Notice(Notice::View {
            at: self.now_ns,
            view,
        }));
    }

    fn on_died(&mut self, node: Node, reason: String, out: &mut Vec<Action>) {
        if node.0 == 0 || node.0 > self.options.nodes || self.faults.dead_nodes().contains(&node) {
            return;
        }
        self.faults.see_death(node);
        self.on_crash(node, reason, false, out);
        // The violation is proven, so end the main phase.
        self.stopping = true;
    }

    fn on_crash(&mut self, node: Node, reason: String, is_restarted: bool, out: &mut Vec<Action>) {
        if let Some(trial) = &mut self.key_trial {
            trial.on_crash(self.now_ns, node, reason, is_restarted);
        } else if self.phase == Phase::Start && !self.is_opening() {
            let message = format!("the cluster could not be set up: {node} died: {reason}");
            self.seen
                .harness_errors
                .push(HarnessError::new(HarnessErrorKind::StartFailed, message));
            let at = self.now_ns;
            out.push(Action::Notice(Notice::NodeDied { at, node, reason }));
        } else {
            self.record_crash(self.now_ns, node, reason, out);
        }
    }

    fn record_crash(&mut self, at: u64, node: Node, reason: String, out: &mut Vec<Action>) {
        out.push(Action::Notice(Notice::NodeDied {
            at,
            node,
            reason: reason.clone(),
        }));
        self.seen.failures.push(Failure::NodeDied { node, at, reason });
    }

    /// Whether the system has failed, other than by crashes after which the test went on.
    pub(crate) fn has_lasting_failure(&self) -> bool {
        self.seen.failures.len() > self.restarts
    }

    pub(crate) fn report_harness_error(&mut self, error: HarnessError, out: &mut Vec<Action>) {
        out.push(Action::Notice(Notice::HarnessError {
            at: self.now_ns,
            problem: error.message.clone(),
        }));
        self.seen.harness_errors.push(error);
        self.stopping = true;
    }

    fn handle_answer(&mut self, attempt: u64, receipt: Receipt, answer: Answer, out: &mut Vec<Action>) {
        if self.on_trial_answer(attempt, &answer, receipt) {
            return;
        }
        let slot = self.clients.slot_of(attempt);
        let responder = receipt.responder;
        if let Some(place) = slot.checked_sub(self.clients.len()) {
            self.record_probe(Node(place as u16 + 1), attempt, &answer, receipt);
            self.on_probe_answer(place, attempt, responder, answer);
            return;
        }
        let Some(open) = self.clients[slot]
            .open
            .as_mut()
            .filter(|open| open.attempt == Some(attempt))
        else {
            return;
        };
        let asked = open.node;
        open.node = responder.unwrap_or(asked);
        let is_probe = open.purpose == Purpose::Probe;
        if open.operation != operations::UNRECORDED {
            self.seen
                .responses
                .record(open.operation, receipt.form, receipt.ambiguity);
        }
        if let Answer::Ok { term, .. } = &answer
            && open.changes_state
        {
            self.leadership.on_write(open.node, *term, &mut self.faults);
        }
        self.record_attempt(slot, asked, &answer, receipt);
        if is_probe {
            self.on_probe_answer(usize::from(asked.0 - 1), attempt, responder, answer.clone());
        }
        self.on_client_answer(slot, answer, out);
    }

    /// Starts as many operations as are due.
    pub(crate) fn start_due_operations(&mut self, out: &mut Vec<Action>) {
        if self.script.is_some() {
            return self.follow_script(out);
        }
        if self.is_quiet_period() {
            return self.read_quietly(out);
        }
        self.write_backlog(out);
        self.probe_outage(out);
        if self.workload.rounds().is_some() {
            return self.start_due_rounds(out);
        }
        if self.workload.steps().is_some() {
            if self.pace.is_due(self.now_ns) {
                let has_begun = self.take_next_step(out);
                self.pace.count_round(has_begun.into(), self.now_ns);
            }
            return;
        }
        if let Some((id, due_ms)) = self.pacing.next_custom_fault(&self.faults) {
            let due_ns = self.clock.began_ns.saturating_add(due_ms.saturating_mul(MS));
            self.pace.shaper.note_maintenance(id, due_ns, self.now_ns);
        }
        // One turn per client, so that immediate responses cannot keep this loop running forever.
        for _ in 0..self.available_clients() {
            if self.available_clients() == 0 || !self.pace.take_turn(self.now_ns) {
                return;
            }
            let Some(client) = self.clients.idle.pop_front() else {
                return;
            };
            let reads_only = self.pace.lull_at(self.now_ns).is_some();
            let calls = std::iter::repeat_with(|| self.generate(client));
            // Some workloads hardly ever read.
            match calls.take(16).find(|call| !reads_only || !call.writes()) {
                Some(call) => {
                    let call = self.pace.shaper.adapt(call, self.now_ns);
                    self.invoke(client, call, out);
                }
                None => self.clients.idle.push_back(client),
            }
        }
    }

    fn follow_script(&mut self, out: &mut Vec<Action>) {
        while let Some(script) = &mut self.script
            && let Some(ScriptedOperation {
                client, node, call, ..
            }) = script.take_due(&self.clients, self.now_ns)
        {
            self.clients.idle.retain(|idle| *idle != client);
            // The result is unused: this keeps the client's RNG in step with the run that the script was taken from.
            self.clients[client].choose(self.now_ns, &call.f);
            self.invoke_at(client, call, node, Purpose::Workload, out);
        }
    }

    /// Executes the plan's steps that are due. Returns whether the plan has ended.
    fn follow_plan(&mut self, actions: &mut Vec<Action>) -> bool {
        let mut plan = PlanContext {
            faults: &mut self.faults,
            watch: self.watch.as_ref(),
            external: self.options.external.as_ref(),
            holds_faults: self.load_fit.holds_faults(),
            out: FaultContext {
                now_ns: self.now_ns,
                recorder: &mut self.recorder,
                counter: &mut self.counter,
                actions,
            },
        };
        self.pacing
            .follow(&mut plan, (self.now_ns - self.clock.began_ns) / MS)
    }

    /// Requests the next wake-up, if its time has changed.
    fn plan_wake(&mut self, out: &mut Vec<Action>) {
        if self.is_done() || !self.started {
            return;
        }
        let mut next_ns = self.timers.next().unwrap_or(u64::MAX).min(self.phase_ends_ns());
        if self.phase == Phase::Main && self.restart.is_none() {
            if let Some(at_ms) = self.pacing.next_ms(self.faults.next_ms()) {
                next_ns = next_ns.min(self.clock.began_ns.saturating_add(at_ms.saturating_mul(MS)));
            }
            if let Some(script) = &self.script {
                next_ns = next_ns.min(script.due_ns(&self.clients).unwrap_or(u64::MAX));
            } else if self.now_ns < self.load_fit.resume_ns {
                next_ns = next_ns.min(self.load_fit.resume_ns);
            } else if self.is_quiet_period() {
                next_ns = next_ns.min(self.planned_load.next_read_ns);
            } else if self.available_clients() > 0 {
                next_ns = next_ns.min(self.pace.due_ns().unwrap_or(u64::MAX));
            }
            next_ns = next_ns.min(self.next_attempt_ns().unwrap_or(u64::MAX));
        }
        if self.awaits_external_recovery() {
            next_ns = next_ns.min((self.now_ns + 1).next_multiple_of(HEARTBEAT_NS));
        }
        out.extend(self.clock.wake_at(next_ns.max(self.now_ns)));
    }
}
