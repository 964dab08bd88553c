//! A cluster of Maelstrom nodes. One thread routes their messages, injects faults, and reports events to the runner.

mod faults;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use perjury_core::Finding;
use perjury_nemesis::{Link, Node, ResolvedFault, stream};
use perjury_runner::{
    Action, Answer, Attempt, ClusterView, HarnessError, HarnessErrorKind, Input, Notice, Phase,
};
use perjury_runtime::mpsc::{self, Receiver, Sender};
use serde_json::Value as Json;

use super::dialect::{Dialect, MALFORMED};
use super::leader::LeaderHint;
use super::message::{Body, Message, build_body};
use super::names::Names;
use super::network::Network;
use super::nodes::{NodeOutput, Nodes};
use super::replies::{MalformedReplies, UNMATCHED};
use super::services::Services;
use super::settings::Settings;
use perjury_engine::event_loop::{self, Cluster, Inbox, Interrupter, Step};
use perjury_engine::{Events, StartError};

/// The client that sends `init` and `topology`.
const HARNESS: &str = "c0";

/// The `msg_id` of `init`, and that of `topology`.
const INIT: u64 = 1;
const TOPOLOGY: u64 = 2;

/// The first `msg_id` of client requests.
const FIRST_CLIENT_MESSAGE: u64 = 3;

/// How many lines of the nodes may wait to be routed. A node that writes faster blocks, as on any pipe.
const MAX_WAITING_LINES: usize = 256;

const PRINT_LOGS_EVERY: Duration = Duration::from_millis(50);

/// The configuration of a cluster of Maelstrom nodes.
#[derive(Clone, Debug)]
pub struct MaelstromConfig {
    /// The program of a node, with its arguments.
    pub command: Vec<String>,
    /// How many nodes there are.
    pub nodes: u16,
    /// The clients' workload.
    pub dialect: Dialect,
    /// The settings given by `--set`.
    pub settings: Settings,
    /// The seed of the network and the services.
    pub seed: u64,
    /// Where the nodes' logs go.
    pub folder: PathBuf,
    /// The program that cleans up the processes; `None` for the current executable. Tests set it to the `perjury` binary.
    pub program: Option<PathBuf>,
    /// Where logged messages and the nodes' output are reported.
    pub progress: Events,
}

/// What a cluster saw during a test, besides the history.
#[derive(Debug)]
pub struct Observed {
    /// The messages between nodes.
    pub messages: perjury_runner::Messages,
    /// The first malformed reply.
    pub protocol: Option<Finding>,
    /// Whether the cluster ended the test, which the runner treats as an interrupt.
    pub aborted: bool,
}

#[derive(Debug)]
enum LoopEvent {
    Said {
        node: Node,
        start: u64,
        said: NodeOutput,
    },
    Interrupted,
}

/// A running cluster. Dropping it stops the nodes.
#[derive(Debug)]
pub struct MaelstromCluster {
    config: MaelstromConfig,
    nodes: Nodes,
    names: Names,
    /// The nodes that have replied to `init`, and to `topology` if the workload has it.
    ready: BTreeSet<Node>,
    /// Peer messages for restarted nodes that are not ready yet. Programs written for Maelstrom do not expect gossip before they
    /// know their neighbours.
    held: BTreeMap<Node, Vec<Message>>,
    /// The number of messages that were handed to nodes.
    delivered: u64,
    /// The client and the node of each attempt, and the latest attempt of each client.
    clients: BTreeMap<u64, (String, Node)>,
    latest: BTreeMap<String, u64>,
    leader: LeaderHint,
    /// These two are shared with the wrapper around the runner's step.
    malformed: Rc<RefCell<MalformedReplies>>,
    phase: Rc<Cell<Phase>>,
    /// When the nodes' standard error is printed next, if at all.
    logs_due: Option<Instant>,
    network: Network,
    services: Services,
    faults: BTreeMap<u32, ResolvedFault>,
    events: Receiver<LoopEvent>,
    event_sender: Sender<LoopEvent>,
    /// It has an element for each line in `events`.
    waiting: (SyncSender<()>, std::sync::mpsc::Receiver<()>),
}

