//! PBFT: a replicated store that stays linearizable with up to f Byzantine nodes out of 3f + 1.
//!
//! This is the variant without signatures (Castro and Liskov, Practical Byzantine Fault Tolerance and Proactive
//! Recovery, TOCS 2002). A link identifies the sender of a message. Forwarded messages need more proof: a client
//! request carries a MAC for each replica, and a view-change message is accepted if enough replicas acknowledge it.
//!
//! The paper counts a crashed replica among the f faulty ones. Here any number may crash and restart, so every vote and
//! checkpoint is durable before it is sent.
//!
//! [`Pbft`] is one node, which is both a replica (`ordering.rs`, `execution.rs`, `checkpoints.rs`) and the protocol's
//! client (`client.rs`). `views.rs` authenticates view-change messages, and `decision.rs` computes the new view from
//! them. `status.rs` retransmits lost messages in response to heartbeats. `forgery.rs` has the Byzantine behaviour that
//! needs knowledge of the protocol.
//!
//! [`rules`] has the decisions that the proof depends on, [`mutants`] the bugs that can replace them, and
//! [`invariants`] the properties that must always hold.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::invariants::CheckTrace;
use crate::machine::StateMachine;
use crate::marks::Marks;
use crate::node_map::NodeMap;
use crate::replica::{
    Cluster, ConfigError, Context, Durable, Event, Lsn, MutantCounts, NodeId, Replica, Role, Status,
};
use crate::snapshot_transfer::Chunk;
use crate::traitor::Forger;

mod checkpoints;
mod client;
pub mod crypto;
mod decision;
mod execution;
mod forgery;
pub mod invariants;
mod marks;
pub mod mutants;
mod ordering;
mod recovery;
pub mod rules;
pub mod settings;
mod slot;
mod status;
pub mod types;
mod views;

pub use marks::MARKS;
pub use mutants::MUTANTS;
pub use settings::{SETTINGS, Settings};
pub use types::{Message, Record, Seq, Timer, Trace, View};

use checkpoints::{CheckpointImage, StateTransfer};
use client::PendingCall;
use decision::Decision;
use execution::ReplyCache;
use ordering::{PendingRequest, VoteKind};
use rules::Rules;
use slot::Slot;
use status::Peer;
use types::{NewView, Timestamp, Vote};

type Cx = Context<Pbft>;

/// The number of Byzantine nodes that a cluster of this size tolerates: f.
pub fn max_traitors(nodes: u16) -> u16 {
    nodes.saturating_sub(1) / 3
}

/// The quorum size at which any two quorums share a correct replica: 2f + 1 of 3f + 1.
fn quorum_of(nodes: usize) -> usize {
    (nodes + usize::from(max_traitors(nodes as u16))) / 2 + 1
}

/// One node: a replica, and the protocol's client for the requests that arrive here.
#[derive(Clone, Debug)]
pub struct Pbft {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    settings: Arc<Settings>,
    rules: Rules,
    faulty: usize,
    quorum: usize,
    /// All nodes, this one included.
    peers: NodeMap<Peer>,
    /// Heartbeats since the start. Timeouts count these, so that a node that was paused does not suspect the primary.
    ticks: u64,

    view: View,
    /// False between the view-change message for `view` and its new-view message.
    active: bool,
    /// The certificate of the last view that was entered; none in view 0.
    new_view: Option<Arc<NewView>>,
    /// The decision computed from `new_view`.
    decision: Decision,
    /// Ticks for which a quorum has waited for `view` to begin.
    view_change_ticks: u64,
    /// View changes since a request was last executed promptly.
    failed_views: u32,

    /// The log above `stable`.
    slots: BTreeMap<Seq, Slot>,
    /// This replica's votes that are not durable yet, and so do not count yet.
    unsynced: VecDeque<(Lsn, VoteKind, Vote)>,
    /// The highest sequence number that is taken in this view.
    assigned: Seq,
    /// Requests that are not executed, in order of arrival.
    pending: Vec<PendingRequest>,

    executed: Seq,
    executed_at_tick: Seq,
    machine: StateMachine,
    replies: ReplyCache,

    /// The low water mark: the last checkpoint that a quorum is known to hold.
    stable: Seq,
    /// This replica's checkpoints from `stable` on.
    images: BTreeMap<Seq, CheckpointImage>,
    transfer: Option<StateTransfer>,

    /// The timestamp of the client's last request.
    timestamp: Timestamp,
    /// Whether this start is on disk, so that no later one reuses its timestamps.
    start_is_durable: bool,
    calls: BTreeMap<Timestamp, PendingCall>,
}

impl Replica for Pbft {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Trace = Trace;

