//! What a run showed about availability: its longest outage, and the failovers that did and did not happen.

use std::collections::BTreeSet;
use std::ops::Range;

use perjury_checker::{EventKind, Operation, Outcome};
use perjury_nemesis::{Link, Node, ResolvedFault};
use perjury_workloads::{Call, Gap, GapKind};
use serde::{Deserialize, Serialize};

use crate::options::MS;
use crate::step::{DRIVER_TIMEOUT, Phase};
use crate::summary::{Failure, FinishedTest};

/// The availability of the cluster in the main phase. Times are nanoseconds since the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// The longest time in which a majority was connected, writes were attempted, and none succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<Outage>,
    /// The leader changes of an external system.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failovers: Vec<ObservedFailover>,
    /// The faults that outlasted its failover time without the other nodes taking over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed_failovers: Vec<MissedFailover>,
}

/// A time without a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// When it began.
    pub at: u64,
    /// How long it lasted.
    pub lasted_ns: u64,
}

/// A change of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedFailover {
    /// When it was seen.
    pub at: u64,
    /// The previous leader.
    pub from: Node,
    /// The new leader.
    pub to: Node,
}

/// A fault that left a majority, which did not take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedFailover {
    /// The fault's id.
    pub fault: u32,
    /// How long it lasted.
    pub waited_ns: u64,
}

/// What the measurement needs to know of the cluster.
#[derive(Debug)]
pub(crate) struct ClusterFacts {
    /// The nodes of each role. A majority of each is needed.
    pub roles: Vec<Vec<Node>>,
    pub damaged: BTreeSet<Node>,
    pub max_outage_ms: Option<u64>,
    pub has_unconfirmed_heal: bool,
}

impl FinishedTest {
    /// Finds the longest outage, and records a failure if the system guarantees a shorter one. Campaigns in the simulator
    /// skip this.
    pub fn measure_outage(&mut self) {
        let began = |wanted| {
            self.phases
                .iter()
                .find(|(phase, _)| *phase == wanted)
                .map(|(_, at)| *at)
        };
        let (Some(from), Some(until)) = (began(Phase::Main), began(Phase::Heal)) else {
            return;
        };
        let connected = connected_periods(&self.fault_periods(), &self.cluster.roles, from..until);
        let writes: Vec<&Operation> = self
            .history
            .operations
            .iter()
            .filter(|one| is_write(one))
            .collect();
        let outages = periods_without_success(&writes);
        let overlaps = outages.iter().flat_map(|outage| {
            let clip = |period: &Range<u64>| outage.start.max(period.start)..outage.end.min(period.end);
            connected.iter().map(clip).filter(|period| !period.is_empty())
        });
        let Some(longest) = overlaps.max_by_key(|period| period.end - period.start) else {
            return;
        };
        let outage = Outage {
            at: longest.start,
            lasted_ns: longest.end - longest.start,
        };
        self.availability.longest_outage = Some(outage);
        let Some(limit_ms) = self
            .cluster
            .max_outage_ms
            .filter(|limit_ms| outage.lasted_ns > limit_ms * MS)
        else {
            return;
        };
        let failure = Failure::Outage { outage, limit_ms };
        let was_unanswered = |write: &&Operation| {
            write.completion.error.as_deref() == Some(DRIVER_TIMEOUT)
                && write.invoked.time < longest.end
                && ended(write) > longest.start
        };
        // Requests to a stopped node may go unanswered too, but then the driver reports on the others.
        let was_answered = |write: &&Operation| longest.contains(&ended(write)) && !was_unanswered(write);
        if writes.iter().any(was_unanswered) && !writes.iter().any(was_answered) {
            let message = format!("{failure}, but the driver did not respond, so it may be the cause");
            self.coverage
                .add_gaps([Gap::new(GapKind::DriverTimeout, message)]);
        } else if self.cluster.has_unconfirmed_heal {
            let message = format!("{failure}, but a fault may not have been undone");
            self.coverage
                .add_gaps([Gap::new(GapKind::FaultNotUndone, message)]);
        } else {
            self.failures.push(failure);
        }
    }

