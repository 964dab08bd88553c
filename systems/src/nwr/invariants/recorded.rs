//! The invariants that need only traces: Q-I1, Q-I2, Q-I4 without real time, H-I1, H-I5.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::super::settings::{ReadMode, Versioning};
use super::super::types::{OperationKind, RingView, Trace};
use super::super::{Settings, views};
use super::placement::ReferenceRing;
use crate::api::Tag;
use crate::invariants::{CheckTrace, InvariantViolation};
use crate::replica::{Cluster, NodeId};
use crate::vec_map::VecMap;

pub(super) const MONOTONE: (&str, &str) = ("Q-I1", "a replica's versions never decrease");
const FUNCTION: (&str, &str) = ("Q-I2", "a version has one value");
pub(super) const QUORUM: (&str, &str) = ("Q-I4", "quorums");
const PLACEMENT: (&str, &str) = ("H-I1", "the same members give the same placement");
const OWN_VIEW: (&str, &str) = ("H-I8", "only requests of the current view");
const DISTINCT: (&str, &str) = ("H-I5", "replicas are distinct nodes");

/// The steps that nodes recorded so far.
#[derive(Clone, Debug)]
pub struct RecordedSteps {
    settings: Settings,
    /// The newest version of each key at each node.
    held: VecMap<NodeId, FxHashMap<Arc<str>, Tag>>,
    values: FxHashMap<(Arc<str>, Tag), u64>,
    /// The view of each epoch, and the nodes that adopted it and still have it.
    views: BTreeMap<u64, (RingView, BTreeSet<NodeId>)>,
    /// Nodes that started with an empty disk and have not been restored. A view that renews a node clears its data only
    /// if it is one of these.
    empty: BTreeSet<NodeId>,
}

impl RecordedSteps {
    /// Creates the checker for a cluster that has not started.
    pub fn new(settings: Settings) -> Self {
        RecordedSteps {
            settings,
            held: VecMap::new(),
            values: FxHashMap::default(),
            views: BTreeMap::new(),
            empty: BTreeSet::new(),
        }
    }

    fn is_ordered(&self) -> bool {
        self.settings.versions != Versioning::Vector
    }

    /// Records that a node stopped, and may have lost the end of its log.
    pub fn on_stopped(&mut self, node: NodeId) {
        self.held.remove(&node);
    }

    /// A node lost its disk.
    pub fn on_wiped(&mut self, node: NodeId) {
        self.held.remove(&node);
    }

