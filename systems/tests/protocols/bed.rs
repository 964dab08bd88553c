//! A test cluster for any system. The test controls its messages, timers, clocks and disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use perjury_systems::api::{Command, Failure, Reply, Request, Response, Value};
use perjury_systems::driver::Clocks;
use perjury_systems::invariants::{InvariantViolation, Invariants};
use perjury_systems::{Cluster, Driver, Durable, Event, LogWrite, Lsn, NodeId, Output, Replica, RequestId};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// How the test cluster sets up a system.
pub trait Tested: Replica {
    /// Default settings, which a test can override.
    const SETTINGS: &[(&str, &str)] = &[("identity", "trust")];
    /// The clocks at the start.
    const START: Duration = Duration::ZERO;

    /// The invariants to check after every step.
    fn invariants(_: &Cluster) -> Option<Box<dyn Invariants<Self>>> {
        None
    }
}

/// A cluster of `members`, and `spare` nodes that may join.
pub fn cluster(members: u16, spare: u16, settings: &[(&str, &str)], mutant: Option<&str>) -> Cluster {
    let owned = |(name, value): &(&str, &str)| (name.to_string(), value.to_string());
    Cluster {
        nodes: (1..=members + spare).map(NodeId).collect(),
        members: (1..=members).map(NodeId).collect(),
        settings: settings.iter().map(owned).collect(),
        mutant: mutant.map(str::to_owned),
        traitors: BTreeMap::new(),
    }
}

pub fn write(key: &str, value: i64) -> Command {
    let (key, value) = (key.into(), Value::Int(value));
    Command::Write { key, value }
}

pub fn read(key: &str) -> Command {
    Command::Read { key: key.into() }
}

struct Node<R: Replica> {
    driver: Option<Driver<R>>,
    boots: u64,
    clock: Duration,
    durable: Durable<R::Record>,
    unsynced: Vec<(Lsn, LogWrite<R>)>,
    disk_is_held: bool,
}

impl<R: Replica> Node<R> {
    /// Makes the first `count` unsynced writes durable, and loses the rest.
    fn persist(&mut self, count: usize) {
        for (lsn, written) in self.unsynced.drain(..).take(count) {
            self.durable.end = lsn;
            match written {
                LogWrite::Record(record) => self.durable.records.push((lsn, record)),
                LogWrite::Snapshot(bytes) => self.durable.snapshot = Some((lsn, bytes)),
            }
        }
    }
}

/// A test cluster with nodes numbered from 1. Writes are durable immediately, except after [`Self::hold_disk`].
pub struct Bed<R: Replica> {
    cluster: Cluster,
    nodes: Vec<Node<R>>,
    invariants: Option<Box<dyn Invariants<R>>>,
    isolated: BTreeSet<u16>,
    requests: u64,
    /// Messages in flight as (sender, receiver, message), oldest first.
    pub packets: Vec<(u16, u16, R::Message)>,
    pub answers: BTreeMap<RequestId, Response>,
    pub traces: Vec<(u16, R::Trace)>,
    /// The first invariant violation.
    pub invariant_violation: Option<InvariantViolation>,
}

impl<R: Tested> Bed<R> {
    pub fn new(members: u16, spare: u16, settings: &[(&str, &str)], mutant: Option<&str>) -> Self {
        let cluster = cluster(members, spare, &[R::SETTINGS, settings].concat(), mutant);
        R::validate(&cluster).expect("a valid configuration");
        let node = |_| Node {
            driver: None,
            boots: 0,
            clock: R::START,
            durable: Durable::default(),
            unsynced: Vec::new(),
            disk_is_held: false,
        };
        let mut bed = Bed {
            nodes: (0..members + spare).map(node).collect(),
            invariants: R::invariants(&cluster),
            cluster,
            isolated: BTreeSet::new(),
            requests: 0,
            packets: Vec::new(),
            answers: BTreeMap::new(),
            traces: Vec::new(),
            invariant_violation: None,
        };
        bed.ids().for_each(|id| bed.start(id));
        bed
    }

    fn ids(&self) -> std::ops::RangeInclusive<u16> {
        1..=self.nodes.len() as u16
    }

    fn node(&mut self, id: u16) -> &mut Node<R> {
        &mut self.nodes[usize::from(id) - 1]
    }

