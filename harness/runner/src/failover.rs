//! Observes how an external system reacts to faults: which node is the leader, when it has failed over, and when it has
//! recovered.
//!
//! The leader is the node that the environment reports. If the system file has no way to find it, it is the only node that
//! accepts writes while others reject them.

use std::collections::{BTreeMap, BTreeSet};

use perjury_core::words::duration;
use perjury_nemesis::paced::{DWELL_MS, QUIET_MS, Until};
use perjury_nemesis::{Condition, Node, ResolvedFault};
use perjury_verdict::requests::{Ending, Exchange};
use perjury_verdict::{Availability, MissedFailover, ObservedFailover};
use perjury_workloads::{Coverage, Failovers, Gap, GapKind};

use crate::clients::OpenOperation;
use crate::options::{External, Failover, MS};
use crate::step::Answer;

/// A node is presumed to lead once it has accepted this many writes in a row.
const STREAK: u32 = 20;

/// Fewer suffice to aim a fault, which unlike a failover is no evidence for a verdict.
const AIMING_STREAK: u32 = 5;

/// How long a system without a declared `failover` is assumed to need to notice that its leader is gone.
const ASSUMED_DETECTION_NS: u64 = 5_000 * MS;

/// How long a fault that isolates nobody lasts while the system's failover time is unknown.
const UNAIMED_MS: u64 = 10_000;

/// A single node does all its work between faults, so the next one waits for this many writes, or this long.
const WORK_WRITES: u32 = 10;
const WORK_MS: u64 = 2_000;

/// An active fault.
#[derive(Debug)]
struct ActiveFault {
    since_ns: u64,
    /// The nodes that it isolates or stops.
    hit: BTreeSet<Node>,
    /// Whether these are at most half of the cluster, so that the rest can take over.
    survivable: bool,
    is_cut: bool,
    hits_leader: bool,
    /// Since when the rest of the cluster has accepted writes on its own.
    served_since_ns: Option<u64>,
    /// The writes that any node has accepted.
    writes: u32,
}

/// Consecutive writes that one node accepted.
#[derive(Clone, Copy, Debug)]
struct Streak {
    node: Node,
    writes: u32,
    /// Whether a node that no fault hit rejected one meanwhile.
    contested: bool,
    /// Whether another node redirected one of them to it.
    redirected: bool,
}

/// What survivable faults have shown so far.
#[derive(Debug, Default)]
struct Experience {
    longest_ns: u64,
    longest_cut_ns: u64,
    longest_at_leader_ns: u64,
    /// Whether a request failed or timed out during one.
    disturbed: bool,
    /// Whether writes succeeded while the leader was stopped.
    served_without_leader: bool,
    /// The longest time from a fault at the leader to the first write under its successor.
    slowest_failover_ns: Option<u64>,
    /// Whether every node accepted writes with no error in between, which shows that there is no leader to infer.
    is_leaderless: bool,
}

#[derive(Debug)]
pub(crate) struct FailoverWatch {
    nodes: u16,
    reports_leader: bool,
    has_roles: bool,
    /// A service's conflicts in its store would look like the rejections of a follower.
    infers_leader: bool,
    failover: Failover,
    always_available: bool,
    max_outage_ms: Option<u64>,
    /// Whether only some nodes are expected to serve.
    pub(crate) followers_reject: bool,
    /// Whether all nodes have passed their readiness checks since the last heal.
    pub(crate) ready: bool,
    leader: Option<Node>,
    last_leader: Option<Node>,
    availability: Availability,
    streak: Option<Streak>,
    active: BTreeMap<u32, ActiveFault>,
    experience: Experience,
    healed_ns: u64,
    /// The nodes that have served a request since then.
    back: BTreeSet<Node>,
    /// The nodes that have accepted a write since the last error.
    writers: BTreeSet<Node>,
    /// The nodes that need not come back.
    excused: BTreeSet<Node>,
    /// The writes that were accepted since then.
    fresh_writes: u32,
    /// When the cluster was healthy again after that heal.
    recovered_ns: Option<u64>,
}

