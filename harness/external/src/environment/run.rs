//! Connects the cluster to the event loop: sends requests to drivers, and turns responses and other events into runner inputs.

use std::sync::Arc;
use std::time::Duration;

use perjury_core::{Function, Value};
use perjury_engine::NodeData;
use perjury_engine::event_loop::{self, Cluster, Inbox, Step};
use perjury_inject::host::guard::Guard;
use perjury_inject::host::supervisor::Report;
use perjury_nemesis::{Node, ResolvedFault};
use perjury_runner::{
    Attempt, ClusterView, DRIVER_TIMEOUT, Failure, FinishedTest, HarnessError, HarnessErrorKind, Input,
    Notice, PROBE_KEY, Phase,
};
use perjury_runtime::Instant;
use perjury_verdict::DiskConflictKind;
use perjury_verdict::output::NodeOutput;

use super::node_data::StoppedCluster;
use super::objects::Next;
use super::outside_state::Watch;
use super::queries::{FIRST_QUERY_ID, QueryPurpose};
use super::sessions::Sessions;
use super::{ExternalCluster, LoopEvent, calls, leader, old_data, readiness};
use perjury_clients::message::{Request, Response};

/// How long a driver may take to report an operation beyond its timeout.
const GRACE: Duration = Duration::from_millis(500);

/// What the cluster observed besides the history.
pub struct Inspection {
    /// The version of the system, if it was queried at the end.
    pub version: Option<String>,
    /// The failpoints that the nodes passed.
    pub failpoints: perjury_results::failpoints::Hits,
    /// The nodes' own output.
    pub output: NodeOutput,
    /// The checks of their data.
    pub data: perjury_verdict::data::DataChecks,
}

impl ExternalCluster {
    /// Runs a test to its end: passes inputs to `step`, performs its actions, and reports notices to `listener`.
    pub fn run(mut self, step: Step<'_>, listener: &mut dyn FnMut(&Notice)) -> Self {
        if self.programs.instrumentation.recording.is_some() {
            let disks = self.layout.disks(&self.system_file);
            self.outside_watch = Some(Watch::begin(
                self.layout.clone(),
                disks,
                self.outside_files.clone(),
            ));
        }
        if self.resumption.is_some() {
            self.mistakes = None;
            self.doubt_logins();
            self.calls.sessions = Sessions::resumed_at(self.start_ns());
        }
        // Exits need a time while the loop runs. It then returns the exact one.
        self.began = Instant::now();
        self.began = event_loop::run(&mut self, step, listener);
        self
    }