    /// The running replicas.
    pub fn replicas(&self) -> impl Iterator<Item = (u16, &R)> {
        let numbered = (1..).zip(&self.nodes);
        numbered.filter_map(|(id, node)| Some((id, node.driver.as_ref()?.replica())))
    }

    pub fn replica(&self, id: u16) -> &R {
        self.replicas()
            .find(|(other, _)| *other == id)
            .expect("the node is running")
            .1
    }

    /// The leader of the highest term.
    pub fn leader(&self) -> Option<u16> {
        let claims = self
            .replicas()
            .filter_map(|(id, one)| Some((one.led_term()?, id)));
        claims.max().map(|(_, id)| id)
    }

    /// The ID of the first violated invariant.
    pub fn broken(&self) -> Option<&str> {
        self.invariant_violation
            .as_ref()
            .map(|invariant_violation| invariant_violation.invariant.as_str())
    }

    pub fn count_traces(&self, id: u16, wanted: impl Fn(&R::Trace) -> bool) -> usize {
        let traces = self.traces.iter();
        traces
            .filter(|(node, trace)| *node == id && wanted(trace))
            .count()
    }

    pub fn start(&mut self, id: u16) {
        let node = &mut self.nodes[usize::from(id) - 1];
        node.boots += 1;
        let rng = ChaCha8Rng::seed_from_u64(u64::from(id) * 1000 + node.boots);
        let (disk, clocks, mut out) = (node.durable.clone(), (node.clock, node.clock), Vec::new());
        let driver = Driver::recover(&self.cluster, NodeId(id), disk, rng, clocks, &mut out);
        node.driver = Some(driver);
        self.handle_outputs(id, out);
    }

    /// Stops a node, whose first `keep` unsynced writes survive.
    pub fn crash_keeping(&mut self, id: u16, keep: usize) {
        self.node(id).driver = None;
        self.node(id).persist(keep);
        self.invariants
            .iter_mut()
            .for_each(|all| all.on_stopped(NodeId(id)));
        self.break_connections(id);
    }

    pub fn crash(&mut self, id: u16) {
        self.crash_keeping(id, 0);
    }

    pub fn restart(&mut self, id: u16) {
        self.crash(id);
        self.start(id);
    }

    /// Restarts a node with an empty disk.
    pub fn wipe(&mut self, id: u16) {
        self.crash(id);
        self.invariants
            .iter_mut()
            .for_each(|all| all.on_wiped(NodeId(id)));
        self.node(id).durable = Durable::default();
        self.start(id);
    }

    /// From now on the node's writes wait for [`Self::sync`].
    pub fn hold_disk(&mut self, id: u16) {
        self.node(id).disk_is_held = true;
    }

    pub fn release_disk(&mut self, id: u16) {
        self.node(id).disk_is_held = false;
        self.sync(id);
    }

    /// Makes all of the node's writes durable.
    pub fn sync(&mut self, id: u16) {
        if let Some(&(lsn, _)) = self.node(id).unsynced.last() {
            self.node(id).persist(usize::MAX);
            self.drive(id, |driver, clocks, out| driver.on_durable(lsn, clocks, out));
        }
    }

    /// Drops all messages from and to a node, until [`Self::heal`].
    pub fn isolate(&mut self, id: u16) {
        self.isolated.insert(id);
        self.break_connections(id);
    }

    pub fn heal(&mut self) {
        self.isolated.clear();
    }

    fn break_connections(&mut self, id: u16) {
        if !R::FIFO {
            return;
        }
        self.packets.retain(|(from, to, _)| *from != id && *to != id);
        for other in self.ids().filter(|other| *other != id) {
            for (node, peer) in [(id, NodeId(other)), (other, NodeId(id))] {
                self.drive(node, |driver, clocks, out| {
                    driver.on_disconnected(peer, clocks, out)
                });
            }
        }
    }

    fn drive(&mut self, id: u16, act: impl FnOnce(&mut Driver<R>, Clocks, &mut Vec<Output<R>>)) {
        let (node, mut out) = (self.node(id), Vec::new());
        if let Some(driver) = &mut node.driver {
            act(driver, (node.clock, node.clock), &mut out);
            self.handle_outputs(id, out);
        }
    }

    fn step(&mut self, id: u16, event: Event<R>) {
        self.drive(id, |driver, clocks, out| driver.step(event, clocks, out));
    }