impl FailoverWatch {
    pub(crate) fn new(nodes: u16, external: &External) -> Self {
        FailoverWatch {
            nodes,
            reports_leader: external.reports_leader,
            has_roles: !external.roles.is_empty(),
            infers_leader: !external.reports_leader
                && (!external.has_stores || external.failover != Failover::Never),
            failover: external.failover,
            always_available: external.always_available,
            max_outage_ms: external.max_outage_ms,
            followers_reject: false,
            ready: true,
            leader: None,
            last_leader: None,
            availability: Availability::default(),
            streak: None,
            active: BTreeMap::new(),
            experience: Experience::default(),
            healed_ns: 0,
            back: BTreeSet::new(),
            writers: BTreeSet::new(),
            excused: BTreeSet::new(),
            fresh_writes: 0,
            recovered_ns: None,
        }
    }

    pub(crate) fn leader(&self) -> Option<Node> {
        self.leader
    }

    /// The node at which a fault for the leader is aimed.
    pub(crate) fn presumed_leader(&self) -> Option<Node> {
        if self.reports_leader {
            return self.leader;
        }
        if self.nodes == 1 {
            return Some(Node(1));
        }
        let streak = self.streak.filter(|_| !self.experience.is_leaderless)?;
        let is_alone = streak.contested || streak.redirected;
        (is_alone && streak.writes >= AIMING_STREAK).then_some(streak.node)
    }

    /// Whether further writes may show which node leads since the last heal.
    pub(crate) fn is_inferring_leader(&self) -> bool {
        !self.experience.is_leaderless && (self.presumed_leader().is_none() || self.fresh_writes == 0)
    }

    pub(crate) fn excuse(&mut self, node: Node) {
        self.excused.insert(node);
    }

    /// Records the leader that the environment reports. Leader changes count in the main phase only.
    pub(crate) fn on_leader(&mut self, now_ns: u64, leader: Option<Node>, counts: bool) {
        if self.reports_leader {
            self.set_leader(now_ns, leader, counts);
        }
    }

    fn set_leader(&mut self, now_ns: u64, leader: Option<Node>, counts: bool) {
        self.leader = leader;
        if let Some(to) = leader
            && let Some(from) = self.last_leader.replace(to).filter(|from| *from != to && counts)
        {
            self.availability
                .failovers
                .push(ObservedFailover { at: now_ns, from, to });
        }
    }

    pub(crate) fn on_injected(&mut self, now_ns: u64, id: u32, fault: &ResolvedFault) {
        let hit = fault.isolated_nodes(self.nodes);
        let is_declared = self.infers_leader && matches!(self.failover, Failover::WithinMs(_));
        let leader = self
            .last_leader
            .or(self.presumed_leader().filter(|_| is_declared));
        let active = ActiveFault {
            since_ns: now_ns,
            survivable: (1..=usize::from(self.nodes / 2)).contains(&hit.len()),
            is_cut: matches!(fault, ResolvedFault::Cut { .. }),
            // A kill may be reported before or after the loss of the leader.
            hits_leader: leader.is_some_and(|leader| hit.contains(&leader)),
            hit,
            served_since_ns: None,
            writes: 0,
        };
        self.active.insert(id, active);
    }

