//! The steps that procedures are made of. Each blocks the procedure's thread, never the event loop.

use std::sync::Arc;
use std::time::Duration;

use minijinja::{Value, context};
use perjury_inject::host::supervisor::{LostWrites, Tail};
use perjury_nemesis::Node;
use perjury_runner::Input;
use perjury_runtime::mpsc::{self, RecvTimeoutError, Sender};
use perjury_runtime::{Instant, thread};
use perjury_verdict::DiskConflictKind;
use perjury_workloads::Gap;

use crate::environment::polling::growing_pause;
use crate::environment::queries::{KILLED_WITH_DISK, QueryPurpose, result_of};
use crate::environment::{ExternalCluster, LoopEvent};
use perjury_clients::meaning::Purpose;
use perjury_clients::meaning::{Rules, answer_context};
use perjury_clients::message::{Request, Response, SETUP};
use perjury_clients::protocol::{Exchange, Format, Protocol, Reply, abbreviate};
use perjury_system_file::syntax::{Line, READ_ALL};
use perjury_system_file::{DEFAULT_START_TIMEOUT, LocatedTemplate, SystemFile, unprotect};

const GONE: &str = "the run has ended";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_QUOTED_CHARS: usize = 200;

/// How long a step that may be abandoned still gets after Ctrl-C.
const INTERRUPT_GRACE: Duration = Duration::from_secs(2);

/// A procedure's handle to the cluster.
#[derive(Clone)]
pub(super) struct Steps {
    id: u32,
    events: Sender<LoopEvent>,
    pub system_file: Arc<SystemFile>,
    /// Whether a step on one node is a step on all, as for a fault of the shared disk.
    pub spans_all_nodes: bool,
    may_abandon: bool,
}

/// Why a line of a script did not succeed.
pub(super) struct LineError {
    pub why: String,
    /// Whether it timed out, or the server failed while handling it.
    pub may_still_act: bool,
    /// Whether it is a command that ran, and so may have done a part of its work.
    pub may_have_acted: bool,
    /// Whether it is a command that died with its simulated disk.
    pub is_interrupted: bool,
    /// The number of lines before it that succeeded.
    pub lines_done: usize,
}

impl From<String> for LineError {
    fn from(why: String) -> Self {
        LineError {
            why,
            may_still_act: false,
            may_have_acted: false,
            is_interrupted: false,
            lines_done: 0,
        }
    }
}

impl Steps {
    pub fn new(id: u32, events: Sender<LoopEvent>, system_file: Arc<SystemFile>) -> Self {
        Steps {
            id,
            events,
            system_file,
            spans_all_nodes: false,
            may_abandon: false,
        }
    }

    /// The same, but a command or request that hangs is abandoned after Ctrl-C.
    pub fn interruptible(&self) -> Self {
        Steps {
            may_abandon: true,
            ..self.clone()
        }
    }