impl MaelstromCluster {
    /// Starts all nodes.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub fn start(config: MaelstromConfig) -> Result<Self, StartError> {
        let nodes = Nodes::new(
            config.command.clone(),
            config.nodes,
            &config.folder,
            config.program.as_deref(),
        )
        .map_err(|error| StartError::new(format!("cannot prepare the nodes: {error}")))?;
        let (happened, events) = mpsc::channel();
        let mut cluster = MaelstromCluster {
            nodes,
            names: Names {
                nodes: config.nodes,
                first: config.settings.first_node,
            },
            clients: BTreeMap::new(),
            latest: BTreeMap::new(),
            leader: LeaderHint::default(),
            malformed: Rc::default(),
            phase: Rc::new(Cell::new(Phase::Start)),
            logs_due: config.settings.logs.stderr.then(Instant::now),
            ready: BTreeSet::new(),
            held: BTreeMap::new(),
            delivered: 0,
            network: Network::new(config.settings.latency, stream(config.seed, "maelstrom network")),
            services: Services::new(stream(config.seed, "maelstrom services")),
            faults: BTreeMap::new(),
            events,
            event_sender: happened,
            waiting: sync_channel(MAX_WAITING_LINES),
            config,
        };
        for node in cluster.all() {
            cluster.start_node(node).map_err(StartError::new)?;
        }
        Ok(cluster)
    }

    fn all(&self) -> Vec<Node> {
        (1..=self.config.nodes).map(Node).collect()
    }

    /// A handle that interrupts the run.
    pub fn interrupter(&self) -> Interrupter {
        Interrupter::from_sender(self.event_sender.clone(), || LoopEvent::Interrupted)
    }

    /// Starts a node and sends it `init`.
    fn start_node(&mut self, node: Node) -> Result<(), String> {
        self.ready.remove(&node);
        let (happened, waiting) = (self.event_sender.clone(), self.waiting.0.clone());
        self.nodes.start(node, move |start, said| {
            // Sending fails only if the run is over.
            let _ = (
                waiting.send(()),
                happened.send(LoopEvent::Said { node, start, said }),
            );
        })?;
        let names: Vec<Json> = (0..self.config.nodes)
            .map(|number| self.names.at(number).into())
            .collect();
        let init = [
            ("msg_id", INIT.into()),
            ("node_id", self.names.of(node).into()),
            ("node_ids", names.into()),
        ];
        self.send_request(node, HARNESS, &build_body("init", init));
        Ok(())
    }

    /// Sends a client's request, which no latency or fault affects.
    fn send_request(&mut self, node: Node, client: &str, body: &Body) {
        let request = Message::new(client, &self.names.of(node), body);
        self.log_sent(&request);
        self.hand_over(node, &request);
    }

    /// Hands a message to a node's program.
    fn hand_over(&mut self, node: Node, message: &Message) {
        self.log_received(message);
        self.delivered += 1;
        let (id, src, dest) = (self.delivered, Json::from(&*message.src), self.names.of(node));
        let body = &message.body;
        self.nodes.write_line(
            node,
            format!("{{\"id\":{id},\"src\":{src},\"dest\":\"{dest}\",\"body\":{body}}}\n"),
        );
    }

    fn log_sent(&self, Message { src, dest, body }: &Message) {
        if self.config.settings.logs.sent {
            self.config
                .progress
                .note(format_args!("send {src} -> {dest} {body}"));
        }
    }

    fn log_received(&self, Message { src, dest, body }: &Message) {
        if self.config.settings.logs.received {
            self.config
                .progress
                .note(format_args!("recv {src} -> {dest} {body}"));
        }
    }

    fn send_topology(&mut self, node: Node) {
        // The topology counts nodes from 1, and `node_ids` from 0.
        let name = |position: &Node| self.names.at(position.0 - 1);
        let neighbours = self.config.settings.topology.neighbours(self.config.nodes);
        let topology = neighbours
            .iter()
            .map(|(position, others)| (name(position), others.iter().map(name).collect::<Json>()));
        let fields = [("msg_id", TOPOLOGY.into()), ("topology", topology.collect())];
        self.send_request(node, HARNESS, &build_body("topology", fields));
    }

    /// Hands a node the messages that were held for it.
    fn release_held(&mut self, node: Node) {
        for message in self.held.remove(&node).unwrap_or_default() {
            self.hand_over(node, &message);
        }
    }

    /// Runs a test to its end: passes inputs to `step`, performs its actions, reports notices to `listener`, and stops the
    /// cluster.
    pub fn run(mut self, step: Step<'_>, listener: &mut dyn FnMut(&Notice)) -> Observed {
        let (malformed, phase) = (Rc::clone(&self.malformed), Rc::clone(&self.phase));
        let (mut seen, mut aborted, idle) = (0, false, self.config.settings.idle);
        let mut step = |now, mut input, actions: &mut Vec<Action>| {
            malformed.borrow_mut().explain_timeout(&mut input);
            step(now, input, actions);
            for action in actions.iter() {
                if let Action::Notice(Notice::Phase { phase: entered, .. }) = action {
                    phase.set(*entered);
                }
            }
            // These phases repeat a request until it succeeds, and would then report the node as unavailable.
            let waits = matches!(phase.get(), Phase::Start | Phase::Recover | Phase::Final);
            let count = malformed.borrow().count();
            let is_stuck = std::mem::replace(&mut seen, count) < count && waits;
            if !aborted && (is_stuck || idle && phase.get() == Phase::Recover) {
                aborted = true;
                step(now, Input::Interrupt, actions);
            }
        };
        event_loop::run(&mut self, &mut step, listener);
        self.print_logs();
        Observed {
            messages: self.network.into_messages(),
            protocol: malformed.take().into_finding(),
            aborted,
        }
    }

    /// Prints what nodes have written to standard error since the last call, if `log-stderr` is set.
    fn print_logs(&mut self) {
        if self.config.settings.logs.stderr {
            for node in self.all() {
                for line in self.nodes.new_log_lines(node) {
                    self.config
                        .progress
                        .note(format_args!("{}: {line}", self.names.of(node)));
                }
            }
        }
    }

    /// Routes a line that a node wrote.
    fn route_line(&mut self, node: Node, line: &str, inbox: &mut Inbox) -> Result<(), String> {
        let message = Message::parse(line)?;
        self.log_sent(&message);
        // A node may forward a request with its original `src`. Faults apply to the node that actually sends it.
        if message.dest == HARNESS
            || !self.ready.contains(&node) && message.kind().as_deref() == Some("init_ok")
        {
            self.continue_start(node, &message);
            return Ok(());
        }
        if is_client(&message.dest) {
            self.answer_client(&self.names.describe(node), &message, inbox);
            return Ok(());
        }
        let link = self.names.find(&message.dest).map(|to| Link { from: node, to });
        if link.is_some() {
            // It may need its peers' replies to become ready.
            self.release_held(node);
        }
        self.network.send(inbox.now_ns(), message, link);
        Ok(())
    }

    /// Handles a node's reply to `init` or `topology`.
    fn continue_start(&mut self, node: Node, reply: &Message) {
        self.log_received(reply);
        if self.ready.contains(&node) {
            return;
        }
        let kind = reply.kind().unwrap_or_default();
        let request = match in_reply_to(&reply.parse_body()).filter(|_| reply.dest == HARNESS) {
            Some(INIT) => Some("init"),
            Some(TOPOLOGY) => Some("topology"),
            _ if kind.ends_with("_ok") => None,
            _ => return,
        };
        let problem = match request {
            None => UNMATCHED.to_owned(),
            Some(request) if kind.strip_suffix("_ok") != Some(request) => {
                format!("the reply to {request} must have the type {request}_ok")
            }
            Some("init") if self.config.dialect == Dialect::Broadcast => return self.send_topology(node),
            Some(_) => {
                self.ready.insert(node);
                return self.release_held(node);
            }
        };
        self.malformed
            .borrow_mut()
            .record(&self.names.describe(node), reply, &problem);
    }

    fn answer_client(&mut self, sender: &str, message: &Message, inbox: &mut Inbox) {
        self.log_received(message);
        let body = message.parse_body();
        let attempt = in_reply_to(&body).and_then(|number| number.checked_sub(FIRST_CLIENT_MESSAGE));
        let Some(id) = attempt.filter(|id| {
            self.clients
                .get(id)
                .is_some_and(|(client, _)| *client == message.dest)
        }) else {
            let is_reply = message
                .kind()
                .is_some_and(|kind| kind == "error" || kind.ends_with("_ok"));
            let candidates = attempt.into_iter().chain(self.latest.get(&message.dest).copied());
            for id in candidates.filter(|id| is_reply && self.clients.contains_key(id)) {
                self.malformed.borrow_mut().record_unmatched(id, sender, message);
            }
            return;
        };
        let Some(call) = inbox.take_pending(id) else {
            return;
        };
        let mut answer = match self.config.dialect.conclude_answer(&call, &body) {
            // Retrying on another node would hide the rejection.
            Answer::Unavailable { error, .. } if self.config.settings.availability.is_some() => {
                Answer::Failed {
                    error,
                    observed: None,
                    version: None,
                }
            }
            answer => answer,
        };
        if let Answer::Unknown { error } = &answer
            && let Some(problem) = error.strip_prefix(MALFORMED)
        {
            self.malformed.borrow_mut().record(sender, message, problem);
        }
        self.leader
            .apply(inbox.now_ns(), self.phase.get(), self.clients[&id].1, &mut answer);
        inbox.answer(id, answer);
    }

    /// Delivers a message to a node or a service, and sends a service's reply.
    fn deliver(&mut self, message: Message, now_ns: u64) {
        if let Some(node) = self.names.find(&message.dest) {
            let from_peer = self.names.find(&message.src).is_some();
            match self.held.get_mut(&node) {
                Some(held) if from_peer => held.push(message),
                _ => self.hand_over(node, &message),
            }
            return;
        }
        self.log_received(&message);
        if self.config.dialect == Dialect::Kafka && self.phase.get() == Phase::Final {
            // A node may keep its commits in a weak store, whose lag must not look like a lost commit.
            self.services.converge(&message.src);
        }
        let mut request = message.raw_fields();
        let mut response = self
            .services
            .answer_request(&message.dest, &message.src, &request);
        let Some(number) = request.remove("msg_id") else {
            return;
        };
        response.insert("in_reply_to".to_owned(), number);
        let response = Message::new(&message.dest, &message.src, &response);
        self.log_sent(&response);
        self.network.send(now_ns, response, None);
    }
}