    fn handle_outputs(&mut self, id: u16, out: Vec<Output<R>>) {
        let node = &mut self.nodes[usize::from(id) - 1];
        let mut traces = Vec::new();
        for output in out {
            match output {
                Output::Write { lsn, what } => node.unsynced.push((lsn, what)),
                Output::Release(before) => node.durable.records.retain(|(lsn, _)| *lsn >= before),
                Output::Send { to, .. } if self.isolated.contains(&id) || self.isolated.contains(&to.0) => {}
                Output::Send { to, message } => self.packets.push((id, to.0, message)),
                Output::Reply { id, response } => drop(self.answers.insert(id, response)),
                Output::Trace(trace) => traces.push(trace),
            }
        }
        if let (Some(invariants), Some(driver)) = (&mut self.invariants, &node.driver) {
            let seen = invariants.observe(NodeId(id), driver.replica(), &traces, driver.durable_until());
            self.invariant_violation = self.invariant_violation.take().or(seen.err());
        }
        self.traces.extend(traces.into_iter().map(|trace| (id, trace)));
        if !node.disk_is_held {
            self.sync(id);
        }
    }

    /// Fires a timer, whether it is due or not.
    pub fn fire(&mut self, id: u16, timer: R::Timer) {
        self.step(id, Event::Timer(timer));
    }

    /// Advances all clocks without firing timers. `rates` lists drifting clocks as (node, speed in percent).
    pub fn advance_clocks(&mut self, ms: u64, rates: &[(u16, u64)]) {
        for id in self.ids() {
            let rate = rates.iter().find(|rate| rate.0 == id).map_or(100, |rate| rate.1);
            self.node(id).clock += Duration::from_millis(ms * rate / 100);
        }
    }

    /// Runs the cluster, firing timers when they are due. A message takes a millisecond.
    pub fn run(&mut self, ms: u64) {
        for _ in 0..ms {
            self.advance_clocks(1, &[]);
            for (from, to, message) in std::mem::take(&mut self.packets) {
                self.hand(from, to, message);
            }
            self.ids().for_each(|id| self.drive(id, Driver::fire_due_timers));
        }
    }

    /// Delivers one message.
    pub fn hand(&mut self, from: u16, to: u16, message: R::Message) {
        let from = NodeId(from);
        self.step(to, Event::Message { from, message });
    }

    /// Takes the messages of one link off the network, oldest first.
    pub fn take(&mut self, from: u16, to: u16) -> Vec<R::Message> {
        let taken = self.packets.extract_if(.., |one| (one.0, one.1) == (from, to));
        taken.map(|(.., message)| message).collect()
    }

    /// Delivers the messages of one link.
    pub fn deliver(&mut self, from: u16, to: u16) {
        for message in self.take(from, to) {
            self.hand(from, to, message);
        }
    }

    /// Delivers messages among `nodes` until none is in flight, and drops all others.
    pub fn settle(&mut self, nodes: &[u16]) {
        for _ in 0..10_000 {
            self.packets
                .retain(|(from, to, _)| nodes.contains(from) && nodes.contains(to));
            if self.packets.is_empty() {
                return;
            }
            let (from, to, message) = self.packets.remove(0);
            self.hand(from, to, message);
        }
        panic!("the cluster never stops sending messages");
    }

    pub fn send_request(&mut self, node: u16, request: Request) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        self.step(node, Event::Request { id, request });
        id
    }

    /// Sends a request without a session.
    pub fn ask(&mut self, node: u16, command: Command) -> RequestId {
        self.send_request(node, Request::new(None, command))
    }

    pub fn write(&mut self, node: u16, key: &str, value: i64) -> RequestId {
        self.ask(node, write(key, value))
    }

    pub fn read(&mut self, node: u16, key: &str) -> RequestId {
        self.ask(node, read(key))
    }

    pub fn answer(&self, id: RequestId) -> Option<&Result<Reply, Failure>> {
        self.answers.get(&id).map(|response| &response.result)
    }

    /// The value of a successful response.
    pub fn value(&self, id: RequestId) -> Option<Value> {
        Some(self.answer(id)?.as_ref().ok()?.value.clone())
    }

    /// Sends a request, runs the cluster, and expects success.
    pub fn complete(&mut self, node: u16, command: Command) -> Value {
        let id = self.ask(node, command);
        self.run(300);
        self.value(id)
            .unwrap_or_else(|| panic!("n{node} answered {:?}", self.answer(id)))
    }
}
