//! Multi-Paxos (Lamport, Paxos Made Simple §3, 2001; van Renesse and Altinbuken, PMMC, 2015): a log of Paxos instances
//! that replicates the store. A leader runs phase 1 once for the whole suffix of the log, then only phase 2 for each
//! command, with several commands in flight.
//!
//! [`Paxos`] is one node, with one file of methods for each part of the protocol. [`rules`] has the decisions that the
//! proof depends on, [`mutants`] the bugs that can replace them, and [`invariants`] the properties that must always
//! hold.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::invariants::CheckTrace;
use crate::machine::StateMachine;
use crate::marks::Marks;
use crate::replica::{
    Cluster, ConfigError, Context, Durable, Event, MutantCounts, NodeId, Replica, Role, Status,
};
use crate::skeleton::Loopback;
use crate::skeleton::identity::{Identity, Registers, Registration};
use crate::snapshot_transfer::{Chunk, IncomingSnapshot};

mod acceptor;
pub mod config;
mod election;
mod heartbeats;
pub mod invariants;
mod leader;
mod learner;
mod marks;
mod membership;
pub mod mutants;
mod reads;
mod recovery;
mod requests;
pub mod rules;
pub mod settings;
mod snapshots;
pub mod types;

pub use acceptor::Vote;
pub use config::{Config, Configs};
pub use marks::MARKS;
pub use mutants::MUTANTS;
pub use settings::{SETTINGS, Settings};
pub use snapshots::SnapshotImage;
pub use types::{Decree, Message, Record, Slot, Timer, Trace, Value};

use super::Ballot;
use leader::{Candidate, Leader};
use learner::PendingFetch;
use reads::ReadLease;
use requests::Requests;
use rules::Rules;

type Cx = Context<Paxos>;

/// One node.
#[derive(Clone, Debug)]
pub struct Paxos {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    settings: Arc<Settings>,
    rules: Rules,
    initial: Arc<Config>,
    identity: Identity,
    registration: Registration,

    // The acceptor, durable.
    promised: Ballot,
    /// The highest slot in which it had accepted anything when it promised.
    covered: Slot,
    accepted: BTreeMap<Slot, Vote>,
    /// The last slot whose vote was trimmed. A snapshot covers it.
    trimmed: Slot,

    // The replica.
    /// The known chosen values after `trimmed`, executed or not.
    chosen: BTreeMap<Slot, Value>,
    /// The slot up to which other nodes have reported all slots as chosen.
    known_chosen: Slot,
    configs: Configs,
    machine: StateMachine,
    image: Option<SnapshotImage>,
    incoming: Option<IncomingSnapshot<Slot>>,
    fetching: Option<PendingFetch>,

    // The proposer.
    /// The highest round that it has heard of.
    round: u64,
    state: State,
    leader: Option<NodeId>,
    /// When a leader was heard last.
    heard_at: Option<Duration>,
    /// A random ID that distinguishes this incarnation's clock readings and commands.
    incarnation: u64,
    read_lease: Option<ReadLease>,
    reads_ready: bool,
    requests: Requests,
    loopback: Loopback<Message>,
}

/// A node's current role, besides acceptor and replica.
#[derive(Clone, Debug)]
enum State {
    Follower,
    Candidate(Candidate),
    Leader(Box<Leader>),
}

impl Replica for Paxos {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Trace = Trace;

    const NAME: &'static str = "paxos";
    const FIFO: bool = false;

    fn validate(cluster: &Cluster) -> Result<(), ConfigError> {
        Settings::parse(&cluster.settings)?;
        mutants::find(cluster.mutant.as_deref())?;
        super::members_are_nodes(Self::NAME, cluster)
    }

