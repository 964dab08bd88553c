//! The contract between a replica and its environment.
//!
//! **Durability.** [`Context::append`] and [`Context::snapshot`] write to the node's log and return a position
//! ([`Lsn`]). Every message and response is held back (*gated*) until the log is durable up to some position, by
//! default the last one written. [`Context::send_now`] is the exception, and each use of it needs a reason. The
//! environment may combine the writes of many steps in one fsync, and reports the result with [`Event::Durable`]. A
//! crash drops all gated outputs and keeps a prefix of the writes that were not durable; the last of these may be torn.
//! A failed fsync stops the node.
//!
//! **Order.** A step is one atomic handler, and its outputs are executed in order. Messages may be lost, duplicated,
//! delayed and reordered, unless the replica declares [`Replica::FIFO`].
//!
//! **FIFO channels.** With [`Replica::FIFO`], messages between two nodes arrive in order and without gaps for as long
//! as their connection lasts. When it breaks, messages in flight may be lost in both directions. Each end that is
//! running is notified ([`Replica::on_disconnected`]) before it receives anything from the next connection, and
//! messages that it sends before the notification are lost. The simulator models such connections directly, and node
//! processes build them from stamped frames.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::Request;
use crate::context::Context;
use crate::invariants::{Judge, Narration};
use crate::observation::Observation;
use crate::skeleton::marks::Marks;
use crate::traitor::{Forger, Lie};

/// A node of the cluster, counted from 1; shown as `n1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u16);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A position in a node's log: the number of records and snapshots written before and including this one,
/// counted over the node's whole life. 0 is the position before the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Lsn(pub u64);

/// A client's request as the driver knows it: unique in the node's incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RequestId(pub u64);

/// The configuration that every node starts with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// All nodes that there may be.
    pub nodes: Vec<NodeId>,
    /// Those that are members from the start; the others wait to be added.
    pub members: Vec<NodeId>,
    /// The system's own options, as `name → value`; see the system's `Settings`.
    pub settings: BTreeMap<String, String>,
    /// The planted bug, by its name without the system: `read-local-at-leader`.
    pub mutant: Option<String>,
    /// The nodes that lie, and how.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub traitors: BTreeMap<NodeId, Lie>,
}

/// The durable state of a node when it last stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Durable<Record> {
    /// The newest durable snapshot with its position.
    pub snapshot: Option<(Lsn, Vec<u8>)>,
    /// The durable records in order, each with its position; records that were released may still be here.
    pub records: Vec<(Lsn, Record)>,
    /// The position of the last thing durable; the next record gets the position after it.
    pub end: Lsn,
}

impl<Record> Default for Durable<Record> {
    fn default() -> Self {
        Durable {
            snapshot: None,
            records: Vec::new(),
            end: Lsn(0),
        }
    }
}

/// An input of a replica.
#[derive(Clone, Debug)]
pub enum Event<R: Replica> {
    /// A message from another node.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: R::Message,
    },
    /// A client's request.
    Request {
        /// Names it in the reply.
        id: RequestId,
        /// The request.
        request: Request,
    },
    /// A timer that was armed has run out (once; arm it again for the next time).
    Timer(R::Timer),
    /// Everything up to this position is durable.
    Durable(Lsn),
}

/// A node's current role, in words that all systems share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It orders the clients' requests.
    Leader,
    /// It wants to.
    Candidate,
    /// It follows a leader, or waits for one.
    Follower,
    /// It receives the log without a vote.
    Learner,
    /// It is not a member.
    Outsider,
}

/// A node's public state, for status pages, clients and the nemesis. Never used by the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The node.
    pub node: NodeId,
    /// The node's role.
    pub role: Role,
    /// Its term, ballot number or epoch.
    pub term: u64,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// The last position that it knows to be committed.
    pub committed: u64,
    /// The last position that it has applied.
    pub applied: u64,
    /// The voting members, as it knows them.
    pub voters: Vec<NodeId>,
    /// The members without a vote, as it knows them.
    pub learners: Vec<NodeId>,
}

/// How often a planted mistake was asked, and how often it decided otherwise than the correct rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutantCounts {
    /// The rule was asked.
    pub reached: u64,
    /// The mistake changed the decision.
    pub differed: u64,
}

/// A configuration that a system refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError(pub String);

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ConfigError {}

/// A planted bug, as `list mutants` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MutantInfo {
    /// The name with its system: `raft/read-local-at-leader`.
    pub name: &'static str,
    /// The catalogue's short id: `R63`.
    pub id: &'static str,
    /// Whether it belongs to the core set: what any harness should find.
    pub core: bool,
    /// The change, in a sentence.
    pub change: &'static str,
    /// Where such a bug was seen, or the section that forbids it.
    pub source: &'static str,
    /// The workload that unmasks it: `register`.
    pub workload: &'static str,
    /// The nemesis that unmasks it, as the command line takes it: `partition,kill`.
    pub nemesis: &'static str,
    /// The kind of moments at which a fault unmasks it, as the simulator's swarm names them (`vote`); empty for any.
    pub moment: &'static str,
    /// The system's settings that unmask it, as the command line takes them: `prevote=off`.
    pub settings: &'static [&'static str],
    /// The finding to expect.
    pub finding: &'static str,
    /// How hard it is to find with one default run.
    pub difficulty: Difficulty,
}

