//! Executes the runner's actions in the simulated world.

mod admin;
mod clients;
mod deadlines;
mod faults;
mod leadership;
mod quiescence;
mod scripted;
mod step_counts;
mod trial;
mod trip;
mod wake;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use perjury_nemesis::{Node, stream};
use perjury_runner::{Action, Answer, ClusterView, Failure, FaultEffect, Input, Notice, Phase, Runner};
use perjury_systems::api::{Command, Request, Response};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::replica::{NodeId, Replica};
use rand_chacha::ChaCha8Rng;

use crate::script::Script;
use crate::setup::{Branch, Setup};
use crate::world::{EventResult, Invariants, NetworkProfile, World, WorldNotice, draw_exponential};
use admin::PendingChanges;
use clients::Clients;
use faults::ActiveFault;
use leadership::Leadership;
use step_counts::StepCounts;
use trial::{QuorumTrial, TRIAL_TICKET};
use wake::{AlarmResult, RunnerWakeup};

/// The interval between full invariant checks, which compare whole logs.
const EVENTS_BETWEEN_CHECKPOINTS: u64 = 1 << 14;

/// The first ticket of the environment's own requests.
const ADMIN_TICKETS: u64 = 1 << 63;

/// An event that the environment plans.
#[derive(Debug, PartialEq)]
pub(crate) enum Alarm {
    /// Wakes the runner.
    Wake,
    /// A response reaches its client.
    Answer(
        /// Boxed to keep events small: responses are larger and rarer than most.
        Box<(u64, Answer)>,
    ),
    /// A request reaches a node after its attempt has timed out.
    LateRequest(Box<(Node, u64, Request)>),
    /// A client request may have timed out.
    TimeOut,
    /// Polls a pending kill.
    Crash { fault: u32, node: Node },
    /// Retries a membership change.
    Admin { ticket: u64 },
    /// A membership change timed out.
    GiveUp { fault: u32, healing: bool },
    /// Re-adds missing members.
    Repair,
    /// Checks for convergence.
    Rest,
    /// Requests a leadership transfer.
    Transfer,
    /// Sends the next request of the quorum trial.
    Trial,
    /// Sends a scripted operator request.
    Request { place: usize },
    /// The script is over.
    End,
    /// The script turns the profile's disturbances on or off.
    NetworkProfile { bad: bool },
}

/// One run.
#[derive(Debug)]
pub(crate) struct Environment<R: Replica> {
    pub(crate) world: World<R, Alarm>,
    pub(crate) runner: Runner,
    network_profile: NetworkProfile,
    calm: bool,
    /// The RNG for faults and operator requests.
    rng: ChaCha8Rng,
    script: Option<Script>,
    clients: Clients,
    /// The seed of the requests' latency and loss.
    noise: u64,
    triggers: Vec<crate::world::Trigger>,
    active: BTreeMap<u32, ActiveFault>,
    /// The initial members.
    members: Vec<NodeId>,
    admins: PendingChanges,
    /// The kinds of faults that the plan has.
    kinds: BTreeSet<&'static str>,
    pub(crate) has_trial: bool,
    trial: Option<QuorumTrial>,
    /// The majority that failed the quorum trial.
    stalled_quorum: Option<Vec<Node>>,
    wake: RunnerWakeup,
    booting: usize,
    phase: Phase,
    /// Reused buffers.
    notes: Vec<WorldNotice>,
    inputs: VecDeque<Input>,
    actions: Vec<Action>,
    pub(crate) leadership: Leadership,
    pub(crate) step_counts: StepCounts<R::Trace>,
    /// The triggers that fired, with node and time.
    pub(crate) struck: Vec<(usize, Node, u64)>,
    /// The runner's notices, if they are kept.
    pub(crate) notices: Vec<Notice>,
    keeps_notices: bool,
    /// The time, node and command of each operator request, if recorded.
    pub(crate) operator_requests: Option<Vec<(u64, Node, Command)>>,
    /// The event at which to reseed the run, and the time at which that happened.
    pub(crate) branch: Option<Branch>,
    pub(crate) branched_ns: Option<u64>,
    /// The first node that died before the cluster was available.
    pub(crate) early_death: Option<Failure>,
    interrupted: bool,
    done: bool,
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RunEnd {
    /// The test completed.
    Finished,
    /// An invariant was violated.
    Broken(InvariantViolation),
    /// A healthy majority was unavailable.
    Stalled(Vec<Node>),
    /// The event limit was reached.
    Runaway,
    /// The event queue ran empty before the test completed.
    Stuck,
}

impl<R: Replica> Environment<R> {
    pub(crate) fn new(
        setup: &Setup,
        runner: Runner,
        watch: Box<dyn Invariants<R>>,
        keeps_notices: bool,
    ) -> Self {
        let noise = setup.noise_seed();
        let mut world = World::new(setup.cluster(), setup.network_profile, noise, watch);
        world.set_scheduler(setup.scheduler);
        if let Some(script) = &setup.script {
            world.follow_script(script);
        }
        Environment {
            world,
            script: setup.script.clone(),
            clients: Clients::new(setup, R::promise(&setup.cluster())),
            noise,
            runner,
            network_profile: setup.network_profile,
            calm: true,
            rng: stream(noise, "clients"),
            triggers: setup.triggers.clone(),
            active: BTreeMap::new(),
            members: setup.cluster().members,
            admins: PendingChanges::default(),
            kinds: setup.plan.kinds(),
            has_trial: setup.quorum_trial,
            trial: None,
            stalled_quorum: None,
            wake: RunnerWakeup::NONE,
            booting: usize::from(setup.options.nodes),
            phase: Phase::Start,
            notes: Vec::new(),
            inputs: VecDeque::new(),
            actions: Vec::new(),
            leadership: Leadership::default(),
            step_counts: StepCounts::new(),
            struck: Vec::new(),
            notices: Vec::new(),
            keeps_notices,
            operator_requests: None,
            branch: None,
            branched_ns: None,
            early_death: None,
            interrupted: false,
            done: false,
        }
    }