    /// Completes the checks of the nodes' data, and stops the cluster. Returns what that data and the nodes' own output show.
    pub fn finish(&mut self, finished: &mut FinishedTest) -> Inspection {
        let data = self.finish_data_checks(finished);
        self.resend_last(finished);
        self.calls.finish_run(finished);
        finished.responses.forms.extend(self.forms());
        finished.responses.ok = self
            .system_file
            .clients
            .ok
            .as_ref()
            .map(|ok| self.secrets.redact(ok.source()));
        finished.responses.skips_comparison = self.system_file.clients.skips_comparison;
        finished.doubts.extend(self.login_doubt());
        if let Some(mistake) = self
            .mistakes
            .as_ref()
            .and_then(|all| all.lasting(&self.system_file))
        {
            let errors = finished.harness_errors.iter_mut();
            for error in errors.filter(|error| error.kind == HarnessErrorKind::StartTimeout) {
                *error = HarnessError::new(HarnessErrorKind::StartFailed, self.secrets.redact(&mistake));
            }
        }
        finished.test.has_lasting_login = self.system_file.clients.never_renews;
        let is_backend = |node: &Node| !self.serves_clients(*node);
        finished.test.backends = (1..=finished.test.nodes).map(Node).filter(is_backend).collect();
        for what in self.programs.failpoints.unreadable() {
            self.progress.note(format_args!(
                "warning: no fault could hit some requests, because the relay cannot read them: {what}"
            ));
        }
        let old_files = || {
            self.outside_files
                .describe_old(&self.programs, self.layout.root())
        };
        let old_data = old_data::find_in_history(finished, &self.calls.workload, old_files);
        finished.doubts.extend(old_data);
        let version = self.query_late_version(finished);
        let earlier = self.programs.disk_log.conflicts(&self.secrets);
        let failpoints = self.programs.failpoints.hits();
        let addresses = self.drivers.own_addresses.check();
        let (output, late_crashes) = self.stop_and_inspect();
        let at = finished.phases.last().map_or(0, |(_, at)| *at);
        let crashes = late_crashes
            .into_iter()
            .map(|(node, reason)| Failure::NodeDied { node, at, reason });
        finished.failures.extend(crashes);
        if let Err(why) = addresses {
            // A node that has lost its port can neither start nor serve.
            finished.failures.clear();
            let error = HarnessError::new(HarnessErrorKind::StartFailed, why);
            finished.harness_errors.retain(|other| *other != error);
            finished.harness_errors.insert(0, error);
        }
        finished.incidents.append(&mut self.exits.allowed);
        finished.resends = self.calls.resends.counts;
        finished.resend_conflicts = self.calls.resends.conflicts();
        finished.disk_conflicts = self.programs.disk_log.conflicts(&self.secrets);
        // The commands that are killed at the end have no effect on the result.
        finished
            .disk_conflicts
            .retain(|one| earlier.contains(one) || one.kind == DiskConflictKind::OutsideDisk);
        if let Some(error) = self.disk_error() {
            finished.harness_errors.retain(|other| *other != error);
            finished.harness_errors.insert(0, error);
        }
        Inspection {
            failpoints,
            version,
            output,
            data,
        }
    }

    /// Stops all programs and reads their output.
    pub fn inspect(&mut self) -> NodeOutput {
        self.stop_and_inspect().0
    }

    /// The same, with the crashes that were not reported yet.
    pub(super) fn stop_and_inspect(&mut self) -> (NodeOutput, Vec<(Node, String)>) {
        let (secrets, indexes) = (Arc::clone(&self.secrets), 0..self.layout.processes.len());
        let reader = self.output.read_driver(&self.drivers, &secrets);
        // Nodes log errors when their peers disappear or they shut down, so all are paused and then killed.
        for index in indexes.clone() {
            let _ = self.programs.pause(index);
        }
        self.programs.kill_all();
        self.programs
            .iter()
            .for_each(|program| program.log.redact_received());
        let unseen = Vec::from_iter(indexes.filter_map(|index| self.record_unseen_exit(index)));
        let crashes = std::mem::take(&mut self.exits.crashes);
        (
            reader.read_nodes(&self.system_file, &self.programs, crashes),
            unseen,
        )
    }

    /// The first error of a simulated disk that no fault asked for.
    pub fn disk_error(&self) -> Option<HarnessError> {
        self.programs.disk_log.error(&self.secrets)
    }

    /// Leaves the files until the verdict is known; `None` if they are not to be kept. `owner` is the guard of a root that
    /// outlives the cluster.
    pub fn keep_data(&mut self, limit_mb: u32, owner: Option<&Arc<Guard>>) -> Option<Box<dyn NodeData>> {
        if limit_mb == 0 || self.system_file.is_remote() || self.system_file.is_running_service {
            return None;
        }
        let guard = owner.cloned().or_else(|| {
            self.drivers.stop_user(self.guard.as_mut());
            self.guard.take().map(Arc::new)
        })?;
        Some(Box::new(StoppedCluster {
            root: self.layout.root().to_owned(),
            limit_bytes: u64::from(limit_mb) << 20,
            secrets: Arc::clone(&self.secrets),
            _guard: guard,
        }))
    }

    fn on_response(&mut self, response: Response, inbox: &mut Inbox) {
        let now_ns = self.start_ns() + inbox.now_ns();
        let next = self.calls.objects.on_response(response, now_ns);
        self.proceed(next, inbox);
    }