    const NAME: &'static str = "pbft";
    const FIFO: bool = false;
    const FORGE: Option<Forger<Message>> = Some(forgery::forge);

    fn validate(cluster: &Cluster) -> Result<(), ConfigError> {
        Settings::parse(&cluster.settings)?;
        mutants::find(cluster.mutant.as_deref())?;
        if cluster.members.len() < cluster.nodes.len() {
            return Err(ConfigError(
                "pbft has no membership changes, so all nodes must be members".to_owned(),
            ));
        }
        Ok(())
    }

    fn trace_checker(cluster: &Cluster) -> Option<Box<dyn CheckTrace<Trace>>> {
        Some(Box::new(invariants::TraceChecker::new(cluster)))
    }

    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        Pbft::start(cluster, me, durable, cx)
    }

    fn step(&mut self, event: Event<Self>, cx: &mut Cx) {
        match event {
            Event::Request { id, request } => self.call(id, request, cx),
            Event::Message { from, message } => self.receive(from, message, cx),
            Event::Timer(Timer::Tick) => self.tick(cx),
            Event::Durable(lsn) => {
                self.start_is_durable = true;
                self.count_own_votes(lsn, cx);
            }
        }
    }

    fn term_taken_up(trace: &Trace) -> Option<u64> {
        match trace {
            Trace::EnteredView { view, .. } => Some(*view),
            _ => None,
        }
    }

    fn status(&self) -> Status {
        Status {
            node: self.me,
            role: match self.active {
                true if self.is_primary() => Role::Leader,
                true => Role::Follower,
                false => Role::Candidate,
            },
            term: self.view,
            leader: self.active.then(|| self.primary()),
            committed: self.executed,
            applied: self.executed,
            voters: self.nodes.to_vec(),
            learners: Vec::new(),
        }
    }

    fn led_term(&self) -> Option<u64> {
        self.is_primary().then_some(self.view)
    }

    fn obstacle(&self) -> Option<String> {
        let (view, next) = (self.view, self.executed + 1);
        if !self.hears_quorum() {
            Some(format!("it can reach fewer than {} nodes", self.quorum))
        } else if !self.active {
            Some(format!("it waits for view {view} to begin"))
        } else {
            (!self.pending.is_empty()).then(|| format!("it waits for seq {next} to commit in view {view}"))
        }
    }

    fn mutant_counts(&self) -> MutantCounts {
        self.rules.counts()
    }

    fn marks(&self) -> Marks {
        self.rules.marks()
    }

    fn is_of_a_client(message: &Message) -> bool {
        matches!(message, Message::Request(_))
    }
}

impl Pbft {
    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        let Some(peer) = self.peers.get_mut(from) else {
            return;
        };
        peer.heard_at = Some(self.ticks);
        match message {
            Message::Request(request) => self.on_request(from, request, cx),
            Message::Reply { timestamp, outcome } => self.on_reply(from, timestamp, outcome, cx),
            Message::PrePrepare { view, seq, batch } => self.on_pre_prepare(from, view, seq, batch, cx),
            Message::Prepare(vote) => self.on_prepare(from, vote, cx),
            Message::Commit(vote) => self.on_commit(from, vote, cx),
            Message::Checkpoint(checkpoint) => self.on_checkpoint(from, checkpoint, cx),
            Message::ViewChange(change) => self.on_view_change(from, change, cx),
            Message::ViewChangeAck(acks) => self.on_view_change_ack(from, acks, cx),
            Message::NewView(new_view) => self.on_new_view(from, new_view, cx),
            Message::Status(progress) => self.on_status(from, progress, cx),
            Message::Decided(decided) => self.on_decided(from, decided, cx),
            Message::FetchBatch { seq, digest } => self.on_fetch_batch(from, seq, digest, cx),
            Message::Batch { seq, batch } => self.on_batch(seq, batch, cx),
            Message::FetchState { seq, offset } => self.on_fetch_state(from, seq, offset, cx),
            Message::State {
                seq,
                offset,
                data,
                done,
            } => self.on_state(from, seq, &Chunk { offset, data, done }, cx),
        }
    }

    fn primary(&self) -> NodeId {
        self.nodes[(self.view % self.nodes.len() as u64) as usize]
    }

    fn is_primary(&self) -> bool {
        self.active && self.primary() == self.me
    }

    fn peer(&mut self, node: NodeId) -> &mut Peer {
        self.peers.get_or_insert_with(node, Peer::default)
    }

    /// Sends to all others, once everything written so far is durable.
    fn broadcast(&self, message: &Message, cx: &mut Cx) {
        for node in self.nodes.iter().filter(|node| **node != self.me) {
            cx.send(*node, message.clone());
        }
    }
}
