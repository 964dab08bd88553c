//! Measures the availability, latency and staleness of each side of a partition.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{Partition, Phase, end_time, missed_writes, written_value};
use crate::history::access::is_served;
use crate::history::{Function, History, Key, Operation, Outcome};

/// Availability and latency of one kind of request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// The number of requests.
    pub asked: u64,
    /// The number that succeeded. A compare-and-set that failed its comparison counts as a success.
    pub answered: u64,
    /// The median latency of successful requests, in nanoseconds.
    pub median_ns: u64,
    /// The 99th percentile of that latency, in nanoseconds.
    pub slow_ns: u64,
}

impl Served {
    /// Returns the fraction of requests that succeeded, or 0 if there were none.
    pub fn share(&self) -> f64 {
        self.answered as f64 / self.asked.max(1) as f64
    }

    fn of<'h>(operations: impl Iterator<Item = &'h Operation>) -> Self {
        let (mut asked, mut took) = (0, Vec::new());
        for operation in operations {
            asked += 1;
            if is_served(operation) {
                took.push(end_time(operation) - operation.invoked.time);
            }
        }
        took.sort_unstable();
        let at = |hundredth: usize| took.get(took.len() * hundredth / 100).copied().unwrap_or(0);
        Served {
            asked,
            answered: took.len() as u64,
            median_ns: at(50),
            slow_ns: at(99),
        }
    }
}

/// The measurements of one side in one phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stretch {
    /// The phase.
    pub phase: Phase,
    /// The nodes: `{n1,n2}`.
    pub side: String,
    /// Reads.
    pub reads: Served,
    /// Writes.
    pub writes: Served,
    /// The number of successful reads that missed a write completed before they began.
    pub stale: u64,
    /// The longest time from the completion of a write to a read that missed it, in nanoseconds.
    pub behind_ns: u64,
}

/// The operations on a side that began and completed within `times`.
pub(super) fn operations_on_side<'h>(
    history: &'h History,
    partition: &'h Partition,
    side: usize,
    times: Range<u64>,
) -> impl Iterator<Item = &'h Operation> + Clone {
    history.operations.iter().filter(move |operation| {
        times.contains(&operation.invoked.time)
            && end_time(operation) < times.end
            && partition.side_of(operation) == Some(side)
    })
}

pub(crate) fn is_read(operation: &&Operation) -> bool {
    operation.f == Function::Read
}

pub(super) fn measure_service<'h>(operations: impl Iterator<Item = &'h Operation> + Clone) -> [Served; 2] {
    let of = |reading: bool| Served::of(operations.clone().filter(|one| is_read(one) == reading));
    [of(true), of(false)]
}

/// The operations that wrote each key, or may have.
pub(super) fn writes_by_key(history: &History) -> BTreeMap<&Key, Vec<&Operation>> {
    let mut writes: BTreeMap<&Key, Vec<&Operation>> = BTreeMap::new();
    for operation in &history.operations {
        if let (Some(key), Some(_)) = (&operation.key, written_value(operation)) {
            writes.entry(key).or_default().push(operation);
        }
    }
    writes
}

/// Measures each side in each phase.
pub(super) fn service_by_phase(history: &History, partition: &Partition) -> Vec<Stretch> {
    let writes = writes_by_key(history);
    let mut stretches = Vec::new();
    for phase in [Phase::Healthy, Phase::Partitioned, Phase::Healed] {
        for side in 0..partition.sides.len() {
            let operations = operations_on_side(history, partition, side, partition.phase_times(phase));
            let [reads, others] = measure_service(operations.clone());
            let (mut stale, mut behind_ns) = (0, 0);
            for read in operations.filter(|one| self::is_read(one) && one.completion.outcome == Outcome::Ok) {
                let of_key = read.key.as_ref().and_then(|key| writes.get(key));
                let missed = of_key.map_or(Vec::new(), |writes| {
                    missed_writes(read, writes, read.invoked.time)
                });
                if let Some(first) = missed.iter().map(|write| end_time(write)).min() {
                    stale += 1;
                    behind_ns = behind_ns.max(read.invoked.time - first);
                }
            }
            stretches.push(Stretch {
                phase,
                side: partition.side_name(side),
                reads,
                writes: others,
                stale,
                behind_ns,
            });
        }
    }
    stretches
}
