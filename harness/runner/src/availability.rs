//! What a run showed about availability: its longest outage, and the failovers that did and did not happen.

use std::collections::BTreeSet;
use std::ops::Range;

use perjury_checker::{Operation, Outcome, Value};
use perjury_nemesis::{Link, Node, ResolvedFault};
use perjury_verdict::{Failure, Outage};
use perjury_workloads::Updates;

use crate::checkpoint::begins_fault;
use crate::finished::FinishedTest;
use crate::options::MS;
use crate::step::{DRIVER_TIMEOUT, FaultRecord, Phase};

/// An outage is proven only if its attempts follow each other at least this closely.
const MAX_UNTRIED_NS: u64 = 1_000 * MS;

/// A write, from its invocation to its completion.
#[derive(Clone)]
struct Attempt {
    during: Range<u64>,
    succeeded: bool,
    /// Whether a lock's holder explains its failure. Such a response neither ends an outage nor proves one.
    met_holder: bool,
    /// Whether its failure says something about the majority: the driver reported it, and no fault hit its nodes.
    is_evidence: bool,
}

type FaultPeriod<'a> = (Range<u64>, &'a FaultRecord);

impl FinishedTest {
    /// Finds the longest outage, and records a failure if the system guarantees a shorter one. Campaigns in the simulator
    /// skip this.
    pub fn measure_outage(&mut self) {
        let (Some(from), Some(until)) = (self.began(Phase::Main), self.began(Phase::Done)) else {
            return;
        };
        // The history may begin with the trial of fresh keys.
        let first_write = self
            .history
            .operations
            .iter()
            .find(|one| has_written(one, &self.workload.updates()));
        let first_write = first_write.filter(|_| !self.cluster.is_resumed);
        let from = first_write.map_or(from, |write| write.invoked.time.min(from));
        let faults = self.fault_periods();
        let periods = Vec::from_iter(faults.iter().map(|(period, _)| period.clone()));
        let connected = connected_periods(&faults, &self.cluster.roles, from..until);
        let mut attempts = self.write_attempts(&faults);
        let mut missed = self.availability.missed_failovers.clone();
        // Other faults may have taken the majority away meanwhile.
        missed.retain(|missed| {
            let fault = faults.iter().filter(|(_, record)| record.id == missed.fault);
            let periods: Vec<_> = fault.map(|(period, _)| period.clone()).collect();
            longest_overlap(&periods, &connected)
                .is_some_and(|time| time.lasted_ns >= self.cluster.failover_ms * MS)
        });
        let unexplained: Vec<_> = attempts.iter().filter(|one| !one.met_holder).cloned().collect();
        let longest = longest_overlap(&periods_without_success(&unexplained, u64::MAX), &connected);
        (
            self.availability.missed_failovers,
            self.availability.longest_outage,
        ) = (missed, longest);
        self.count_quiet_operations(&periods);

        let Some(limit_ms) = self.cluster.max_outage_ms else {
            return;
        };
        let limit_ns = limit_ms.saturating_mul(MS);
        let Some(outage) = longest.filter(|outage| outage.lasted_ns > limit_ns) else {
            return;
        };
        for attempt in &mut attempts {
            attempt.succeeded |= attempt.met_holder;
        }
        attempts.retain(|attempt| attempt.succeeded || attempt.is_evidence);
        // A write that waited for a fault's node to come back shows nothing about the others.
        for attempt in attempts.iter_mut().filter(|attempt| !attempt.is_evidence) {
            attempt.during.start = attempt.during.end;
        }
        let proven = periods_without_success(&attempts, MAX_UNTRIED_NS.min(limit_ns / 2));
        let proven = longest_overlap(&proven, &connected).filter(|outage| outage.lasted_ns > limit_ns);
        self.is_outage_proven = proven.is_some();
        let outage = proven.unwrap_or(outage);
        self.failures.push(Failure::Outage { outage, limit_ms });
    }

