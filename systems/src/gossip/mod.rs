//! Gossip: an eventually consistent store without a leader or quorums (Demers et al., Epidemic algorithms for
//! replicated database maintenance, PODC 1987).
//!
//! Every node stores every key and serves reads and writes locally. A write gets a version greater than any that its
//! node has seen. A merge keeps the greater version, so the order and number of deliveries do not matter.
//!
//! - **Rumour mongering** (`rumours.rs`) spreads updates quickly. Each round, a node sends an update to random peers,
//!   until enough of them reply that they already have it. Some nodes may be missed.
//! - **Anti-entropy** (`compare.rs`) repairs the rest. Periodically a node compares all its entries with a random peer,
//!   by push, pull or both.
//! - **Tombstones** are versions too, and are kept for a long time. Otherwise a node that missed a delete would bring
//!   the old value back.
//!
//! Nodes also gossip the membership (`members.rs`) and detect failures, either by majority reports (`majority.rs`) or
//! by SWIM (`swim.rs`). Clients can read a node's membership list under the key `_members`.
//!
//! The checker's `convergence` module checks the final reads, and its `detection` module checks the membership lists
//! against the actual outages. [`crate::Replica::observation`] selects the steps that the report
//! plots (`gossip.json`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;

use crate::api::{Command, Failure, Reply, Request, Response, Tag, Value};
use crate::invariants::CheckTrace;
use crate::marks::Marks;
use crate::observation::{Health, Observation};
use crate::replica::{
    Cluster, ConfigError, Context, Durable, Event, MutantCounts, NodeId, Promise, Replica, RequestId, Role,
    Status,
};
use crate::vec_map::VecMap;

mod compare;
mod detect;
pub mod invariants;
mod majority;
mod marks;
pub mod members;
pub mod mutants;
mod recovery;
pub mod rules;
mod rumours;
pub mod settings;
mod swim;
pub mod types;

pub use marks::MARKS;
pub use mutants::MUTANTS;
pub use settings::{SETTINGS, Settings};
pub use types::{Entry, Message, Record, Timer, Trace};

use detect::Suspicion;
use marks::Place;
use members::{PendingMeet, Roster};
use rules::Rules;
use rumours::Rumour;
use swim::Swim;
use types::{KeyRange, Versions};

type Cx = Context<Gossip>;

/// The read-only key of the members' list.
const MEMBERS_KEY: &str = "_members";

/// The read-only key of the slot's owner.
const OWNER_KEY: &str = "_owner";

/// A node's stored state of a key.
#[derive(Clone, Debug)]
pub(crate) struct StoredEntry {
    entry: Entry,
    /// When the entry was stored here.
    since: Duration,
    /// Whether this node has finished spreading it as a rumour.
    cooled: bool,
}

/// One node of the store.
#[derive(Clone, Debug)]
pub struct Gossip {
    me: NodeId,
    roster: Roster,
    roster_hash: u64,
    /// The other members, sorted.
    others: Vec<NodeId>,
    /// By nonce.
    meetings: VecMap<u64, PendingMeet>,
    settings: Arc<Settings>,
    rules: Rules,
    /// A random incarnation ID, which keeps versions unique across restarts.
    life: u32,
    /// The Lamport clock: the greatest version counter seen (Lamport, 1978).
    clock: u64,
    entries: BTreeMap<Arc<str>, StoredEntry>,
    rumours: BTreeMap<Arc<str>, Rumour>,
    spreading: bool,
    /// Members that have not been sent rumours in this pass.
    next_rumour_peers: Vec<NodeId>,
    /// The digest that was sent last; empty before the first.
    digest: Vec<(KeyRange, Versions)>,
    digest_is_stale: bool,
    /// Periods of the failure detector since the start.
    period: u64,
    /// The node time-out, in periods.
    timeout: u64,
    doubts: VecMap<NodeId, Suspicion>,
    /// The round-robin cursor for pinging the members in `doubts`.
    next_doubt: NodeId,
    /// The period of each node's last pong, by node number.
    last_pongs: Vec<u64>,
    swim: Swim,
    /// Records since the last snapshot.
    records: u64,
}

impl Replica for Gossip {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Trace = Trace;

    const NAME: &'static str = "gossip";
    const FIFO: bool = false;
    const LEADERLESS: bool = true;