    pub(crate) fn on_healed(&mut self, now_ns: u64, id: u32) {
        self.healed_ns = now_ns;
        self.back.clear();
        self.fresh_writes = 0;
        self.recovered_ns = None;
        let Some(fault) = self.active.remove(&id).filter(|fault| fault.survivable) else {
            return;
        };
        let waited_ns = now_ns - fault.since_ns;
        let needed_one = fault.writes == 0 || fault.hits_leader && !self.experience.is_leaderless;
        if needed_one
            && fault.served_since_ns.is_none()
            && self.failover != Failover::Never
            && waited_ns >= self.failover.assumed_ms() * MS
        {
            self.availability
                .missed_failovers
                .push(MissedFailover { fault: id, waited_ns });
        }
        let seen = &mut self.experience;
        for (longest_ns, applies) in [
            (&mut seen.longest_ns, true),
            (&mut seen.longest_cut_ns, fault.is_cut),
            (&mut seen.longest_at_leader_ns, fault.hits_leader),
        ] {
            if applies {
                *longest_ns = (*longest_ns).max(waited_ns);
            }
        }
        if let Some(served_ns) = fault.served_since_ns.filter(|_| fault.hits_leader) {
            seen.served_without_leader |= !fault.is_cut;
            seen.slowest_failover_ns = seen.slowest_failover_ns.max(Some(served_ns - fault.since_ns));
        }
    }

    /// Whether no fault is active.
    pub(crate) fn is_quiet(&self) -> bool {
        self.active.is_empty()
    }

    /// For how long the nodes may name a leader that has lost its post.
    pub(crate) fn detection_ns(&self) -> u64 {
        match self.failover {
            Failover::WithinMs(ms) => ms * MS,
            _ => ASSUMED_DETECTION_NS,
        }
    }

    /// Whether an active fault isolates or stops this node.
    pub(crate) fn is_hit(&self, node: Node) -> bool {
        self.active.values().any(|fault| fault.hit.contains(&node))
    }

    /// How many nodes they do.
    pub(crate) fn count_hit(&self) -> usize {
        (1..=self.nodes).filter(|node| self.is_hit(Node(*node))).count()
    }

    /// Whether faults isolate or stop some nodes, and leave a majority.
    pub(crate) fn expects_service(&self) -> bool {
        let hit = self.count_hit();
        hit > 0 && 2 * hit < usize::from(self.nodes)
    }

    /// Whether the file or the run shows a leader, so that there can be a failover.
    pub(crate) fn has_leader(&self) -> bool {
        self.reports_leader
            || matches!(self.failover, Failover::WithinMs(_))
            || self.followers_reject
            || !self.experience.is_leaderless && self.last_leader.or(self.presumed_leader()).is_some()
    }

    /// Handles the response to a client's attempt, which may have been redirected to the operation's node.
    pub(crate) fn on_answer(&mut self, exchange: &Exchange, operation: &OpenOperation, answer: &Answer) {
        let (now_ns, asked, node) = (exchange.last_at, exchange.node, operation.node);
        if exchange.ending == Ending::Mismatch {
            return;
        }
        if exchange.ending != Ending::Ok {
            self.writers.clear();
            let is_hit = self.is_hit(node);
            // Transactions abort in a healthy cluster too.
            self.experience.disturbed |= is_hit && !matches!(answer, Answer::Failed { .. });
            if let Some(streak) = self.streak.as_mut().filter(|streak| streak.node != node) {
                streak.contested |= !is_hit && operation.writes && exchange.is_likely_rejection();
            }
            return;
        }
        let is_fresh = operation.began_ns >= self.healed_ns;
        if is_fresh {
            self.back.extend([asked, node]);
        }
        if !operation.writes {
            return;
        }
        if self.infers_leader {
            // With roles, requests for the other nodes go to those that serve clients.
            self.extend_streak(now_ns, node, asked != node && !self.has_roles);
            self.writers.insert(node);
            self.experience.is_leaderless |= self.writers.len() == usize::from(self.nodes);
        }
        self.note_write(now_ns, operation);
        let all_back =
            self.followers_reject || self.back.union(&self.excused).count() == usize::from(self.nodes);
        self.fresh_writes = self.fresh_writes.saturating_add(u32::from(is_fresh));
        // The next fault may aim at the leader, which takes some writes to infer.
        let leader_settled =
            self.leader.is_some() || (!self.reports_leader && self.fresh_writes > 2 * STREAK);
        if is_fresh && self.ready && all_back && leader_settled {
            self.recovered_ns.get_or_insert(now_ns);
        }
    }