    fn proceed(&mut self, next: Next, inbox: &mut Inbox) {
        match next {
            Next::Send(request) if self.system_file.clients.is_idempotent(&request.f) => self
                .drivers
                .send(self.calls.resends.begin(request, Instant::now())),
            Next::Create(request) | Next::Send(request) => self.drivers.send(request),
            Next::Respond(response) => self.report(response, inbox),
        }
    }

    /// Passes the response to a client's attempt on to the runner.
    fn report(&mut self, response: Response, inbox: &mut Inbox) {
        let Some(response) = self.calls.resends.on_response(response, Instant::now()) else {
            return;
        };
        let (call, is_ok) = (inbox.take_pending(response.id), response.ok);
        self.mistakes.take_if(|_| is_ok);
        if let Some(reaction) = self
            .mistakes
            .as_mut()
            .map(|all| all.on_response(&self.system_file, &response))
            && let Err(message) = self.react(reaction)
        {
            self.mistakes = None;
            inbox.push(Input::HarnessError(HarnessError::new(
                HarnessErrorKind::StartFailed,
                message,
            )));
        }
        if let Some((call, node)) = call.as_ref().zip(self.calls.recipient(response.id)) {
            self.check_login(node, call.f.name(), &response);
            if &*call.key == PROBE_KEY {
                self.drivers.forms.count_probe(&response);
            }
        }
        if let Some((input, responder)) = self.calls.finish(call.as_ref(), response) {
            if let Some(node) = responder.filter(|_| is_ok) {
                self.exits.served.insert(node, Instant::now());
                self.resend_after_restart(node);
            }
            inbox.push(input);
        }
    }

    fn old_data_check(&mut self) -> (&mut old_data::OldDataCheck, old_data::Reader<'_>) {
        let reader = old_data::Reader {
            system_file: &self.system_file,
            calls: &mut self.calls,
            queries: &mut self.queries,
            drivers: &mut self.drivers,
        };
        (&mut self.old_data, reader)
    }

    /// Sends the further attempts that are due, and returns when the next one is.
    fn resend_due(&mut self) -> Option<Instant> {
        for index in 0..self.layout.processes.len() {
            if std::mem::take(&mut self.programs.get_mut(index).has_restarted) {
                let node = self.programs.get(index).process.node;
                self.doubt_logins();
                self.calls
                    .resends
                    .on_restart(Some(node).filter(|node| self.serves_clients(*node)));
            }
        }
        let now = Instant::now();
        if self.calls.resends.next()? <= now {
            let nodes = self.client_nodes();
            for (request, reason) in self.calls.resends.take_due(now, &nodes) {
                self.resend(request, &reason);
            }
        }
        self.calls.resends.next()
    }

    /// Sends operations from before a restart to a node that has served a request.
    fn resend_after_restart(&mut self, node: Node) {
        for request in self.calls.resends.take_late(node, Instant::now()) {
            self.resend(request, "after a restart");
        }
    }

    /// The nodes that serve clients.
    pub(super) fn client_nodes(&self) -> Vec<Node> {
        Vec::from_iter(
            (1..=self.layout.nodes)
                .map(Node)
                .filter(|node| self.serves_clients(*node)),
        )
    }

    pub(super) fn serves_clients(&self, node: Node) -> bool {
        self.layout.client_node(&self.system_file, node) == node
    }

    fn resend(&mut self, mut request: Request, reason: &str) {
        request.setup.clone_from(&self.layout.from_setup);
        self.drivers.resend(request, reason);
    }