    /// Runs the test to its end. `each` is called after every event. If it returns true, the runner heals all faults
    /// and finishes early.
    pub(crate) fn run(&mut self, max_events: u64, mut each: impl FnMut(&World<R, Alarm>) -> bool) -> RunEnd {
        for node in self.world.nodes() {
            self.world.start(node, 0);
        }
        self.begin_script();
        while !self.done {
            if self.world.events >= max_events {
                return RunEnd::Runaway;
            }
            if let Some(branch) = self.branch.take_if(|branch| self.world.events >= branch.event) {
                self.noise = branch.noise;
                self.rng = stream(branch.noise, "clients");
                self.world.reseed(branch.noise);
                self.branched_ns = Some(self.world.now());
            }
            match self.world.next() {
                None => return RunEnd::Stuck,
                Some(EventResult::Alarm(alarm)) => self.on_alarm(alarm),
                Some(EventResult::Stepped(_)) => self.step_counts.add_all(&self.world.traces),
                Some(EventResult::Nothing) => {}
            }
            if self.world.events.is_multiple_of(EVENTS_BETWEEN_CHECKPOINTS) {
                self.world.check_everything();
            }
            if !self.world.notes.is_empty() || self.world.view_changed || !self.inputs.is_empty() {
                self.process_inputs();
            }
            if each(&self.world) && !self.interrupted {
                self.interrupted = true;
                self.inputs.push_back(Input::Interrupt);
            }
            if self.world.invariant_violation.is_some() || self.stalled_quorum.is_some() {
                break;
            }
        }
        if let Some(invariant_violation) = self.world.invariant_violation.take() {
            return RunEnd::Broken(invariant_violation);
        }
        if let Some(quorum) = self.stalled_quorum.take() {
            return RunEnd::Stalled(quorum);
        }
        self.wait_for_rest();
        self.world.check_everything();
        match self.world.invariant_violation.take() {
            Some(invariant_violation) => RunEnd::Broken(invariant_violation),
            None => RunEnd::Finished,
        }
    }

    /// Handles notices and runner inputs until none are left.
    fn process_inputs(&mut self) {
        loop {
            if !self.world.notes.is_empty() {
                let room = std::mem::take(&mut self.notes);
                let mut notes = std::mem::replace(&mut self.world.notes, room);
                for note in notes.drain(..) {
                    self.handle_note(note);
                }
                self.notes = notes;
            }
            if std::mem::take(&mut self.world.view_changed) {
                let up = self
                    .world
                    .nodes()
                    .filter(|node| self.world.is_up(*node))
                    .collect();
                let leader = self.world.leader();
                let claimants = self.world.claimants().len();
                self.leadership
                    .observe(self.world.now(), leader.map(|(_, term)| term), claimants);
                self.inputs.push_back(Input::View(ClusterView { leader, up }));
            }
            let Some(input) = self.inputs.pop_front() else {
                if self.world.notes.is_empty() && !self.world.view_changed {
                    return;
                }
                continue;
            };
            let now = self.world.now();
            if let Some(turn_log) = &mut self.world.taps.turn_log {
                turn_log.record_input(now, &input);
            }
            let mut actions = std::mem::take(&mut self.actions);
            self.runner.step(now, input, &mut actions);
            for action in actions.drain(..) {
                self.perform_action(action);
            }
            self.actions = actions;
        }
    }

    fn handle_note(&mut self, note: WorldNotice) {
        match note {
            WorldNotice::Reply { ticket, response } => self.on_replied(ticket, response),
            WorldNotice::Reset { ticket } => self.lost(
                ticket,
                Answer::Unknown {
                    error: "connection-reset".into(),
                },
            ),
            WorldNotice::Refused { ticket } => {
                let error = "connection-refused".into();
                self.lost(ticket, Answer::Unavailable { error, leader: None });
            }
            WorldNotice::Killed { node, lost } => self.on_killed(node, lost),
            WorldNotice::Booted { node } => self.on_booted(node),
            WorldNotice::Died { node, reason } => {
                if self.phase <= Phase::Start {
                    let (at, reason) = (self.world.now(), reason.clone());
                    self.early_death
                        .get_or_insert(Failure::NodeDied { node, at, reason });
                }
                self.on_booted(node);
                self.inputs.push_back(Input::NodeDied { node, reason });
            }
            WorldNotice::Struck { trigger, node } => self.struck.push((trigger, node, self.world.now())),
        }
    }