    fn extend_streak(&mut self, now_ns: u64, node: Node, redirected: bool) {
        let mut streak = self
            .streak
            .filter(|streak| streak.node == node)
            .unwrap_or(Streak {
                node,
                writes: 0,
                contested: false,
                redirected: false,
            });
        streak.redirected |= redirected;
        streak.writes = streak.writes.saturating_add(1);
        self.streak = Some(streak);
        self.set_leader(
            now_ns,
            (streak.writes >= STREAK && streak.contested).then_some(node),
            true,
        );
    }

    /// Decides for each active fault whether an accepted write shows that the rest of the cluster serves on its own.
    fn note_write(&mut self, now_ns: u64, write: &OpenOperation) {
        for fault in self
            .active
            .values_mut()
            .filter(|fault| write.began_ns >= fault.since_ns)
        {
            let led_by_the_rest = self.leader.is_some_and(|leader| !fault.hit.contains(&leader));
            // Clients reach both sides of a partition, so the write may have been forwarded to an isolated leader. That
            // is ruled out by a leader on the other side, or by the isolated side accepting nothing.
            let shows_it = if !fault.is_cut {
                true
            } else if self.reports_leader {
                led_by_the_rest
            } else {
                !fault.hit.contains(&write.node)
            };
            fault.writes = fault.writes.saturating_add(1);
            fault.served_since_ns = shows_it.then(|| fault.served_since_ns.unwrap_or(now_ns));
        }
    }

    /// How long a wait may take. One missed failover is enough to report, so later faults wait only as long as one usually takes.
    pub(crate) fn wait_limit_ms(&self, until: Until) -> u64 {
        let full_ms = self.failover.wait_limit_ms(self.reports_leader);
        if !matches!(until, Until::Reaction(_)) {
            return full_ms;
        }
        let usual_ms = match (self.experience.slowest_failover_ns, self.failover) {
            _ if self.availability.missed_failovers.is_empty() => full_ms,
            (Some(slowest_ns), _) => (2 * slowest_ns / MS).max(DWELL_MS),
            (None, Failover::WithinMs(ms)) => ms,
            (None, _) => UNAIMED_MS,
        };
        // A shorter fault could not show a violation of `max_outage`.
        let outage_ms = self.max_outage_ms.map_or(0, |ms| ms.saturating_add(DWELL_MS));
        full_ms.min(usual_ms.saturating_add(DWELL_MS)).max(outage_ms)
    }

    /// Whether a fault has lasted long enough.
    pub(crate) fn has_reacted(&self, now_ns: u64, id: u32) -> bool {
        let Some(fault) = self.active.get(&id) else {
            return false;
        };
        let stated_ns = match self.failover {
            Failover::WithinMs(ms) => Some(ms * MS),
            _ => None,
        };
        // Clients cannot observe when a follower notices a fault; assume that it takes as long as a failover.
        let noticed_ns = self.experience.slowest_failover_ns.or(stated_ns);
        let reacted_ns = match fault.served_since_ns {
            _ if !fault.survivable => fault.since_ns + noticed_ns.unwrap_or((UNAIMED_MS - DWELL_MS) * MS),
            Some(served_ns) if fault.hits_leader => served_ns,
            Some(served_ns) => served_ns.max(fault.since_ns + noticed_ns.unwrap_or(0)),
            None => return false,
        };
        now_ns >= reacted_ns + DWELL_MS * MS
    }

    /// Whether the condition of a step holds for each fault that isolates or stops nodes.
    pub(crate) fn has_met(&self, condition: Condition) -> bool {
        let mut isolating = self.active.values().filter(|fault| !fault.hit.is_empty());
        !self.expects_service()
            || isolating.all(|fault| match condition {
                Condition::Takeover => fault.served_since_ns.is_some(),
                Condition::Writes(writes) => fault.writes >= writes,
            })
    }