    fn validate(cluster: &Cluster) -> Result<(), ConfigError> {
        Settings::parse(&cluster.settings)?;
        mutants::find(cluster.mutant.as_deref())?;
        Ok(())
    }

    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        Gossip::start(cluster, me, durable, cx)
    }

    fn step(&mut self, event: Event<Self>, cx: &mut Cx) {
        match event {
            Event::Message { from, message } => self.receive(from, message, cx),
            Event::Durable(lsn) => self.swim.unsynced = self.swim.unsynced.filter(|at| *at > lsn),
            Event::Request { id, request } => self.request(id, request, cx),
            Event::Timer(Timer::Spread) => self.spread_rumours(cx),
            Event::Timer(Timer::Compare) => self.compare(cx),
            Event::Timer(Timer::Ping) => self.begin_period(cx),
            Event::Timer(Timer::Indirect) => self.probe_indirectly(cx),
        }
        if !self.spreading && !self.rumours.is_empty() && !self.others.is_empty() {
            self.spreading = true;
            cx.arm(Timer::Spread, self.settings.round);
        }
        if self.settings.snapshot_every > 0 && self.records >= self.settings.snapshot_every {
            self.take_snapshot(cx);
        }
    }

    fn status(&self) -> Status {
        Status {
            node: self.me,
            role: if self.roster.is_member(self.me) {
                Role::Follower
            } else {
                Role::Outsider
            },
            term: self.roster.version(),
            leader: None,
            committed: 0,
            applied: 0,
            voters: self.roster.members().collect(),
            learners: Vec::new(),
        }
    }

    fn led_term(&self) -> Option<u64> {
        None
    }

    fn mutant_counts(&self) -> MutantCounts {
        self.rules.counts()
    }

    fn promise(_: &Cluster) -> Promise {
        Promise::Eventual
    }

    fn agrees_within(cluster: &Cluster) -> Option<Duration> {
        let settings = Settings::parse(&cluster.settings).unwrap_or_default();
        settings.agrees_within(cluster.nodes.len())
    }

    fn observation(trace: &Trace) -> Option<Observation> {
        Some(match trace {
            Trace::Held { key, tag, .. } => Observation::Holds(Arc::clone(key), *tag),
            Trace::Recovered { .. } => Observation::Started,
            Trace::Suspected { peer } => Observation::Believes(*peer, Health::Suspected),
            Trace::Believed { peer } => Observation::Believes(*peer, Health::Failed),
            Trace::TakenBack { peer } => Observation::Believes(*peer, Health::Alive),
            _ => return None,
        })
    }

    fn trace_checker(cluster: &Cluster) -> Option<Box<dyn CheckTrace<Trace>>> {
        Some(Box::new(invariants::TraceChecker::new(cluster)))
    }

    fn marks(&self) -> Marks {
        self.rules.marks()
    }
}