impl MutantInfo {
    /// The settings that unmask it, as names and values.
    pub fn unmasking_settings(&self) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
        self.settings.iter().filter_map(|setting| setting.split_once('='))
    }
}

/// The chance that one default run finds a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Difficulty {
    /// At least one in twenty.
    Easy,
    /// Between one in a thousand and one in twenty.
    Medium,
    /// Less: it needs a directed schedule or a targeted nemesis.
    Hard,
}

/// A system's consistency promise, under its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Promise {
    /// Each operation takes effect at one instant between its invocation and its completion.
    Linearizable,
    /// One order explains all results, and agrees with the order in which each client asked.
    Sequential,
    /// A read returns the last write that completed before it, or one that was under way.
    Regular,
    /// Replicas agree in the end; until then a read may return anything that was written.
    Eventual,
}

/// One node of a replicated system.
pub trait Replica: Clone + Debug + Sized + 'static {
    /// A message between nodes.
    type Message: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;
    /// A record of the write-ahead log.
    type Record: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;
    /// The timers of a node.
    type Timer: Copy + Ord + Debug + Send + 'static;
    /// A step that a node records.
    type Trace: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;

    /// The system's name: `raft`.
    const NAME: &'static str;
    /// Whether each directed link must deliver in order, or break.
    const FIFO: bool;
    /// Every node serves clients, and none ever leads.
    const LEADERLESS: bool = false;
    /// The lies of traitors that forge; without it they change a field at random.
    const FORGE: Option<Forger<Self::Message>> = None;

    /// Checks settings and mutant before any node starts.
    ///
    /// # Errors
    /// An unknown setting or mutant, or a value out of range, with what would be right.
    fn validate(cluster: &Cluster) -> Result<(), ConfigError>;

    /// Builds the replica from what was durable when it last stopped (nothing, at first boot). `cluster` has
    /// passed [`Replica::validate`].
    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Self::Record>, cx: &mut Context<Self>)
    -> Self;

    /// Whether a node may start from a log that is damaged in the middle, by ending it there. It may not: what came
    /// after was acknowledged. Only a planted mistake says otherwise.
    fn starts_from_damaged_log(cluster: &Cluster) -> bool {
        let _ = cluster;
        false
    }

    /// Whether a node that starts takes a record only if its checksum is right. It has to; only a planted mistake says
    /// otherwise.
    fn checks_records(cluster: &Cluster) -> bool {
        let _ = cluster;
        true
    }

    /// The obstacle that keeps a node from serving, as far as it is known: who refuses it, whom it waits for. None if it knows of nothing.
    fn obstacle(&self) -> Option<String> {
        None
    }

    /// Handles one event.
    fn step(&mut self, event: Event<Self>, cx: &mut Context<Self>);

    /// The connection with another node broke, and there is a new one from now on. Of use to those that declare
    /// [`Replica::FIFO`].
    fn on_disconnected(&mut self, peer: NodeId, cx: &mut Context<Self>) {
        let _ = (peer, cx);
    }

    /// The name of the system that this node belongs to, where one type runs several.
    fn system(&self) -> &'static str {
        Self::NAME
    }

    /// The state that status pages, clients and the nemesis may see.
    fn status(&self) -> Status;

    /// The voters of every configuration of which a majority may be needed from now on.
    fn quorums_of(&self) -> Vec<Vec<NodeId>> {
        vec![self.status().voters]
    }

    /// Whether the disk that it has is known well enough to vote with, as far as it knows. One whose disk is not known yet
    /// needs more others than a quorum to become known ([`crate::skeleton::identity`]).
    fn may_vote(&self) -> bool {
        true
    }

    /// The term, ballot number or epoch that it claims to lead, if it does.
    fn led_term(&self) -> Option<u64> {
        let status = self.status();
        (status.role == Role::Leader).then_some(status.term)
    }

    /// How often the planted mistake, if there is one, was asked and decided otherwise.
    fn mutant_counts(&self) -> MutantCounts;

    /// What it promises under the cluster's settings, which have passed [`Replica::validate`].
    fn promise(cluster: &Cluster) -> Promise {
        let _ = cluster;
        Promise::Linearizable
    }

    /// Within which time all nodes return the same once nothing is written any more and nothing is broken; none if a system
    /// whose reads may be old promises no time, or if its reads are never old.
    fn agrees_within(cluster: &Cluster) -> Option<Duration> {
        let _ = cluster;
        None
    }

    /// The term, as [`Status`] counts it, that a node takes up with this step: if it leads that term, then from this step on.
    fn term_taken_up(_trace: &Self::Trace) -> Option<u64> {
        None
    }

    /// A recorded step as a report draws it, if it does.
    fn observation(_: &Self::Trace) -> Option<Observation> {
        None
    }

    /// Puts a recorded step into words. None leaves it to stories to list its fields.
    fn narrate(_: &Self::Trace) -> Option<Narration> {
        None
    }

    /// Judges what this cluster's nodes recorded of themselves; none for a system without invariants over traces.
    fn judge(_: &Cluster) -> Option<Box<dyn Judge<Self::Trace>>> {
        None
    }

    /// Whether a message is a client's words, which the node only passes on: no traitor changes them.
    fn is_of_a_client(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// The marks that this incarnation has reached.
    fn marks(&self) -> Marks {
        Marks::default()
    }
}
