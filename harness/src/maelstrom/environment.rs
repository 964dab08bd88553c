//! The environment of Maelstrom's nodes: one thread carries their messages, breaks what is to be broken, and tells the
//! runner what happens.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use perjury_nemesis::{Crash, Link, Node, ResolvedFault, list_nodes, stream};
use perjury_runner::{Answer, Attempt, ClusterView, FaultEffect, Input, Notice};
use serde_json::Value as Json;

use super::dialect::Dialect;
use super::message::{Body, Message, build_body, codes, error_body};
use super::names::{find_node, wire_name};
use super::network::Network;
use super::nodes::{NodeOutput, Nodes};
use super::services::Services;
use super::settings::Settings;
use crate::bundled::environment::{StartError, Summary};
use crate::event_loop::{self, Environment, Inbox, Interrupter, Step};
use crate::net::LinkFault;

/// Who sends a node its name, and whom it answers then.
const HARNESS: &str = "c0";

/// The number of the message that names a node, and of the one that tells it its neighbours.
const INIT: u64 = 1;
const TOPOLOGY: u64 = 2;

/// Clients' messages are numbered from here.
const FIRST_CLIENT_MESSAGE: u64 = 3;

/// A cluster of Maelstrom's nodes.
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
    /// The program that guards the processes; none for this one. For tests, which are other programs.
    pub program: Option<PathBuf>,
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

