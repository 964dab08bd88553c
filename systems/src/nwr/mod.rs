//! Quorum NWR, a leaderless store: each key has N replicas, a write completes when W have stored it, and a read when R
//! have responded (Gifford, SOSP 1979; DeCandia et al., Dynamo, SOSP 2007; Attiya, Bar-Noy and Dolev, 1995).
//!
//! Keys are placed by consistent hashing ([`crate::ring`]). With W + R > N, every read quorum intersects every write
//! quorum, so registers are *regular*: a read returns the last completed write or a concurrent one. With `reads=abd`, a
//! read writes its result back before returning, which makes registers atomic. With W + R ≤ N, only convergence is
//! guaranteed.
//!
//! There is no shared log. Every node is both a coordinator of requests (`coordinator.rs`, `answers.rs`) and a replica
//! of keys (`replicas.rs`, `repair.rs`). `removals.rs` purges tombstones.
//!
//! Membership changes happen one at a time. The first node orders them (`views.rs`), as an administrator does in Dynamo
//! §4.8.1; reads and writes do not depend on that node. A replica serves only requests of its own view, and a change
//! passes through three views:
//!
//! - The old replicas serve reads, and writes need quorums of both rings. The new replicas fetch their data (`transfer.rs`).
//! - The new replicas serve reads, and writes still go to both rings.
//! - Once too few old replicas are unaware of this to form a read quorum, only the new ring is used.
//!
//! A node that lost its disk must not respond for writes that it acknowledged and forgot. Its peers report that they
//! know another disk for it, and it rejoins through a ring change that restores its data (`identity.rs`).
//!
//! Responses list the replicas that took part. The checker's `quorum` module checks these lists, measures the staleness
//! of reads, and predicts it from known network delays.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::invariants::CheckTrace;
use crate::marks::Marks;
use crate::replica::{
    Cluster, ConfigError, Context, Durable, Event, Lsn, MutantCounts, NodeId, Promise, Replica, Role, Status,
};
use crate::ring::Ring;
use crate::skeleton::Loopback;
use crate::wal::Decoder;

mod answers;
mod coordinator;
mod identity;
pub mod invariants;
mod marks;
pub mod mutants;
mod operations;
mod recovery;
mod removals;
mod repair;
mod replicas;
pub mod rules;
pub mod settings;
mod transfer;
pub mod types;
mod views;

pub use marks::MARKS;
pub use mutants::MUTANTS;
pub use settings::{SETTINGS, Settings};
pub use types::{Message, Record, RingView, Timer, Trace};

use identity::Registration;
use operations::Operation;
use removals::UntrustedVersion;
use repair::Hint;
use replicas::StoredCell;
use rules::Rules;
use settings::{ReadMode, Versioning};
use transfer::Pulls;
use types::{Epoch, Identity, Ticket, newest_tag};
use views::Steward;

type Cx = Context<Nwr>;

/// One node of the store.
#[derive(Clone, Debug)]
pub struct Nwr {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    settings: Arc<Settings>,
    rules: Rules,
    /// A random incarnation ID, which keeps versions and actors unique across restarts.
    life: u32,

    // Durable state.
    identity: Identity,
    view: RingView,
    /// The newest epoch for which the node has fetched all its data.
    synced: Epoch,
    cells: BTreeMap<Arc<str>, StoredCell>,
    hints: BTreeMap<Ticket, Hint>,
    /// The greatest counter of a tombstone purged here, or by a node from which this one fetched keys.
    forgotten: u64,
    /// Records since the last snapshot.
    records: u64,

    // Volatile state.
    ring: Ring,
    /// The previous ring, during a ring change.
    old_ring: Option<Ring>,
    operations: BTreeMap<Ticket, Operation>,
    tickets: Ticket,
    /// The greatest counter that this incarnation gave out for each key.
    given: BTreeMap<Arc<str>, u64>,
    registration: Registration,
    pulls: Option<Pulls>,
    /// The number of purges, counted from a random start for each incarnation.
    forgets: u64,
    /// Keys for which it received a version that may be older than a purged tombstone.
    doubts: BTreeMap<Arc<str>, UntrustedVersion>,
    steward: Steward,
    loopback: Loopback<Message>,
    /// This incarnation's version-vector counter. `own` has its last write to each key, which the next write must
    /// merge, because a higher counter supersedes it.
    acted: u64,
    own: BTreeMap<Arc<str>, types::Version>,
    /// The round-robin cursor for choosing anti-entropy peers.
    last_compared_with: usize,
}

