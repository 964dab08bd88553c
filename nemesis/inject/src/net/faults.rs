//! The faults of directed links, and counts of the packets they affected.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use perjury_nemesis::{Link, Node};

use super::LinkFault;

/// Counts of the packets that a fault affected on a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hits {
    /// Dropped.
    pub dropped: u64,
    /// Delayed.
    pub delayed: u64,
    /// Duplicated.
    pub duplicated: u64,
    /// Reordered.
    pub reordered: u64,
}

impl Hits {
    /// The sum of all counts. A packet counts once per effect.
    pub fn total(&self) -> u64 {
        self.dropped + self.delayed + self.duplicated + self.reordered
    }
}

/// The live counters behind [`Hits`]. One thread increments them, and another reads them afterwards.
#[derive(Debug, Default)]
pub struct HitCounters {
    /// See [`Hits::dropped`].
    pub dropped: AtomicU64,
    /// See [`Hits::delayed`].
    pub delayed: AtomicU64,
    /// See [`Hits::duplicated`].
    pub duplicated: AtomicU64,
    /// See [`Hits::reordered`].
    pub reordered: AtomicU64,
}

impl HitCounters {
    /// The current counts.
    pub fn hits(&self) -> Hits {
        Hits {
            dropped: self.dropped.load(Ordering::Relaxed),
            delayed: self.delayed.load(Ordering::Relaxed),
            duplicated: self.duplicated.load(Ordering::Relaxed),
            reordered: self.reordered.load(Ordering::Relaxed),
        }
    }
}

/// A fault that is active on a link.
#[derive(Clone, Debug)]
pub struct ActiveFault {
    /// The fault's number in the plan.
    pub id: u32,
    /// What it does to the link.
    pub fault: LinkFault,
    /// The packets that it has affected.
    pub counts: Arc<HitCounters>,
}

/// Counts a blocked transmission for each of these faults that cuts the link.
pub fn count_stopped(faults: &[ActiveFault]) {
    for fault in faults.iter().filter(|fault| fault.fault.blocks()) {
        fault.counts.dropped.fetch_add(1, Ordering::Relaxed);
    }
}

/// All faults that are active on a link.
#[derive(Debug, Default)]
pub struct LinkFaults {
    /// Whether any fault is active, so that packets on a healthy link need no lock.
    any: AtomicBool,
    active: Mutex<Vec<ActiveFault>>,
}

impl LinkFaults {
    /// Activates a fault.
    pub fn add(&self, id: u32, how: LinkFault) {
        let mut active = self.lock();
        active.push(ActiveFault {
            id,
            fault: how,
            counts: Arc::default(),
        });
        self.any.store(true, Ordering::Release);
    }

    /// Heals a fault, and returns the packets that it affected.
    pub fn remove(&self, id: u32) -> Option<Hits> {
        let mut active = self.lock();
        let position = active.iter().position(|active| active.id == id)?;
        let gone = active.remove(position);
        self.any.store(!active.is_empty(), Ordering::Release);
        Some(gone.counts.hits())
    }

    /// The packets that a fault has hit so far.
    pub fn count_hits(&self, id: u32) -> Option<Hits> {
        let active = self.lock();
        let fault = active.iter().find(|active| active.id == id)?;
        Some(fault.counts.hits())
    }

    /// The active faults; empty, without a lock, if there is none.
    pub fn active(&self) -> Vec<ActiveFault> {
        if self.any.load(Ordering::Acquire) {
            self.lock().clone()
        } else {
            Vec::new()
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<ActiveFault>> {
        self.active.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// All links between the nodes of a network. The clients have none: no fault touches them.
#[derive(Debug)]
pub struct Links(BTreeMap<Link, LinkFaults>);

impl Links {
    /// The links between this many nodes, without faults.
    pub fn new(nodes: u16) -> Self {
        let from = |from| (1..=nodes).map(move |to| (Node(from), Node(to)));
        let links = (1..=nodes).flat_map(from).filter(|(from, to)| from != to);
        Links(
            links
                .map(|(from, to)| (Link { from, to }, LinkFaults::default()))
                .collect(),
        )
    }

    /// Every link with its faults.
    pub fn all(&self) -> impl Iterator<Item = (&Link, &LinkFaults)> {
        self.0.iter()
    }

    /// The active faults of a link.
    pub fn active_on(&self, from: Node, to: Node) -> Vec<ActiveFault> {
        let faults = self.0.get(&Link { from, to });
        faults.map(LinkFaults::active).unwrap_or_default()
    }

    /// See [`Net::impair_link`](super::Net::impair_link).
    pub fn impair_link(&self, fault: u32, link: Link, how: LinkFault) -> Result<(), String> {
        let faults = self.0.get(&link);
        let faults = faults.ok_or_else(|| format!("there is no link from {} to {}", link.from, link.to))?;
        faults.add(fault, how);
        Ok(())
    }

    /// See [`Net::heal`](super::Net::heal).
    pub fn heal(&self, fault: u32, link: Link) -> u64 {
        let hits = self.0.get(&link).and_then(|faults| faults.remove(fault));
        hits.unwrap_or_default().total()
    }

    /// See [`Net::hits`](super::Net::hits).
    pub fn count_hits(&self, fault: u32, link: Link) -> u64 {
        let hits = self.0.get(&link).and_then(|faults| faults.count_hits(fault));
        hits.unwrap_or_default().total()
    }
}