    /// Runs a function in the event loop.
    pub fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut ExternalCluster) -> T + Send + 'static,
    ) -> Result<T, String> {
        let (sender, result) = mpsc::channel();
        let event = LoopEvent::Call(Box::new(move |cluster| drop(sender.send(call(cluster)))));
        self.events.send(event).map_err(|_| GONE)?;
        result.recv().map_err(|_| GONE.to_owned())
    }

    /// Waits until a condition holds, and returns whether it did in time.
    pub fn wait_until(
        &self,
        limit: Duration,
        holds: impl Fn(&mut ExternalCluster) -> bool + Clone + Send + 'static,
    ) -> Result<bool, String> {
        let began = Instant::now();
        while !self.call(holds.clone())? {
            if began.elapsed() >= limit {
                return Ok(false);
            }
            thread::sleep(growing_pause(began, POLL_INTERVAL));
        }
        Ok(true)
    }

    pub fn is_healing(&self) -> Result<bool, String> {
        let id = self.id;
        self.call(move |cluster| {
            cluster
                .procedures
                .active
                .get(&id)
                .is_none_or(|active| active.is_healing)
        })
    }

    /// Sleeps for this long, unless the fault is healed earlier.
    pub fn sleep_until_healing(&self, time: Duration) -> Result<(), String> {
        let began = Instant::now();
        while began.elapsed() < time && !self.is_healing()? {
            thread::sleep(time.saturating_sub(began.elapsed()).min(POLL_INTERVAL));
        }
        Ok(())
    }

    /// Whether the main phase is over, so that a fault should not wait for anything optional.
    pub fn is_ending(&self) -> bool {
        self.call(|cluster| cluster.procedures.is_ending).unwrap_or(true)
    }

    /// Whether no other fault is active that could make a request fail. Procedures that are healing do not count if they
    /// may be waiting for the same.
    pub fn is_calm(&self) -> Result<bool, String> {
        self.call(|cluster| {
            cluster.faults.is_quiet()
                && cluster
                    .procedures
                    .active
                    .values()
                    .all(|other| other.is_healing && !other.restarts || !other.is_disruptive)
        })
    }

    /// The pause before the next poll of a node that recovers.
    pub fn recovery_pause(&self, usual: Duration) -> Duration {
        self.call(move |cluster| cluster.recovery_pause(usual))
            .unwrap_or(usual)
    }

    pub fn start_timeout(&self) -> Duration {
        self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT)
    }

    /// The programs of a node.
    pub fn programs_of(&self, node: Node) -> Result<Vec<usize>, String> {
        let spans_all_nodes = self.spans_all_nodes;
        self.call(move |cluster| match spans_all_nodes {
            true => (0..cluster.layout.processes.len()).collect(),
            false => cluster.programs.indexes_of_node(node),
        })
    }

    /// What the steps on a node act on, for a fault's evidence.
    pub fn name(&self, node: Node) -> String {
        if self.spans_all_nodes {
            "the cluster".to_owned()
        } else {
            node.to_string()
        }
    }

    /// The node's program of a role; by default its first.
    pub fn program_of(&self, node: Node, role: Option<&str>) -> Result<usize, String> {
        let group = role.and_then(|role| self.system_file.group_named(role));
        let find = move |cluster: &mut ExternalCluster| {
            let mut indexes = cluster.programs.indexes_of_node(node).into_iter();
            indexes
                .find(|index| group.is_none_or(|group| cluster.programs.get(*index).process.group == group))
        };
        self.call(find)?
            .ok_or_else(|| format!("{node} does not have the role {}", role.unwrap_or_default()))
    }

    fn for_each(
        &self,
        node: Node,
        act: impl Fn(&mut ExternalCluster, usize) + Send + 'static,
    ) -> Result<(), String> {
        let indexes = self.programs_of(node)?;
        self.call(move |cluster| indexes.into_iter().for_each(|index| act(cluster, index)))
    }

    pub fn kill(&self, node: Node) -> Result<(), String> {
        let spans_all_nodes = self.spans_all_nodes;
        self.for_each(node, move |cluster, index| {
            if spans_all_nodes {
                cluster.programs.unmount_shared_disk();
            }
            cluster.kill_program(index);
            cluster.programs.get(index).log.complete_path();
        })
    }

    /// Kills a node, and returns the unsynced changes that it lost.
    pub fn cut_power(&self, node: Node, tail: Tail) -> Result<LostWrites, String> {
        let (id, mut lost) = (self.id, LostWrites::default());
        self.for_each(node, move |cluster, index| cluster.cut_power(id, index, tail))?;
        for index in self.programs_of(node)? {
            // A supervisor either reports or exits.
            self.wait_until(Duration::MAX, move |cluster| !cluster.programs.is_running(index))?;
            lost.add(&self.call(move |cluster| cluster.programs.get(index).lost.clone())?);
        }
        Ok(lost)
    }

    /// Until [`Steps::end_excuse`], the node may exit and log errors.
    pub fn begin_excuse(&self, node: Node) -> Result<(), String> {
        self.for_each(node, |cluster, index| {
            cluster.programs.get_mut(index).begin_excuse()
        })
    }

    pub fn end_excuse(&self, node: Node) -> Result<(), String> {
        self.for_each(node, |cluster, index| {
            cluster.programs.get_mut(index).end_excuse()
        })
    }

    /// Excuses the node for the rest of the run.
    pub fn mark_damaged(&self, node: Node) -> Result<(), String> {
        self.for_each(node, |cluster, index| {
            let program = cluster.programs.get_mut(index);
            program.begin_excuse();
            program.is_damaged = true;
            program.end_excuse();
        })?;
        self.report(Input::NodeDamaged(node))
    }

    /// Passes an input to the runner, without the credentials that it may quote.
    pub fn report(&self, mut input: Input) -> Result<(), String> {
        self.call(move |cluster| {
            if let Input::HealUnconfirmed(text)
            | Input::HealIncomplete(text)
            | Input::Gap(Gap { message: text, .. }) = &mut input
            {
                *text = cluster.secrets.redact(text);
            }
            cluster.faults.done.push(input);
        })
    }

    /// Reports to the runner that the node stays down.
    pub fn retire(&self, node: Node) -> Result<(), String> {
        self.mark_damaged(node)?;
        self.report(Input::NodeRetired(node))
    }

    /// How a program of the node exited by itself, with its last line of output, if one has within `limit`.
    pub fn exit_within(&self, node: Node, limit: Duration) -> Result<Option<String>, String> {
        let indexes = self.programs_of(node)?;
        let spans_all_nodes = self.spans_all_nodes;
        let exit = move |cluster: &mut ExternalCluster| {
            let mut programs = indexes.iter().map(|index| cluster.programs.get(*index));
            programs.find_map(|program| match (&program.exit, spans_all_nodes) {
                (Some(how), true) => Some(format!("on {} {how}", program.process.name)),
                (exit, _) => exit.clone(),
            })
        };
        let awaited = exit.clone();
        self.wait_until(limit, move |cluster| awaited(cluster).is_some())?;
        Ok(self.call(exit)?.map(|how| {
            let (first, last) = (how.lines().next().unwrap_or_default(), how.lines().skip(1).last());
            last.map_or(first.to_owned(), |last| {
                format!("{first}: {}", abbreviate(last, MAX_QUOTED_CHARS))
            })
        }))
    }

    /// Starts the node's programs that are not running, and waits until each listens or has exited.
    pub fn start(&self, node: Node) -> Result<(), String> {
        self.start_until(node, || false)
    }

    /// The same, but it returns early once `gives_up` holds.
    pub fn start_until(&self, node: Node, mut gives_up: impl FnMut() -> bool) -> Result<(), String> {
        let deadline = Instant::now() + self.start_timeout();
        for index in self.programs_of(node)? {
            let port = self.call(move |cluster| {
                if !cluster.programs.is_running(index) {
                    cluster
                        .programs
                        .start(index, &mut *cluster.net, &cluster.event_sender)?;
                }
                let group = &cluster.system_file.groups[cluster.programs.get(index).process.group];
                Ok::<_, String>(
                    group
                        .main_port()
                        .map(str::to_owned)
                        .or(group.ports.first().cloned()),
                )
            })??;
            let Some(port) = port else { continue };
            // The recovery phase detects a node that never listens.
            while Instant::now() < deadline && self.call(move |cluster| cluster.programs.is_running(index))? {
                if gives_up() {
                    return Ok(());
                }
                if self.listens(index, &port)? {
                    break;
                }
                thread::sleep(POLL_INTERVAL);
            }
        }
        Ok(())
    }

    /// Whether a program's port accepts connections.
    pub fn listens(&self, index: usize, port: &str) -> Result<bool, String> {
        let port = port.to_owned();
        let response = self.query(move |cluster| {
            Ok(cluster
                .querier()
                .probe_port(index, &port, QueryPurpose::Procedure))
        })?;
        Ok(response.ok)
    }

    /// Whether a program runs and passes its `ready` check, if it has one.
    pub fn is_ready(&self, index: usize) -> Result<bool, String> {
        let (is_active, group) = self.call(move |cluster| {
            (
                cluster.programs.is_active(index),
                cluster.programs.get(index).process.group,
            )
        })?;
        let Some(ready) = self.system_file.groups[group].ready.clone().filter(|_| is_active) else {
            return Ok(is_active);
        };
        let check = ready.clone();
        let response = self.query(move |cluster| {
            cluster
                .querier()
                .send_check(index, &check, Duration::from_secs(5), QueryPurpose::Procedure)
        })?;
        Ok(result_of(Purpose::Ready, &ready, &response).is_ok())
    }

    fn query(
        &self,
        send: impl FnOnce(&mut ExternalCluster) -> Result<u64, String> + Send + 'static,
    ) -> Result<Response, String> {
        let (sender, response) = mpsc::channel();
        let query = self
            .call(move |cluster| send(cluster).inspect(|query| cluster.queries.forward(*query, sender)))??;
        loop {
            match response.recv_timeout(INTERRUPT_GRACE) {
                Ok(response) => return Ok(response),
                Err(RecvTimeoutError::Disconnected) => return Err(GONE.to_owned()),
                Err(RecvTimeoutError::Timeout) if self.may_abandon => self.call(move |cluster| {
                    if cluster.procedures.is_interrupted {
                        cluster.queries.abandon(query);
                    }
                })?,
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }

    /// Runs a script at the program `via`, with the variables of the program `subject` and `more`. Returns the last response.
    pub fn run_script(
        &self,
        script: &[LocatedTemplate],
        subject: usize,
        via: usize,
        more: &Value,
        limit: Duration,
    ) -> Result<Reply, LineError> {
        let own = self.call(move |cluster| cluster.programs.get(subject).context.clone())?;
        let disk_log = self.call(|cluster| cluster.programs.disk_log.clone())?;
        let (mut reply, writers) = (Reply::default(), disk_log.writers());
        for (position, template) in script.iter().enumerate() {
            let previous = if position == 0 {
                context! {}
            } else {
                answer_context(&reply)
            };
            let line = self
                .system_file
                .render(template, &context! { ..more.clone(), ..own.clone(), ..previous })
                .map_err(|why| LineError {
                    lines_done: position,
                    ..why.into()
                })?;
            let follows_change = position > 0 && disk_log.writers() > writers;
            let result = self.run_line(via, line, limit);
            if follows_change && result.as_ref().is_err_and(|error| error.is_interrupted) {
                let message = format!(
                    "`{}` was killed after an earlier line had changed the data",
                    template.key
                );
                disk_log.add_conflict(DiskConflictKind::CommandInterrupted, message);
            }
            reply = result.map_err(|error| LineError {
                why: format!(
                    "`{}` at {}:{} failed ({})",
                    template.key,
                    self.system_file.file,
                    template.line,
                    abbreviate(&error.why, MAX_QUOTED_CHARS)
                ),
                lines_done: position,
                ..error
            })?;
        }
        Ok(reply)
    }

    /// Runs a command, an HTTP request, or a request through the client protocol.
    pub fn exchange(
        &self,
        index: usize,
        line: String,
        limit: Duration,
        purpose: QueryPurpose,
    ) -> Result<Response, String> {
        self.query(move |cluster| match Line::parse(&line) {
            Line::Client(statement) => {
                let (node, system_file) = (cluster.programs.get(index).process.node, &cluster.system_file);
                let context = cluster
                    .layout
                    .client_context(system_file, node, cluster.known_leader());
                // A URL that needs an unknown leader cannot be rendered, and the request is then not sent.
                let url = system_file
                    .clients
                    .url
                    .as_ref()
                    .and_then(|url| url.template.fill(&context).ok());
                let scheme = url.as_deref().and_then(|url| url.split("://").next());
                let quote = Protocol::find(scheme.unwrap_or_default())
                    .map_or(unprotect as fn(&str) -> String, |protocol| protocol.quote);
                let f = match purpose {
                    QueryPurpose::DataCheck => READ_ALL,
                    _ => SETUP,
                };
                let request = Request {
                    node: node.to_string(),
                    leader: cluster.known_leader().map(|leader| leader.to_string()),
                    f: f.to_owned(),
                    key: quote(statement),
                    timeout_ms: limit.as_millis() as u64,
                    ..Request::default()
                };
                Ok(cluster.querier().send_query(index, purpose, request))
            }
            _ => cluster.querier().send_line(index, &line, limit, purpose),
        })
    }

    /// The same for a line that has to succeed.
    pub fn run_line(&self, index: usize, line: String, limit: Duration) -> Result<Reply, LineError> {
        let rules = Rules::of_line(
            &self.system_file,
            Purpose::Fault,
            Line::parse(&line).is_for_client(),
        );
        let response = self.exchange(index, line, limit, QueryPurpose::Procedure)?;
        let exchange = response.exchange().into_owned();
        match (rules.interpret(&exchange).outcome.into_result(), exchange) {
            (Ok(_), Exchange::Answered(reply)) => Ok(reply),
            (_, Exchange::Answered(reply)) if reply.format == Format::Output && reply.error.is_some() => {
                let last = reply.error.as_deref().and_then(|stderr| stderr.lines().last());
                let why = format!("exit code {} {}", reply.status, last.unwrap_or_default());
                Err(LineError {
                    may_have_acted: true,
                    ..why.into()
                })
            }
            (_, Exchange::Answered(reply)) => Err(LineError {
                // No status of gRPC says that the server has given up.
                may_still_act: reply.status >= 500 || reply.format == Format::Message,
                ..reply.summary_line(MAX_QUOTED_CHARS).into()
            }),
            (_, Exchange::NotDone(why)) => Err(why.into()),
            (_, Exchange::Unknown(why)) => Err(LineError {
                may_still_act: true,
                is_interrupted: why == KILLED_WITH_DISK,
                ..why.into()
            }),
        }
    }
}