fn in_reply_to(body: &Body) -> Option<u64> {
    body.get("in_reply_to")?.as_u64()
}

impl Cluster for MaelstromCluster {
    fn send(&mut self, attempt: Attempt, inbox: &mut Inbox) {
        let Attempt {
            id,
            client,
            node,
            call,
            timeout_ms,
            ..
        } = attempt;
        if !self.ready.contains(&node) {
            let error = match self.config.dialect {
                _ if !self.nodes.running_nodes().contains(&node) => "not running",
                Dialect::Broadcast => "no answer to init or topology",
                _ => "no answer to init",
            };
            return inbox.answer(
                id,
                Answer::Unavailable {
                    error: error.into(),
                    leader: None,
                },
            );
        }
        if self.config.settings.idle {
            // A probe of the recovery phase, with which an idle test ends.
            return;
        }
        let mut request = self.config.dialect.build_request(&call);
        request.insert("msg_id".to_owned(), (id + FIRST_CLIENT_MESSAGE).into());
        let client = format!("c{}", client + 1);
        self.send_request(node, &client, &request);
        self.latest.insert(client.clone(), id);
        self.clients.insert(id, (client, node));
        inbox.await_answer(id, call, Duration::from_millis(timeout_ms));
    }

    fn inject_fault(&mut self, id: u32, fault: ResolvedFault, inbox: &mut Inbox) {
        let result = self.inject(id, &fault);
        self.faults.insert(id, fault);
        inbox.push(Input::Injected { id, result });
    }