    /// Each fault from the start of its injection, since a slow or failed one may act before it is reported.
    fn fault_periods(&self) -> Vec<FaultPeriod<'_>> {
        let events = self.history.faults.iter();
        let starts = events.filter(|event| begins_fault(event));
        let records = self.faults.iter().filter(|record| !record.fault.is_empty());
        let periods = records.zip(starts).map(|(record, start)| {
            let may_damage = record.fault.properties().may_damage
                && record
                    .fault
                    .nodes()
                    .is_some_and(|nodes| !nodes.is_disjoint(&self.damaged));
            let end = record.healed_at.filter(|_| !may_damage).unwrap_or(u64::MAX);
            (start.time..end, record)
        });
        periods.collect()
    }

    /// The writes, in the order of their completion.
    fn write_attempts(&self, faults: &[FaultPeriod<'_>]) -> Vec<Attempt> {
        // Only a guarantee needs to know which attempts are evidence.
        let faults = faults.iter().filter(|_| self.cluster.max_outage_ms.is_some());
        let hit: Vec<_> = faults
            .map(|(period, record)| (period, hit_nodes(&record.fault, self.test.nodes)))
            .collect();
        let updates = self.workload.updates();
        let writes = self
            .history
            .operations
            .iter()
            .filter(|one| updates.includes(&one.f, &one.argument) && !had_nothing_to_write(one));
        let attempts = writes.map(|write| {
            let completion = &write.completion;
            let during = write.invoked.time..completion.at.unwrap_or(write.invoked).time;
            let mut nodes = [&write.node, &completion.node]
                .into_iter()
                .flatten()
                .filter_map(|name| name.parse::<Node>().ok());
            let was_hit = |node| {
                hit.iter().any(|(period, hit)| {
                    period.start <= during.end && during.start <= period.end && hit.contains(&node)
                })
            };
            Attempt {
                succeeded: completion.outcome == Outcome::Ok,
                met_holder: write.precondition_failed(),
                is_evidence: completion.error.as_deref() != Some(DRIVER_TIMEOUT) && !nodes.any(was_hit),
                during,
            }
        });
        let mut attempts: Vec<Attempt> = attempts.collect();
        attempts.sort_by_key(|attempt| attempt.during.end);
        if let Some(during) = self.cluster.failed_write_check.clone() {
            // Long final reads, in which nobody writes, do not connect two outages.
            if let Some(end) = attempts
                .last()
                .map(|last| last.during.end)
                .filter(|end| end + MAX_UNTRIED_NS < during.start)
            {
                attempts.push(Attempt {
                    during: end..end,
                    succeeded: true,
                    met_holder: false,
                    is_evidence: false,
                });
            }
            attempts.push(Attempt {
                during,
                succeeded: false,
                met_holder: false,
                is_evidence: true,
            });
        }
        attempts
    }
}

/// Whether an operation is known to have changed the store.
pub(crate) fn has_written(operation: &Operation, updates: &Updates) -> bool {
    operation.completion.outcome == Outcome::Ok
        && updates.includes(&operation.f, &operation.argument)
        && !had_nothing_to_write(operation)
}

/// Whether an operation is a compare-and-set that did not match, or a dequeue from an empty queue. A read-only cluster serves both.
fn had_nothing_to_write(operation: &Operation) -> bool {
    let completion = &operation.completion;
    match operation.f.name() {
        "cas" => operation.precondition_failed(),
        "dequeue" => completion.outcome == Outcome::Ok && completion.value == Value::Nil,
        _ => false,
    }
}

/// The nodes that a fault impairs or separates from the majority.
fn hit_nodes(fault: &ResolvedFault, nodes: u16) -> BTreeSet<Node> {
    if fault.properties().keeps_node_available {
        return BTreeSet::new();
    }
    fault
        .nodes()
        .cloned()
        .unwrap_or_else(|| fault.isolated_nodes(nodes))
}

fn longest_overlap(periods: &[Range<u64>], connected: &[Range<u64>]) -> Option<Outage> {
    let overlaps = periods.iter().flat_map(|period| {
        connected
            .iter()
            .map(|other| period.start.max(other.start)..period.end.min(other.end))
    });
    let outages = overlaps
        .filter(|overlap| !overlap.is_empty())
        .map(|overlap| Outage {
            at: overlap.start,
            lasted_ns: overlap.end - overlap.start,
        });
    outages.max_by_key(|outage| outage.lasted_ns)
}

/// Between each two successes, the time from the first to the last moment at which a write was failing or pending. A pause of
/// more than `max_untried_ns` between two attempts ends such a period.
fn periods_without_success(attempts: &[Attempt], max_untried_ns: u64) -> Vec<Range<u64>> {
    let (mut periods, mut last_success, mut failing) = (Vec::new(), 0, None::<Range<u64>>);
    for attempt in attempts {
        let mut period = attempt.during.start.max(last_success)..attempt.during.end;
        let bridged_ns = if attempt.succeeded { 0 } else { max_untried_ns };
        match failing.take() {
            Some(before) if period.start <= before.end.saturating_add(bridged_ns) => {
                period.start = period.start.min(before.start)
            }
            before => periods.extend(before),
        }
        if attempt.succeeded {
            last_success = period.end;
            periods.push(period);
        } else {
            failing = Some(period);
        }
    }
    periods.extend(failing);
    periods
}

/// The parts of `span` in which a majority was connected.
fn connected_periods(faults: &[FaultPeriod<'_>], roles: &[Vec<Node>], span: Range<u64>) -> Vec<Range<u64>> {
    let changes = faults.iter().flat_map(|(period, _)| [period.start, period.end]);
    let times: BTreeSet<u64> = changes
        .filter(|at| span.contains(at))
        .chain([span.start, span.end])
        .collect();
    let mut periods: Vec<Range<u64>> = Vec::new();
    for (&start, &end) in times.iter().zip(times.iter().skip(1)) {
        let active = faults.iter().filter(|(period, _)| period.contains(&start));
        if !has_majority(
            &active.map(|(_, record)| &record.fault).collect::<Vec<_>>(),
            roles,
        ) {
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
            .filter(|fault| !fault.properties().keeps_node_available);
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
