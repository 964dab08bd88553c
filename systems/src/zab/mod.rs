//! A complete ZAB, ZooKeeper's atomic broadcast (Junqueira, Reed and Serafini 2011): fast leader election, discovery,
//! synchronisation and broadcast, with observers, request forwarding, sync before reads, local reads and fuzzy
//! snapshots.
//!
//! [`Zab`] is one node, with one file of methods for each part of the protocol. [`rules`] has the decisions that the
//! proof depends on, [`mutants`] the bugs that can replace them, and [`invariants`] the properties that must always
//! hold.
//!
//! A learner's session with its leader is a FIFO channel. It ends when the connection breaks or either side leaves, and
//! messages of other sessions are ignored. Messages that need not wait for an fsync use `send_now`. Order matters only
//! among messages that are gated in the same way.

use std::sync::Arc;

use crate::invariants::CheckTrace;
use crate::marks::Marks;
use crate::replica::{
    Cluster, ConfigError, Context, Durable, Event, Lsn, MutantCounts, NodeId, Promise, Replica, Role, Status,
};
use crate::vec_map::VecMap;

mod apply;
mod broadcast;
mod discovery;
mod election;
pub mod invariants;
mod leading;
mod learner;
pub mod log;
pub mod machine;
mod marks;
pub mod mutants;
mod oracle;
mod reads;
mod recovery;
mod requests;
pub mod rules;
pub mod settings;
mod snapshots;
mod sync;
mod trace;
pub mod types;

pub use log::Log;
pub use machine::StateMachine;
pub use marks::MARKS;
pub use mutants::MUTANTS;
pub use settings::{ElectionMethod, SETTINGS, Settings};
pub use types::{Epoch, Epochs, Message, Record, Timer, Trace, Txn, Vote, Zxid};

use election::LeaderSearch;
use leading::{Leading, Phase};
use learner::{Following, LearnerStage};
use requests::Requests;
use rules::Rules;
use snapshots::Shot;
use types::PeerState;

type Cx = Context<Zab>;

/// One node of a ZAB cluster.
#[derive(Clone, Debug)]
pub struct Zab {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    voters: Arc<[NodeId]>,
    settings: Arc<Settings>,
    rules: Rules,

    // Persistent state, besides snapshots.
    epochs: Epochs,
    /// Where the epochs were last written.
    epochs_at: Lsn,
    log: Log,

    // Volatile state.
    committed: Zxid,
    machine: StateMachine,
    /// Transactions applied since the last snapshot was begun.
    since_snapshot: usize,
    shot: Option<Shot>,
    /// The election round.
    round: u64,
    vote: Vote,
    state: State,
    /// The ID of the latest session with a leader. IDs count up from a nonce of this incarnation.
    session: u64,
    /// The last session of each learner that this node has ended, as a leader or before it was one.
    closed_sessions: VecMap<NodeId, u64>,
    /// Whether the slow state machine has a batch in progress.
    applying: bool,
    requests: Requests,
}

/// A node's current role.
#[derive(Clone, Debug)]
enum State {
    Looking(LeaderSearch),
    Following(Box<Following>),
    Leading(Box<Leading>),
}

impl Replica for Zab {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Trace = Trace;

    const NAME: &'static str = "zab";
    const FIFO: bool = true;

    fn validate(cluster: &Cluster) -> Result<(), ConfigError> {
        let settings = Settings::parse(&cluster.settings)?;
        mutants::find(cluster.mutant.as_deref())?;
        if let Some(stranger) = cluster
            .members
            .iter()
            .find(|member| !cluster.nodes.contains(member))
        {
            return Err(ConfigError(format!("member {stranger} is not one of the nodes")));
        }
        if voters(cluster, &settings).is_empty() {
            return Err(ConfigError(format!(
                "zab needs at least one voting member, but there are {} members and observers={}",
                cluster.members.len(),
                settings.observers
            )));
        }
        Ok(())
    }

    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        Zab::start(cluster, me, durable, cx)
    }

    fn obstacle(&self) -> Option<String> {
        match &self.state {
            State::Looking(_) => Some(format!("it votes for {}, but no quorum agrees", self.vote.leader)),
            State::Following(following) if following.step != LearnerStage::Serving => {
                Some(format!("it waits for a message from {}", following.leader))
            }
            State::Leading(leading) if leading.phase != Phase::Broadcast => {
                Some("it was elected, but no quorum follows it".to_owned())
            }
            _ => None,
        }
    }

    fn step(&mut self, event: Event<Self>, cx: &mut Cx) {
        match event {
            Event::Message { from, message } => self.receive(from, message, cx),
            Event::Request { id, request } => self.request(id, request, cx),
            Event::Timer(timer) => self.tick(timer, cx),
            Event::Durable(lsn) => self.on_durable(lsn, cx),
        }
        self.finish_step(cx);
    }

    fn on_disconnected(&mut self, peer: NodeId, cx: &mut Cx) {
        match &mut self.state {
            State::Looking(_) => self.send_vote(peer, cx),
            State::Following(following) if following.leader == peer => {
                self.begin_election("the connection with the leader broke", cx);
            }
            State::Following(_) => {}
            State::Leading(leading) => {
                leading.learners.remove(&peer);
            }
        }
        self.finish_step(cx);
    }

    fn term_taken_up(trace: &Trace) -> Option<u64> {
        match trace {
            Trace::Established { epoch } => Some(u64::from(*epoch)),
            _ => None,
        }
    }

    fn status(&self) -> Status {
        let observers = self.nodes.iter().copied().filter(|node| !self.is_voter(*node));
        Status {
            node: self.me,
            role: self.role(),
            term: u64::from(self.epochs.current),
            leader: self.leader(),
            committed: self.committed.position(),
            applied: self.machine.applied().position(),
            voters: self.voters.to_vec(),
            learners: observers.collect(),
        }
    }

    fn led_term(&self) -> Option<u64> {
        self.established_epoch().map(u64::from)
    }

    // `validate` rejects invalid settings.
    fn promise(cluster: &Cluster) -> Promise {
        match Settings::parse(&cluster.settings).map(|settings| settings.reads) {
            Ok(settings::ReadMode::Local) => Promise::Sequential,
            _ => Promise::Linearizable,
        }
    }

    fn trace_checker(_: &Cluster) -> Option<Box<dyn CheckTrace<Trace>>> {
        Some(Box::new(invariants::TraceChecker::default()))
    }

    fn marks(&self) -> Marks {
        self.rules.marks()
    }

    fn mutant_counts(&self) -> MutantCounts {
        self.rules.counts()
    }
}

