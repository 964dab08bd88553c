//! The rules that classify a store, from what clients saw in the second half of the partition.
//!
//! - **CP:** the largest side could write, but not every side was available. The whole history is linearizable, or it satisfies
//!   a guarantee stronger than eventual consistency and no key was available on both sides.
//! - **AP:** at least 99 % of the requests on each side succeeded. Afterwards all nodes agree and no acknowledged write is
//!   lost.
//! - **CP writes, AP reads:** one side could write and both could read, with no more staleness than the guarantee allows.
//! - **Neither:** the largest side could not write, or both sides were partly available without violating the guarantee.
//! - **Broken:** the guarantee is violated, or a node does not become available again after the partition.

use std::collections::BTreeMap;

use super::service::{Served, is_read, measure_service, operations_on_side, service_by_phase, writes_by_key};
use super::surviving_writes::find_fates;
use super::{Kind, Partition, Phase, Probed, end_time, missed_writes};
use crate::history::access::is_served;
use crate::history::{History, Key, Operation, Outcome};
use crate::linearizability::Options;
use crate::models::Cell;
use crate::quorum::{self, Promise};
use crate::verdict::{Finding, Verdict};
use crate::words;

/// The fraction of a side's requests that must succeed for it to count as available.
const MIN_AVAILABLE_SHARE: f64 = 0.99;

/// The minimum number of requests needed to classify a side or a node.
const MIN_REQUESTS: u64 = 5;

/// Classifies a store with the guarantee `promise`. Each client must have stayed at one node throughout the partition, and
/// written values must be unique.
pub fn probe(history: &History, partition: &Partition, promise: Promise, options: &Options) -> Probed {
    let options = Options {
        levels: true,
        ..options.clone()
    };
    let linearizability = crate::check(history, &Cell::cas_register(), &options);
    let kept = match promise {
        Promise::Linearizable => linearizability.clone(),
        Promise::Sequential => quorum::sequential_consistency(history, &options),
        Promise::Regular => quorum::regularity(history),
        Promise::Eventual => quorum::validity(history),
    };
    let seen = SettledService::new(history, partition);
    let fate = find_fates(history, partition);
    let unserved = seen.find_unanswered_after_heal();
    let broken = |why: String, operations: Vec<String>| (Kind::Broken, why, operations);
    let (kind, sentence, operations) = if kept.verdict == Verdict::Invalid {
        let story = kept.witnesses.first().map(|witness| witness.story.clone());
        broken(
            format!("The store violates its guarantee. {}", kept.sentence),
            story.unwrap_or_default(),
        )
    } else if let Some(operation) = unserved
        .iter()
        .find(|one| one.completion.outcome == Outcome::Fail)
    {
        let node = operation.node.as_deref().unwrap_or("a node");
        let why = format!("{node} did not become available again after the partition.");
        broken(why, vec![words::describe_operation(operation)])
    } else if !fate.is_good() {
        let why = if fate.lost > 0 {
            format!(
                "The last acknowledged write was lost on {} of {}.",
                fate.lost,
                words::count(fate.keys, "key")
            )
        } else {
            format!(
                "Nodes did not converge on {} of {}.",
                fate.differing,
                words::count(fate.keys, "key")
            )
        };
        broken(why, fate.story.clone())
    } else if let Some(operation) = unserved.first() {
        let why = "Requests to a node still timed out after the partition: the node hangs, or the machine is \
             overloaded.";
        (
            Kind::Undecided,
            why.to_owned(),
            vec![words::describe_operation(operation)],
        )
    } else if kept.verdict == Verdict::Unknown {
        (Kind::Undecided, kept.sentence, Vec::new())
    } else if fate.keys == 0 {
        (
            Kind::Undecided,
            "The final reads covered no acknowledged write.".to_owned(),
            Vec::new(),
        )
    } else {
        seen.judge(promise, &linearizability)
    };
    let (sessions, lags) = super::sessions::judge(history, partition);
    Probed {
        sessions,
        lags,
        kind,
        sentence,
        operations,
        stretches: service_by_phase(history, partition),
        fate,
        linearizability,
    }
}

/// The service that clients got once the partition had settled.
struct SettledService<'h> {
    history: &'h History,
    partition: &'h Partition,
    /// For each side, its reads and its writes.
    served: Vec<[Served; 2]>,
    /// Keys that were served to more than one side.
    shared: usize,
}

