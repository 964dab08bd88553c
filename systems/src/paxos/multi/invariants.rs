//! The invariants in addition to those of both Paxos variants ([`crate::paxos::ledger`]): replicas execute the same
//! decrees in the same order, there is at most one lease, only slots covered by a snapshot are trimmed, requests take
//! effect at most once, and reads see all acknowledged writes.
//!
//! [`Invariants`] observes a cluster from outside, across restarts. A promise or vote counts once it is durable.
//! [`TraceChecker`] checks the invariants that need only traces, so it also works for real processes.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::Paxos;
use super::config::{Config, Configs};
use super::settings::Settings;
use super::types::{Slot, Trace};
use crate::api::Session;
use crate::invariants::{self, CheckTrace, InvariantViolation};
use crate::paxos::Ballot;
use crate::paxos::ledger::{ACCEPTORS, AGREEMENT, Broken, LEARNED, Ledger, ONE_VALUE, VALIDITY, is_majority};
use crate::replica::{Cluster, Lsn, NodeId, RequestId};
use crate::skeleton::Unsynced;
use crate::vec_map::VecMap;

/// P-I6 for whole replicas: a gap-free prefix of the same decrees, and so equal states (PMMC §2).
const EXECUTION: (&str, &str) = ("P-I6", "equal executions");
/// P-I7: no other node becomes leader during a lease (Paxos Made Live §5.2).
const LEASE: (&str, &str) = ("P-I7", "one lease");
/// P-I8: only slots that a snapshot covers are trimmed, and acceptors report them as trimmed.
const TRIMMING: (&str, &str) = ("P-I8", "trimming");
/// P-I10: a request takes effect once (PMMC §2.1).
const ONCE: (&str, &str) = ("P-I10", "at most once");
/// P-I11: a read sees every write that was acknowledged before it was invoked.
const READS: (&str, &str) = ("P-I11", "linearizable reads");

/// P-I12: membership changes happen one at a time, each based on the active configuration (PMMC §4.4).
const MEMBERS: (&str, &str) = ("P-I12", "one membership change at a time");

/// The replicas' executions, by their traces.
#[derive(Clone, Debug, Default)]
struct Executions {
    decrees: BTreeMap<Slot, u64>,
    states: FxHashMap<Slot, u64>,
    effects: FxHashMap<Session, Slot>,
    executed: VecMap<NodeId, Slot>,
}

impl Executions {
    fn check_trace(&mut self, node: NodeId, trace: &Trace) -> Result<(), Broken> {
        match trace {
            Trace::Executed {
                slot,
                value,
                hash,
                effect,
            } => {
                let before = self.executed.insert(node, *slot).unwrap_or(0);
                if *slot != before + 1 {
                    return Err((EXECUTION, format!("it executed slot {slot} right after {before}")));
                }
                if *self.decrees.entry(*slot).or_insert(*value) != *value {
                    return Err((
                        EXECUTION,
                        format!("two different decrees were executed in slot {slot}"),
                    ));
                }
                if let Some(session) = effect {
                    let first = *self.effects.entry(*session).or_insert(*slot);
                    if first != *slot {
                        let Session { client, sequence } = session;
                        let what = format!(
                            "request {sequence} of client {client} took effect in slots {first} and {slot}"
                        );
                        return Err((ONCE, what));
                    }
                }
                self.state(*slot, *hash)
            }
            Trace::SnapshotTaken { last, hash, .. } => self.state(*last, *hash),
            Trace::SnapshotInstalled { last, hash } => {
                self.executed.insert(node, *last);
                self.state(*last, *hash)
            }
            Trace::Recovered { executed, hash } => {
                self.executed.insert(node, *executed);
                self.state(*executed, *hash)
            }
            _ => Ok(()),
        }
    }

    fn state(&mut self, slot: Slot, hash: u64) -> Result<(), Broken> {
        if *self.states.entry(slot).or_insert(hash) == hash {
            return Ok(());
        }
        Err((
            EXECUTION,
            format!("the state after slot {slot} differs from another node's"),
        ))
    }
}

/// An acceptor's promise and votes.
#[derive(Clone, Debug, Default)]
struct Commitments {
    promised: Ballot,
    votes: BTreeMap<Slot, Ballot>,
}

impl Commitments {
    fn vote(&self, slot: Slot) -> Ballot {
        self.votes.get(&slot).copied().unwrap_or_default()
    }
}