    /// Each fault from the start of its injection, since a slow or failed one may act before it is reported.
    fn fault_periods(&self) -> Vec<(Range<u64>, &ResolvedFault)> {
        let events = self.history.faults.iter();
        let starts = events.filter(|event| event.kind == EventKind::Invoke && event.f.name() != "heal");
        let records = self.faults.iter().filter(|record| !record.fault.is_empty());
        let periods = records.zip(starts).map(|(record, start)| {
            let may_damage = matches!(record.fault, ResolvedFault::External { .. })
                && record
                    .fault
                    .nodes()
                    .is_some_and(|nodes| !nodes.is_disjoint(&self.cluster.damaged));
            let end = record.healed_at.filter(|_| !may_damage).unwrap_or(u64::MAX);
            (start.time..end, &record.fault)
        });
        periods.collect()
    }
}

fn is_write(operation: &Operation) -> bool {
    let call = Call {
        f: operation.f.clone(),
        key: "".into(),
        value: operation.argument.clone(),
    };
    call.writes()
}

fn ended(operation: &Operation) -> u64 {
    operation.completion.at.unwrap_or(operation.invoked).time
}

/// Between each two successes, the time from the first to the last moment at which a write was failing or pending. Time in
/// which clients did not try is no outage.
fn periods_without_success(writes: &[&Operation]) -> Vec<Range<u64>> {
    let succeeded =
        |write: &Operation| write.completion.outcome == Outcome::Ok || write.precondition_failed();
    let mut writes = writes.to_vec();
    writes.sort_by_key(|write| ended(write));
    let (mut periods, mut last_success, mut failing) = (Vec::new(), 0, None::<Range<u64>>);
    for write in writes {
        let (start, end) = (write.invoked.time.max(last_success), ended(write));
        let continued = |failing: &Range<u64>| failing.start.min(start)..end;
        if !succeeded(write) {
            failing = Some(failing.as_ref().map_or(start..end, continued));
            continue;
        }
        periods.extend(failing.clone());
        let overlapping = failing.take().filter(|failing| failing.end >= start);
        periods.push(overlapping.as_ref().map_or(start..end, continued));
        last_success = end;
    }
    periods.extend(failing);
    periods
}

/// The parts of `span` in which a majority was connected.
fn connected_periods(
    faults: &[(Range<u64>, &ResolvedFault)],
    roles: &[Vec<Node>],
    span: Range<u64>,
) -> Vec<Range<u64>> {
    let changes = faults.iter().flat_map(|(period, _)| [period.start, period.end]);
    let times: BTreeSet<u64> = changes
        .filter(|at| span.contains(at))
        .chain([span.start, span.end])
        .collect();
    let mut periods: Vec<Range<u64>> = Vec::new();
    for (&start, &end) in times.iter().zip(times.iter().skip(1)) {
        let active = faults.iter().filter(|(period, _)| period.contains(&start));
        if !has_majority(&active.map(|(_, fault)| *fault).collect::<Vec<_>>(), roles) {
            continue;
        }
        match periods.last_mut().filter(|last| last.end == start) {
            Some(last) => last.end = end,
            None => periods.push(start..end),
        }
    }
    periods
}

/// Whether nodes that no fault hits, and that all reach each other, are a majority of every role. The search is greedy: missing
/// such a group only shortens an outage.
fn has_majority(active: &[&ResolvedFault], roles: &[Vec<Node>]) -> bool {
    let is_hit = |node: &Node| {
        let hitting = active
            .iter()
            .filter(|fault| !matches!(fault, ResolvedFault::Clock { .. }));
        hitting
            .filter_map(|fault| fault.nodes())
            .any(|nodes| nodes.contains(node))
    };
    let is_cut = |from, to| {
        active
            .iter()
            .filter_map(|fault| fault.links())
            .any(|links| links.contains(&Link { from, to }))
    };
    let healthy: Vec<Node> = roles
        .iter()
        .flatten()
        .copied()
        .filter(|node| !is_hit(node))
        .collect();
    healthy.iter().any(|first| {
        let mut group = BTreeSet::from([*first]);
        for &node in &healthy {
            if group
                .iter()
                .all(|&member| !is_cut(node, member) && !is_cut(member, node))
            {
                group.insert(node);
            }
        }
        roles
            .iter()
            .all(|role| role.iter().filter(|node| group.contains(node)).count() > role.len() / 2)
    })
}
