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

mod context;

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::Request;
use crate::marks::Marks;
use crate::observation::Observation;
use crate::traces::{CheckTrace, Narration};
use crate::traitor::{Forger, Lie};
use crate::wal::Decoder;

pub use crate::ids::{Lsn, NodeId, RequestId};
pub use context::{Context, LogWrite, Output};

/// The configuration that every node starts with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// All nodes, including those that may join later.
    pub nodes: Vec<NodeId>,
    /// The initial members. The other nodes wait to be added.
    pub members: Vec<NodeId>,
    /// The system's settings, as `name → value`; see the system's `Settings`.
    pub settings: BTreeMap<String, String>,
    /// The mutant, without the system prefix: `read-local-at-leader`.
    pub mutant: Option<String>,
    /// The Byzantine nodes and their strategies.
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
    /// The position of the last durable write. The next record gets the following position.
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
        /// The ID to use in the response.
        id: RequestId,
        /// The request.
        request: Request,
    },
    /// A timer fired. Timers fire once and must be armed again.
    Timer(R::Timer),
    /// Everything up to this position is durable.
    Durable(Lsn),
}

/// A node's current role, in terms that all systems share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It orders the clients' requests.
    Leader,
    /// It is trying to become leader.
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

/// How often a mutated rule was reached, and how often its result differed from the correct rule's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutantCounts {
    /// The number of times that the rule was evaluated.
    pub reached: u64,
    /// The number of times that the mutant changed the result.
    pub differed: u64,
}

/// An invalid configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError(pub String);

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ConfigError {}

/// The description of a mutant, as `list mutants` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MutantInfo {
    /// The name with its system: `raft/read-local-at-leader`.
    pub name: &'static str,
    /// The catalogue's short id: `R63`.
    pub id: &'static str,
    /// Whether it is a core mutant, one that any harness should detect.
    pub core: bool,
    /// The change, in a sentence.
    pub change: &'static str,
    /// Where such a bug was seen, or the section of a paper that forbids it.
    pub source: &'static str,
    /// The workload that exposes it: `register`.
    pub workload: &'static str,
    /// The nemesis that exposes it, in command-line syntax: `partition,kill`.
    pub nemesis: &'static str,
    /// The kind of trigger point at which a fault exposes it, as the simulator's swarm names it (`vote`). Empty for any.
    pub moment: &'static str,
    /// The settings that expose it, in command-line syntax: `prevote=off`.
    pub settings: &'static [&'static str],
    /// The finding to expect.
    pub finding: &'static str,
    /// How hard it is to detect in one default run.
    pub difficulty: Difficulty,
}

impl MutantInfo {
    /// The settings that expose it, as names and values.
    pub fn unmasking_settings(&self) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
        self.settings.iter().filter_map(|setting| setting.split_once('='))
    }
}

/// The probability that one default run detects a mutant.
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

/// A system's consistency model under its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Promise {
    /// Each operation takes effect at one instant between its invocation and its completion.
    Linearizable,
    /// One total order explains all results and respects each client's order of requests.
    Sequential,
    /// A read returns the last write that completed before it, or a concurrent write.
    Regular,
    /// Replicas eventually converge. Until then, a read may return any value that was written.
    Eventual,
}

/// One node of a replicated system.
pub trait Replica: Debug + Sized + 'static {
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
    /// Whether every node serves clients and there is no leader.
    const LEADERLESS: bool = false;
    /// Whether this adapts a user's protocol. It need not record steps, so the simulator inspects all nodes after each
    /// event. It may persist request IDs, so they are not reused after a restart.
    const USER_DEFINED: bool = false;
    /// The function that Byzantine nodes use to forge messages. Without one, they change a random field.
    const FORGE: Option<Forger<Self::Message>> = None;

    /// Validates the settings and the mutant before any node starts.
    ///
    /// # Errors
    /// If a setting or the mutant is unknown, or a value is out of range. The error says what is expected.
    fn validate(cluster: &Cluster) -> Result<(), ConfigError>;

    /// Builds the replica from its durable state, which is empty at first boot. `cluster` has passed [`Replica::validate`].
    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Self::Record>, cx: &mut Context<Self>)
    -> Self;

    /// How a starting node reads its log.
    fn log_decoder(cluster: &Cluster) -> Decoder {
        let _ = cluster;
        Decoder::Correct
    }

    /// The reason why the node is unavailable, if known, such as the nodes that reject it or that it waits for.
    fn obstacle(&self) -> Option<String> {
        None
    }

    /// The position up to which the replica has asked for an fsync. With `None`, the simulator syncs every write unasked.
    fn requested_sync(&self) -> Option<Lsn> {
        None
    }

    /// Handles one event.
    fn step(&mut self, event: Event<Self>, cx: &mut Context<Self>);

    /// Called when the connection to `peer` broke and was replaced. Relevant to systems that declare [`Replica::FIFO`].
    fn on_disconnected(&mut self, peer: NodeId, cx: &mut Context<Self>) {
        let _ = (peer, cx);
    }

    /// The name of this node's system, for types that implement several.
    fn system(&self) -> &'static str {
        Self::NAME
    }

    /// The state that status pages, clients and the nemesis may see.
    fn status(&self) -> Status;

    /// The voters of each configuration whose majority may be needed from now on.
    fn quorums_of(&self) -> Vec<Vec<NodeId>> {
        vec![self.status().voters]
    }

    /// Whether the node believes that its disk is registered, so that it may vote. Registration can need more nodes
    /// than a quorum does ([`crate::skeleton::identity`]).
    fn may_vote(&self) -> bool {
        true
    }

    /// The term, ballot number or epoch that it claims to lead, if it does.
    fn led_term(&self) -> Option<u64> {
        let status = self.status();
        (status.role == Role::Leader).then_some(status.term)
    }

    /// How often the mutated rule, if there is one, was reached and changed a decision.
    fn mutant_counts(&self) -> MutantCounts;

    /// The consistency model under the cluster's settings, which have passed [`Replica::validate`].
    fn promise(cluster: &Cluster) -> Promise {
        let _ = cluster;
        Promise::Linearizable
    }

    /// The time within which all nodes converge once writes and faults stop. `None` if the system gives no bound, or if
    /// its reads are never stale.
    fn agrees_within(cluster: &Cluster) -> Option<Duration> {
        let _ = cluster;
        None
    }

    /// The term, as [`Status`] counts it, that a node adopts in this step. If the node leads that term, its leadership
    /// counts from this step.
    fn term_taken_up(_trace: &Self::Trace) -> Option<u64> {
        None
    }

    /// Converts a recorded step to an observation, if the report plots it.
    fn observation(_: &Self::Trace) -> Option<Observation> {
        None
    }

    /// Describes a recorded step in words. With `None`, counterexamples list the step's fields.
    fn narrate(_: &Self::Trace) -> Option<Narration> {
        None
    }

    /// Creates the checker for this cluster's traces. `None` if the system has no invariants over traces.
    fn trace_checker(_: &Cluster) -> Option<Box<dyn CheckTrace<Self::Trace>>> {
        None
    }

    /// Whether the node only forwards this message for a client. Byzantine nodes do not alter such messages.
    fn is_of_a_client(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// The marks that this incarnation has reached.
    fn marks(&self) -> Marks {
        Marks::default()
    }
}