    fn trace_checker(_: &Cluster) -> Option<Box<dyn CheckTrace<Trace>>> {
        Some(Box::new(invariants::TraceChecker::default()))
    }

    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        Paxos::start(cluster, me, durable, cx)
    }

    fn obstacle(&self) -> Option<String> {
        match &self.state {
            State::Candidate(candidate) => {
                let acceptors = self.acceptors().into_keys();
                let silent = acceptors.filter(|node| !candidate.reports.from.contains(node));
                let silent: Vec<String> = silent.map(|node| node.to_string()).collect();
                Some(format!(
                    "it cannot become leader: no promise from {}",
                    silent.join(", ")
                ))
            }
            _ => None,
        }
    }

    fn step(&mut self, event: Event<Self>, cx: &mut Cx) {
        match event {
            Event::Message { from, message } => {
                if from != self.me && self.nodes.contains(&from) {
                    self.receive(from, message, cx);
                }
            }
            Event::Request { id, request } => self.request(id, request, cx),
            Event::Timer(timer) => self.tick(timer, cx),
            Event::Durable(_) => {}
        }
        self.finish_step(cx);
    }

    fn term_taken_up(trace: &Trace) -> Option<u64> {
        match trace {
            Trace::BecameLeader { ballot } => Some(ballot.round),
            _ => None,
        }
    }

    fn status(&self) -> Status {
        let config = self.configs.for_slot(self.executed() + 1);
        Status {
            node: self.me,
            role: match &self.state {
                State::Leader(_) => Role::Leader,
                State::Candidate(_) => Role::Candidate,
                State::Follower if config.voters.contains(&self.me) => Role::Follower,
                State::Follower if config.learners.contains(&self.me) => Role::Learner,
                State::Follower => Role::Outsider,
            },
            term: self.promised.round,
            leader: self.leader,
            committed: self.executed(),
            applied: self.executed(),
            voters: config.voters.iter().copied().collect(),
            learners: config.learners.iter().copied().collect(),
        }
    }

    // A candidate also needs promises from pending configurations.
    fn quorums_of(&self) -> Vec<Vec<NodeId>> {
        let configs = self.configs.in_force_from(self.executed() + 1);
        configs
            .map(|config| config.voters.iter().copied().collect())
            .collect()
    }

    fn may_vote(&self) -> bool {
        self.is_known_by(self.configs.latest().1.disks.get(&self.me).copied())
    }

    fn led_term(&self) -> Option<u64> {
        match &self.state {
            State::Leader(leader) => Some(leader.ballot.round),
            _ => None,
        }
    }

    fn mutant_counts(&self) -> MutantCounts {
        self.rules.counts()
    }

    fn marks(&self) -> Marks {
        self.rules.marks()
    }
}

impl Paxos {
    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        match message {
            Message::Prepare {
                ballot,
                from: first,
                disk,
                transfer,
            } => self.on_prepare(from, (ballot, first), disk, transfer, cx),
            Message::Promise {
                ballot,
                trimmed,
                votes,
            } => self.on_promise(from, ballot, trimmed, votes, cx),
            Message::Nack { ballot, promised } => self.on_nack(ballot, promised, cx),
            Message::Accept {
                ballot,
                values,
                commit,
                disk,
            } => {
                self.on_accept(from, ballot, values, disk, cx);
                self.on_notice(from, ballot, commit, cx);
            }
            Message::Accepted { ballot, slots } => self.on_accepted(from, ballot, &slots),
            Message::Commit { ballot, commit } => self.on_notice(from, ballot, commit, cx),
            Message::Heartbeat {
                ballot,
                commit,
                round,
                grant,
            } => {
                self.on_heartbeat(from, ballot, round, grant, cx);
                self.on_notice(from, ballot, commit, cx);
            }
            Message::HeartbeatReply {
                ballot,
                round,
                clock,
                executed,
                disk,
                registered,
            } => self.on_heartbeat_reply(from, (ballot, round), clock, executed, (disk, registered), cx),
            Message::Fetch {
                from: first,
                snapshot,
            } => self.on_fetch(from, first, snapshot, cx),
            Message::Decided { first, values } => self.on_decided(from, first, values, cx),
            Message::Snapshot {
                last,
                offset,
                data,
                done,
            } => self.on_snapshot(from, last, &Chunk { offset, data, done }, cx),
            Message::TakeOver { ballot } if ballot >= self.promised => self.prepare(true, cx),
            Message::TakeOver { .. } => {}
            Message::Register { disk } => self.on_register(from, disk, cx),
            Message::RegisterReply { disk, first } => self.on_register_reply(from, disk, first, cx),
        }
    }

    fn tick(&mut self, timer: Timer, cx: &mut Cx) {
        match timer {
            Timer::Election => self.election_timeout(cx),
            Timer::Heartbeat => self.heartbeat(cx),
            Timer::Sweep => self.expire_requests(cx),
            Timer::Fetch => self.fetch_again(cx),
            Timer::Register => self.ask_to_be_registered(cx),
        }
    }

    /// Runs after every event.
    fn finish_step(&mut self, cx: &mut Cx) {
        while let Some(message) = self.loopback.pop_ready(cx) {
            self.receive(self.me, message, cx);
        }
        self.choose(cx);
        self.execute(cx);
        self.advance_change(cx);
        self.propose_pending(cx);
        self.answer_reads(cx);
    }

    /// The acceptor's promise.
    pub fn promised(&self) -> Ballot {
        self.promised
    }

    /// The acceptor's votes, beyond what is trimmed.
    pub fn accepted(&self) -> &BTreeMap<Slot, Vote> {
        &self.accepted
    }

    /// The last slot whose vote was trimmed.
    pub fn trimmed(&self) -> Slot {
        self.trimmed
    }

    /// The state machine.
    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// The newest snapshot.
    pub fn image(&self) -> Option<&SnapshotImage> {
        self.image.as_ref()
    }

    /// The ballot in which it leads.
    pub fn leading_ballot(&self) -> Option<Ballot> {
        match &self.state {
            State::Leader(leader) => Some(leader.ballot),
            _ => None,
        }
    }
}