/// An acceptor's statement, which counts once it is durable: a promise, or a vote for a value in a slot.
type Statement = (Ballot, Option<(Slot, u64)>);

/// Checks a cluster's invariants.
#[derive(Clone, Debug)]
pub struct Invariants {
    alpha: Slot,
    configs: Configs,
    ledger: Ledger<Slot>,
    requested: BTreeSet<u64>,
    /// Each acceptor's durable commitments. `current` also includes the unsynced ones.
    durable: VecMap<NodeId, Commitments>,
    current: VecMap<NodeId, Commitments>,
    pending: Unsynced<Statement>,
    /// The promises on wiped disks. They hold until the node rejoins, because it does not respond until then.
    lost: VecMap<NodeId, Ballot>,
    executions: Executions,
    /// The highest ballot that had a leader, and that leader.
    leader: (Ballot, Option<NodeId>),
    acknowledged: Slot,
    floors: FxHashMap<(NodeId, RequestId), Slot>,
}

impl invariants::Invariants<Paxos> for Invariants {
    fn observe(
        &mut self,
        node: NodeId,
        paxos: &Paxos,
        traces: &[Trace],
        durable: Lsn,
    ) -> Result<(), InvariantViolation> {
        let invariant_violation = |(name, what): Broken| InvariantViolation::new(name, node, what);
        self.promote_durable(node, durable).map_err(invariant_violation)?;
        traces
            .iter()
            .try_for_each(|trace| self.check_trace(node, paxos, trace))
            .map_err(invariant_violation)
    }

    fn on_stopped(&mut self, node: NodeId) {
        self.floors.retain(|(reader, _), _| *reader != node);
    }

    fn on_wiped(&mut self, node: NodeId) {
        self.pending.forget(node);
        if let Some(acceptor) = self.durable.remove(&node) {
            let lost = self.lost.entry(node).or_default();
            *lost = (*lost).max(acceptor.promised);
        }
    }

    fn check_all(&mut self, nodes: &VecMap<NodeId, &Paxos>) -> Result<(), InvariantViolation> {
        for (node, paxos) in nodes {
            let executed = paxos.machine().applied();
            if executed > 0 && self.ledger.chosen(&executed).is_none() {
                let what = format!("it has executed up to slot {executed}, which is not chosen");
                return Err(InvariantViolation::new(LEARNED, *node, what));
            }
        }
        Ok(())
    }
}

impl Invariants {
    /// Creates the checker for a cluster that has not started.
    pub fn new(cluster: &Cluster) -> Self {
        let alpha = Settings::parse(&cluster.settings).map_or(1, |settings| settings.alpha);
        Invariants {
            alpha,
            configs: Configs::new(Config::initial(&cluster.members)),
            ledger: Ledger::default(),
            requested: BTreeSet::new(),
            durable: VecMap::new(),
            current: VecMap::new(),
            pending: Unsynced::default(),
            lost: VecMap::new(),
            executions: Executions::default(),
            leader: (Ballot::NONE, None),
            acknowledged: 0,
            floors: FxHashMap::default(),
        }
    }

    /// Counts the statements that have become durable.
    fn promote_durable(&mut self, node: NodeId, durable: Lsn) -> Result<(), Broken> {
        while let Some((ballot, vote)) = self.pending.pop_durable(node, durable) {
            let acceptor = self.durable.entry(node).or_default();
            acceptor.promised = acceptor.promised.max(ballot);
            if let Some((slot, value)) = vote {
                acceptor.votes.insert(slot, ballot);
                let config = self.configs.for_slot(slot);
                self.ledger.check_voted((node, &slot), (ballot, value), |some| {
                    is_majority(some, &config.voters)
                })?;
            }
        }
        Ok(())
    }

