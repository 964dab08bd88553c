//! Nodes that faults can make unavailable, behind an unreliable network.
//!
//! The store is correct unless it has a [`Bug`]. Requests are delayed, rejected or time out,
//! and one that times out may have been applied, may be applied later, or never.

use std::collections::{BTreeMap, BTreeSet};

use perjury_core::{Function, Value};
use perjury_nemesis::{Link, Nemesis, Node, Plan, ResolvedFault, plan, stream};
use perjury_runner::{Answer, Attempt, ClusterView, FinishedTest, Input, Options, Runner, Summary};
use perjury_workloads::{Call, build};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::answers::{from_leader, ok, unavailable, unknown};
use super::toy::{Behaviour, MS, Toy, verdict};

/// What is wrong with the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    None,
    /// One read in a hundred returns the value from two writes ago.
    StaleReads,
    /// One write in a hundred is acknowledged and lost.
    LostWrites,
    /// A request that is sent again is applied again.
    NoSessions,
    /// One write in a hundred is rejected but applied.
    FailsButApplies,
}

/// How unreliable the network is, in percent of the requests.
#[derive(Clone, Copy, Debug)]
pub struct NetworkProfile {
    pub unavailable: u32,
    pub unknown: u32,
}

pub const RELIABLE: NetworkProfile = NetworkProfile {
    unavailable: 0,
    unknown: 0,
};
pub const LOSSY: NetworkProfile = NetworkProfile {
    unavailable: 10,
    unknown: 4,
};

fn is_hit(toy: &Toy, node: Node, which: impl Fn(&ResolvedFault) -> bool) -> bool {
    let mut faults = toy.faults.values();
    faults.any(|(fault, _)| which(fault) && fault.nodes().is_some_and(|nodes| nodes.contains(&node)))
}

fn is_killed(toy: &Toy, node: Node) -> bool {
    is_hit(toy, node, |fault| {
        matches!(fault, ResolvedFault::Kill { .. } | ResolvedFault::Leave { .. })
    })
}

fn is_stopped(toy: &Toy, node: Node) -> bool {
    is_killed(toy, node) || is_hit(toy, node, |fault| matches!(fault, ResolvedFault::Pause { .. }))
}

fn is_cut(toy: &Toy, from: Node, to: Node) -> bool {
    let (link, mut faults) = (Link { from, to }, toy.faults.values());
    faults.any(|(fault, _)| matches!(fault, ResolvedFault::Cut { links, .. } if links.contains(&link)))
}

struct Unreliable<'a> {
    test: &'a Test,
    rng: ChaCha8Rng,
    /// Each client's last sequence number and its response.
    sessions: BTreeMap<u64, (u64, Answer)>,
    /// The requests whose clients get a timeout instead of the response.
    timed_out: BTreeSet<u64>,
    view: ClusterView,
}

impl Unreliable<'_> {
    fn nodes(&self) -> impl Iterator<Item = Node> {
        (1..=self.test.options.nodes).map(Node)
    }

    fn latency_ns(&mut self) -> u64 {
        self.rng.random_range(MS / 5..2 * MS)
    }

    /// Whether a node is connected in both directions to a running majority.
    fn is_connected(&self, toy: &Toy, node: Node) -> bool {
        let peers = self.nodes().filter(|peer| !is_stopped(toy, *peer));
        let near =
            peers.filter(|peer| *peer == node || (!is_cut(toy, *peer, node) && !is_cut(toy, node, *peer)));
        !is_stopped(toy, node) && near.count() > self.nodes().count() / 2
    }

    /// Reports the cluster's state, if it has changed.
    fn report_view(&mut self, toy: &mut Toy) {
        let leader = self.nodes().find(|node| self.is_connected(toy, *node));
        let term = self.view.leader.map_or(0, |(_, term)| term);
        let same = self.view.leader.map(|(node, _)| node) == leader;
        let view = ClusterView {
            leader: leader.map(|node| (node, term + u64::from(!same))),
            up: self.nodes().filter(|node| !is_killed(toy, *node)).collect(),
        };
        if view != self.view {
            self.view = view.clone();
            toy.deliver(50 * MS, Input::View(view));
        }
    }

    fn apply_once(&mut self, toy: &mut Toy, attempt: &Attempt) -> Answer {
        if let Some((client, sequence)) = attempt.session
            && self.test.bug != Bug::NoSessions
            && let Some((last, answer)) = self.sessions.get(&client)
            && *last >= sequence
        {
            return answer.clone();
        }
        let answer = self.apply(toy, &attempt.call);
        if let Some((client, sequence)) = attempt.session {
            self.sessions.insert(client, (sequence, answer.clone()));
        }
        answer
    }

    fn apply(&mut self, Toy { now_ns, store, .. }: &mut Toy, call: &Call) -> Answer {
        let bug = (self.rng.random_range(0..100) == 0).then_some(self.test.bug);
        let writes = store.writes();
        let mut answer = store.apply(*now_ns, call);
        match (bug, store.versions(&call.key)) {
            (Some(Bug::StaleReads), [older @ .., _, _]) if call.f == Function::Read => {
                answer = ok(older.last().map_or(Value::Nil, |(_, value)| value.clone()));
            }
            (Some(Bug::LostWrites), _) => store.truncate(writes),
            (Some(Bug::FailsButApplies), _) if store.writes() > writes => answer = unavailable("no-leader"),
            _ => {}
        }
        if let Answer::Ok { version, .. } | Answer::Failed { version, .. } = &mut answer {
            *version = Some(store.versions(&call.key).len() as u64);
        }
        from_leader(answer)
    }
}