    /// Checks the next trace of a node.
    ///
    /// # Errors
    /// The first invariant violation found.
    pub fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        let invariant_violation = |name: (&'static str, &'static str)| {
            move |what: String| InvariantViolation::new(name, node, what)
        };
        match trace {
            Trace::Recovered { epoch, empty, .. } => {
                self.on_stopped(node);
                self.lost_views(node, *epoch);
                if *empty {
                    self.empty.insert(node);
                }
            }
            Trace::CaughtUp { epoch } if self.view_renews(*epoch, node) => drop(self.empty.remove(&node)),
            // Purged tombstones stay in `held`, so that a resurrected value is detected.
            Trace::Wrote { key, versions, .. } => self.record_write(node, key, versions)?,
            Trace::Adopted { view, sample } => {
                self.check_adopted(node, view, sample)
                    .map_err(invariant_violation(PLACEMENT))?;
                let renewed = view.renewed.contains(&node) && self.empty.contains(&node);
                if renewed && self.settings.forgets_removals() {
                    self.held.remove(&node);
                } else if !view.settled
                    && let Some(held) = self.held.get_mut(&node)
                {
                    keep_own(held, node, view, &self.settings);
                }
            }
            Trace::ServedOther { epoch, mine } => {
                let what = format!("in epoch {mine} it serves a request of epoch {epoch}");
                return Err(InvariantViolation::new(OWN_VIEW, node, what));
            }
            Trace::Done { .. } => {
                check_distinct(trace, &self.settings).map_err(invariant_violation(DISTINCT))?;
                self.check_quorum(trace).map_err(invariant_violation(QUORUM))?;
            }
            _ => {}
        }
        Ok(())
    }

    fn record_write(
        &mut self,
        node: NodeId,
        key: &Arc<str>,
        versions: &[(Tag, u64)],
    ) -> Result<(), InvariantViolation> {
        for (tag, digest) in versions {
            let known = *self.values.entry((Arc::clone(key), *tag)).or_insert(*digest);
            if known != *digest {
                let what = format!("{key} has two values under {}", tag);
                return Err(InvariantViolation::new(FUNCTION, node, what));
            }
        }
        let newest = versions.iter().map(|(tag, _)| *tag).max();
        let Some(newest) = newest.filter(|_| self.is_ordered()) else {
            return Ok(());
        };
        let held = self.held.entry(node).or_default();
        match held.insert(Arc::clone(key), newest) {
            Some(before) if before > newest => {
                let what = format!("its version of {key} decreased from {} to {}", before, newest);
                Err(InvariantViolation::new(MONOTONE, node, what))
            }
            _ => Ok(()),
        }
    }

    /// Whether the view of this epoch restores the node's lost data.
    fn view_renews(&self, epoch: u64, node: NodeId) -> bool {
        let known = self.views.get(&epoch);
        known.is_some_and(|(view, _)| view.renewed.contains(&node))
    }

    /// Records that a crash lost the node's views after `epoch`. If no other node adopted one, its epoch may be reused
    /// for a different view.
    fn lost_views(&mut self, node: NodeId, epoch: u64) {
        for (_, holders) in self.views.range_mut(epoch + 1..).map(|(_, known)| known) {
            holders.remove(&node);
        }
        self.views.retain(|_, (_, holders)| !holders.is_empty());
    }

    fn check_adopted(&mut self, node: NodeId, view: &RingView, sample: &[Vec<NodeId>]) -> Result<(), String> {
        let (known, holders) = self
            .views
            .entry(view.epoch)
            .or_insert_with(|| (view.clone(), BTreeSet::new()));
        holders.insert(node);
        if known != view {
            return Err(format!("epoch {} has two views", view.epoch));
        }
        let settings = &self.settings;
        let places = ReferenceRing::new(&view.members, settings.shape());
        for (key, placed) in views::sample_keys().iter().zip(sample) {
            let right = places.replicas_of(key, settings.n);
            if *placed != right {
                return Err(format!(
                    "in epoch {} it places {key} on {}; these members place it on {}",
                    view.epoch,
                    names(placed),
                    names(&right)
                ));
            }
        }
        Ok(())
    }

    /// E2, E4 and E6: enough distinct replicas took part, and what was returned is the newest among them.
    fn check_quorum(&self, trace: &Trace) -> Result<(), String> {
        let Trace::Done {
            key,
            kind,
            of,
            before,
            need,
            answers,
            tag,
            stored,
            ..
        } = trace
        else {
            return Ok(());
        };
        // In a sloppy write any node counts, but only once.
        let sloppy = self.settings.sloppy && *kind != OperationKind::Read;
        let counted: BTreeSet<NodeId> = answers.iter().map(|(node, _)| *node).collect();
        for set in [of, before].into_iter().filter(|set| !set.is_empty()) {
            let among = counted.iter().filter(|node| sloppy || set.contains(node)).count();
            if among < usize::from(*need) {
                return Err(format!(
                    "an operation on {key} completed with {among} of {}, but {need} are needed",
                    names(set)
                ));
            }
        }
        if *kind != OperationKind::Read || !self.is_ordered() {
            return Ok(());
        }
        let newest = answers.iter().filter_map(|(_, tag)| *tag).max();
        if newest != *tag {
            return Err(format!(
                "a read of {key} returned {}, but the newest response was {}",
                tag.map_or("nothing".to_owned(), |tag| tag.to_string()),
                newest.map_or("nothing".to_owned(), |tag| tag.to_string())
            ));
        }
        if let Some(tag) = tag
            && self.settings.reads == ReadMode::Abd
        {
            let holders: BTreeSet<NodeId> = stored.iter().copied().collect();
            if holders.len() < self.settings.w {
                return Err(format!(
                    "an atomic read of {key} returned {} when {} of {} replicas were known to hold it",
                    tag,
                    holders.len(),
                    self.settings.w
                ));
            }
        }
        Ok(())
    }
}

/// Drops the keys that the node does not replicate in this view or, at the start of a change, in the previous one.
pub(super) fn keep_own<V>(
    held: &mut FxHashMap<Arc<str>, V>,
    node: NodeId,
    view: &RingView,
    settings: &Settings,
) {
    let places = ReferenceRing::new(view.agreed_members(), settings.shape());
    held.retain(|key, _| places.replicas_of(key, settings.n).contains(&node));
}

/// E1: the key has exactly N distinct replicas.
fn check_distinct(trace: &Trace, settings: &Settings) -> Result<(), String> {
    let Trace::Done { key, of, .. } = trace else {
        return Ok(());
    };
    let distinct: BTreeSet<&NodeId> = of.iter().collect();
    let wanted = settings.n;
    if distinct.len() != of.len() || of.len() != wanted {
        return Err(format!(
            "{key} has the replicas {}, not {wanted} nodes",
            names(of)
        ));
    }
    Ok(())
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}

/// Checks the traces of real processes. A kill may lose a node's newest version, so Q-I1 is checked only within an
/// incarnation.
#[derive(Clone, Debug)]
pub struct TraceChecker(RecordedSteps);

impl TraceChecker {
    /// Creates the checker for a cluster that has not started.
    pub fn new(cluster: &Cluster) -> Self {
        TraceChecker(RecordedSteps::new(
            Settings::parse(&cluster.settings).unwrap_or_default(),
        ))
    }
}

impl CheckTrace<Trace> for TraceChecker {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        self.0.observe(node, trace)
    }

    fn finish(&mut self) -> Result<(), InvariantViolation> {
        Ok(())
    }
}