    fn check_trace(&mut self, node: NodeId, paxos: &Paxos, trace: &Trace) -> Result<(), Broken> {
        self.executions.check_trace(node, trace)?;
        match trace {
            Trace::Recovered { .. } => self.check_recovered(node, paxos),
            Trace::Requested { value } => {
                self.requested.insert(*value);
                Ok(())
            }
            Trace::Promised { ballot, at } => {
                let acceptor = self.current.entry(node).or_default();
                let promised = acceptor.promised;
                if *ballot < promised {
                    return Err((
                        ACCEPTORS,
                        format!("it promises {ballot} after promising {promised}"),
                    ));
                }
                acceptor.promised = *ballot;
                self.pending.push(node, *at, (*ballot, None));
                Ok(())
            }
            Trace::Accepted {
                slot,
                ballot,
                value,
                at,
            } => {
                let acceptor = self.current.entry(node).or_default();
                let bound = acceptor.promised.max(acceptor.vote(*slot));
                if *ballot < bound {
                    let what = format!("it accepts in {ballot} for slot {slot} after promising {bound}");
                    return Err((ACCEPTORS, what));
                }
                acceptor.promised = acceptor.promised.max(*ballot);
                acceptor.votes.insert(*slot, *ballot);
                self.pending.push(node, *at, (*ballot, Some((*slot, *value))));
                Ok(())
            }
            Trace::Reported { trimmed, .. } if *trimmed < paxos.trimmed() => {
                let what = format!(
                    "it does not report that it has trimmed the slots up to {}",
                    paxos.trimmed()
                );
                Err((TRIMMING, what))
            }
            Trace::SnapshotTaken { last, trimmed, .. } if trimmed > last => Err((
                TRIMMING,
                format!("it trimmed up to {trimmed}, but its snapshot ends at {last}"),
            )),
            Trace::Proposed {
                slot,
                ballot,
                value,
                noop,
            } => {
                if !noop && !self.requested.contains(value) {
                    return Err((
                        VALIDITY,
                        format!("it proposes a value in slot {slot} that no client requested"),
                    ));
                }
                self.ledger.check_proposed(slot, *ballot, *value)?;
                let promises = self.promises();
                let config = self.configs.for_slot(*slot);
                self.ledger
                    .shows_safe(slot, (*ballot, *value), &promises, |some| {
                        is_majority(some, &config.voters)
                    })
            }
            Trace::Learned { slot, value } => self.ledger.check_learned(slot, *value),
            // The first execution sets the acceptors from α slots later, computed independently of the rule under test.
            Trace::ConfigExecuted { slot, voters, .. } => {
                let effective = slot + self.alpha;
                let pending = self.configs.latest().0;
                if pending < effective {
                    if *slot < pending {
                        let what = format!(
                            "slot {slot} changes the members while another change is pending for slot {pending}"
                        );
                        return Err((MEMBERS, what));
                    }
                    let before = &self.configs.latest().1.voters;
                    self.lost
                        .retain(|node, _| before.contains(node) || !voters.contains(node));
                    let voters: Vec<NodeId> = voters.iter().copied().collect();
                    self.configs.push(effective, Config::initial(&voters));
                }
                Ok(())
            }
            Trace::BecameLeader { ballot } => {
                if *ballot > self.leader.0 {
                    self.leader = (*ballot, Some(node));
                }
                Ok(())
            }
            Trace::Acked { slot, .. } => {
                self.acknowledged = self.acknowledged.max(*slot);
                Ok(())
            }
            Trace::ReadInvoked { id } => {
                self.floors.insert((node, *id), self.acknowledged);
                Ok(())
            }
            Trace::ReadServed { id, slot, lease } => self.check_served(node, *id, *slot, *lease),
            _ => Ok(()),
        }
    }

    /// The durable promises of all nodes, also on lost disks.
    fn promises(&self) -> VecMap<NodeId, Ballot> {
        let on_disk = self
            .durable
            .iter()
            .map(|(node, acceptor)| (*node, acceptor.promised));
        let mut promises: VecMap<NodeId, Ballot> = on_disk.collect();
        for (node, lost) in &self.lost {
            let promised = promises.entry(*node).or_default();
            *promised = (*promised).max(*lost);
        }
        promises
    }

    /// Whether quorums of the current and pending configurations have promised a ballot. A node with a stale
    /// configuration can be elected by former members, but gets nothing chosen until the current ones promise.
    fn is_in_force(&self, ballot: Ballot) -> bool {
        let promises = self.promises().into_iter();
        let promised = promises
            .filter_map(|(node, promised)| (promised >= ballot).then_some(node))
            .collect();
        let mut configs = self.configs.in_force_from(self.acknowledged + 1);
        configs.all(|config| is_majority(&promised, &config.voters))
    }

