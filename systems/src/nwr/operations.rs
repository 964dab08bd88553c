//! A coordinator's open operations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::types::{Cell, Epoch, ForgottenRemovals, OperationKind, newest_tag};
use crate::api::{Tag, Value};
use crate::replica::{NodeId, RequestId};

/// How far an operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationStage {
    /// Replicas are asked what they hold.
    Asking,
    /// Replicas are told what to hold.
    Storing,
}

/// A replica that was counted.
#[derive(Clone, Debug)]
pub(super) struct CountedReplica {
    pub(super) replica: NodeId,
    /// In whose place it answered.
    pub(super) stands_for: Option<NodeId>,
    pub(super) epoch: Epoch,
    pub(super) cell: Cell,
    pub(super) tag: Option<Tag>,
}

impl CountedReplica {
    /// A replica that says what it holds.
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
    /// How many have to answer, and to store.
    pub(super) r: usize,
    pub(super) w: usize,
    pub(super) stage: OperationStage,
    /// The replicas that answered, in the order of counting.
    pub(super) answers: Vec<CountedReplica>,
    /// What each has forgotten that answered.
    pub(super) forgotten: BTreeMap<NodeId, ForgottenRemovals>,
    /// That, before those were asked whose answers count.
    pub(super) forgotten_before: BTreeMap<NodeId, ForgottenRemovals>,
    /// The newest removal among their answers that all replicas hold, or have forgotten since.
    pub(super) known_to_all: Option<Tag>,
    /// The replicas that stored, in the order of counting.
    pub(super) stored: Vec<CountedReplica>,
    /// The versions: what is written, or what was read.
    pub(super) cell: Cell,
    /// Under which view that was chosen.
    pub(super) chosen: Epoch,
    /// Whether a replica was told to store anything.
    pub(super) store_sent: bool,
    /// Whether the client was answered.
    pub(super) replied: bool,
    /// Replicas for which it is kept elsewhere.
    pub(super) hinted: BTreeSet<NodeId>,
    /// When the stage began.
    pub(super) since: Duration,
    pub(super) deadline: Duration,
}

impl Operation {
    pub(super) fn tag(&self) -> Option<Tag> {
        newest_tag(&self.cell)
    }

    /// Whether a replica may have forgotten a removal of what this was the newest answer to, after somebody else answered.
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