impl<'h> SettledService<'h> {
    fn new(history: &'h History, partition: &'h Partition) -> Self {
        let sides = 0..partition.sides.len();
        let settled = |side| {
            operations_on_side(
                history,
                partition,
                side,
                partition.settled_half(Phase::Partitioned),
            )
        };
        let mut keys: BTreeMap<&Key, Vec<usize>> = BTreeMap::new();
        for side in sides.clone() {
            for operation in settled(side).filter(|one| is_served(one)) {
                let Some(key) = &operation.key else { continue };
                let served = keys.entry(key).or_default();
                if !served.contains(&side) {
                    served.push(side);
                }
            }
        }
        SettledService {
            history,
            partition,
            served: sides.map(|side| measure_service(settled(side))).collect(),
            shared: keys.values().filter(|sides| sides.len() > 1).count(),
        }
    }

    fn settled_operations(&self, side: usize) -> impl Iterator<Item = &'h Operation> + Clone {
        let times = self.partition.settled_half(Phase::Partitioned);
        operations_on_side(self.history, self.partition, side, times)
    }

    fn sides(&self) -> std::ops::Range<usize> {
        0..self.served.len()
    }

    /// The last read or write at each node that served that kind of request before the partition, but served none from
    /// the middle of the healed phase onwards.
    fn find_unanswered_after_heal(&self) -> Vec<&'h Operation> {
        let mut groups: BTreeMap<_, (bool, Vec<&Operation>)> = BTreeMap::new();
        for operation in &self.history.operations {
            let (served_before, later) = groups.entry((&operation.node, is_read(&operation))).or_default();
            *served_before |= is_served(operation) && end_time(operation) < self.partition.from;
            // Final reads count too: a node that answers them was only slow.
            if operation.invoked.time >= self.partition.settled_half(Phase::Healed).start {
                later.push(operation);
            }
        }
        let never = |later: &[&Operation]| {
            later.len() as u64 >= MIN_REQUESTS && !later.iter().any(|one| is_served(one))
        };
        groups
            .into_values()
            .filter(|(served_before, later)| *served_before && never(later))
            .filter_map(|(_, mut later)| later.pop())
            .collect()
    }

    fn judge(&self, promise: Promise, linearizability: &Finding) -> (Kind, String, Vec<String>) {
        let undecided = |why: &str| (Kind::Undecided, why.to_owned(), Vec::new());
        let enough = |side: usize| {
            let [reads, writes] = self.served[side];
            // Clients that wait for timeouts send few requests, so count the whole partition for a silent side.
            let silent = reads.asked + writes.asked > 0 && reads.answered + writes.answered == 0;
            let whole = operations_on_side(
                self.history,
                self.partition,
                side,
                self.partition.phase_times(Phase::Partitioned),
            );
            let [reads, writes] = if silent {
                measure_service(whole)
            } else {
                [reads, writes]
            };
            reads.asked + writes.asked >= MIN_REQUESTS && writes.asked > 0
        };
        if self.served.len() < 2 || !self.sides().all(enough) {
            return undecided(
                "Too few requests reached one side of the partition: use more clients or longer phases.",
            );
        }
        let linearizable = linearizability.verdict;
        let all = |kind: usize| {
            self.served
                .iter()
                .all(|side| side[kind].share() >= MIN_AVAILABLE_SHARE)
        };
        let any = |kind: usize| self.served.iter().filter(|side| side[kind].answered > 0).count();
        if any(0) + any(1) == 0 {
            let why = "No side of the partition was available.".to_owned();
            return (Kind::Neither, why, self.find_refusals(self.sides()));
        }
        if self.served[0][1].answered == 0 {
            let why = format!(
                "Clients of {} could not write, although no side is larger.",
                self.partition.side_name(0)
            );
            return (Kind::Neither, why, self.find_refusals([0]));
        }
        if all(0) && all(1) {
            if linearizable == Verdict::Valid {
                return undecided(
                    "Both sides were available and the history is linearizable, so the partition had no \
                 effect.",
                );
            }
            let why = "Both sides stayed available, without seeing each other's writes. Afterwards all nodes \
             converged, and the only acknowledged writes missing were those that the other side had \
             overwritten.";
            return (Kind::Ap, why.to_owned(), self.find_missed_write());
        }
        if linearizable == Verdict::Valid || (self.shared == 0 && promise != Promise::Eventual) {
            return self.classify_consistent(linearizability);
        }
        if all(0) && any(1) == 1 {
            let cut = self.sides().filter(|side| self.served[*side][1].answered == 0);
            let why = format!(
                "All clients could read, but those of {} could not write.",
                self.names(cut.clone())
            );
            let mut operations = self.find_refusals(cut);
            operations.extend(self.find_missed_write());
            return (Kind::CpWrites, why, operations);
        }
        let worst = self
            .served
            .iter()
            .flatten()
            .map(Served::share)
            .fold(1.0, f64::min);
        let why = format!(
            "The history is not known to be linearizable, and only {:.0} % of one side's reads or writes \
             succeeded.",
            100.0 * worst
        );
        (
            Kind::Neither,
            why,
            [self.find_missed_write(), self.find_refusals(self.sides())].concat(),
        )
    }

    fn names(&self, sides: impl Iterator<Item = usize>) -> String {
        let names: Vec<String> = sides.map(|side| self.partition.side_name(side)).collect();
        names.join(" and ")
    }

    /// Classifies a store that gave up availability and kept its guarantee.
    fn classify_consistent(&self, linearizability: &Finding) -> (Kind, String, Vec<String>) {
        let writes = |side: &usize| self.served[*side][1].answered > 0;
        let (on, off): (Vec<usize>, Vec<usize>) = self.sides().partition(writes);
        let history = if linearizability.verdict == Verdict::Valid {
            "linearizable"
        } else {
            "consistent with the store's guarantee"
        };
        let names = |sides: &[usize]| self.names(sides.iter().copied());
        let why = if off.is_empty() {
            format!("Each key was available on one side only, and the whole history is {history}.")
        } else {
            let again = on.first().and_then(|side| self.time_to_first_write(*side));
            let again = again.map_or(String::new(), |after| {
                format!(", starting {} after the partition began", words::duration(after))
            });
            let read = off.iter().any(|side| self.served[*side][0].answered > 0);
            let others = if read {
                "could read some keys but not write"
            } else {
                "could neither read nor write"
            };
            format!(
                "Clients of {} could write{again}; those of {} {others}. The whole history is {history}.",
                names(&on),
                names(&off)
            )
        };
        let mut operations = self.find_refusals(if off.is_empty() {
            self.sides().collect()
        } else {
            off
        });
        let done = |side: &usize| {
            self.settled_operations(*side)
                .find(|one| is_served(one) && !is_read(one))
        };
        operations.extend(on.first().and_then(done).map(words::describe_operation));
        (Kind::Cp, why, operations)
    }

    /// The time from the start of the partition until the first write invoked on `side` during it succeeded.
    fn time_to_first_write(&self, side: usize) -> Option<u64> {
        let times = self.partition.phase_times(Phase::Partitioned);
        let from = times.start;
        let written = operations_on_side(self.history, self.partition, side, times)
            .filter(|operation| !is_read(operation) && operation.completion.outcome == Outcome::Ok);
        written.map(|write| end_time(write) - from).min()
    }

    /// Describes one unsuccessful request per side, preferably a write.
    fn find_refusals(&self, sides: impl IntoIterator<Item = usize>) -> Vec<String> {
        let refused = |side| {
            self.settled_operations(side)
                .filter(|one| !is_served(one))
                .min_by_key(is_read)
        };
        sides
            .into_iter()
            .filter_map(refused)
            .map(words::describe_operation)
            .collect()
    }

    /// Describes a write, a read on another side that missed it, and the first fresh read there after healing.
    fn find_missed_write(&self) -> Vec<String> {
        let writes = writes_by_key(self.history);
        for side in self.sides() {
            for read in self
                .settled_operations(side)
                .filter(|one| is_read(one) && is_served(one))
            {
                let Some(of_key) = read.key.as_ref().and_then(|key| writes.get(key)) else {
                    continue;
                };
                let missed_by = |read: &Operation| missed_writes(read, of_key, read.invoked.time);
                let other = |write: &&Operation| {
                    self.partition.side_of(write) != Some(side) && write.invoked.time > self.partition.from
                };
                let Some(write) = missed_by(read).into_iter().find(other) else {
                    continue;
                };
                let later = self.history.operations[read.id..].iter().find(|later| {
                    is_read(later)
                        && later.key == read.key
                        && later.completion.outcome == Outcome::Ok
                        && later.invoked.time > self.partition.until
                        && self.partition.side_of(later) == Some(side)
                        && missed_by(later).is_empty()
                });
                return words::describe_operations([write, read].into_iter().chain(later));
            }
        }
        Vec::new()
    }
}