impl Replica for Nwr {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Trace = Trace;

    const NAME: &'static str = "nwr";
    const FIFO: bool = false;
    const LEADERLESS: bool = true;

    fn validate(cluster: &Cluster) -> Result<(), ConfigError> {
        let settings = Settings::parse(&cluster.settings)?;
        mutants::find(cluster.mutant.as_deref())?;
        let nodes: BTreeSet<NodeId> = cluster.nodes.iter().copied().collect();
        if let Some(stranger) = cluster.members.iter().find(|member| !nodes.contains(member)) {
            return Err(ConfigError(format!("member {stranger} is not one of the nodes")));
        }
        let members: BTreeSet<NodeId> = cluster.members.iter().copied().collect();
        if members.len() < settings.n {
            return Err(ConfigError(format!(
                "nwr: n={} replicas per key need at least as many nodes, but there are {}",
                settings.n,
                members.len()
            )));
        }
        Ok(())
    }

    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        Nwr::start(cluster, me, durable, cx)
    }

    fn log_decoder(cluster: &Cluster) -> Decoder {
        mutants::rules(cluster.mutant.as_deref()).log_decoder()
    }

    fn obstacle(&self) -> Option<String> {
        let lost = "it lost its disk, and no ring change has restored its data yet";
        let unknown = "it does not respond until its disk is registered with the other nodes";
        let amnesiac = self.registration.amnesiac;
        (!self.identity.ready).then(|| if amnesiac { lost } else { unknown }.to_owned())
    }

    fn step(&mut self, event: Event<Self>, cx: &mut Cx) {
        match event {
            Event::Message { from, message } if self.nodes.contains(&from) && from != self.me => {
                self.receive(from, message, cx);
            }
            Event::Message { .. } => {}
            Event::Request { id, request } => self.request(id, request, cx),
            Event::Timer(Timer::Retry) => self.retry(cx),
            Event::Timer(Timer::Repair) => self.on_repair_timer(cx),
            Event::Timer(Timer::Change) => self.on_change_timer(cx),
            Event::Durable(_) => {}
        }
        self.finish_step(cx);
    }

    fn status(&self) -> Status {
        Status {
            node: self.me,
            role: if self.view.members.contains(&self.me) {
                Role::Follower
            } else {
                Role::Outsider
            },
            term: self.view.epoch,
            leader: None,
            committed: 0,
            applied: 0,
            // A change counts once it has ended.
            voters: self.view.agreed_members().to_vec(),
            learners: self
                .view
                .members
                .iter()
                .copied()
                .filter(|node| !self.view.agreed_members().contains(node))
                .collect(),
        }
    }

    fn led_term(&self) -> Option<u64> {
        None
    }

    fn promise(cluster: &Cluster) -> Promise {
        let settings = Settings::parse(&cluster.settings).unwrap_or_default();
        let rules = mutants::rules(cluster.mutant.as_deref());
        let meets = rules.intersect(settings.w, settings.r, settings.n) && !settings.sloppy;
        match settings.versions {
            Versioning::Counter if meets && settings.reads == ReadMode::Abd => Promise::Linearizable,
            Versioning::Counter | Versioning::Vector if meets => Promise::Regular,
            _ => Promise::Eventual,
        }
    }

    fn trace_checker(cluster: &Cluster) -> Option<Box<dyn CheckTrace<Trace>>> {
        Some(Box::new(invariants::TraceChecker::new(cluster)))
    }

    fn marks(&self) -> Marks {
        self.rules.marks()
    }

    fn may_vote(&self) -> bool {
        self.identity.ready
    }

    fn mutant_counts(&self) -> MutantCounts {
        self.rules.counts()
    }
}

