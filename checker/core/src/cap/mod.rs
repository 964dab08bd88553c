//! Classifies a store by its behaviour during a partition: consistent, available, or neither.
//!
//! In the CAP theorem (Gilbert and Lynch, 2002), *consistent* means linearizable, and *available* means that every request to a
//! working node gets a response. A partitioned store cannot be both:
//!
//! ```text
//!  n1, n2  ───────────╫────────── n3, n4, n5      clients stay on their sides
//!  write 7: rejected  ║  write 8: ok, read: 8     CP: at most one side is available, and the history is linearizable
//!  write 7: ok        ║  write 8: ok, read: 8     AP: both sides are available, diverge, and converge after healing
//! ```
//!
//! [`probe`] classifies a history in which each client stayed at one node before, during and after a [`Partition`]. A store
//! that violates its declared guarantee is classified as *broken*.

mod service;
mod sessions;
mod surviving_writes;
mod verdict;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::history::access::written_value;
use crate::history::{Operation, Outcome, Value};
use crate::verdict::Finding;
use crate::words;

pub use service::{Served, Stretch};
pub use sessions::{Guarantee, Lag, Session};
pub use surviving_writes::Fate;
pub use verdict::probe;

pub(crate) use service::is_read;

/// The sides and times of a partition. Times are in nanoseconds since the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The groups of connected nodes, largest first, named as in the history.
    pub sides: Vec<BTreeSet<Arc<str>>>,
    /// When the partition took effect.
    pub from: u64,
    /// When it healed.
    pub until: u64,
    /// When clients stopped writing. Later operations are all reads.
    pub end: u64,
}

/// The phase of a probe in which an operation was invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Before the partition.
    Healthy,
    /// During the partition.
    Partitioned,
    /// After the partition.
    Healed,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Healthy => "healthy",
            Phase::Partitioned => "partitioned",
            Phase::Healed => "healed",
        })
    }
}

/// The class of a store under partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Consistent: each key is available on at most one side, and the history satisfies the store's guarantee.
    Cp,
    /// Available: both sides succeed, and their writes converge afterwards.
    Ap,
    /// One side can write and both can read. Reads on the other side may be stale.
    CpWrites,
    /// Not available, and either inconsistent or unavailable even on the largest side.
    Neither,
    /// The store violates its guarantee, loses acknowledged writes, or does not converge.
    Broken,
    /// The history shows too little.
    Undecided,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Cp => "CP",
            Kind::Ap => "AP",
            Kind::CpWrites => "CP writes, AP reads",
            Kind::Neither => "neither",
            Kind::Broken => "broken",
            Kind::Undecided => "unknown",
        })
    }
}

/// The result of a probe.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Probed {
    /// The class of the store.
    pub kind: Kind,
    /// The reason for the classification.
    pub sentence: String,
    /// Descriptions of the operations that support it.
    pub operations: Vec<String>,
    /// The availability and latency of each side in each phase.
    pub stretches: Vec<Stretch>,
    /// What happened to acknowledged writes.
    pub fate: Fate,
    /// Whether the whole history is linearizable and, if not, which weaker models hold.
    pub linearizability: Finding,
    /// The guarantees of each session.
    pub sessions: Vec<Session>,
    /// The staleness of reads over time.
    pub lags: Vec<Lag>,
}

impl Probed {
    /// Classifies the store as broken if a read missed a write that had been acknowledged for longer than `bound_ns`.
    pub fn bound_staleness(&mut self, bound_ns: u64) {
        let stalest = self.sessions.iter().max_by_key(|session| session.staleness_ns);
        if let Some(session) = stalest.filter(|one| one.staleness_ns > bound_ns && self.kind != Kind::Broken)
        {
            let (stale, bound) = (words::duration(session.staleness_ns), words::duration(bound_ns));
            self.kind = Kind::Broken;
            self.sentence = format!("A read was stale by {stale}; the bound is {bound}.");
            self.operations.clone_from(&session.stalest);
        }
    }
}

/// The completion time in nanoseconds, or `u64::MAX` if there is none.
fn end_time(operation: &Operation) -> u64 {
    operation.completion.at.map_or(u64::MAX, |at| at.time)
}

/// The writes that `read` missed: they began after the write that it saw had completed, and were acknowledged before
/// the time `cutoff`. `writes` must hold all writes to the key.
pub(crate) fn missed_writes<'h>(
    read: &Operation,
    writes: &[&'h Operation],
    cutoff: u64,
) -> Vec<&'h Operation> {
    let saw = &read.completion.value;
    // Deletes are indistinguishable, so assume that the read saw the latest.
    let source = writes
        .iter()
        .filter(|write| written_value(write) == Some(saw))
        .max_by_key(|write| write.returned());
    let since = match (source, saw) {
        (Some(source), _) => source.returned(),
        (None, Value::Nil) => 0,
        // Phantom values are reported by another check.
        (None, _) => return Vec::new(),
    };
    let newer = |write: &&&Operation| {
        let acknowledged = write.completion.outcome == Outcome::Ok;
        let began_later = source.is_none() || write.invoked.index > since;
        acknowledged && began_later && end_time(write) < cutoff
    };
    writes.iter().filter(newer).copied().collect()
}

impl Partition {
    /// The side of the node to which an operation was first sent.
    fn side_of(&self, operation: &Operation) -> Option<usize> {
        let node = operation.node.as_ref()?;
        self.sides.iter().position(|side| side.contains(node))
    }

    /// `{n1,n2}`.
    fn side_name(&self, side: usize) -> String {
        let nodes: Vec<&str> = self.sides[side].iter().map(|node| &**node).collect();
        format!("{{{}}}", nodes.join(","))
    }

    /// The time range of a phase.
    fn phase_times(&self, phase: Phase) -> std::ops::Range<u64> {
        match phase {
            Phase::Healthy => 0..self.from,
            Phase::Partitioned => self.from..self.until,
            Phase::Healed => self.until..self.end,
        }
    }

    /// The second half of a phase: elections and the like are over by then.
    fn settled_half(&self, phase: Phase) -> std::ops::Range<u64> {
        let times = self.phase_times(phase);
        times.start.midpoint(times.end)..times.end
    }
}
