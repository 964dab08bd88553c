//! Basic Paxos (Lamport, Paxos Made Simple, 2001). Each key is one instance that chooses one value, so a key is a
//! write-once register. Every node is a proposer, an acceptor and a learner.
//!
//! A client's write becomes a proposal. A read also runs a ballot: it either establishes that no value was chosen
//! before the read began, or gets the value that it found chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::invariants::CheckTrace;
use crate::marks::Marks;
use crate::replica::{
    Cluster, ConfigError, Context, Durable, Event, MutantCounts, NodeId, Replica, Role, Status,
};
use crate::skeleton::Loopback;
use crate::skeleton::identity::{Identity, Registers, Registration};

mod acceptor;
pub mod invariants;
mod learner;
mod marks;
pub mod mutants;
mod proposer;
mod recovery;
mod requests;
pub mod rules;
pub mod settings;
pub mod types;

pub use acceptor::Acceptor;
pub use marks::MARKS;
pub use mutants::MUTANTS;
pub use proposer::{BallotPhase, OpenBallot};
pub use settings::{SETTINGS, Settings};
pub use types::{Key, Message, Offer, Proposal, Record, Timer, Trace, Vote};

use super::Ballot;
use requests::{RegisterRequest, WaitingClient};
use rules::Rules;

type Cx = Context<BasicPaxos>;

/// One node.
#[derive(Clone, Debug)]
pub struct BasicPaxos {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    acceptors: Arc<BTreeSet<NodeId>>,
    settings: Arc<Settings>,
    rules: Rules,
    identity: Identity,
    registration: Registration,
    instances: BTreeMap<Key, Instance>,
    /// The registers with pending requests.
    busy: BTreeSet<Key>,
    /// The number of pending requests.
    waiting: usize,
    /// How many registers are known to be written.
    decided: u64,
    /// Records since the last snapshot.
    records: u64,
    loopback: Loopback<Message>,
}

/// One register.
#[derive(Clone, Debug, Default)]
pub struct Instance {
    /// The last round that this proposer used, or heard of.
    round: u64,
    acceptor: Acceptor,
    /// The chosen value, and a ballot in which it was chosen.
    chosen: Option<Vote>,
    /// The votes that the learner has heard of.
    votes: Vec<(NodeId, Ballot, Offer)>,
    attempt: Option<OpenBallot>,
    /// The number of failed ballots.
    in_vain: u32,
    /// The end of the backoff before the next ballot.
    resume_at: Duration,
    waiting: Vec<WaitingClient>,
}

impl Instance {
    /// The value of the first pending write.
    fn wanted_value(&self) -> Option<Offer> {
        self.waiting.iter().find_map(|waiting| match &waiting.request {
            RegisterRequest::Propose(offer) => Some(offer.clone()),
            _ => None,
        })
    }

    /// The acceptor's durable state.
    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }

    /// The chosen value, if the learner knows it.
    pub fn chosen(&self) -> Option<&Vote> {
        self.chosen.as_ref()
    }

    /// The ballot in progress.
    pub fn attempt(&self) -> Option<&OpenBallot> {
        self.attempt.as_ref()
    }
}

impl Replica for BasicPaxos {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Trace = Trace;

    const NAME: &'static str = "basic-paxos";
    const FIFO: bool = false;
    const LEADERLESS: bool = true;

    fn validate(cluster: &Cluster) -> Result<(), ConfigError> {
        Settings::parse(&cluster.settings)?;
        mutants::find(cluster.mutant.as_deref())?;
        super::members_are_nodes(Self::NAME, cluster)
    }

    fn trace_checker(_: &Cluster) -> Option<Box<dyn CheckTrace<Trace>>> {
        Some(Box::new(invariants::TraceChecker::default()))
    }

    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        BasicPaxos::start(cluster, me, durable, cx)
    }

    fn step(&mut self, event: Event<Self>, cx: &mut Cx) {
        match event {
            Event::Message { from, message } => {
                if from != self.me && self.nodes.contains(&from) {
                    self.receive(from, message, cx);
                }
            }
            Event::Request { id, request } => self.request(id, request, cx),
            Event::Timer(Timer::Retry) => self.retry(cx),
            Event::Timer(Timer::Register) => self.ask_to_be_registered(cx),
            Event::Durable(_) => {}
        }
        while let Some(message) = self.loopback.pop_ready(cx) {
            self.receive(self.me, message, cx);
        }
        self.snapshot_when_due(cx);
    }

    fn status(&self) -> Status {
        Status {
            node: self.me,
            role: if self.acceptors.contains(&self.me) {
                Role::Follower
            } else {
                Role::Outsider
            },
            term: 0,
            leader: None,
            committed: self.decided,
            applied: self.decided,
            voters: self.acceptors.iter().copied().collect(),
            learners: Vec::new(),
        }
    }

    fn may_vote(&self) -> bool {
        self.identity.registered
    }

    fn mutant_counts(&self) -> MutantCounts {
        self.rules.counts()
    }

    fn marks(&self) -> Marks {
        self.rules.marks()
    }
}

impl BasicPaxos {
    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        match message {
            Message::Prepare { key, ballot, wish } => self.on_prepare(from, key, ballot, wish, cx),
            Message::Promise {
                key,
                ballot,
                accepted,
            } => self.on_promise(from, &key, ballot, accepted, cx),
            Message::Nack {
                key,
                ballot,
                promised,
            } => self.on_nack(from, &key, ballot, promised, cx),
            Message::Accept { key, ballot, offer } => self.on_accept(from, key, ballot, &offer, cx),
            Message::Accepted { key, ballot, offer } => self.on_accepted(from, key, ballot, offer, cx),
            Message::Chosen { key, ballot, offer } => self.on_chosen(key, ballot, offer, cx),
            Message::Register { disk } => self.on_register(from, disk, cx),
            Message::RegisterReply { disk, first } => self.on_register_reply(from, disk, first, cx),
        }
    }

    /// The registers that it knows.
    pub fn instances(&self) -> &BTreeMap<Key, Instance> {
        &self.instances
    }

    /// Whether its disk is registered, so that it may vote.
    pub fn is_registered(&self) -> bool {
        self.identity.registered
    }
}