    /// Handles anything but the response to a client's attempt.
    pub(super) fn on_event(&mut self, event: LoopEvent) -> Option<Input> {
        match event {
            LoopEvent::Answered(response) => match self.queries.close(response.id)? {
                QueryPurpose::Leader { index } => {
                    self.leaders
                        .record_response(&self.system_file, &self.layout, index, &response)
                }
                QueryPurpose::Ready { index } => {
                    let (querier, _, readiness) = self.pollers();
                    return readiness.record(&querier, index, &response);
                }
                QueryPurpose::Login => drop(self.on_login(&response)),
                QueryPurpose::Listens { index } if response.ok => self.on_listens(index),
                QueryPurpose::Procedure | QueryPurpose::DataCheck => self.queries.deliver(response),
                QueryPurpose::Listens { .. } | QueryPurpose::Waited => {}
            },
            LoopEvent::Silent { what, kind, why } => {
                let message = match kind {
                    HarnessErrorKind::OverLimit => format!("{what}: {why}"),
                    _ => format!("{what} stopped responding: {why}"),
                };
                return Some(Input::HarnessError(HarnessError::new(kind, message)));
            }
            LoopEvent::Reported { index, start, .. } if !self.programs.is_current(index, start) => {}
            LoopEvent::Reported {
                index,
                report: Report::Refused(writes),
                ..
            } => {
                let (reports, total) = &mut self.programs.get_mut(index).refusals;
                (*reports, *total) = (*reports + 1, *total + writes);
            }
            LoopEvent::Reported {
                index,
                report: Report::Failed(why),
                ..
            } => {
                self.on_listens(index);
                self.kill_program(index);
                let name = &self.programs.get(index).process.name;
                if self.programs.disks {
                    // It may have stopped in the middle of a write or a power failure.
                    self.programs.disk_log.add_error(name, &why);
                }
                let message = format!("{name}: {why}");
                return Some(Input::HarnessError(HarnessError::new(
                    HarnessErrorKind::SupervisorFailed,
                    message,
                )));
            }
            LoopEvent::Reported { index, report, .. } if report.is_end() => {
                return self.on_exit(index, &report);
            }
            LoopEvent::Reported { index, report, .. } => self.on_reported(index, report),
            LoopEvent::AddressTaken(why) => {
                return Some(Input::HarnessError(HarnessError::new(
                    HarnessErrorKind::StartFailed,
                    why,
                )));
            }
            LoopEvent::Call(call) => call(self),
            LoopEvent::Interrupted => {
                self.procedures.is_interrupted = true;
                return Some(Input::Interrupt);
            }
        }
        None
    }
}

impl Cluster for ExternalCluster {
    fn send(&mut self, attempt: Attempt, inbox: &mut Inbox) {
        let id = attempt.id;
        let Some(call) = self.calls.adapt_probe(attempt.call, id) else {
            return inbox.answer(id, calls::success(Value::Nil));
        };
        let node = self.layout.client_node(&self.system_file, attempt.node);
        let request = Request {
            id,
            client: attempt.client,
            node: node.to_string(),
            leader: self.known_leader().map(|leader| leader.to_string()),
            timeout_ms: attempt.timeout_ms,
            setup: self.layout.from_setup.clone(),
            ..Request::default()
        };
        let request = self.calls.request_for(&call, request, self.procedures.is_ending);
        if self.system_file.clients.create.is_none() {
            self.old_data.note_request(&request);
        }
        self.exits.is_in_trial |=
            self.calls.resends.phase == Phase::Start && call.f == Function::Write && request.key != PROBE_KEY;
        inbox.await_answer(id, call, Duration::from_millis(attempt.timeout_ms) + GRACE);
        let next = self.calls.begin(request, node);
        self.proceed(next, inbox);
    }

    fn inject_fault(&mut self, id: u32, fault: ResolvedFault, _: &mut Inbox) {
        self.inject_or_heal(id, Some(fault));
    }

    fn heal_fault(&mut self, id: u32, _: &mut Inbox) {
        self.inject_or_heal(id, None);
    }

