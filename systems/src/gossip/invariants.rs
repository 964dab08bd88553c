//! The invariants, checked after every step of every node. The store itself does not use this module.
//!
//! | id | invariant |
//! |---|---|
//! | G-I1 | a node's version of a key never decreases, unless the key is purged or lost |
//! | G-I2 | a version has the same value on every node, and was issued by the node that it names |
//! | G-I3 | a merge keeps the greater of two versions |
//! | G-I4 | a node that declares a member failed suspects it, and has recent reports from a majority of all members |
//! | G-I5 | each of those reporters did suspect the member |
//! | G-I6 | only a node itself raises its incarnation, and never to one that others already know |
//! | G-I7 | a round sends at most `fanout` messages; a rumour ends when enough peers already knew it |
//! | G-I8 | an exchange is complete: the digest is current, and all requested entries are sent |
//! | G-I9 | members are added only by MEET, forgotten nodes stay out, and only gossip from members is accepted |
//! | C-CONV | eventually all nodes have the same keys and roster, and nothing older than a version that was durable anywhere |
//! | C-FD | suspicions and failures are propagated; eventually no running node is considered dead |
//!
//! [`TraceChecker`] checks the invariants that need only traces, so it also works for real processes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rustc_hash::FxHashMap;

use super::members::Admission;
use super::types::Trace;
use super::{Gossip, Settings};
use crate::api::{Tag, Value};
use crate::invariants::{self, CheckTrace, InvariantViolation};
use crate::observation::Health;
use crate::replica::{Cluster, Lsn, NodeId};
use crate::skeleton::Unsynced;
use crate::vec_map::VecMap;

const MONOTONE: (&str, &str) = ("G-I1", "versions never decrease");
const ONE_VALUE: (&str, &str) = ("G-I2", "a version has one value");
const JOIN: (&str, &str) = ("G-I3", "a merge keeps the greater version");
const MAJORITY: (&str, &str) = ("G-I4", "a majority declares a node dead");
const REPORTS: (&str, &str) = ("G-I5", "reports come from suspicions");
const INCARNATIONS: (&str, &str) = ("G-I6", "only its owner raises an incarnation");
const RUMOURS: (&str, &str) = ("G-I7", "rumours respect fan-out and counter");
const ANSWERED: (&str, &str) = ("G-I8", "exchanges are complete");
const MEMBERS: (&str, &str) = ("G-I9", "members come from MEETs");
const NOTHING_LOST: (&str, &str) = ("C-CONV", "nothing is lost, and nothing comes back");
const CONVERGENCE: (&str, &str) = ("C-CONV", "convergence");
const DETECTION: (&str, &str) = ("C-FD", "failure detection");

/// Checks the invariants that need only traces.
#[derive(Clone, Debug, Default)]
pub struct TraceChecker {
    settings: Settings,
    /// For each node, the roster entries that changed since it started.
    listed: VecMap<NodeId, VecMap<NodeId, Admission>>,
    /// The value of each version, as a hash.
    values: FxHashMap<(Arc<str>, Tag), u64>,
    /// Every version seen, and whether the client write that issued it has been seen too.
    given: FxHashMap<(Arc<str>, Tag), bool>,
    held: VecMap<NodeId, FxHashMap<Arc<str>, Tag>>,
}

impl TraceChecker {
    /// Creates the checker for a cluster that has not started.
    pub fn new(cluster: &Cluster) -> Self {
        TraceChecker {
            settings: Settings::parse(&cluster.settings).unwrap_or_default(),
            ..TraceChecker::default()
        }
    }
}