    /// Whether every node has served a request since the last heal, and a write has succeeded.
    pub(crate) fn serves_again(&self, now_ns: u64) -> bool {
        let all_back = self.back.union(&self.excused).count() == usize::from(self.nodes);
        let has_worked =
            self.nodes > 1 || self.fresh_writes >= WORK_WRITES || now_ns >= self.healed_ns + WORK_MS * MS;
        has_worked && (self.recovered_ns.is_some() || all_back && self.fresh_writes > 0)
    }

    /// Whether the cluster has been healthy for long enough since the last heal. A node that serves may still be
    /// catching up, which takes longer in a system that is slow to fail over.
    pub(crate) fn has_recovered(&self, now_ns: u64) -> bool {
        let rejoin_ns = self.healed_ns + self.experience.slowest_failover_ns.unwrap_or(0) / 3;
        let has_rested = |at_ns: u64| now_ns >= (at_ns + QUIET_MS * MS).max(rejoin_ns);
        self.recovered_ns.is_some_and(has_rested) && (self.leader.is_some() || !self.reports_leader)
    }

    /// Adds the failovers to the coverage, and a gap if the system had no time to react.
    pub(crate) fn report(self, coverage: &mut Coverage) -> Availability {
        if self.experience.longest_ns == 0 || self.failover == Failover::Never {
            return self.availability;
        }
        coverage.failovers = Some(Failovers {
            observed: self.availability.failovers.len() as u64,
            leader_known: self.last_leader.is_some(),
            longest_fault_ns: self.experience.longest_ns,
        });
        coverage.add_gaps(self.gap().map(|message| Gap::new(GapKind::NoFailover, message)));
        self.availability
    }

    pub(crate) fn has_failed_over(&self) -> bool {
        !self.availability.failovers.is_empty() || self.experience.served_without_leader
    }

    fn gap(&self) -> Option<String> {
        const LONGER: &str = "Omit --interval, --time-limit and --plan, or use longer times";
        let seen = &self.experience;
        if self.has_failed_over() {
            return None;
        }
        let assumed_ns = self.failover.assumed_ms() * MS;
        // An inferred leader may have changed unnoticed, but not if the other nodes accepted no write.
        let has_missed_declared =
            matches!(self.failover, Failover::WithinMs(_)) && !self.availability.missed_failovers.is_empty();
        if seen.longest_at_leader_ns > 0 && !seen.is_leaderless {
            let remedy = match seen.longest_at_leader_ns < assumed_ns {
                true => LONGER,
                false if self.reports_leader || has_missed_declared => {
                    "If a failover takes longer, raise `failover` under [node]"
                }
                false => return None,
            };
            return Some(format!(
                "the leader never changed, though it was isolated or stopped for up to {}. {remedy}; if the leader is fixed, set \
                 failover = \"never\" under [node]",
                duration(seen.longest_at_leader_ns)
            ));
        }
        let longest = duration(seen.longest_ns);
        match self.failover {
            _ if seen.longest_ns >= assumed_ns => None,
            Failover::WithinMs(_) => Some(format!(
                "the longest fault lasted {longest}, and the system takes {} to fail over. {LONGER}",
                duration(assumed_ns)
            )),
            _ if seen.longest_cut_ns == 0 || seen.disturbed || self.always_available => None,
            _ => Some(format!(
                "the system did not react to any partition: isolated nodes served every request, and the longest fault lasted \
                 {longest}. {LONGER}; or state the system's timeout under [node], such as failover = \"1s\""
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_node_gets_time_to_work_between_faults() {
        let serves = |nodes, fresh_writes, ms| {
            let watch = FailoverWatch {
                fresh_writes,
                recovered_ns: Some(0),
                ..FailoverWatch::new(nodes, &External::default())
            };
            watch.serves_again(ms * MS)
        };
        assert!(!serves(1, 1, 100));
        assert!(serves(1, 10, 100) && serves(1, 1, 2_000) && serves(3, 1, 100));
    }
}