impl Behaviour for Unreliable<'_> {
    fn send(&mut self, toy: &mut Toy, attempt: Attempt) {
        let (latency_ns, timeout_ns) = (self.latency_ns(), attempt.timeout_ms * MS);
        let (profile, is_connected) = (self.test.network_profile, self.is_connected(toy, attempt.node));
        if is_killed(toy, attempt.node) || self.test.broken == Some(attempt.node) {
            toy.reply(latency_ns, &attempt, unavailable("connection-refused"));
        } else if !is_connected || self.rng.random_range(0..100) < profile.unknown {
            toy.reply(timeout_ns, &attempt, unknown("timeout"));
            // Applied now, later, long after the timeout, or never.
            if is_connected && self.rng.random_bool(0.7) {
                self.timed_out.insert(attempt.id);
                toy.transmit(self.rng.random_range(0..3 * timeout_ns), attempt);
            }
        } else if self.rng.random_range(0..100) < profile.unavailable {
            let has_hint = self.rng.random_bool(0.5);
            let leader = has_hint.then(|| Node(self.rng.random_range(1..=self.test.options.nodes)));
            let error = "not-leader".into();
            toy.reply(latency_ns, &attempt, Answer::Unavailable { error, leader });
        } else {
            toy.transmit(latency_ns, attempt);
        }
    }

    fn serve(&mut self, toy: &mut Toy, attempt: Attempt) {
        let answer = self.apply_once(toy, &attempt);
        if !self.timed_out.remove(&attempt.id) {
            toy.reply(self.latency_ns(), &attempt, answer);
        }
    }

    fn on_fault(&mut self, toy: &mut Toy, confirmation: Input) {
        toy.deliver(MS, confirmation);
        self.report_view(toy);
    }
}

/// A whole test.
pub struct Test {
    pub workload: &'static str,
    pub nemesis: &'static str,
    pub options: Options,
    pub bug: Bug,
    pub network_profile: NetworkProfile,
    pub values: Option<u32>,
    /// A node that never serves.
    pub broken: Option<Node>,
    /// An extra input, with its time in milliseconds.
    pub input: Option<(u64, Input)>,
}

impl Test {
    pub fn new(workload: &'static str, nemesis: &'static str, network: NetworkProfile, seed: u64) -> Self {
        let options = Options {
            seed,
            time_limit_ms: 8_000,
            request_timeout_ms: 300,
            recovery_limit_ms: 5_000,
            start_limit_ms: 5_000,
            rate: 250.0,
            ..Options::default()
        };
        Test {
            workload,
            nemesis,
            options,
            bug: Bug::None,
            network_profile: network,
            values: None,
            broken: None,
            input: None,
        }
    }

    fn plan(&self) -> Plan {
        let nemesis: Nemesis = self.nemesis.parse().expect("a nemesis");
        let options = perjury_nemesis::Options::new(self.options.nodes, self.options.time_limit_ms);
        plan(&nemesis, &options, &mut stream(self.options.seed, "nemesis")).expect("a plan")
    }

    pub fn runner(&self) -> Runner {
        let options = perjury_workloads::Options {
            values: self.values,
            ..Default::default()
        };
        let workload = build(self.workload, &options).expect("a workload");
        Runner::new(self.options.clone(), workload, self.plan()).expect("valid options")
    }

    /// Runs the test without checking its history.
    pub fn execute(&self) -> (FinishedTest, Toy) {
        let mut behaviour = Unreliable {
            test: self,
            rng: stream(self.options.seed, "toy"),
            sessions: BTreeMap::new(),
            timed_out: BTreeSet::new(),
            view: ClusterView::default(),
        };
        let mut toy = Toy::default();
        // Scheduled first, so that an input at time 0 precedes the start.
        if let Some((at_ms, input)) = self.input.clone() {
            toy.deliver(at_ms * MS, input);
        }
        behaviour.report_view(&mut toy);
        (toy.run(self.runner(), [], &mut behaviour), toy)
    }

    pub fn run(&self) -> (FinishedTest, Summary) {
        let (finished, _) = self.execute();
        let summary = verdict(&finished);
        (finished, summary)
    }
}
