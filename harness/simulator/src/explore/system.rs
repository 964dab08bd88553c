//! The interface between the explorer and a system.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hash;

use perjury_systems::invariants::InvariantViolation;
use perjury_systems::raft::invariants::{ClusterHistory, NodeHistory, ObservedStep as RaftObserved};
use perjury_systems::raft::{self, Raft, Timer};
use perjury_systems::replica::{Cluster, ConfigError, Durable, Lsn, NodeId};

use crate::systems::Simulated;

/// The purpose of a timer. The explorer does not model time, so firing a timer is a nondeterministic choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerPurpose {
    /// The node starts an election. Bounded by [`super::Bounds::elections`].
    Election,
    /// The leader sends heartbeats and retransmissions. Bounded by [`super::Bounds::heartbeats`].
    Heartbeat,
}

/// One step of one node, as input to the invariants.
#[derive(Clone, Copy, Debug)]
pub struct ObservedStep<'a, R: Simulated> {
    /// The node.
    pub node: NodeId,
    /// The replica after the step.
    pub replica: &'a R,
    /// The traces of the step.
    pub traces: &'a [R::Trace],
    /// The durable end of its write-ahead log.
    pub durable: Lsn,
}

/// A system that can be model-checked: its states can be compared, and its invariants split into a per-node part and a
/// cluster-wide part.
pub trait Explored: Simulated + Clone {
    /// The part of one node's history that its invariants need.
    type Own: Clone + fmt::Debug;
    /// The part of the cluster's history that the invariants need.
    type Shared: Clone + fmt::Debug + Hash;

    /// Adds the settings that make the system independent of time.
    ///
    /// # Errors
    /// If a given setting cannot be explored.
    fn hold_still(settings: &mut BTreeMap<String, String>) -> Result<(), ConfigError>;

    /// The purpose of a timer, or `None` if it never fires during exploration.
    fn pace(timer: Self::Timer) -> Option<TimerPurpose>;

    /// Writes a fingerprint of this node's state.
    ///
    /// # Errors
    /// Only if writing to `out` fails.
    fn write_state(&self, durable: Lsn, out: &mut dyn fmt::Write) -> fmt::Result;

    /// Removes the records that later ones supersede.
    fn compact(durable: &mut Durable<Self::Record>);

    /// Whether checking a step with these traces needs the state of other nodes.
    fn looks_around(traces: &[Self::Trace]) -> bool;

    /// The history of a node that has not started.
    fn own() -> Self::Own;

    /// The history of a cluster that has not started.
    fn shared(cluster: &Cluster) -> Self::Shared;

    /// Records that a node stopped and lost its unsynced writes.
    fn stop(own: &mut Self::Own, node: NodeId);

    /// Records that a node stopped and lost its unsynced writes.
    fn stop_shared(shared: &mut Self::Shared, node: NodeId);

    /// Checks a step against the node's own history.
    ///
    /// # Errors
    /// The first invariant violation found.
    fn check_own(own: &mut Self::Own, step: ObservedStep<'_, Self>) -> Result<(), InvariantViolation>;

    /// Checks a step against the cluster's history. `owns` has each node's history.
    ///
    /// # Errors
    /// The first invariant violation found.
    fn check_shared(
        shared: &mut Self::Shared,
        step: ObservedStep<'_, Self>,
        owns: &[&Self::Own],
    ) -> Result<(), InvariantViolation>;

    /// Writes the part of a node's history that is not in its state.
    ///
    /// # Errors
    /// Only if writing to `out` fails.
    fn write_own(own: &Self::Own, out: &mut dyn fmt::Write) -> fmt::Result;

    /// Writes the part of a node's history that checks of other nodes' steps use.
    ///
    /// # Errors
    /// Only if writing to `out` fails.
    fn write_seen(own: &Self::Own, out: &mut dyn fmt::Write) -> fmt::Result;
}

/// The settings that make Raft independent of time, as (name, value, reason).
const REQUIRED_SETTINGS: &[(&str, &str, &str)] = &[
    (
        "prevote",
        "off",
        "PreVote depends on the time since the last message from a leader",
    ),
    ("reads", "readindex", "leases depend on elapsed time"),
    (
        "apply-delay-us",
        "0",
        "a slow state machine depends on elapsed time",
    ),
];

/// Defaults that keep Raft's state space small. The user may override them.
const DEFAULT_SETTINGS: &[(&str, &str)] = &[
    ("check-quorum", "off"),
    ("identity", "trust"),
    ("snapshot-every", "0"),
];

impl Explored for Raft {
    type Own = NodeHistory;
    type Shared = ClusterHistory;

    fn hold_still(settings: &mut BTreeMap<String, String>) -> Result<(), ConfigError> {
        for (name, value, reason) in REQUIRED_SETTINGS {
            let given = settings
                .entry((*name).to_owned())
                .or_insert_with(|| (*value).to_owned());
            if given != value {
                return Err(ConfigError(format!(
                    "cannot explore {name}={given}: the explorer does not model time, and {reason}; leave it at {value}"
                )));
            }
        }
        for (name, value) in DEFAULT_SETTINGS {
            settings
                .entry((*name).to_owned())
                .or_insert_with(|| (*value).to_owned());
        }
        Ok(())
    }

    fn pace(timer: Timer) -> Option<TimerPurpose> {
        match timer {
            Timer::Election => Some(TimerPurpose::Election),
            Timer::Heartbeat | Timer::Quorum | Timer::Register => Some(TimerPurpose::Heartbeat),
            Timer::Transfer | Timer::Apply | Timer::Sweep => None,
        }
    }

    fn write_state(&self, durable: Lsn, out: &mut dyn fmt::Write) -> fmt::Result {
        Raft::write_state(self, durable, out)
    }

    fn compact(durable: &mut Durable<raft::Record>) {
        raft::compact(durable);
    }

    fn looks_around(traces: &[raft::Trace]) -> bool {
        ClusterHistory::looks_around(traces)
    }

    fn own() -> NodeHistory {
        NodeHistory::default()
    }

    fn shared(cluster: &Cluster) -> ClusterHistory {
        ClusterHistory::new(&cluster.members)
    }

    fn stop(own: &mut NodeHistory, node: NodeId) {
        own.on_stopped(node);
    }

    fn stop_shared(shared: &mut ClusterHistory, node: NodeId) {
        shared.on_stopped(node);
    }

    fn check_own(own: &mut NodeHistory, step: ObservedStep<'_, Self>) -> Result<(), InvariantViolation> {
        own.observe(to_raft_step(step))
    }

    fn check_shared(
        shared: &mut ClusterHistory,
        step: ObservedStep<'_, Self>,
        owns: &[&NodeHistory],
    ) -> Result<(), InvariantViolation> {
        shared.observe(to_raft_step(step), owns.iter().copied())
    }

    fn write_own(own: &NodeHistory, out: &mut dyn fmt::Write) -> fmt::Result {
        own.write_state(out)
    }

    fn write_seen(own: &NodeHistory, out: &mut dyn fmt::Write) -> fmt::Result {
        own.write_seen(out)
    }
}

fn to_raft_step(step: ObservedStep<'_, Raft>) -> RaftObserved<'_> {
    RaftObserved {
        node: step.node,
        raft: step.replica,
        traces: step.traces,
        durable: step.durable,
    }
}