    fn heal_fault(&mut self, id: u32, inbox: &mut Inbox) {
        let result = self.heal(id);
        inbox.push(Input::Healed { id, result });
    }

    fn receive(&mut self, wait: Duration, inbox: &mut Inbox) -> bool {
        let event = self.events.recv_timeout(wait);
        if matches!(event, Ok(LoopEvent::Said { .. })) {
            let _ = self.waiting.1.try_recv();
        }
        match event {
            Err(_) => return false,
            Ok(LoopEvent::Interrupted) => inbox.push(Input::Interrupt),
            Ok(LoopEvent::Said { node, start, .. }) if !self.nodes.is_current(node, start) => {}
            Ok(LoopEvent::Said { node, said, .. }) => {
                let result = match said {
                    NodeOutput::Line(line) => self.route_line(node, &line, inbox),
                    NodeOutput::TooLong => {
                        // It would crash on the closed pipe, which is not its fault.
                        self.nodes.kill(node);
                        let problem = format!(
                            "{} wrote a message that is longer than the limit of {} MiB",
                            self.names.describe(node),
                            perjury_inject::host::output::MAX_BYTES >> 20
                        );
                        inbox.push(Input::HarnessError(HarnessError::new(
                            HarnessErrorKind::OverLimit,
                            problem,
                        )));
                        Ok(())
                    }
                    NodeOutput::Ended => Err(self.nodes.describe_exit(node)),
                };
                if let Err(reason) = result {
                    self.nodes.kill(node);
                    self.ready.remove(&node);
                    inbox.push(Input::NodeDied { node, reason });
                }
            }
        }
        true
    }

    fn tick(&mut self, inbox: &mut Inbox) -> Option<Instant> {
        while let Some(message) = self.network.pop_arrived(inbox.now_ns()) {
            if is_client(&message.dest) {
                self.answer_client(&message.src, &message, inbox);
            } else {
                self.deliver(message, inbox.now_ns());
            }
        }
        let next_message = self.network.next().map(|at_ns| inbox.instant_at(at_ns).into());
        if self.logs_due.is_some_and(|due| due <= Instant::now()) {
            self.print_logs();
            self.logs_due = Some(Instant::now() + PRINT_LOGS_EVERY);
        }
        next_message.into_iter().chain(self.logs_due).min()
    }

    fn current_view(&mut self) -> ClusterView {
        ClusterView {
            leader: None,
            up: self.nodes.running_nodes(),
        }
    }
}

fn is_client(name: &str) -> bool {
    name.strip_prefix('c')
        .is_some_and(|number| number.parse::<u64>().is_ok())
}