impl Gossip {
    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        // Forgotten nodes also exchange rosters, so that they learn of their removal and can rejoin.
        let known = self.roster.get(from).is_some();
        if let Message::Ping { roster, .. } | Message::Probe { roster, .. } = &message
            && self.rules.trusts(known)
        {
            self.compare_roster(from, *roster, cx);
        }
        let trusted = match message {
            Message::Meet { .. } | Message::Met { .. } => true,
            Message::Members { .. } => known,
            _ => self.roster.is_member(from),
        };
        if !self.rules.trusts(trusted) {
            return;
        }
        match message {
            Message::Rumours { entries } => self.on_rumours(from, entries, cx),
            Message::Heard { rumours } => self.on_heard(rumours, cx),
            Message::Digest { span, known, pull } => self.on_digest(from, &span, &known, pull, cx),
            Message::Newer { entries, wanted } => {
                self.merge_entries(from, entries, cx);
                self.on_wanted(from, wanted, cx);
            }
            Message::Entries { entries } => self.merge_entries(from, entries, cx),
            Message::Meet { nonce, roster } => self.on_meet(from, nonce, &roster, cx),
            Message::Met {
                nonce,
                admitted,
                roster,
            } => self.on_met(nonce, admitted, &roster, cx),
            Message::Members { roster, pull } => self.on_members(from, &roster, pull, cx),
            Message::Ping { about, .. } => self.on_ping(from, about, cx),
            Message::Pong { about } => self.on_pong(from, about, cx),
            Message::Failed { node } if self.is_peer(node) => self.set_health(node, Health::Failed, cx),
            Message::Failed { .. } => {}
            Message::Probe {
                nonce,
                origin,
                updates,
                ..
            } => {
                updates.into_iter().for_each(|one| self.take_update(one, cx));
                self.send_ack(from, nonce, origin, cx);
            }
            Message::ProbeFor { nonce, target } => self.send_probe(target, nonce, Some(from), cx),
            Message::Ack {
                nonce,
                origin,
                updates,
            } => {
                updates.into_iter().for_each(|one| self.take_update(one, cx));
                self.on_ack(nonce, origin, cx);
            }
        }
    }

    fn request(&mut self, id: RequestId, request: Request, cx: &mut Cx) {
        let unversioned = |value| Ok(Reply { value, version: 0 });
        let result = match request.command {
            Command::Reconfigure(change) => return self.reconfigure(id, change, cx),
            _ if !self.roster.is_member(self.me) => Err(Failure::Unavailable {
                leader: None,
                reason: "this node is not a member".to_owned(),
            }),
            Command::Read { key } => match &*key {
                MEMBERS_KEY => unversioned(self.list_members()),
                OWNER_KEY => unversioned(Value::Int(self.roster.owner.node.0.into())),
                _ => Ok(self.read(&key)),
            },
            Command::Write { key, .. } | Command::Delete { key }
                if [MEMBERS_KEY, OWNER_KEY].contains(&&*key) =>
            {
                invalid(&format!("{key} is read-only"))
            }
            Command::Write { key, value } => Ok(self.write(key, value, cx)),
            Command::Delete { key } => Ok(self.write(key, Value::Nil, cx)),
            Command::Cas { key, expected, new } if self.rules.compares_locally() => match self.read(&key) {
                found if found.value == expected => Ok(self.write(key, new, cx)),
                Reply {
                    value: observed,
                    version,
                } => Err(Failure::Precondition { observed, version }),
            },
            Command::Cas { .. } => invalid("comparing and setting needs consensus, not gossip"),
            Command::Txn(_) => invalid("a store that gossips has no transactions"),
            Command::Transfer { .. } => invalid("there is no leader"),
        };
        cx.reply(id, self.build_response(result));
    }

    fn build_response(&self, result: Result<Reply, Failure>) -> Response {
        Response {
            node: self.me,
            term: 0,
            position: 0,
            result,
            quorum: None,
        }
    }

    fn read(&self, key: &str) -> Reply {
        match self.entries.get(key) {
            Some(held) => Reply {
                value: held.entry.value.clone(),
                version: held.entry.tag.counter,
            },
            None => Reply::default(),
        }
    }

    /// Gives a client's value a version, and makes it a rumour.
    fn write(&mut self, key: Arc<str>, value: Value, cx: &mut Cx) -> Reply {
        let held = self.tag(&key).map(|tag| tag.counter);
        let tag = Tag {
            counter: self.rules.counter(self.clock, held),
            node: self.me,
            life: self.life,
        };
        let entry = Entry::new(&key, tag, value);
        self.store_entry(&key, entry, None, cx);
        self.begin_rumour(&key, tag, None);
        Reply {
            value: Value::Nil,
            version: tag.counter,
        }
    }

    /// Stores and logs an entry unconditionally.
    fn store_entry(&mut self, key: &Arc<str>, entry: Entry, from: Option<NodeId>, cx: &mut Cx) {
        self.clock = self.clock.max(entry.tag.counter);
        self.digest_is_stale = true;
        self.records += 1;
        let at = cx.append(Record::Entry {
            key: Arc::clone(key),
            entry: entry.clone(),
        });
        cx.trace(Trace::Held {
            at,
            key: Arc::clone(key),
            tag: entry.tag,
            value: entry.digest(),
            removes: entry.value == Value::Nil,
            from,
        });
        let removed = entry.value == Value::Nil;
        let held = StoredEntry {
            entry,
            since: cx.now,
            cooled: false,
        };
        self.entries.insert(Arc::clone(key), held);
        if removed && !self.rules.remembers_removals() {
            self.forget(key, cx);
        }
    }

    /// Stores a peer's entry if it is newer. Returns whether it was stored.
    fn merge_entry(&mut self, from: NodeId, key: &Arc<str>, mut entry: Entry, cx: &mut Cx) -> bool {
        if self.settings.bit_flips_ppm > 0 && cx.rng.random_ratio(self.settings.bit_flips_ppm, 1_000_000) {
            let bit = cx.rng.random_range(0..32);
            match &mut entry.value {
                Value::Int(number) => *number ^= 1 << bit,
                _ => entry.tag.counter ^= 1 << bit,
            }
        }
        let (tag, mine) = (entry.tag, self.tag(key));
        if mine == Some(tag) {
            return false;
        }
        if !self.rules.accepts(entry.is_intact(key)) {
            self.rules.reach(Place::Corrupt as u8);
            return false;
        }
        if mine.is_some_and(|mine| mine.counter == tag.counter) {
            self.rules.reach(Place::TieBroken as u8);
        }
        let newer = self.rules.takes(tag, mine);
        if newer {
            self.store_entry(key, entry, Some(from), cx);
        } else if let Some(held) = mine {
            self.rules.reach(Place::OlderIgnored as u8);
            cx.trace(Trace::Ignored {
                key: Arc::clone(key),
                tag,
                held,
            });
        }
        newer
    }

    fn merge_entries(&mut self, from: NodeId, entries: Vec<(Arc<str>, Entry)>, cx: &mut Cx) {
        for (key, entry) in entries {
            if self.merge_entry(from, &key, entry, cx) {
                self.rules.reach(Place::Mended as u8);
                // Any rumour about this key concerns an older version.
                self.rumours.remove(&key);
            }
        }
    }

    /// Purges the tombstones whose retention has expired.
    fn purge_tombstones(&mut self, cx: &mut Cx) {
        let (now, retention) = (cx.now, self.settings.retention);
        let over = |held: &StoredEntry| {
            let age = now.saturating_sub(held.since);
            held.entry.value == Value::Nil && !self.rules.keeps_removal(age, retention)
        };
        let old = self.entries.iter().filter(|(_, held)| over(held));
        let old: Vec<Arc<str>> = old.map(|(key, _)| Arc::clone(key)).collect();
        for key in old {
            self.rules.reach(Place::Forgotten as u8);
            self.forget(&key, cx);
        }
    }

    fn forget(&mut self, key: &Arc<str>, cx: &mut Cx) {
        if let Some(held) = self.entries.remove(key) {
            self.digest_is_stale = true;
            self.records += 1;
            cx.append(Record::Forgotten(Arc::clone(key)));
            cx.trace(Trace::Forgot {
                key: Arc::clone(key),
                tag: held.entry.tag,
            });
            self.rumours.remove(key);
        }
    }

    fn tag(&self, key: &str) -> Option<Tag> {
        self.entries.get(key).map(|held| held.entry.tag)
    }

    /// Chooses up to `count` distinct peers at random.
    fn sample_peers(&self, count: usize, cx: &mut Cx) -> Vec<NodeId> {
        let count = count.min(self.others.len());
        let mut drawn = Vec::with_capacity(count);
        // Floyd's sampling: its cost does not depend on the size of the cluster.
        for last in self.others.len() - count..self.others.len() {
            let peer = self.others[self.rules.peer(cx.rng.random_range(0..=last), last + 1)];
            match drawn.iter().position(|other| *other == peer) {
                Some(at) => drawn.insert(at + 1, self.others[last]),
                None => drawn.insert(0, peer),
            }
        }
        drawn
    }

    /// All entries, by key.
    pub fn entries(&self) -> impl Iterator<Item = (&Arc<str>, &Entry)> {
        self.entries.iter().map(|(key, held)| (key, &held.entry))
    }

    /// The entry of a key.
    pub fn entry(&self, key: &str) -> Option<&Entry> {
        self.entries.get(key).map(|held| &held.entry)
    }
}

/// Takes a random node out of `left`, which is refilled from `all` once everybody has had a turn.
fn choose_unvisited(left: &mut Vec<NodeId>, all: &[NodeId], cx: &mut Cx) -> Option<NodeId> {
    if left.is_empty() {
        left.extend_from_slice(all);
    }
    (!left.is_empty()).then(|| left.swap_remove(cx.rng.random_range(0..left.len())))
}

fn invalid(reason: &str) -> Result<Reply, Failure> {
    Err(Failure::Invalid {
        reason: reason.to_owned(),
    })
}