impl CheckTrace<Trace> for TraceChecker {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        let broken = |name, what: String| Err(InvariantViolation::new(name, node, what));
        match trace {
            // Unsynced writes may have been lost.
            Trace::Recovered { .. } => {
                self.held.remove(&node);
                self.listed.remove(&node);
            }
            Trace::Listed { peer, admission } => {
                let before = self.listed.entry(node).or_default().insert(*peer, *admission);
                if before > Some(*admission) {
                    return broken(
                        MEMBERS,
                        format!("it had forgotten {peer}, but accepted an older record of it"),
                    );
                }
            }
            Trace::Ignored { key, tag, held } if held < tag => {
                return broken(JOIN, format!("it received {} of {key}, but kept {}", tag, held));
            }
            Trace::Spread { messages } if *messages > self.settings.fanout as u64 => {
                return broken(RUMOURS, format!("it sent {messages} messages in one round"));
            }
            Trace::Reported { suspects, named } if named < suspects => {
                return broken(
                    DETECTION,
                    format!("it suspects {suspects} members, but reported {named}"),
                );
            }
            Trace::Failed {
                peer, members, told, ..
            } if told + 2 < *members => {
                return broken(
                    DETECTION,
                    format!("it declared {peer} dead, but notified only {told} of {members} members"),
                );
            }
            Trace::Forgot { key, .. } => {
                if let Some(held) = self.held.get_mut(&node) {
                    held.remove(key);
                }
            }
            Trace::Held {
                key,
                tag,
                value,
                from,
                ..
            } => {
                let held = self.held.entry(node).or_default();
                let before = held.insert(Arc::clone(key), *tag);
                if let Some(before) = before.filter(|before| before >= tag) {
                    let what = format!("it had {} of {key}, but now has {}", before, tag);
                    return broken(MONOTONE, what);
                }
                let version = (Arc::clone(key), *tag);
                let known = *self.values.entry(version.clone()).or_insert(*value);
                if known != *value {
                    let what = format!("{} of {key} has a different value on another node", tag);
                    return broken(ONE_VALUE, what);
                }
                if from.is_none() {
                    self.given.insert(version, true);
                } else {
                    self.given.entry(version).or_insert(false);
                }
            }
            Trace::Asked { peer, wanted, sent } if sent < wanted => {
                let what = format!("{peer} requested {wanted} keys that are newer here, but was sent {sent}");
                return broken(ANSWERED, what);
            }
            Trace::Cooled { key, knew, .. } if *knew < self.settings.enough => {
                let enough = self.settings.enough;
                let what = format!(
                    "it stopped spreading {key} after {knew} peers already knew it, instead of {enough}"
                );
                return broken(RUMOURS, what);
            }
            Trace::Failed {
                peer,
                suspected,
                reporters,
                members,
                ..
            } if !suspected || (reporters.len() as u64) <= members / 2 => {
                let hears = if *suspected { "cannot reach" } else { "hears" };
                let what = format!(
                    "it declared {peer} dead, which it {hears}, with {} of {members} members",
                    reporters.len()
                );
                return broken(MAJORITY, what);
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), InvariantViolation> {
        let invented = self
            .given
            .iter()
            .filter(|(_, given)| !**given)
            .map(|(version, _)| version);
        match invented.min() {
            None => Ok(()),
            Some((key, tag)) => {
                let what = format!("no node issued {} of {key}", tag);
                Err(InvariantViolation::new(ONE_VALUE, tag.node, what))
            }
        }
    }
}

/// A client's write: the key, the version, and whether it removes the key.
type Written = (Arc<str>, Tag, bool);

/// The versions in a node's log: G-I1 across restarts, where anti-entropy would soon hide a loss.
#[derive(Clone, Debug, Default)]
struct LoggedVersions {
    unsynced: Unsynced<(Arc<str>, Tag)>,
    durable: BTreeMap<Arc<str>, Tag>,
}

impl LoggedVersions {
    fn check(&mut self, node: NodeId, replica: &Gossip, trace: &Trace, durable: Lsn) -> Result<(), String> {
        self.durable
            .extend(std::iter::from_fn(|| self.unsynced.pop_durable(node, durable)));
        match trace {
            Trace::Held { at, key, tag, .. } => self.unsynced.push(node, *at, (Arc::clone(key), *tag)),
            Trace::Forgot { key, .. } => {
                self.durable.remove(key);
                self.unsynced.retain(node, |(other, _)| other != key);
            }
            Trace::Recovered { .. } => {
                self.unsynced.forget(node);
                for (key, tag) in &self.durable {
                    if replica.entry(key).is_none_or(|entry| entry.tag < *tag) {
                        return Err(format!("it started without {} of {key}, which was durable", tag));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Checks a cluster's invariants.
#[derive(Clone, Debug)]
pub struct Invariants {
    nodes: usize,
    /// Every (observer, member) pair for which there has been a suspicion.
    doubted: BTreeSet<(NodeId, NodeId)>,
    /// The highest incarnation that each node gave itself.
    incarnations: VecMap<NodeId, u32>,
    /// The highest incarnation of each node that others have learned.
    learned: VecMap<NodeId, u32>,
    /// The highest admission number that each node gave itself.
    admissions: VecMap<NodeId, u32>,
    facts: TraceChecker,
    logs: VecMap<NodeId, LoggedVersions>,
    /// Client writes that are not yet known to be durable, in order.
    written: Unsynced<Written>,
    /// The newest version of each key that was durable at the node where it was written, and whether it removes the key.
    durable: BTreeMap<Arc<str>, (Tag, bool)>,
}

impl Invariants {
    /// Creates the checker for a cluster that has not started.
    pub fn new(cluster: &Cluster) -> Self {
        Invariants {
            doubted: BTreeSet::new(),
            incarnations: VecMap::new(),
            learned: VecMap::new(),
            admissions: VecMap::new(),
            nodes: cluster.nodes.len(),
            facts: TraceChecker::new(cluster),
            logs: VecMap::new(),
            written: Unsynced::default(),
            durable: BTreeMap::new(),
        }
    }

    /// Checks the invariants that need a node's state, or the order of steps across nodes.
    fn check_step(
        &mut self,
        node: NodeId,
        replica: &Gossip,
        trace: &Trace,
    ) -> Result<(), InvariantViolation> {
        let broken = |name, what: String| Err(InvariantViolation::new(name, node, what));
        let raise = |highest: &mut VecMap<NodeId, u32>, node, to: u32| {
            let highest = highest.entry(node).or_default();
            *highest = to.max(*highest);
        };
        match trace {
            Trace::Held {
                key,
                from: Some(from),
                ..
            } if !replica.roster.is_member(*from) => {
                return broken(
                    MEMBERS,
                    format!("it accepted {key} from {from}, which is not a member"),
                );
            }
            Trace::Listed { peer, admission } if *peer == node => {
                raise(&mut self.admissions, node, admission.number)
            }
            Trace::Listed { peer, admission }
                if admission.number > *self.admissions.get(peer).unwrap_or(&0) =>
            {
                return broken(MEMBERS, format!("it lists {peer} by a MEET that never happened"));
            }
            Trace::Compared => {
                let sent = replica.digest.iter().flat_map(|(_, known)| known.iter());
                if !sent
                    .map(|(_, tag)| *tag)
                    .eq(replica.entries().map(|(_, entry)| entry.tag))
                {
                    return broken(ANSWERED, "its digest does not match its entries".to_owned());
                }
            }
            Trace::Suspected { peer } | Trace::Believed { peer } => drop(self.doubted.insert((node, *peer))),
            Trace::Failed { peer, reporters, .. } => {
                if let Some(by) = reporters.iter().find(|by| !self.doubted.contains(&(**by, *peer))) {
                    return broken(REPORTS, format!("it counted {by}, which never suspected {peer}"));
                }
            }
            Trace::Incarnated { incarnation } => {
                if let Some(known) = self.learned.get(&node).filter(|known| *known >= incarnation) {
                    return broken(
                        INCARNATIONS,
                        format!("it chose incarnation {incarnation}, but other nodes already know {known}"),
                    );
                }
                raise(&mut self.incarnations, node, *incarnation);
            }
            Trace::Learned { peer, incarnation } => {
                if self.incarnations.get(peer) < Some(incarnation) {
                    return broken(
                        INCARNATIONS,
                        format!("{peer} never had incarnation {incarnation}"),
                    );
                }
                raise(&mut self.learned, *peer, *incarnation);
            }
            _ => {}
        }
        Ok(())
    }
}

/// Checks that all nodes have the same roster and consider no member failed.
fn check_rosters(nodes: &VecMap<NodeId, &Gossip>) -> Result<(), InvariantViolation> {
    for ((node, replica), (next, other)) in nodes.iter().zip(nodes.iter().cycle().skip(1)) {
        let (mine, theirs) = (&replica.roster, &other.roster);
        let failed = replica
            .doubts
            .iter()
            .find(|(_, doubt)| doubt.health == Health::Failed);
        let (name, what) = if mine.admissions != theirs.admissions {
            (
                CONVERGENCE,
                format!("its membership list differs from that of {next}"),
            )
        } else if let Some((failed, _)) = failed {
            (DETECTION, format!("it considers the running node {failed} dead"))
        } else if mine.owner != theirs.owner {
            let (mine, theirs) = (mine.owner.node, theirs.owner.node);
            (
                CONVERGENCE,
                format!("the owner is {mine} here and {theirs} at {next}"),
            )
        } else {
            continue;
        };
        return Err(InvariantViolation::new(name, *node, what));
    }
    Ok(())
}

impl invariants::Invariants<Gossip> for Invariants {
    fn observe(
        &mut self,
        node: NodeId,
        replica: &Gossip,
        traces: &[Trace],
        durable: Lsn,
    ) -> Result<(), InvariantViolation> {
        for trace in traces {
            self.facts.observe(node, trace)?;
            self.check_step(node, replica, trace)?;
            let logged = self
                .logs
                .entry(node)
                .or_default()
                .check(node, replica, trace, durable);
            logged.map_err(|what| InvariantViolation::new(MONOTONE, node, what))?;
        }
        while let Some((key, tag, removes)) = self.written.pop_durable(node, durable) {
            let known = self.durable.entry(key).or_insert((tag, removes));
            *known = (*known).max((tag, removes));
        }
        for trace in traces {
            if let Trace::Held {
                at,
                key,
                tag,
                removes,
                from: None,
                ..
            } = trace
            {
                self.written.push(node, *at, (Arc::clone(key), *tag, *removes));
            }
        }
        Ok(())
    }

    fn on_stopped(&mut self, node: NodeId) {
        self.written.forget(node);
    }

    // The node's own writes may not have reached any other node.
    fn on_wiped(&mut self, node: NodeId) {
        self.logs.remove(&node);
        self.durable.retain(|_, (tag, _)| tag.node != node);
    }

    fn check_all(&mut self, _: &VecMap<NodeId, &Gossip>) -> Result<(), InvariantViolation> {
        self.facts.finish()
    }

    fn rests_within(&self) -> Option<Duration> {
        // Long enough for the last stray copy of a FAIL to arrive, and to be undone.
        Some(self.facts.settings.agrees_within(self.nodes)? * 2 + Duration::from_secs(10))
    }

    fn check_at_rest(&mut self, nodes: &VecMap<NodeId, &Gossip>) -> Result<(), InvariantViolation> {
        // A non-member does not gossip, so convergence is not required.
        if nodes
            .iter()
            .any(|(node, replica)| !replica.roster.is_member(*node))
        {
            return Ok(());
        }
        check_rosters(nodes)?;
        for (key, (tag, removes)) in &self.durable {
            for (node, replica) in nodes {
                let held = replica.entry(key).map(|entry| entry.tag);
                if held >= Some(*tag) || (held.is_none() && *removes) {
                    continue;
                }
                let held = held.map_or("nothing".to_owned(), |tag| tag.to_string());
                let what = if *removes {
                    format!("{key} was deleted by {}, but it has {held}", tag)
                } else {
                    format!("{} of {key} was written, but it has {held}", tag)
                };
                return Err(InvariantViolation::new(NOTHING_LOST, *node, what));
            }
        }
        let Some((first, one)) = nodes.first_key_value() else {
            return Ok(());
        };
        for (node, other) in nodes {
            for (here, there, at) in [(one, other, node), (other, one, first)] {
                // Nodes purge a tombstone at different times.
                let differs = here.entries().find(|(key, entry)| match there.entry(key) {
                    Some(other) => other != *entry,
                    None => entry.value != Value::Nil,
                });
                if let Some((key, entry)) = differs {
                    let held = there
                        .entry(key)
                        .map_or("nothing".to_owned(), |entry| entry.tag.to_string());
                    let what = format!("it has {held} of {key}, but another node has {}", entry.tag);
                    return Err(InvariantViolation::new(CONVERGENCE, *at, what));
                }
            }
        }
        Ok(())
    }
}
