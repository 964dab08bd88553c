//! The environment of real processes: starts a cluster, executes the runner's actions, and reports events back to it.
//!
//! A single thread owns the runner, the client connections and the node processes, and waits for all of them in one poll. Only
//! the links between nodes have their own thread ([`link`]), so that a busy client does not delay the protocol.

mod faults;
pub mod link;
mod lockstep;
mod members;
mod nodes;
mod run;
mod status_poller;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use mio::{Events, Poll, Token, Waker};
use perjury_nemesis::Node;
use perjury_systems::registry;
use perjury_workloads::Call;

use crate::environment::{ClusterConfig, StartError, Summary};
use crate::http::client::Connections;
use faults::ProcessFaults;
use link::Links;
use lockstep::LockstepRun;
use nodes::{NodeNews, Nodes};
use perjury_inject::host::guard::Guard;
use status_poller::StatusPoller;

const WAKER: Token = Token(0);

/// The tokens of clients' connections begin here; those of nodes are below.
const FIRST_CONNECTION: usize = 1 << 16;

/// How long all nodes may take until they listen.
const START_LIMIT: Duration = Duration::from_secs(20);

/// How long nodes may take to flush their traces and exit.
const STOP_LIMIT: Duration = Duration::from_millis(300);

/// The purpose of a request.
#[derive(Clone, Debug)]
enum Tag {
    /// A client's attempt.
    Attempt { id: u64, client: usize, call: Call },
    /// A status poll.
    Look { node: Node },
    /// A change of the members, for a fault.
    Member { fault: u32 },
    /// An administrative request whose response is ignored.
    Operator,
}

/// A cluster of real processes. Dropping it kills them and removes their directories, also in a panic.
#[derive(Debug)]
pub struct ProcessEnvironment {
    poll: Poll,
    interrupter: Interrupter,
    connections: Connections<Tag>,
    links: Links,
    nodes: Nodes,
    watch: StatusPoller,
    faults: ProcessFaults,
    guard: Option<Guard>,
    data: Option<PathBuf>,
    keep_data: bool,
    lockstep_run: Option<LockstepRun>,
}

/// Interrupts a run from another thread, such as one that waits for Ctrl-C.
#[derive(Clone, Debug)]
pub struct Interrupter {
    flag: Arc<AtomicBool>,
    waker: Arc<Waker>,
}

impl Interrupter {
    /// Asks the runner to heal all faults, stop, and check the history so far.
    pub fn interrupt(&self) {
        self.flag.store(true, Ordering::Release);
        // This fails only if the event loop has ended.
        let _ = self.waker.wake();
    }

    fn take(&self) -> bool {
        self.flag.swap(false, Ordering::AcqRel)
    }
}

impl ProcessEnvironment {
    /// Starts all nodes and waits until they listen.
    ///
    /// # Errors
    ///
    /// If a resource is unavailable, or a node fails to start. No process is left running.
    pub fn start(mut config: ClusterConfig) -> Result<Self, StartError> {
        let cannot = |what: &str, error: std::io::Error| StartError::new(format!("{what}: {error}"));
        config.validate().map_err(|error| StartError::new(error.0))?;
        perjury_inject::host::processes::raise_descriptor_limit();
        let all: Vec<Node> = (1..=config.setup.options.nodes).map(Node).collect();
        let poll = Poll::new().map_err(|error| cannot("cannot wait for events", error))?;
        let waker =
            Waker::new(poll.registry(), WAKER).map_err(|error| cannot("cannot wait for events", error))?;
        let registry = poll
            .registry()
            .try_clone()
            .map_err(|error| cannot("cannot wait for events", error))?;
        let mut guard = Guard::start(config.program.as_deref())
            .map_err(|error| cannot("cannot start the guard", error))?;
        let root = config.data.clone().unwrap_or_else(std::env::temp_dir);
        let data = tempfile::Builder::new()
            .prefix("perjury-")
            .tempdir_in(&root)
            .map_err(|error| cannot(&format!("cannot create a directory in {}", root.display()), error))?
            .keep();
        if !config.keep_data {
            guard.remove(&data);
        }
        let kinds = config
            .messages
            .then(|| crate::node::message_kinds(&config.setup.system));
        let leaderless = registry::find_system(&config.setup.system).is_some_and(|system| system.leaderless);
        let lockstep_run = config
            .lockstep
            .take()
            .map(|lockstep| LockstepRun::new(lockstep, crate::node::message_kinds(&config.setup.system)));
        let holding = lockstep_run.as_ref().map(|lockstep_run| &lockstep_run.holding);
        let links = Links::start(&all, config.setup.noise_seed(), kinds, holding)
            .map_err(|error| cannot("cannot start the links", error))?;
        let folder = config.folder.display().to_string();
        let keep_data = config.keep_data;
        let nodes = Nodes::new(config, data.clone(), &links).map_err(|error| cannot(&folder, error))?;
        let mut environment = ProcessEnvironment {
            poll,
            interrupter: Interrupter {
                flag: Arc::default(),
                waker: Arc::new(waker),
            },
            connections: Connections::new(registry, FIRST_CONNECTION),
            links,
            nodes,
            watch: StatusPoller::new(&all, leaderless),
            faults: ProcessFaults::default(),
            guard: Some(guard),
            data: Some(data),
            keep_data,
            lockstep_run,
        };
        if environment.lockstep_run.is_some() {
            // In lockstep mode, each node starts with its first turn.
            return Ok(environment);
        }
        for node in all {
            environment
                .start_node(node)
                .map_err(|error| StartError::new(format!("cannot start {node}: {error}")))?;
        }
        environment.await_all_ready()?;
        Ok(environment)
    }