/// A cluster that runs. Dropping it ends it.
#[derive(Debug)]
pub struct MaelstromCluster {
    config: MaelstromConfig,
    nodes: Nodes,
    /// Those that answered `init`, and `topology` where there is one.
    ready: BTreeSet<Node>,
    /// Messages of peers for nodes that were started again and are not ready yet. Programs written for Maelstrom never get
    /// gossip before they know their neighbours.
    held: BTreeMap<Node, Vec<Message>>,
    /// The number of messages that were handed to nodes.
    delivered: u64,
    network: Network,
    services: Services,
    faults: BTreeMap<u32, ResolvedFault>,
    events: Receiver<LoopEvent>,
    event_sender: Sender<LoopEvent>,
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
        .map_err(|error| StartError(format!("cannot make ready for nodes: {error}")))?;
        let (happened, events) = mpsc::channel();
        let mut cluster = MaelstromCluster {
            nodes,
            ready: BTreeSet::new(),
            held: BTreeMap::new(),
            delivered: 0,
            network: Network::new(config.settings.latency, stream(config.seed, "maelstrom network")),
            services: Services::new(stream(config.seed, "maelstrom services")),
            faults: BTreeMap::new(),
            events,
            event_sender: happened,
            config,
        };
        for node in cluster.all() {
            cluster.start_node(node).map_err(StartError)?;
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

    /// Starts a node and tells it its name.
    fn start_node(&mut self, node: Node) -> Result<(), String> {
        self.ready.remove(&node);
        let happened = self.event_sender.clone();
        self.nodes.start(node, move |start, said| {
            // It fails only if the run is over.
            let _ = happened.send(LoopEvent::Said { node, start, said });
        })?;
        let names: Vec<Json> = (0..self.config.nodes)
            .map(|number| format!("n{number}").into())
            .collect();
        let init = [
            ("msg_id", INIT.into()),
            ("node_id", wire_name(node, self.config.nodes).into()),
            ("node_ids", names.into()),
        ];
        self.send_to_node(node, HARNESS, build_body("init", init));
        Ok(())
    }

    /// Hands a message to a node's program.
    fn send_to_node(&mut self, node: Node, src: &str, body: Body) {
        self.delivered += 1;
        let dest = wire_name(node, self.config.nodes);
        let (id, src, body) = (self.delivered, Json::from(src), Json::from(body));
        self.nodes.write_line(
            node,
            format!("{{\"id\":{id},\"src\":{src},\"dest\":\"{dest}\",\"body\":{body}}}\n"),
        );
    }

    fn send_topology(&mut self, node: Node) {
        // Places in the shape count from 1; Maelstrom has n0 in the first.
        let name = |place: &Node| format!("n{}", place.0 - 1);
        let neighbours = self.config.settings.topology.neighbours(self.config.nodes);
        let topology = neighbours
            .iter()
            .map(|(place, others)| (name(place), others.iter().map(name).collect::<Json>()));
        let fields = [("msg_id", TOPOLOGY.into()), ("topology", topology.collect())];
        self.send_to_node(node, HARNESS, build_body("topology", fields));
    }

    /// Hands a node the messages that were held for it.
    fn release_held(&mut self, node: Node) {
        for message in self.held.remove(&node).unwrap_or_default() {
            self.send_to_node(node, &message.src, message.body);
        }
    }

    /// Runs a test to its end: feeds `step` with inputs, carries out its actions, tells `listener` what it is to be
    /// told, and stops the cluster.
    pub fn run(mut self, step: Step<'_>, listener: &mut dyn FnMut(&Notice)) -> Summary {
        event_loop::run(&mut self, step, listener);
        Summary {
            restarts: self.nodes.restarts().collect(),
            messages: Some(self.network.into_messages()),
            ..Summary::default()
        }
    }

    /// Routes a line that a node wrote.
    fn route_line(&mut self, node: Node, line: &str, inbox: &mut Inbox) -> Result<(), String> {
        let shown = || line.chars().take(200).collect::<String>();
        let message: Message = serde_json::from_str(line.trim_start_matches('\u{feff}')).map_err(|error| {
            format!(
                "it wrote {:?} to its standard output, which is for messages only ({error}); what is for people belongs \
                 on standard error", shown()
            )
        })?;
        // A node may pass a request on under its sender's name. Faults go by the node that really sends it.
        if message.dest == HARNESS {
            self.continue_start(node, &message);
            return Ok(());
        }
        if is_client(&message.dest) {
            self.answer_client(&message, inbox);
            return Ok(());
        }
        let link = find_node(&message.dest, self.config.nodes).map(|to| Link { from: node, to });
        if link.is_some() {
            // It may need its peers' answers to become ready.
            self.release_held(node);
        }
        self.network.send(inbox.now_ns(), message, link);
        Ok(())
    }

    /// Takes a node's reply to `init` or `topology`.
    fn continue_start(&mut self, node: Node, reply: &Message) {
        match reply.in_reply_to() {
            Some(INIT) if self.config.dialect == Dialect::Broadcast => self.send_topology(node),
            Some(_) => {
                self.ready.insert(node);
                self.release_held(node);
            }
            None => {}
        }
    }

    fn answer_client(&self, message: &Message, inbox: &mut Inbox) {
        if let Some(id) = message
            .in_reply_to()
            .and_then(|number| number.checked_sub(FIRST_CLIENT_MESSAGE))
            && let Some(call) = inbox.take_pending(id)
        {
            let answer = match self.config.dialect.conclude_answer(&call, &message.body) {
                // Trying another node would hide the refusal.
                Answer::Unavailable { error, .. } if self.config.settings.availability.is_some() => {
                    Answer::Failed {
                        error,
                        observed: None,
                        version: None,
                    }
                }
                answer => answer,
            };
            inbox.answer(id, answer);
        }
    }

    /// Hands a message to a node, or to a service, whose answer goes back.
    fn deliver(&mut self, message: Message, now_ns: u64) {
        if let Some(node) = find_node(&message.dest, self.config.nodes) {
            let from_peer = find_node(&message.src, self.config.nodes).is_some();
            match self.held.get_mut(&node) {
                Some(held) if from_peer => held.push(message),
                _ => self.send_to_node(node, &message.src, message.body),
            }
            return;
        }
        let Message { src, dest, body } = message;
        let nobody = || error_body(codes::NODE_NOT_FOUND, &format!("there is nobody called {dest}"));
        let mut answer = self
            .services
            .answer_request(&dest, &src, &body)
            .unwrap_or_else(nobody);
        let Some(number) = body.get("msg_id") else { return };
        answer.insert("in_reply_to".to_owned(), number.clone());
        self.network.send(
            now_ns,
            Message {
                src: dest,
                dest: src,
                body: answer,
            },
            None,
        );
    }
}

impl Environment for MaelstromCluster {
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
        let mut request = self.config.dialect.build_request(&call);
        request.insert("msg_id".to_owned(), (id + FIRST_CLIENT_MESSAGE).into());
        self.send_to_node(node, &format!("c{}", client + 1), request);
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
        match self.events.recv_timeout(wait) {
            Err(_) => return false,
            Ok(LoopEvent::Interrupted) => inbox.push(Input::Interrupt),
            Ok(LoopEvent::Said { node, start, .. }) if !self.nodes.is_current(node, start) => {}
            Ok(LoopEvent::Said { node, said, .. }) => {
                let result = match said {
                    NodeOutput::Line(line) => self.route_line(node, &line, inbox),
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
                self.answer_client(&message, inbox);
            } else {
                self.deliver(message, inbox.now_ns());
            }
        }
        self.network.next().map(|at_ns| inbox.instant_at(at_ns))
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

impl MaelstromCluster {
    fn inject(&mut self, id: u32, fault: &ResolvedFault) -> Result<FaultEffect, String> {
        let impair = |network: &mut Network, links: &BTreeSet<Link>, how| {
            network.impair_links(id, links.clone(), how);
            Ok(FaultEffect::new(false, format!("{} links", links.len())))
        };
        match fault {
            ResolvedFault::Kill {
                nodes,
                crash: Crash::Kill,
            } => {
                let killed = nodes.iter().filter(|node| self.nodes.kill(**node)).count();
                self.ready.retain(|node| !nodes.contains(node));
                Ok(FaultEffect::new(
                    killed > 0,
                    format!("killed {}", list_nodes(nodes)),
                ))
            }
            ResolvedFault::Pause { nodes } => {
                let frozen = nodes
                    .iter()
                    .filter(|node| self.nodes.freeze_node(**node, true))
                    .count();
                Ok(FaultEffect::new(
                    frozen > 0,
                    format!("froze {}", list_nodes(nodes)),
                ))
            }
            ResolvedFault::Cut { links } => impair(&mut self.network, links, LinkFault::Cut),
            ResolvedFault::Packets { links, packets } => {
                impair(&mut self.network, links, LinkFault::Packets(*packets))
            }
            _ => Err("Maelstrom's nodes cannot be broken like this".to_owned()),
        }
    }

    fn heal(&mut self, id: u32) -> Result<FaultEffect, String> {
        let Some(fault) = self.faults.remove(&id) else {
            return Ok(FaultEffect::default());
        };
        match fault {
            ResolvedFault::Kill { nodes, .. } => {
                for node in &nodes {
                    if !self.nodes.running_nodes().contains(node) {
                        self.held.insert(*node, Vec::new());
                        self.start_node(*node)?;
                    }
                }
                Ok(FaultEffect::new(
                    true,
                    format!("started {} again", list_nodes(&nodes)),
                ))
            }
            ResolvedFault::Pause { nodes } => {
                let thawed = nodes
                    .iter()
                    .filter(|node| self.nodes.freeze_node(**node, false))
                    .count();
                Ok(FaultEffect::new(
                    thawed > 0,
                    format!("froze {}", list_nodes(&nodes)),
                ))
            }
            _ => {
                let links = self.network.heal(id);
                if self.network.is_unused() {
                    // Nodes that never talk to each other can be cut off from nobody: they bear it, whatever is cut.
                    return Ok(FaultEffect::new(
                        true,
                        "nodes send each other no messages".to_owned(),
                    ));
                }
                let hit: u64 = links.iter().map(|(_, hits)| hits).sum();
                let on = links.iter().filter(|(_, hits)| *hits > 0).count();
                Ok(FaultEffect {
                    bit: hit > 0,
                    evidence: format!("hit {hit} messages on {on} of {} links", links.len()),
                    links,
                })
            }
        }
    }
}
