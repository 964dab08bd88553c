//! A coordinator's open operations.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::types::{Cell, Epoch, ForgottenRemovals, OperationKind, newest_tag};
use crate::api::{Tag, Value};
use crate::replica::{NodeId, RequestId};
use crate::vec_map::VecMap;

/// The phase of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationStage {
    /// Querying the replicas' versions.
    Asking,
    /// Writing a version to the replicas.
    Storing,
}

/// A replica that was counted.
#[derive(Clone, Debug)]
pub(super) struct CountedReplica {
    pub(super) replica: NodeId,
    /// The intended replica, if this is a fallback node.
    pub(super) stands_for: Option<NodeId>,
    pub(super) epoch: Epoch,
    pub(super) cell: Cell,
    pub(super) tag: Option<Tag>,
}

impl CountedReplica {
    /// A replica's response to a query.
    pub(super) fn answer(replica: NodeId, epoch: Epoch, cell: Cell) -> Self {
        CountedReplica {
            replica,
            stands_for: None,
            epoch,
            tag: newest_tag(&cell),
            cell,
        }
    }

    pub(super) fn place(&self) -> NodeId {
        self.stands_for.unwrap_or(self.replica)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) id: RequestId,
    pub(super) key: Arc<str>,
    pub(super) kind: OperationKind,
    /// What is to be written or added.
    pub(super) value: Value,
    /// The read and write quorum sizes.
    pub(super) r: usize,
    pub(super) w: usize,
    pub(super) stage: OperationStage,
    /// The replicas that answered, in the order of counting.
    pub(super) answers: Vec<CountedReplica>,
    /// The purge summary of each replica that responded.
    pub(super) forgotten: VecMap<NodeId, ForgottenRemovals>,
    /// A copy of `forgotten` from before the current round of queries.
    pub(super) forgotten_before: VecMap<NodeId, ForgottenRemovals>,
    /// The newest tombstone among the responses that all replicas have, or have since purged.
    pub(super) known_to_all: Option<Tag>,
    /// The replicas that stored, in the order of counting.
    pub(super) stored: Vec<CountedReplica>,
    /// The versions: what is written, or what was read.
    pub(super) cell: Cell,
    /// The epoch in which `cell` was chosen.
    pub(super) chosen: Epoch,
    /// Whether any `Store` message was sent.
    pub(super) store_sent: bool,
    /// Whether the client was answered.
    pub(super) replied: bool,
    /// The replicas for which a hint was stored.
    pub(super) hinted: BTreeSet<NodeId>,
    /// When the stage began.
    pub(super) since: Duration,
    pub(super) deadline: Duration,
}

impl Operation {
    pub(super) fn tag(&self) -> Option<Tag> {
        newest_tag(&self.cell)
    }

    /// Whether a replica may have purged a tombstone for `newest` after another replica returned that version.
    pub(super) fn may_be_outdated(&self, newest: Option<Tag>) -> bool {
        let since = |(node, forgotten): (&NodeId, &ForgottenRemovals)| {
            newest.is_some_and(|tag| tag.counter <= forgotten.greatest)
                && self.forgotten_before.get(node).map(|before| before.times) != Some(forgotten.times)
        };
        self.forgotten.iter().any(since)
    }

    pub(super) fn has_answered(&self, node: NodeId, epoch: Epoch) -> bool {
        let same = |counted: &CountedReplica| counted.replica == node && counted.epoch == epoch;
        self.answers.iter().any(same)
    }

    pub(super) fn has_stored(&self, node: NodeId, epoch: Epoch) -> bool {
        let same = |counted: &CountedReplica| counted.replica == node && counted.epoch == epoch;
        self.stored.iter().any(same)
    }
}