    fn check_served(
        &mut self,
        node: NodeId,
        id: RequestId,
        slot: Slot,
        lease: Option<Ballot>,
    ) -> Result<(), Broken> {
        if let Some(lease) = lease
            && let (ballot, Some(other)) = self.leader
            && ballot > lease
            && other != node
            && self.is_in_force(ballot)
        {
            return Err((
                LEASE,
                format!("it reads under its lease of {lease} while {other} leads in {ballot}"),
            ));
        }
        let floor = self.floors.remove(&(node, id)).unwrap_or(0);
        if slot < floor {
            let what = format!("a read was served at {slot}, but {floor} was acknowledged before it began");
            return Err((READS, what));
        }
        Ok(())
    }

    /// Checks that a restarted node still has its durable promise and its untrimmed durable votes.
    fn check_recovered(&mut self, node: NodeId, paxos: &Paxos) -> Result<(), Broken> {
        // Unsynced promises and votes are lost, but were never sent.
        self.pending.forget(node);
        let acceptor = self.durable.entry(node).or_default();
        let trimmed = paxos.trimmed();
        acceptor.votes = acceptor.votes.split_off(&(trimmed + 1));
        self.current.insert(node, acceptor.clone());
        if paxos.promised() < acceptor.promised {
            let what = format!(
                "it had promised {}, but restarted with {}",
                acceptor.promised,
                paxos.promised()
            );
            return Err((ACCEPTORS, what));
        }
        for (slot, ballot) in &acceptor.votes {
            let known = paxos
                .accepted()
                .get(slot)
                .map_or(Ballot::NONE, |vote| vote.ballot);
            if known < *ballot {
                let what = format!("it had voted in {ballot} for slot {slot}, but restarted with {known}");
                return Err((ACCEPTORS, what));
            }
        }
        Ok(())
    }
}

/// Checks the invariants that need only traces.
#[derive(Clone, Debug, Default)]
pub struct TraceChecker {
    executions: Executions,
    proposed: BTreeMap<(Slot, Ballot), u64>,
    learned: BTreeMap<Slot, u64>,
    leaders: VecMap<Ballot, NodeId>,
}

impl CheckTrace<Trace> for TraceChecker {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        let invariant_violation = |(name, what): Broken| InvariantViolation::new(name, node, what);
        self.executions
            .check_trace(node, trace)
            .map_err(invariant_violation)?;
        match trace {
            Trace::Proposed {
                slot, ballot, value, ..
            }
            | Trace::Accepted {
                slot, ballot, value, ..
            } => {
                let known = *self.proposed.entry((*slot, *ballot)).or_insert(*value);
                if known != *value {
                    let what = format!("ballot {ballot} of slot {slot} has two values");
                    return Err(InvariantViolation::new(ONE_VALUE, node, what));
                }
            }
            Trace::Learned { slot, value } => {
                let known = *self.learned.entry(*slot).or_insert(*value);
                if known != *value {
                    let what = format!("two values were learned for slot {slot}");
                    return Err(InvariantViolation::new(AGREEMENT, node, what));
                }
            }
            Trace::BecameLeader { ballot } => {
                let known = *self.leaders.entry(*ballot).or_insert(node);
                if known != node || ballot.node != node {
                    let what = format!("{known} and {node} lead in ballot {ballot}");
                    return Err(InvariantViolation::new(ONE_VALUE, node, what));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), InvariantViolation> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_elected_by_former_members_does_not_violate_a_lease() {
        let members: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let cluster = Cluster {
            nodes: members.clone(),
            members: members.clone(),
            settings: BTreeMap::new(),
            mutant: None,
            traitors: BTreeMap::new(),
        };
        let mut checker = Invariants::new(&cluster);
        checker.configs.push(10, Config::initial(&members[..3]));
        checker.acknowledged = 20;
        let ballot = |node| Ballot {
            round: 7,
            node: NodeId(node),
        };
        checker.leader = (ballot(2), Some(NodeId(2)));
        let mut reads = |promised: &[u16]| {
            for node in promised {
                checker.durable.entry(NodeId(*node)).or_default().promised = ballot(2);
            }
            checker.check_served(NodeId(1), RequestId(1), 20, Some(ballot(1)))
        };
        assert_eq!(reads(&[2, 4, 5]), Ok(()), "n2 cannot get anything chosen");
        assert_eq!(reads(&[3]).map_err(|(name, _)| name), Err(LEASE));
    }
}