    /// The start time of a lockstep run, since the Unix epoch.
    pub fn began(&self) -> Option<Duration> {
        self.lockstep_run.as_ref().map(|lockstep_run| lockstep_run.began)
    }

    /// Where the nodes serve clients.
    pub fn addresses(&self) -> Vec<(Node, SocketAddr)> {
        self.nodes
            .all()
            .into_iter()
            .filter_map(|node| Some((node, self.nodes.http_address(node)?)))
            .collect()
    }

    /// The parent of the nodes' data directories, which exists while the cluster runs.
    pub fn data_directory(&self) -> Option<&std::path::Path> {
        self.data.as_deref()
    }

    /// A handle that interrupts the run.
    pub fn interrupter(&self) -> Interrupter {
        self.interrupter.clone()
    }

    fn start_node(&mut self, node: Node) -> std::io::Result<()> {
        match &mut self.guard {
            Some(guard) => self.nodes.start(node, self.poll.registry(), guard),
            None => Err(std::io::Error::other("the environment has stopped")),
        }
    }

    fn await_all_ready(&mut self) -> Result<(), StartError> {
        let deadline = Instant::now() + START_LIMIT;
        let mut events = Events::with_capacity(64);
        let mut waiting = self.nodes.all();
        while let Some(&first) = waiting.first() {
            let Some(left) = deadline.checked_duration_since(Instant::now()) else {
                let words = self.nodes.last_words(first);
                return Err(StartError::timeout(format!(
                    "{first} does not listen after {} s; its last lines:\n{words}",
                    START_LIMIT.as_secs()
                )));
            };
            self.wait(&mut events, Some(left))
                .map_err(|error| StartError::new(format!("cannot wait for events: {error}")))?;
            for event in &events {
                for (node, news) in self.read_node_output(event.token()) {
                    match news {
                        NodeNews::Ready => waiting.retain(|other| *other != node),
                        NodeNews::Exited { reason, .. } => {
                            return Err(StartError::new(format!("{node} did not start: it {reason}")));
                        }
                        NodeNews::Slowed | NodeNews::Crashing { .. } | NodeNews::Turned { .. } => {}
                    }
                }
            }
        }
        Ok(())
    }

    fn wait(&mut self, events: &mut Events, limit: Option<Duration>) -> std::io::Result<()> {
        match self.poll.poll(events, limit) {
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {
                events.clear();
                Ok(())
            }
            other => other,
        }
    }

    /// Reads the output of the node with this token, if it is a node's.
    fn read_node_output(&mut self, token: Token) -> Vec<(Node, NodeNews)> {
        let (Some(node), Some(guard)) = (self.nodes.node_of_token(token), &mut self.guard) else {
            return Vec::new();
        };
        self.nodes
            .listen(node, &self.links, guard)
            .into_iter()
            .map(|news| (node, news))
            .collect()
    }

    /// Has a directory removed if this process dies. Otherwise its creator removes it.
    pub fn remove_with_us(&mut self, directory: &std::path::Path) {
        if let Some(guard) = &mut self.guard {
            guard.remove(directory);
        }
    }

    /// Stops everything and returns the summary.
    pub fn stop(self) -> Summary {
        self.stop_since(Instant::now())
    }

    /// Like [`Self::stop`], with message times relative to `begin`.
    fn stop_since(mut self, begin: Instant) -> Summary {
        self.final_poll();
        for node in self.nodes.running_nodes() {
            self.nodes.ask_to_stop(node);
        }
        let deadline = Instant::now() + STOP_LIMIT;
        let mut events = Events::with_capacity(64);
        while !self.nodes.running_nodes().is_empty()
            && let Some(left) = deadline.checked_duration_since(Instant::now())
            && self.wait(&mut events, Some(left)).is_ok()
        {
            for event in &events {
                self.read_node_output(event.token());
            }
        }
        let mut summary = Summary {
            links: self.links.traffic(),
            restarts: self.nodes.restarts(),
            messages: self.links.recorded_messages(begin),
            ..Summary::default()
        };
        for counts in self.watch.mutant_counts() {
            summary.count(counts);
        }
        summary
    }

    /// Polls all status pages once more, so that the summary is up to date.
    fn final_poll(&mut self) {
        let now = Instant::now();
        let mut events = Events::with_capacity(256);
        self.watch.look_now(now, &self.nodes, &mut self.connections);
        while self.watch.is_looking()
            && let Some(deadline) = self.connections.next_deadline()
            && let Some(left) = (deadline + Duration::from_millis(1)).checked_duration_since(Instant::now())
            && self.wait(&mut events, Some(left)).is_ok()
        {
            for event in &events {
                self.connections.on_ready(event);
            }
            self.connections.expire_requests(Instant::now());
            for ended in self.connections.take_finished() {
                if let Tag::Look { node } = ended.tag {
                    self.watch.on_page(node, &ended.end, Instant::now());
                }
            }
        }
    }
}

impl Drop for ProcessEnvironment {
    fn drop(&mut self) {
        let Some(mut guard) = self.guard.take() else {
            return;
        };
        self.nodes.kill_all(&mut guard);
        if let Some(data) = self.data.take()
            && !self.keep_data
        {
            // The guard tries again if this fails, and both are in the machine's temporary directory.
            let _ = std::fs::remove_dir_all(data);
        }
        guard.dismiss();
    }
}
