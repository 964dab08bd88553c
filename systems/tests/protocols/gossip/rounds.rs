//! Gossip in synchronous rounds, as the literature counts them: up to thousands of nodes, with no disks and no traces.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use perjury_systems::api::{Failure, Reply};
use perjury_systems::driver::Clocks;
use perjury_systems::gossip::{Gossip, Message, Timer};
use perjury_systems::replica::Durable;
use perjury_systems::{Cluster, Command, Driver, Event, NodeId, Output, Replica, Request, RequestId, Value};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng};

/// The default `ping-ms`.
pub const PERIOD: Duration = Duration::from_millis(100);

pub struct Rounds {
    nodes: Vec<Driver<Gossip>>,
    in_flight: VecDeque<(u16, u16, Message)>,
    now: Duration,
    rng: ChaCha8Rng,
    answer: Option<Result<Reply, Failure>>,
    pub loss_percent: u32,
    pub down: BTreeSet<u16>,
    /// Whether the link from one node to another is cut.
    pub cut: fn(u16, u16) -> bool,
    /// Everything that was sent in the last round or request.
    pub sent: Vec<(u16, u16, Message)>,
}

impl Rounds {
    /// `options` is a space-separated list of `name=value` settings and an optional mutant.
    pub fn new(count: u16, options: &str, seed: u64) -> Self {
        Rounds::with_members(count, options, seed, |_, _| true)
    }

    /// `lists(node, other)` is whether `other` is in the initial member list of `node`.
    pub fn with_members(count: u16, options: &str, seed: u64, lists: fn(u16, u16) -> bool) -> Self {
        let settings = options.split(' ').filter_map(|option| option.split_once('='));
        let mut cluster = Cluster {
            members: Vec::new(),
            nodes: (1..=count).map(NodeId).collect(),
            settings: settings
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            mutant: options
                .split_whitespace()
                .find(|option| !option.contains('='))
                .map(str::to_owned),
            traitors: Default::default(),
        };
        Gossip::validate(&cluster).expect("valid options");
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let start = |me| {
            cluster.members = (1..=count)
                .filter(|other| lists(me, *other))
                .map(NodeId)
                .collect();
            let rng = ChaCha8Rng::from_rng(&mut rng);
            Driver::recover(
                &cluster,
                NodeId(me),
                Durable::default(),
                rng,
                Clocks::default(),
                &mut Vec::new(),
            )
        };
        Rounds {
            nodes: (1..=count).map(start).collect(),
            in_flight: VecDeque::new(),
            now: Duration::ZERO,
            rng,
            answer: None,
            loss_percent: 0,
            down: BTreeSet::new(),
            cut: |_, _| false,
            sent: Vec::new(),
        }
    }

    pub fn node(&self, node: u16) -> &Gossip {
        self.nodes[usize::from(node) - 1].replica()
    }

    /// Counts the nodes that satisfy a predicate.
    pub fn count(&self, holds: impl Fn(&Gossip) -> bool) -> u16 {
        self.nodes.iter().filter(|node| holds(node.replica())).count() as u16
    }

    fn step(&mut self, node: u16, event: Event<Gossip>) {
        if self.down.contains(&node) {
            return;
        }
        let (driver, clocks, mut out) = (
            &mut self.nodes[usize::from(node) - 1],
            (self.now, self.now),
            Vec::new(),
        );
        match event {
            Event::Timer(timer) => driver.fire_one(timer, clocks, &mut out),
            event => driver.step(event, clocks, &mut out),
        }
        while !out.is_empty() {
            for output in std::mem::take(&mut out) {
                match output {
                    Output::Write { lsn, .. } => driver.on_durable(lsn, clocks, &mut out),
                    Output::Send { to, message } => self.in_flight.push_back((node, to.0, message)),
                    Output::Reply { response, .. } => self.answer = Some(response.result),
                    _ => {}
                }
            }
        }
    }

    /// Adds `messages` to those in flight, and delivers messages until none is left.
    pub fn deliver(&mut self, messages: Vec<(u16, u16, Message)>) {
        self.sent.clear();
        self.in_flight.extend(messages);
        while let Some((from, to, message)) = self.in_flight.pop_front() {
            self.sent.push((from, to, message.clone()));
            if !(self.cut)(from, to) && self.rng.next_u32() % 100 >= self.loss_percent {
                self.step(
                    to,
                    Event::Message {
                        from: NodeId(from),
                        message,
                    },
                );
            }
        }
    }

    pub fn ask(&mut self, node: u16, command: Command) -> Result<Reply, Failure> {
        self.step(
            node,
            Event::Request {
                id: RequestId(1),
                request: Request::new(None, command),
            },
        );
        self.deliver(Vec::new());
        self.answer.take().expect("an answer")
    }

    pub fn write(&mut self, node: u16, key: &str) {
        self.ask(
            node,
            Command::Write {
                key: key.into(),
                value: Value::Int(7),
            },
        )
        .expect("written");
    }

    /// Fires a timer at these nodes before any message arrives.
    pub fn fire(&mut self, timer: Timer, nodes: impl IntoIterator<Item = u16>) {
        for node in nodes {
            self.step(node, Event::Timer(timer));
        }
        self.deliver(Vec::new());
    }

    pub fn round(&mut self, timer: Timer) {
        self.fire(timer, 1..=self.nodes.len() as u16);
    }

    /// Runs the failure detector until `done`. Returns the number of periods, or `None` after `limit` periods.
    pub fn periods_until(&mut self, limit: u32, done: impl Fn(&Rounds) -> bool) -> Option<u32> {
        (1..=limit).find(|_| {
            self.now += PERIOD;
            self.round(Timer::Ping);
            self.round(Timer::Indirect);
            done(self)
        })
    }
}