impl Nwr {
    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        match message {
            Message::Ask { ticket, epoch, key } => self.on_ask(from, ticket, epoch, key, cx),
            Message::Answer {
                ticket,
                epoch,
                cell,
                known_to_all,
                forgotten,
            } => {
                self.record_tombstone_info(
                    from,
                    ticket,
                    newest_tag(&cell).filter(|_| known_to_all),
                    forgotten,
                );
                self.on_answer(from, ticket, epoch, cell, cx);
            }
            Message::Store {
                ticket,
                epoch,
                key,
                cell,
                chosen,
                hint_for,
            } => self.on_store(from, (ticket, epoch), key, (cell, chosen), hint_for, cx),
            Message::Stored {
                ticket,
                epoch,
                tag,
                hint_for,
            } => self.on_stored(from, (ticket, epoch), tag, hint_for, cx),
            Message::Refused { ticket, view } => self.on_refused(from, ticket, view, cx),
            Message::Hint { ticket, key, cell } => self.on_hint(from, ticket, key, cell, cx),
            Message::HintTaken { ticket } => self.on_hint_taken(from, ticket, cx),
            Message::Removed { key, tag } => self.on_removed(&key, tag),
            Message::Doubt { epoch, key, forgets } => self.on_doubt(from, epoch, key, forgets, cx),
            Message::Sure {
                epoch,
                key,
                forgets,
                cell,
            } => self.on_sure(from, (epoch, forgets), &key, cell, cx),
            Message::View(view) if view.epoch < self.view.epoch => {
                let mine = self.view.clone();
                self.send(from, Message::View(mine), cx);
            }
            Message::View(view) => self.on_view(view, cx),
            Message::Change { ticket, change } => self.on_change(from, ticket, change, cx),
            Message::Changed { ticket, refused } => self.on_changed(ticket, refused, cx),
            Message::Renew { disk } => self.on_renew(from, disk, cx),
            Message::Synced { epoch } => self.on_synced(from, epoch, cx),
            Message::Pull { epoch, after } => self.on_pull(from, epoch, after, cx),
            Message::Part {
                epoch,
                after,
                cells,
                last,
                forgotten,
            } => self.on_part(from, epoch, after, (cells, last, forgotten), cx),
            Message::Hello { disk, again } => self.on_hello(from, disk, again, cx),
            Message::Known { disk, first, view } => self.on_known(from, disk, first, view, cx),
            Message::Tree { epoch, at, hashes } => self.on_tree(from, epoch, at, &hashes, cx),
            Message::Leaf {
                epoch,
                leaf,
                cells,
                reply,
            } => self.on_leaf(from, epoch, leaf, (cells, reply), cx),
        }
    }

    /// Ends a step: delivers loopback messages that are ready, arms timers, and takes a snapshot if one is due.
    fn finish_step(&mut self, cx: &mut Cx) {
        while let Some(message) = self.loopback.pop_ready(cx) {
            self.receive(self.me, message, cx);
        }
        if !self.operations.is_empty() {
            cx.ensure_armed(Timer::Retry, self.settings.retry);
        }
        if self.has_change() {
            cx.ensure_armed(Timer::Change, CHANGE_EVERY);
        }
        if self.settings.snapshot_every > 0 && self.records >= self.settings.snapshot_every {
            self.take_snapshot(cx);
        }
    }

    /// Sends a message once everything written so far is durable, to itself as well.
    fn send(&mut self, to: NodeId, message: Message, cx: &mut Cx) {
        self.loopback.send(to, message, cx);
    }

    /// Sends a message without waiting for an fsync, to any node including this one. Never use it for a view: if a
    /// crash lost that view, the steward would reuse its epoch for another.
    fn send_now(&mut self, to: NodeId, message: Message, cx: &mut Cx) {
        self.loopback.send_now(to, message, cx);
    }

    fn append(&mut self, record: Record, cx: &mut Cx) -> Lsn {
        self.records += 1;
        cx.append(record)
    }

    fn others(&self) -> impl Iterator<Item = NodeId> + use<> {
        let (nodes, me) = (Arc::clone(&self.nodes), self.me);
        (0..nodes.len())
            .map(move |place| nodes[place])
            .filter(move |node| *node != me)
    }

    fn next_ticket(&mut self) -> Ticket {
        self.tickets = self.tickets.wrapping_add(1).max(1);
        self.tickets
    }

    /// Its view of the ring.
    pub fn view(&self) -> &RingView {
        &self.view
    }

    /// Whether it is ready to respond as a replica.
    pub fn is_ready(&self) -> bool {
        self.identity.ready
    }

    /// All entries, by key.
    pub fn cells(&self) -> impl Iterator<Item = (&Arc<str>, &types::Cell)> {
        self.cells.iter().map(|(key, held)| (key, &held.cell))
    }

    /// The replicas of a key under its view, by its own ring.
    pub fn replicas(&self, key: &str) -> Vec<NodeId> {
        self.ring.replicas(key, self.settings.n, &self.rules)
    }

    /// How many hints it keeps for others.
    pub fn count_hints(&self) -> usize {
        self.hints.len()
    }
}

/// The retry interval during a ring change.
const CHANGE_EVERY: Duration = Duration::from_millis(60);