    fn on_booted(&mut self, node: Node) {
        if self.booting > 0 {
            self.booting -= 1;
            if self.booting == 0 {
                self.inputs.push_back(Input::Started);
            }
        }
        self.on_restarted(node);
    }

    fn on_replied(&mut self, ticket: u64, response: Response) {
        if ticket == TRIAL_TICKET {
            if trial::is_served(&response.result) {
                self.end_trial();
            }
            return;
        }
        if ticket >= ADMIN_TICKETS {
            return self.admin_answered(ticket, Some(response));
        }
        self.forward_response(ticket, response);
    }

    fn lost(&mut self, ticket: u64, answer: Answer) {
        if ticket >= ADMIN_TICKETS {
            return self.admin_answered(ticket, None);
        }
        self.answer_later(ticket, answer);
    }

    /// Sends an operator request.
    fn ask_as_operator(&mut self, at: u64, node: Node, ticket: u64, request: Request) {
        if let Some(asked) = &mut self.operator_requests {
            asked.push((at, node, request.command.clone()));
        }
        self.world.plan_request(at, node, ticket, request);
    }

    fn client_latency(&mut self) -> u64 {
        self.network_profile
            .client_latency(|mean| draw_exponential(&mut self.rng, mean))
    }

    fn on_alarm(&mut self, alarm: Alarm) {
        match alarm {
            Alarm::Wake => match self.wake.on_alarm(self.world.now()) {
                AlarmResult::Due => self.inputs.push_back(Input::Woke),
                AlarmResult::Early(at) => self.world.set_alarm(at, Alarm::Wake),
                AlarmResult::Overtaken => {}
            },
            Alarm::Answer(answered) => {
                let (attempt, answer) = *answered;
                if self.clients.close_attempt(attempt) {
                    self.inputs.push_back(Input::Answer { attempt, answer });
                }
            }
            // A write after the heal would break the bounds on convergence.
            Alarm::LateRequest(_) if self.calm => {}
            Alarm::LateRequest(late) => {
                let (node, attempt, request) = *late;
                self.world.plan_request(self.world.now(), node, attempt, request);
            }
            Alarm::TimeOut => self.time_out(),
            Alarm::Crash { fault, node } => self.crash(fault, node),
            Alarm::Admin { ticket } => self.attempt_change(ticket),
            Alarm::GiveUp { fault, healing } => self.admin_gives_up(fault, healing),
            Alarm::Trial => self.try_quorum(),
            // Only `wait_for_rest` uses this alarm.
            Alarm::Rest => {}
            Alarm::Request { place } => self.send_scripted_request(place),
            Alarm::End => self.done = true,
            Alarm::NetworkProfile { bad: true } => self.storm(),
            Alarm::NetworkProfile { bad: false } => {
                self.world.end_disturbances();
                self.calm = true;
            }
            Alarm::Repair => self.repair_members(),
            Alarm::Transfer => self.transfer(),
        }
    }

    fn perform_action(&mut self, action: Action) {
        match action {
            Action::Send(attempt) => self.send(attempt),
            Action::Inject { id, fault } => self.inject(id, fault),
            Action::Heal { id } => self.heal(id),
            Action::Wake(at) => {
                if let Some(at) = self.wake.request_at(at.max(self.world.now())) {
                    self.world.set_alarm(at, Alarm::Wake);
                }
            }
            Action::Notice(notice) => self.handle_notice(notice),
            Action::Finish => self.done = true,
        }
    }

    fn handle_notice(&mut self, notice: Notice) {
        match &notice {
            Notice::Event(event) => self.world.hash.mix_value(event),
            Notice::Phase { phase, .. } => {
                self.phase = *phase;
                match phase {
                    Phase::Main => {
                        if self
                            .script
                            .as_ref()
                            .is_none_or(|script| script.disturbances_ns.is_none())
                        {
                            self.storm();
                        }
                        self.world.triggers.arm(self.world.now(), &self.triggers);
                        self.transfer();
                    }
                    Phase::Heal => {
                        self.leadership.healed_at = Some(self.world.now());
                        self.world.end_disturbances();
                        self.calm = true;
                        if self.has_trial {
                            self.begin_trial();
                        }
                    }
                    Phase::Recover => self.repair_members(),
                    _ => {}
                }
            }
            _ => {}
        }
        if self.keeps_notices {
            self.notices.push(notice);
        }
    }

    fn storm(&mut self) {
        self.world.begin_disturbances();
        self.calm = false;
    }

    fn report_injected(&mut self, id: u32, result: Result<FaultEffect, String>) {
        self.inputs.push_back(Input::Injected { id, result });
    }

    fn report_healed(&mut self, id: u32, result: Result<FaultEffect, String>) {
        self.inputs.push_back(Input::Healed { id, result });
    }
}