/// The members without the observers, which are listed last.
fn voters(cluster: &Cluster, settings: &Settings) -> Vec<NodeId> {
    let count = cluster.members.len().saturating_sub(settings.observers);
    cluster.members[..count].to_vec()
}

impl Zab {
    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        if from == self.me || !self.nodes.contains(&from) {
            return;
        }
        match message {
            Message::Notification {
                round,
                vote,
                standing,
            } => self.on_notification(from, round, vote, standing, cx),
            Message::Close { session } => self.on_close(from, session, cx),
            message if message.is_from_learner() => self.on_learner_message(from, message, cx),
            message => self.on_leader_message(from, message, cx),
        }
    }

    fn tick(&mut self, timer: Timer, cx: &mut Cx) {
        match timer {
            Timer::Finalize => self.finalize_election(cx),
            Timer::Notify => self.vote_again(cx),
            Timer::Init => self.init_limit(cx),
            Timer::Tick => self.heartbeat(cx),
            Timer::Apply => self.apply_batch(cx),
            Timer::Snapshot => self.snapshot_piece(cx),
            Timer::Sweep => self.expire_requests(cx),
        }
    }

    fn on_durable(&mut self, lsn: Lsn, cx: &mut Cx) {
        self.log.on_synced(lsn);
        self.count_own(lsn, cx);
    }

    /// The work at the end of every step.
    fn finish_step(&mut self, cx: &mut Cx) {
        self.apply_committed(cx);
        self.answer_reads(cx);
    }

    /// Handles a peer closing its session.
    fn on_close(&mut self, from: NodeId, session: u64, cx: &mut Cx) {
        match &mut self.state {
            State::Following(following) if following.leader == from && following.session == session => {
                self.begin_election("the leader ended the session", cx);
            }
            State::Leading(leading)
                if leading
                    .learners
                    .get(&from)
                    .is_some_and(|learner| learner.session == session) =>
            {
                leading.learners.remove(&from);
            }
            _ => {}
        }
    }

    /// Discovery and synchronisation have taken too long.
    fn init_limit(&mut self, cx: &mut Cx) {
        match &self.state {
            State::Looking(_) => {}
            State::Following(following) if following.step == LearnerStage::Serving => {}
            State::Leading(leading) if leading.phase == Phase::Broadcast => {}
            _ => self.begin_election("no quorum came together in time", cx),
        }
    }

    fn heartbeat(&mut self, cx: &mut Cx) {
        match &self.state {
            State::Looking(_) => return,
            State::Following(_) => self.learner_tick(cx),
            State::Leading(_) => self.leader_tick(cx),
        }
        if !matches!(self.state, State::Looking(_)) {
            cx.arm(Timer::Tick, self.settings.tick);
        }
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    fn role(&self) -> Role {
        match &self.state {
            _ if !self.is_voter(self.me) => Role::Learner,
            State::Leading(leading) if leading.phase == Phase::Broadcast => Role::Leader,
            State::Following(_) => Role::Follower,
            State::Looking(_) | State::Leading(_) => Role::Candidate,
        }
    }

    fn peer_state(&self) -> PeerState {
        match self.state {
            State::Looking(_) => PeerState::Looking,
            State::Following(_) => PeerState::Following,
            State::Leading(_) => PeerState::Leading,
        }
    }

    fn leader(&self) -> Option<NodeId> {
        match &self.state {
            State::Looking(_) => None,
            State::Following(following) => {
                (following.step == LearnerStage::Serving).then_some(following.leader)
            }
            State::Leading(leading) => (leading.phase == Phase::Broadcast).then_some(self.me),
        }
    }

    /// Whether it answers clients.
    fn serves(&self) -> bool {
        self.leader().is_some()
    }

    /// The voters.
    pub fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// The epochs.
    pub fn epochs(&self) -> Epochs {
        self.epochs
    }

    /// The log position at which the current epochs are durable.
    pub fn epochs_at(&self) -> Lsn {
        self.epochs_at
    }

    /// Its log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The last transaction that it knows to be committed.
    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// Its state.
    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// The epoch that it leads, if a quorum has adopted its history.
    pub fn established_epoch(&self) -> Option<Epoch> {
        match &self.state {
            State::Leading(leading) if leading.phase == Phase::Broadcast => Some(leading.epoch),
            _ => None,
        }
    }

    /// Whether it takes part in broadcasts, as leader or learner, with the epoch's history adopted.
    pub fn is_in_broadcast(&self) -> bool {
        match &self.state {
            State::Looking(_) => false,
            State::Following(following) => {
                matches!(following.step, LearnerStage::Complete | LearnerStage::Serving)
            }
            State::Leading(leading) => leading.phase != Phase::Discovery,
        }
    }
}