    fn tick(&mut self, inbox: &mut Inbox) -> Option<std::time::Instant> {
        let deferred = self.poll_deferred();
        let now = Instant::now();
        let leader_pause = self.recovery_pause(leader::POLL_INTERVAL);
        let ready_pause = self.recovery_pause(readiness::POLL_INTERVAL);
        let (mut querier, leaders, _) = self.pollers();
        leaders.poll(&mut querier, now, leader_pause);
        self.poll_restarted(now);
        let (mut querier, _, readiness) = self.pollers();
        readiness.poll(&mut querier, now, ready_pause, inbox);
        while let Some(response) = self.calls.held.release(now, &self.programs.kills) {
            self.on_response(response, inbox);
        }
        for input in self.faults.take_finished().collect::<Vec<_>>() {
            if let Input::Healed { id, .. } = input {
                // Only the user's own fault can restart a running service, and nothing shows whether it did.
                if self.exits.on_healed(id).is_some() && self.system_file.is_running_service {
                    self.calls.resends.on_restart(None);
                }
                // A heal takes a moment to reach a node, unless it has started that node.
                let delay = if self.resumption.is_some() {
                    Duration::ZERO
                } else {
                    ready_pause
                };
                let (mut querier, _, readiness) = self.pollers();
                readiness.reset(&mut querier, delay, inbox);
            }
            inbox.push(input);
        }
        let (check, mut reader) = self.old_data_check();
        let (old_data, start_ns) = (check.poll(&mut reader, now, inbox), self.start_ns());
        [
            deferred,
            self.resend_due(),
            self.outside_watch
                .as_mut()
                .map(|watch| watch.sample(&self.programs, Instant::now())),
            Some(
                self.output
                    .sample(&mut self.programs, &self.drivers, start_ns, inbox),
            ),
            self.leaders.next(),
            self.faults.next(),
            self.readiness.next(),
            self.calls.held.next(),
            old_data,
        ]
        .into_iter()
        .flatten()
        .min()
        .map(Into::into)
    }

    fn receive(&mut self, wait: Duration, inbox: &mut Inbox) -> bool {
        let Ok(event) = self.events.recv_timeout(wait) else {
            return false;
        };
        // A request that was in flight may have reached another server. Without its response, it is indeterminate.
        if matches!(&event, LoopEvent::Answered(response) if response.id < FIRST_QUERY_ID)
            && self.drivers.own_addresses.check().is_err()
        {
            return true;
        }
        let (check, mut reader) = self.old_data_check();
        if let LoopEvent::Answered(response) = &event
            && let Some(old) = check.on_response(&mut reader, response, inbox)
        {
            inbox.push(Input::HarnessError(
                old.into_error(self.describe_outside_files(), &self.secrets),
            ));
            inbox.push(Input::HoldStart(false));
        }
        match event {
            LoopEvent::Answered(response) if response.id < FIRST_QUERY_ID => {
                let response = self.losses.pass(response);
                if response.unframed_since.is_some()
                    && (self.exits.restarts_crashed || self.programs.may_any_exit() || self.may_store_fail())
                {
                    self.calls.held.hold(response);
                } else {
                    self.on_response(response, inbox);
                }
            }
            event => self
                .on_event(event)
                .into_iter()
                .for_each(|input| inbox.push(input)),
        }
        true
    }

    fn current_view(&mut self) -> ClusterView {
        self.leaders.view(&self.programs)
    }

    fn begin_phase(&mut self, phase: Phase, inbox: &mut Inbox) {
        self.old_data.is_starting = phase == Phase::Start && self.resumption.is_none();
        self.mistakes.take_if(|_| phase == Phase::Main);
        self.procedures.is_ending = phase > Phase::Main;
        (self.calls.resends.phase, self.exits.is_in_trial) = (phase, false);
        self.start_data_checks(phase, inbox.instant_at(0) - Duration::from_nanos(self.start_ns()));
        if phase == Phase::Recover {
            let (mut querier, _, readiness) = self.pollers();
            readiness.reset(&mut querier, Duration::ZERO, inbox);
        }
    }

    fn timeout_error(&self) -> &'static str {
        DRIVER_TIMEOUT
    }
}
